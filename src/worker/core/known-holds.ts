/**
 * KnownHolds: services that asked the code of this worker to wait, until then.
 *
 * The leader holds the whole job, but only in memory (dispatch/job-holds.ts). So until a leader has acknowledged the request to
 * wait, the worker returns further tasks of the job with the same reason and the rest of the time, and does not call the service. A
 * new leader learns of the hold from the first of them.
 *
 * A leader that grants a task although it knows the hold has ended it early, because the job was paused and resumed. A task
 * with other metadata ends it as well.
 *
 * Time is an argument, in monotonic milliseconds.
 */

import { setBounded } from '../../base/maps.ts';
import { RETRY_AFTER_MS_MIN, readRetryAfter, retryAfterText } from '../../base/retry-after.ts';
import type { Epoch, JobId } from '../../base/types.ts';
import type { TaskOrder } from '../../protocol/wire/messages.ts';

/** Of more jobs, the new leader learns when their code asks again. */
const JOBS_MAX = 1_000;

type HeldTask = Pick<TaskOrder, 'job' | 'epoch' | 'metadata'>;

interface Hold {
  readonly until: number;
  readonly reason: string;
  /** Of the task that was asked to wait. */
  readonly metadata: string;
  /** The last task that was returned for it. */
  readonly epoch: Epoch;
  /** The present leader knows it. */
  isKnown: boolean;
}

export class KnownHolds {
  readonly #holds = new Map<JobId, Hold>();

  /** A task was returned with this error. */
  returned({ job, epoch, metadata }: HeldTask, error: string, now: number): void {
    const asked = readRetryAfter(error);
    if (asked === null) return;
    const before = this.#holds.get(job);
    const until = Math.max(now + asked.ms, before?.metadata === metadata ? before.until : 0);
    setBounded(this.#holds, job, { until, reason: asked.reason, metadata, epoch, isKnown: false }, JOBS_MAX);
  }

  /** The leader has committed the end of a task. */
  acknowledged(epoch: Epoch): void {
    for (const hold of this.#holds.values()) if (hold.epoch === epoch) hold.isKnown = true;
  }

  leaderChanged(): void {
    for (const hold of this.#holds.values()) hold.isKnown = false;
  }

  /** With which error a new task of the job must be returned; null if it may run. */
  errorFor({ job, metadata }: Omit<HeldTask, 'epoch'>, now: number): string | null {
    const hold = this.#holds.get(job);
    if (hold === undefined) return null;
    const leftMs = hold.until - now;
    const isUnreported = !hold.isKnown && hold.metadata === metadata;
    if (isUnreported && leftMs >= RETRY_AFTER_MS_MIN) return retryAfterText(leftMs, hold.reason);
    this.#holds.delete(job);
    return null;
  }
}
