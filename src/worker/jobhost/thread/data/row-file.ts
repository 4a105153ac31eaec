/**
 * RowFile: the plain rows of one segment. Their columns are known only with the last row, so the Arrow file is written
 * at the end, in a few large batches.
 *
 * The rows go straight into columns while they are uniform. With the first other row, all of them move into groups.
 */
import type { RecordBatch, Schema } from 'apache-arrow';
import { assert } from '../../../../base/assert.ts';
import type { Point, Range } from '../../../../base/types.ts';
import { MIB } from '../../../../base/units.ts';
import { batchOf } from '../../../../data/arrow/column-builder.ts';
import { type Routing, withPartitions } from '../../../../data/keyed/routing.ts';
import { exactBatches } from '../../../../data/rows/exact-batches.ts';
import { exactSchema } from '../../../../data/rows/exact-rows.ts';
import type { Fidelity, PlainRows } from '../../../../data/rows/plain-rows.ts';
import { batchesOfRows } from '../../../../data/rows/row-batches.ts';
import { UniformRows } from '../../../../data/rows/uniform-rows.ts';
import { OriginList } from './origin-list.ts';
import { HELD_BYTES_MAX, RowGroups } from './row-groups.ts';
import { awaitSpoolRoom, SpoolFile } from './spool-file.ts';

/** Free disk space is checked for the first row, and then once per this many bytes. */
const ROOM_STEP_BYTES = MIB;

export class RowFile {
  readonly #path: string;
  readonly #routing: Routing | undefined;
  readonly #heldBytesMax: number;
  readonly #groups: RowGroups;
  /** Null if the rows are in the groups. */
  #uniform: UniformRows | null = null;
  readonly #origins = new OriginList();
  #roomBytes = 0;
  /** The rows are those of a result that the next job gets as they were. */
  isExact = false;

  /** @param heldBytesMax as for a SpoolFile */
  constructor(path: string, routing: Routing | undefined, heldBytesMax = 0) {
    this.#path = path;
    this.#groups = new RowGroups(path);
    this.#routing = routing;
    this.#heldBytesMax = heldBytesMax;
  }

  /** Estimated size of the rows. */
  get bytes(): number {
    return (this.#uniform ?? this.#groups).bytes;
  }

  /** If it throws, nothing was added. @throws PolarisError BLOB_STORE_FULL; errors of the disk */
  add(rows: PlainRows, work: Range): void {
    const bytes = this.bytes + rows.bytes;
    if (bytes > this.#roomBytes) {
      awaitSpoolRoom(this.#path, bytes);
      this.#roomBytes = bytes + ROOM_STEP_BYTES;
    }
    this.#store(rows);
    if (rows.offsets.length === 0) this.#origins.add(work.start, work.end, rows.count);
    else for (const offset of rows.offsets) this.#origins.add(work.start + offset, work.start + offset + 1, 1);
  }

  /** Adds rows of job code if that needs no check. Returns their size, or null if `add` must take a copy of them. */
  addUniform(rows: unknown, fidelity: Fidelity, work: Range, bytesMax: number): number | null {
    const uniform = this.#uniform;
    if (uniform === null) return null;
    const { count } = uniform;
    const size = uniform.addGiven(rows, fidelity === 'originals', Math.min(bytesMax, this.#roomBytes - uniform.bytes));
    if (size !== null) this.#origins.add(work.start, work.end, uniform.count - count);
    return size;
  }

  /** Returns a position for `rewind`. Call it only between the rows of different points. */
  mark(): number {
    return this.#origins.rows;
  }

  rewind(mark: number): void {
    (this.#uniform ?? this.#groups).dropLast(this.#origins.rows - mark);
    this.#origins.truncate(mark);
  }

  /**
   * Like `SpoolFile.end`. Disk space was checked as the rows arrived, since a refusal now would lose finished points.
   */
  end(start?: Point): Uint8Array<ArrayBuffer> | null {
    let file: SpoolFile | null = null;
    try {
      for (const plain of this.#batches()) {
        const batch = this.#routing === undefined ? plain : withPartitions(plain, this.#routing);
        file ??= new SpoolFile(this.#path, batch.schema, { hasRoom: true, heldBytesMax: this.#heldBytesMax });
        file.add(batch);
      }
    } catch (thrown) {
      file?.discard();
      throw thrown;
    }
    assert(file !== null, 'a segment has a row');
    const content = file.end(start, this.#origins);
    this.discard();
    return content;
  }

  discard(): void {
    this.#groups.discard();
    this.#uniform?.release();
    this.#uniform = null;
  }

  #store(rows: PlainRows): void {
    const [keys] = rows.keys;
    if (this.bytes === 0 && keys !== undefined) this.#uniform = UniformRows.open(keys);
    if (this.#uniform !== null) {
      if (this.bytes + rows.bytes <= HELD_BYTES_MAX && this.#uniform.addRows(rows)) return;
      this.#groups.add(this.#uniform.flat());
      this.#uniform = null;
    }
    this.#groups.add(rows);
  }

  *#batches(): Generator<RecordBatch> {
    if (this.#uniform === null) return yield* (this.isExact ? exactBatches : batchesOfRows)(() => this.#groups.read());
    let schema: Schema | undefined;
    for (const batch of this.#uniform.batches()) {
      schema ??= this.isExact ? exactSchema(batch.schema) : batch.schema;
      yield batchOf(schema, batch.data.children, batch.numRows);
    }
  }
}
