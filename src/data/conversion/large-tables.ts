/**
 * Decides which conversions move off the thread that drives Raft. Small tables do not, since converting them is faster
 * than starting a thread.
 *
 * The size of an upload may be unknown, and a few kilobytes of Parquet can hold millions of rows. So unless its sender
 * announces a large body, an upload or append begins on the main thread, and restarts in a worker thread once it proves
 * to be large or to have a long line.
 *
 * Invariant: bytes, warnings and errors do not depend on the thread.
 */

import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { RecordBatch } from 'apache-arrow';
import { must } from '../../base/assert.ts';
import { KIB } from '../../base/units.ts';
import { readArrowStream, streamParts } from '../arrow/arrow-stream.ts';
import { batchBytes } from '../arrow/batch-cutter.ts';
import { type BatchSource, type ByteSource, resumed } from '../arrow/sources.ts';
import { type Format, type FormatName, formatOf } from '../formats.ts';
import { takingTurns } from '../taking-turns.ts';
import { ConversionThread, LARGE_BODY_BYTES } from './conversion-thread.ts';
import type { ReadTask } from './messages.ts';
import {
  type AppendedBody,
  type AppendNotes,
  type ConvertedTable,
  convertAppend,
  convertUpload,
  type OnWork,
  type Upload,
} from './read-body.ts';
import { isSlowArrow } from './slow-arrow.ts';
import { writeSections } from './text-sections.ts';

/**
 * A conversion is large if it reads and writes more than this together, which takes about as long as the start of a
 * thread.
 */
export const LARGE_CONVERSION_BYTES = 2 * LARGE_BODY_BYTES;
/** Minimum size that a piece counts as. Retaining it for the restart takes this much memory, however short it is. */
const PIECE_BYTES_MIN = 1 * KIB;
/**
 * Once this much of an upload is converted, the rest is measured before the conversion continues. Errors in the header
 * and the first rows are thus reported without waiting for more of the body.
 */
const MEASURE_AFTER_BYTES = 128 * KIB;

interface UploadWatch {
  /** The size that the sender has announced, or 0. It may be wrong. */
  readonly bodyBytes?: number;
  readonly signal?: AbortSignal | undefined;
  /** This is called whenever the conversion advances, with the rows so far. */
  readonly onProgress?: ((rows: number) => void) | undefined;
}

type Store = (file: ByteSource) => Promise<void>;

function isConverted(format: FormatName): boolean {
  return format !== 'arrow' && format !== 'arrow-file';
}

/**
 * Like `convertUpload`, but `store` may be called up to three times. Its chunks are lent.
 * @throws the errors of `convertUpload`, and the signal's abort reason
 */
export async function readUpload(
  upload: Upload,
  body: ByteSource,
  store: Store,
  watch: UploadWatch = {},
): Promise<ConvertedTable> {
  const { name } = formatOf(upload.headers['content-type']);
  const kept = new KeptStart(body);
  const isSlow = !isConverted(name) && (await isSlowArrow(kept.peek()));
  if (!isConverted(name) && !isSlow) kept.forget();
  const convert: Convert<ConvertedTable> = async (onWork) => {
    if (isConverted(name) && (watch.bodyBytes ?? 0) > LARGE_BODY_BYTES) onWork(Number.POSITIVE_INFINITY, 0);
    return convertUpload(upload, isConverted(name) ? measured(kept, onWork) : kept.first(), store, (bytes, rows) =>
      onWork(isSlow ? Number.POSITIVE_INFINITY : bytes, rows),
    );
  };
  return readAnywhere({ kind: 'read', upload }, kept, convert, store, watch);
}

/**
 * Yields the body, and reports a large one early. Otherwise the main thread would convert megabytes, and V8 would
 * compile the reader for it, only for a thread to repeat both.
 */
async function* measured(kept: KeptStart, onWork: OnWork): ByteSource {
  let bytes = 0;
  for await (const piece of kept.first()) {
    yield piece;
    if (bytes >= MEASURE_AFTER_BYTES) continue;
    bytes += piece.byteLength;
    if (bytes >= MEASURE_AFTER_BYTES && (await hasMore(kept, LARGE_BODY_BYTES - bytes)))
      onWork(Number.POSITIVE_INFINITY, 0);
  }
}

/** Reads ahead, and returns true if the rest of the body has more than this many bytes. */
async function hasMore(kept: KeptStart, bytes: number): Promise<boolean> {
  let left = bytes;
  try {
    for await (const piece of kept.peek()) {
      left -= Math.max(piece.byteLength, PIECE_BYTES_MIN);
      if (left < 0) return true;
    }
  } catch {
    // The reader gets the same error after the pieces before it.
  }
  return false;
}

