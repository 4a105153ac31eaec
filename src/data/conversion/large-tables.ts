/**
 * Decides which conversions leave the thread that drives Raft. A small table stays, since a thread takes longer to start than
 * the table to convert.
 *
 * The size of an upload says little: it may be unknown, and a few kilobytes of Parquet can have millions of rows. So each
 * upload begins here, and starts over in a thread once it has proved to be large.
 *
 * Invariant: bytes, warnings and errors do not depend on the thread.
 */
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { assert, must } from '../../base/assert.ts';
import { KIB, MIB } from '../../base/units.ts';
import { writeArrowStream } from '../arrow/arrow-stream.ts';
import { type BatchSource, type ByteSource, bytesOf, sourceOf } from '../arrow/sources.ts';
import { type Format, type FormatName, formatOf } from '../formats.ts';
import { missingKeys } from '../text/json-reader.ts';
import { ConversionThread } from './conversion-thread.ts';
import { type ConvertedTable, convertUpload, type Upload } from './read-body.ts';

/** A conversion is large if it reads and writes more than this together, which takes about as long as the start of a thread. */
export const LARGE_CONVERSION_BYTES = 16 * MIB;
/** A piece that is kept for the second start takes this much memory, however few bytes it has. */
const PIECE_BYTES_MIN = 1 * KIB;

export interface UploadWatch {
  readonly signal?: AbortSignal | undefined;
  /** This is called whenever the conversion advances, with the rows so far. */
  readonly onProgress?: ((rows: number) => void) | undefined;
}

type Store = (file: ByteSource) => Promise<void>;

/** Arrow is only checked and copied, and the way through a thread would copy it twice more. */
function isConverted(format: FormatName): boolean {
  return format !== 'arrow' && format !== 'arrow-file';
}

/** As `convertUpload`, but `store` may be called up to three times. @throws also the reason of the signal */
export async function readUpload(
  upload: Upload,
  body: ByteSource,
  store: Store,
  watch: UploadWatch = {},
): Promise<ConvertedTable> {
  const kept = new KeptStart(body, isConverted(formatOf(upload.headers['content-type']).name));
  let workBytes = 0;
  let thread = null as ConversionThread | null;
  const onWork = (bytes: number, rows: number): void => {
    watch.signal?.throwIfAborted();
    watch.onProgress?.(rows);
    workBytes += Math.max(bytes, PIECE_BYTES_MIN);
    if (workBytes > LARGE_CONVERSION_BYTES && kept.isKeeping) {
      thread = ConversionThread.start({ kind: 'read', upload: { ...upload, spoolName: `${upload.spoolName}-t` } });
      if (thread === null) kept.forget();
      else kept.leaveFirst();
    }
    if (thread !== null) throw new Error('the conversion moves to a thread');
  };
  try {
    const table = await convertUpload(upload, kept.first(), store, onWork);
    if (thread === null) return table;
  } catch (thrown) {
    // Readers and stores may wrap the error of `onWork`.
    if (thread === null) throw thrown;
  } finally {
    // A reader that reads ahead must not start a thread later.
    if (thread === null) kept.forget();
  }
  const abort = (): void => thread?.fail(watch.signal?.reason);
  watch.signal?.addEventListener('abort', abort);
  try {
    watch.signal?.throwIfAborted();
    thread.feed(kept.again());
    return await storeFrom(thread, store, watch);
  } finally {
    watch.signal?.removeEventListener('abort', abort);
    await thread.end();
    await removeSpools(upload);
  }
}

async function storeFrom(thread: ConversionThread, store: Store, { onProgress }: UploadWatch): Promise<ConvertedTable> {
  let isDropped = false;
  async function* file(): ByteSource {
    for (let message = await thread.receive(); message.kind !== 'file-ended'; message = await thread.receive()) {
      if (message.kind === 'piece') yield message.piece;
      else if (message.kind === 'progress') onProgress?.(message.rows);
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

/** A thread that has crashed or was terminated leaves its spool files behind. */
async function removeSpools({ spoolDir, spoolName }: Upload): Promise<void> {
  for (const name of await readdir(spoolDir).catch(() => [])) {
    if (name.startsWith(spoolName)) await rm(join(spoolDir, name), { force: true });
  }
}

/** A source whose first pieces are kept, so that a second reader can take over from the start. */
class KeptStart {
  readonly #pieces: AsyncIterator<Uint8Array>;
  /** These are promises, since a first reader that reads ahead may still wait for a piece when it is left. */
  #kept: Promise<IteratorResult<Uint8Array>>[] | null;
  #isLeft = false;

  constructor(source: ByteSource, isKeeping: boolean) {
    this.#pieces = source[Symbol.asyncIterator]();
    this.#kept = isKeeping ? [] : null;
  }

  get isKeeping(): boolean {
    return this.#kept !== null && !this.#isLeft;
  }

  forget(): void {
    this.#kept = null;
  }

  leaveFirst(): void {
    this.#isLeft = true;
  }

  async *first(): ByteSource {
    try {
      while (!this.#isLeft) {
        const next = this.#pieces.next();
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
        const { done, value } = await (kept.shift() ?? this.#pieces.next());
        if (done === true) return;
        yield value;
      }
    } finally {
      await this.#pieces.return?.();
    }
  }
}

/** Writes a table whose stored size is known to be at least `storedBytes`. It must not wait for new rows, since it holds a thread. */
export async function* writeTable({ name, write }: Format, batches: BatchSource, storedBytes: number): ByteSource {
  const isLarge = isConverted(name) && 2 * storedBytes > LARGE_CONVERSION_BYTES;
  const thread = isLarge ? ConversionThread.start({ kind: 'write', format: name }) : null;
  if (thread === null) return yield* must(write, 'the format can be written')(batches);
  async function* streams(): ByteSource {
    for await (const batch of batches) yield await bytesOf(writeArrowStream(sourceOf(batch)));
  }
  try {
    thread.feed(streams());
    for (let message = await thread.receive(); message.kind === 'piece'; message = await thread.receive())
      yield message.piece;
  } finally {
    await thread.end();
  }
}

/** As `missingKeys`, for a large file. */
export async function missingKeysInThread(source: ByteSource): Promise<Map<string, boolean>> {
  const thread = ConversionThread.start({ kind: 'missing-keys' });
  if (thread === null) return missingKeys(source);
  try {
    thread.feed(source);
    const message = await thread.receive();
    assert(message.kind === 'missing-keys', 'the outcome is that of the task');
    return message.keys;
  } finally {
    await thread.end();
  }
}
