/**
 * UniformRows: rows with the same keys and one scalar type per key, which are written straight into their columns. Most
 * rows are of this sort. They need neither a copy of their own, nor a pass over their cells when the last has arrived.
 *
 * Invariants:
 * - A call that refuses a row has added nothing.
 * - The batches have the columns and values that `batchesOfRows` makes of `flat()`.
 */
import type { RecordBatch } from 'apache-arrow';
import { BATCH_BYTES_TARGET, BATCH_ROWS } from '../../base/limits.ts';
import { batchOf } from '../arrow/column-builder.ts';
import {
  CELL_BYTES,
  type Cell,
  EXACT_COLUMN,
  type FlatRows,
  isRow,
  OBJECT_BYTES,
  ORIGINAL_COLUMN,
} from './plain-rows.ts';
import { RowShape } from './row-shape.ts';
import { MISFIT, ScalarColumn } from './scalar-column.ts';

/** Many outputs have only a few rows. */
const FIRST_CAPACITY = 8;

export class UniformRows {
  readonly #keys: readonly string[];
  readonly #columns: readonly ScalarColumn[];
  readonly #hasOriginals: boolean;
  /** The estimated size of each row, as `PlainRows` counts it. */
  #sizes = new Uint32Array(0);
  #count = 0;
  #bytes = 0;

  /** @param keys as in `FlatRows` */
  constructor(keys: readonly string[]) {
    this.#keys = keys;
    this.#columns = keys.map(() => new ScalarColumn());
    this.#hasOriginals = keys.at(-1) === ORIGINAL_COLUMN;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Copies an object of job code. Returns its size, or null if it does not fit.
   * @param hasOriginal whether `PlainRows` would give it ORIGINAL_COLUMN
   */
  addRow(row: unknown, hasOriginal: boolean, bytesMax: number): number | null {
    if (!isRow(row) || Object.getPrototypeOf(row) !== Object.prototype || hasOriginal !== this.#hasOriginals)
      return null;
    const keys = this.#keys;
    const columns = this.#columns;
    const index = this.#nextIndex();
    let size = OBJECT_BYTES;
    let at = 0;
    // V8 reads the fields of such a loop by their position. An inherited key matches no column.
    for (const key in row) {
      const bytes = key === keys[at] ? columns[at++]!.set(index, (row as Record<string, unknown>)[key]) : MISFIT;
      if (bytes === MISFIT) return null;
      size += CELL_BYTES + bytes;
    }
    if (at !== keys.length - (hasOriginal ? 1 : 0) || size > bytesMax) return null;
    if (hasOriginal) columns[at]!.set(index, '');
    this.#append(size);
    return size;
  }

  /** Adds all rows, or none. */
  addRows({ keys, cells, sizes }: FlatRows): boolean {
    const columns = this.#columns;
    // A row of job code may have a key of that name itself.
    if (columns.length === 0 || this.#keys.slice(0, -1).includes(ORIGINAL_COLUMN)) return false;
    if (this.#keys.includes(EXACT_COLUMN)) return false;
    for (let row = 0, cell = 0; row < keys.length; row++) {
      const index = this.#nextIndex();
      let fits = (row > 0 && keys[row] === keys[row - 1]) || this.#hasKeys(keys[row]!);
      for (let at = 0; fits && at < columns.length; at++) fits = columns[at]!.set(index, cells[cell++]) !== MISFIT;
      if (!fits) {
        this.dropLast(row);
        return false;
      }
      this.#append(sizes[row]!);
    }
    return true;
  }

  dropLast(rowCount: number): void {
    for (let dropped = 0; dropped < rowCount; dropped++) this.#bytes -= this.#sizes[--this.#count]!;
  }

  /** Decodes the rows again. */
  flat(): FlatRows {
    const cells: Cell[] = [];
    for (let row = 0; row < this.#count; row++) for (const column of this.#columns) cells.push(column.get(row));
    const sizes = Array.from(this.#sizes.subarray(0, this.#count));
    return { keys: sizes.map(() => this.#keys), cells, sizes };
  }

  /** The batches are views of the columns, so no row may be added while they are in use. */
  *batches(): Generator<RecordBatch> {
    const shape = new RowShape();
    for (const [at, key] of this.#keys.entries()) {
      const cells = this.#columns[at]!.samples(this.#count);
      shape.addRows({ keys: cells.map(() => [key]), cells, sizes: [] });
    }
    const schema = shape.schema();
    for (let start = 0, end = 0; start < this.#count; start = end) {
      const last = Math.min(this.#count, start + BATCH_ROWS);
      for (let bytes = 0; end < last && bytes < BATCH_BYTES_TARGET; end++) bytes += this.#sizes[end]!;
      const columns = schema.fields.map(({ type }, at) => this.#columns[at]!.data(type, start, end));
      yield batchOf(schema, columns, end - start);
    }
  }

  #hasKeys(keys: readonly string[]): boolean {
    const own = this.#keys;
    return keys === own || (keys.length === own.length && keys.every((key, at) => key === own[at]));
  }

  /** Makes room for one more row, and returns its index. */
  #nextIndex(): number {
    const index = this.#count;
    if (index < this.#sizes.length) return index;
    const sizes = new Uint32Array(Math.max(FIRST_CAPACITY, 2 * index));
    sizes.set(this.#sizes);
    this.#sizes = sizes;
    for (const column of this.#columns) column.reserve(sizes.length);
    return index;
  }

  #append(size: number): void {
    this.#sizes[this.#count++] = size;
    this.#bytes += size;
  }
}
