/**
 * Windows: assigns rows to windows of event time, and emits each window once the watermark has passed its end.
 *
 * The **watermark** is the largest event time so far. A row is late or not according to the watermark before it, in the
 * order of the rows (for a job, the order of its points), and windows close between two rows. So the emitted windows
 * and their order depend on the rows only, not on their batches, on when `advance` is called, or on saving and
 * restoring.
 *
 * A fixed window is emitted
 *
 * - when the watermark reaches its end, with the rows so far;
 * - again when the watermark reaches its end + allowed lateness, with `late` set, if more rows have arrived. This
 *   result replaces the first one.
 *
 * A session is emitted once, when the watermark reaches its end + gap + lateness. A row is accepted as long as a
 * session of this row alone, `[time, time + gap)`, would not be too late, so it can still extend a session or join two
 * that have ended; one gap later this is no longer possible.
 *
 * With `keepsOpen`, windows close by the **horizon** instead of the watermark. The horizon follows the watermark only as
 * far as the limits for open windows require, so a late row joins its window for as long as memory allows.
 *
 * A **partial** processes a part of the rows before the rows in front of it are known. It emits nothing; its saved
 * state is merged into the windows of the rows in front of it. Only then is the watermark at its start known, and which
 * of its rows were late or too late. Until then sessions are kept in pieces, one per key and millisecond. Rows that are
 * too late cannot be recovered from a partial, so it only supports the policy `drop`.
 *
 * Rows without a valid event time belong to no window. They are counted and, with the policy `side`, returned by
 * `late`.
 *
 * Memory is bounded by the limits for open windows and keys, plus the windows emitted since the last `advance`, which
 * should be called after every batch. After an error the object is unusable; restore the last saved state.
 */

import type { RecordBatch, Schema } from 'apache-arrow';
import { assert, must } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import { EmittedWindows } from './emitted-windows.ts';
import { combine, emptyLayer, keyText, type Layer, type OpenWindow, OpenWindows } from './open-windows.ts';
import { type Cell, cellReader, check, columnOf, presenceReader, type ReadCell, timeReader } from './window-columns.ts';
import { type EngineSpec, planWindows, type WindowsPlan } from './window-plan.ts';
import type { FixedShape } from './window-spec.ts';
import { type Counts, decodeState, encodeState, type SavedWindow, type StateHeader } from './window-state.ts';

/** Windows over rows of this schema. @throws PolarisError BAD_WINDOWS when the specification does not fit it. */
export function createWindows(spec: EngineSpec, schema: Schema): Windows {
  return new Windows(planWindows(spec, schema), false);
}

/** Windows over a part of the rows, whose state will be merged into the windows of the rows in front of it. */
export function createPartialWindows(spec: EngineSpec, schema: Schema): Windows {
  const plan = planWindows(spec, schema);
  check(plan.late === 'drop', `partial windows support late "drop" only, not "${plan.late}"`);
  return new Windows(plan, true);
}

/**
 * Windows from a saved state, in one or several batches. @throws PolarisError BAD_WINDOWS when it is of another
 * specification.
 */
export function restoreWindows(spec: EngineSpec, schema: Schema, ...state: readonly RecordBatch[]): Windows {
  const plan = planWindows(spec, schema);
  const { header, windows } = decodeState(plan, ...state);
  const restored = new Windows(plan, header.partial);
  restored.restore(header, windows);
  return restored;
}

/** The parts of a row that windows use. */
interface Row {
  readonly time: number;
  readonly keys: readonly Cell[];
  readonly text: string;
  /** The input of each aggregate; nulls are ignored. */
  readonly values: readonly Cell[];
}

/** `outside`: between two windows. */
type RowOutcome = 'added' | 'late' | 'outside';

