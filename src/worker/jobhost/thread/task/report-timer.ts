/**
 * ReportTimer: has a task with a moving window (worker/core/moving-window.ts) report as soon as it has progress and the
 * gap after its last report is over. It reads the clock at each point, since code that never yields keeps timers from
 * running.
 */

import type { SharedProgress } from '../../protocol/shared-progress.ts';

export class ReportTimer {
  readonly #progress: Pick<SharedProgress, 'reportGapMs'>;
  #reportedAt = 0;
  #dueAt = 0;
  /** Reports the progress that has waited for the end of the gap; null if there is none. */
  #report: (() => void) | null = null;
  #timer: NodeJS.Timeout | null = null;

  constructor(progress: Pick<SharedProgress, 'reportGapMs'>) {
    this.#progress = progress;
    // Start with a full gap, since most short tasks end within it and then need only one report.
    this.reported();
  }

  get gapMs(): number {
    return this.#progress.reportGapMs;
  }

  /**
   * Calls `report` now or at the end of the gap, unless the task reports before that.
   * @param gapMsMin lengthens the gap for this progress
   */
  progressed(report: () => void, gapMsMin = 0): void {
    const leftMs = Math.max(this.#dueAt, this.#reportedAt + gapMsMin) - performance.now();
    if (leftMs <= 0) return report();
    this.#report = report;
    this.#timer ??= setTimeout(() => {
      this.#timer = null;
      if (this.#report !== null) this.progressed(this.#report, gapMsMin);
    }, Math.ceil(leftMs));
    // The timer must not count as work that the code has left behind.
    this.#timer.unref();
  }

  reported(): void {
    this.#report = null;
    this.#reportedAt = performance.now();
    this.#dueAt = this.#reportedAt + this.gapMs;
  }

  close(): void {
    clearTimeout(this.#timer ?? undefined);
  }
}
