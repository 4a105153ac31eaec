/**
 * Makes an Arrow table of plain columns. `tableFromArrays` alone would store `undefined` as NaN, wrap large bigints,
 * and take the type of a nested value from its first row.
 *
 * Invariant: a value is stored as it was given, or refused.
 *
 * Loaded on demand, because it needs Arrow.
 */

import {
  Binary,
  Bool,
  type DataType,
  Field,
  Float64,
  Int64,
  List,
  Null,
  Struct,
  type Table,
  TimestampMillisecond,
  tableFromArrays,
  Utf8,
  Vector,
} from 'apache-arrow';
import { classOf, isRecord } from '../base/collections/object-kinds.ts';
import { PolarisError } from '../base/errors.ts';
import { SCHEMA_DEPTH_MAX } from '../base/limits.ts';
import { dataOf } from '../data/arrow/column-builder.ts';
import { structOf, type Value } from '../data/arrow/column-values.ts';
import { isWellFormed } from '../state/model/text.ts';
import { type Columns, isTable } from './table-like.ts';

const LEAVES = {
  number: Float64,
  bigint: Int64,
  string: Utf8,
  boolean: Bool,
  Date: TimestampMillisecond,
  Uint8Array: Binary,
} as const;

type Kind = keyof typeof LEAVES | 'list' | 'object';

/**
 * Converts plain columns to a table. They must be lists of equal length, because Arrow would pad short ones and split a
 * string into characters.
 *
 * @throws PolarisError BAD_DATA
 */
export function tableOf(given: Table | Columns): Table {
  if (isTable(given)) return given;
  const columns = Object.entries(given);
  const [single] = columns.find(([, column]) => !isList(column)) ?? [];
  if (single !== undefined) {
    throw new PolarisError(
      'BAD_DATA',
      `"${single}" is not a list: give one for each column, as in { article: ['pen'] }`,
    );
  }
  const lengths = new Set(columns.map(([, { length }]) => length));
  if (lengths.size > 1) {
    const found = columns.map(([name, { length }]) => `${name} has ${length}`).join(', ');
    throw new PolarisError('BAD_DATA', `all columns of a table must have the same length: ${found}`);
  }
  // Typed arrays and vectors need no type inference.
  const typed = columns.map(([name, column]) => [name, Array.isArray(column) ? vectorOf(name, column) : column]);
  return tableFromArrays(Object.fromEntries(typed));
}

function isList(value: unknown): boolean {
  return typeof value === 'object' && value !== null && 'length' in value && Symbol.iterator in value;
}

function vectorOf(name: string, column: readonly unknown[]): Vector {
  const shape = new Shape(name, 1);
  const values = Array.from(column, (value) => shape.take(value));
  return new Vector([dataOf(shape.type(), values)]);
}

/** Infers the type of a column, list element or object field from the values seen so far. */
class Shape {
  readonly #path: string;
  readonly #depth: number;
  #kind: Kind | null = null;
  #isEmpty = true;
  /** Shapes of the fields, by name. A list's elements use the empty name. */
  readonly #children = new Map<string, Shape>();

  constructor(path: string, depth: number) {
    this.#path = path;
    this.#depth = depth;
    if (depth > SCHEMA_DEPTH_MAX) throw this.#refusal(`more than ${SCHEMA_DEPTH_MAX} levels of nesting`);
  }

  /**
   * Checks a value against the shape, and converts it for `dataOf`.
   *
   * @throws PolarisError BAD_DATA
   */
  take(value: unknown): Value {
    this.#isEmpty = false;
    if (value === null || value === undefined) return null;
    const kind = kindOfValue(value);
    if (kind === null) throw this.#refusal(`a value of the type ${classOf(value)}, which cannot be stored; convert it`);
    this.#kind ??= kind;
    if (kind !== this.#kind) throw this.#refusal(`values of two types, ${this.#kind} and ${kind}`);
    switch (kind) {
      case 'bigint':
        if (BigInt.asIntN(64, value as bigint) === value) return value;
        throw this.#refusal('an integer that does not fit into int64; give it as text');
      case 'string':
        if (isWellFormed(value as string)) return value as string;
        throw this.#refusal('a string with a lone surrogate, which UTF-8 does not have');
      case 'Date':
        if (Number.isNaN(Number(value))) throw this.#refusal('an invalid Date');
        return BigInt(Number(value));
      case 'list': {
        const element = this.#child('');
        return Array.from(value as Iterable<unknown>, (item) => element.take(item));
      }
      case 'object': {
        const names = Object.keys(value);
        return structOf(names, (at) => this.#child(names[at]!).take((value as Record<string, unknown>)[names[at]!]));
      }
      default:
        return value as Value;
    }
  }

  type(): DataType {
    // Values that are all null get float64, as in apache-arrow, which cannot write lists of the type null.
    if (this.#kind === null) return this.#isEmpty ? new Null() : new Float64();
    const fields = Array.from(this.#children, ([name, child]) => new Field(name, child.type(), true));
    if (this.#kind === 'list') return new List(fields[0]!);
    return this.#kind === 'object' ? new Struct(fields) : new LEAVES[this.#kind]();
  }

  #child(name: string): Shape {
    const known = this.#children.get(name);
    if (known !== undefined) return known;
    const child = new Shape(this.#kind === 'list' ? `${this.#path}[]` : `${this.#path}.${name}`, this.#depth + 1);
    this.#children.set(name, child);
    return child;
  }

  #refusal(what: string): PolarisError {
    return new PolarisError('BAD_DATA', `column "${this.#path}" has ${what}`);
  }
}

/** Returns null for a value that cannot be stored in a column. */
function kindOfValue(value: NonNullable<unknown>): Kind | null {
  const type = typeof value;
  if (type === 'function' || type === 'symbol' || type === 'undefined') return null;
  if (type !== 'object') return type;
  const name = classOf(value);
  if (name === 'Date' || name === 'Uint8Array') return name;
  if (Array.isArray(value) || (ArrayBuffer.isView(value) && isList(value))) return 'list';
  // A Row is an object in an Arrow table.
  return name === 'Row' || isRecord(value) ? 'object' : null;
}
