/**
 * Streams: rows under a name that grow until the stream is sealed.
 *
 * Each append has a number of its own, so that a retry never repeats a row. Reads continue on another node when one is
 * lost, at the row that comes next.
 */

import type { IncomingHttpHeaders } from 'node:http';
import type { RecordBatch, Schema } from 'apache-arrow';
import { PolarisError } from '../base/errors.ts';
import { MEDIA_TYPES } from '../protocol/api/media-types.ts';
import { type AppendJson, type ColumnChangeJson, STREAM_HEADER, type StreamJson } from '../protocol/api/streams.ts';
import type { ReadOptions } from './datasets.ts';
import { ReaderOffset } from './reader-offset.ts';
import type { RowAppender } from './row-appender.ts';
import { type SendOptions, StreamProducer } from './stream-producer.ts';
import { copyOfColumns, type TableLike } from './table-like.ts';
import { queryText } from './transport/answers.ts';
import type { Api } from './transport/api.ts';
import type { Content } from './transport/download.ts';
import { isBroken, resumed } from './transport/resumed.ts';
import type { DataSource } from './transport/upload.ts';

/** Formats whose rows can be read before the table ends. Parquet and Arrow files need their footer. */
const INCREMENTAL_FORMATS: readonly string[] = ['arrow', 'csv', 'jsonl', 'text'];

/** How long the rows of a stream are kept. Rows that an open job or a named reader needs stay in any case. */
export interface RetentionChanges {
  /** Maximum age of the rows; null for no limit. */
  readonly maxAgeMs?: number | null;
  /** Maximum stored size of the rows; null for no limit. */
  readonly maxBytes?: number | null;
}

export interface StreamChanges extends RetentionChanges {
  /**
   * Columns to add, which earlier rows lack, or to widen: numbers to `float64`, numbers and booleans to `utf8`.
   */
  readonly addColumns?: readonly Pick<ColumnChangeJson, 'name' | 'type'>[];
}

export interface ReadRowsOptions extends ReadOptions {
  /**
   * First row; by default the first that is left, or the next one of the reader. `end` is the next row that is
   * appended.
   */
  readonly from?: number | 'first' | 'end' | undefined;
  /** Also yield further rows as they come, until the stream is sealed; false by default. */
  readonly follow?: boolean | undefined;
  /** Name of a reader, which begins where it ended last time. The stream keeps the rows that it has not read. */
  readonly reader?: string | undefined;
}

export interface GetRowsOptions extends ReadRowsOptions {
  /** Media type of the bytes; an Arrow IPC stream by default. */
  readonly accept?: string;
  /**
   * Whether the `reader` moves when `body` has been read to its end, and with `follow` also as it is read; true by
   * default. With false, only `commit` moves it.
   */
  readonly autoCommit?: boolean | undefined;
}

/** Rows of a stream as bytes. */
export interface RowsContent extends Content {
  /** Moves the `reader` past the rows that were read from `body`. Call it once they are stored. */
  commit(): Promise<void>;
}

/** Rows `[start, end)` of a stream. */
export interface StreamRows {
  readonly start: number;
  readonly end: number;
  readonly batch: RecordBatch;
}

/** Streams of a cluster: `client.streams`. */
export class Streams {
  readonly #api: Api;
  #appender: Promise<RowAppender> | null = null;

  constructor(api: Api) {
    this.#api = api;
  }

