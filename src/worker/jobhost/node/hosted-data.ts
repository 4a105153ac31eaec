/**
 * HostedData: the node's side of the batches of one task. It stores segments and checkpoints as replicated blobs, and
 * passes input to the thread (task-inputs.ts). A segment that becomes an inline output counts as stored at once.
 *
 * The reported cursor stays below every segment that is not stored yet, and each stored segment is reported with the
 * first cursor that covers it. A failed copy is retried as long as the task lives; a file that is not valid Arrow fails
 * the task.
 *
 * Invariants:
 * - Segments count as stored in order. Files are stored one after the other. Segments that came in messages are stored
 *   concurrently, so that they share a request and a sync.
 * - No output is reported twice.
 * - After `close` nothing is reported or answered, and the folder is removed, if there is one.
 */

import { setMaxListeners } from 'node:events';
import { rm } from 'node:fs/promises';
import { errorText, PolarisError } from '../../../base/errors.ts';
import { BLOB_PIECE_BYTES, ERROR_TEXT_MAX } from '../../../base/limits.ts';
import { headOf } from '../../../base/text/cut-text.ts';
import { rangeText } from '../../../base/text/range-text.ts';
import type { Point, Range } from '../../../base/types.ts';
import { withRetry } from '../../../data/blobs/blob-retry.ts';
import type { BlobRows, ExecutorHandler, TaskBlobs, TransferObserver } from '../../../protocol/interfaces/env.ts';
import type { TaskOrder } from '../../../protocol/wire/messages.ts';
import type { TransferKind } from '../../../protocol/wire/worker-troubles.ts';
import { findTable } from '../../../state/model/broadcast-tables.ts';
import type { StageCheckpoint, StampedOutput } from '../../../state/model/job-types.ts';
import { rangeWith, withoutRange } from '../../../state/model/overtaken.ts';
import { slicesOf } from '../../../state/streams/slices.ts';
import { pointsOfOrder } from '../../core/placed-leases.ts';
import {
  DATA_REQUEST,
  type DataAnswer,
  type DataRequest,
  type InputSource,
  type SealedSegment,
  type WrittenCheckpoint,
} from '../protocol/data-messages.ts';
import { checkpointFile, HELD_SEGMENT_BYTES_MAX, segmentFile } from '../protocol/spool-files.ts';
import type { TableCopies } from './table-copies.ts';
import { type LocatedRows, TaskInputs } from './task-inputs.ts';
import type { TransferWatch } from './transfer-watch.ts';

/**
 * A thread reads fewer bytes than this through the node. It would verify whole pieces for them, while the node has the
 * batch of the previous task in memory.
 */
export const LINKED_BYTES_MIN = BLOB_PIECE_BYTES;

interface HostedDataOptions {
  readonly order: TaskOrder;
  readonly spool: string;
  readonly blobs: TaskBlobs;
  readonly tableCopies: TableCopies;
  readonly transfers: TransferWatch;
  /** Whether a Master collects the outputs. Defaults to false. */
  readonly isForMaster?: boolean;
  /**
   * Sends a message to the thread of the task. With `canWait`, it may be delayed until the next message, such as the
   * commit.
   */
  readonly answer: (answer: DataAnswer, canWait?: boolean) => void;
  /** A segment ends at this point, so all points below it are acknowledged. */
  readonly sealed: (end: Point) => void;
  /** A segment was stored, so a higher cursor may be reportable or the task may end. */
  readonly stored: () => void;
  /** Returns null once the executor stops. */
  readonly handler: () => ExecutorHandler | null;
  /** Outputs cannot be stored, and a retry would not help. */
  readonly failed: (error: string) => void;
}

type Request<Kind> = Extract<DataRequest, { kind: Kind }>;
type Stored = ReturnType<TaskBlobs['storeFile']>;

interface Segment extends Omit<SealedSegment, 'content'> {
  /** The output is null until the segment is stored. */
  output: StampedOutput | null;
}

