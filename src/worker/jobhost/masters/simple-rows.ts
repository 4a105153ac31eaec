/**
 * The fast path for a long array that a Master returns as its result. If all rows have the same keys, and their columns
 * are simple (data/groups/simple-columns.ts), the values go straight into columns, without a copy of each row.
 *
 * Invariant: the table is the one that the usual way gives (master-rows.ts). That way also reports all errors.
 */
import type { Data, DataType, RecordBatch } from 'apache-arrow';
import { BATCH_ROWS } from '../../../base/limits.ts';
import { makeColumn } from '../../../data/arrow/column-builder.ts';
import { Cells, NULL, NUMBER, TEXT } from '../../../data/groups/cells.ts';
import { grown } from '../../../data/groups/grown.ts';
import { UTF8_BYTES_PER_UNIT_MAX, writeAscii } from '../../../data/groups/short-text.ts';
import { hasSimpleTags, type SimpleColumn, simpleBatches, validityOf } from '../../../data/groups/simple-columns.ts';
import { isWellFormed } from '../../../state/model/text.ts';

/** With these limits, a row is far below the largest one that can be stored. */
const NAMES_MAX = 64;
const TEXT_LENGTH_MAX = 4_096;
/** Rows may share their strings, which the usual way does not copy. This bounds the copies, on average over all rows. */
const TEXT_LENGTH_PER_ROW_MAX = 256;
/** This many rows and their values stay in the processor's nearest cache between two loops. It divides BATCH_ROWS. */
const BLOCK_ROWS = 256;

type Row = Readonly<Record<string, unknown>>;

interface Texts {
  readonly data: Uint8Array;
  readonly valueOffsets: Int32Array;
}

class CopiedColumn implements SimpleColumn {
  /** Only a column with a number has room for numbers. */
  readonly cells = new Cells();
  /** The length of all texts so far. */
  textLength = 0;
  /** The values of the current block, and its numbers. */
  readonly values = new Array<unknown>(BLOCK_ROWS).fill(null);
  readonly #numbers = new Float64Array(BLOCK_ROWS);
  /** The texts of the current batch. */
  #bytes = new Uint8Array(0);
  readonly #offsets = new Int32Array(BATCH_ROWS + 1);
  /** The texts of each earlier batch, or null if it has none. */
  readonly #batches: (Texts | null)[] = [];

  constructor(count: number) {
    this.cells.tags = new Uint8Array(count);
  }

  readonly textData = (type: DataType, start: number, end: number): Data =>
    makeColumn({
      type,
      length: end - start,
      ...validityOf(this.cells, start, end),
      ...this.#batches[start / BATCH_ROWS],
    });

