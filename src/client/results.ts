/**
 * Results of jobs, as streams of bytes or as Arrow tables. apache-arrow is loaded by the first call that returns
 * tables.
 *
 * An incomplete result is an error unless `partial` is set, so that no program takes part of a result for all of it.
 */

import type { IncomingHttpHeaders } from 'node:http';
import type { RecordBatch, Schema, Table } from 'apache-arrow';
import { PolarisError } from '../base/errors.ts';
import { hasCode } from '../base/failures/expected-errors.ts';
import { CLIENT_LOAD_TRIES_MAX } from '../base/limits.ts';
import { flawTexts } from '../protocol/api/end-texts.ts';
import type { JobJson, RangeJson, ResultInfoJson } from '../protocol/api/jobs.ts';
import { MEDIA_TYPES } from '../protocol/api/media-types.ts';
import type { JobState } from '../state/model/job-types.ts';
import { isUnverified } from '../state/model/success.ts';
import type { ReadOptions } from './datasets.ts';
import { arrowFor, type FollowEnd, followPages, type ResultFollowOptions } from './result-pages.ts';
import { queryText } from './transport/answers.ts';
import { type Api, jobPath } from './transport/api.ts';
import type { Content } from './transport/download.ts';
import { isBroken, loadWhole } from './transport/resumed.ts';
import { arrayOf, countedBatches } from './whole-reads.ts';

export interface ResultOptions extends ReadOptions {
  /**
   * Only the outputs that begin in `[start, end)`. Adjacent ranges together contain every row exactly once. Not
   * possible if a Master makes one result of all points, or if the job has partitions.
   */
  readonly range?: RangeJson;
}

export interface ResultGetOptions extends ResultOptions {
  /** Media type of the response; an Arrow IPC stream by default. */
  readonly accept?: string;
  /** For a job with partitions, prepends the columns `partition` and `row` (the row's number in that partition). */
  readonly numbered?: boolean;
  /** Begin each row with the columns of the input row that it was made of. */
  readonly withInput?: boolean;
  /** For a job with partitions, the first row to read from each; by default the oldest retained row. */
  readonly from?: readonly number[];
  /** Accept an incomplete result; false by default. */
  readonly partial?: boolean;
  /**
   * Stream rows in range order as they are committed, until the job ends. If the stream ends without an error, it is
   * complete.
   */
  readonly follow?: boolean;
}

export interface ResultLoadOptions extends Omit<ResultGetOptions, 'accept'> {
  /** Wait for the rest of the result until the job ends; false by default. */
  readonly follow?: boolean;
  /** With `follow`: also yield the empty batches that the server sends while no rows arrive; false by default. */
  readonly beats?: boolean;
}

export interface ResultContent extends Content {
  /** Complete id of the job. */
  readonly job: string;
  /** State of the job; null with `follow`. */
  readonly state: JobState | null;
  /** Whether all requested points are done and their rows are in the body; null with `follow`. */
  readonly complete: boolean | null;
  /** Number of rows. Null with `follow`, and with `withInput` for an `http` job that uses `chunk`. */
  readonly rows: number | null;
  /** For a job with partitions, the number of each partition's first row in the body. */
  readonly from?: readonly number[];
}

/** Results of jobs: `client.results`. */
export class Results {
  readonly #api: Api;

  constructor(api: Api) {
    this.#api = api;
  }

