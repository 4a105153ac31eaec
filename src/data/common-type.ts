/**
 * The type of a column whose files or datasets differ, such as in the width of integers or the unit of timestamps.
 *
 * Invariant: a value is converted exactly, or not at all.
 */
import { type Data, DataType, Decimal, Field, Float64, Int64, List, Struct, Timestamp, Utf8 } from 'apache-arrow';
import { dataOf } from './arrow/column-builder.ts';
import { castColumn, exactlyAs } from './arrow/column-casts.ts';
import { kindOf, typeText } from './arrow/column-type.ts';
import { valuesOf } from './arrow/column-values.ts';
import { canWiden } from './changed-columns.ts';
import { exactValue } from './rows/exact-values.ts';

const DECIMAL_DIGITS = 38;
/** The places of a decimal that also takes floats. They hold all 17 digits of any float from 0.01 on. */
const FLOAT_SCALE = 18;

/** Returns a type for the values of both types, or null if there is none. */
export function commonType(one: DataType, other: DataType): DataType | null {
  if (typeText(one) === typeText(other) || DataType.isNull(other)) return one;
  if (DataType.isNull(one)) return other;
  const both = [one, other];
  if (both.every((type) => kindOf(type) === 'utf8')) return new Utf8();
  if (both.every((type) => canWiden(type, 'int64'))) return new Int64();
  if (both.some(DataType.isFloat) && both.every((type) => canWiden(type, 'float64'))) return new Float64();
  if (both.every((type) => DataType.isInt(type) || DataType.isDecimal(type)))
    return new Decimal(Math.max(...both.map(scaleOf)), DECIMAL_DIGITS, 128);
  if (both.some(DataType.isDecimal) && both.some(DataType.isFloat))
    return new Decimal(Math.max(FLOAT_SCALE, ...both.map(scaleOf)), DECIMAL_DIGITS, 128);
  if (both.every(isMoment) && hasZone(one) === hasZone(other))
    return new Timestamp(Math.max(...both.map(scaleOf)) / 3, hasZone(one) ? 'UTC' : null);
  if (DataType.isList(one) && DataType.isList(other)) {
    const item = commonType(one.valueType, other.valueType);
    return item && new List(new Field('item', item, true));
  }
  return DataType.isStruct(one) && DataType.isStruct(other) ? commonStruct([...one.children, ...other.children]) : null;
}

function commonStruct(fields: readonly Field[]): DataType | null {
  const types = new Map<string, DataType>();
  for (const { name, type } of fields) {
    const common = commonType(types.get(name) ?? type, type);
    if (common === null) return null;
    types.set(name, common);
  }
  return new Struct(Array.from(types, ([name, type]) => new Field(name, type, true)));
}

function isMoment(type: DataType): boolean {
  return DataType.isTimestamp(type) || typeText(type) === 'date32';
}

function hasZone(type: DataType): boolean {
  return DataType.isTimestamp(type) && Boolean(type.timezone);
}

/** Digits after the point, of a number or of seconds. */
function scaleOf(type: DataType): number {
  return DataType.isDecimal(type) ? type.scale : DataType.isTimestamp(type) ? 3 * type.unit : 0;
}

/** @param type the common type of this column and others @returns null if that type cannot hold one of the values */
export function converted(column: Data, type: DataType): Data | null {
  if (typeText(column.type) === typeText(type)) return column;
  if (DataType.isDecimal(type) && DataType.isFloat(column.type)) {
    const exact = exactValue({ type, nullable: true });
    const values = valuesOf(column).map((value) => exact(value as number | null));
    return values.includes(undefined) ? null : dataOf(type, values);
  }
  return DataType.isDecimal(type) || DataType.isTimestamp(type) ? castColumn(column, type) : exactlyAs(column, type);
}
