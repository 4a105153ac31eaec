/**
 * SegmentWriter: collects the emitted batches of a task in segments, each an Arrow file with all outputs of some
 * consecutive points. A small one goes to the node in a message, and others through the disk.
 *
 * The outputs of a point count once it is acknowledged; if it fails before that, they are truncated from the file. A
 * segment is sealed and sent to the node when it is large or old enough, when the task waits for a commit, and when the
 * task ends. Until then `hold` keeps the reported cursor below its points, so no point is committed without its
 * outputs.
 *
 * Invariants:
 * - A segment covers acknowledged points only, and all outputs of them.
 * - Segments ascend and do not overlap.
 * - All batches of a task fit each other (data/arrow/table-shape.ts), or all its rows are plain.
 * - A call that throws has written nothing.
 */

import type { Schema } from 'apache-arrow';
import { assert, must } from '../../../../base/assert.ts';
import { PolarisError } from '../../../../base/errors.ts';
import { OUTPUT_BYTES_MAX, OUTPUT_SEAL_BYTES } from '../../../../base/limits.ts';
import type { Point, Range } from '../../../../base/types.ts';
import { batchBytes } from '../../../../data/arrow/batch-cutter.ts';
import { TableShape } from '../../../../data/arrow/table-shape.ts';
import { recordingValued } from '../../../../data/arrow/valued-columns.ts';
import { checkKeys, type Routing, withPartitionLast, withPartitions } from '../../../../data/keyed/routing.ts';
import { ColumnNames, type Fidelity, mixedWithArrow, PlainRows } from '../../../../data/rows/plain-rows.ts';
import type { SealedSegment } from '../../protocol/data-messages.ts';
import type { SharedProgress } from '../../protocol/shared-progress.ts';
import { HELD_SEGMENT_BYTES_MAX, segmentFile } from '../../protocol/spool-files.ts';
import { BatchFile } from './batch-file.ts';
import { batchesWithRows } from './plain-batches.ts';
import { RowFile } from './row-file.ts';

/**
 * A segment is sealed after this time at the latest: about the length of a task, which bounds the work at risk and the
 * number of outputs of slow tasks.
 */
const OUTPUT_SEAL_MS = 5_000;
/**
 * `emit` waits while more than this is sealed and not stored: four segments, so that the next one is written while
 * others are copied.
 */
export const OUTPUT_PENDING_BYTES_MAX = 4 * OUTPUT_SEAL_BYTES;

/** The points that rows are emitted for. */
export interface EmittedPoints extends Range {
  /**
   * The first point that is acknowledged together with these, by default `start`. The output begins there, since the
   * code may have gathered the rows from earlier points. All of them run again if the output is lost.
   */
  readonly since?: Point;
}

interface SegmentWriterOptions {
  readonly spool: string;
  readonly progress: Pick<SharedProgress, 'hold' | 'seal'>;
  /** Maximum size of the outputs of one point. Defaults to OUTPUT_BYTES_MAX. */
  readonly bytesMax?: number;
  /** Absent for a job without partitions. */
  readonly routing?: Routing | undefined;
  /** All nodes know the column that keeps the rows of a result exact (data/rows/exact-rows.ts). */
  readonly keepsValues?: boolean | undefined;
  /** Announces a complete segment to the node. */
  readonly sealed: (segment: SealedSegment) => void;
}

/** A BatchFile or a RowFile. Each takes only its own marks. */
interface SegmentFile extends Pick<BatchFile, 'bytes' | 'end' | 'discard'> {
  mark(): unknown;
  rewind(mark: unknown): void;
}

interface Segment {
  readonly start: Point;
  readonly file: SegmentFile;
  readonly begunAt: number;
  readonly timer: NodeJS.Timeout;
  /**
   * End of the acknowledged points and the file position after their outputs; null before the first acknowledgement.
   */
  acknowledged: { readonly end: Point; readonly mark: unknown } | null;
  /** The current point has emitted something. */
  hasUnacknowledged: boolean;
  /** Size of the outputs of the current point. */
  unacknowledgedBytes: number;
}

