/**
 * Routes rows to partitions. The task that emits a row adds its partition as a last column, so the key is looked at
 * once, and a bad key fails its point. Each owner takes its rows by that column.
 */

import { Field, type RecordBatch, Schema, Uint16 } from 'apache-arrow';
import { batchOf, makeColumn } from '../arrow/column-builder.ts';
import { kindOf, typeText } from '../arrow/column-type.ts';
import { valuesOf } from '../arrow/column-values.ts';
import { takeRows } from '../arrow/row-copies.ts';
import { hasJsonText } from '../rows/json-objects.ts';
import type { FlatRows } from '../rows/plain-rows.ts';
import { markedBatch } from '../rows/shown-columns.ts';
import { columnNamed } from './named-columns.ts';

const PARTITION = new Field('polaris.partition', new Uint16(), false);
const KEY_KINDS: ReadonlySet<unknown> = new Set(['utf8', 'int', 'float', 'bool', 'null']);

export interface Routing {
  /** Name of the column with the key. */
  readonly key: string;
  readonly partitionOf: (key: string) => number;
}

/**
 * Appends the partition column to a batch with plain types.
 * @throws Error for a row without a valid key
 */
export function withPartitions(emitted: RecordBatch, { key, partitionOf }: Routing): RecordBatch {
  const batch = markedBatch(emitted, key);
  const column = columnNamed(batch, key);
  if (!KEY_KINDS.has(kindOf(column.type)))
    throw new Error(`the key "${key}" must be text or a number, not ${typeText(column.type)}`);
  if (column.nullCount > 0) throw new Error(`a row has no value for the key "${key}"`);
  const keys = valuesOf(column);
  const data = new Uint16Array(keys.length);
  for (let at = 0; at < keys.length; at++) data[at] = partitionOf(String(keys[at]));
  const partitions = makeColumn({ type: PARTITION.type, length: data.length, nullCount: 0, data });
  const fields = batch.schema.fields.map(routedField);
  const schema = new Schema([...fields, PARTITION], batch.schema.metadata);
  return batchOf(schema, [...batch.data.children, partitions]);
}

/** Tasks may declare nullability and metadata differently. Only the marks of JSON text matter to a Partition. */
function routedField(field: Field): Field {
  return new Field(field.name, field.type, true, hasJsonText(field) ? field.metadata : null);
}

/** Moves the partition behind the columns that later batches have added. */
export function withPartitionLast({ fields, metadata }: Schema): Schema {
  return new Schema([...fields.filter(({ name }) => name !== PARTITION.name), PARTITION], metadata);
}

/**
 * Validates the keys of plain rows early. By the time they become a batch, their point can no longer fail.
 * @throws Error as `withPartitions` would
 */
export function checkKeys({ keys, cells }: FlatRows, { key, partitionOf }: Routing): void {
  for (let row = 0, first = 0; row < keys.length; first += keys[row++]!.length) {
    const at = keys[row]!.indexOf(key);
    const value = at < 0 ? null : (cells[first + at] ?? null);
    if (value === null) throw new Error(`a row has no value for the key "${key}"`);
    if (typeof value === 'object') throw new Error(`the key "${key}" must be text or a number`);
    partitionOf(String(value));
  }
}

/** Yields the rows of each wanted partition that has any, in order and without the partition column. */
export function* rowsOfPartitions(batch: RecordBatch, wanted: Iterable<number>): Generator<[number, RecordBatch]> {
  const { fields } = batch.schema;
  if (fields.at(-1)?.name !== PARTITION.name) throw new Error('an output was emitted by code without partitions');
  const partitions = batch.data.children.at(-1)!.values as Uint16Array;
  const places: (number[] | undefined)[] = [];
  for (const partition of wanted) places[partition] = [];
  for (let at = 0, rows = batch.numRows; at < rows; at++) places[partitions[at]!]?.push(at);
  const emitted = batchOf(new Schema(fields.slice(0, -1)), batch.data.children.slice(0, -1));
  for (const [partition, rows = []] of places.entries())
    if (rows.length > 0) yield [partition, takeRows(emitted, rows)];
}
