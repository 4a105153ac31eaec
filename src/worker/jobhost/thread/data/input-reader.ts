/**
 * InputReader: reads input, tables and checkpoints, from the node's own file or from the node, piece by piece.
 *
 * The next piece is requested while the current one is read, so a reader needs two pieces of disk and one batch of
 * memory, however long the range. Ending the iteration closes the reader.
 *
 * Invariant: a file that cannot be read or is damaged costs only time, since the node then sends the remaining rows.
 */
import { readFileSync, unlinkSync } from 'node:fs';
import type { RecordBatch } from 'apache-arrow';
import { assert } from '../../../../base/assert.ts';
import { PolarisError } from '../../../../base/errors.ts';
import { takingTurns } from '../../../../data/taking-turns.ts';
import type { DataAnswer, DataRequest, InputSource } from '../../protocol/data-messages.ts';
import { linkFile, pieceFile } from '../../protocol/spool-files.ts';

type Answer = Extract<DataAnswer, { reader: number }>;
type Linked = Extract<Answer, { kind: 'linked' }>;

export interface InputReaderOptions {
  readonly spool: string;
  readonly send: (request: DataRequest) => void;
  readonly signal: AbortSignal;
}

export class InputReader {
  readonly #options: InputReaderOptions;
  #last = 0;
  /** Each open reader has the callback of its last request, which gets null if the task must stop. */
  readonly #pending = new Map<number, (answer: Answer | null) => void>();

  constructor(options: InputReaderOptions) {
    this.#options = options;
    options.signal.addEventListener('abort', () => {
      for (const resolve of this.#pending.values()) resolve(null);
    });
  }

  /**
   * The bytes of an Arrow stream.
   *
   * @throws PolarisError when the source cannot be read; the reason of `signal` when the task must stop
   */
  async *bytes(source: InputSource): AsyncGenerator<Uint8Array> {
    const reader = ++this.#last;
    try {
      yield* this.#pieces(reader, source, await this.#request(reader, source));
    } finally {
      this.#close(reader);
    }
  }

  /** Yields at least one batch. @throws as `bytes` */
  async *batches(source: InputSource): AsyncGenerator<RecordBatch> {
    const reader = ++this.#last;
    try {
      let answer = await this.#request(reader, source, true);
      let skipped = 0;
      if (answer?.kind === 'linked') {
        skipped = yield* this.#linkedBatches(answer);
        if (skipped === answer.end - answer.start) return;
        answer = await this.#request(reader, source);
      }
      const { readArrowStream } = await import('../../../../data/arrow/arrow-stream.ts');
      for await (const batch of readArrowStream(this.#pieces(reader, source, answer))) {
        if (skipped === 0) yield batch;
        else if (skipped < batch.numRows) yield batch.slice(skipped);
        skipped = Math.max(0, skipped - batch.numRows);
      }
    } finally {
      this.#close(reader);
    }
  }

  /** Takes a piece, a link or an error from the node, and ignores its other answers. */
  arrived(answer: DataAnswer): void {
    if ('reader' in answer) this.#pending.get(answer.reader)?.(answer);
  }

  /** Ends at the first failure, and returns the number of rows that it has yielded. */
  async *#linkedBatches({ reader, handle, start, end }: Linked): AsyncGenerator<RecordBatch, number> {
    const { spool, signal } = this.#options;
    const { readCopy } = await import('../../../../data/blobs/files/copy-reader.ts');
    let count = 0;
    try {
      const file = await readCopy({ ...handle, path: linkFile(spool, reader) });
      for await (const batch of takingTurns(file.batches(start, end))) {
        if (signal.aborted) break;
        count += batch.numRows;
        yield batch;
      }
    } catch {
      // The node reads the same bytes, and repairs the damage or names the cause.
    }
    return count;
  }

  async *#pieces(reader: number, source: InputSource, first: Answer | null): AsyncGenerator<Uint8Array> {
    const { spool, signal } = this.#options;
    for (let piece = first; ; ) {
      if (piece === null) throw signal.reason;
      if (piece.kind === 'unreadable') throw new PolarisError(piece.code, piece.detail);
      assert(piece.kind === 'piece', 'a link comes only on request');
      const bytes = piece.content ?? takeFile(pieceFile(spool, reader, piece.piece));
      const next = piece.isLast ? null : this.#request(reader, source);
      yield bytes;
      if (next === null) return;
      signal.throwIfAborted();
      piece = await next;
    }
  }

  #request(reader: number, source: InputSource, takesLink = false): Promise<Answer | null> {
    const { send, signal } = this.#options;
    return new Promise((resolve) => {
      if (signal.aborted) return resolve(null);
      this.#pending.set(reader, resolve);
      send({ kind: 'read', reader, source, ...(takesLink && { takesLink }) });
    });
  }

  #close(reader: number): void {
    this.#pending.delete(reader);
    this.#options.send({ kind: 'close', reader });
  }
}

function takeFile(path: string): Uint8Array {
  const bytes = readFileSync(path);
  unlinkSync(path);
  return bytes;
}
