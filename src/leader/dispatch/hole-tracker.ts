/**
 * HoleTracker: lets one task pass a hole in a range of ids, whatever its size.
 *
 * Job code skips points that do not exist (`task.skipTo`), but only within its task. So after a task that found next to nothing, the
 * job gets a probe: a task with all points that are left, and a budget of one point. It skips to the next point that exists, works
 * it, and returns the rest, which is granted in tasks of the usual size.
 *
 * Probes and empty tasks do not count for that size, or one task would get all rows behind the hole. Only when probes follow each
 * other, the points themselves are far apart, and empty tasks make the next ones larger.
 *
 * Everything is in the leader's memory. A probe whose order a new leader sends has no budget, and is split like any slow task.
 */

import type { Epoch, JobId, NodeId } from '../../base/types.ts';
import { isTried } from '../../state/job/returned-ranges.ts';
import { placeOf } from '../../state/model/done-gaps.ts';
import type { JobView, Task } from '../../state/model/views.ts';

/** Points that a probe may work. Other slots wait for it. */
export const PROBE_POINTS = 1;
/** A probe looks slow by its size, but is split only after this time without progress. */
export const PROBE_UNSPLIT_MS = 2_000;
/** After so many probes with only empty tasks between them, holes are the rule. */
const PROBES_IN_A_ROW = 3;

/** The points that a task has passed, and those of them that it did not skip. */
interface Yield {
  /** Where it ended, as a place among the points of its job. */
  readonly end: number;
  readonly size: number;
  readonly worked: number;
}

interface Holes {
  /** Workers whose code skipped points. Only builds that keep to a budget report that. */
  readonly skipping: Set<NodeId>;
  /** The last task that was not empty. */
  usual: Yield | null;
  /** The empty task that asked for the next or the present probe. */
  empty: Yield | null;
  probe: 'none' | 'wanted' | 'planned' | 'live';
  /** Of the last probe. Older tasks show nothing about the points behind it. */
  epoch: Epoch;
  probesInARow: number;
}

/** A task with an input would read all its rows. */
export function mayProbe({ spec: { options, input, stream } }: JobView): boolean {
  return options.taskSize === null && input === null && stream === undefined;
}

export class HoleTracker {
  /** Jobs whose code has skipped points. */
  readonly #jobs = new Map<JobId, Holes>();
  /** Of tasks whose end is reported and not committed. */
  readonly #reported = new Map<Epoch, Yield>();

  /** A worker reports the end of a task at `cursor`. Only for jobs that may have probes. */
  reported({ epoch, job, worker, start }: Task, cursor: number, skipped: number): void {
    const holes = this.#jobs.get(job) ?? (skipped > 0 ? this.#follow(job) : null);
    if (holes === null) return;
    if (skipped > 0) holes.skipping.add(worker);
    this.#reported.set(epoch, { end: cursor, size: cursor - start, worked: cursor - start - skipped });
  }

  /** A task has ended. False if its time says nothing about the size of the next ones. */
  ended(job: JobId, epoch: Epoch, completed: boolean): boolean {
    const task = this.#reported.get(epoch);
    this.#reported.delete(epoch);
    const holes = this.#jobs.get(job);
    if (holes === undefined) return true;
    if (this.isProbe(job, epoch)) {
      holes.probe = 'none';
      // There was no hole: the points have become sparser.
      if (task !== undefined && holes.empty !== null && task.size < holes.empty.size) holes.usual = holes.empty;
      return false;
    }
    if (task === undefined || task.size === 0) return true;
    const isNews = epoch > holes.epoch;
    if (!completed || !isEmpty(task, holes.usual)) {
      holes.usual = task;
      if (isNews) holes.probesInARow = 0;
      return true;
    }
    if (isNews && (holes.probe === 'none' || holes.probe === 'wanted')) {
      holes.probe = 'wanted';
      holes.empty = task;
    }
    return holes.probesInARow >= PROBES_IN_A_ROW;
  }

  /** A grant takes the first points that are left. If they lie before the empty task, they are not in its hole. */
  wantsProbe(job: JobView, worker: NodeId): boolean {
    const holes = this.#jobs.get(job.spec.id);
    if (holes?.probe !== 'wanted' || holes.empty === null || !holes.skipping.has(worker)) return false;
    const first = job.returned.find((range) => !isTried(range))?.start ?? job.frontier;
    return placeOf(job, first) >= holes.empty.end;
  }

  /** The grant of a probe is planned. */
  planned(job: JobId): void {
    const holes = this.#jobs.get(job);
    if (holes !== undefined) holes.probe = 'planned';
  }

  /** That grant was applied; `epoch` is null if it gave no task. */
  granted(job: JobId, epoch: Epoch | null): void {
    const holes = this.#jobs.get(job);
    if (holes === undefined) return;
    holes.probe = epoch === null ? 'wanted' : 'live';
    if (epoch === null) return;
    holes.epoch = epoch;
    holes.probesInARow += 1;
  }

  isProbe(job: JobId, epoch: Epoch): boolean {
    const holes = this.#jobs.get(job);
    return holes?.probe === 'live' && holes.epoch === epoch;
  }

  forgetWorker(worker: NodeId): void {
    for (const { skipping } of this.#jobs.values()) skipping.delete(worker);
  }

  forgetJob(job: JobId): void {
    this.#jobs.delete(job);
  }

  #follow(job: JobId): Holes {
    const holes: Holes = { skipping: new Set(), usual: null, empty: null, probe: 'none', epoch: 0, probesInARow: 0 };
    this.#jobs.set(job, holes);
    return holes;
  }
}

/** Code that works a chunk before it looks for the next point has worked some points even in a hole: no more than in a smaller task. */
function isEmpty({ size, worked }: Yield, usual: Yield | null): boolean {
  if (worked === 0 || usual === null) return worked === 0;
  return worked <= usual.worked && worked / size <= usual.worked / usual.size / 2;
}