/** Like `convertAppend`, but `store` may be called up to three times. Its batches fail in each call but the last. */
export function readAppend(
  upload: AppendedBody,
  body: ByteSource,
  store: (batches: BatchSource) => Promise<void>,
): Promise<AppendNotes> {
  const kept = new KeptStart(body);
  if (!isConverted(formatOf(upload.mediaType).name)) kept.forget();
  const convert: Convert<AppendNotes> = (onWork) => {
    // `store` commits the rows after the last batch. A reader that reads ahead must not move the conversion from then
    // on, or the rows would be appended twice.
    async function* settled(batches: BatchSource): BatchSource {
      yield* batches;
      onWork(0, 0);
      kept.forget();
    }
    return convertAppend(upload, kept.first(), (batches) => store(settled(batches)), onWork);
  };
  return readAnywhere({ kind: 'append', upload }, kept, convert, (stream) => store(readArrowStream(stream)), {});
}

/** Does on the main thread what a task does in a conversion thread. */
type Convert<T> = (onWork: OnWork) => Promise<T>;

/** @param store receives the files of the thread, if the conversion moves to one */
async function readAnywhere<T extends ConvertedTable | AppendNotes>(
  task: ReadTask,
  kept: KeptStart,
  convert: Convert<T>,
  store: Store,
  watch: UploadWatch,
): Promise<T> {
  const { upload } = task;
  let workBytes = 0;
  let thread = null as ConversionThread | null;
  const onWork: OnWork = (bytes, rows) => {
    watch.signal?.throwIfAborted();
    watch.onProgress?.(rows);
    workBytes += Math.max(bytes, PIECE_BYTES_MIN);
    if (workBytes > LARGE_CONVERSION_BYTES && kept.isKeeping) {
      thread = new ConversionThread({ ...task, upload: { ...upload, spoolName: `${upload.spoolName}-t` } } as ReadTask);
      kept.leaveFirst();
    }
    if (thread !== null) throw new Error('the conversion moves to a thread');
  };
  try {
    const table = await convert(onWork);
    if (thread === null) return table;
  } catch (thrown) {
    // Readers and stores may wrap the error of `onWork`.
    if (thread === null) throw thrown;
  } finally {
    // A reader that reads ahead must not start a thread later.
    if (thread === null) await kept.close();
  }
  const abort = (): void => thread?.fail(watch.signal?.reason);
  watch.signal?.addEventListener('abort', abort);
  try {
    watch.signal?.throwIfAborted();
    thread.feedBody(kept.again());
    return (await storeFrom(thread, store, watch, task.kind === 'read')) as T;
  } finally {
    watch.signal?.removeEventListener('abort', abort);
    await thread.end();
    await removeSpools(upload);
  }
}

async function storeFrom(
  thread: ConversionThread,
  store: Store,
  { onProgress }: UploadWatch,
  lends: boolean,
): Promise<ConvertedTable | AppendNotes> {
  let isDropped = false;
  async function* file(): ByteSource {
    for (let message = await thread.receive(); message.kind !== 'file-ended'; message = await thread.receive()) {
      if (message.kind === 'piece') {
        yield message.piece;
        if (lends) thread.giveBack(message.piece);
      } else if (message.kind === 'progress') onProgress?.(message.rows);
      else {
        isDropped = true;
        throw new Error('the thread has dropped the file');
      }
    }
  }
  for (;;) {
    const message = await thread.receive();
    if (message.kind === 'read') return message.table;
    if (message.kind === 'progress') onProgress?.(message.rows);
    if (message.kind !== 'file-begun') continue;
    isDropped = false;
    // After a dropped file, the thread sends its error or another file.
    await store(file()).catch((thrown: unknown) => (isDropped ? undefined : Promise.reject(thrown)));
  }
}

/** Removes the spool files that a crashed or terminated thread leaves behind. */
async function removeSpools({ spoolDir, spoolName }: ReadTask['upload']): Promise<void> {
  for (const name of await readdir(spoolDir).catch(() => [])) {
    if (name.startsWith(spoolName)) await rm(join(spoolDir, name), { force: true });
  }
}

