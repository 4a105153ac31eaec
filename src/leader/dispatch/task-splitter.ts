/**
 * TaskSplitter: splits the slowest task at the end of a job, so that idle slots can take part of it.
 *
 * When a job has nothing left to grant while a slot is free, the leader asks the worker of the task that will take
 * longest for a new end. The worker answers with an end after all points that it has started, and starts none beyond
 * it. The leader then commits this end, and the points after it are granted again. No point is leased twice for this.
 * If the answer is lost, the task just ends early.
 *
 * These tasks are never split:
 * - Programs that were given a whole range, since they have already started all of it.
 * - Tasks with a checkpoint, which covers all their points.
 * - Tasks of jobs with a rate limit, which would be charged twice for the same points.
 * - Tasks that are almost done.
 */

import type { Epoch, JobId, NodeId } from '../../base/types.ts';
import type { LeaseOffer } from '../../protocol/wire/messages.ts';
import { lowestEnd } from '../../state/job/lease.ts';
import { inPlaces } from '../../state/model/done-gaps.ts';
import { pointRateOf } from '../../state/model/metering.ts';
import { pointsToGrant } from '../../state/model/trial.ts';
import type { JobView, StateView, Task } from '../../state/model/views.ts';
import type { RateEstimator } from './rate-estimator.ts';

/** The minimum interval between two split requests for one job. */
export const SHRINK_EVERY_MS = 100;
/** If a worker declines to split a task, or does not answer, it is not asked again for this long. */
export const SHRINK_AGAIN_MS = 2_000;
/** A task with less time left than this is not split, since the round trip and the extra grant would cost more. */
export const SHRINK_LEFT_MS_MIN = 500;
/** A task is split only if it has this many points left, so that each part gets at least one. */
export const SHRINK_POINTS_MIN = 2;
/** The limit on unanswered split requests, across all jobs. */
export const SHRINKS_ASKED_MAX = 64;

export interface TaskSplitterOptions {
  readonly table: Pick<StateView, 'job' | 'task'>;
  readonly rates: Pick<RateEstimator, 'left'>;
  /** Whether the job could use another slot if it had points to grant. */
  readonly wantsMore: (job: JobView) => boolean;
}

export class TaskSplitter {
  readonly #options: TaskSplitterOptions;
  /** The tasks that were asked to split, with the time before which they are not asked again. */
  readonly #asked = new Map<Epoch, number>();
  /** The tasks whose new end is proposed and not yet applied. */
  readonly #proposed = new Set<Epoch>();
  /** Jobs that may have live tasks. */
  readonly #granted = new Set<JobId>();
  #nextPlanAt = 0;

  constructor(options: TaskSplitterOptions) {
    this.#options = options;
  }

  /** Starts watching a job that has received a task. */
  granted(job: JobId): void {
    this.#granted.add(job);
  }

  /** Returns the tasks that should be asked to split now, at most one per job. */
  plan(now: number): Task[] {
    if (now < this.#nextPlanAt) return [];
    this.#nextPlanAt = now + SHRINK_EVERY_MS;
    for (const [epoch, until] of this.#asked) if (until <= now) this.#asked.delete(epoch);
    const chosen: Task[] = [];
    for (const id of this.#granted) {
      if (this.#asked.size >= SHRINKS_ASKED_MAX) break;
      const job = this.#options.table.job(id);
      if (job === undefined || job.taskCount === 0) {
        this.#granted.delete(id);
        continue;
      }
      if (!isFullyGranted(job) || !this.#options.wantsMore(job)) continue;
      const slowest = this.#slowest(job, now);
      if (slowest === null) continue;
      this.#asked.set(slowest.epoch, now + SHRINK_AGAIN_MS);
      chosen.push(slowest);
    }
    return chosen;
  }

  /** Whether the new end or width offered by a worker must be committed. */
  offered(worker: NodeId, { epoch, end, width }: LeaseOffer): boolean {
    const task = this.#options.table.task(epoch);
    if (task === undefined || task.worker !== worker || this.#proposed.has(epoch)) return false;
    // An offer that gives up neither points nor concurrent calls needs no log entry.
    const isNarrower = width !== undefined && width < (task.width ?? 0);
    if (end < task.cursor || (Math.max(end, lowestEnd(task)) >= task.end && !isNarrower)) return false;
    this.#proposed.add(epoch);
    return true;
  }

  /** Records that a task was split, after which it may be split again at once. */
  shrunk(epoch: Epoch): void {
    this.#asked.delete(epoch);
  }

  /** Records that the proposal of a task's new end was applied or has failed. */
  settled(epoch: Epoch): void {
    this.#proposed.delete(epoch);
  }

  #slowest(job: JobView, now: number): Task | null {
    let slowest: Task | null = null;
    let longest = SHRINK_LEFT_MS_MIN;
    for (const leased of job.tasks) {
      const task = inPlaces(job, leased);
      const points = task.end - lowestEnd(task);
      if (points < SHRINK_POINTS_MIN || task.checkpoint !== null) continue;
      if (this.#asked.has(task.epoch) || this.#proposed.has(task.epoch)) continue;
      const left = this.#options.rates.left(task, now);
      if (left === null || left < longest) continue;
      // Break a tie in favour of the task with more points.
      if (left === longest && slowest !== null && points <= slowest.end - slowest.cursor) continue;
      longest = left;
      slowest = task;
    }
    return slowest;
  }
}

/** Whether all points are granted, except for failed ranges that wait for a retry. */
function isFullyGranted(job: JobView): boolean {
  const { spec, state, controls, taskCount } = job;
  if (state !== 'running' || taskCount === 0) return false;
  if (spec.exposure === 'task' || pointRateOf(controls) !== null) return false;
  return pointsToGrant(job) === 0;
}
