/**
 * Prepares a batch for readers that get its rows as JSON text, such as programs and the bodies of requests, so that
 * each object has only the keys that it was given with (exact-rows.ts).
 */
import { type Field, type RecordBatch, Utf8 } from 'apache-arrow';
import { dataOf, mapColumns } from '../arrow/column-builder.ts';
import { elementOf, fieldsOf, kindOf } from '../arrow/column-type.ts';
import { reader, type StructValue, type Value } from '../arrow/column-values.ts';
import type { BatchSource } from '../arrow/sources.ts';
import { jsonField, optionalField } from '../text/as-written.ts';
import { fieldWriter } from '../text/json-writer.ts';
import { withoutExact } from './exact-rows.ts';
import { exactReader, hasFields } from './input-values.ts';
import { IN_COLUMN } from './tagged-json.ts';

/** Replaces EXACT_COLUMN. Each column that it changes becomes JSON text, in which null is a missing key. */
export function withGivenKeys(batch: RecordBatch): RecordBatch {
  return withJsonColumns(batch, 'changed');
}

/** Like `withGivenKeys`, but all columns become JSON text, so that the batches of a table keep one schema. */
export async function* eachWithGivenKeys(batches: BatchSource): BatchSource {
  for await (const batch of batches) yield withJsonColumns(batch, 'all');
}

function withJsonColumns(batch: RecordBatch, which: 'changed' | 'all'): RecordBatch {
  const exactAt = exactReader(batch);
  if (exactAt === null) return batch;
  const rows = Array.from({ length: batch.numRows }, (_, at) => exactAt(at));
  return mapColumns(withoutExact(batch), ({ field, data }) => {
    const { name } = field;
    if (which === 'changed' && rows.every((row) => row === null || row[name] === IN_COLUMN)) return { field, data };
    const [read, write] = [reader(data), givenWriter(field)];
    const texts = rows.map((row, at) =>
      row === null || Object.hasOwn(row, name) ? write(read(at), row?.[name]) : null,
    );
    return { field: optionalField(jsonField(name)), data: dataOf(new Utf8(), texts) };
  });
}

/** Like `fieldWriter`, but writes only those keys of a struct that `given` has. */
function givenWriter(field: Field): (value: Value, given: unknown) => string {
  const whole = fieldWriter(field);
  if (kindOf(field.type) === 'list') {
    const write = givenWriter(elementOf(field.type));
    return (value, given) =>
      Array.isArray(value) && Array.isArray(given)
        ? `[${value.map((item, at) => write(item, given[at])).join(',')}]`
        : whole(value);
  }
  if (kindOf(field.type) !== 'struct') return whole;
  const writers = new Map(fieldsOf(field.type).map((child) => [child.name, givenWriter(child)]));
  return (value, given) => {
    if (value === null || !hasFields(given)) return whole(value);
    const members = Object.entries(given).flatMap(([key, item]) => {
      const write = writers.get(key);
      return write === undefined ? [] : `${JSON.stringify(key)}:${write((value as StructValue)[key]!, item)}`;
    });
    return `{${members.join(',')}}`;
  };
}
