/**
 * Writes JSON lines: one object per row.
 *
 * As in the JSON mapping of Protocol Buffers, integers beyond 2^53, NaN and infinities are strings, because most
 * readers would lose digits or fail; `json-reader.ts` converts them back. `value-text.ts` defines the text of decimals,
 * dates, times and bytes. A map is a list of objects with `key` and `value`.
 */

import { isUtf8 } from 'node:buffer';
import type { Data, DataType, Field, RecordBatch } from 'apache-arrow';
import { orNull } from '../../base/failures/or-null.ts';
import { ANSWER_PIECE_CHARACTERS } from '../../base/limits.ts';
import { columnsIn } from '../arrow/column-builder.ts';
import { elementOf, fieldsOf, kindOf } from '../arrow/column-type.ts';
import { type StructValue, transientReader, type Value } from '../arrow/column-values.ts';
import type { BatchSource, ByteSource } from '../arrow/sources.ts';
import { hasWrittenFloats, hasWrittenJson, hasWrittenNumbers, isOptional } from './as-written.ts';
import { escaped, escapedSlice, LONG_STRING_BYTES } from './json-strings.ts';
import { cellBytes, inSlices, isLargeRow, type TextParts, textSource } from './text-writer.ts';
import { shortestOf, textOf } from './value-text.ts';

/** @param optionalKeys further columns that a row leaves out where they are null */
export function writeJsonLines(batches: BatchSource, optionalKeys: readonly string[] = []): ByteSource {
  return textSource(batches, (batch) => {
    if (isLargeRow(batch)) return () => largeLine(batch, optionalKeys);
    const columns = columnsIn(batch).map(({ field, data }) => {
      const readBytes = longTextReader(field, data);
      return {
        key: `${JSON.stringify(field.name)}:`,
        read: readBytes ?? transientReader(data),
        write: fieldWriter(field),
        isCopied: readBytes !== null,
        mayLack: isOptional(field) || optionalKeys.includes(field.name),
      };
    });
    return (row) => {
      let parts: (string | Uint8Array)[] | null = null;
      let text = '{';
      let comma = '';
      for (const { key, read, write, isCopied, mayLack } of columns) {
        const value = read(row);
        if (value === null && mayLack) continue;
        if (isCopied && value !== null) {
          parts ??= [];
          parts.push(`${text}${comma}${key}"`, escaped(value as Buffer));
          text = '"';
        } else text += comma + key + write(value);
        comma = ',';
      }
      return parts === null ? `${text}}\n` : [...parts, `${text}}\n`];
    };
  });
}

function* largeLine(batch: RecordBatch, optionalKeys: readonly string[]): TextParts {
  let before = '{';
  for (const { field, data } of columnsIn(batch)) {
    if (data.nullCount > 0 && (isOptional(field) || optionalKeys.includes(field.name))) continue;
    yield `${before}${JSON.stringify(field.name)}:`;
    yield* jsonParts(field, data)(0);
    before = ',';
  }
  yield '}\n';
}

/**
 * Returns a function that gives the same JSON as `fieldWriter` for a row, and never holds the whole of a text or a
 * list.
 */
export function jsonParts(field: Field, data: Data): (row: number) => TextParts {
  const [kind, read, write] = [kindOf(field.type), transientReader(data), fieldWriter(field)];
  if (!hasParts(field)) return (row) => [write(read(row))];
  const items = kind === 'list' ? itemParts(elementOf(field.type), data.children[0]!) : null;
  return function* (row) {
    if (!data.getValid(row)) yield 'null';
    else if (items !== null) {
      yield '[';
      yield* items(Number(data.valueOffsets[row]), Number(data.valueOffsets[row + 1]));
      yield ']';
    } else if (kind === 'binary' || isUtf8(cellBytes(data, row))) {
      yield '"';
      yield* inSlices(cellBytes(data, row), kind === 'binary' ? (slice) => slice.toString('base64') : escapedSlice);
      yield '"';
    } else yield write(read(row));
  };
}

