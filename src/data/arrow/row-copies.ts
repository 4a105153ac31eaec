/**
 * Copies rows into new batches: some rows of one batch, or rows of several. Columns of all plain types are copied as
 * ranges of their buffers, and no value is decoded.
 *
 * Invariant: the bytes of a copy depend only on its values, not on the source batches. Any bytes stored under a null
 * are therefore left out.
 */

import type { Data, DataType, Field, RecordBatch } from 'apache-arrow';
import { must } from '../../base/assert.ts';
import { bitmap, copyBits, isBitSet, setBit, setBits } from './bits.ts';
import { batchOf, makeColumn } from './column-builder.ts';
import { elementOf, isLarge, kindOf } from './column-type.ts';

/** Below this length a loop is faster than a view and a call. */
const LOOP_BYTES_MAX = 48;

/**
 * Each run of consecutive rows has three numbers: its first row in the source, its first row in the copy, and its
 * length. Runs ascend in the copy, and a row that no run fills is null.
 */
type Runs = number[];

interface Source {
  readonly data: Data;
  readonly runs: Runs;
}

/** One row of a batch. */
export interface BatchRow {
  readonly batch: RecordBatch;
  readonly row: number;
}

/** Copies the rows with these indices from a batch with plain types. */
export function takeRows(batch: RecordBatch, rows: readonly number[]): RecordBatch {
  const areScattered = rows.some((row, at) => row !== rows[0]! + at);
  let runs: Runs | undefined;
  const columns = batch.schema.fields.map(({ type }, at) => {
    const data = batch.data.children[at]!;
    const taken = areScattered && data.nullCount === 0 ? takeFlat(type, data, rows) : null;
    if (taken !== null) return taken;
    runs ??= runsOf(rows);
    return copyColumn(type, [{ data, runs }], rows.length);
  });
  return batchOf(batch.schema, columns, rows.length);
}

/** Copies consecutive rows, of which there is at least one, from a batch with plain types. */
export function copyRows({ schema, data }: RecordBatch, start: number, count: number): RecordBatch {
  return batchOf(schema, copyColumns(schema.fields, [{ data, runs: [start, 0, count] }], count), count);
}

/** Concatenates batches, which must all have the same plain columns. */
export function concatBatches(batches: readonly RecordBatch[]): RecordBatch {
  const { schema } = must(batches[0], 'at least one batch is joined');
  const sources: Source[] = [];
  let length = 0;
  for (const { data, numRows } of batches) {
    if (numRows > 0) sources.push({ data, runs: [0, length, numRows] });
    length += numRows;
  }
  return batchOf(schema, copyColumns(schema.fields, sources, length), length);
}

/** The columns of these rows, whose batches all have these fields. Null stands for a row of nulls. */
export function gatherRows(fields: readonly Field[], rows: readonly (BatchRow | null)[]): Data[] {
  const sources: Source[] = [];
  for (const [at, picked] of rows.entries()) {
    if (picked === null) continue;
    const { data } = picked.batch;
    if (sources.at(-1)?.data !== data) sources.push({ data, runs: [] });
    addRun(sources.at(-1)!.runs, picked.row, at, 1);
  }
  return copyColumns(fields, sources, rows.length);
}

/**
 * Fast path for scattered rows, where building runs costs more than copying small values. Returns null for types that
 * need runs.
 */
function takeFlat(type: DataType, source: Data, rows: readonly number[]): Data | null {
  const { values, offset } = source;
  const { length } = rows;
  const kind = kindOf(type);
  if (kind === 'utf8' || kind === 'binary') return isLarge(type) ? null : takeBytes(type, source, rows);
  if (kind === 'bool') {
    const data = bitmap(length);
    for (let at = 0; at < length; at++) if (isBitSet(values, offset + rows[at]!)) setBit(data, at);
    return makeColumn({ type, length, nullCount: 0, data });
  }
  if (kind === 'null' || kind === 'struct' || source.children.length > 0 || source.stride !== 1) return null;
  const data = new type.ArrayType(length);
  if (data.BYTES_PER_ELEMENT === 8) takePairs(wordsOf(values), rows, wordsOf(data));
  else for (let at = 0; at < length; at++) data[at] = values[rows[at]!];
  return makeColumn({ type, length, nullCount: 0, data });
}