/** A source whose first pieces are kept, so that a second reader can take over from the start. */
class KeptStart {
  readonly #pieces: AsyncIterator<Uint8Array>;
  /** The pieces read so far. They are promises, since the first reader may have a read pending when it is abandoned. */
  #kept: Promise<IteratorResult<Uint8Array>>[] | null = [];
  /** Pieces that `peek` has fetched and no reader has consumed yet. */
  readonly #peeked: Promise<IteratorResult<Uint8Array>>[] = [];
  #isLeft = false;

  constructor(source: ByteSource) {
    this.#pieces = source[Symbol.asyncIterator]();
  }

  get isKeeping(): boolean {
    return this.#kept !== null && !this.#isLeft;
  }

  forget(): void {
    this.#kept = null;
  }

  /** Drops the kept pieces, and closes the source if a reader failed before it consumed the peeked ones. */
  async close(): Promise<void> {
    this.forget();
    if (this.#peeked.length > 0) await this.#pieces.return?.();
  }

  leaveFirst(): void {
    this.#isLeft = true;
  }

  /** Reads ahead without consuming. Later readers get the same pieces, and any error of the source. */
  async *peek(): ByteSource {
    for (;;) {
      const next = this.#pieces.next();
      this.#peeked.push(next);
      const { done, value } = await next;
      if (done === true) return;
      yield value;
    }
  }

  #next(): Promise<IteratorResult<Uint8Array>> {
    return this.#peeked.shift() ?? this.#pieces.next();
  }

  async *first(): ByteSource {
    try {
      while (!this.#isLeft) {
        const next = this.#next();
        this.#kept?.push(next);
        const { done, value } = await next;
        if (done === true) return;
        yield value;
      }
      throw new Error('another reader has taken over');
    } finally {
      if (!this.#isLeft) await this.#pieces.return?.();
    }
  }

  async *again(): ByteSource {
    const kept = must(this.#kept, 'the start is kept');
    try {
      for (;;) {
        const { done, value } = await (kept.shift() ?? this.#next());
        if (done === true) return;
        yield value;
      }
    } finally {
      await this.#pieces.return?.();
    }
  }
}

function isLargeOutput(format: FormatName, storedBytes: number): boolean {
  return isConverted(format) && 2 * storedBytes > LARGE_CONVERSION_BYTES;
}

/** Whether a table of this stored size is for `writeSections`. */
export function hasSections({ name, writeSection }: Format, storedBytes: number): boolean {
  return writeSection !== undefined && isLargeOutput(name, storedBytes);
}

/**
 * Writes a table whose stored size is known to be at least `storedBytes`.
 * @param lends whether a chunk is needed only until the next one is requested
 */
export async function* writeTable(format: Format, source: BatchSource, storedBytes: number, lends = false): ByteSource {
  if (hasSections(format, storedBytes)) return yield* writeSections(format, source, storedBytes, lends);
  const { name, mediaTypes, write } = format;
  const isLarge = (bytes: number): boolean => isLargeOutput(name, bytes);
  const { bytes, batches } =
    name === 'parquet' && !isLarge(storedBytes)
      ? await firstRowGroup(source, isLarge)
      : { bytes: storedBytes, batches: source };
  if (!isLarge(bytes)) return yield* takingTurns(must(write, 'the format can be written')(batches));
  const thread = new ConversionThread({ kind: 'write', mediaType: mediaTypes[0]! });
  async function* streams(): AsyncGenerator<Uint8Array[]> {
    for await (const batch of batches) yield streamParts(batch);
  }
  try {
    thread.feed(streams());
    for (let message = await thread.receive(); message.kind === 'piece'; message = await thread.receive()) {
      yield message.piece;
      if (lends) thread.giveBack(message.piece);
    }
  } finally {
    await thread.end();
  }
}

/**
 * Buffers up to one row group to measure a table of unknown size. This adds no latency, since Parquet is written in
 * whole row groups.
 */
async function firstRowGroup(
  source: BatchSource,
  isLarge: (bytes: number) => boolean,
): Promise<{ readonly bytes: number; readonly batches: BatchSource }> {
  const { PARQUET_GROUP_ROWS } = await import('../parquet/parquet-writer.ts');
  const rest = source[Symbol.asyncIterator]();
  const first: RecordBatch[] = [];
  let [rows, bytes] = [0, 0];
  while (rows < PARQUET_GROUP_ROWS && !isLarge(bytes)) {
    const { done, value } = await rest.next();
    if (done === true) break;
    // Drop the empty batches that a followed result yields as heartbeats.
    if (value.numRows > 0 || first.length === 0) first.push(value);
    [rows, bytes] = [rows + value.numRows, bytes + batchBytes(value)];
  }
  return { bytes, batches: resumed(first, rest) };
}
