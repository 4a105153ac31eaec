/**
 * Combiner: groups emitted rows, and gives them back as partials.
 *
 * It first copies the columns that it needs. The copies of some thousand rows are then added together, one column at a
 * time, which lets the processor overlap its cache misses. While keys hardly repeat, the copies become partials as they
 * are (repeat-probe.ts).
 *
 * Invariants:
 * - A call that throws has added no row.
 * - The written partials precede the groups of the table, and those precede the copied rows.
 */
import { Binary, Field, type RecordBatch } from 'apache-arrow';
import { hidesContent } from '../../base/collections/object-kinds.ts';
import { MIB } from '../../base/units.ts';
import { batchOfColumns, makeColumn } from '../arrow/column-builder.ts';
import { hasExactColumn } from '../rows/exact-rows.ts';
import { hasOriginals, tableRows } from '../rows/original-rows.ts';
import { isPlainRows, isRow, PlainRows } from '../rows/plain-rows.ts';
import { parseTaggedJson, taggedJson } from '../rows/tagged-json.ts';
import type { GroupPlan } from './group-spec.ts';
import { GroupTable } from './group-table.ts';
import { KeyList } from './key-list.ts';
import { PartialWriter } from './partial.ts';
import { PARTIAL_COLUMN } from './partial-column.ts';
import { COMBINED_GROUPS_MAX, RepeatProbe } from './repeat-probe.ts';
import { AggregatedSource, copyKeys, type Row, Source } from './sources.ts';

/** Copied rows are passed on from this number on, or from this size of their keys and texts. */
const COPIED_ROWS = 4_096;
const COPIED_BYTES = MIB;
/** A full table has COMBINED_GROUPS_MAX groups, or has taken this much text. It then needs some tens of MB. */
const COMBINED_BYTES_MAX = 16 * MIB;
/** Partials of this size are worth a batch of the output, and are still in the processor's cache. */
const WRITTEN_BYTES_MAX = MIB;

export class Combiner {
  /** Whether the partials should be taken before more rows are added. */
  isFull = false;
  /** One emit was larger than a full table, and its memory should not be kept. */
  isOversized = false;
  readonly #keySources: readonly Source[];
  readonly #sources: readonly AggregatedSource[];
  /** The keys of the copied rows. */
  readonly #keys: KeyList;
  #capacity = 0;
  readonly #table: GroupTable;
  /** The length of the texts that the table has taken. */
  #textLength = 0;
  readonly #probe = new RepeatProbe();
  readonly #writer = new PartialWriter();

