/**
 * Digests of rows: 128 bits that are equal for rows with the same cells, in two tables whose columns may differ.
 *
 * Columns are paired by name, and a missing one counts as nulls. A column with the same type in both tables is compared
 * by its bytes. Otherwise its cells are compared as they are written, since one repaired cell can turn a column of text
 * into numbers.
 *
 * The digest is a CBC-MAC over the permutation of Chaskey (ISO/IEC 29192-6), which takes a tenth of the time of SHA-256
 * for short rows. Each comparison has a random key, and no digest is stored or shown, so no input can be built to
 * collide.
 */

import type { Data, Field, RecordBatch } from 'apache-arrow';
import type { Column } from '../arrow/column-builder.ts';
import { fieldsOf, fieldText, isLarge, kindOf } from '../arrow/column-type.ts';
import { reader, valuesOf } from '../arrow/column-values.ts';
import { plainReader } from '../rows/input-values.ts';
import { hasWrittenJson, hasWrittenNumbers } from '../text/as-written.ts';
import { cellWriter } from '../text/csv-writer.ts';
import { columnsOf, type Schemas } from './column-changes.ts';
import { isIsoDate, looseText } from './loose-text.ts';
import { marksKeys, nullKeysOf } from './null-keys.ts';

export const DIGEST_WORDS = 4;

const FIXED_WIDTH: ReadonlySet<unknown> = new Set(['int', 'float', 'date', 'time', 'timestamp', 'duration']);

export interface Rows {
  readonly batch: RecordBatch;
  /** An extra column that identifies the contents of each row's files, or null if there is none to compare. */
  readonly files: Data | null;
}

interface PairedColumn {
  /** Identifies the column in the digests of both tables. */
  readonly tag: number;
  /** How cells are compared. `value` applies if the two columns have different numeric types. */
  readonly by: 'bytes' | 'value' | 'spelling' | 'meaning';
  /** Whether both tables write their dates as ISO 8601. */
  readonly hasIsoDates: boolean;
}

export class RowDigester {
  readonly schemas: Schemas;
  readonly #key: Int32Array;
  readonly #comparesNulls: boolean;
  /** The columns in tag order, keyed as in `columnsOf`. */
  readonly #columns = new Map<string, PairedColumn>();

