/**
 * SlidingCalls: the calls of a task of `http` or of a function. One begins whenever another ends, and they are settled in the order
 * of their points, since a cursor covers all points below it.
 *
 * A call that fails is set aside, and the others go on. One that is interrupted, by a busy service or a stop, ends the task once all
 * others have ended. No call that has succeeded is made again for either. A call may end before it has reached all its points; the
 * others then go into the next calls.
 *
 * Invariants: at most `width` calls are in progress · when `run` settles, none is · a point is acknowledged only after its call has
 * succeeded and its result was emitted · no call begins while another could be settled, since it may block the thread.
 */
import type { Point, Range } from '../../base/types.ts';
import { MIB } from '../../base/units.ts';
import type { SetAside } from '../../state/model/set-aside.ts';

/** Bytes of results that wait for an earlier call. Beyond them no further point is begun. */
const WAITING_BYTES_MAX = 32 * MIB;

/**
 * What a task offers so that its code can begin points before it has acknowledged the earlier ones. That code acknowledges or sets
 * aside all that it has begun, in order, or throws.
 */
export interface SlidingWindow {
  /** Calls that may be in progress at once. */
  readonly width: number;
  /** Begins the next points, at most `size`. 'full' until more are committed; null if no further point may be begun. */
  begin(size: number): Range | 'full' | null;
  /** Resolves when a full window may have room again, or the task must stop. */
  room(size: number): Promise<unknown>;
  /** A batch or `PlainRows` for points that are acknowledged next. */
  emit(rows: object, work: Range): Promise<void>;
  /** Points below `end` are done. */
  acknowledge(end: Point): void;
  /** The range begins at the first point that is not acknowledged. */
  setAside(range: SetAside): void;
}

export type Outcome<Result> =
  /** `isLast`: no further call is to begin. */
  | { readonly kind: 'done'; readonly result: Result | null; readonly isLast: boolean }
  | { readonly kind: 'failed'; readonly how: SetAside['how']; readonly error: string }
  /** `mayStay`: its points can go back with the end of the task, if no later call was settled. */
  | { readonly kind: 'interrupted'; readonly hadNoEffect: boolean; readonly mayStay: boolean };

/** The outcome of some consecutive points of a call. */
export interface Ended<Result> {
  readonly range: Range;
  readonly outcome: Outcome<Result>;
}

export interface SlidingCallsOptions<Result> {
  readonly window: SlidingWindow;
  readonly start: Point;
  /** Results wait this long for others, if an `emit` costs as much as many of them. */
  readonly gatherMs: number;
  /** Calls from the first one in progress on, beyond which no further point is begun: a crash would repeat them all. */
  readonly openMax: number;
  readonly bytesOf: (result: Result) => number;
  /** Prepares the call that begins at a point, and gives its points; null if it must not be made. */
  readonly prepare: (start: Point) => Promise<number | null>;
  /** Whether points that were begun and not reached go back to the job, where other slots can share them. */
  readonly givesBack?: (unreached: Range) => boolean;
  /** Resolves when the call is under way. `ended` never rejects, and has its points from the first on, as far as it reached them. */
  readonly begin: (range: Range) => Promise<{ readonly ended: Promise<readonly Ended<Result>[]> }>;
  readonly emit: (results: readonly Result[], work: Range) => Promise<void>;
}

interface OpenCall<Result> {
  readonly range: Range;
  readonly outcome: Outcome<Result> | { readonly kind: 'running' | 'unreached' };
}

const RUNNING = { kind: 'running' } as const;
const UNREACHED = { kind: 'unreached' } as const;
const UNSENT = { kind: 'failed', how: 'unsent', error: '' } as const;

export class SlidingCalls<Result> {
  readonly #options: SlidingCallsOptions<Result>;
  /** Begun and not settled, in the order of their points. */
  readonly #open: OpenCall<Result>[] = [];
  #next: Point;
  #runningCount = 0;
  #unreachedCount = 0;
  #waitingBytes = 0;
  #isBeginning = true;
  #mayBegin = true;
  /** The task gives no further points. */
  #isExhausted = false;
  #gatherTimer: NodeJS.Timeout | null = null;
  #wakeUps: (() => void)[] = [];

  constructor(options: SlidingCallsOptions<Result>) {
    this.#options = options;
    this.#next = options.start;
  }