export class SegmentWriter {
  readonly #options: SegmentWriterOptions;
  #shape = new TableShape();
  /** The columns of `#shape` as they are stored. */
  #schema: Schema | null = null;
  /** Null until the task emits a plain row. */
  #columns: ColumnNames | null = null;
  #segment: Segment | null = null;
  #last = 0;
  /** The last sealed segment ends here. */
  #sealedEnd: Point | null = null;
  /** Sizes of the segments that are sealed and not stored, by number. */
  readonly #pending = new Map<number, number>();
  #pendingBytes = 0;
  readonly #wakeUps: (() => void)[] = [];
  #isClosed = false;

  constructor(options: SegmentWriterOptions) {
    this.#options = options;
  }

  /** @throws PolarisError BAD_SCHEMA, BATCH_TOO_LARGE, BLOB_TOO_LARGE; errors of the disk */
  write(value: unknown, work: EmittedPoints): void {
    if (this.#isClosed) throw new PolarisError('WRONG_STATE', 'emit() was called after the task had ended');
    if (value instanceof PlainRows) return this.#writeRows(value, work);
    const { routing } = this.#options;
    const emitted = batchesWithRows(value);
    if (emitted.length === 0) return;
    if (this.#columns !== null) throw mixedWithArrow();
    const batches = routing === undefined ? emitted : emitted.map((batch) => withPartitions(batch, routing));
    const shape = this.#shape.withBatches(batches, work);
    const schema = this.#storedSchema(must(shape.schema, 'rows have columns'));
    const bytes = this.#withPoint(batches.reduce((sum, batch) => sum + batchBytes(batch), 0));
    this.#segment ??= this.#begin(work.since ?? work.start, schema);
    this.#shape = shape;
    this.#schema = schema;
    const { file } = this.#segment;
    assert(file instanceof BatchFile, 'batches and plain rows are not mixed');
    const mark = file.mark();
    this.#segment.hasUnacknowledged = true;
    try {
      for (const batch of batches) file.add(batch, schema, work);
    } catch (thrown) {
      file.rewind(mark);
      throw thrown;
    }
    this.#segment.unacknowledgedBytes = bytes;
  }

  /** Writes objects of job code that are like the rows before them. Returns false if `write` must take a copy. */
  writeUniform(rows: unknown, fidelity: Fidelity, work: Range): boolean {
    const segment = this.#segment;
    const { routing, bytesMax = OUTPUT_BYTES_MAX } = this.#options;
    if (this.#isClosed || routing !== undefined || !(segment?.file instanceof RowFile)) return false;
    const size = segment.file.addUniform(rows, fidelity, work, bytesMax - segment.unacknowledgedBytes);
    if (size === null) return false;
    this.#columns?.addKnown(Array.isArray(rows) ? rows.length : 1);
    segment.hasUnacknowledged = true;
    segment.unacknowledgedBytes += size;
    return true;
  }

  /** Points below the cursor are acknowledged, and so are their outputs. */
  acknowledged(cursor: Point): void {
    const segment = this.#segment;
    if (segment === null) return;
    if (segment.hasUnacknowledged) {
      segment.hasUnacknowledged = false;
      segment.unacknowledgedBytes = 0;
      segment.acknowledged = { end: cursor, mark: segment.file.mark() };
    }
    const isOld = performance.now() - segment.begunAt >= OUTPUT_SEAL_MS;
    if (isOld || segment.file.bytes >= OUTPUT_SEAL_BYTES) this.seal();
  }

  /** Sends the segment to the node, unless the current point has already emitted into it. */
  seal(): void {
    const segment = this.#segment;
    if (segment === null || segment.hasUnacknowledged || segment.acknowledged === null) return;
    const { start, file, acknowledged, timer } = segment;
    clearTimeout(timer);
    const { bytes: fileBytes } = file;
    const content = file.end(start);
    const bytes = content?.byteLength ?? fileBytes;
    this.#segment = null;
    this.#last += 1;
    this.#sealedEnd = acknowledged.end;
    this.#pending.set(this.#last, bytes);
    this.#pendingBytes += bytes;
    this.#options.progress.seal();
    this.#options.sealed({ segment: this.#last, start, end: acknowledged.end, ...(content !== null && { content }) });
    this.#options.progress.hold(null);
  }

  /**
   * Ends the last segment: discards the outputs of the current point if it is not acknowledged, and sends the others.
   */
  close(): void {
    this.#isClosed = true;
    const segment = this.#segment;
    if (segment?.hasUnacknowledged) this.#discardUnacknowledged(segment);
    this.seal();
  }

  /** Whether the last sealed segment has already told the node all reportable progress up to this cursor. */
  hasAnnounced(cursor: Point): boolean {
    return (this.#segment?.start ?? cursor) === this.#sealedEnd;
  }

  /** The node stored the segment. */
  stored(segment: number): void {
    this.#pendingBytes -= this.#pending.get(segment) ?? 0;
    this.#pending.delete(segment);
    this.wake();
  }

  get heldBytes(): number {
    return this.#segment?.file.bytes ?? 0;
  }

  get pendingCount(): number {
    return this.#pending.size;
  }

  /** Whether `emit` should wait before the next batch. */
  get isFull(): boolean {
    return this.#pendingBytes > OUTPUT_PENDING_BYTES_MAX;
  }

  /** Resolves when a segment was stored or the task must stop. */
  async waitForSpace(): Promise<void> {
    await new Promise<void>((resolve) => this.#wakeUps.push(resolve));
  }

  wake(): void {
    for (const wakeUp of this.#wakeUps.splice(0)) wakeUp();
  }

  #storedSchema(common: Schema): Schema {
    if (this.#schema !== null && common === this.#shape.schema) return this.#schema;
    return recordingValued(this.#options.routing === undefined ? common : withPartitionLast(common));
  }

  #writeRows(rows: PlainRows, work: EmittedPoints): void {
    if (rows.count === 0) return;
    if (this.#schema !== null) throw mixedWithArrow();
    const { routing } = this.#options;
    if (routing !== undefined) checkKeys(rows, routing);
    const bytes = this.#withPoint(rows.bytes);
    this.#columns ??= new ColumnNames();
    this.#columns.add(rows);
    this.#segment ??= this.#begin(work.since ?? work.start, null);
    const { file } = this.#segment;
    assert(file instanceof RowFile, 'batches and plain rows are not mixed');
    file.isExact = this.#options.keepsValues === true && rows.fidelity === 'result';
    try {
      file.add(rows, work);
    } catch (thrown) {
      // Discard an empty segment, since a file without rows has no columns.
      if (file.bytes === 0) this.#discardUnacknowledged(this.#segment);
      throw thrown;
    }
    this.#segment.hasUnacknowledged = true;
    this.#segment.unacknowledgedBytes = bytes;
  }

  /**
   * The size of the outputs of the current point after adding `added` bytes.
   * @throws PolarisError BLOB_TOO_LARGE
   */
  #withPoint(added: number): number {
    const bytes = (this.#segment?.unacknowledgedBytes ?? 0) + added;
    const { bytesMax = OUTPUT_BYTES_MAX } = this.#options;
    if (bytes <= bytesMax) return bytes;
    throw new PolarisError(
      'BLOB_TOO_LARGE',
      `one call of work(), or one task of a pipeline, may emit at most ${bytesMax} bytes`,
    );
  }

  /** @param schema null for plain rows */
  #begin(start: Point, schema: Schema | null): Segment {
    const path = segmentFile(this.#options.spool, this.#last + 1);
    const heldBytesMax = HELD_SEGMENT_BYTES_MAX - this.#pendingBytes;
    const { routing } = this.#options;
    const file =
      schema === null
        ? new RowFile(path, routing, heldBytesMax)
        : new BatchFile(path, schema, heldBytesMax, routing === undefined);
    this.#options.progress.hold(start);
    const timer = setTimeout(() => this.seal(), OUTPUT_SEAL_MS);
    timer.unref();
    return {
      start,
      file,
      begunAt: performance.now(),
      timer,
      acknowledged: null,
      hasUnacknowledged: false,
      unacknowledgedBytes: 0,
    };
  }

  #discardUnacknowledged(segment: Segment): void {
    segment.hasUnacknowledged = false;
    segment.unacknowledgedBytes = 0;
    if (segment.acknowledged !== null) return segment.file.rewind(segment.acknowledged.mark);
    clearTimeout(segment.timer);
    segment.file.discard();
    this.#segment = null;
    this.#options.progress.hold(null);
  }
}
