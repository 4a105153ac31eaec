/**
 * Applies a stream's later column changes to stored rows: added columns are null, and widened ones are converted.
 *
 * Only some blobs of a stream have EXACT_COLUMN. A rule for it gives it to all, as the last column, or takes it from all.
 * With it, code does not get the key of an added column in an earlier row.
 *
 * Invariant: rows of any age have the same schema under the same rules.
 */

import { isDeepStrictEqual } from 'node:util';
import { type Data, DataType, Field, type RecordBatch, Schema } from 'apache-arrow';
import { EXACT_COLUMN } from '../base/tables/exact-column.ts';
import type { ColumnRule, ColumnType } from '../state/model/stream-types.ts';
import { batchOf, mapValues, nullColumn } from './arrow/column-builder.ts';
import { typeText } from './arrow/column-type.ts';
import type { BatchSource } from './arrow/sources.ts';
import { hasExactColumn, withExactColumn, withoutExact, withoutExactColumn } from './rows/exact-rows.ts';
import { withKeysFrom } from './rows/key-lists.ts';
import { cellDataType } from './text/text-cells.ts';

const CONVERSIONS = { int64: BigInt, float64: Number, bool: Boolean, utf8: String } as const;

/** Returns true if every value of `from` can be converted to `to`. Only integers beyond 2^53 are rounded, as floats. */
export function canWiden(from: DataType, to: ColumnType): boolean {
  const isNumber = DataType.isInt(from) || DataType.isFloat(from);
  if (to === 'utf8') return isNumber || DataType.isBool(from) || DataType.isNull(from);
  if (to === 'int64' && DataType.isInt(from)) return from.isSigned || from.bitWidth < 64;
  return DataType.isNull(from) || (to === 'float64' && isNumber);
}

function hasType(type: DataType, wanted: ColumnType): boolean {
  return typeText(type) === typeText(cellDataType(wanted));
}

/** Added columns follow the others, in the order of the rules. The last rule of a column counts. */
export function schemaWithRules({ fields }: Schema, rules: readonly ColumnRule[]): Schema {
  const byName = new Map(fields.map((field) => [field.name, field]));
  for (const { name, type } of rules) {
    if (type === null) byName.delete(name);
    else byName.set(name, new Field(name, cellDataType(type), true));
  }
  const schema = new Schema([...byName.values()]);
  return hasExactColumn(schema) ? withExactColumn(withoutExactColumn(schema)) : schema;
}

export async function* withColumnRules(batches: BatchSource, rules: readonly ColumnRule[] = []): BatchSource {
  if (rules.length === 0) return yield* batches;
  for await (const batch of batches) yield batchWithRules(batch, rules);
}

function batchWithRules(stored: RecordBatch, rules: readonly ColumnRule[]): RecordBatch {
  const changed = converted(stored, rules);
  if (!rules.some(({ name, type }) => name === EXACT_COLUMN && type !== null)) return changed;
  const [before, after] = [withoutExact(stored), withoutExact(changed)];
  return isDeepStrictEqual(before.schema.names, after.schema.names) ? changed : withKeysFrom(stored, after);
}

function converted({ schema: stored, data, numRows }: RecordBatch, rules: readonly ColumnRule[]): RecordBatch {
  const schema = schemaWithRules(stored, rules);
  const types = new Map(rules.map(({ name, type }) => [name, type]));
  const byName = new Map(stored.fields.map(({ name }, at) => [name, data.children[at]]));
  const columns = schema.fields.map(({ name, type }) => {
    const [column, wanted] = [byName.get(name), types.get(name)];
    if (column === undefined) return nullColumn(type, numRows);
    return wanted == null ? column : widened(column, wanted);
  });
  return batchOf(schema, columns, numRows);
}

/** Converts a column to `type`. The column must have that type already, or one that `canWiden` accepts. */
export function widened(column: Data, type: ColumnType): Data {
  if (hasType(column.type, type)) return column;
  return mapValues(column, cellDataType(type), (value) => CONVERSIONS[type](value as number));
}
