/**
 * PlainRows: a checked copy of rows that job code gave as plain objects. It needs no Arrow, so the copy is made before
 * the call returns, and the code may change its objects afterwards.
 *
 * Invariant: each value of a copy can be stored, whatever other rows have.
 */

import { className, classOf, hidesContent } from '../../base/collections/object-kinds.ts';
import { PolarisError } from '../../base/errors.ts';
import { pauseText } from '../../base/failures/task-pause.ts';
import { COLUMNS_MAX, ROW_VALUES_BYTES_MAX, SCHEMA_DEPTH_MAX } from '../../base/limits.ts';
import { EXACT_COLUMN } from '../../base/tables/exact-column.ts';
import { MIB } from '../../base/units.ts';
import { isWellFormed } from '../../state/model/text.ts';
import { GROWING_KEYS, KeyGrowth } from '../text/key-growth.ts';
import { momentCell, Spelled, type SpelledCell } from '../text/spelled-cell.ts';
import { hasPythonKeys, pythonKeysIn } from './python-keys.ts';
import { taggedJson } from './tagged-json.ts';
import { itemsOf, NumberList, type NumberListCell, typedList, viewTypeOf } from './typed-lists.ts';

/** One row, such as `{ id: 7, name: 'Ada' }`, or a list of rows. */
export type Rows = object | readonly object[];

export type Cell =
  | null
  | boolean
  | number
  | bigint
  | string
  | Date
  | Uint8Array
  | SpelledCell
  | NumberListCell
  | readonly Cell[]
  | CopiedRow;
export type CopiedRow = ReadonlyMap<string, Cell>;

/** Rows in flat arrays. Collecting one object per row would cost more than the function that returns them. */
export interface FlatRows {
  /** The keys of each row. Consecutive rows with equal keys usually share one list. */
  readonly keys: (readonly string[])[];
  /** The cells of all rows in order, one per key. */
  readonly cells: Cell[];
  /** Estimated bytes of each row in memory. */
  readonly sizes: number[];
}

/**
 * A hidden column of outputs, which lists the input columns that a function has set to null, one JSON string per line.
 * It is needed because a table stores both a null key and a missing key as null.
 */
export const CLEARED_COLUMN = 'polaris.cleared';

/** A hidden column of the rows that job code must get back as they were (original-rows.ts). */
export const ORIGINAL_COLUMN = 'polaris.original';

export { EXACT_COLUMN };

/** Returns true for the columns of a result that are no part of its rows. */
export function isHidden(name: string): boolean {
  return name === CLEARED_COLUMN || name === EXACT_COLUMN;
}

/**
 * What a copy keeps besides the values of its columns:
 * - `result`: the kind of a date of the input, such as a day without a time. A row whose cells do not tell what some
 *   of its fields were has these in a last cell, under EXACT_COLUMN;
 * - `originals`: all that is needed to give each row back as it was, even Maps and Sets.
 */
export type Fidelity = 'columns' | 'result' | 'originals';

/** Maximum size of a row: the largest value, plus room for its name and some small values. */
export const PLAIN_ROW_BYTES_MAX = ROW_VALUES_BYTES_MAX + MIB;
/** About what V8 needs for a Map, and for a reference or a number. */
export const OBJECT_BYTES = 128;
export const CELL_BYTES = 8;
const NO_KEYS: readonly string[] = [];

/** Whether a value is meant as plain rows. Batches and tables of all versions of apache-arrow have `getChildAt`. */
export function isPlainRows(value: unknown): value is Rows {
  if (typeof value !== 'object' || value === null) return false;
  return typeof (value as { readonly getChildAt?: unknown }).getChildAt !== 'function';
}

/** Whether a value is one row, and not a value of a column such as a date, a list or a URL. */
export function isRow(value: unknown): value is object {
  if (typeof value !== 'object' || value === null) return false;
  const isObject = Object.getPrototypeOf(value) === Object.prototype || classOf(value) === 'Object';
  return isObject && typeof (value as { readonly toJSON?: unknown }).toJSON !== 'function';
}

/** The checked copy of one value, in which each list is an array. @throws PolarisError BAD_DATA */
export function cellOf(value: unknown): Cell {
  return new PlainRows({ value }, 'columns', false).cells[0] ?? null;
}

/** Returns the end of the rows from `start` on that share one list of keys. */
export function endOfRun(keys: FlatRows['keys'], start: number): number {
  let end = start + 1;
  while (end < keys.length && keys[end] === keys[start]) end++;
  return end;
}

