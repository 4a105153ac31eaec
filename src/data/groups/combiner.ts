/**
 * Combiner: groups emitted rows, and gives them back as partials.
 *
 * It first copies the columns that it needs. The copies of some thousand rows are then added together, one column at a
 * time, which lets the processor overlap its cache misses.
 *
 * Invariant: a call that throws has added no row.
 */
import { isUtf8 } from 'node:buffer';
import { Binary, type Data, Field, type RecordBatch } from 'apache-arrow';
import { hidesContent } from '../../base/collections/object-kinds.ts';
import { MIB } from '../../base/units.ts';
import { batchOfColumns, type Column, columnsIn, dataOf } from '../arrow/column-builder.ts';
import { kindOf } from '../arrow/column-type.ts';
import { hasExactColumn } from '../rows/exact-rows.ts';
import { plainReader, writtenKind } from '../rows/input-values.ts';
import { hasOriginals, tableRows } from '../rows/original-rows.ts';
import { isPlainRows, isRow, PlainRows } from '../rows/plain-rows.ts';
import { parseTaggedJson, taggedJson } from '../rows/tagged-json.ts';
import { BOOLEAN, Cells, DATE_TAGS, NULL, NUMBER, NUMERIC_TAGS, TEXT } from './cells.ts';
import { badData, type GroupPlan, type PlannedAggregate, shown } from './group-spec.ts';
import { GroupTable } from './group-table.ts';
import { KeyList } from './key-list.ts';
import { PARTIAL_COLUMN } from './partial-column.ts';

/** Copied rows are added to the table from this number on. */
const COPIED_ROWS = 2_048;
/** A full combiner has this many groups, or has taken this much text. It then needs some tens of MB. */
const COMBINED_GROUPS_MAX = 2 ** 18;
const COMBINED_BYTES_MAX = 16 * MIB;

const NUMBER_AS_TEXT = /^[-+]?(\d+\.?\d*|\.\d+)$/;

type Row = Readonly<Record<string, unknown>>;

/** A column that the plan reads. */
class Source {
  readonly name: string;
  /** Every object inherits a property of this name. */
  readonly #isInherited: boolean;
  isSeen = false;

  constructor(name: string) {
    this.name = name;
    this.#isInherited = name in Object.prototype;
  }

  valueIn(row: Row): unknown {
    const value = this.#isInherited && !Object.hasOwn(row, this.name) ? undefined : row[this.name];
    if (value !== undefined) this.isSeen = true;
    return value;
  }

  columnIn(batch: RecordBatch): Column | undefined {
    const column = columnsIn(batch).findLast(({ field }) => field.name === this.name);
    if (column !== undefined) this.isSeen = true;
    return column;
  }
}

/** A column that aggregates read, with the cells of the copied rows. */
class AggregatedSource extends Source {
  readonly cells = new Cells();
  /** The length of the texts that were copied. */
  textLength = 0;
  readonly #isOnlyCounted: boolean;
  /** An aggregate that needs numbers, and one that needs an order. */
  readonly #adding: PlannedAggregate | undefined;
  readonly #ordering: PlannedAggregate | undefined;

  constructor(name: string, aggregates: readonly PlannedAggregate[]) {
    super(name);
    this.#isOnlyCounted = aggregates.every(({ fn }) => fn === 'count');
    this.#adding = aggregates.find(({ fn }) => fn === 'sum' || fn === 'mean');
    this.#ordering = aggregates.find(({ fn }) => fn === 'min' || fn === 'max');
  }

  /** @throws PolarisError BAD_DATA if an aggregate cannot take the value */
  set(at: number, value: unknown): void {
    if (typeof value === 'number') this.cells.put(at, NUMBER, value);
    else if (this.#isOnlyCounted) this.cells.put(at, value === null || value === undefined ? NULL : BOOLEAN, 0);
    else this.#setOther(at, value);
  }

  #setOther(at: number, value: unknown): void {
    const tag = this.cells.set(at, value, this.name);
    if (tag >= TEXT) this.textLength += this.cells.texts[at]!.length;
    if (tag === NULL || ((1 << tag) & NUMERIC_TAGS) !== 0) return;
    if (this.#adding !== undefined) this.#refuse(this.#adding, 'takes numbers', value);
    if (this.#ordering === undefined || ((1 << tag) & DATE_TAGS) !== 0) return;
    if (tag !== TEXT) this.#refuse(this.#ordering, 'takes numbers, Dates or text', value);
    // One cell such as `n/a` turns a column of a CSV file into text.
    if (NUMBER_AS_TEXT.test(this.cells.texts[at]!))
      this.#refuse(this.#ordering, "would put the text '10' before '9'", value);
  }

  #refuse({ as, fn }: PlannedAggregate, rule: string, value: unknown): never {
    const advice = 'Convert the value before you emit it, or emit null';
    throw badData(`aggregate "${as}": ${fn} ${rule}, and column "${this.name}" has ${shown(value)}. ${advice}`);
  }
}

export class Combiner {
  readonly #plan: GroupPlan;
  readonly #keySources: readonly Source[];
  readonly #sources: readonly AggregatedSource[];
  /** The keys of the copied rows. */
  readonly #keys: KeyList;
  #capacity = 0;
  #table: GroupTable;