  /**
   * @returns the first point that was not begun. Only interrupted calls are left unsettled.
   * @throws what `prepare`, `begin` or `emit` threw
   */
  async run(): Promise<Point> {
    const beginning = this.#beginAll().finally(() => {
      this.#isBeginning = false;
      this.#wake();
    });
    const settling = this.#settleAll().finally(() => {
      this.#mayBegin = false;
      this.#wake();
    });
    const ends = await Promise.allSettled([settling, beginning]);
    while (this.#runningCount > 0) await this.#change();
    if (this.#gatherTimer !== null) clearTimeout(this.#gatherTimer);
    for (const end of ends) if (end.status === 'rejected') throw end.reason;
    return this.#next;
  }

  async #beginAll(): Promise<void> {
    const { window, openMax } = this.#options;
    while (this.#mayBegin) {
      const isAhead = this.#waitingBytes > WAITING_BYTES_MAX || this.#open.length >= openMax;
      if (this.#runningCount >= window.width || this.#canSettle) await this.#change();
      else if (this.#unreachedCount > 0) await this.#beginUnreached();
      else if (this.#isExhausted && this.#runningCount === 0) return;
      else if (this.#isExhausted || isAhead) await this.#change();
      else await this.#beginNext();
    }
  }

  async #beginNext(): Promise<void> {
    const { window } = this.#options;
    const size = await this.#prepare(this.#next);
    // Earlier points come first, since they hold the cursor.
    if (this.#unreachedCount > 0) return;
    const range = size === null ? null : window.begin(size);
    if (range === null || size === null) this.#isExhausted = true;
    else if (range === 'full') await this.#room(size);
    else {
      this.#next = range.end;
      await this.#begin(range, (call) => this.#open.push(call));
    }
  }

  async #beginUnreached(): Promise<void> {
    const unreached = this.#open.find(({ outcome }) => outcome === UNREACHED)!;
    const { start, end } = unreached.range;
    if (this.#options.givesBack?.(unreached.range) === true) {
      this.#unreachedCount--;
      this.#replace(unreached, [{ range: unreached.range, outcome: UNSENT }]);
      return this.#wake();
    }
    const size = await this.#prepare(start);
    if (size === null) this.#mayBegin = false;
    else {
      const range = { start, end: Math.min(start + size, end) };
      await this.#begin(range, (call) => {
        this.#unreachedCount--;
        this.#replace(unreached, [call]);
      });
    }
  }

  async #prepare(start: Point): Promise<number | null> {
    const size = await this.#options.prepare(start);
    while (this.#mayBegin && this.#canSettle) await this.#change();
    return this.#mayBegin ? size : null;
  }

  async #room(size: number): Promise<void> {
    let isFull = true;
    void this.#options.window.room(size).then(() => {
      isFull = false;
      this.#wake();
    });
    // Interrupted and unreached points hold the cursor, so there may never be room.
    while (isFull && this.#mayBegin && this.#unreachedCount === 0) await this.#change();
  }

  async #begin(range: Range, enter: (call: OpenCall<Result>) => void): Promise<void> {
    const { ended } = await this.#options.begin(range);
    const call = { range, outcome: RUNNING };
    enter(call);
    this.#runningCount++;
    void ended.then((parts) => this.#ended(call, parts));
  }

  #ended(call: OpenCall<Result>, parts: readonly Ended<Result>[]): void {
    this.#runningCount--;
    this.#replace(call, parts);
    for (const { outcome } of parts) {
      if (outcome.kind === 'done' && outcome.result !== null)
        this.#waitingBytes += this.#options.bytesOf(outcome.result);
      if (outcome.kind === 'interrupted' || (outcome.kind === 'done' && outcome.isLast)) this.#mayBegin = false;
    }
    this.#wake();
  }

  /** The points behind the parts are unreached. */
  #replace(call: OpenCall<Result>, parts: readonly OpenCall<Result>[]): void {
    const { start, end } = call.range;
    const reached = parts.at(-1)?.range.end ?? start;
    const rest = reached < end ? [{ range: { start: reached, end }, outcome: UNREACHED }] : [];
    this.#unreachedCount += rest.length;
    this.#open.splice(this.#open.indexOf(call), 1, ...parts, ...rest);
  }

  get #canSettle(): boolean {
    const kind = this.#open[0]?.outcome.kind;
    return kind === 'failed' || (kind === 'done' && this.#gatherTimer === null);
  }

  async #settleAll(): Promise<void> {
    for (;;) {
      const isOver = !this.#isBeginning && this.#runningCount === 0;
      if (isOver && this.#open.every(mayStay)) return;
      const [first] = this.#open;
      if (first === undefined || !(isOver || this.#canSettle)) {
        await this.#change();
        continue;
      }
      const { range, outcome } = first;
      if (outcome.kind === 'done') await this.#acknowledge(range.start);
      else if (outcome.kind === 'failed') this.#setAside(range, outcome.how, outcome.error);
      else this.#setAside(range, outcome.kind === 'interrupted' && !outcome.hadNoEffect ? 'release' : 'unsent', '');
      this.#wake();
    }
  }

  /** All successful calls at the front. */
  async #acknowledge(start: Point): Promise<void> {
    const { window, emit, bytesOf } = this.#options;
    const results: Result[] = [];
    let count = 0;
    let end = start;
    for (const { range, outcome } of this.#open) {
      if (outcome.kind !== 'done') break;
      if (outcome.result !== null) results.push(outcome.result);
      end = range.end;
      count++;
    }
    if (results.length > 0) {
      await emit(results, { start, end });
      for (const result of results) this.#waitingBytes -= bytesOf(result);
    }
    this.#open.splice(0, count);
    window.acknowledge(end);
    // Not before a failed call, or each would cost that time.
    if (results.length > 0 && this.#open[0]?.outcome.kind !== 'failed') this.#gather();
  }

  #gather(): void {
    const { gatherMs } = this.#options;
    if (gatherMs === 0) return;
    this.#gatherTimer ??= setTimeout(() => {
      this.#gatherTimer = null;
      this.#wake();
    }, gatherMs);
  }

  #setAside(range: Range, how: SetAside['how'], error: string): void {
    this.#open.shift();
    this.#options.window.setAside({ ...range, how, error });
  }

  #change(): Promise<void> {
    return new Promise((resolve) => this.#wakeUps.push(resolve));
  }

  #wake(): void {
    for (const wakeUp of this.#wakeUps.splice(0)) wakeUp();
  }
}

function mayStay({ outcome }: OpenCall<unknown>): boolean {
  return outcome.kind === 'interrupted' && outcome.mayStay;
}
