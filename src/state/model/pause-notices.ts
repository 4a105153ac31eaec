/**
 * Pause notices tell a job's webhook that the job has paused itself. Without them, the receiver would wait indefinitely
 * for the job to end.
 *
 * A job numbers these pauses, and records the last one whose notice was delivered. Only the current pause is ever
 * reported, so the state needs no list.
 */

import type { JobOptions } from './job-types.ts';
import { hasPausedItself, type Standing } from './reasons.ts';

export interface PauseNotices {
  /** How often the job has paused itself. */
  readonly count: number;
  /** Number of the last pause that was reported, or 0 for none. */
  readonly delivered: number;
}

export const NO_PAUSE_NOTICES: PauseNotices = Object.freeze({ count: 0, delivered: 0 });

/**
 * Pause notices are on by default for the formats that people read. With JSON they are opt-in, because a program may
 * mistake any request for the end of the job.
 */
export function wantsPauseNotices({ onDone, onDoneFormat, notifyPauses }: JobOptions): boolean {
  return onDone !== null && (notifyPauses ?? onDoneFormat !== 'json');
}

/** Returns the number of the pause whose notice is still undelivered, or null if there is none. */
export function undeliveredPause(job: Standing & { readonly pauseNotices: PauseNotices }): number | null {
  const { count, delivered } = job.pauseNotices;
  return delivered < count && hasPausedItself(job) ? count : null;
}
