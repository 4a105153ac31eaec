/**
 * LoopTask: one lease of a loop. It gives the script credit for its window, and settles the outcomes with `runCalls`.
 *
 * The script decides which rows make a call, and they end in any order. So a call here is a run of rows that have an outcome, or a run
 * that has none yet. The latter ends without reaching a row when an outcome arrives in it, and is then divided.
 *
 * Invariants: the handler learns of settlements in their order, and of an output only when it is durable · no row beyond the limit
 * of the lease gets credit.
 */
import { errorText } from '../../base/errors.ts';
import { OUTPUT_SEAL_BYTES } from '../../base/limits.ts';
import type { Point, Range } from '../../base/types.ts';
import type { Ended } from '../../jobtype/calls/outcome.ts';
import { type Callee, runCalls } from '../../jobtype/calls/run-calls.ts';
import type { TaskWindow } from '../../jobtype/calls/task-window.ts';
import type { ExecutorHandler } from '../../protocol/interfaces/env.ts';
import type { TaskOrder } from '../../protocol/wire/messages.ts';
import { windowEnd } from '../../state/job/lease.ts';
import type { StampedOutput } from '../../state/model/job-types.ts';
import type { Answers, RowLedger } from './row-ledger.ts';

/** Answers wait this long for others, since each output costs a sync. Only a crash of the node or the machine loses them. */
const GATHER_MS = 250;
/** Small outputs share a sync, so several are stored at once. */
const STORES_AT_ONCE_MAX = 64;
const STORING_BYTES_MAX = 4 * OUTPUT_SEAL_BYTES;

export interface LoopTaskOptions {
  readonly order: TaskOrder;
  readonly ledger: RowLedger;
  readonly handler: ExecutorHandler;
  readonly store: (range: Range, runs: Answers['runs']) => Promise<StampedOutput>;
}

export class LoopTask {
  readonly #options: LoopTaskOptions;
  /** A rate or a release ends the attempt before the end of its lease. */
  #end: Point;
  #limit: Point;
  #begun: Point;
  #cursor: Point;
  #isReleased = false;
  /** The calls that wait for an outcome. */
  readonly #holes = new Map<Range, (parts: readonly Ended<Answers>[]) => void>();
  #roomed: (() => void)[] = [];
  /** The output of the settlement that follows. */
  #emitted: Promise<StampedOutput> | undefined;
  #reported: Promise<void> = Promise.resolve();
  #storing = { count: 0, bytes: 0 };
  #error: string | null = null;

  constructor(options: LoopTaskOptions) {
    const { cursor, end, pointsMax = Number.POSITIVE_INFINITY } = options.order;
    this.#options = options;
    this.#end = Math.min(end, cursor + pointsMax);
    this.#limit = cursor;
    this.#begun = cursor;
    this.#cursor = cursor;
  }

  get isStoring(): boolean {
    return this.#storing.count > 0;
  }

  async run(): Promise<void> {
    const { order, ledger, handler } = this.#options;
    const { epoch, options } = order;
    const changed = (): void => this.#changed();
    ledger.listeners.add(changed);
    this.raiseLimit(windowEnd(order, options));
    const { signal } = new AbortController();
    await runCalls(this.#callee(), this.#window(), { delivery: options.delivery, signal, log: () => {} });
    ledger.listeners.delete(changed);
    await this.#reported;
    const ending = this.#error !== null ? 'fail' : this.#cursor === order.end ? 'complete' : 'release';
    handler.ended({ epoch, cursor: this.#cursor, begun: this.#begun, outputs: [], ending, error: this.#error ?? '' });
  }

  raiseLimit(limit: Point): void {
    const start = this.#limit;
    this.#limit = Math.max(start, Math.min(limit, this.#end));
    this.#options.ledger.credit({ start, end: this.#limit });
    this.#changed();
  }

  /** The rows that the script has begun still get their outcomes, unless it has closed the call. */
  release(): void {
    if (this.#isReleased) return;
    this.#isReleased = true;
    this.#end = this.#limit;
    this.#options.ledger.revoke({ start: this.#options.order.cursor, end: this.#limit });
    this.#changed();
  }

  #changed(): void {
    const { ledger } = this.#options;
    for (const [range, end] of this.#holes) {
      if (ledger.firstEnded(range) === range.end) continue;
      this.#holes.delete(range);
      end([]);
    }
    for (const wake of this.#roomed.splice(0)) wake();
  }

  #callee(): Callee<Answers> {
    const { ledger, order } = this.#options;
    const isAtMostOnce = order.options.delivery === 'at-most-once';
    return {
      bytesOf: ({ bytes }) => bytes,
      // With at-most-once the window is small, and the next claim waits for the commit.
      ...(!isAtMostOnce && { gather: { ms: GATHER_MS, points: Number.POSITIVE_INFINITY } }),
      prepare: async (start) => {
        if (start >= this.#end) return null;
        const rest = { start, end: this.#limit };
        return Math.max(1, Math.max(ledger.firstOpen(rest), ledger.firstEnded(rest)) - start);
      },
      call: async (range) => {
        if (ledger.firstEnded(range) === range.end) return new Promise((end) => this.#holes.set(range, end));
        return ledger.take({ start: range.start, end: ledger.firstOpen(range) });
      },
      emit: (results, range) => this.#emit(results, range),
    };
  }

  #window(): TaskWindow {
    const { order, handler } = this.#options;
    const { epoch, cursor } = order;
    const advance = (end: Point, output?: StampedOutput): void => {
      this.#cursor = end;
      handler.progress(epoch, end, end, output === undefined ? [] : [output]);
    };
    return {
      start: cursor,
      width: Number.POSITIVE_INFINITY,
      settling: 'late',
      begin: (size) => {
        const start = this.#begun;
        if (start === this.#limit) return start === this.#end ? null : 'full';
        this.#begun = Math.min(start + size, this.#limit);
        return { start, end: this.#begun };
      },
      room: () => new Promise<void>((wake) => this.#roomed.push(wake)),
      acknowledge: (end) => this.#report((output) => advance(end, output)),
      setAside: (range) =>
        this.#report(() => {
          handler.setAside(epoch, range);
          advance(range.end);
        }),
      settleLate: (outcome) =>
        this.#report((output) => handler.settleLate(epoch, { ...outcome, ...(output && { output }) })),
    };
  }

  async #emit(results: readonly Answers[], range: Range): Promise<void> {
    const storing = this.#storing;
    if (storing.count >= STORES_AT_ONCE_MAX || storing.bytes >= STORING_BYTES_MAX) await this.#reported;
    const bytes = results.reduce((sum, result) => sum + result.bytes, 0);
    storing.count++;
    storing.bytes += bytes;
    const runs = results.flatMap((result) => result.runs);
    this.#emitted = this.#options.store(range, runs);
    // `#report` handles the failure in its turn.
    void Promise.allSettled([this.#emitted]).then(() => {
      storing.count--;
      storing.bytes -= bytes;
    });
  }

  /** After an output that cannot be stored nothing is reported, so the cursor stays before its rows. */
  #report(report: (output: StampedOutput | undefined) => void): void {
    const emitted = this.#emitted;
    this.#emitted = undefined;
    this.#reported = Promise.all([this.#reported, this.#options.ledger.barrier]).then(async () => {
      try {
        const output = await emitted;
        if (this.#error === null) report(output);
      } catch (thrown) {
        this.#error ??= errorText(thrown);
        this.#options.ledger.failure ??= thrown;
        this.release();
      }
    });
  }
}
