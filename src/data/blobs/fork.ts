/**
 * Fork: passes the chunks of one source to several readers at the same time, so that a blob is sent to other nodes while this
 * one stores it.
 *
 * The slowest reader sets the pace. One that ends early, as a connection that breaks off, no longer counts.
 *
 * Invariants: each reader gets all chunks, or an error · at most FORK_BYTES_MAX and one chunk wait for a reader.
 */
import { MIB } from '../../base/units.ts';

/** A few pieces: enough that neither a disk nor a connection pauses while the other one is busy. */
export const FORK_BYTES_MAX = 4 * MIB;

/** One more reader of a fork. */
export class Branch implements AsyncIterable<Uint8Array> {
  readonly #waiting: Uint8Array[] = [];
  #waitingBytes = 0;
  #state: 'open' | 'ended' | 'left' = 'open';
  #failure: Error | null = null;
  #wake: () => void = () => {};

  /** Resolves when the reader has room for more. */
  async add(chunk: Uint8Array): Promise<void> {
    if (this.#state !== 'open') return;
    this.#waiting.push(chunk);
    this.#waitingBytes += chunk.length;
    this.#wake();
    while (this.#state === 'open' && this.#waitingBytes > FORK_BYTES_MAX) await this.#changed();
  }

  /** @param failure why the source ended before all of it was read. */
  end(failure: Error | null): void {
    if (this.#state !== 'open') return;
    this.#state = 'ended';
    this.#failure = failure;
    this.#wake();
  }

  /** For the reader, if it cannot begin. */
  leave(): void {
    this.#state = 'left';
    this.#waiting.length = 0;
    this.#wake();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    try {
      for (;;) {
        if (this.#failure !== null) throw this.#failure;
        const chunk = this.#waiting.shift();
        if (chunk !== undefined) {
          this.#waitingBytes -= chunk.length;
          this.#wake();
          yield chunk;
        } else if (this.#state === 'open') await this.#changed();
        else return;
      }
    } finally {
      this.leave();
    }
  }

  /** The source and the reader never wait at the same time: one of them waits for bytes, the other for room. */
  #changed(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }
}

/** The chunks of the source, which the branches get as well. It must not write to them afterwards. */
export async function* forked(
  source: AsyncIterable<Uint8Array>,
  branches: readonly Branch[],
): AsyncGenerator<Uint8Array> {
  let failure: Error | null = new Error('the source was not read to its end');
  try {
    for await (const chunk of source) {
      await Promise.all(branches.map((branch) => branch.add(chunk)));
      yield chunk;
    }
    failure = null;
  } catch (thrown) {
    failure = thrown instanceof Error ? thrown : new Error(String(thrown));
    throw thrown;
  } finally {
    for (const branch of branches) branch.end(failure);
  }
}
