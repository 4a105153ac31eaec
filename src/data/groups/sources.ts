/**
 * Sources: read the columns that a plan needs from emitted rows and batches, and check their values.
 */
import { isUtf8 } from 'node:buffer';
import type { Data, RecordBatch } from 'apache-arrow';
import { type Column, columnsIn } from '../arrow/column-builder.ts';
import { kindOf } from '../arrow/column-type.ts';
import { compiled, keyLiteral } from '../arrow/generated-code.ts';
import { plainReader, writtenKind } from '../rows/input-values.ts';
import { BOOLEAN, Cells, DATE_TAGS, NULL, NUMBER, NUMERIC_TAGS, TEXT } from './cells.ts';
import { badData, type PlannedAggregate, shown } from './group-spec.ts';
import type { KeyList } from './key-list.ts';

const NUMBER_AS_TEXT = /^[-+]?(\d+\.?\d*|\.\d+)$/;

export type Row = Readonly<Record<string, unknown>>;

/** A column that the plan reads. */
export class Source {
  readonly name: string;
  readonly #read: (row: Row) => unknown;
  isSeen = false;

  constructor(name: string) {
    this.name = name;
    const readOwn = (row: Row): unknown => (Object.hasOwn(row, name) ? row[name] : undefined);
    // V8 reads a property fastest if the code has its name.
    const read = compiled<Row, unknown>(`cell ${name}`, () => `return given[${keyLiteral(name)}];`);
    this.#read = read === null || name in Object.prototype ? readOwn : read;
  }

  valueIn(row: Row): unknown {
    const value = this.#read(row);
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
export class AggregatedSource extends Source {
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

  /** Sets the cells from `first` on. @throws PolarisError as `set` */
  copyBatch(batch: RecordBatch, first: number): void {
    const { numRows } = batch;
    const { cells } = this;
    const column = this.columnIn(batch);
    if (column === undefined || !copyNumbers(column.data, cells.numbers.subarray(first, first + numRows))) {
      const read = readerOf(column);
      for (let row = 0; row < numRows; row++) this.set(first + row, read(row));
      return;
    }
    cells.tags.fill(NUMBER, first, first + numRows);
    if (column.data.nullCount === 0) return;
    for (let row = 0; row < numRows; row++) if (!column.data.getValid(row)) cells.put(first + row, NULL, 0);
  }

  dropTexts(): void {
    this.cells.texts.length = 0;
    this.textLength = 0;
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

/** Writes the keys of a batch's rows. Text is copied without becoming a string. */
export function copyKeys(batch: RecordBatch, sources: readonly Source[], keys: KeyList): void {
  const { numRows } = batch;
  const columns = sources.map((source) => source.columnIn(batch));
  const texts = columns.map(validTextOf);
  const only = texts.length === 1 && texts[0]?.nullCount === 0 ? texts[0] : null;
  const start = only === null ? 0 : keys.putTextKeys(only.values, only.valueOffsets, numRows);
  const writers = texts.map((text, at) =>
    text === null ? valueWriter(keys, at, columns[at]) : textWriter(keys, at, text),
  );
  for (let row = start; row < numRows; row++) {
    for (let at = 0; at < writers.length; at++) writers[at]!(row);
    keys.end();
  }
}

function valueWriter(keys: KeyList, at: number, column: Column | undefined): (row: number) => void {
  const read = readerOf(column);
  return (row) => keys.put(read(row), at);
}

function textWriter(keys: KeyList, at: number, data: Data): (row: number) => void {
  const { values, valueOffsets: offsets } = data;
  const hasNulls = data.nullCount > 0;
  return (row) => {
    if (hasNulls && !data.getValid(row)) keys.put(null, at);
    else keys.putUtf8(values, offsets[row], offsets[row + 1]);
  };
}

/** Returns null unless the values of a column are its texts, and these are valid UTF-8. */
function validTextOf(column: Column | undefined): Data | null {
  if (column === undefined || writtenKind(column.field) !== null) return null;
  const { type, length, values, valueOffsets: offsets } = column.data;
  if (kindOf(type) !== 'utf8' || !(offsets instanceof Int32Array)) return null;
  return isUtf8(values.subarray(offsets[0], offsets[length])) ? column.data : null;
}

function readerOf(column: Column | undefined): (row: number) => unknown {
  return column === undefined ? () => null : plainReader(column.field, column.data);
}

/** Copies a column whose buffer has the numbers that `plainReader` gives. Returns false for any other. */
function copyNumbers({ type, length, values }: Data, target: Float64Array): boolean {
  if (values instanceof BigInt64Array)
    return (
      kindOf(type) === 'int' && copySmallIntegers(new Int32Array(values.buffer, values.byteOffset, 2 * length), target)
    );
  const isPlain =
    kindOf(type) === 'int' ? values.BYTES_PER_ELEMENT < 8 : kindOf(type) === 'float' && values instanceof Float64Array;
  if (isPlain) target.set(values.subarray(0, length));
  return isPlain;
}

/** Copies 64-bit integers, and returns whether all have at most 53 bits. */
function copySmallIntegers(halves: Int32Array, target: Float64Array): boolean {
  for (let at = 0; at < target.length; at++) {
    const number = halves[2 * at + 1]! * 2 ** 32 + (halves[2 * at]! >>> 0);
    if (Math.abs(number) > Number.MAX_SAFE_INTEGER) return false;
    target[at] = number;
  }
  return true;
}
