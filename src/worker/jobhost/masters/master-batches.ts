/**
 * Converts what a method of a Master returns to batches: Arrow tables and batches, plain rows, or a sequence of these.
 *
 * Plain rows are gathered first, since their columns are known only with the last one. Yielded rows are spilled to disk
 * on the way, so any number of them needs the same memory. The copy of an array shares its strings, and is not spilled.
 */

import { inspect } from 'node:util';
import type { RecordBatch, Schema } from 'apache-arrow';
import { PolarisError } from '../../../base/errors.ts';
import { BATCH_ROWS, BLOB_BYTES_MAX, MASTER_STATE_BYTES_MAX } from '../../../base/limits.ts';
import { KIB, MIB } from '../../../base/units.ts';
import { cutBatch, sliceRows } from '../../../data/arrow/batch-cutter.ts';
import { emptyBatch } from '../../../data/arrow/column-builder.ts';
import { nullableIn, plainBatch } from '../../../data/arrow/plain-columns.ts';
import { plainSchema } from '../../../data/arrow/table-schema.ts';
import { reshaped, TableShape } from '../../../data/arrow/table-shape.ts';
import { type FlatRows, isPlainRows, isRow, PlainRows, type Rows } from '../../../data/rows/plain-rows.ts';
import { UniformRows } from '../../../data/rows/uniform-rows.ts';
import { BROADCAST_BYTES_MAX } from '../../../state/model/broadcast-tables.ts';
import { batchesIn } from '../thread/data/plain-batches.ts';
import { RowGroups } from '../thread/data/row-groups.ts';
import { awaitSpoolRoom } from '../thread/data/spool-file.ts';
import {
  exactResultBatches,
  ordinaryBatches,
  resultBatches,
  stateBatches,
  storedBytesMin,
  tableBatches,
} from './master-rows.ts';

/** Called after each batch, so that the time limit starts again. */
export type Progressed = () => void;

/** How plain rows become batches, for each of their uses. */
const CONVERSIONS = { state: stateBatches, result: resultBatches, table: tableBatches };
export const BYTES_MAX = { state: MASTER_STATE_BYTES_MAX, result: BLOB_BYTES_MAX, table: BROADCAST_BYTES_MAX };

/** An array is copied in slices of this many rows, since each copy is copied again into a group. */
const SLICE_ROWS = 64;
/** Rows may share their strings, which only columns copy. These bound the copies, per row on average and in all. */
const UNIFORM_ROW_BYTES_MAX = KIB;
const UNIFORM_BYTES_MAX = 512 * MIB;

export interface Conversion {
  readonly use?: keyof typeof CONVERSIONS;
  /** The rows come from a Master that gets plain values. */
  readonly isPlain?: boolean;
  /** The next job gets the plain rows of a result as they were (data/rows/exact-rows.ts). */
  readonly isExact?: boolean;
  /** A free path for spilled rows. Without it, they stay in memory. */
  readonly spillPath?: string | undefined;
  readonly progressed?: Progressed | undefined;
}

/**
 * Everything that a Master returned as `Batches`, as single batches of at most the usual size. Large tables are split
 * and not rejected, because a Master most easily returns its whole state as one table. An Arrow batch has the common
 * columns of itself and all earlier ones.
 *
 * @throws PolarisError BAD_SCHEMA, BAD_DATA, BLOB_TOO_LARGE, BLOB_STORE_FULL, BATCH_TOO_LARGE for a single row, and
 *   errors of the iteration
 */
export async function* eachBatch(value: unknown, conversion: Conversion = {}): AsyncGenerator<RecordBatch> {
  const { use = 'result', isPlain, isExact } = conversion;
  const uniform = use === 'result' ? uniformRowsOf(value, isPlain) : null;
  if (uniform !== null) return yield* ordinaryBatches(uniform.batches());
  const isSequence = isMany(value);
  const rows = new GatheredRows(isSequence ? conversion : { ...conversion, spillPath: undefined });
  let shape = new TableShape();
  let empty: RecordBatch | null = null;
  try {
    for await (const item of isSequence ? value : [value]) {
      if (typeof item !== 'object' || item === null) throw notRows(item);
      if (isPlainRows(item)) rows.add(item);
      else {
        for (const piece of piecesOf(item)) {
          shape = shape.withBatches([piece]);
          if (shape.schema === null) empty ??= piece;
          else if (piece.numRows > 0) yield reshaped(piece, shape.schema);
        }
      }
      if (shape.schema !== null && !rows.isEmpty)
        throw new PolarisError('BAD_SCHEMA', 'it returned both plain rows and Arrow batches');
    }
    if (empty !== null && shape.schema === null && rows.isEmpty) yield empty;
    yield* (use === 'result' && isPlain && isExact ? exactResultBatches : CONVERSIONS[use])(() => rows.read());
  } finally {
    rows.discard();
  }
}

