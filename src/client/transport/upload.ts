/**
 * Uploads a body, again for each retry if its source allows it. A chunk is read from the source only when the socket
 * has taken the last one, so the source may lend its chunks. The wait for the node starts again whenever it reports progress.
 */

import type { RequestOptions } from 'node:http';
import { PolarisError } from '../../base/errors.ts';
import { BLOB_PIECE_BYTES } from '../../base/limits.ts';
import { isLoopback } from '../../base/text/address.ts';
import { whenConnected } from '../../base/tls/connected.ts';
import { endWithPeer } from '../../base/tls/silent-peer.ts';
import { KIB } from '../../base/units.ts';
import { sendChunks } from '../../data/send-chunks.ts';
import {
  BODY_BYTES_HEADER,
  COPY_BYTES_PER_MS,
  PROGRESS_HEADERS,
  READ_ROWS_HEADER,
  REPEATABLE_HEADER,
  SEND_AGAIN_DETAIL,
} from '../../protocol/api/upload-progress.ts';
import { noAnswer, type Tried } from './answers.ts';
import type { Endpoint } from './endpoint.ts';
import { type Answer, answerOf, ask, jsonIn, openRequest } from './exchange.ts';
import { StallTimer } from './stall-timer.ts';

/**
 * The slowest storage rate at which the client waits for a live node. Below it, the node itself gives up on a bucket.
 */
const CLIENT_STORE_BYTES_PER_MS = (128 * KIB) / 1_000;

/** Bytes, a function that returns a new stream for each attempt, or a stream, which can be sent only once. */
export type DataSource = Uint8Array | (() => AsyncIterable<Uint8Array>) | AsyncIterable<Uint8Array>;

const fileSizes = new WeakMap<DataSource, number>();

/** Marks a source as a file that has this size for now, and returns it. */
export function asFile(source: () => AsyncIterable<Uint8Array>, bytes: number): DataSource {
  fileSizes.set(source, bytes);
  return source;
}

export interface UploadOptions {
  /** PUT by default. */
  readonly method?: 'PUT' | 'POST';
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal | undefined;
  /** Additional time for the response. */
  readonly answerMs?: number;
  /** Called with the number of bytes that this attempt has sent. */
  readonly onProgress?: ((bytes: number) => void) | undefined;
  /** Called with the number of rows that the node has read, if that takes long. */
  readonly onRead?: ((rows: number) => void) | undefined;
}

export class Upload {
  readonly #source: DataSource;
  readonly #options: UploadOptions;
  #isTaken = false;
  #wasAskedAgain = false;

  constructor(source: DataSource, options: UploadOptions) {
    this.#source = source;
    this.#options = options;
  }

  /** Sends the whole body to one node. @throws any error of the source */
  async send<T>(node: Endpoint, tryMs: number): Promise<Tried<T>> {
    const tried = await this.#sendOnce<T>(node, tryMs);
    if (tried.ok || tried.error.detail !== SEND_AGAIN_DETAIL || this.#wasAskedAgain) return tried;
    this.#wasAskedAgain = true;
    return this.#sendOnce(node, tryMs);
  }

  /** Offers to repeat only a file, and only to this machine, where that costs less than the node's copy. */
  #announced({ url }: Endpoint): Record<string, string> {
    const source = this.#source;
    const bytes = source instanceof Uint8Array ? source.length : fileSizes.get(source);
    if (bytes === undefined) return {};
    const mayRepeat = fileSizes.has(source) && !this.#wasAskedAgain && isLoopback(`${new URL(url).hostname}:1`);
    return { [BODY_BYTES_HEADER]: String(bytes), ...(mayRepeat && { [REPEATABLE_HEADER]: '1' }) };
  }

