/**
 * CallStopwatch: times a call of `work` before, in and after its loop, and notices whether its code waits.
 *
 * Code waits if it lets the event loop run, which an immediate shows whatever the load of the machine. It also waits if
 * it blocks its thread, as with `execFileSync`. Only Linux tells that apart from a wait for a core. Waits for Polaris,
 * as for the input or a claim, count neither way.
 */

import { existsSync, openSync, readSync } from 'node:fs';
import { type FinishedCall, type OpenCall, WAITING_CALL_MS } from './call-sizer.ts';

/** Read once, since the test of a job type may fake the timers later. */
const { setImmediate, clearImmediate } = globalThis;

/** A loop that is blocked for this share of its time waits. A garbage collection blocks a thread for less. */
const BLOCKED_SHARE = 1 / 3;
const STATISTICS_PATH = '/proc/thread-self/schedstat';
const NANOSECONDS_PER_MS = 1_000_000;

export interface Stopwatch extends OpenCall {
  /** Whether the code has waited after its loop. */
  readonly tailWaits: boolean;
  /** Updates the times. The first reading ends the set-up. */
  read(): void;
  /** Starts the time of the loop from zero, since its points so far are acknowledged. */
  lap(): void;
  loopEnded(): void;
  /** Leaves a wait for Polaris out of the times. @param isSetUp whether it counts as set-up instead */
  excluding<T>(wait: Promise<T>, isSetUp?: boolean): Promise<T>;
  stop(): FinishedCall;
}

/** With this stopwatch no time passes, so the calls of a test are the same in every run. */
export const STOPPED_WATCH: Stopwatch = {
  setUpMs: 0,
  loopMs: 0,
  waits: false,
  tailWaits: false,
  read() {},
  lap() {},
  loopEnded() {},
  excluding: (wait) => wait,
  stop: () => ({ setUpMs: 0, loopMs: 0, waits: false, tailMs: 0, tailWaits: false }),
};

export class CallStopwatch implements Stopwatch {
  setUpMs = 0;
  loopMs = 0;
  waits = false;
  tailWaits = false;
  #phase: 'set-up' | 'loop' | 'tail' | 'stopped' = 'set-up';
  /** When the phase or the lap began. An excluded wait moves it forward. */
  #since = performance.now();
  #earlierLapsMs = 0;
  #excludedCount = 0;
  #excludedSince = 0;
  #immediate: NodeJS.Immediate | null = null;
  /** The thread's busy time when the loop began, and the time of the loop at which to compare it next. */
  #busyMs = 0;
  #checkAtMs = WAITING_CALL_MS;

  read(): void {
    if (this.#phase === 'set-up') return this.#beginLoop();
    this.loopMs = this.#elapsedMs();
    const totalMs = this.#earlierLapsMs + this.loopMs;
    if (this.waits || totalMs < this.#checkAtMs) return;
    this.#checkAtMs = totalMs + WAITING_CALL_MS;
    this.waits = totalMs - (threadBusyMs() - this.#busyMs) > BLOCKED_SHARE * totalMs;
  }

  lap(): void {
    this.read();
    this.#earlierLapsMs += this.loopMs;
    this.#since += this.loopMs;
    this.loopMs = 0;
  }

  loopEnded(): void {
    if (this.#phase !== 'set-up' && this.#phase !== 'loop') return;
    this.lap();
    this.#phase = 'tail';
    this.#watch();
  }

  excluding<T>(wait: Promise<T>, isSetUp = false): Promise<T> {
    if (isSetUp && this.#phase === 'set-up') return wait;
    if (this.#excludedCount++ === 0) this.#excludedSince = performance.now();
    return wait.finally(() => {
      if (--this.#excludedCount > 0) return;
      const waitedMs = performance.now() - this.#excludedSince;
      this.#since += waitedMs;
      if (isSetUp) this.setUpMs += waitedMs;
      this.#watch();
    });
  }

  stop(): FinishedCall {
    this.loopEnded();
    this.#phase = 'stopped';
    if (this.#immediate !== null) clearImmediate(this.#immediate);
    const { setUpMs, waits } = this;
    return { setUpMs, loopMs: this.#earlierLapsMs, waits, tailMs: this.#elapsedMs(), tailWaits: this.tailWaits };
  }

  #beginLoop(): void {
    this.setUpMs = this.#elapsedMs();
    this.#phase = 'loop';
    this.#busyMs = threadBusyMs();
    this.#since = this.#now();
    this.#watch();
  }

  #now(): number {
    return this.#excludedCount > 0 ? this.#excludedSince : performance.now();
  }

  #elapsedMs(): number {
    return this.#now() - this.#since;
  }

  #watch(): void {
    if (this.#phase === 'set-up' || this.#phase === 'stopped') return;
    this.#immediate ??= setImmediate(() => {
      this.#immediate = null;
      if (this.#excludedCount > 0) return;
      if (this.#phase === 'loop') this.waits = true;
      else this.tailWaits = true;
    });
  }
}

/** The file with the statistics of this thread; null without one. It stays open, since each call reads it. */
let statistics: number | null | undefined;
const STATISTICS = Buffer.alloc(64);

/** Returns the time that this thread has run or waited for a core. Without that figure, it never looks blocked. */
function threadBusyMs(): number {
  if (statistics === undefined) statistics = existsSync(STATISTICS_PATH) ? openSync(STATISTICS_PATH, 'r') : null;
  if (statistics === null) return performance.now();
  // The kernel updates a running thread's time only at its ticks, and when the thread asks for its usage.
  process.cpuUsage();
  const length = readSync(statistics, STATISTICS, 0, STATISTICS.length, 0);
  const [ran, queued] = STATISTICS.toString('latin1', 0, length).split(' ');
  return (Number(ran) + Number(queued)) / NANOSECONDS_PER_MS;
}
