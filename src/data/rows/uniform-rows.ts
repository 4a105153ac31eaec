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
import { CELL_BYTES, type Cell, EXACT_COLUMN, type FlatRows, OBJECT_BYTES, ORIGINAL_COLUMN } from './plain-rows.ts';
import { rowSetter, type SetRow } from './row-setter.ts';
import { RowShape } from './row-shape.ts';
import { MISFIT, ScalarColumn } from './scalar-column.ts';

/** Many outputs have only a few rows. */
const FIRST_CAPACITY = 8;
/** Up to a batch of rows, the capacity grows faster, since each step costs an allocation for each column. */
const SMALL_GROWTH = 4;

/** The last rows that were released. New memory for each output would cost a full garbage collection. */
let released: WeakRef<UniformRows> | null = null;

export class UniformRows {
  readonly #keys: readonly string[];
  readonly #columns: readonly ScalarColumn[];
  readonly #hasOriginals: boolean;
  /** The size of a row without its texts. */
  readonly #rowBytesMin: number;
  /** The estimated size of each row, as `PlainRows` counts it. */
  #sizes = new Uint32Array(0);
  #count = 0;
  #bytes = 0;
  /** Null until the first row of job code, when the types of most columns are known. */
  #setRow: SetRow | null = null;

  /** @param keys as in `FlatRows` */
  constructor(keys: readonly string[]) {
    this.#keys = keys;
    this.#columns = keys.map(() => new ScalarColumn());
    this.#hasOriginals = keys.at(-1) === ORIGINAL_COLUMN;
    this.#rowBytesMin = OBJECT_BYTES + CELL_BYTES * (keys.length - Number(this.#hasOriginals));
  }

  /** Returns empty rows, in the memory of released ones if these had the same keys. */
  static open(keys: readonly string[]): UniformRows {
    const rows = released?.deref();
    released = null;
    if (rows === undefined) return new UniformRows(keys);
    return rows.#hasKeys(keys) ? rows : new UniformRows(keys);
  }

  /** Gives the memory to the next `open`. Neither the rows nor their batches may be used afterwards. */
  release(): void {
    // Small outputs are cheaper to allocate than a weak reference.
    if (this.#sizes.length <= BATCH_ROWS) return;
    for (const column of this.#columns) column.clear();
    this.#count = 0;
    this.#bytes = 0;
    this.#setRow = null;
    released = new WeakRef(this);
  }

  get count(): number {
    return this.#count;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Copies an object of job code, or a list of them. Returns their size, or null if one does not fit.
   * @param hasOriginal whether `PlainRows` would give them ORIGINAL_COLUMN
   */
  addGiven(given: unknown, hasOriginal: boolean, bytesMax: number): number | null {
    if (hasOriginal !== this.#hasOriginals) return null;
    if (!Array.isArray(given)) return this.#addRow(given, bytesMax);
    if (given.length * this.#rowBytesMin > bytesMax) return null;
    const count = this.#count;
    const bytes = this.#bytes;
    let isAdded = false;
    try {
      for (const row of given) if (this.#addRow(row, bytesMax - (this.#bytes - bytes)) === null) return null;
      isAdded = this.#count > count;
      return isAdded ? this.#bytes - bytes : null;
    } finally {
      if (!isAdded) this.dropLast(this.#count - count);
    }
  }

  #addRow(row: unknown, bytesMax: number): number | null {
    if (typeof row !== 'object' || row === null) return null;
    const index = this.#nextIndex();
    const shown = this.#keys.length - Number(this.#hasOriginals);
    this.#setRow ??= rowSetter(this.#keys.slice(0, shown), this.#columns.slice(0, shown));
    const textBytes = this.#setRow(row, index);
    const size = this.#rowBytesMin + textBytes;
    if (textBytes === MISFIT || size > bytesMax) return null;
    if (this.#hasOriginals) this.#columns[shown]!.set(index, '');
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

  /** Makes room for this many rows in all. */
  reserve(capacity: number): void {
    if (capacity <= this.#sizes.length) return;
    const sizes = new Uint32Array(capacity);
    sizes.set(this.#sizes);
    this.#sizes = sizes;
    for (const column of this.#columns) column.reserve(capacity);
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
    if (index === this.#sizes.length)
      this.reserve(Math.max(FIRST_CAPACITY, (index < BATCH_ROWS ? SMALL_GROWTH : 2) * index));
    return index;
  }

  #append(size: number): void {
    this.#sizes[this.#count++] = size;
    this.#bytes += size;
  }
}