  /**
   * @param key DIGEST_WORDS random words
   * @param samples the first rows of both tables. If given, the comparison is loose: it ignores spelling, and columns
   *   that only one table has.
   * @param knowsKeys a null differs from a missing key. Formats up to 13 have stored both alike.
   */
  constructor(
    schemas: Schemas,
    key: Int32Array,
    samples: readonly (RecordBatch | undefined)[] | null,
    knowsKeys = false,
  ) {
    const isLoose = samples !== null;
    this.#comparesNulls = knowsKeys && !isLoose && schemas.some(marksKeys);
    this.schemas = schemas;
    this.#key = key;
    const [old, now] = [columnsOf(schemas[0]), columnsOf(schemas[1])];
    const shared = isLoose ? [...old.keys()].filter((name) => now.has(name)) : [];
    for (const name of shared.length > 0 ? shared : new Set([...old.keys(), ...now.keys()])) {
      const [one, other] = [old.get(name)?.field, now.get(name)?.field];
      const by = one === undefined || other === undefined ? 'spelling' : comparedBy(one, other, isLoose);
      this.#columns.set(name, {
        tag: this.#columns.size,
        by,
        hasIsoDates: samples?.every((batch) => hasIsoDate(batch, name)) === true,
      });
    }
  }

  /** @param skipped has 1 for each row that needs no digest */
  digests({ batch, files }: Rows, skipped: Uint8Array): Int32Array {
    const states = new Int32Array(batch.numRows * DIGEST_WORDS);
    const rows: number[] = [];
    for (let row = 0; row < batch.numRows; row++) {
      if (skipped[row] === 1) continue;
      rows.push(row);
      for (let word = 0; word < DIGEST_WORDS; word++) states[row * DIGEST_WORDS + word] = this.#key[word]!;
    }
    const own = columnFinder(batch);
    for (const [name, paired] of this.#columns) {
      const column = own(name);
      if (column !== undefined) addColumn(states, rows, paired, column);
    }
    if (files !== null) addBytes(states, rows, this.#columns.size, files);
    if (this.#comparesNulls) addBytes(states, rows, this.#columns.size + 1, nullKeysOf(batch));
    return states;
  }

  /**
   * Compares two batches of the same length row by row. Rows with a 1 have equal digests, and others may have them too.
   */
  equalRows(before: Rows, after: Rows): Uint8Array {
    const equal = new Uint8Array(after.batch.numRows).fill(1);
    const [old, now] = [columnFinder(before.batch), columnFinder(after.batch)];
    for (const [name, { by }] of this.#columns) {
      const [one, other] = [old(name), now(name)];
      if (one === undefined || other === undefined) return equal.fill(0);
      if (by === 'bytes' && hasBytes(one.field)) compareBytes(equal, one.data, other.data);
      else {
        const [oneAt, otherAt] = [textReader(one, by), textReader(other, by)];
        for (let row = 0; row < equal.length; row++)
          if (equal[row] === 1 && oneAt(row) !== otherAt(row)) equal[row] = 0;
      }
    }
    if (this.#comparesNulls) compareBytes(equal, nullKeysOf(before.batch), nullKeysOf(after.batch));
    if (before.files !== null && after.files !== null) compareBytes(equal, before.files, after.files);
    else if (before.files !== after.files) equal.fill(0);
    return equal;
  }
}

function columnFinder({ schema, data }: RecordBatch): (name: string) => Column | undefined {
  const columns = columnsOf(schema);
  return (name) => {
    const column = columns.get(name);
    return column && { field: column.field, data: data.children[column.at]! };
  };
}

function hasIsoDate(batch: RecordBatch | undefined, name: string): boolean {
  const column = batch && columnFinder(batch)(name);
  return column !== undefined && valuesOf(column.data).some(isIsoDate);
}

function comparedBy(one: Field, other: Field, isLoose: boolean): PairedColumn['by'] {
  // A value of any other type than text has only one spelling.
  if (storedAs(one) === storedAs(other) && !(isLoose && kindOf(one.type) === 'utf8')) return 'bytes';
  if (isLoose) return 'meaning';
  return [one, other].every(({ type }) => kindOf(type) === 'int' || kindOf(type) === 'float') ? 'value' : 'spelling';
}

function storedAs(field: Field): string {
  return `${fieldText(field.clone({ nullable: true }))} ${hasWrittenJson(field)} ${hasWrittenNumbers(field)}`;
}

function hasBytes({ type }: Field): boolean {
  const kind = kindOf(type);
  return FIXED_WIDTH.has(kind) || ((kind === 'utf8' || kind === 'binary') && !isLarge(type));
}

function addColumn(states: Int32Array, rows: readonly number[], paired: PairedColumn, column: Column): void {
  const { tag, by, hasIsoDates } = paired;
  if (by === 'bytes' && hasBytes(column.field)) return addBytes(states, rows, tag, column.data);
  const textAt = textReader(column, by);
  for (const row of rows) {
    const text = textAt(row);
    // An empty cell of CSV is null among numbers, and an empty text among texts.
    if (text === null || (by !== 'bytes' && text === '')) continue;
    const bytes = Buffer.from(by === 'meaning' ? looseText(text, hasIsoDates) : text);
    absorb(states, row * DIGEST_WORDS, tag, bytes, 0, bytes.length);
  }
}

function textReader({ field, data }: Column, by: PairedColumn['by']): (row: number) => string | null {
  const read = reader(data);
  const write = by === 'value' || kindOf(field.type) === 'utf8' ? String : cellWriter(field);
  const isJson = (by === 'spelling' || by === 'meaning') && (hasWrittenJson(field) || fieldsOf(field.type).length > 0);
  const plainAt = isJson ? plainReader(field, data) : null;
  return (row) => {
    const value = read(row);
    if (value === null) return null;
    const plain = plainAt?.(row);
    return typeof plain === 'string' ? plain : typeof plain === 'object' ? nestedText(plain) : write(value);
  };
}

/**
 * Returns canonical text for a nested value. Keys are sorted, and nulls are omitted because a stored object also has
 * the keys of all other rows.
 */
export function nestedText(value: unknown): string {
  if (value instanceof Uint8Array) return `<${Buffer.from(value).toString('base64')}>`;
  if (Array.isArray(value)) return `[${value.map(nestedText).join()}]`;
  if (typeof value === 'number' || typeof value === 'bigint') return String(value);
  if (typeof value !== 'object' || value === null || value instanceof Date) return JSON.stringify(value);
  const present = Object.entries(value).filter(([, item]) => item !== null);
  return `{${present
    .map(([key, item]) => `${JSON.stringify(key)}:${nestedText(item)}`)
    .sort()
    .join()}}`;
}

/** The cells of a column of texts or of numbers. Texts have offsets, and numbers a width. */
function cellBytes({ type, values, valueOffsets }: Data): {
  bytes: Uint8Array;
  offsets: Int32Array | null;
  width: number;
} {
  const bytes = new Uint8Array(values.buffer, values.byteOffset, values.byteLength);
  return { bytes, offsets: FIXED_WIDTH.has(kindOf(type)) ? null : valueOffsets, width: values.BYTES_PER_ELEMENT };
}

function addBytes(states: Int32Array, rows: readonly number[], tag: number, data: Data): void {
  const { bytes, offsets, width } = cellBytes(data);
  const hasNulls = data.nullCount > 0;
  for (const row of rows) {
    if (hasNulls && !data.getValid(row)) continue;
    if (offsets === null) absorb(states, row * DIGEST_WORDS, tag, bytes, row * width, (row + 1) * width);
    else absorb(states, row * DIGEST_WORDS, tag, bytes, offsets[row]!, offsets[row + 1]!);
  }
}

/** Clears the rows in which two columns of one type differ. */
function compareBytes(equal: Uint8Array, one: Data, other: Data): void {
  const { bytes, offsets, width } = cellBytes(one);
  const { bytes: otherBytes, offsets: otherOffsets } = cellBytes(other);
  const hasNulls = one.nullCount > 0 || other.nullCount > 0;
  for (let row = 0; row < equal.length; row++) {
    if (equal[row] === 0) continue;
    let at = offsets?.[row] ?? row * width;
    let otherAt = otherOffsets?.[row] ?? at;
    const end = offsets?.[row + 1] ?? at + width;
    const otherEnd = otherOffsets?.[row + 1] ?? end;
    for (; at < end && bytes[at] === otherBytes[otherAt]; at++) otherAt++;
    if (at < end || otherAt !== otherEnd || (hasNulls && one.getValid(row) !== other.getValid(row))) equal[row] = 0;
  }
}

/**
 * Feeds one cell into a row's digest. The first block has the column's tag and the cell's length, so different rows
 * never produce the same blocks.
 */
function absorb(states: Int32Array, at: number, tag: number, bytes: Uint8Array, start: number, end: number): void {
  let a = states[at]! ^ tag;
  let b = states[at + 1]! ^ (end - start);
  let c = states[at + 2]! ^ wordAt(bytes, start, end);
  let d = states[at + 3]! ^ wordAt(bytes, start + 4, end);
  for (let next = start + 8; ; next += 16) {
    for (let round = 0; round < 8; round++) {
      a = (a + b) | 0;
      b = ((b << 5) | (b >>> 27)) ^ a;
      a = (a << 16) | (a >>> 16);
      c = (c + d) | 0;
      d = ((d << 8) | (d >>> 24)) ^ c;
      a = (a + d) | 0;
      d = ((d << 13) | (d >>> 19)) ^ a;
      c = (c + b) | 0;
      b = ((b << 7) | (b >>> 25)) ^ c;
      c = (c << 16) | (c >>> 16);
    }
    if (next >= end) break;
    a ^= wordAt(bytes, next, end);
    b ^= wordAt(bytes, next + 4, end);
    c ^= wordAt(bytes, next + 8, end);
    d ^= wordAt(bytes, next + 12, end);
  }
  states[at] = a;
  states[at + 1] = b;
  states[at + 2] = c;
  states[at + 3] = d;
}

/** Little-endian, with zeros from `end` on. */
function wordAt(bytes: Uint8Array, at: number, end: number): number {
  if (at + 4 <= end) return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
  let word = 0;
  for (let from = end - 1; from >= at; from--) word = (word << 8) | bytes[from]!;
  return word;
}