export class Windows {
  readonly #plan: WindowsPlan;
  readonly #partial: boolean;
  readonly #open: OpenWindows;
  readonly #emitted: EmittedWindows;
  #lateRows: RecordBatch[] = [];
  #watermark = Number.NEGATIVE_INFINITY;
  /** Used only with `keepsOpen`. It is an integer, since the saved state has it as one. */
  #horizon = Number.MIN_SAFE_INTEGER;
  #counts = { rows: 0, late: 0, untimed: 0, outside: 0 };
  /** Why the object can no longer be used; null while it can. */
  #unusableReason: string | null = null;

  /** Use `createWindows`, `createPartialWindows` or `restoreWindows` instead. */
  constructor(plan: WindowsPlan, partial: boolean) {
    this.#plan = plan;
    this.#partial = partial;
    this.#open = new OpenWindows(plan);
    this.#emitted = new EmittedWindows(plan);
  }

  /** Schema of the batches that `advance` and `close` return. */
  get schema(): Schema {
    return this.#plan.output;
  }

  /** The largest event time so far, in milliseconds; null before the first. */
  get watermark(): number | null {
    return Number.isFinite(this.#watermark) ? this.#watermark : null;
  }

  /** Number of open windows. */
  get open(): number {
    return this.#open.count;
  }

  get counts(): Counts {
    return { ...this.#counts };
  }

  /** Adds the next rows. @throws PolarisError BAD_WINDOWS, TOO_MANY_WINDOWS, SUM_OVERFLOW. */
  add(batch: RecordBatch): void {
    this.#attempt(() => {
      const readRow = this.#rowReader(batch);
      let lateFrom = -1;
      for (let row = 0; row < batch.numRows; row++) {
        const isLate = this.#addRow(readRow(row));
        if (isLate && lateFrom < 0) lateFrom = row;
        if (!isLate && lateFrom >= 0) {
          this.#lateRows.push(batch.slice(lateFrom, row));
          lateFrom = -1;
        }
      }
      if (lateFrom >= 0) this.#lateRows.push(batch.slice(lateFrom, batch.numRows));
    });
  }