/** Each row as a Map. */
export function* unpacked({ keys, cells }: FlatRows): Generator<CopiedRow> {
  let at = 0;
  for (const names of keys) yield new Map(names.map((name) => [name, cells[at++] ?? null]));
}

/** The keys of the last copied row, which may belong to another `emit`. */
let lastKeys: readonly string[] = [];

/** @param extra a further key after them */
function sharedKeys(keys: readonly string[], extra: string | null): readonly string[] {
  const { length } = keys;
  let isSame =
    extra === null ? lastKeys.length === length : lastKeys.length === length + 1 && lastKeys[length] === extra;
  for (let at = 0; isSame && at < length; at++) isSame = keys[at] === lastKeys[at];
  if (!isSame) lastKeys = extra === null ? keys : [...keys, extra];
  return lastKeys;
}

export class PlainRows implements FlatRows {
  readonly keys: (readonly string[])[] = [];
  readonly cells: Cell[] = [];
  readonly sizes: number[] = [];
  /** For each row that belongs to a single point, that point's offset from the first point of the emitted range. */
  readonly offsets: number[] = [];
  #bytes = 0;
  /** The keys that lead to the value that is being copied. */
  readonly #path: string[] = [];
  #fidelity: Fidelity;
  /** The cells of the current row do not tell what one of its values was. */
  #isAltered = false;
  /** For a result, the keys of those values. */
  readonly #alteredKeys: string[] = [];
  /** The current row has a dictionary of Python whose keys are no strings. */
  #hasPythonKeys = false;
  readonly #usesTypedLists: boolean;

  /** @throws PolarisError BAD_DATA, BATCH_TOO_LARGE */
  constructor(given: Rows, fidelity: Fidelity = 'columns', usesTypedLists = true) {
    this.#fidelity = fidelity;
    this.#usesTypedLists = usesTypedLists;
    if (!Array.isArray(given)) this.#addGiven(given);
    else for (const row of given) this.#addGiven(row);
  }