/** Copies 64-bit values as two words each, which makes no bigint. */
function takePairs(words: Int32Array, rows: readonly number[], copy: Int32Array): void {
  for (let at = 0; at < rows.length; at++) {
    copy[2 * at] = words[2 * rows[at]!]!;
    copy[2 * at + 1] = words[2 * rows[at]! + 1]!;
  }
}

function wordsOf({ buffer, byteOffset, byteLength }: ArrayBufferView): Int32Array {
  return new Int32Array(buffer, byteOffset, byteLength / Int32Array.BYTES_PER_ELEMENT);
}

function takeBytes(type: DataType, source: Data, rows: readonly number[]): Data {
  const offsets = source.valueOffsets as Int32Array;
  const values: Uint8Array = source.values;
  const { length } = rows;
  const valueOffsets = new Int32Array(length + 1);
  for (let at = 0; at < length; at++)
    valueOffsets[at + 1] = valueOffsets[at]! + offsets[rows[at]! + 1]! - offsets[rows[at]!]!;
  const data = new Uint8Array(valueOffsets[length]!);
  for (let at = 0; at < length; at++) {
    let from = offsets[rows[at]!]!;
    let to = valueOffsets[at]!;
    const end = valueOffsets[at + 1]!;
    if (end - to > LOOP_BYTES_MAX) data.set(values.subarray(from, from + end - to), to);
    else while (to < end) data[to++] = values[from++]!;
  }
  return makeColumn({ type, length, nullCount: 0, data, valueOffsets });
}

function runsOf(rows: readonly number[]): Runs {
  const runs: Runs = [];
  for (let at = 0; at < rows.length; at++) addRun(runs, rows[at]!, at, 1);
  return runs;
}

function addRun(runs: Runs, from: number, to: number, count: number): void {
  if (count === 0) return;
  const last = runs.length - 3;
  const continues = last >= 0 && runs[last]! + runs[last + 2]! === from && runs[last + 1]! + runs[last + 2]! === to;
  if (continues) runs[last + 2]! += count;
  else runs.push(from, to, count);
}

/** The sources are structs with these fields. */
function copyColumns(fields: readonly Field[], sources: readonly Source[], length: number): Data[] {
  return fields.map(({ type }, at) => {
    const columns = sources.map(({ data, runs }) => ({
      data: must(data.children[at], 'all batches have the same columns'),
      runs,
    }));
    return copyColumn(type, columns, length);
  });
}

function copyColumn(type: DataType, given: readonly Source[], length: number): Data {
  const kind = kindOf(type);
  if (kind === 'null') return makeColumn({ type, length, nullCount: length });
  const sources = given.map(withoutNulls);
  const base = { type, length, ...validityOf(sources, length) };
  switch (kind) {
    case 'bool':
      return makeColumn({ ...base, data: copyBooleans(sources, length) });
    case 'utf8':
    case 'binary': {
      const { valueOffsets, items, count } = copyOffsets(type, sources, length);
      return makeColumn({ ...base, valueOffsets, data: copyValues(new Uint8Array(count), items) });
    }
    case 'list':
    case 'map': {
      const { valueOffsets, items, count } = copyOffsets(type, sources, length);
      return makeColumn({ ...base, valueOffsets, child: copyItems(type, items, count) });
    }
    case 'struct':
      return makeColumn({ ...base, children: copyColumns(type.children ?? [], sources, length) });
    default: {
      // A decimal has several words, and bytes and lists of a fixed size have several items.
      const { stride } = makeColumn({ type, length: 0, nullCount: 0 });
      const items = stride === 1 ? sources : sources.map((source) => scaled(source, stride));
      if (kind === 'fixed-list') return makeColumn({ ...base, child: copyItems(type, items, length * stride) });
      return makeColumn({ ...base, data: copyValues(new type.ArrayType(length * stride), items) });
    }
  }
}