  async #sendOnce<T>(node: Endpoint, tryMs: number): Promise<Tried<T>> {
    const { url } = node;
    const { method = 'PUT', path, headers, signal, onRead } = this.#options;
    const stall = new StallTimer(signal);
    // An error of the source is rethrown unchanged.
    const sourceErrors: unknown[] = [];
    try {
      stall.await(tryMs);
      const options = {
        method,
        headers: { ...headers, ...PROGRESS_HEADERS, ...this.#announced(node) },
        signal: stall.signal,
      };
      const answer = await request(node, path, options, this.#chunks(node, stall, tryMs, sourceErrors), (rows) => {
        stall.restart();
        onRead?.(rows);
      });
      const tried = jsonIn<T>(answer, node);
      return tried.ok ? tried : this.#failed(tried.error);
    } catch (thrown) {
      if (sourceErrors.length > 0) throw sourceErrors[0];
      signal?.throwIfAborted();
      if (thrown instanceof PolarisError) throw thrown;
      return this.#failed(noAnswer(thrown, url, !stall.isOver));
    } finally {
      stall.end();
    }
  }

  #failed<T>(error: PolarisError): Tried<T> {
    if (this.#isRepeatable || !this.#isTaken || !error.row.retry) return { ok: false, error };
    const detail = `${error.detail} (not retried, because its source can be read only once)`;
    return { ok: false, final: true, error: new PolarisError(error.code, detail, { cause: error }) };
  }

  get #isRepeatable(): boolean {
    return this.#source instanceof Uint8Array || typeof this.#source === 'function';
  }

  async *#chunks(
    node: Endpoint,
    stall: StallTimer,
    tryMs: number,
    sourceErrors: unknown[],
  ): AsyncGenerator<Uint8Array> {
    const { answerMs = 0, onProgress } = this.#options;
    const chunks = this.#open();
    let bytes = 0;
    try {
      for (;;) {
        stall.pause();
        const { done, value } = await chunks.next().catch((thrown: unknown) => {
          sourceErrors.push(thrown);
          throw thrown;
        });
        const waitMs = silenceMs(tryMs, answerMs, bytes);
        const slowMs = bytes / CLIENT_STORE_BYTES_PER_MS;
        stall.await(waitMs, slowMs > waitMs ? whileAlive(node, tryMs, slowMs) : undefined);
        if (done === true) return;
        bytes += value.length;
        onProgress?.(bytes);
        yield value;
      }
    } finally {
      await chunks.return?.();
    }
  }

  #open(): AsyncIterator<Uint8Array> {
    this.#isTaken = true;
    const source = this.#source;
    if (source instanceof Uint8Array) return pieces(source);
    return (typeof source === 'function' ? source() : source)[Symbol.asyncIterator]();
  }
}

/** How long the node may be silent: after the last chunk it syncs and copies all data before it responds. */
export function silenceMs(tryMs: number, answerMs: number, bytes: number): number {
  return tryMs + answerMs + bytes / COPY_BYTES_PER_MS;
}

/** Returns a liveness probe. A node that writes to a slow bucket is as silent as a paused one, but answers `/livez`. */
function whileAlive(node: Endpoint, tryMs: number, forMs: number): () => Promise<boolean> {
  const deadline = performance.now() + forMs;
  return async () => {
    if (performance.now() > deadline) return false;
    const tried = await ask(node, { method: 'GET', path: '/livez' }, { timeoutMs: tryMs });
    return tried.ok && tried.value.status === 200;
  };
}

/** Streams a request. A node may need minutes to copy a large upload, so a lost node is detected sooner. */
function request(
  node: Endpoint,
  path: string,
  options: RequestOptions,
  body: AsyncIterable<Uint8Array>,
  onProgress: (rows: number) => void,
): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const outgoing = openRequest(node, path, options);
    endWithPeer(outgoing);
    // A node may refuse a body that it has not read to its end. Then its response counts, and the rest is not sent.
    let isAnswered = false;
    const fail = (thrown: unknown): void => {
      if (!isAnswered) reject(thrown);
    };
    outgoing.on('error', fail);
    outgoing.on('information', ({ statusCode, headers }) => {
      if (statusCode === 102) onProgress(Number(headers[READ_ROWS_HEADER] ?? 0));
    });
    outgoing.once('response', (response) => {
      isAnswered = true;
      const read = answerOf(response).then(resolve, reject);
      if (!outgoing.writableFinished) void read.then(() => outgoing.destroy());
    });
    const begin = (): void => void sendChunks(outgoing, body).catch(fail);
    // Start reading only once connected, so that a failed connection leaves a one-shot source intact.
    outgoing.once('socket', (socket) => whenConnected(socket, begin));
  });
}

async function* pieces(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += BLOB_PIECE_BYTES) yield bytes.subarray(at, at + BLOB_PIECE_BYTES);
}
