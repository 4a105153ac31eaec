/**
 * An append often has other types than its stream for the same values: `10` and `10.0`, numbers of JavaScript, a column of nulls,
 * the large texts of pandas. They are converted to the type that the stream has, where that is exact.
 */
import { type Data, DataType, type Field } from 'apache-arrow';
import { dataOf } from '../../data/arrow/column-builder.ts';
import { kindOf, typeText } from '../../data/arrow/column-type.ts';
import { type StructValue, structOf, type Value, valuesOf } from '../../data/arrow/column-values.ts';
import { canWiden, hasType } from '../../data/changed-columns.ts';

class Misfit extends Error {}

/** The column with this type; null unless both types have all of its values. */
export function exactlyAs(column: Data, type: DataType): Data | null {
  // apache-arrow takes a column of nulls for one of floats.
  if (column.nullCount === column.length) return dataOf(type, new Array<null>(column.length).fill(null));
  try {
    const convert = converterOf(column.type, type);
    return dataOf(type, valuesOf(column).map(convert));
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
  if (DataType.isNull(from) || (kindOf(from) === 'utf8' && kindOf(to) === 'utf8')) return (value) => value;
  if (hasType(to, 'float64') && canWiden(from, 'float64')) return DataType.isInt(from) ? safeInteger : Number;
  if (hasType(to, 'int64') && canWiden(from, 'int64')) return (value) => BigInt(value as number);
  if (hasType(to, 'int64') && canWiden(from, 'float64')) return (value) => BigInt(safeInteger(value));
  if (DataType.isList(from) && DataType.isList(to)) {
    const item = converterOf(from.valueType, to.valueType);
    return (value) => (value as readonly Value[]).map(item);
  }
  if (!DataType.isStruct(from) || !DataType.isStruct(to)) return misfit;
  const [given, wanted] = [from.children as Field[], to.children as Field[]];
  const names = wanted.map(({ name }) => name);
  const others = given.filter(({ name }) => !names.includes(name));
  const types = new Map(given.map(({ name, type }) => [name, type]));
  const fields = wanted.map(({ name, type }) => converterOf(types.get(name) ?? type, type));
  // A missing field is null, and one that is null may be left out.
  return (value) => {
    const struct = value as StructValue;
    if (others.some(({ name }) => struct[name] !== null)) misfit();
    return structOf(names, (at) => fields[at]!(struct[names[at]!] ?? null));
  };
}

/** Only values do not fit: nulls fit any type. */
function misfit(): never {
  throw new Misfit();
}

function safeInteger(value: Value): number {
  if (!Number.isSafeInteger(Number(value))) throw new Misfit();
  return Number(value);
}
