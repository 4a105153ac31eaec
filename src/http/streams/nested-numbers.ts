/**
 * Numbers within lists and structs of JSON get their type from each append alone, so `10` and `10.0` differ. They are converted to
 * the type that the stream has, where that is exact.
 */
import { type Data, DataType, type Field } from 'apache-arrow';
import { dataOf } from '../../data/arrow/column-builder.ts';
import { typeText } from '../../data/arrow/column-type.ts';
import { type StructValue, structOf, type Value, valuesOf } from '../../data/arrow/column-values.ts';
import { hasType } from '../../data/changed-columns.ts';

class Misfit extends Error {}

/** The column with this type; null unless it is nested, and differs only in numbers that both types have. */
export function withNestedNumbers(column: Data, type: DataType): Data | null {
  if (!DataType.isList(type) && !DataType.isStruct(type)) return null;
  try {
    return dataOf(type, valuesOf(column).map(converterOf(column.type, type)));
  } catch (thrown) {
    if (thrown instanceof Misfit) return null;
    throw thrown;
  }
}

function converterOf(from: DataType, to: DataType): (value: Value) => Value {
  if (typeText(from) === typeText(to)) return (value) => value;
  const convert = nonNullConverter(from, to);
  return (value) => (value === null ? null : convert(value));
}

function nonNullConverter(from: DataType, to: DataType): (value: Value) => Value {
  if (hasType(from, 'int64') && hasType(to, 'float64')) return safeInteger;
  if (hasType(from, 'float64') && hasType(to, 'int64')) return (value) => BigInt(safeInteger(value));
  if (DataType.isList(from) && DataType.isList(to)) {
    const item = converterOf(from.valueType, to.valueType);
    return (value) => (value as readonly Value[]).map(item);
  }
  if (!DataType.isStruct(from) || !DataType.isStruct(to)) throw new Misfit();
  const [given, wanted] = [from.children as Field[], to.children as Field[]];
  const names = wanted.map(({ name }) => name);
  if (given.length !== names.length || given.some(({ name }, at) => name !== names[at])) throw new Misfit();
  const fields = given.map(({ type }, at) => converterOf(type, wanted[at]!.type));
  return (value) => structOf(names, (at) => fields[at]!((value as StructValue)[names[at]!]!));
}

function safeInteger(value: Value): number {
  if (!Number.isSafeInteger(Number(value))) throw new Misfit();
  return Number(value);
}