  constructor(plan: GroupPlan) {
    this.#keySources = plan.keys.map((name) => new Source(name));
    this.#sources = plan.columns.map((name, at) => {
      const aggregates = plan.aggregates.filter(({ column }) => column === at);
      return new AggregatedSource(name, aggregates);
    });
    this.#keys = new KeyList(plan.keys);
    this.#table = new GroupTable(plan);
  }

  get isEmpty(): boolean {
    return this.#keys.count === 0 && this.#table.count === 0 && this.#writer.byteCount === 0;
  }

  /** Adds one row or a list of them. @throws PolarisError BAD_DATA */
  addRows(rows: object): void {
    const first = this.#keys.count;
    try {
      if (Array.isArray(rows)) {
        this.#reserve(first + rows.length);
        for (let at = 0; at < rows.length; at++) this.#copyRow(rows[at]);
      } else {
        this.#reserve(first + 1);
        this.#copyRow(rows);
      }
    } catch (thrown) {
      this.#keys.truncate(first);
      throw thrown;
    }
    if (this.#hasManyCopies()) this.#passCopies();
  }

  /** Adds batches without dictionaries. Their values are those of `tableRows`. @throws PolarisError BAD_DATA */
  addBatches(batches: readonly RecordBatch[]): void {
    const first = this.#keys.count;
    this.#reserve(batches.reduce((sum, { numRows }) => sum + numRows, first));
    try {
      for (const batch of batches) {
        if (hasOriginals(batch) || hasExactColumn(batch.schema)) for (const row of tableRows(batch)) this.#copyRow(row);
        else if (batch.numRows > 0) this.#copyBatch(batch);
      }
    } catch (thrown) {
      this.#keys.truncate(first);
      throw thrown;
    }
    if (this.#hasManyCopies()) this.#passCopies();
  }

  /** Returns all rows as partials. It keeps them until `clear`, and then reuses their memory. */
  partials(): Buffer[] {
    return this.#writeAll().partials();
  }

  /** Like `partials`, as what a task emits. The outputs of a job are either all rows or all batches. */
  output(form: 'rows' | 'batch'): object {
    if (form === 'rows') return this.partials().map((partial) => ({ [PARTIAL_COLUMN]: partial }));
    const field = new Field(PARTIAL_COLUMN, new Binary(), true);
    const buffers = this.#writeAll().buffers();
    const length = buffers.valueOffsets.length - 1;
    return batchOfColumns([{ field, data: makeColumn({ type: field.type, length, nullCount: 0, ...buffers }) }]);
  }

  /** Drops the partials that were taken. */
  clear(): void {
    this.#writer.clear();
    this.isFull = false;
    for (const source of [...this.#keySources, ...this.#sources]) source.isSeen = false;
  }

  #reserve(count: number): void {
    if (count <= this.#capacity) return;
    this.#capacity = Math.max(count, 2 * this.#capacity);
    this.#keys.reserve(this.#capacity);
    for (const { cells } of this.#sources) cells.reserve(this.#capacity);
  }

  #copyRow(given: unknown): void {
    const row = isOrdinary(given) ? given : ordinaryRow(given);
    const keys = this.#keys;
    const keySources = this.#keySources;
    const sources = this.#sources;
    for (let at = 0; at < sources.length; at++) sources[at]!.set(keys.count, sources[at]!.valueIn(row));
    for (let at = 0; at < keySources.length; at++) keys.put(keySources[at]!.valueIn(row), at);
    keys.end();
  }

  #copyBatch(batch: RecordBatch): void {
    for (const source of this.#sources) source.copyBatch(batch, this.#keys.count);
    copyKeys(batch, this.#keySources, this.#keys);
  }

  #copiedBytes(): number {
    let bytes = this.#keys.bytesOf(0, this.#keys.count);
    for (let at = 0; at < this.#sources.length; at++) bytes += this.#sources[at]!.textLength;
    return bytes;
  }

  #hasManyCopies(): boolean {
    return this.#keys.count >= COPIED_ROWS || this.#copiedBytes() >= COPIED_BYTES;
  }

  /** Adds the copied rows to the table, or writes them. */
  #passCopies(): void {
    const keys = this.#keys;
    const table = this.#table;
    const columns = this.#sources.map(({ cells }) => cells);
    const isHuge = keys.count > COMBINED_GROUPS_MAX || this.#copiedBytes() > COMBINED_BYTES_MAX;
    this.isOversized ||= isHuge;
    // Uncombined, a huge emit could exceed the size of an output's batch.
    const skips = !isHuge && this.#probe.skips(keys.count);
    if (skips) this.#writeTable();
    for (const { name, isSeen } of [...this.#keySources, ...this.#sources]) if (isSeen) table.seen.add(name);
    if (skips) table.writeRows(this.#writer, keys, columns);
    else {
      table.add(keys, columns);
      this.#probe.combined(keys.count, table.count);
      for (const { textLength } of this.#sources) this.#textLength += textLength;
    }
    keys.clear();
    for (const source of this.#sources) source.dropTexts();
    this.isFull =
      table.count >= COMBINED_GROUPS_MAX ||
      table.keys.bytesOf(0, table.count) + this.#textLength >= COMBINED_BYTES_MAX ||
      this.#writer.byteCount >= WRITTEN_BYTES_MAX;
  }

  #writeTable(): void {
    this.#table.write(this.#writer);
    this.#table.clear();
    this.#textLength = 0;
    this.#probe.cleared();
  }

  #writeAll(): PartialWriter {
    if (this.#keys.count > 0) this.#passCopies();
    this.#writeTable();
    return this.#writer;
  }
}

/** Like `isRow`, for the prototype of object literals only. With a check of its own, V8 knows the shapes of these rows. */
function isOrdinary(given: unknown): given is Row {
  if (typeof given !== 'object' || given === null) return false;
  return typeof (given as Row).toJSON !== 'function' && Object.getPrototypeOf(given) === Object.prototype;
}

/** Returns the fields that a Master would get of any other value. @throws PolarisError BAD_DATA as `emit` does */
function ordinaryRow(given: unknown): Row {
  if (isRow(given) && isPlainRows(given) && !hidesContent(given)) return { ...given };
  new PlainRows([given], 'originals');
  return parseTaggedJson(taggedJson(given)) as Row;
}
