/**
 * TaskInputs: gives a task its input, tables and checkpoints.
 *
 * If this node has the rows in a file, the thread gets a link to it, and reads and verifies them itself. Other rows are
 * written into files, one piece per request. A small input is sent in the answer, since a file would cost more than the
 * rest of its task.
 *
 * Invariant: a reader has at most two pieces on the disk, the one being read and the next.
 */
import { link, mkdir, open, rm } from 'node:fs/promises';
import { errorText, PolarisError } from '../../../base/errors.ts';
import { KIB, MIB } from '../../../base/units.ts';
import { readHead } from '../../../data/blobs/small/head.ts';
import { writeAll } from '../../../data/spool.ts';
import type { BlobRows } from '../../../protocol/interfaces/env.ts';
import { BROADCAST_TABLES_MAX } from '../../../state/model/broadcast-tables.ts';
import type { DataAnswer, InputSource } from '../protocol/data-messages.ts';
import { linkFile, pieceFile } from '../protocol/spool-files.ts';

/** Size of a piece. */
const INPUT_PIECE_BYTES = 4 * MIB;
/**
 * A source up to this size is sent in the answer. Deadlines and releases share that channel, and must not wait behind
 * it.
 */
export const SENT_BYTES_MAX = 16 * KIB;
/** Open readers per task: enough for a few iterations over its input, and a checkpoint. */
export const READERS_MAX = 8;

interface Reader {
  readonly source: AsyncIterator<Uint8Array>;
  readonly isTable: boolean;
  /** The bytes that remain to be written to piece files. Null before the first file. */
  unwritten: AsyncIterator<Uint8Array> | null;
  piece: number;
  isLinked: boolean;
  /** This settles when the requested piece or link is made. It is null between requests. */
  writing: Promise<unknown> | null;
}

export interface LocatedRows extends Pick<BlobRows, 'handle' | 'start' | 'end'> {
  readonly path: string;
}

interface TaskInputsOptions {
  readonly spool: string;
  /** Opens an Arrow stream. The stream may reuse the memory of a chunk once the next one is requested. */
  readonly open: (source: InputSource) => AsyncIterable<Uint8Array>;
  /** Returns the source as rows of a file of this node, or null if the thread should not read it itself. */
  readonly locate?: (source: InputSource) => Promise<LocatedRows | null>;
  readonly answer: (answer: DataAnswer) => void;
}

export class TaskInputs {
  readonly #options: TaskInputsOptions;
  readonly #readers = new Map<number, Reader>();
  #isClosed = false;

  constructor(options: TaskInputsOptions) {
    this.#options = options;
  }

  /** Makes a link or the next piece and announces it, or the error. Never rejects. */
  async read(number: number, source: InputSource, takesLink = false): Promise<void> {
    try {
      const reader = this.#readers.get(number) ?? this.#begin(number, source);
      // A second request before the answer is ignored.
      if (reader.writing !== null) return;
      const writing = this.#next(number, reader, takesLink ? source : null);
      reader.writing = writing;
      const answer = await writing;
      reader.writing = null;
      if (!this.#isClosed) this.#options.answer(answer);
    } catch (thrown) {
      const code = thrown instanceof PolarisError ? thrown.code : 'BLOB_STORE_FAILED';
      const detail = thrown instanceof PolarisError ? thrown.detail : errorText(thrown);
      if (!this.#isClosed) this.#options.answer({ kind: 'unreadable', reader: number, code, detail });
    }
  }

  async close(number: number): Promise<void> {
    const reader = this.#readers.get(number);
    if (reader === undefined) return;
    this.#readers.delete(number);
    // Wait for the write first, since closing the source releases the memory that is being written.
    await reader.writing?.catch(() => {});
    await reader.source.return?.().catch(() => {});
    if (reader.isLinked) await rm(linkFile(this.#options.spool, number), { force: true });
    // Remove the last piece, which the thread may not have read.
    if (reader.unwritten !== null) await rm(pieceFile(this.#options.spool, number, reader.piece), { force: true });
  }

  /** The task ended: closes all readers. */
  async end(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#readers.keys()].map((number) => this.close(number)));
  }

  #begin(number: number, source: InputSource): Reader {
    // Tables have their own limit, so that a task can read all of them at once.
    const isTable = source.of === 'table';
    const alike = [...this.#readers.values()].filter((reader) => reader.isTable === isTable);
    if (alike.length === (isTable ? BROADCAST_TABLES_MAX : READERS_MAX)) {
      throw new PolarisError(
        'BAD_OPTION',
        `a task may have ${READERS_MAX} open iterations over its rows: end some of them`,
      );
    }
    const bytes = this.#options.open(source)[Symbol.asyncIterator]();
    const reader = { source: bytes, isTable, unwritten: null, piece: 0, isLinked: false, writing: null };
    this.#readers.set(number, reader);
    return reader;
  }

  async #next(number: number, reader: Reader, toLink: InputSource | null): Promise<DataAnswer> {
    const located = toLink && (await this.#options.locate?.(toLink));
    if (located && (await this.#link(number, located.path))) {
      reader.isLinked = true;
      const { handle, start, end } = located;
      return { kind: 'linked', reader: number, handle, start, end };
    }
    const piece = await this.#nextPiece(number, reader);
    return { kind: 'piece', reader: number, piece: reader.piece, ...piece };
  }

  /** Returns false if the copy has been renamed, or the file system has no hard links. */
  async #link(number: number, path: string): Promise<boolean> {
    await mkdir(this.#options.spool, { recursive: true, mode: 0o700 });
    return link(path, linkFile(this.#options.spool, number)).then(
      () => true,
      () => false,
    );
  }

  async #nextPiece(number: number, reader: Reader): Promise<{ isLast: boolean; content?: Uint8Array }> {
    const path = pieceFile(this.#options.spool, number, ++reader.piece);
    if (reader.unwritten === null) {
      const { content, whole } = await readHead({ [Symbol.asyncIterator]: () => reader.source }, SENT_BYTES_MAX);
      if (content !== null) return { isLast: true, content };
      reader.unwritten = whole[Symbol.asyncIterator]();
    }
    return { isLast: await this.#write(path, reader.unwritten) };
  }

  /** Returns whether it was the last piece. */
  async #write(path: string, bytes: AsyncIterator<Uint8Array>): Promise<boolean> {
    await mkdir(this.#options.spool, { recursive: true, mode: 0o700 });
    await using file = await open(path, 'wx', 0o600);
    for (let written = 0; written < INPUT_PIECE_BYTES; ) {
      const { value, done } = await bytes.next();
      if (done === true) return true;
      await writeAll(file, path, value, 'input');
      written += value.byteLength;
    }
    return false;
  }
}