  #addGiven(row: unknown): void {
    if (!isPlainRows(row)) throw notARow(row);
    if (isRow(row)) this.#addRow(row, null, NO_KEYS);
    else this.#addConverted(row);
  }

  get count(): number {
    return this.keys.length;
  }

  get fidelity(): Fidelity {
    return this.#fidelity;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Adds a row of a single point. If it throws, `truncate` must follow.
   *
   * @param point becomes its first column
   * @param inputColumns those that the row sets to null are listed in CLEARED_COLUMN
   * @throws PolarisError BAD_DATA, BATCH_TOO_LARGE
   */
  add(row: object, offset: number, point: number | null, inputColumns: readonly string[] = []): void {
    this.#fidelity = 'result';
    this.#addRow(row, point, inputColumns);
    this.offsets.push(offset);
  }

  /** Keeps only the first `count` rows. */
  truncate(count: number): void {
    for (const list of [this.keys, this.sizes, this.offsets]) list.splice(count);
    this.cells.length = this.keys.reduce((sum, keys) => sum + keys.length, 0);
    this.#bytes = this.sizes.reduce((sum, size) => sum + size, 0);
    this.#path.length = 0;
    this.#alteredKeys.length = 0;
    this.#isAltered = false;
  }

  #addRow(row: object, point: number | null, inputColumns: readonly string[]): void {
    const before = this.#bytes;
    const prototype: unknown = Object.getPrototypeOf(row);
    if (prototype !== Object.prototype && hidesContent(row)) throw notARow(row);
    const { cells } = this;
    const first = cells.length;
    const keys = point === null ? Object.keys(row) : this.#addPoint(row, point);
    this.#bytes += OBJECT_BYTES;
    this.#hasPythonKeys = false;
    for (let at = point === null ? 0 : 1; at < keys.length; at++) {
      cells.push(this.#copyField(row, keys[at]!, 0));
      if (this.#isAltered && this.#fidelity === 'result') {
        this.#alteredKeys.push(keys[at]!);
        this.#isAltered = false;
      }
    }
    if (inputColumns.length > 0 && cells.includes(null, first)) this.#addCleared(keys, first, inputColumns);
    if (this.#fidelity === 'result' && (this.#alteredKeys.length > 0 || this.#hasPythonKeys || prototype === null))
      this.#addAltered(row, keys);
    this.#push(row, keys, before, prototype === null);
  }

  #addAltered(row: object, keys: string[]): void {
    const fields = Object.fromEntries(this.#alteredKeys.splice(0).map((key) => [key, Reflect.get(row, key)]));
    if (this.#hasPythonKeys) fields[EXACT_COLUMN] = JSON.stringify(pythonKeysIn(row));
    const text = taggedJson(Object.getPrototypeOf(row) === null ? Object.setPrototypeOf(fields, null) : fields);
    this.#bytes += text.length;
    keys.push(EXACT_COLUMN);
    this.cells.push(text);
  }

  /** Returns the keys of the row, with that of the point first. */
  #addPoint(row: object, point: number): string[] {
    const keys = Object.keys(row);
    if (keys.includes('point') && this.#copyField(row, 'point', 0) !== point) {
      throw new PolarisError('BAD_DATA', 'column "point" has the point of each row; give the field another name');
    }
    this.cells.push(point);
    return ['point', ...keys.filter((key) => key !== 'point')];
  }

  #addCleared(keys: string[], first: number, inputColumns: readonly string[]): void {
    const nulls = new Set(keys.filter((_, at) => this.cells[first + at] === null));
    const cleared = inputColumns.filter((name) => nulls.has(name));
    if (cleared.length === 0) return;
    keys.push(CLEARED_COLUMN);
    this.cells.push(this.#copy(cleared.map((name) => JSON.stringify(name)).join('\n'), 0));
  }

  /** Adds an object whose `toJSON` returns the row. */
  #addConverted(row: object): void {
    const before = this.#bytes;
    const copy = this.#copy(row, 0);
    if (!(copy instanceof Map)) throw notARow(row);
    for (const cell of copy.values()) this.cells.push(cell);
    if (this.#fidelity === 'result') this.#isAltered = false;
    this.#push(row, [...copy.keys()], before, Object.getPrototypeOf(row) === null);
  }

  #push(row: object, keys: string[], bytesBefore: number, lacksPrototype: boolean): void {
    const hasOriginal = this.#fidelity === 'originals';
    if (hasOriginal) {
      const text = this.#isAltered || lacksPrototype ? taggedJson(row) : '';
      this.#isAltered = false;
      this.#bytes += text.length;
      this.cells.push(text);
    }
    const size = this.#bytes - bytesBefore;
    if (size > PLAIN_ROW_BYTES_MAX) {
      throw new PolarisError(
        'BATCH_TOO_LARGE',
        `a row has ${size} bytes; ${PLAIN_ROW_BYTES_MAX} are allowed. Write such a value to a file, and return its path`,
      );
    }
    this.keys.push(sharedKeys(keys, hasOriginal ? ORIGINAL_COLUMN : null));
    this.sizes.push(size);
  }

  #copy(value: unknown, depth: number): Cell {
    this.#bytes += CELL_BYTES;
    switch (typeof value) {
      case 'string': {
        const bytes = Buffer.byteLength(value);
        this.#bytes += bytes;
        // UTF-8 has no encoding for half of a surrogate pair.
        if (bytes > value.length && this.#fidelity !== 'columns' && !isWellFormed(value)) this.#isAltered = true;
        return value;
      }
      case 'number':
      case 'boolean':
      case 'bigint':
        return value;
      case 'undefined':
        this.#isAltered = true;
        return null;
      case 'object':
        return value === null ? null : this.#copyObject(value, depth);
      default:
        throw this.#refusal(`a ${typeof value}, which cannot be stored`);
    }
  }

  #copyObject(value: object, depth: number): Cell {
    if (value instanceof Spelled) {
      this.#bytes += value.text.length;
      return value;
    }
    if (depth >= SCHEMA_DEPTH_MAX) throw this.#refusal(`more than ${SCHEMA_DEPTH_MAX} levels of nesting, or a cycle`);
    if (value instanceof NumberList)
      return this.#usesTypedLists ? this.#counted(value) : this.#copyObject(itemsOf(value), depth);
    const name = classOf(value);
    const { toJSON } = value as { readonly toJSON?: unknown };
    if (name === 'Date') {
      if (Number.isNaN(Number(value))) throw this.#refusal('an invalid Date');
      // A date of the input may have an exact text (input-values.ts).
      if (!Object.hasOwn(value, 'toJSON')) return new Date(Number(value));
      this.#isAltered ||= this.#fidelity === 'originals';
      const text: unknown = this.#fidelity !== 'columns' && typeof toJSON === 'function' ? toJSON.call(value) : null;
      if (typeof text === 'string') return this.#copy(momentCell(text), depth);
    }
    const isView = ArrayBuffer.isView(value);
    const isCollection = this.#fidelity === 'originals' && (name === 'Map' || name === 'Set');
    this.#isAltered ||= isCollection || (isView && !this.#keepsView(value)) || Object.getPrototypeOf(value) === null;
    if (isCollection) return this.#copyObject([...(value as Iterable<unknown>)], depth);
    if (name === 'Uint8Array') {
      this.#bytes += (value as Uint8Array).length;
      return new Uint8Array(value as Uint8Array);
    }
    if (Array.isArray(value) || (isView && name !== 'DataView' && toJSON === undefined)) {
      const typed = this.#usesTypedLists ? typedList(value as ArrayLike<unknown>) : null;
      if (typed !== null) return this.#counted(typed);
      return Array.from(value as Iterable<unknown>, (item) => this.#copy(item, depth + 1));
    }
    // Honour `toJSON`, as JSON does. This covers URLs, decimals, and the rows and lists of apache-arrow.
    if (typeof toJSON === 'function' && !isView) return this.#copy(toJSON.call(value), depth + 1);
    if (name !== 'Object' || hidesContent(value)) {
      if (this.#path.length === 0) throw notARow(value);
      throw this.#refusal(`${described(value)}, which cannot be stored; convert it`);
    }
    this.#bytes += OBJECT_BYTES;
    this.#hasPythonKeys ||= hasPythonKeys(value);
    const copy = new Map<string, Cell>();
    for (const key of Object.keys(value)) copy.set(key, this.#copyField(value, key, depth));
    return copy;
  }

  /** The cell of a result tells the kind of a typed array, so that its numbers are not stored twice. Bytes are a Buffer. */
  #keepsView(view: ArrayBufferView): boolean {
    if (this.#fidelity !== 'result') return Buffer.isBuffer(view);
    return classOf(view) === 'Uint8Array' || (view.byteLength > 0 && viewTypeOf(view) !== null);
  }

  #counted(list: NumberList): NumberList {
    this.#bytes += list.numbers.length * CELL_BYTES;
    return list;
  }

  #copyField(value: object, key: string, depth: number): Cell {
    const field = (value as Record<string, unknown>)[key];
    // Only an error needs the path, and these types have none.
    if (typeof field === 'number' || typeof field === 'string') return this.#copy(field, depth + 1);
    this.#path.push(key);
    const cell = this.#copy(field, depth + 1);
    this.#path.pop();
    return cell;
  }

  #refusal(what: string): PolarisError {
    return new PolarisError('BAD_DATA', `column "${this.#path.slice(0, 4).join('.')}" has ${what}`);
  }
}

