/**
 * InputReader: reads input and checkpoints from the node, piece by piece.
 *
 * The next piece is requested while the current one is read, so a reader needs two pieces of disk and one batch of
 * memory, however long the range. Ending the iteration closes the reader.
 */
import { readFileSync, unlinkSync } from 'node:fs';
import { ERRORS, type ErrorCode, PolarisError } from '../../../base/errors.ts';
import type { DataAnswer, DataRequest, InputSource } from '../protocol/data-messages.ts';
import { pieceFile } from '../protocol/spool-files.ts';

type Piece = Extract<DataAnswer, { kind: 'piece' | 'unreadable' }>;

export interface InputReaderOptions {
  readonly spool: string;
  readonly send: (request: DataRequest) => void;
  readonly signal: AbortSignal;
}

interface PendingPiece {
  readonly resolve: (piece: Piece) => void;
  readonly reject: (reason: unknown) => void;
}

export class InputReader {
  readonly #options: InputReaderOptions;
  #last = 0;
  /** Readers that wait for their next piece, and pieces that arrived before they were awaited. */
  readonly #pending = new Map<number, PendingPiece>();
  readonly #arrived = new Map<number, Piece>();

  constructor(options: InputReaderOptions) {
    this.#options = options;
    options.signal.addEventListener('abort', () => {
      for (const { reject } of this.#pending.values()) reject(options.signal.reason);
    });
  }

  /**
   * The bytes of an Arrow stream.
   *
   * @throws PolarisError when the source cannot be read; the reason of `signal` when the task must stop
   */
  async *bytes(source: InputSource): AsyncGenerator<Uint8Array> {
    const { send, spool, signal } = this.#options;
    const reader = ++this.#last;
    send({ kind: 'read', reader, source });
    try {
      for (;;) {
        const piece = await this.#next(reader);
        if (piece.kind === 'unreadable') throw new PolarisError(codeOf(piece.code), piece.detail);
        const bytes = piece.content ?? takeFile(pieceFile(spool, reader, piece.piece));
        if (!piece.isLast) send({ kind: 'read', reader, source });
        yield bytes;
        if (piece.isLast) return;
        signal.throwIfAborted();
      }
    } finally {
      this.#arrived.delete(reader);
      send({ kind: 'close', reader });
    }
  }

  /** A piece, or the error, from the node. */
  arrived(piece: Piece): void {
    const pending = this.#pending.get(piece.reader);
    if (pending === undefined) this.#arrived.set(piece.reader, piece);
    else pending.resolve(piece);
  }

  async #next(reader: number): Promise<Piece> {
    const arrived = this.#arrived.get(reader);
    this.#arrived.delete(reader);
    if (arrived !== undefined) return arrived;
    this.#options.signal.throwIfAborted();
    try {
      return await new Promise<Piece>((resolve, reject) => this.#pending.set(reader, { resolve, reject }));
    } finally {
      this.#pending.delete(reader);
    }
  }
}

function takeFile(path: string): Uint8Array {
  const bytes = readFileSync(path);
  unlinkSync(path);
  return bytes;
}

function codeOf(code: string): ErrorCode {
  return code in ERRORS ? (code as ErrorCode) : 'BLOB_STORE_FAILED';
}
