/**
 * The result of a job with partitions: partition after partition, or with `follow` in the order in which the rows are
 * stored.
 *
 * Merges change that order, so a reader continues by the next row of each partition: the header `polaris-start`.
 *
 * Loaded on demand, because it needs Arrow.
 */
import { Schema } from 'apache-arrow';
import type { FastifyReply } from 'fastify';
import { RESULT_WAIT_MS } from '../../base/limits.ts';
import type { JobId } from '../../base/types.ts';
import { emptyBatch } from '../../data/arrow/column-builder.ts';
import type { BatchSource } from '../../data/arrow/sources.ts';
import { reshaped, widenedTo } from '../../data/arrow/table-shape.ts';
import { withNumbers } from '../../data/keyed/row-numbers.ts';
import type { JobState } from '../../state/model/job-types.ts';
import type { PartitionLogView } from '../../state/model/partition-types.ts';
import type { JobView } from '../../state/model/views.ts';
import type { DatasetContext } from '../datasets/dataset-context.ts';
import { writerFor } from '../datasets/table-bytes.ts';
import { evenBatches } from '../partitions/even-batches.ts';
import { type LogBatch, LogReader } from '../partitions/log-reader.ts';
import { firstRows } from '../partitions/log-runs.ts';
import { readJob } from '../request/caught-up.ts';
import type { RouteCall } from '../request/context.ts';
import { partitionsOf } from '../request/find-job.ts';
import { goneWith } from '../request/long-poll-limiter.ts';
import { sendBytes, sendFollowed } from '../request/send-bytes.ts';
import { enterFollower } from './result-follow.ts';
import { flawIn, noResult } from './result-state.ts';
import { neverComplete, noRowsYet, ResultWatch } from './result-watch.ts';

interface KeyedRequest extends RouteCall<DatasetContext> {
  readonly id: JobId;
  readonly numbered: boolean;
  /** The first row of each partition; null for the first that is left. */
  readonly from: readonly number[] | null;
}

/** Sends the rows of this log, which must not be empty. @throws PolarisError ROWS_DROPPED, OVERLOADED */
export async function sendKeyed(
  { context, request, reply, id, numbered, from }: KeyedRequest,
  log: PartitionLogView,
): Promise<FastifyReply> {
  const { contentType, write } = writerFor(request.headers.accept);
  const first = firstRows(log, from);
  const ranges = log.rows.map(({ end }, partition) => ({ start: first[partition]!, end }));
  const count = ranges.reduce((sum, { start, end }) => sum + end - start, 0);
  reply.type(contentType).headers({ vary: 'accept', 'polaris-rows': String(count), 'polaris-start': first.join() });
  if (request.method === 'HEAD') return reply.send();
  context.streams.enter(context, reply);
  const reader = readerOf(context, id, log, goneWith(reply));
  const columns = await reader.columns();
  async function* rows(): AsyncGenerator<LogBatch> {
    for (const [partition, range] of ranges.entries()) yield* reader.partition(partition, range);
  }
  const batches = count === 0 ? shown([columns], columns, numbered) : evenBatches(shown(rows(), columns, numbered));
  return sendBytes(context.data, reply, [], async () => write(batches));
}

/** @throws PolarisError ROWS_DROPPED, OVERLOADED, NO_RESULT, TIMED_OUT if there are no rows yet */
export async function followKeyed({
  context,
  request,
  reply,
  id,
  numbered,
  from,
}: KeyedRequest): Promise<FastifyReply> {
  const { name, contentType, write } = writerFor(request.headers.accept, true);
  const gone = enterFollower(context, reply);
  const watch = new ResultWatch(context, id, gone);
  const first = await watch.until((job) => newsOf(job, 0), RESULT_WAIT_MS);
  if (first === null) throw noRowsYet(id);
  const next = firstRows(first.log, from);
  const headers = { 'polaris-job': id, 'polaris-start': next.join() };
  if (first.log.schema === null) {
    if (first.state !== 'done' || first.flaw !== null) throw noResult({ id, ...first, isCollected: false });
    const empty = { batch: emptyBatch(new Schema([])), runs: [] };
    return sendFollowed(reply.type(contentType).headers(headers), async () => write(shown([empty], empty, numbered)));
  }
  const reader = readerOf(context, id, first.log, gone);
  const pause = await reader.columns();
  async function* rows({ log, state, isOver, flaw }: News): AsyncGenerator<LogBatch> {
    for (;;) {
      yield* reader.unread(next);
      // The empty batch is a heartbeat, and makes a buffering format flush its rows.
      yield pause;
      if (state === 'done' && flaw === null) return;
      if (isOver) throw neverComplete(id, flaw ?? `the job is ${state}`);
      const news = await watch.until((job) => newsOf(job, log.nextId));
      if (news !== null) ({ log, state, isOver, flaw } = news);
      reader.use(log);
    }
  }
  reply.type(contentType).headers(headers);
  return sendFollowed(reply, async () => write(shown(rows(first), pause, numbered, name === 'jsonl')));
}

interface News {
  readonly log: PartitionLogView;
  readonly state: JobState;
  readonly isOver: boolean;
  readonly flaw: string | null;
}

/** Null while the job is open and has no chunk from this id on. */
function newsOf(job: JobView, nextId: number): News | null {
  const log = partitionsOf(job).results;
  const isOver = job.finishedAt !== null;
  return isOver || log.nextId > nextId ? { log, state: job.state, isOver, flaw: flawIn(job, null) } : null;
}

function readerOf(context: DatasetContext, id: JobId, log: PartitionLogView, gone: AbortSignal): LogReader {
  const lookAgain = () => readJob(context, id, (job) => partitionsOf(job).results);
  return new LogReader({ blobStore: context.data.blobStore, log, lookAgain, gone });
}

/**
 * @param mayWiden each row of the format names its columns
 * @throws PolarisError BAD_SCHEMA at rows that came later and need other columns; their follower then reads again
 */
async function* shown(
  source: AsyncIterable<LogBatch> | Iterable<LogBatch>,
  columns: LogBatch,
  numbered: boolean,
  mayWiden = false,
): BatchSource {
  let { schema } = columns.batch;
  for await (const { batch: stored, runs } of source) {
    if (mayWiden) schema = widenedTo(schema, stored);
    const batch = reshaped(stored, schema);
    yield numbered ? withNumbers(batch, runs) : batch;
  }
}