  /** Adds the rows of a partial, as if they came next. @throws PolarisError as `add` and `restoreWindows`. */
  merge(partial: RecordBatch): void {
    this.#attempt(() => {
      const { header, windows } = decodeState(this.#plan, partial);
      check(header.partial, 'only the state of partial windows can be merged');
      for (const window of windows) this.#mergeWindow(window);
      for (const name of ['rows', 'late', 'untimed', 'outside'] as const) this.#counts[name] += header.counts[name];
      this.#advanceWatermark(header.watermark);
    });
  }

  /**
   * The windows emitted since the last call: start, end, keys, aggregates, `late` and, with the policy `fire`, `alone`.
   */
  advance(): RecordBatch {
    this.#requireComplete();
    return this.#attempt(() => this.#emitted.take());
  }

  /** Closes and returns all remaining windows. Nothing can be added afterwards. */
  close(): RecordBatch {
    this.#requireComplete();
    const emitted = this.#attempt(() => {
      this.#horizon = Number.POSITIVE_INFINITY;
      this.#advanceWatermark(Number.POSITIVE_INFINITY);
      return this.#emitted.take();
    });
    assert(this.#open.count === 0, 'all windows are closed');
    this.#unusableReason = 'the windows are already closed';
    return emitted;
  }

  /** With the policy `side`: the rows since the last call that were too late, as slices of their batches. */
  late(): readonly RecordBatch[] {
    return this.#lateRows.splice(0);
  }

  /** The state as one batch, for `restoreWindows`. Equal rows give equal bytes. Call `advance` and `late` first. */
  save(): RecordBatch {
    check(
      this.#emitted.count === 0 && this.#lateRows.length === 0,
      'emitted windows and late rows are not saved; call advance() and late() first',
    );
    return this.#attempt(() => {
      const horizon = this.#plan.keepsOpen ? this.#horizon : undefined;
      const header = { partial: this.#partial, watermark: this.#watermark, horizon, counts: this.#counts };
      return encodeState(this.#plan, header, [...this.#open.all()]);
    });
  }

  /** Called by `restoreWindows`. */
  restore({ counts, watermark, horizon }: StateHeader, windows: readonly SavedWindow[]): void {
    this.#counts = { ...counts };
    this.#watermark = watermark;
    this.#horizon = horizon ?? Math.max(watermark, this.#horizon);
    for (const { keys, start, end, emitted, main, late } of windows) {
      const window = this.#open.getOrCreate(keys, keyText(keys), start, end);
      window.emitted = emitted;
      window.main = main;
      window.late = late;
      this.#enqueue(window);
    }
  }

  #rowReader(batch: RecordBatch): (row: number) => Row {
    const { time, timeUnit, keys, aggregates, types } = this.#plan;
    const column = (name: string) => columnOf(batch, name, must(types.get(name), 'every column has its type'));
    const readKeys = keys.map((name) => cellReader(column(name)));
    const readValues = aggregates.map(({ fn, column: name }): ReadCell => {
      if (name === null) return () => 1;
      return fn === 'count' ? presenceReader(column(name)) : cellReader(column(name));
    });
    const readTime = timeReader(column(time), timeUnit);
    return (row) => {
      const cells = readKeys.map((read) => read(row));
      return { time: readTime(row), keys: cells, text: keyText(cells), values: readValues.map((read) => read(row)) };
    };
  }

  /** Adds one row. @returns whether `late` must return it. */
  #addRow(row: Row): boolean {
    const { time } = row;
    this.#counts.rows++;
    if (Number.isNaN(time)) {
      this.#counts.untimed++;
      return this.#plan.late === 'side';
    }
    const { shape } = this.#plan;
    const outcome =
      shape.type === 'session' ? this.#addToWindow(row, time, time + shape.gapMs) : this.#addToFixed(shape, row);
    if (outcome === 'outside') this.#counts.outside++;
    this.#emitted.endStep();
    if (time > this.#watermark) this.#advanceWatermark(time);
    return outcome === 'late' && this.#plan.late === 'side';
  }

  /** A row is late if it was too late for all of its windows. */
  #addToFixed({ sizeMs, slideMs, offsetMs }: FixedShape, row: Row): RowOutcome {
    let outcome: RowOutcome = 'outside';
    for (let start = lastStart(row.time, slideMs, offsetMs); start + sizeMs > row.time; start -= slideMs) {
      if (this.#addToWindow(row, start, start + sizeMs) === 'added') outcome = 'added';
      else if (outcome === 'outside') outcome = 'late';
    }
    return outcome;
  }

  #addToWindow(row: Row, start: number, end: number): RowOutcome {
    this.#makeRoom(row.text, start);
    if (this.#isTooLate(end)) {
      this.#countLate(row, start, end);
      return 'late';
    }
    const window = this.#windowFor(row.keys, row.text, start, end);
    addToLayer(this.#layer(window, this.#layerFor(end)), row);
    this.#enqueue(window);
    return 'added';
  }

  #windowFor(keys: readonly Cell[], text: string, start: number, end: number): OpenWindow {
    return this.#plan.shape.type === 'session' && !this.#partial
      ? this.#open.joinSessions(keys, text, start, end)
      : this.#open.getOrCreate(keys, text, start, end);
  }

  /** The layer that takes the next rows of a window with this end. */
  #layerFor(end: number): 'main' | 'late' {
    return this.#plan.shape.type !== 'session' && end <= this.#watermark ? 'late' : 'main';
  }

  #layer(window: OpenWindow, name: 'main' | 'late'): Layer {
    // Without lateness a window has only one result, which must be the one with its late rows.
    if (name === 'late' && this.#plan.latenessMs === 0) window.emitted = true;
    return this.#open.layer(window, name);
  }

  /** The event time up to which windows are emitted and closed. */
  get #closedUntil(): number {
    return this.#plan.keepsOpen ? this.#horizon : this.#watermark;
  }

  #isTooLate(end: number): boolean {
    return end + this.#plan.latenessMs <= this.#closedUntil;
  }

  /** Closes the oldest windows that the watermark has passed, until this one fits. */
  #makeRoom(text: string, start: number): void {
    while (this.#plan.keepsOpen && this.#open.lacksRoom(text, start) && this.#open.nextDue <= this.#watermark) {
      this.#horizon = Math.max(this.#horizon, this.#open.nextDue);
      this.#emitDue();
    }
  }

  #countLate(row: Row, start: number, end: number): void {
    this.#counts.late++;
    if (this.#plan.late !== 'fire') return;
    const layer = emptyLayer(this.#plan);
    addToLayer(layer, row);
    this.#emitted.emit({ moment: end, start, end, keys: row.keys, late: true, alone: true }, [layer]);
  }

  #mergeWindow({ keys, start, end, main, late }: SavedWindow): void {
    const text = keyText(keys);
    this.#makeRoom(text, start);
    if (this.#isTooLate(end)) {
      this.#counts.late += (main?.count ?? 0) + (late?.count ?? 0);
      return;
    }
    const window = this.#windowFor(keys, text, start, end);
    // If the window had closed before the rows of the partial, all of them are late.
    if (main !== null) combine(this.#layer(window, this.#layerFor(end)), main);
    if (late !== null) combine(this.#layer(window, 'late'), late);
    this.#enqueue(window);
  }

  #dueAt({ end, main, emitted }: OpenWindow): number {
    const { shape, latenessMs } = this.#plan;
    if (shape.type === 'session') return end + shape.gapMs + latenessMs;
    return main !== null && !emitted ? end : end + latenessMs;
  }

  #enqueue(window: OpenWindow): void {
    if (window.queuedFor === null && !this.#partial) this.#open.enqueue(window, this.#dueAt(window));
  }

  /** Raises the watermark and emits the windows that are due. */
  #advanceWatermark(watermark: number): void {
    this.#watermark = Math.max(this.#watermark, watermark);
    this.#emitDue();
  }

  #emitDue(): void {
    const until = this.#closedUntil;
    for (let window = this.#open.dequeue(until); window !== null; window = this.#open.dequeue(until)) {
      if (this.#dueAt(window) <= until) this.#emit(window);
      else this.#enqueue(window);
    }
    this.#emitted.endStep();
  }

  #emit(window: OpenWindow): void {
    const { group, start, end, main, late, emitted } = window;
    const moment = this.#dueAt(window);
    const result = { moment, start, end, keys: group.keys, alone: false };
    const isLast = this.#plan.shape.type === 'session' || moment === end + this.#plan.latenessMs;
    if (main !== null && !emitted) {
      this.#emitted.emit({ ...result, late: false }, [main]);
      window.emitted = true;
    } else if (late !== null) {
      this.#emitted.emit({ ...result, late: true }, main === null ? [late] : [main, late]);
    }
    if (isLast) this.#open.remove(window);
    else this.#enqueue(window);
  }

  #attempt<T>(action: () => T): T {
    if (this.#unusableReason !== null) throw new PolarisError('BAD_WINDOWS', this.#unusableReason);
    this.#unusableReason = 'the windows failed before; restore the last saved state';
    const result = action();
    this.#unusableReason = null;
    return result;
  }

  #requireComplete(): void {
    check(!this.#partial, 'partial windows emit nothing; save and merge them');
  }
}

function addToLayer(layer: Layer, { values }: Row): void {
  layer.count++;
  for (const [at, accumulator] of layer.accumulators.entries()) {
    const value = values[at];
    if (typeof value === 'number' || typeof value === 'bigint') accumulator.add(value);
  }
}

/** Start of the last window that begins at or before `time`. Uses the remainder, which is exact, unlike a division. */
function lastStart(time: number, slideMs: number, offsetMs: number): number {
  const past = (time - offsetMs) % slideMs;
  return time - (past < 0 ? past + slideMs : past);
}
