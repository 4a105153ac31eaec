/**
 * LateEmitWatch: delays the end of a thread's first task while work that it has not awaited may still emit.
 *
 * Such an emit is refused, and the job gets a doubt. But a small job is done, and its thread gone, before the emit
 * comes. Node.js cannot tell a forgotten request from the idle connection of a pool, so the wait is short, and happens
 * only if the task has emitted nothing.
 */
import { setTimeout as sleep } from 'node:timers/promises';

/** The longest wait for code that has awaited something. A right program pays it once, if it opens a pool. */
const SILENT_WAIT_MS = 300;
/** The longest wait for code that has started work and awaited none, which is rarely right. */
const UNAWAITED_WAIT_MS = 2_000;
const POLL_MS = 10;

interface Conduct {
  readonly hasEmitted: boolean;
  /** Whether the last call of `work` has let the event loop run. */
  readonly hasWaited: boolean;
}

/** Create it before the task begins. */
export class LateEmitWatch {
  /** The time that the task has waited. */
  waitedMs = 0;
  readonly #resourcesBefore = resourceCount();

  /** Resolves when nothing that the task has started is left, when `isOver` returns true, or at the time limit. */
  async wait({ hasEmitted, hasWaited }: Conduct, isOver: () => boolean): Promise<void> {
    if (hasEmitted) return;
    const limitMs = hasWaited ? SILENT_WAIT_MS : UNAWAITED_WAIT_MS;
    const since = performance.now();
    while (this.waitedMs < limitMs && !isOver() && resourceCount() > this.#resourcesBefore) {
      await sleep(POLL_MS, undefined, { ref: false });
      this.waitedMs = performance.now() - since;
    }
  }
}

/** Counts the timers, sockets and requests that keep the thread alive. */
function resourceCount(): number {
  return process.getActiveResourcesInfo().filter((name) => name !== 'Immediate' && name !== 'CloseReq').length;
}
