/**
 * Copies rows into new batches: some rows of one batch, or all rows of several.
 *
 * Text, binary, number and boolean columns without nulls are copied as bytes, without decoding their values. Invariant: the
 * bytes of a copy depend on its values alone, not on the batches that they came from.
 */
import type { Data, DataType, RecordBatch } from 'apache-arrow';
import { must } from '../../base/assert.ts';
import { batchOf, dataOf, makeColumn, nullColumn } from './column-builder.ts';
import { isLarge, kindOf } from './column-type.ts';
import { reader, type Value, valuesOf } from './column-values.ts';

/** Below this length a loop is faster than a view and a call. */
const LOOP_BYTES_MAX = 48;
const NUMBER_KINDS: ReadonlySet<unknown> = new Set(['int', 'float', 'date', 'time', 'timestamp', 'duration']);

/** The rows at these places of a batch with plain types. */
export function takeRows(batch: RecordBatch, rows: readonly number[]): RecordBatch {
  const { length, 0: first = 0 } = rows;
  const areConsecutive = length > 0 && rows.every((row, at) => row === first + at);
  const columns = batch.data.children.map((data) =>
    areConsecutive ? concat(data.type, [data.slice(first, length)], length) : take(data, rows),
  );
  return batchOf(batch.schema, columns, length);
}

/** All batches have the same plain columns. */
export function concatBatches(batches: readonly RecordBatch[]): RecordBatch {
  const { schema } = must(batches[0], 'at least one batch is joined');
  const length = batches.reduce((sum, { numRows }) => sum + numRows, 0);
  const columns = schema.fields.map(({ type }, at) => {
    const parts = batches.map(({ data }) => must(data.children[at], 'all batches have the same columns'));
    return concat(
      type,
      parts.filter((part) => part.length > 0),
      length,
    );
  });
  return batchOf(schema, columns, length);
}

function layoutOf(type: DataType, parts: readonly Data[]): 'numbers' | 'bits' | 'bytes' | 'values' {
  if (parts.some(({ nullCount }) => nullCount > 0)) return 'values';
  const kind = kindOf(type);
  if (NUMBER_KINDS.has(kind)) return 'numbers';
  if (kind === 'bool') return 'bits';
  return (kind === 'utf8' || kind === 'binary') && !isLarge(type) ? 'bytes' : 'values';
}

function take(source: Data, rows: readonly number[]): Data {
  const { type, values, offset } = source;
  const { length } = rows;
  const layout = layoutOf(type, [source]);
  if (layout === 'values') return dataOf(type, rows.map(reader(source)));
  if (layout === 'bytes') return takeBytes(source, rows);
  if (layout === 'bits') {
    const data = new Uint8Array((length + 7) >> 3);
    for (let at = 0; at < length; at++) copyBits(values, offset + rows[at]!, 1, data, at);
    return makeColumn({ type, length, nullCount: 0, data });
  }
  const data = new type.ArrayType(length);
  for (let at = 0; at < length; at++) data[at] = values[rows[at]!];
  return makeColumn({ type, length, nullCount: 0, data });
}

function copyBits(source: Uint8Array, start: number, count: number, bits: Uint8Array, at: number): void {
  for (let from = start, to = at; from < start + count; from++, to++)
    bits[to >> 3]! |= ((source[from >> 3]! >> (from & 7)) & 1) << (to & 7);
}

function takeBytes(source: Data, rows: readonly number[]): Data {
  const offsets = source.valueOffsets as Int32Array;
  const values = source.values as Uint8Array;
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
  return makeColumn({ type: source.type, length, nullCount: 0, data, valueOffsets });
}

function concat(type: DataType, parts: readonly Data[], length: number): Data {
  if (length > 0 && parts.every((part) => part.nullCount === part.length)) return nullColumn(type, length);
  const layout = layoutOf(type, parts);
  if (layout === 'values') return concatValues(type, parts);
  if (layout === 'bytes') return concatBytes(type, parts, length);
  const data = layout === 'bits' ? new Uint8Array((length + 7) >> 3) : new type.ArrayType(length);
  let at = 0;
  for (const part of parts) {
    if (layout === 'bits') copyBits(part.values, part.offset, part.length, data, at);
    else data.set(part.values.subarray(0, part.length), at);
    at += part.length;
  }
  return makeColumn({ type, length, nullCount: 0, data });
}

/** `flatMap` would take several times as long as reading the values. */
function concatValues(type: DataType, parts: readonly Data[]): Data {
  const values: Value[] = [];
  for (const part of parts) for (const value of valuesOf(part)) values.push(value);
  return dataOf(type, values);
}

function concatBytes(type: DataType, parts: readonly Data[], length: number): Data {
  const valueOffsets = new Int32Array(length + 1);
  const pieces: Uint8Array[] = [];
  let row = 0;
  for (const { valueOffsets: offsets, values, length: count } of parts) {
    const shift = valueOffsets[row]! - offsets[0]!;
    for (let at = 1; at <= count; at++) valueOffsets[++row] = offsets[at]! + shift;
    pieces.push(values.subarray(offsets[0], offsets[count]));
  }
  const { buffer, byteOffset, byteLength } = Buffer.concat(pieces);
  return makeColumn({ type, length, nullCount: 0, data: new Uint8Array(buffer, byteOffset, byteLength), valueOffsets });
}