export class HostedData {
  readonly #options: HostedDataOptions;
  /** The inputs are null until the thread asks for rows. */
  #inputs: TaskInputs | null = null;
  readonly #closing = new AbortController();
  /** Sealed segments that are not reported yet. */
  #segments: Segment[] = [];
  #lastSegment = 0;
  /** Total size of the segments that came in messages and are not stored yet. */
  #heldBytes = 0;
  /** Where the last segment, or the last range that was bypassed, ends. */
  #end: Point;
  /** Points that were bypassed as overtaken, and have no late outcome yet. */
  #overtaken: readonly Range[] = [];
  /** A segment of overtaken points, held until their late outcome arrives. */
  #lateSegment: Segment | null = null;
  /** Stores segments and checkpoints one after the other; after a failure the remaining ones are skipped. */
  #storing: Promise<void> = Promise.resolve();
  #storingCount = 0;
  #failed = false;
  #committedCheckpoint: StageCheckpoint | null;
  /** The checkpoint that was reported, but is not known to be committed. */
  #reportedCheckpoint: StageCheckpoint | null = null;
  readonly #pendingReads = new Set<Promise<void>>();

  constructor(options: HostedDataOptions) {
    // Lift the listener limit, since each segment that waits for a retry listens to this signal.
    setMaxListeners(0, this.#closing.signal);
    this.#options = options;
    this.#end = options.order.cursor;
    this.#committedCheckpoint = options.order.checkpoint;
  }

  /** Whether files are still being stored. */
  get isStoring(): boolean {
    return this.#storingCount > 0 && !this.#failed;
  }

  /** A request from the thread of the task. Returns false when it is invalid. */
  receive(message: unknown): boolean {
    const { success, data: request } = DATA_REQUEST.safeParse(message);
    if (!success) return false;
    switch (request.kind) {
      case 'sealed':
        return this.#sealed(request);
      case 'bypassed':
        return this.#bypass(request);
      case 'late':
        return this.#settleLate(request);
      case 'checkpoint':
        this.#store(() => this.#storeCheckpoint(request));
        return true;
      case 'read':
        this.#inputs ??= new TaskInputs({
          ...this.#options,
          open: (source) => this.#open(source),
          locate: (source) => this.#locate(source),
        });
        this.#track(this.#inputs.read(request.reader, request.source, request.takesLink));
        return true;
      case 'close':
        if (this.#inputs !== null) this.#track(this.#inputs.close(request.reader));
        return true;
    }
  }

  /** The highest cursor that can be reported: below the first segment that is not stored. */
  reportableCursor(cursor: Point): Point {
    const pending = this.#segments.find(({ output }) => output === null);
    return pending === undefined ? cursor : Math.min(cursor, pending.start);
  }