function copyItems(list: DataType, sources: readonly Source[], length: number): Data {
  const items = sources.map(({ data, runs }) => ({ data: data.children[0]!, runs }));
  return copyColumn(elementOf(list).type, items, length);
}

function scaled({ data, runs }: Source, factor: number): Source {
  return { data, runs: runs.map((number) => number * factor) };
}

function withoutNulls(source: Source): Source {
  const { data, runs } = source;
  if (data.nullCount === 0) return source;
  const valid: Runs = [];
  if (data.nullCount === data.length) return { data, runs: valid };
  const { nullBitmap, offset } = data;
  for (let run = 0; run < runs.length; run += 3) {
    const from = runs[run]!;
    for (let at = 0; at < runs[run + 2]!; at++)
      if (isBitSet(nullBitmap, offset + from + at)) addRun(valid, from + at, runs[run + 1]! + at, 1);
  }
  return { data, runs: valid };
}

function validityOf(sources: readonly Source[], length: number): { nullCount: number; nullBitmap?: Uint8Array } {
  let nullCount = length;
  for (const { runs } of sources) for (let run = 0; run < runs.length; run += 3) nullCount -= runs[run + 2]!;
  if (nullCount === 0) return { nullCount };
  const nullBitmap = bitmap(length);
  for (const { runs } of sources)
    for (let run = 0; run < runs.length; run += 3) setBits(nullBitmap, runs[run + 1]!, runs[run + 2]!);
  return { nullCount, nullBitmap };
}

function copyBooleans(sources: readonly Source[], length: number): Uint8Array {
  const bits = bitmap(length);
  for (const { data, runs } of sources)
    for (let run = 0; run < runs.length; run += 3)
      copyBits(data.values, data.offset + runs[run]!, runs[run + 2]!, bits, runs[run + 1]!);
  return bits;
}

/** `copy` may be any typed array despite its declared type, but must have the same class as the sources' arrays. */
function copyValues(copy: Uint8Array, sources: readonly Source[]): Uint8Array {
  const loopLengthMax = LOOP_BYTES_MAX / copy.BYTES_PER_ELEMENT;
  for (const { data, runs } of sources) {
    const values: Uint8Array = data.values;
    for (let run = 0; run < runs.length; run += 3) {
      let from = runs[run]!;
      let to = runs[run + 1]!;
      const end = from + runs[run + 2]!;
      if (end - from > loopLengthMax) copy.set(values.subarray(from, end), to);
      else while (from < end) copy[to++] = values[from++]!;
    }
  }
  return copy;
}

/** Returns the offsets of the copy, with the runs and the total count of the bytes or items that they refer to. */
function copyOffsets(type: DataType, sources: readonly Source[], length: number) {
  const ends = new Int32Array(length + 1);
  let [row, count] = [0, 0];
  const items = sources.map(({ data, runs }): Source => {
    const offsets = data.valueOffsets;
    const itemRuns: Runs = [];
    for (let run = 0; run < runs.length; run += 3) {
      const from = runs[run]!;
      while (row < runs[run + 1]!) ends[++row] = count;
      const start = Number(offsets[from]);
      for (let at = 1; at <= runs[run + 2]!; at++) ends[++row] = count + Number(offsets[from + at]) - start;
      addRun(itemRuns, start, count, ends[row]! - count);
      count = ends[row]!;
    }
    return { data, runs: itemRuns };
  });
  ends.fill(count, row + 1);
  return { valueOffsets: isLarge(type) ? BigInt64Array.from(ends, BigInt) : ends, items, count };
}