/** The column names of one task. They are counted at each `emit`, so the point that exceeds the limit fails. */
export class ColumnNames {
  readonly #names = new Set<string>();
  readonly #growth = new KeyGrowth();
  /** The keys of the last row that was added. Most rows share this list, and need no lookup. */
  #lastKeys = NO_KEYS;

  /**
   * Adds the rows' keys, or none of them if it throws.
   * @throws PolarisError BAD_SCHEMA, or SERVICE_UNAVAILABLE to pause the job
   */
  add({ keys }: FlatRows): void {
    let added: Set<string> | null = null;
    let last = this.#lastKeys;
    for (let row = 0; row < keys.length; row++) {
      const names = keys[row]!;
      if (names === last) {
        this.addKnown();
        continue;
      }
      const fresh = names.filter((name) => !this.#names.has(name) && !added?.has(name));
      last = names;
      for (const name of fresh) {
        added ??= new Set();
        // One column is reserved for the row's partition.
        if (this.#names.size + added.add(name).size >= COLUMNS_MAX) throw tooManyColumns();
      }
      // Pause the job. A plain failure would not stop it, since the next attempt starts counting from zero.
      if (this.#growth.isEndlessWith(fresh.length > 0))
        throw new PolarisError('SERVICE_UNAVAILABLE', pauseText(GROWING_KEYS));
    }
    if (added !== null) for (const name of added) this.#names.add(name);
    this.#lastKeys = last;
  }

  /** Counts rows whose keys were all added before. */
  addKnown(count = 1): void {
    this.#growth.addKnown(count);
  }
}

export function tooManyColumns(): PolarisError {
  return new PolarisError(
    'BAD_SCHEMA',
    `the rows have ${COLUMNS_MAX} different keys or more: make the keys values of a column`,
  );
}

export function mixedWithArrow(): PolarisError {
  return new PolarisError('BAD_SCHEMA', 'a job emits either plain objects or Arrow batches, not both');
}

function described(value: unknown): string {
  if (value === null || value === undefined) return String(value);
  if (typeof value !== 'object') return `a ${typeof value}`;
  return Array.isArray(value) ? 'a list' : `an object of ${className(value)}`;
}

function notARow(value: unknown): PolarisError {
  return new PolarisError('BAD_DATA', `a row is an object such as { id: 7 }, not ${described(value)}`);
}
