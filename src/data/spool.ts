/**
 * Spool files: request bodies that are not read once from start to end. Arrow files and Parquet have their index at the
 * end; CSV and JSON lines may have to be read again with other column types.
 *
 * The body is written to a temporary file, up to a limit. The file is not synced and is removed afterwards.
 */
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { PolarisError } from '../base/errors.ts';
import type { DiskUse } from '../base/system/disk-space.ts';
import { withRoom } from '../raft/store/disk-room.ts';
import { type ByteSource, type RangeRead, rangeReader, sizeOf } from './arrow/sources.ts';

export interface Spool extends AsyncDisposable {
  readonly bytes: number;
  readonly read: RangeRead;
}

const WRITE_BYTES = 1024 * 1024;
/**
 * Maximum pieces per write, which is the system's limit for `writev`. This also bounds memory if a client sends byte by
 * byte, since each piece then has far more overhead than content.
 */
const WRITE_PIECES = 1_024;

/** Fails if the path exists, so that a prepared symbolic link is never followed. */
export async function spool(source: ByteSource, path: string, bytesMax: number): Promise<Spool> {
  const file = await open(path, 'wx+', 0o600);
  const remove = async () => {
    await file.close();
    await unlink(path);
  };
  try {
    let bytes = 0;
    for await (const piece of source) {
      bytes += piece.byteLength;
      if (bytes > bytesMax) throw new PolarisError('BODY_TOO_LARGE', `The body has more than ${bytesMax} bytes.`);
      await writeAll(file, path, piece);
    }
    return { bytes, read: rangeReader(file), [Symbol.asyncDispose]: remove };
  } catch (error) {
    await remove();
    throw error;
  }
}

/** Pieces are held while a write is in progress, so that the reader need not wait for it. */
const HELD_BYTES_MAX = 4 * WRITE_BYTES;

interface CopyOptions {
  readonly stopsAtLimit?: boolean;
  /** Called with each piece that is written, once the reader has requested a later one. */
  readonly onUsed?: ((piece: Uint8Array) => void) | undefined;
}

/**
 * A source that is copied to a spool file while it is read, so that it can be read again. A source above the limit is
 * not kept, unless it `stopsAtLimit`: its first read then throws there, and it can be read one more time.
 */
export class CopiedSource implements AsyncDisposable {
  readonly #pieces: AsyncIterator<Uint8Array>;
  readonly #file: FileHandle;
  readonly #path: string;
  readonly #bytesMax: number;
  readonly #stopsAtLimit: boolean;
  readonly #onUsed: CopyOptions['onUsed'];
  #bytes = 0;
  #isKept = true;
  /** Pieces that are not written yet. A write of its own for each packet would take longer than reading CSV. */
  #held: Uint8Array[] = [];
  #heldBytes = 0;
  #writing: Promise<void> = Promise.resolve();
  #isWriting = false;

  private constructor(source: ByteSource, file: FileHandle, path: string, bytesMax: number, options: CopyOptions) {
    this.#pieces = source[Symbol.asyncIterator]();
    this.#file = file;
    this.#path = path;
    this.#bytesMax = bytesMax;
    this.#stopsAtLimit = options.stopsAtLimit ?? false;
    this.#onUsed = options.onUsed;
  }

  static async open(source: ByteSource, path: string, bytesMax: number, options: CopyOptions = {}) {
    return new CopiedSource(source, await open(path, 'wx+', 0o600), path, bytesMax, options);
  }

  get isStopped(): boolean {
    return this.#stopsAtLimit && this.#bytes > this.#bytesMax;
  }

  /** Reads the source for the first time. It stays open when the consumer stops early. */
  async *first(): ByteSource {
    for (let piece = await this.#next(); piece !== null; piece = await this.#next()) {
      if (this.isStopped) throw new PolarisError('BODY_TOO_LARGE', `The copy has more than ${this.#bytesMax} bytes.`);
      yield piece;
    }
  }

  /** Copies the rest of the source, and reads it from the start. Null if it is above the limit. */
  async again(): Promise<ByteSource | null> {
    while (this.#isKept && !this.isStopped && (await this.#next()) !== null);
    if (this.isStopped) return null;
    if (this.#isKept) await this.#write();
    await this.#writing;
    return this.#isKept ? rangeReader(this.#file)(0, this.#bytes) : null;
  }

  /** Reads a stopped source from the start: the copy, and then the rest. */
  async *last(): ByteSource {
    await this.#write();
    await this.#writing;
    yield* rangeReader(this.#file)(0, this.#bytes);
    await this.#file.truncate();
    for (let next = await this.#pieces.next(); next.done !== true; next = await this.#pieces.next()) yield next.value;
  }

  async #next(): Promise<Uint8Array | null> {
    const bytesMax = this.#isWriting ? HELD_BYTES_MAX : WRITE_BYTES;
    if (this.#heldBytes >= bytesMax || this.#held.length === WRITE_PIECES) await this.#write();
    const { done, value } = await this.#pieces.next();
    if (done === true) return null;
    this.#bytes += value.byteLength;
    if (this.#isKept && !this.#stopsAtLimit && this.#bytes > this.#bytesMax) {
      this.#isKept = false;
      [this.#held, this.#heldBytes] = [[], 0];
      await this.#writing;
      await this.#file.truncate();
    }
    if (!this.#isKept) return value;
    this.#held.push(value);
    this.#heldBytes += value.byteLength;
    return value;
  }

  /** Starts to write what is held, once the previous write has ended. */
  async #write(): Promise<void> {
    const pieces = this.#held;
    [this.#held, this.#heldBytes] = [[], 0];
    await this.#writing;
    this.#isWriting = true;
    this.#writing = withRoom(this.#path, sizeOf(pieces), () => writePieces(this.#file, pieces))
      .then(() => {
        for (const piece of pieces) this.#onUsed?.(piece);
      })
      .finally(() => {
        this.#isWriting = false;
      });
    // A failure surfaces when the promise is awaited before the next write.
    this.#writing.catch(() => {});
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#writing.catch(() => {});
    await this.#file.close();
    await unlink(this.#path);
    await this.#pieces.return?.();
  }
}

async function writePieces(file: FileHandle, pieces: readonly Uint8Array[]): Promise<void> {
  let { bytesWritten: left } = await file.writev(pieces);
  // A full disk can cause a short write. Writing the remainder then reports the error.
  for (const piece of pieces) {
    if (left < piece.byteLength) await writePiece(file, piece.subarray(left));
    left = Math.max(0, left - piece.byteLength);
  }
}

/**
 * Appends to the open file at `path`.
 * @throws PolarisError BLOB_STORE_FULL if the write would use the space reserved for the Raft log
 */
export function writeAll(file: FileHandle, path: string, piece: Uint8Array, use: DiskUse = 'data'): Promise<void> {
  return withRoom(path, piece.byteLength, () => writePiece(file, piece), use);
}

export async function writePiece(file: FileHandle, piece: Uint8Array): Promise<void> {
  let written = 0;
  while (written < piece.byteLength) written += (await file.write(piece, written)).bytesWritten;
}

/** Yields the same pieces, and reports the size of each before it does. */
export async function* reported(source: ByteSource, report?: (bytes: number) => void): ByteSource {
  for await (const piece of source) {
    report?.(piece.byteLength);
    yield piece;
  }
}
