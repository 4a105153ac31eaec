/**
 * Suspects: points that may be the reason why workers lose their sessions (state/job/lost-lease.ts).
 */
import type { Returned, StateView, WorkerView } from './views.ts';

/**
 * Points become suspects after this many consecutive lost sessions. Two can happen by chance, if one worker crashes and
 * the next is restarted.
 */
export const SUSPECT_AFTER_SESSIONS = 3;

/**
 * The label of a worker that lives in a user's command (`polaris run`). The user ends it at will and starts it again by
 * hand, so its lost sessions say nothing about its points, and cannot form a crash loop.
 */
export const FOREGROUND_LABEL = 'polaris-run';

/** Returns true if a returned range or a lease is suspected of crashing its workers. */
export function isSuspect({ lostSessions = 0 }: Pick<Returned, 'lostSessions'>): boolean {
  return lostSessions >= SUSPECT_AFTER_SESSIONS;
}

/** Returns true if the worker runs suspects, and so gets no other task. */
export function runsSuspects(table: Pick<StateView, 'task'>, worker: WorkerView): boolean {
  return worker.leaseCount === 1 && worker.epochs.some((epoch) => isSuspect(table.task(epoch) ?? {}));
}