  /**
   * Reads the result of a job; its bytes stream from `body`.
   *
   * ```ts
   * const { body } = await client.results.get(id, { accept: 'text/csv' });
   * ```
   *
   * @throws PolarisError JOB_NOT_FOUND, NO_RESULT, NOT_ACCEPTABLE, ROWS_DROPPED; WRONG_STATE if the result is
   * incomplete, and no part is asked for
   */
  get(id: string, options: ResultGetOptions = {}): Promise<ResultContent> {
    if (options.follow === true) return this.#encoded(id, options);
    // Ask for the whole result first, since a node of protocol 13 refuses the parameter `partial`.
    return this.#open(id, { ...options, partial: false }).catch((thrown) => {
      if (options.partial !== true || !hasCode(thrown, 'WRONG_STATE')) throw thrown;
      return this.#open(id, options);
    });
  }

  /**
   * Returns state, size and done ranges of a result, without its rows.
   *
   * ```ts
   * const { complete, rows } = await client.results.info(id);
   * ```
   *
   * @throws PolarisError JOB_NOT_FOUND
   */
  info(id: string, { range, consistency, signal }: ResultOptions = {}): Promise<ResultInfoJson> {
    const query = queryText({ consistency, range: range?.join(':') });
    return this.#api.get(`${pathOf(id)}/info${query}`, { signal });
  }

  /**
   * Loads the result of a job into memory.
   *
   * ```ts
   * const table = await client.results.load(id);
   * ```
   *
   * @throws PolarisError NO_RESULT; WRONG_STATE if the result is incomplete and neither `partial` nor `follow` is set;
   * FAILED_RANGES with `follow` if the job fails
   */
  async load(id: string, options: ResultLoadOptions = {}): Promise<Table> {
    const { Table: ArrowTable } = await import('apache-arrow');
    const { sameSchema } = await import('../data/arrow/table-schema.ts');
    return loadWhole(async () => {
      const batches = await arrayOf(this.loadStream(id, options));
      // Plain rows may gain columns while a result is followed. If so, reload the complete result with one schema.
      const isAlike = batches.every(({ schema }) => sameSchema(schema, batches[0]?.schema ?? schema));
      return isAlike || options.follow !== true
        ? new ArrowTable(batches)
        : this.load(id, { ...options, follow: false });
    });
  }

  /**
   * Streams the record batches of a result. With `follow` it continues on another node if one is lost, without
   * repeating rows.
   *
   * ```ts
   * for await (const batch of client.results.loadStream(id, { follow: true })) console.log(batch.numRows);
   * ```
   *
   * @throws PolarisError as `load`, TRANSFER_BROKEN, ROWS_DROPPED
   */
  loadStream(id: string, options: ResultLoadOptions = {}): AsyncGenerator<RecordBatch, void, void> {
    return options.follow === true ? this.#followed(id, options) : this.#present(id, options);
  }

  /**
   * Streams the rows of a result in the order of their points, each once, as they are committed. Unlike `loadStream`,
   * it passes over failed points, and a job without rows is no error. The generator returns whether the result was
   * complete.
   *
   * ```ts
   * for await (const batch of client.results.follow(id, { withInput: true })) console.log(batch.numRows);
   * ```
   *
   * @throws PolarisError JOB_NOT_FOUND, BAD_REQUEST for an input that cannot be shown, TRANSFER_BROKEN, ROWS_DROPPED
   */
  async *follow(id: string, options: ResultFollowOptions = {}): AsyncGenerator<RecordBatch, FollowEnd, void> {
    const { stop, ...rest } = options;
    const { job, partitions } = await this.info(id, options);
    if (partitions === undefined && options.numbered !== true)
      return yield* followPages(this.#api, pathOf(job), options);
    // Partitions have no pages. They stop at a failure, so a single stream has all their rows.
    const signal = AbortSignal.any([options.signal, stop].filter((one) => one !== undefined));
    try {
      yield* this.#followed(job, { ...rest, follow: true, signal });
      return { complete: true, state: 'done' };
    } catch (thrown) {
      options.signal?.throwIfAborted();
      const isAtEnd = hasCode(thrown, 'NO_RESULT', 'FAILED_RANGES', 'WRONG_STATE');
      if (!isAtEnd && !signal.aborted) throw thrown;
      const { complete, state, rows } = await this.info(job, options);
      return { complete: complete && rows === 0, state };
    }
  }

  async *#present(id: string, { partial = false, beats: _, ...rest }: ResultLoadOptions): AsyncGenerator<RecordBatch> {
    const content = await this.get(id, { ...rest, partial, accept: MEDIA_TYPES.arrow });
    const subject = `the result of job ${content.job}`;
    if (content.complete === false && !partial) {
      await content.cancel();
      throw new PolarisError('WRONG_STATE', `${subject} is incomplete; set follow or partial`);
    }
    yield* countedBatches(subject, content);
  }

  async *#followed(id: string, options: ResultLoadOptions): AsyncGenerator<RecordBatch> {
    yield* this.#reconnecting(await this.info(id, options), options);
  }

  /**
   * Continues after a broken transfer. Every node sends outputs in the same order, so the known rows are skipped by
   * count. Merges reorder the rows of different partitions, so each partition continues at its own next row.
   */
  async *#reconnecting(
    { job, partitions }: ResultInfoJson,
    { beats = false, shownAs, ...rest }: ResultGetOptions & Pick<ResultFollowOptions, 'beats' | 'shownAs'>,
    first?: ResultContent,
  ): AsyncGenerator<RecordBatch> {
    const { readArrowStream } = await import('../data/arrow/arrow-stream.ts');
    const numbers = partitions && (await import('../data/keyed/row-numbers.ts'));
    let options: ResultGetOptions = numbers ? { ...rest, numbered: true } : { accept: arrowFor(shownAs), ...rest };
    let yielded = 0;
    for (let tries = 1, opened = first; ; tries++, opened = undefined) {
      try {
        const { body, from = [] } = opened ?? (await this.#open(job, options));
        if (numbers) {
          const next = [...from];
          // The next node must have the rows that this one has sent.
          options = { ...options, from: next, consistency: 'linearizable' };
          for await (const batch of readArrowStream(body, { keepsEmpty: true })) {
            numbers.countRows(batch, next);
            tries = 0;
            if (beats || batch.numRows > 0) yield rest.numbered ? batch : numbers.withoutNumbers(batch);
          }
          return;
        }
        let received = 0;
        for await (const batch of readArrowStream(body, { keepsEmpty: beats })) {
          const known = Math.min(batch.numRows, yielded - received);
          received += batch.numRows;
          if (known > 0 && known === batch.numRows) continue;
          if (received > yielded) {
            yielded = received;
            tries = 0;
          }
          yield known === 0 ? batch : batch.slice(known);
        }
        return;
      } catch (thrown) {
        if (!isBroken(thrown) || tries >= CLIENT_LOAD_TRIES_MAX) throw thrown;
      }
    }
  }

  /**
   * A followed result is encoded here, since only an Arrow stream has heartbeats, and only rows can be skipped after a
   * reconnect.
   */
  async #encoded(id: string, { accept = MEDIA_TYPES.arrow, ...given }: ResultGetOptions): Promise<ResultContent> {
    const { formatFor } = await import('../data/formats.ts');
    const { writeArrowStream } = await import('../data/arrow/arrow-stream.ts');
    const { name, write, mediaTypes } = formatFor(accept);
    if (write === null) throw new PolarisError('NOT_ACCEPTABLE', `${name} can be read but not written`);
    const cancelled = new AbortController();
    const signal = AbortSignal.any([given.signal, cancelled.signal].filter((one) => one !== undefined));
    const options = { ...given, signal, accept: name === 'arrow' ? accept : arrowFor(name) };
    const info = await this.info(id, options);
    const first = await this.#open(info.job, info.partitions === undefined ? options : { ...options, numbered: true });
    const batches = withSameColumns(this.#reconnecting(info, { ...options, beats: true }, first));
    const body = name === 'arrow' ? writeArrowStream(batches, undefined, { keepsEmpty: true }) : write(batches);
    const cancel = async (): Promise<void> => {
      await first.cancel();
      cancelled.abort();
    };
    return { ...first, contentType: mediaTypes[0] ?? accept, body, cancel };
  }

  async #open(id: string, options: ResultGetOptions): Promise<ResultContent> {
    const { accept = MEDIA_TYPES.arrow, follow, numbered, from, range, consistency, signal } = options;
    const query = queryText({
      consistency,
      range: range?.join(':'),
      follow: follow || undefined,
      partial: (options.partial && !follow) || undefined,
      numbered: numbered || undefined,
      input: options.withInput || undefined,
    });
    const headers = { accept, ...(from !== undefined && { 'polaris-start': from.join() }) };
    const wanted = { path: `${pathOf(id)}${query}`, headers, signal, isLong: true };
    const content = await (follow
      ? this.#api.follow(wanted, resultHeading)
      : this.#api.resumedDownload(wanted, resultHeading));
    if (follow) return { ...content, body: this.#explained(content, signal) };
    return content.from === undefined ? content : { ...content, body: this.#unlessDropped(content, options) };
  }

  /** Reports a broken transfer as ROWS_DROPPED if that is its cause. Mid-response, a node can only disconnect. */
  async *#unlessDropped({ body, job, from = [] }: ResultContent, options: ResultOptions): AsyncGenerator<Uint8Array> {
    try {
      yield* body;
    } catch (cause) {
      const info = isBroken(cause) ? await this.info(job, options).catch(() => null) : null;
      if (info?.partitions?.some(([start], at) => start > from[at]!) !== true) throw cause;
      throw new PolarisError('ROWS_DROPPED', `rows of the result of job ${job} were dropped while it was read`, {
        cause,
      });
    }
  }

  /**
   * Explains a broken transfer by the job's state. When a result can no longer complete, a node can only disconnect.
   */
  async *#explained({ body, job }: ResultContent, signal: AbortSignal | undefined): AsyncGenerator<Uint8Array> {
    try {
      yield* body;
    } catch (cause) {
      if (!isBroken(cause)) throw cause;
      const found = await this.#api.get<JobJson>(jobPath(job), { signal }).catch(() => null);
      const subject = `the result of job ${job} is incomplete`;
      if (found?.state === 'failed') {
        throw new PolarisError('FAILED_RANGES', `${subject}: some of its ranges failed`, { cause });
      }
      if (found !== null && isUnverified(found)) {
        throw new PolarisError('FAILED_RANGES', `${subject}: ${flawTexts(found).join('; ')}`, { cause });
      }
      if (found?.state === 'cancelled')
        throw new PolarisError('WRONG_STATE', `${subject}: it was cancelled`, { cause });
      throw cause;
    }
  }
}

/** Throws if the columns change. A body needs one schema, but a reconnect brings the columns of all rows so far. */
async function* withSameColumns(batches: AsyncIterable<RecordBatch>): AsyncGenerator<RecordBatch> {
  const { sameSchema } = await import('../data/arrow/table-schema.ts');
  let schema: Schema | undefined;
  for await (const batch of batches) {
    schema ??= batch.schema;
    if (!sameSchema(schema, batch.schema)) throw new PolarisError('TRANSFER_BROKEN', 'later rows have other columns');
    yield batch;
  }
}

function resultHeading(headers: IncomingHttpHeaders): Omit<ResultContent, keyof Content> | null {
  const { 'polaris-job': job, 'polaris-state': state, 'polaris-complete': complete, 'polaris-rows': rows } = headers;
  if (typeof job !== 'string') return null;
  const start = headers['polaris-start'];
  return {
    job,
    state: (state ?? null) as JobState | null,
    complete: complete === undefined ? null : complete === 'true',
    rows: rows === undefined ? null : Number(rows),
    ...(typeof start === 'string' && { from: start.split(',').map(Number) }),
  };
}

function pathOf(id: string): string {
  return `${jobPath(id)}/result`;
}
