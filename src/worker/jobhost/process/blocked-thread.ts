/**
 * The `taskTimeoutMs` of a function limits each call. The thread ends a call that waits, but only its host can end one that
 * blocks the thread.
 */
import type { Worker } from 'node:worker_threads';
import type { SharedProgress } from '../protocol/shared-progress.ts';

/** Beyond the limit: the position moves only after a series of calls. */
const BLOCKED_GRACE_MS = 2_000;
const CHECK_MS = 250;

/** Calls back while points are in progress, the position stays, and the event loop of the thread is never idle. */
export function watchBlocking(
  worker: Worker,
  progress: SharedProgress,
  taskTimeoutMs: number,
  blocked: (error: string) => void,
): NodeJS.Timeout {
  let seen = '';
  let blockedMs = 0;
  return setInterval(() => {
    const { cursor, begun } = progress;
    const state = `${cursor} ${begun} ${worker.performance.eventLoopUtilization().idle}`;
    blockedMs = state === seen && begun > cursor ? blockedMs + CHECK_MS : 0;
    seen = state;
    if (blockedMs < taskTimeoutMs + BLOCKED_GRACE_MS) return;
    blocked(`timed out: a call blocked its thread for longer than the taskTimeoutMs of ${taskTimeoutMs} ms`);
  }, CHECK_MS);
}