/** Copies a long array straight into columns. Null for any other value, and if its rows are not uniform. */
export function uniformRowsOf(value: unknown, isPlain = false): UniformRows | null {
  if (!Array.isArray(value) || value.length < BATCH_ROWS || !isPlainRows(value[0]) || !isRow(value[0])) return null;
  const first = new PlainRows(value[0], isPlain ? 'result' : 'columns');
  const rows = new UniformRows(first.keys[0]!);
  const bytesMax = Math.min(UNIFORM_BYTES_MAX, value.length * UNIFORM_ROW_BYTES_MAX);
  if (value.length * first.bytes > bytesMax || !rows.addRows(first)) return null;
  rows.reserve(value.length);
  for (let at = 1; at < value.length; at += SLICE_ROWS) {
    const slice = value.slice(at, at + SLICE_ROWS);
    if (!areFlat(slice, first.keys[0]!) || rows.addGiven(slice, false, bytesMax - rows.bytes) === null) return null;
  }
  return rows;
}

/** Sorted rows are scattered in memory. These short loops let the processor fetch them at once, ahead of their copy. */
function areFlat(rows: readonly Record<string, unknown>[], keys: readonly string[]): boolean {
  for (const row of rows) if (typeof row !== 'object' || row === null) return false;
  for (const row of rows) {
    let at = 0;
    for (const key in row) if (key !== keys[at++] || typeof row[key] === 'function') return false;
  }
  return true;
}

export function checkSize(bytes: number, bytesMax: number): void {
  if (bytes > bytesMax) throw new PolarisError('BLOB_TOO_LARGE', `it has more than ${bytesMax} bytes`);
}

/** Copies of plain rows. Nothing is stored before the last row, so their limits also end an endless iterable. */
class GatheredRows {
  readonly #conversion: Conversion;
  readonly #groups: RowGroups;
  #storedBytesMin = 0;

  constructor(conversion: Conversion) {
    const { spillPath = null, progressed } = conversion;
    this.#conversion = conversion;
    this.#groups = new RowGroups(spillPath, (bytes, totalBytes) => {
      checkSize(totalBytes, BLOB_BYTES_MAX);
      if (spillPath !== null) awaitSpoolRoom(spillPath, bytes);
      progressed?.();
    });
  }

  get isEmpty(): boolean {
    return this.#groups.bytes === 0;
  }

  /** It is synchronous, so job code cannot change an array that is half copied. */
  add(rows: Rows): void {
    if (!Array.isArray(rows)) return this.#copy(rows);
    for (let at = 0; at < rows.length; at += SLICE_ROWS) this.#copy(rows.slice(at, at + SLICE_ROWS));
  }

  *read(): Generator<FlatRows> {
    for (const group of this.#groups.read()) {
      yield group;
      this.#conversion.progressed?.();
    }
  }

  discard(): void {
    this.#groups.discard();
  }

  #copy(rows: Rows): void {
    const { use = 'result', isPlain = false } = this.#conversion;
    const plainFidelity = use === 'result' ? 'result' : 'originals';
    const copy = new PlainRows(rows, isPlain ? plainFidelity : 'columns');
    this.#storedBytesMin += storedBytesMin(copy.cells);
    checkSize(this.#storedBytesMin, BYTES_MAX[use]);
    this.#groups.add(copy);
  }
}

function notRows(item: unknown): PolarisError {
  const shown = typeof item === 'function' ? 'a function' : inspect(item, { maxStringLength: 40 });
  return new PolarisError(
    'BAD_SCHEMA',
    `it returned ${shown}, and must return rows such as [{ total: 7 }], or an Arrow table`,
  );
}

/** Splits a table or batch into pieces. A table without batches yields an empty one, which preserves its schema. */
function* piecesOf(value: unknown): Generator<RecordBatch> {
  const batches = batchesIn(value);
  if (batches.length === 0) yield emptyBatch(plainSchema((value as { readonly schema: Schema }).schema));
  const nullable = nullableIn(batches);
  for (const batch of batches) yield* piecesOfBatch(batch, nullable(batch.schema));
}

/** Splits by rows before dictionaries are decoded, because a decoded batch can be much larger. */
function* piecesOfBatch(batch: RecordBatch, schema: Schema): Generator<RecordBatch> {
  let start = 0;
  do {
    const end = Math.min(start + BATCH_ROWS, batch.numRows);
    yield* cutBatch(plainBatch(sliceRows(batch, start, end), schema));
    start = end;
  } while (start < batch.numRows);
}

/**
 * Whether the value is a sequence to process item by item. Tables, batches and Maps are not, although they are
 * iterable. Nor is an array of plain rows, which is copied as a whole.
 */
export function isMany(value: unknown): value is Iterable<unknown> | AsyncIterable<unknown> {
  if (Array.isArray(value)) return !value.every(isPlainRows);
  if (typeof value !== 'object' || value === null || 'schema' in value || value instanceof Map) return false;
  return Symbol.asyncIterator in value || Symbol.iterator in value;
}
