/**
 * Gives a column another type, if its values stay the same.
 *
 * Invariant: only a cast to a float rounds.
 */
import {
  type Data,
  type DataType,
  DateDay,
  Decimal,
  Duration,
  type Field,
  type FixedSizeList,
  Float,
  Float64,
  Int,
  Null,
  Time,
  Timestamp,
} from 'apache-arrow';
import { dataOf } from './column-builder.ts';
import { bitsOf, elementOf, kindOf, typeText, unitOf } from './column-type.ts';
import { type StructValue, structOf, type Value, valuesOf } from './column-values.ts';

/** For values that are not null. */
type Cast = (value: Value) => Value;

/** A value does not fit the type. */
class Misfit extends Error {}

const NANOS = { s: 1_000_000_000n, ms: 1_000_000n, us: 1_000n, ns: 1n } as const;
const DAY_NANOS = 86_400n * NANOS.s;
const FAMILIES = { int: 'number', decimal: 'number', date: 'instant', timestamp: 'instant' } as const;

/** Null if a value does not fit the type. */
export function castColumn(data: Data, to: DataType): Data | null {
  if (typeText(data.type) === typeText(to)) return data;
  try {
    return dataOf(to, valuesOf(data).map(orNull(castOf(data.type, to))));
  } catch (thrown) {
    if (thrown instanceof Misfit) return null;
    throw thrown;
  }
}

/** The narrowest type for the numbers of two types of integers or floats. */
export function commonNumber(one: DataType, other: DataType): DataType {
  const [narrow, wide] = bitsOf(one) <= bitsOf(other) ? [one, other] : [other, one];
  // A float has about half its bits for an integer.
  if (kindOf(wide) === 'float' && (kindOf(narrow) === 'float' || bitsOf(narrow) < bitsOf(wide))) return wide;
  if (kindOf(wide) === 'float' || kindOf(narrow) === 'float') return new Float64();
  const [isSigned, isWideSigned] = [(narrow as Int).isSigned, (wide as Int).isSigned];
  if (isSigned === isWideSigned || (isWideSigned && bitsOf(narrow) < bitsOf(wide))) return wide;
  return bitsOf(wide) === 64 ? new Float64() : new Int(true, (2 * bitsOf(wide)) as Int['bitWidth']);
}

/** The inverse of `typeText` for numbers and times; null for other texts. */
export function flatTypeOf(text: string): DataType | null {
  const [, kind, bits, first = '', second] =
    /^([a-z]+)(16|32|64|128|8)?(?:\((\w+)(?:, "?([^"]+)"?)?\))?$/.exec(text) ?? [];
  const unit = Math.max(0, Object.keys(NANOS).indexOf(first));
  const type = {
    int: () => new Int(true, Number(bits) as 8),
    uint: () => new Int(false, Number(bits) as 8),
    float: () => new Float(Math.log2(Number(bits) / 16)),
    decimal: () => new Decimal(Number(second), Number(first), 128),
    date: () => new DateDay(),
    time: () => new Time(unit, unit < 2 ? 32 : 64),
    timestamp: () => new Timestamp(unit, second),
    duration: () => new Duration(unit),
    null: () => new Null(),
  }[kind as 'int']?.();
  return type !== undefined && typeText(type) === text ? type : null;
}

function orNull(cast: Cast): Cast {
  return (value) => (value === null ? null : cast(value));
}

function misfit(): never {
  throw new Misfit();
}

function castOf(from: DataType, to: DataType): Cast {
  const [source, target] = [kindOf(from), kindOf(to)];
  if (typeText(from) === typeText(to)) return (value) => value;
  if (source === 'list' || source === 'fixed-list') {
    if (target !== 'list' && target !== 'fixed-list') return misfit;
    const size = target === 'list' ? null : (to as FixedSizeList).listSize;
    const cast = orNull(castOf(elementOf(from).type, elementOf(to).type));
    return (value) => (size === null || size === (value as Value[]).length ? (value as Value[]).map(cast) : misfit());
  }
  if (source === 'struct') return target === 'struct' ? structCast(from.children, to.children) : misfit;
  if (target === 'float') {
    if (source === 'decimal') return (value) => Number(`${value}e-${(from as Decimal).scale}`);
    return source === 'int' || source === 'float' ? Number : misfit;
  }
  // How DuckDB holds such a duration.
  if (typeText(from) === 'int64' && typeText(to) === 'duration(ns)') return (value) => value;
  if (source === 'float' && target === 'int') {
    const cast = scaledCast(new Int(true, 64), to);
    return (value) => (Number.isSafeInteger(value) ? cast(value) : misfit());
  }
  const family = (kind: string | null) => FAMILIES[kind as keyof typeof FAMILIES] ?? kind;
  return family(source) === family(target) && stepOf(from) !== null ? scaledCast(from, to) : misfit;
}

function structCast(from: readonly Field[], to: readonly Field[]): Cast {
  if (from.length !== to.length || from.some(({ name }, at) => name !== to[at]?.name)) return misfit;
  const names = to.map(({ name }) => name);
  const casts = from.map(({ type }, at) => orNull(castOf(type, to[at]!.type)));
  return (value) => structOf(names, (at) => casts[at]!((value as StructValue)[names[at]!]!));
}

/** Between types whose values are integers that count steps. */
function scaledCast(from: DataType, to: DataType): Cast {
  const [source, target] = [stepOf(from)!, stepOf(to)!];
  const [times, by] = source >= target ? [source / target, 1n] : [1n, target / source];
  const [isDecimal, bits] = [kindOf(to) === 'decimal', BigInt(bitsOf(to))];
  const isUnsigned = kindOf(to) === 'int' && !(to as Int).isSigned;
  const end = isDecimal ? 10n ** BigInt((to as Decimal).precision) : 2n ** (isUnsigned ? bits : bits - 1n);
  const least = isDecimal ? 1n - end : isUnsigned ? 0n : -end;
  return (value) => {
    const scaled = BigInt(value as number | bigint) * times;
    const cast = scaled / by;
    if (cast * by !== scaled || cast < least || cast >= end) return misfit();
    return isDecimal || bits === 64n ? cast : Number(cast);
  };
}

/** The distance between two values: of numbers in 10^-76, of times in nanoseconds. Null for other types. */
function stepOf(type: DataType): bigint | null {
  switch (kindOf(type)) {
    case 'int':
      return 10n ** 76n;
    case 'decimal':
      return 10n ** BigInt(76 - (type as Decimal).scale);
    case 'date':
      return bitsOf(type) === 32 ? DAY_NANOS : NANOS.ms;
    case 'time':
    case 'timestamp':
    case 'duration':
      return NANOS[unitOf(type)];
    default:
      return null;
  }
}