  /**
   * Appends rows and resolves with their numbers once they are durable. The first append creates the stream. Rows that
   * are appended at the same time share a request, so do not await one call before the next if there are many; they
   * keep the order of the calls. Plain rows and columns are copied by the call; the buffers of an Arrow table must stay as they
   * are until it has settled.
   *
   * ```ts
   * const { start } = await client.streams.append('orders', [{ article: 'pen', quantity: 3 }]);
   * ```
   *
   * @throws PolarisError BAD_SCHEMA for other columns, STREAM_SEALED, STREAM_FULL; OUTCOME_UNKNOWN, TIMED_OUT or
   *   UNREACHABLE if the rows may or may not be in the stream
   */
  async append(name: string, rows: TableLike): Promise<AppendJson> {
    const copy = copyOfColumns(rows);
    this.#appender ??= import('./row-appender.ts').then(({ RowAppender }) => new RowAppender(this.#api));
    return (await this.#appender).append(name, copy);
  }

  /**
   * Appends a file or any other source of bytes: all of its rows, or none.
   *
   * ```ts
   * await client.streams.appendFile('orders', () => createReadStream('orders.csv'), { contentType: 'text/csv' });
   * ```
   *
   * @param source as for `datasets.put`. @throws PolarisError as `append`, and any error of the source
   */
  appendFile(name: string, source: DataSource, options: SendOptions): Promise<AppendJson> {
    return new StreamProducer(this.#api, name).send(source, options);
  }

  /**
   * Appends lines, JSON lines or CSV from a pipe as they come, until it ends. Yields the rows of each group once they
   * are durable.
   *
   * ```ts
   * for await (const { end } of client.streams.appendPipe('log', process.stdin)) console.log(end);
   * ```
   *
   * @throws PolarisError as `append`, and any error of the source, after the rows before it
   */
  async *appendPipe(
    name: string,
    source: AsyncIterable<Uint8Array>,
    { contentType = MEDIA_TYPES.text, ...options }: Partial<SendOptions> = {},
  ): AsyncGenerator<AppendJson, void, void> {
    const { appendGroups } = await import('./pipe-appends.ts');
    yield* appendGroups(new StreamProducer(this.#api, name), source, { ...options, contentType });
  }

  /**
   * Yields the rows of a stream, with `follow` also those that are still to come, until it is sealed.
   *
   * ```ts
   * for await (const { start, batch } of client.streams.read('orders', { follow: true }))
   *   console.log(start, batch.numRows);
   * ```
   *
   * With a `reader`, rows count as read when the next ones are requested.
   *
   * @throws PolarisError NOT_FOUND, including when the stream is removed meanwhile; ROWS_DROPPED with the first row
   *   that is left
   */
  async *read(name: string, options: ReadRowsOptions = {}): AsyncGenerator<StreamRows, void, void> {
    const offset = this.#offsetOf(name, options);
    try {
      for await (const rows of this.#batches(name, options, offset)) {
        if (rows.batch.numRows > 0) yield rows;
        offset.advance(rows.end);
        await offset.commitWhenDue();
      }
    } finally {
      await offset.commit();
    }
  }

  /**
   * Reads the rows of a stream as bytes, which stream from `body`.
   *
   * ```ts
   * const { body } = await client.streams.get('orders', { accept: 'text/csv', from: 100 });
   * ```
   *
   * @throws PolarisError as `read`, NOT_ACCEPTABLE; `body` throws BAD_SCHEMA if the columns change, except in JSON
   *   lines
   */
  async get(name: string, given: GetRowsOptions = {}): Promise<RowsContent> {
    const { accept = MEDIA_TYPES.arrow, autoCommit = true, ...options } = given;
    const offset = this.#offsetOf(name, options);
    const commit = () => offset.commit();
    if (options.follow !== true && options.reader === undefined) {
      return { ...(await resumed(() => this.#download(name, options, { accept }), options.signal)), commit };
    }
    // Encode on the client: only an Arrow stream has heartbeats, and only the client knows what was consumed.
    const [{ formatFor }, { sameSchema }] = await Promise.all([
      import('../data/formats.ts'),
      import('../data/arrow/table-schema.ts'),
    ]);
    const { name: format, write, mediaTypes } = formatFor(accept);
    if (write === null) throw new PolarisError('NOT_ACCEPTABLE', `${format} can be read but not written`);
    const isIncremental = options.follow === true && INCREMENTAL_FORMATS.includes(format);
    const batches = this.#batches(name, options, offset);
    let next = await batches.next();
    let end: number | null = null;
    const all = async function* (): AsyncGenerator<RecordBatch> {
      let schema: Schema | undefined;
      for (; next.done !== true; next = await batches.next()) {
        const { batch } = next.value;
        schema ??= batch.schema;
        if (format !== 'jsonl' && !sameSchema(schema, batch.schema)) {
          const advice = `${format} cannot change them midway: read again, or as JSON lines`;
          throw new PolarisError(
            'BAD_SCHEMA',
            `stream "${name}" has other columns from row ${next.value.start} on, and ${advice}`,
          );
        }
        end = next.value.end;
        yield batch;
        if (!isIncremental) continue;
        // An empty batch flushes the writer, so the caller has taken all bytes of these rows when it asks for more.
        yield batch.slice(0, 0);
        offset.advance(end);
        if (autoCommit) await offset.commitWhenDue();
      }
    };
    const body = async function* (): AsyncGenerator<Uint8Array> {
      try {
        yield* write(all());
        if (end !== null) offset.advance(end);
      } finally {
        await batches.return();
        if (autoCommit) await offset.commit();
      }
    };
    return {
      contentType: mediaTypes[0] ?? accept,
      body: body(),
      cancel: async () => void (await batches.return()),
      commit,
    };
  }

  /**
   * Returns how many rows a stream has, who reads them, and how long they are kept.
   *
   * ```ts
   * const { end, sealed } = await client.streams.info('orders');
   * ```
   *
   * @throws PolarisError NOT_FOUND
   */
  info(name: string, { consistency, signal }: ReadOptions = {}): Promise<StreamJson> {
    return this.#api.get(`${pathOf(name)}/info${queryText({ consistency })}`, { signal });
  }

  /**
   * Lists streams by name; all of them by default.
   *
   * ```ts
   * const names = (await client.streams.list()).map(({ name }) => name);
   * ```
   */
  list({ limit }: { readonly limit?: number } = {}): Promise<readonly StreamJson[]> {
    return this.#api.list('streams', { limit });
  }

  /**
   * Changes how long rows are kept, adds or widens columns, and creates the stream if there is none.
   *
   * ```ts
   * await client.streams.set('orders', { maxAgeMs: 7 * 86_400_000, addColumns: [{ name: 'coupon', type: 'utf8' }] });
   * ```
   *
   * @throws PolarisError NAME_TAKEN, BAD_SCHEMA for a type that is not wider, STREAM_SEALED
   */
  set(name: string, changes: StreamChanges = {}): Promise<StreamJson> {
    return this.#api.send('PATCH', pathOf(name), { body: changes });
  }

  /**
   * Seals a stream: it gets no more rows, and jobs over it end when all rows are done.
   *
   * ```ts
   * await client.streams.seal('orders');
   * ```
   *
   * @throws PolarisError NOT_FOUND
   */
  seal(name: string): Promise<StreamJson> {
    return this.#api.send('POST', `${pathOf(name)}/seal`);
  }

  /**
   * Removes a stream with its rows.
   *
   * ```ts
   * await client.streams.drop('orders');
   * ```
   *
   * @throws PolarisError NOT_FOUND, WRONG_STATE while an unfinished job reads it
   */
  async drop(name: string): Promise<void> {
    await this.#api.drop(pathOf(name));
  }

  /**
   * Commits that a reader has read the rows below `row`. `read` does so itself.
   *
   * ```ts
   * await client.streams.commit('orders', 'mailer', 1200);
   * ```
   *
   * @throws PolarisError NOT_FOUND, ROWS_DROPPED
   */
  commit(name: string, reader: string, row: number): Promise<StreamJson> {
    return this.#api.send('PUT', readerPath(name, reader), { body: { row } });
  }

  /**
   * Forgets a reader, so that the stream keeps no rows for it.
   *
   * ```ts
   * await client.streams.dropReader('orders', 'mailer');
   * ```
   *
   * @throws PolarisError NOT_FOUND
   */
  dropReader(name: string, reader: string): Promise<StreamJson> {
    return this.#api.send('DELETE', readerPath(name, reader));
  }

  #offsetOf(name: string, { reader }: ReadRowsOptions): ReaderOffset {
    return new ReaderOffset(async (row, stream) => {
      if (reader === undefined) return;
      const headers = sameStream(stream);
      await this.#api.send('PUT', readerPath(name, reader), { headers, body: { row } });
    });
  }

  /** Yields the stream's batches across reconnects, including the empty ones that a node sends as heartbeats. */
  async *#batches(
    name: string,
    options: ReadRowsOptions,
    offset: ReaderOffset,
  ): AsyncGenerator<StreamRows, void, void> {
    const { readArrowStream } = await import('../data/arrow/arrow-stream.ts');
    let next: number | null = null;
    for (;;) {
      const headers = { accept: MEDIA_TYPES.arrow, ...sameStream(offset.stream) };
      const content = await this.#download(name, { ...options, from: next ?? options.from }, headers);
      offset.stream ??= content.stream;
      if (next === null) {
        next = content.start;
        // Commit at once, so that the stream retains a new reader's rows from the start.
        offset.advance(next);
        await offset.commit();
      }
      try {
        for await (const batch of readArrowStream(content.body, { keepsEmpty: true })) {
          const start: number = next;
          next = start + batch.numRows;
          yield { start, end: next, batch };
        }
        return;
      } catch (thrown) {
        if (!isBroken(thrown)) throw thrown;
      }
    }
  }

  #download(
    name: string,
    options: ReadRowsOptions,
    headers: Readonly<Record<string, string>>,
  ): Promise<Content & RowsHeading> {
    const { from, follow, reader, consistency, signal } = options;
    const path = `${pathOf(name)}${queryText({ from, follow: follow || undefined, reader, consistency })}`;
    const wanted = { path, headers, signal, isLong: true };
    return follow === true ? this.#api.follow(wanted, rowsHeading) : this.#api.download(wanted, rowsHeading);
  }
}

interface RowsHeading {
  readonly start: number;
  /** Id of the stream. */
  readonly stream: string;
}

function rowsHeading({ 'polaris-start': start, [STREAM_HEADER]: stream }: IncomingHttpHeaders): RowsHeading | null {
  return start === undefined || typeof stream !== 'string' ? null : { start: Number(start), stream };
}

function sameStream(id: string | null): Readonly<Record<string, string>> {
  return id === null ? {} : { [STREAM_HEADER]: id };
}

function pathOf(name: string): string {
  return `/v1/streams/${encodeURIComponent(name)}`;
}

function readerPath(name: string, reader: string): string {
  return `${pathOf(name)}/readers/${encodeURIComponent(reader)}`;
}
