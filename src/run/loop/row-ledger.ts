/**
 * RowLedger: what the node knows of the rows of one call of a script. It gives the script credit, and keeps the outcomes that the
 * script reports until a task takes them.
 *
 * Outcomes arrive in any order, and in a new run even before the first lease. So they belong to the call, and not to a task.
 *
 * Invariant: a row gets no further credit until its outcome was taken.
 */
import type { Point, Range } from '../../base/types.ts';
import { MIB } from '../../base/units.ts';
import type { RowReport } from '../../client/loop/protocol.ts';
import { CUT_OFF, type Ended, type Failed, NOT_MADE, type Stopped } from '../../jobtype/calls/outcome.ts';
import { type AnswerRun, partOf, runsOf } from './answer-run.ts';

/** A row is REVOKED until the script has confirmed that it will not begin it. */
const [IDLE, CREDITED, REVOKED, BEGUN, ENDED] = [0, 1, 2, 3, 4];

/** The answers of consecutive rows. */
export interface Answers {
  readonly runs: readonly AnswerRun[];
  readonly bytes: number;
}

/** Consecutive answers are split at this size, so that a large backlog is stored in several outputs. */
const ANSWERS_BYTES_MAX = 4 * MIB;

export class RowLedger {
  /** Tasks are notified when an outcome has arrived, or the script has changed its state. */
  readonly listeners = new Set<() => void>();
  /** No answer is committed before this has resolved. */
  barrier: Promise<unknown> = Promise.resolve();
  /** Why an answer could not be stored. */
  failure: unknown;
  /** The bytes of the answers that no task has taken. */
  heldBytes = 0;
  readonly #states: Uint8Array;
  /** All rows of a run refer to it. */
  readonly #outcomes: (AnswerRun | Failed | Stopped | undefined)[];
  /** No row from here on has an outcome. */
  #endedBelow = 0;
  readonly #send: (type: 'run' | 'revoke', range: Range) => void;
  #isClosed = false;

  constructor(total: number, send: (type: 'run' | 'revoke', range: Range) => void) {
    this.#states = new Uint8Array(total);
    this.#outcomes = new Array(total);
    this.#send = send;
  }

  /** Some rows have credit, and were not begun. */
  get hasCredit(): boolean {
    return this.#states.includes(CREDITED);
  }

  credit({ start, end }: Range): void {
    const states = this.#states.subarray(0, end);
    for (let first = states.indexOf(IDLE, start); first >= 0; ) {
      let last = first;
      while (states[last] === IDLE) states[last++] = CREDITED;
      if (!this.#isClosed) this.#send('run', { start: first, end: last });
      first = states.indexOf(IDLE, last);
    }
  }

  revoke(range: Range): void {
    for (let row = range.start; row < range.end; row++) if (this.#states[row] === CREDITED) this.#states[row] = REVOKED;
    if (this.#isClosed) this.#giveUp(range);
    else this.#send('revoke', range);
  }

  revoked(range: Range): void {
    this.#giveUp(range);
  }

  /** The script reports nothing more. The rows that it has begun are cut off. */
  close(): void {
    this.#isClosed = true;
    for (let row = 0; row < this.#states.length; row++) if (this.#states[row] === BEGUN) this.#end(row, CUT_OFF);
    this.#giveUp({ start: 0, end: this.#states.length });
  }

  receive({ begun, failed, count }: RowReport, body: Uint8Array): void {
    for (const [start, end] of begun) this.#states.fill(BEGUN, start, end);
    for (const [row, error, isFinal] of failed) this.#end(row, { kind: 'failed', error, isFinal, effect: 'unknown' });
    for (const run of runsOf(body, count, ANSWERS_BYTES_MAX)) {
      this.#end(run.start, run, run.end);
      this.heldBytes += run.bytes.length;
    }
    this.#notify();
  }

  /** Returns the first row of the range that has an outcome, or its end. */
  firstEnded({ start, end }: Range): Point {
    const row = this.#states.subarray(0, Math.min(end, this.#endedBelow)).indexOf(ENDED, start);
    return row < 0 ? end : row;
  }

  /** Returns the first row of the range that has no outcome, or its end. */
  firstOpen({ start, end }: Range): Point {
    let row = start;
    while (row < end && this.#states[row] === ENDED) row++;
    return row;
  }

  /** Removes the outcomes of a range, all of whose rows have one. */
  take({ start, end }: Range): Ended<Answers>[] {
    const parts: Ended<Answers>[] = [];
    for (let row = start; row < end; ) {
      const first = row;
      const outcome = this.#outcomes[row]!;
      if (outcome.kind === 'answers') {
        const result = this.#answersFrom(row, end);
        row = result.runs.at(-1)!.end;
        parts.push({ range: { start: first, end: row }, outcome: { kind: 'done', result } });
      } else {
        while (row < end && this.#outcomes[row] === outcome) row++;
        parts.push({ range: { start: first, end: row }, outcome });
      }
    }
    this.#outcomes.fill(undefined, start, end);
    this.#states.fill(IDLE, start, end);
    return parts;
  }

  #answersFrom(start: Point, end: Point): Answers {
    const runs: AnswerRun[] = [];
    let bytes = 0;
    for (let row = start; row < end && bytes < ANSWERS_BYTES_MAX; ) {
      const outcome = this.#outcomes[row]!;
      if (outcome.kind !== 'answers') break;
      const first = row;
      while (row < end && this.#outcomes[row] === outcome) row++;
      const run = partOf(outcome, { start: first, end: row });
      runs.push(run);
      bytes += run.bytes.length;
    }
    this.heldBytes -= bytes;
    return { runs, bytes };
  }

  #giveUp({ start, end }: Range): void {
    for (let row = start; row < end; row++) if (this.#states[row] === REVOKED) this.#end(row, NOT_MADE);
    this.#notify();
  }

  #end(start: Point, outcome: AnswerRun | Failed | Stopped, end = start + 1): void {
    this.#states.fill(ENDED, start, end);
    this.#outcomes.fill(outcome, start, end);
    this.#endedBelow = Math.max(this.#endedBelow, end);
  }

  #notify(): void {
    for (const listener of this.listeners) listener();
  }
}
