/**
 * StateValues: the values of a Master's state by column, for the comparison after a restore (restore-check.ts).
 *
 * A column is a path of fields, such as `best.x`. The items of lists, Maps and Sets belong to the column that has them.
 * Only a hash of each value is kept, outside the heap. The keys of a dictionary would be millions of columns, so beyond
 * NAMED_FIELDS_MAX the fields of a column share two bags.
 */
import { classOf } from '../../../base/collections/object-kinds.ts';
import { isConverted } from '../../../data/rows/piece-writer.ts';

/** The limits on the named fields of one column, and of a whole state. A named column takes some 600 bytes. */
const NAMED_FIELDS_MAX = 256;
const NAMED_COLUMNS_MAX = 16_384;
/** A bag keeps this many hashes, which take 128 MiB. */
const HASHES_MAX = 2 ** 25;
/** Progress is reported after this many values. */
const STEP_VALUES = 65_536;

/** Values in any order. */
export class Bag {
  /** The number of values that are null or NaN. */
  blanks = 0;
  /** The number of all other values. */
  count = 0;
  /** The sum of their hashes. */
  #digest = 0;
  #hashes = new Uint32Array(16);
  #isSorted = false;

  add(hash: number): void {
    this.#digest = (this.#digest + scrambled(hash)) | 0;
    if (this.count === this.#hashes.length && this.count < HASHES_MAX) {
      const grown = new Uint32Array(2 * this.count);
      grown.set(this.#hashes);
      this.#hashes = grown;
    }
    if (this.count < HASHES_MAX) this.#hashes[this.count] = hash;
    this.count += 1;
  }

  equals(other: Bag): boolean {
    return this.count === other.count && this.#digest === other.#digest;
  }

  /** Returns true if the other bag has each value of this one. A bag beyond HASHES_MAX has unknown values. */
  isWithin(other: Bag): boolean {
    if (this.count === 0 || this.equals(other)) return true;
    if (Math.max(this.count, other.count) > HASHES_MAX) return false;
    const all = other.#sorted();
    let index = 0;
    return this.#sorted().every((hash) => {
      while (index < all.length && all[index]! < hash) index++;
      return all[index] === hash;
    });
  }

  #sorted(): Uint32Array {
    const hashes = this.#hashes.subarray(0, this.count);
    if (!this.#isSorted) hashes.sort();
    this.#isSorted = true;
    return hashes;
  }
}

/** The fields of a column that have no column of their own. Each value is in both bags. */
export interface UnnamedFields {
  readonly paths: Bag;
  /** Each hash covers the path too. */
  readonly values: Bag;
}

export class Column {
  readonly values = new Bag();
  readonly fields = new Map<string, Column>();
  /** The last value of `values`. */
  lastValue: unknown;
  unnamed: UnnamedFields | null = null;
  /** The number of objects in this column. */
  objectCount = 0;
  /** The number of objects in the parent column that have this field. */
  fieldCount = 0;
  /** The same column of the saved state, if this is one of the restored state. */
  readonly saved: Column | undefined;

  constructor(saved?: Column) {
    this.saved = saved;
  }
}

export class StateValues {
  readonly root: Column;
  readonly #progressed: () => void;
  #columnCount = 0;
  #valueCount = 0;

  /** @param saved the values to compare these with, so that both name the same columns */
  constructor(progressed: () => void, saved?: StateValues) {
    this.root = new Column(saved?.root);
    this.#progressed = progressed;
  }

  /** Adds a plain value that can be stored, or rows. */
  add(value: unknown): void {
    this.#add(value, this.root, null);
  }

  /** Adds the values of one column of a batch. */
  addField(name: string, values: readonly unknown[]): void {
    this.#addField(name, values, this.root, null);
  }

  /** @param path the hash of the path from the column to an unnamed field; null for a value of the column itself */
  #add(value: unknown, column: Column, path: number | null): void {
    if (typeof value !== 'object' || value === null) return this.#addScalar(value, column, path);
    const name = Object.getPrototypeOf(value) === Object.prototype ? 'Object' : classOf(value);
    if (isConverted(value, name)) return this.#add(value.toJSON(), column, path);
    if (name === 'Date') return this.#addScalar(Number(value), column, path);
    if (name === 'Uint8Array') return this.#addScalar(value, column, path);
    if (name !== 'Object') {
      for (const item of value as Iterable<unknown>) this.#add(item, column, path);
      return;
    }
    if (path === null) column.objectCount += 1;
    for (const key of Object.keys(value)) this.#addField(key, (value as Record<string, unknown>)[key], column, path);
  }

  #addField(key: string, value: unknown, column: Column, path: number | null): void {
    const field = path === null ? this.#fieldOf(column, key) : null;
    if (field === null) return this.#add(value, column, hashOf(key, scrambled(path ?? 1)));
    field.fieldCount += 1;
    this.#add(value, field, null);
  }

  #fieldOf(column: Column, key: string): Column | null {
    const { fields, saved } = column;
    const known = fields.get(key);
    if (known !== undefined) return known;
    const hasRoom = fields.size < NAMED_FIELDS_MAX && this.#columnCount < NAMED_COLUMNS_MAX;
    if (!(saved?.fields.has(key) ?? hasRoom)) return null;
    const field = new Column(saved?.fields.get(key));
    fields.set(key, field);
    this.#columnCount += 1;
    return field;
  }

  #addScalar(value: unknown, column: Column, path: number | null): void {
    if (++this.#valueCount % STEP_VALUES === 0) this.#progressed();
    if (path !== null) column.unnamed ??= { paths: new Bag(), values: new Bag() };
    const bag = path === null ? column.values : column.unnamed!.values;
    if (value === null || value === undefined || Number.isNaN(value)) {
      bag.blanks += 1;
      return;
    }
    // A number is hashed as text, since it may come back as a bigint.
    bag.add(hashOf(typeof value === 'object' ? (value as Uint8Array) : String(value), path ?? undefined));
    if (path === null) column.lastValue = value;
    else column.unnamed!.paths.add(path);
  }
}

/** FNV-1a. */
function hashOf(value: string | Uint8Array, seed = 0x811c9dc5): number {
  let hash = seed;
  for (let index = 0; index < value.length; index++) {
    hash = Math.imul(hash ^ (typeof value === 'string' ? value.charCodeAt(index) : value[index]!), 0x01000193);
  }
  return hash;
}

/** The finalizer of MurmurHash3. Sums of FNV-1a alone would be equal for values such as 1 and 4, and 2 and 3. */
function scrambled(hash: number): number {
  const first = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35);
  return second ^ (second >>> 16);
}