function itemParts(field: Field, data: Data): (start: number, end: number) => TextParts {
  const parts = hasParts(field) ? jsonParts(field, data) : null;
  const [read, write] = [transientReader(data), fieldWriter(field)];
  return function* (start, end) {
    let text = '';
    for (let at = start; at < end; at++) {
      if (at > start) text += ',';
      if (parts === null) text += write(read(at));
      if (parts === null && text.length < ANSWER_PIECE_CHARACTERS) continue;
      yield text;
      text = '';
      if (parts !== null) yield* parts(at);
    }
    yield text;
  };
}

function hasParts(field: Field): boolean {
  const kind = kindOf(field.type);
  return !isMarked(field) && (kind === 'utf8' || kind === 'binary' || kind === 'list');
}

function isMarked(field: Field): boolean {
  return hasWrittenJson(field) || hasWrittenFloats(field) || hasWrittenNumbers(field);
}

/** Reads the values of a column of long texts as bytes. Null for any other column. */
function longTextReader(field: Field, data: Data): ((row: number) => Buffer | null) | null {
  if (kindOf(field.type) !== 'utf8' || isMarked(field) || data.length === 0) return null;
  const bytes = Buffer.from(data.values.buffer, data.values.byteOffset, data.values.byteLength);
  const range = (from: number, to: number): Buffer =>
    bytes.subarray(Number(data.valueOffsets[from]), Number(data.valueOffsets[to]));
  if (range(0, data.length).length <= data.length * LONG_STRING_BYTES) return null;
  return (row) => (data.getValid(row) ? range(row, row + 1) : null);
}

export const JSON_NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$/;

/** Returns a function that converts values of this column to JSON. */
export function fieldWriter(field: Field): (value: Value) => string {
  const write = jsonWriter(field.type);
  // Marks are untrusted, so check that each value fits its mark.
  if (hasWrittenJson(field)) return (value) => (isJsonLine(value) ? value : write(value));
  if (hasWrittenFloats(field)) return (value) => write(value).replace(/^-?\d+$/, '$&.0');
  if (!hasWrittenNumbers(field)) return write;
  return (value) => {
    const isNumber = typeof value === 'bigint' || (typeof value === 'string' && JSON_NUMBER.test(value));
    return isNumber ? String(value) : write(value);
  };
}

function isJsonLine(value: Value): value is string {
  if (typeof value !== 'string' || /^\s|[\r\n]/.test(value)) return false;
  if (!/^["[{]/.test(value)) return JSON_NUMBER.test(value) || ['true', 'false', 'null'].includes(value);
  return orNull(() => JSON.parse(value)) !== null;
}

/** Returns a function that converts values of this type to JSON. */
export function jsonWriter(type: DataType): (value: Value) => string {
  const write = nonNullWriter(type);
  return (value) => (value === null ? 'null' : write(value));
}

function nonNullWriter(type: DataType): (value: Value) => string {
  const text = textOf(type);
  if (text !== null) return (value) => `"${text(value)}"`;
  switch (kindOf(type)) {
    case 'bool':
      return String;
    case 'int':
    case 'duration':
      return integerText;
    case 'float': {
      const shortest = shortestOf(type);
      return (value) => floatText(shortest(value as number));
    }
    case 'utf8':
      return JSON.stringify as (value: Value) => string;
    case 'list':
    case 'fixed-list': {
      const item = fieldWriter(elementOf(type));
      return (value) => `[${(value as readonly Value[]).map(item).join(',')}]`;
    }
    case 'map': {
      const [key, entry] = fieldsOf(elementOf(type).type).map((field) => jsonWriter(field.type));
      const pair = ([one, other]: readonly Value[]) => `{"key":${key!(one!)},"value":${entry!(other!)}}`;
      return (value) => `[${(value as readonly Value[][]).map(pair).join(',')}]`;
    }
    default: {
      const fields = fieldsOf(type).map((field) => ({
        name: field.name,
        key: `${JSON.stringify(field.name)}:`,
        write: fieldWriter(field),
      }));
      return (value) =>
        `{${fields.map(({ name, key, write }) => key + write((value as StructValue)[name]!)).join(',')}}`;
    }
  }
}

function integerText(value: Value): string {
  return Number.isSafeInteger(Number(value)) ? String(value) : `"${value}"`;
}

function floatText(value: number): string {
  if (!Number.isFinite(value)) return `"${value}"`;
  return Object.is(value, -0) ? '-0' : String(value);
}
