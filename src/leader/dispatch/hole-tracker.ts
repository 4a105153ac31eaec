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

import type { Epoch, NodeId } from '../../base/types.ts';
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

/** A task with an input would read all its rows. */
export function mayProbe({ spec: { options, input, stream } }: JobView): boolean {
  return options.taskSize === null && input === null && stream === undefined;
}

export class HoleTracker {
  /** Workers whose code has skipped points. Only they get probes, because an older build would ignore the budget. */
  readonly #skipping = new Set<NodeId>();
  /** The yields of tasks whose end is reported but not yet committed. */
  readonly #reported = new Map<Epoch, Yield>();
  /** The last task that was not empty. */
  #usual: Yield | null = null;
  /** The empty task that triggered the next or the current probe. */
  #empty: Yield | null = null;
  #probe: 'none' | 'wanted' | 'planned' | 'live' = 'none';
  /** The epoch of the last probe. Tasks with a lower epoch cannot trigger another probe. */
  #probeEpoch: Epoch = 0;
  #probesInARow = 0;

  /** Records a worker's report that a task has ended at `cursor`. */
  reported({ epoch, worker, start }: Task, cursor: number, skipped: number): void {
    if (skipped > 0) this.#skipping.add(worker);
    this.#reported.set(epoch, { end: cursor, size: cursor - start, worked: cursor - start - skipped });
  }

  /** Handles the committed end of a task. Returns false if its duration must not be used to size the next tasks. */
  ended(epoch: Epoch, completed: boolean): boolean {
    const task = this.#reported.get(epoch);
    this.#reported.delete(epoch);
    if (this.isProbe(epoch)) {
      this.#probe = 'none';
      // A probe that soon finds a point shows that there was no hole: the points have only become sparser.
      if (task !== undefined && this.#empty !== null && task.size < this.#empty.size) this.#usual = this.#empty;
      return false;
    }
    if (task === undefined || task.size === 0) return true;
    const followsProbe = epoch > this.#probeEpoch;
    if (!completed || !isEmpty(task, this.#usual)) {
      this.#usual = task;
      if (followsProbe) this.#probesInARow = 0;
      return true;
    }
    if (followsProbe && (this.#probe === 'none' || this.#probe === 'wanted')) {
      this.#probe = 'wanted';
      this.#empty = task;
    }
    return this.#probesInARow >= PROBES_IN_A_ROW;
  }

  /** Whether the worker's next task should be a probe. It must start after the empty task, where the hole continues. */
  wantsProbe(job: JobView, worker: NodeId): boolean {
    if (this.#probe !== 'wanted' || this.#empty === null || !this.#skipping.has(worker)) return false;
    const first = job.returned.find((range) => !isTried(range))?.start ?? job.frontier;
    return placeOf(job, first) >= this.#empty.end;
  }

  /** Records that the grant of a probe is in flight. */
  planned(): void {
    this.#probe = 'planned';
  }

  /** Records the result of the probe's grant. `epoch` is null if the grant created no task. */
  granted(epoch: Epoch | null): void {
    this.#probe = epoch === null ? 'wanted' : 'live';
    if (epoch === null) return;
    this.#probeEpoch = epoch;
    this.#probesInARow += 1;
  }

  isProbe(epoch: Epoch): boolean {
    return this.#probe === 'live' && this.#probeEpoch === epoch;
  }

  forgetWorker(worker: NodeId): void {
    this.#skipping.delete(worker);
  }
}

/** Code that works a chunk before it looks for the next point has worked some points even in a hole: no more than in a smaller task. */
function isEmpty({ size, worked }: Yield, usual: Yield | null): boolean {
  if (worked === 0 || usual === null) return worked === 0;
  return worked <= usual.worked && worked / size <= usual.worked / usual.size / 2;
}