  /** Removes and returns the outputs below a cursor, to be reported with it. */
  takeOutputs(cursor: Point): readonly StampedOutput[] {
    const taken: StampedOutput[] = [];
    this.#segments = this.#segments.filter(({ end, output }) => {
      if (output === null || end > cursor) return true;
      taken.push(output);
      return false;
    });
    return taken;
  }

  /** The checkpoint after this stage, or a later one, is committed. */
  checkpointed(stage: number): void {
    if (this.#reportedCheckpoint === null || stage < this.#reportedCheckpoint.stage) return;
    this.#committedCheckpoint = this.#reportedCheckpoint;
    this.#reportedCheckpoint = null;
    this.#options.answer({ kind: 'checkpointed', stage });
  }

  /** Removes the files of the attempt, which has ended. */
  close(): void {
    this.#closing.abort();
    const settled = Promise.allSettled([this.#inputs?.end(), this.#storing, ...this.#pendingReads]);
    // Files that cannot be removed are removed at the next start.
    void settled.then(() => rm(this.#options.spool, { recursive: true, force: true })).catch(() => {});
  }

  #sealed({ segment, start, end, content }: SealedSegment): boolean {
    const isLate = rangeWith(this.#overtaken, { start, end }) !== undefined;
    if (segment !== this.#lastSegment + 1 || end <= start || this.#lateSegment !== null) return false;
    if (!isLate && (start < this.#end || end > this.#options.order.end)) return false;
    if (this.#heldBytes + (content?.byteLength ?? 0) > HELD_SEGMENT_BYTES_MAX) return false;
    this.#lastSegment = segment;
    this.#end = Math.max(this.#end, end);
    const sealed: Segment = { segment, start, end, output: null };
    if (isLate) this.#lateSegment = sealed;
    else this.#segments.push(sealed);
    const storing = content === undefined ? null : this.#storeContent(content);
    // Avoid an unhandled rejection: the promise is awaited later, or never if an earlier store fails.
    storing?.catch(() => {});
    this.#store(() => this.#storeSegment(sealed, storing));
    this.#options.sealed(end);
    return true;
  }

  #bypass({ start, end, how, error, hadNoEffect, isOvertaken }: Request<'bypassed'>): boolean {
    const { order, handler } = this.#options;
    if (start < this.#end || end <= start || end > order.end) return false;
    if ((hadNoEffect || isOvertaken) && !order.mayOvertake) return false;
    this.#end = end;
    if (isOvertaken) this.#overtaken = [...this.#overtaken, { start, end }];
    const marks = { ...(hadNoEffect && { hadNoEffect }), ...(isOvertaken && { isOvertaken }) };
    handler()?.bypass(order.epoch, { start, end, how, error: headOf(error, ERROR_TEXT_MAX), ...marks });
    return true;
  }

  #settleLate({ start, end, how, error, hadNoEffect, isRepeated }: Request<'late'>): boolean {
    const [range, segment] = [{ start, end }, this.#lateSegment];
    if (end <= start || rangeWith(this.#overtaken, range) === undefined) return false;
    if (segment !== null && (how !== 'done' || rangeWith([range], segment) === undefined)) return false;
    this.#overtaken = withoutRange(this.#overtaken, range) ?? [];
    this.#lateSegment = null;
    const marks = { ...(hadNoEffect && { hadNoEffect }), ...(isRepeated && { isRepeated }) };
    // The segment is stored first, and if that fails, the points get no outcome.
    this.#store(async () => {
      const stored = segment?.output && { output: segment.output };
      const { order, handler } = this.#options;
      handler()?.settleLate(order.epoch, { ...range, how, error: headOf(error, ERROR_TEXT_MAX), ...marks, ...stored });
    });
    return true;
  }

  #store(store: () => Promise<void>): void {
    this.#storingCount += 1;
    this.#storing = this.#storing.then(async () => {
      try {
        if (!this.#failed && !this.#closing.signal.aborted) await store();
      } catch (thrown) {
        if (!this.#closing.signal.aborted) this.#fail(errorText(thrown));
      }
      this.#storingCount -= 1;
      if (!this.#closing.signal.aborted) this.#options.stored();
    });
  }

  #fail(error: string): void {
    this.#failed = true;
    this.#options.failed(error);
  }

  async #storeSegment(sealed: Segment, storing: Stored | null): Promise<void> {
    const { segment, start, end } = sealed;
    const { spool, isForMaster } = this.#options;
    const stored = await (storing ?? this.#storeFile(segmentFile(spool, segment), 'store outputs', isForMaster));
    sealed.output = { start, end, ...stored };
    // The answer is urgent only for a file, since only files make a thread wait for space.
    this.#options.answer({ kind: 'stored', segment }, storing !== null);
  }

  async #storeCheckpoint({ number, stage, fingerprint }: WrittenCheckpoint): Promise<void> {
    const { handle, stamp } = await this.#storeFile(checkpointFile(this.#options.spool, number), 'store a checkpoint');
    this.#reportedCheckpoint = { stage, fingerprint, handle };
    const { order, handler } = this.#options;
    handler()?.checkpoint(order.epoch, { stage, fingerprint, handle, stamp });
  }

  async #storeContent(content: Uint8Array): Stored {
    const { signal } = this.#closing;
    this.#heldBytes += content.byteLength;
    const { blobs, isForMaster } = this.#options;
    const stored = await (blobs.inline?.(content) ??
      this.#retry('store outputs', (sent) => blobs.storeBytes(content, isForMaster, sent)));
    signal.throwIfAborted();
    this.#heldBytes -= content.byteLength;
    return stored;
  }

  async #storeFile(path: string, kind: TransferKind, isForMaster = false): Stored {
    const { signal } = this.#closing;
    return this.#retry(kind, async (sent) => {
      const stored = await this.#options.blobs.storeFile(path, signal, isForMaster, sent);
      signal.throwIfAborted();
      await rm(path, { force: true });
      return stored;
    });
  }

  #retry(kind: TransferKind, store: (sent: TransferObserver['sent']) => Stored): Stored {
    const observer = this.#observe(kind);
    return withRetry(this.#closing.signal, () => store(observer.sent), observer);
  }

  #observe(kind: TransferKind): TransferObserver {
    const { transfers, order } = this.#options;
    // An attempt may outlast its task by the timeout of a connection.
    return transfers.observe(kind, () => (this.#closing.signal.aborted ? [] : [order.job]));
  }

  #track(read: Promise<void>): void {
    this.#pendingReads.add(read);
    void read.finally(() => this.#pendingReads.delete(read)).catch(() => {});
  }

  #open(source: InputSource): AsyncIterable<Uint8Array> {
    const { blobs, order } = this.#options;
    const { signal } = this.#closing;
    if (source.of === 'table') {
      const { handle } = findTable(order.tables, source.name);
      if (handle === null) throw new PolarisError('BAD_OPTION', 'an empty table has no bytes to read');
      return this.#options.tableCopies.read(handle, order.job, signal);
    }
    if (source.of === 'checkpoint') {
      if (this.#committedCheckpoint === null)
        throw new PolarisError('BAD_OPTION', 'the task has no checkpoint to read');
      const { handle } = this.#committedCheckpoint;
      return blobs.rows([{ handle, start: 0, end: handle.rows }], signal, () => this.#observe('fetch a checkpoint'));
    }
    const { start, end } = pointsOfOrder(order);
    const parts = partsOf(order, source);
    if (parts.length === 0 || source.start < start || source.end > end || source.start > source.end) {
      throw new PolarisError('BAD_OPTION', `the task has no input rows ${rangeText(source.start, source.end)}`);
    }
    return blobs.rows(parts, signal, () => this.#observe('fetch input rows'));
  }

  /** @param source has passed the checks of `#open` */
  async #locate(source: InputSource): Promise<LocatedRows | null> {
    const [part, ...others] = this.#partsOf(source);
    if (part === undefined || others.length > 0) return null;
    const { handle, start, end, columns = [] } = part;
    const isLarge = handle.bytes * (end - start) >= LINKED_BYTES_MIN * handle.rows;
    if (!isLarge || start === end || end > handle.rows || columns.length > 0) return null;
    const path = await this.#options.blobs.locate?.(handle);
    return path == null ? null : { path, handle, start, end };
  }

  #partsOf(source: InputSource): readonly BlobRows[] {
    const { order } = this.#options;
    if (source.of === 'input') return partsOf(order, source);
    const handle =
      source.of === 'table' ? findTable(order.tables, source.name).handle : this.#committedCheckpoint?.handle;
    return handle == null ? [] : [{ handle, start: 0, end: handle.rows }];
  }
}

/** Where the input rows of these points are: in one blob, or in those of a stream. */
function partsOf({ input, slices, columns }: TaskOrder, { start, end }: Range): readonly BlobRows[] {
  if (input !== null) return [{ handle: input, start, end }];
  return slicesOf(slices ?? [], { start, end }).map(({ handle, offset, ...rows }) => {
    return { handle, start: offset, end: offset + rows.end - rows.start, columns };
  });
}