  /** Takes the values of these rows. Returns false if one of them is not simple. */
  endBlock(start: number, end: number): boolean {
    const { cells, values } = this;
    const first = start % BATCH_ROWS;
    const count = end - start;
    const textLength = classify(values, cells.tags.subarray(start, end), this.#numbers);
    if (textLength === null) return false;
    this.textLength += textLength;
    if ((cells.tagsOf(start, end) & (1 << NUMBER)) !== 0) {
      cells.reserve(cells.tags.length);
      cells.numbers.set(this.#numbers.subarray(0, count), start);
    }
    const offsets = this.#offsets.subarray(first, first + count + 1);
    if (textLength === 0) {
      offsets.fill(offsets[0]!);
      return true;
    }
    this.#bytes = grown(this.#bytes, offsets[0]! + UTF8_BYTES_PER_UNIT_MAX * textLength);
    return encode(values, Buffer.from(this.#bytes.buffer), offsets);
  }

  endBatch(start: number, end: number): void {
    const length = this.#offsets[end - start]!;
    const hasText = this.cells.tags.subarray(start, end).includes(TEXT);
    this.#batches.push(
      hasText ? { data: this.#bytes.slice(0, length), valueOffsets: this.#offsets.slice(0, end - start + 1) } : null,
    );
  }
}

/** Returns null for any other value. It is synchronous, so job code cannot change an array that is half copied. */
export function batchesOfSimpleRows(value: unknown, progressed?: () => void): Iterable<RecordBatch> | null {
  if (!Array.isArray(value) || value.length < BATCH_ROWS || !areOrdinary(value, 0, 1)) return null;
  const names = Object.keys(value[0]);
  if (names.length === 0 || names.length > NAMES_MAX || !names.every(isUsualName)) return null;
  const count = value.length;
  const columns = names.map(() => new CopiedColumn(count));
  const lists = columns.map(({ values }) => values);
  for (let start = 0; start < count; start += BATCH_ROWS) {
    const end = Math.min(count, start + BATCH_ROWS);
    for (let first = start; first < end; first += BLOCK_ROWS) {
      const last = Math.min(end, first + BLOCK_ROWS);
      if (!areOrdinary(value, first, last) || !copyRows(value, first, last, names, lists)) return null;
      if (!columns.every((column) => column.endBlock(first, last))) return null;
      if (columns.reduce((sum, { textLength }) => sum + textLength, 0) > TEXT_LENGTH_PER_ROW_MAX * last) return null;
    }
    for (const column of columns) column.endBatch(start, end);
    progressed?.();
  }
  if (!columns.every(({ cells }) => hasSimpleTags(cells, count))) return null;
  return simpleBatches(
    names.map((name, at) => [name, columns[at]!]),
    count,
  );
}

function isUsualName(name: string): boolean {
  return name.length <= TEXT_LENGTH_MAX && isWellFormed(name) && !name.startsWith('polaris.');
}

/** Sorted rows are scattered in memory. This loop is short, so that its cache misses overlap. */
function areOrdinary(rows: readonly unknown[], start: number, end: number): boolean {
  for (let at = start; at < end; at++) {
    const row = rows[at] as Row;
    if (typeof row !== 'object' || row === null || row.toJSON !== undefined || row.getChildAt !== undefined)
      return false;
    if (Object.getPrototypeOf(row) !== Object.prototype) return false;
  }
  return true;
}

/** Copies the values of each key into its list. Returns false at the first row with other keys. */
function copyRows(
  rows: readonly Row[],
  start: number,
  end: number,
  names: readonly string[],
  lists: readonly unknown[][],
): boolean {
  for (let at = start; at < end; at++) {
    const row = rows[at]!;
    let place = 0;
    for (const name in row) {
      if (name !== names[place]) return false;
      lists[place++]![at - start] = row[name];
    }
    if (place !== names.length) return false;
  }
  return true;
}

/** Sets the tag and the number of each value. Returns the length of the texts, or null for a value of another type. */
function classify(values: readonly unknown[], tags: Uint8Array, numbers: Float64Array): number | null {
  let textLength = 0;
  for (let at = 0; at < tags.length; at++) {
    const value = values[at];
    if (typeof value === 'number') {
      tags[at] = NUMBER;
      numbers[at] = value;
    } else if (typeof value === 'string' && value.length <= TEXT_LENGTH_MAX) {
      tags[at] = TEXT;
      textLength += value.length;
    } else if (value === null) {
      tags[at] = NULL;
      numbers[at] = 0;
    } else return null;
  }
  return textLength;
}

/** Appends the texts at the first offset, and sets the others. Returns false for a text that UTF-8 cannot hold. */
function encode(values: readonly unknown[], bytes: Buffer, offsets: Int32Array): boolean {
  let end = offsets[0]!;
  for (let at = 1; at < offsets.length; at++) {
    const text = values[at - 1];
    if (typeof text === 'string') {
      if (writeAscii(text, bytes, end)) end += text.length;
      else if (isWellFormed(text)) end += bytes.write(text, end);
      else return false;
    }
    offsets[at] = end;
  }
  return true;
}
