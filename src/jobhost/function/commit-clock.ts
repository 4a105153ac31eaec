/**
 * CommitClock: has the work of a lease committed by time, since a number of points says nothing about what a crash would cost.
 *
 * Invariant: no call begins before the last report but one is committed, so a crash repeats at most two intervals of settled calls.
 */
import type { Point } from '../../base/types.ts';
import type { SlidingWindow } from './sliding-calls.ts';

/** Half of the second that a crash may repeat. Each report of rows is an output, with a few writes to disk. */
export const REPORT_INTERVAL_MS = 500;
/** Failed calls after which a report is due at once, so that a job whose calls all fail is paused after few of them. */
const FAILURES_PER_REPORT_MAX = 8;
/** The same once a call has succeeded: waiting for a commit after every few failures would cost more than they do. */
const SCATTERED_FAILURES_PER_REPORT = 128;

/** The window of a task whose code decides when to commit. */
export interface ReportingWindow extends SlidingWindow {
  /** The first point that is not acknowledged when the window opens. */
  readonly start: Point;
  /** The job's `taskTimeoutMs`. */
  readonly timeoutMs: number | null;
  /** Has all that is settled committed. The answer tells whether it is, also to later parts of the lease. */
  report(): () => boolean;
  /** Resolves when a commit has made this true, or the task must stop. */
  until(isCommitted: () => boolean): Promise<unknown>;
}

const COMMITTED = () => true;

export class CommitClock {
  readonly #intervalMs: number;
  #reportedAt = performance.now();
  /** Since the last report. */
  #hasSettled = false;
  #failures = 0;
  #failuresMax = FAILURES_PER_REPORT_MAX;
  #last: () => boolean = COMMITTED;
  #lastButOne: () => boolean = COMMITTED;
  #timer: NodeJS.Timeout | null = null;

  constructor(intervalMs: number) {
    this.#intervalMs = intervalMs;
  }

  /** The window, with reports for what is settled through it. */
  watch(window: ReportingWindow): SlidingWindow {
    return {
      ...window,
      acknowledge: (end) => {
        window.acknowledge(end);
        this.#failuresMax = SCATTERED_FAILURES_PER_REPORT;
        this.#settled(window);
      },
      setAside: (range) => {
        window.setAside(range);
        this.#failures++;
        this.#settled(window);
      },
    };
  }

  /** Resolves when the next call may begin, or the task must stop. It may block the thread, and with it the timer. */
  async turn(window: ReportingWindow): Promise<void> {
    if (this.#hasSettled && (this.#leftMs <= 0 || this.#failures >= this.#failuresMax)) this.#report(window);
    if (!this.#lastButOne()) await window.until(this.#lastButOne);
  }

  /** The window is used no more. */
  rest(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
  }

  get #leftMs(): number {
    return this.#reportedAt + this.#intervalMs - performance.now();
  }

  #settled(window: ReportingWindow): void {
    this.#hasSettled = true;
    this.#timer ??= setTimeout(() => this.#report(window), Math.max(0, this.#leftMs));
  }

  #report(window: ReportingWindow): void {
    this.rest();
    this.#reportedAt = performance.now();
    this.#hasSettled = false;
    this.#failures = 0;
    this.#lastButOne = this.#last;
    this.#last = window.report();
  }
}
