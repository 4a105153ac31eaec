/**
 * KeyCounts: finds the keys that some JSON objects lack. A table cannot tell them from nulls, so they are counted while
 * it is read.
 */
import type { MissingKeyJson } from '../../protocol/api/datasets.ts';
import { type JsonObject, keysOf, propertyOf } from './json-parser.ts';
import type { Row } from './row-chunks.ts';

export class KeyCounts {
  readonly #keys = new Map<string, { rows: number; hasNull: boolean }>();
  #rows = 0;

  get size(): number {
    return this.#keys.size;
  }

  add(rows: readonly Row<JsonObject>[]): void {
    this.#rows += rows.length;
    for (const { row } of rows) {
      for (const name of keysOf(row)) {
        const key = this.#keys.get(name) ?? { rows: 0, hasNull: false };
        if (key.rows === 0) this.#keys.set(name, key);
        key.rows += 1;
        key.hasNull ||= propertyOf(row, name) === null;
      }
    }
  }

  /** The keys whose nulls all stand for a missing key. */
  optional(): ReadonlySet<string> {
    return new Set(this.missing().flatMap(({ name, hasNull }) => (hasNull ? [] : name)));
  }

  missing(): readonly MissingKeyJson[] {
    return [...this.#keys].flatMap(([name, { rows, hasNull }]) => (rows < this.#rows ? { name, hasNull } : []));
  }
}
