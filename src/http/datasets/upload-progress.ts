/**
 * Tells a client that its upload advances, with a response `102 Processing` each second. The client then waits for as
 * long as they arrive, and gives up on a node that hangs. Arriving bytes are an advance too: on a slow link, they wait
 * in buffers long after the client has sent them.
 *
 * Python's http.client and nginx take such a response for the final one. So a client asks for them with an option of
 * its Connection header, which is meant for one hop.
 */
import type { FastifyReply, FastifyRequest } from 'fastify';
import {
  BODY_BYTES_HEADER,
  COPY_BYTES_PER_MS,
  PROGRESS_OPTION,
  READ_ROWS_HEADER,
} from '../../protocol/api/upload-progress.ts';
import { whenGone } from '../request/long-poll-limiter.ts';
import { disconnected } from '../request/problem.ts';

/** Interval of progress reports: a quarter of the client's timeout. */
const REPORT_MS = 1_000;

export class UploadProgress implements Disposable {
  readonly #gone = new AbortController();
  /** This aborts when the client is gone. */
  readonly signal: AbortSignal = this.#gone.signal;
  /** The size of the body as the client has announced it, or 0. */
  readonly bodyBytes: number;
  readonly #endWatch: () => void;
  readonly #reply: FastifyReply;
  readonly #timer: NodeJS.Timeout | undefined;
  #rows = 0;
  #bytesRead: number;
  #hasAdvanced = false;
  #copyingUntil = 0;

  constructor({ headers, raw }: FastifyRequest, reply: FastifyReply) {
    this.bodyBytes = Number(headers['content-length'] ?? headers[BODY_BYTES_HEADER]) || 0;
    this.#reply = reply;
    this.#bytesRead = raw.socket.bytesRead;
    this.#endWatch = whenGone(reply, () => this.#gone.abort(disconnected()));
    const options = (headers.connection ?? '').split(',').map((option) => option.trim().toLowerCase());
    const isProxied = options.includes('te') && headers['te'] === undefined;
    const isAsked = raw.httpVersion === '1.1' && options.includes(PROGRESS_OPTION) && !isProxied;
    this.#timer = isAsked ? setInterval(() => this.#report(), REPORT_MS) : undefined;
  }

  readonly onProgress = (rows: number): void => {
    this.#rows = rows;
    this.#hasAdvanced = true;
  };

  /**
   * Syncing and replicating a table show no progress. So reports continue for a time proportional to the stored size,
   * which the client does not know.
   */
  readonly onConverted = (bytes: number): void => {
    this.#copyingUntil = performance.now() + bytes / COPY_BYTES_PER_MS;
  };

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
    this.#endWatch();
  }

  #report(): void {
    const { bytesRead } = this.#reply.request.raw.socket;
    if (bytesRead > this.#bytesRead) this.#hasAdvanced = true;
    this.#bytesRead = bytesRead;
    if (!this.#hasAdvanced && performance.now() >= this.#copyingUntil) return;
    // A response has no socket while an earlier one of its connection is sent. Nothing is queued for a client that does
    // not read.
    const { socket, headersSent } = this.#reply.raw;
    if (headersSent || socket?.writable !== true || socket.writableLength > 0) return;
    this.#hasAdvanced = false;
    socket.write(`HTTP/1.1 102 Processing\r\n${READ_ROWS_HEADER}: ${this.#rows}\r\n\r\n`);
  }
}
