/**
 * KeyCounts: finds the keys that some JSON objects lack. A table cannot tell them from nulls, so they are counted while
 * it is read.
 */
import { SCHEMA_DEPTH_MAX } from '../../base/limits.ts';
import type { MissingKeyJson } from '../../protocol/api/datasets.ts';
import { isObject, type Json, type JsonObject, keysOf, propertyOf } from './json-parser.ts';
import type { Row } from './row-chunks.ts';

interface Key {
  rows: number;
  hasNull: boolean;
  /** The keys of the objects within its values. */
  nested?: KeyCounts;
}

export class KeyCounts {
  readonly #keys = new Map<string, Key>();
  readonly #isNested: (name: string) => boolean;
  #rows = 0;

  /** @param isNested whether the objects within a column become structs, whose keys are then counted too */
  constructor(isNested: (name: string) => boolean = () => false) {
    this.#isNested = isNested;
  }

  get size(): number {
    return this.#keys.size;
  }

  add(rows: readonly Row<JsonObject>[]): void {
    for (const { row } of rows) this.#addObject(row, 0);
  }

  /** Adds objects without nested values, whose keys are already counted. */
  addCounts(count: number, keys: readonly { name: string; rows: number; hasNull: boolean }[]): void {
    this.#rows += count;
    for (const { name, rows, hasNull } of keys) {
      const key = this.#keys.get(name) ?? { rows: 0, hasNull: false };
      key.rows += rows;
      key.hasNull ||= hasNull;
      if (key.rows > 0) this.#keys.set(name, key);
    }
  }

  #addObject(object: JsonObject, depth: number): void {
    this.#rows += 1;
    for (const name of keysOf(object)) {
      const key = this.#keys.get(name) ?? { rows: 0, hasNull: false };
      if (key.rows === 0) this.#keys.set(name, key);
      key.rows += 1;
      const value = propertyOf(object, name) ?? null;
      if (value === null) key.hasNull = true;
      else if (typeof value === 'object' && this.#isNested(name)) {
        key.nested ??= new KeyCounts(() => true);
        key.nested.#addNested(value, depth + 1);
      }
    }
  }

  #addNested(value: Json, depth: number): void {
    if (depth > SCHEMA_DEPTH_MAX) return;
    if (isObject(value)) this.#addObject(value, depth);
    else if (Array.isArray(value)) for (const item of value) this.#addNested(item, depth + 1);
  }

  /** Returns a column for which `optional` cannot tell the missing keys, since they are also null or are nested. */
  ambiguous(): string | undefined {
    const isAmbiguous = ({ rows, hasNull, nested }: Key): boolean =>
      (hasNull && rows < this.#rows) || nested?.lacksKeys() === true;
    return [...this.#keys].find(([, key]) => isAmbiguous(key))?.[0];
  }

  /** Returns true if an object lacks a key, at any depth. */
  lacksKeys(): boolean {
    return [...this.#keys.values()].some(({ rows, nested }) => rows < this.#rows || nested?.lacksKeys() === true);
  }

  /** The keys whose nulls all stand for a missing key. */
  optional(): ReadonlySet<string> {
    return new Set(this.missing().flatMap(({ name, hasNull }) => (hasNull ? [] : name)));
  }

  missing(): readonly MissingKeyJson[] {
    return [...this.#keys].flatMap(([name, { rows, hasNull }]) => (rows < this.#rows ? { name, hasNull } : []));
  }
}