  constructor(plan: GroupPlan) {
    this.#plan = plan;
    this.#keySources = plan.keys.map((name) => new Source(name));
    this.#sources = plan.columns.map((name, at) => {
      const aggregates = plan.aggregates.filter(({ column }) => column === at);
      return new AggregatedSource(name, aggregates);
    });
    this.#keys = new KeyList(plan.keys);
    this.#table = new GroupTable(plan);
  }

  get isEmpty(): boolean {
    return this.#keys.count === 0 && this.#table.count === 0;
  }

  /** Whether the groups should be taken before more rows are added. */
  get isFull(): boolean {
    const { count, keys } = this.#table;
    let bytes = keys.bytesOf(0, count) + this.#keys.bytesOf(0, this.#keys.count);
    for (let at = 0; at < this.#sources.length; at++) bytes += this.#sources[at]!.textLength;
    return count >= COMBINED_GROUPS_MAX || bytes >= COMBINED_BYTES_MAX;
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
    if (this.#keys.count >= COPIED_ROWS) this.#addCopied();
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
    if (this.#keys.count >= COPIED_ROWS) this.#addCopied();
  }

  /** Returns all groups, and keeps them until `clear`. */
  partials(): Buffer[] {
    this.#addCopied();
    for (const { name, isSeen } of [...this.#keySources, ...this.#sources]) if (isSeen) this.#table.seen.add(name);
    return [...this.#table.partials()];
  }

  /** Returns the partials as what a task emits. The outputs of a job are either all rows or all batches. */
  output(form: 'rows' | 'batch'): object {
    const partials = this.partials();
    if (form === 'rows') return partials.map((partial) => ({ [PARTIAL_COLUMN]: partial }));
    const field = new Field(PARTIAL_COLUMN, new Binary(), true);
    return batchOfColumns([{ field, data: dataOf(field.type, partials) }]);
  }

  clear(): void {
    this.#keys.truncate(0);
    this.#table = new GroupTable(this.#plan);
    for (const source of this.#sources) source.textLength = 0;
  }

  #reserve(count: number): void {
    if (count <= this.#capacity) return;
    this.#capacity = Math.max(count, 2 * this.#capacity);
    this.#keys.reserve(this.#capacity);
    for (const { cells } of this.#sources) cells.reserve(this.#capacity);
  }

  #copyRow(given: unknown): void {
    const row = isRow(given) && Object.getPrototypeOf(given) === Object.prototype ? (given as Row) : ordinaryRow(given);
    const keys = this.#keys;
    const keySources = this.#keySources;
    const sources = this.#sources;
    for (let at = 0; at < sources.length; at++) sources[at]!.set(keys.count, sources[at]!.valueIn(row));
    for (let at = 0; at < keySources.length; at++) keys.put(keySources[at]!.valueIn(row), at);
    keys.end();
  }

  #copyBatch(batch: RecordBatch): void {
    const keys = this.#keys;
    const first = keys.count;
    const { numRows } = batch;
    for (const source of this.#sources) {
      const read = readerOf(source.columnIn(batch));
      for (let row = 0; row < numRows; row++) source.set(first + row, read(row));
    }
    const writers = this.#keySources.map((source, at) => keyWriter(keys, at, source.columnIn(batch)));
    for (let row = 0; row < numRows; row++) {
      for (let at = 0; at < writers.length; at++) writers[at]!(row);
      keys.end();
    }
  }

  #addCopied(): void {
    const columns = this.#sources.map(({ cells }) => cells);
    this.#table.add(this.#keys, columns);
    this.#keys.truncate(0);
    for (const cells of columns) cells.texts.length = 0;
  }
}

/** Returns the fields that a Master would get of any other value. @throws PolarisError BAD_DATA as `emit` does */
function ordinaryRow(given: unknown): Row {
  if (isRow(given) && isPlainRows(given) && !hidesContent(given)) return { ...given };
  new PlainRows([given], 'originals');
  return parseTaggedJson(taggedJson(given)) as Row;
}

function readerOf(column: Column | undefined): (row: number) => unknown {
  return column === undefined ? () => null : plainReader(column.field, column.data);
}

/** Returns a function that writes the key of a row. Text is copied without becoming a string. */
function keyWriter(keys: KeyList, at: number, column: Column | undefined): (row: number) => void {
  if (column === undefined || writtenKind(column.field) !== null || !hasValidText(column.data)) {
    const read = readerOf(column);
    return (row) => keys.put(read(row), at);
  }
  const { data } = column;
  const { values, valueOffsets: offsets } = data;
  const hasNulls = data.nullCount > 0;
  return (row) => {
    if (hasNulls && !data.getValid(row)) keys.put(null, at);
    else keys.putUtf8(values, offsets[row], offsets[row + 1]);
  };
}

function hasValidText({ type, length, values, valueOffsets: offsets }: Data): boolean {
  if (kindOf(type) !== 'utf8' || !(offsets instanceof Int32Array)) return false;
  return isUtf8(values.subarray(offsets[0], offsets[length]));
}
