/**
 * How many rows a statement gets, so that it holds its locks for about the target time.
 *
 * A statement can have a fixed cost above that time, such as a scan of another table. Then smaller batches would only repeat the cost,
 * so the target is twice the time of a single row.
 */

/** A batch whose time says little about the next one: the first of a table that is not cached. */
const ROWS_FIRST = 1_000;
/** Growth from one batch to the next: a statement that suddenly gets slower exceeds its target by no more. */
const GROWTH_MAX = 2;

/** Batches for which the time of a single row counts. It may have been a slow moment of the server. */
const FIXED_BATCHES = 100;
/** Of the time after which a statement is cancelled, the share that a raised target may have. */
const LIMIT_SHARE = 0.75;

export const SLOW_FIX = 'if each statement reads a whole table, create the index that it lacks, or raise batchSeconds';

interface SizeOptions {
  readonly targetMs: number;
  readonly rowsMax: number;
  /** A longer statement is cancelled. Without it the target is never raised. */
  readonly limitMs?: number;
}

export class BatchSize {
  readonly #options: SizeOptions;
  #rows: number;
  /** Of the batch before, if that had a single row. */
  #singleMs = 0;
  #fixed = { ms: 0, batches: 0 };
  /** A batch with fewer rows takes just as long. */
  #rowsMin = 1;

  constructor(options: SizeOptions, rows = ROWS_FIRST) {
    this.#options = options;
    this.#rows = Math.min(rows, options.rowsMax);
  }

  get rows(): number {
    return this.#rows;
  }

  /** Whether single rows take so long that batches cannot grow. */
  get isStuck(): boolean {
    return this.#rows === 1 && this.#fixed.batches > 0;
  }

  /** @param isFull whether the statement had as many rows as were asked for. */
  took(ms: number, isFull: boolean): void {
    const { targetMs, limitMs = 0 } = this.#options;
    // One slow row may have waited for a lock.
    const singleMs = this.#rows === 1 ? Math.min(ms, this.#singleMs) : 0;
    this.#singleMs = this.#rows === 1 ? ms : 0;
    if (singleMs > targetMs / 2) this.#fixed = { ms: singleMs, batches: FIXED_BATCHES };
    const raisedMs = this.#fixed.batches-- > 0 ? Math.min(2 * this.#fixed.ms, LIMIT_SHARE * limitMs) : 0;
    const factor = Math.min(GROWTH_MAX, Math.max(targetMs, raisedMs) / Math.max(ms, 1));
    if (isFull || factor < 1)
      this.#set(Math.max(this.#rows * factor, Math.min(GROWTH_MAX * this.#rows, this.#rowsMin)));
  }

  /** From now on, only `shrink` goes below this size. */
  keepAtLeast(rows: number): void {
    this.#rowsMin = rows;
    this.#set(rows);
  }

  /** After a deadlock, a lock wait or a statement that took too long. */
  shrink(): void {
    this.#set(this.#rows / 2);
  }

  #set(rows: number): void {
    // Rounded down, a single row would grow only by the greatest factor.
    const whole = rows > this.#rows ? Math.round(rows) : Math.floor(rows);
    this.#rows = Math.max(1, Math.min(whole, this.#options.rowsMax));
  }
}
