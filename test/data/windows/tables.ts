/**
 * Small tables for tests of windows, as rows of cells.
 */
import { type DataType, Field, Int32, type RecordBatch, Schema, TimestampMillisecond, Utf8 } from 'apache-arrow';
import { expect } from 'vitest';
import { type ErrorCode, PolarisError } from '../../../src/base/errors.ts';
import { buildBatch, type Cell, cellReader } from '../../../src/data/windows/window-columns.ts';
import { tumbling, type WindowsSpec } from '../../../src/data/windows/window-spec.ts';
import { createWindows } from '../../../src/data/windows/windows.ts';

/** A schema with the columns `at` and `value` of the given types, and the text column `key`. */
export function schemaOf(at: DataType, value: DataType = new Int32()): Schema {
  return new Schema([new Field('at', at, true), new Field('value', value, true), new Field('key', new Utf8(), true)]);
}

export const PLAIN = schemaOf(new TimestampMillisecond());

export function batchOf(schema: Schema, rows: readonly (readonly Cell[])[]): RecordBatch {
  return buildBatch(schema, rows);
}

export function specOf(changes: Partial<WindowsSpec> = {}): WindowsSpec {
  return { time: 'at', window: tumbling(10), aggregates: [{ fn: 'sum', column: 'value', as: 'sum' }], ...changes };
}

export function cells(batch: RecordBatch): Cell[][] {
  const read = batch.schema.fields.map((_field, at) => cellReader(batch.getChildAt(at)!));
  return Array.from({ length: batch.numRows }, (_, row) => read.map((cell) => cell(row)));
}

/** All windows that are emitted for these rows, including those that `close` returns. */
export function emittedFrom(spec: WindowsSpec, schema: Schema, rows: readonly (readonly Cell[])[]): Cell[][] {
  const windows = createWindows(spec, schema);
  windows.add(batchOf(schema, rows));
  return [...cells(windows.advance()), ...cells(windows.close())];
}

export function expectRefusal(code: ErrorCode, detail: RegExp, action: () => unknown): void {
  let thrown: unknown;
  try {
    action();
  } catch (caught) {
    thrown = caught;
  }
  expect(thrown).toBeInstanceOf(PolarisError);
  expect(thrown).toMatchObject({ code, detail: expect.stringMatching(detail) });
}
