/**
 * MovingWindow: how far a task claims ahead, and how often it reports.
 *
 * After a crash, each claimed point that is not committed counts as repeated or uncertain. So a task claims only what it will
 * begin until the answer to its next report: the points of that time at its present rate, and at least one more round of calls. A task
 * that waits for its claims has begun all that it got, so its window grows geometrically.
 *
 * Time is an argument, in monotonic milliseconds.
 */

import type { Point } from '../../base/types.ts';

/** A task counts as quick if its calls are shorter than this, or if it begins so many. It probably has no CPU time to spare. */
const QUICK_CALL_MS = 15;
const MANY_CALLS_PER_MS = 0.5;
const QUICK_GAP_MS = 500;
/**
 * A report with an output takes some milliseconds of CPU, which a busy machine takes from the points. Tasks that have a core each
 * probably compute, and report as rarely as quick ones. More calls than that probably wait, so their gap only grows with the time
 * for which the machine has been busy.
 */
const BUSY_GAP_SHARE = 0.05;
/** A task with several calls in progress reports once per round of them, but at least this often. */
const ROUND_GAP_MS_MAX = 100;
/** The rate may be this much higher than measured before a task has to wait. That of a quick task varies more. */
const MARGIN = 1.2;
const QUICK_MARGIN = 2;
/** A longer wait for an answer is a change of leader, and says nothing about the next one. */
const ROUND_TRIP_MS_MAX = 500;
/** The estimate follows a longer round trip at once, and keeps this share of its value at a shorter one. */
const ROUND_TRIP_DECAY = 0.75;

/** When a report is made, and whether the machine of the worker is short of CPU then. */
export interface ReportTime {
  readonly now: number;
  readonly isBusy: boolean;
  /** The worker has more slots than cores. Absent: false. */
  readonly sharesCores?: boolean;
}

interface Sample {
  readonly at: number;
  readonly begun: Point;
}

export class MovingWindow {
  /** The points that the code of the task takes at a time. */
  piece: number;
  /** The leader sets this with each answer. */
  gapMsMin: number;
  hasOutputs = false;
  readonly #width: number;
  readonly #callPoints: number;
  #busySince: number | null = null;
  /** The gap that leaves the CPU to the points. */
  #cpuGapMs = 0;
  #lastRoundTripMs = 0;
  #roundTripMs = 0;
  /** The oldest claim that is not answered. */
  #asked: { readonly claim: Point; readonly at: number } | null = null;
  /** The rate is measured since these two, which are at least a report and its answer apart. */
  #older: Sample;
  #newer: Sample;

  constructor(options: { width: number; callPoints: number; gapMsMin: number; start: Sample; firstClaim: number }) {
    this.piece = options.callPoints;
    this.#callPoints = options.callPoints;
    this.#width = options.width;
    this.gapMsMin = options.gapMsMin;
    this.#older = options.start;
    this.#newer = options.start;
    // The leader grants so many rounds only if earlier tasks were quick.
    const rounds = options.firstClaim / options.width / options.callPoints;
    if (rounds * QUICK_CALL_MS >= QUICK_GAP_MS) this.#cpuGapMs = QUICK_GAP_MS;
  }

  /** The time between two reports of a task that keeps making progress. A slow disk or leader lengthens it. */
  get reportGapMs(): number {
    return Math.ceil(Math.max(this.gapMsMin, this.#lastRoundTripMs, this.#cpuGapMs));
  }

  get #cycleMs(): number {
    return this.reportGapMs + this.#roundTripMs;
  }

  /** Returns the first point that the task will not need before its next answer. */
  needs(cursor: Point, begun: Point, { now, isBusy, sharesCores = false }: ReportTime): Point {
    // The calls in progress are left out, since they say nothing about their speed yet.
    const callsPerMs = this.#pointsPerMs(begun - this.#width * this.#callPoints, now, this.gapMsMin) / this.#callPoints;
    const isQuick = callsPerMs > Math.min(this.#width / QUICK_CALL_MS, MANY_CALLS_PER_MS);
    this.#busySince = isBusy && this.hasOutputs ? (this.#busySince ?? now) : null;
    const computes = isQuick || (this.#busySince !== null && !sharesCores && this.#width === 1);
    const busyGapMs = Math.min(QUICK_GAP_MS, BUSY_GAP_SHARE * (now - (this.#busySince ?? now)));
    const roundGapMs = this.#width > 1 && callsPerMs > 0 ? Math.min(ROUND_GAP_MS_MAX, this.#width / callsPerMs) : 0;
    this.#cpuGapMs = computes ? QUICK_GAP_MS : Math.max(busyGapMs, roundGapMs);
    const ahead = (computes ? QUICK_MARGIN : MARGIN) * this.#pointsPerMs(begun, now, this.#cycleMs) * this.#cycleMs;
    if (now - this.#newer.at >= this.#cycleMs) {
      this.#older = this.#newer;
      this.#newer = { at: now, begun };
    }
    const round = this.#width * this.piece;
    // A task may report between two calls, and then begins the next ones at once.
    return Math.max(cursor + 2 * round, begun + Math.max(round, Math.round(ahead / this.piece) * this.piece));
  }

  /** Whether a claim is worth a report of its own: the task lacks room for a round of calls, or has less than half of what it needs. */
  isLow(claimed: Point, begun: Point, needed: Point): boolean {
    return claimed - begun < Math.max(this.#width * this.piece, (needed - begun) / 2);
  }

  /** The rate over at least `spanMs`. The newer sample shows a rising rate sooner. */
  #pointsPerMs(begun: Point, now: number, spanMs: number): number {
    const since = (sample: Sample): number => (begun - sample.begun) / Math.max(spanMs, now - sample.at);
    return Math.max(since(this.#older), since(this.#newer));
  }

  /** A report with this new claim is sent. */
  asked(claim: Point, now: number): void {
    this.#asked ??= { claim, at: now };
  }

  /** An answer has arrived, by which the task may begin the points below `claimed`. */
  answered(claimed: Point, now: number): void {
    if (this.#asked === null || claimed < this.#asked.claim) return;
    this.#lastRoundTripMs = Math.min(ROUND_TRIP_MS_MAX, now - this.#asked.at);
    this.#roundTripMs = Math.max(this.#lastRoundTripMs, ROUND_TRIP_DECAY * this.#roundTripMs);
    this.#asked = null;
  }
}
