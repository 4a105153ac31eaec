/**
 * Api: the kinds of requests that the SDK sends, each with retries over several nodes.
 *
 * Short and long requests have a queue each, so that slow ones do not delay the others. Requests that wait for an event
 * or for rows have none, since they may take any time.
 */

import { PolarisError } from '../../base/errors.ts';
import { unless } from '../../base/failures/expected-errors.ts';
import { CLIENT_SEND_TRIES_MIN, CONNECTION_SILENCE_MS, PAGE_ITEMS_MAX } from '../../base/limits.ts';
import { queryText } from './answers.ts';
import { CallQueue } from './call-queue.ts';
import { WINDOW_STEP } from './call-window.ts';
import type { Content } from './download.ts';
import { type DownloadOptions, download, type Heading } from './download.ts';
import type { Question } from './exchange.ts';
import { ask, askJson, isGood, refusalIn } from './exchange.ts';
import { resumed } from './resumed.ts';
import { Retries, type TryOptions } from './retries.ts';
import { type DataSource, Upload, type UploadOptions } from './upload.ts';

/** Enough requests to fill the leader's commits, and a small part of the connections that a node accepts. */
const SHORT_CALLS_MAX = 64;
/** Half of the tables that a node transfers at once. A download counts only until its headers have arrived. */
const LONG_CALLS_MAX = 32;

type RequestOptions<T> = TryOptions<NoInfer<T>> & Pick<Question, 'headers' | 'body'>;
type Download = DownloadOptions & TryOptions;
type Page<T> = { readonly [name: string]: readonly T[] } & { readonly next: string | null };

interface PageOptions {
  /** The most items to read; all by default. */
  readonly limit?: number | undefined;
  /** Query parameters. A list repeats its parameter. */
  readonly filter?: Readonly<Record<string, string | readonly string[] | undefined>>;
  /** The field of a page that has its items; the name of the resource by default. */
  readonly field?: string;
  readonly timeoutMs?: number;
}

export class Api extends Retries {
  readonly #short = new CallQueue(SHORT_CALLS_MAX, WINDOW_STEP);
  readonly #long = new CallQueue(LONG_CALLS_MAX);
  /** The queue for the polls of `wait`, which would otherwise keep that of the short requests full. */
  readonly polls = new CallQueue(SHORT_CALLS_MAX / 2, WINDOW_STEP);

  /** Sends a request whose body and response are JSON. */
  send<T>(
    method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE',
    path: string,
    options: RequestOptions<T> = {},
  ): Promise<T> {
    const { headers, body, signal, isLong, queue = isLong === true ? this.#long : this.#short } = options;
    return this.run<T>({ ...options, queue, isRead: method === 'GET' }, (node, timeoutMs, leftMs) =>
      askJson(node, { method, path, headers, body }, { timeoutMs, movingMs: leftMs, signal }),
    );
  }

  get<T>(path: string, options?: TryOptions): Promise<T> {
    return this.send<T>('GET', path, options);
  }

  /** Deletes a resource. NOT_FOUND counts as success after an unanswered attempt, which may have deleted it. */
  async drop(path: string, options: RequestOptions<void> = {}): Promise<void> {
    await this.send<void>('DELETE', path, { ...options, ifUnsure: { ...options.ifUnsure, NOT_FOUND: () => {} } });
  }

  /** Reads a paginated list. */
  async list<T>(resource: string, options: PageOptions = {}): Promise<readonly T[]> {
    const { limit = Number.POSITIVE_INFINITY, filter, field = resource, timeoutMs } = options;
    const items: T[] = [];
    let after: string | undefined;
    do {
      const query = queryText({ limit: Math.min(limit - items.length, PAGE_ITEMS_MAX), after, ...filter });
      const page: Page<T> = await this.get(`/v1/${resource}${query}`, { timeoutMs });
      items.push(...(page[field] ?? []));
      after = page.next ?? undefined;
    } while (after !== undefined && items.length < limit);
    return items;
  }

  /** Reads a file that fits into memory. It may take longer than `timeoutMs` while its bytes keep arriving. */
  bytes(path: string, timeoutMs: number): Promise<Uint8Array> {
    return this.run<Uint8Array>({ timeoutMs, isLong: true, isRead: true }, async (node, tryMs) => {
      const tried = await ask(node, { method: 'GET', path }, { timeoutMs: tryMs, movingMs: Number.POSITIVE_INFINITY });
      if (!tried.ok) return tried;
      const { status, body } = tried.value;
      return isGood(status) ? { ok: true, value: new Uint8Array(body) } : refusalIn(tried.value, node.url);
    });
  }

  upload<T>(source: DataSource, options: UploadOptions & TryOptions): Promise<T> {
    const upload = new Upload(source, options);
    // The source of a stream may pause for any time, or wait for another upload.
    const { queue = source instanceof Uint8Array ? this.#long : null } = options;
    return this.run<T>({ ...options, queue, triesMin: CLIENT_SEND_TRIES_MIN }, (node, tryMs) =>
      upload.send(node, tryMs),
    );
  }

  /** Resolves when the headers have arrived, or with null if the content is unchanged (304). */
  downloadIfChanged<T extends object>(wanted: Download, heading: Heading<T>): Promise<(Content & T) | null> {
    return this.run(wanted, (node, tryMs) => download(node, tryMs, wanted, heading, () => this.tryLast(node)));
  }

  /** Resolves when the headers have arrived. The caller handles a body that breaks off. */
  async download<T extends object>(wanted: Download, heading: Heading<T>): Promise<Content & T> {
    const content = await this.downloadIfChanged(wanted, heading);
    if (content === null) throw new PolarisError('INTERNAL', `unexpected response 304 for ${wanted.path}`);
    return content;
  }

  /** As `download`, but a body that breaks off continues on another node. */
  resumedDownload<T extends object>(wanted: Download, heading: Heading<T>): Promise<Content & T> {
    return this.resumed(wanted, (request) => this.download(request, heading));
  }

  /**
   * Reads content that exists already, and continues the body of `open` on another node when it breaks off.
   *
   * The cluster has then just lost a node. Another one sends its headers only with the first rows, for which it may
   * need a new leader and a copy of the data. So it gets as long as for any other pause within a transfer.
   */
  resumed<T extends Content | null>(wanted: Download, open: (wanted: Download) => Promise<T>): Promise<T> {
    const timeoutMs = Math.max(wanted.timeoutMs ?? this.timeoutMs, CONNECTION_SILENCE_MS);
    const patient = { ...wanted, isLong: true, timeoutMs, triesMin: this.nodes.length };
    return resumed((isContinued) => open(isContinued ? patient : { ...wanted, queue: this.#long }), wanted.signal);
  }

  /** As `download`, for rows that are still to come. The first may take any time, so a timeout is not an error. */
  async follow<T extends object>(wanted: Download, heading: Heading<T>): Promise<Content & T> {
    for (;;) {
      const content = await this.download(wanted, heading).catch(unless('TIMED_OUT'));
      if (content !== null) return content;
    }
  }
}

export function jobPath(id: string): string {
  return `/v1/jobs/${encodeURIComponent(id)}`;
}
