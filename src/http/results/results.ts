/**
 * /v1/jobs/:id/result: the rows of a job as one table in any dataset format, while it runs and afterwards.
 *
 * Any node responds. It waits until its replica is as new as the leader's, reads the list of blobs once, and sends them
 * from wherever they are stored. A result that is not complete is an error, unless the request asks for a part. With `follow`, rows are sent in range
 * order as they are committed; if the result can no longer become complete, the connection is closed before the end of
 * the response.
 *
 * A complete result without rows is a table without columns. Until it is complete, a result without rows is an error.
 */
import type { FastifyReply } from 'fastify';
import { PolarisError } from '../../base/errors.ts';
import { RAW_TYPE } from '../../protocol/api/program-result.ts';
import type { DatasetContext } from '../datasets/dataset-context.ts';
import { BINARY, TABLE } from '../openapi/operation.ts';
import { caughtUp, readJob } from '../request/caught-up.ts';
import { findJob, JOB_ERRORS, pathId } from '../request/find-job.ts';
import { flagSchema, rangeOf, rangeSchema, readSchema } from '../request/query-parameters.ts';
import { sendTable } from '../request/send-bytes.ts';
import { answerLook, JSON_TYPE } from '../request/state-reads.ts';
import { checkedRoute, type QueryCall, type Route, withoutMetadata } from '../route/route.ts';
import { ANSWER_ROUTES } from './answers.ts';
import { followOutputs } from './result-follow.ts';
import { onReplica } from './result-relay.ts';
import { shapeOf } from './result-shape.ts';
import { earlierOutput, resultParts } from './result-slices.ts';
import {
  incompleteResult,
  noResult,
  type OutputPart,
  type ResultState,
  resultInfo,
  resultState,
  rowsOfParts,
} from './result-state.ts';

/** Ranges in the `polaris-ranges` header, some 2 KB; `/result/info` has all of them. */
const RESULT_RANGES_SHOWN = 64;

const infoSchema = readSchema.extend({ range: rangeSchema });
const resultSchema = infoSchema.extend({
  follow: flagSchema,
  partial: flagSchema,
  numbered: flagSchema,
  input: flagSchema,
});

export const RESULT_ROUTES: readonly Route<DatasetContext>[] = [
  ...ANSWER_ROUTES,
  checkedRoute('GET /v1/jobs/:id/result', {
    id: 'readResult',
    summary: 'Streams the result of a job',
    access: withoutMetadata('read'),
    query: resultSchema,
    headers: ['polaris-start'],
    answer: { 200: { ...TABLE, [RAW_TYPE]: BINARY } },
    errors: [...JOB_ERRORS, 'NO_RESULT', 'WRONG_STATE', 'NOT_ACCEPTABLE', 'ROWS_DROPPED'],
    handle: (call) => onReplica(call, () => read(call)),
  }),
  checkedRoute('GET /v1/jobs/:id/result/info', {
    id: 'getResultInfo',
    summary: 'Returns the size and completeness of a result',
    access: withoutMetadata('read'),
    query: infoSchema,
    answer: 'ResultInfoJson',
    errors: JOB_ERRORS,
    async handle({ query: { consistency, range: text }, ...call }) {
      const id = pathId(call.request);
      const range = rangeOf(text);
      // A node without copies has no replica, so the leader answers.
      const needed = call.context.data.copies === null ? 'linearizable' : consistency;
      return answerLook(call, needed, {
        look: (table) => ({ result: resultState(findJob(table, id), range), index: table.appliedIndex }),
        async send({ result, index }) {
          const parts = await resultParts(call.context.data.blobStore, result, range);
          return call.reply.type(JSON_TYPE).send(JSON.stringify(resultInfo(result, parts, index)));
        },
      });
    },
  }),
];

async function read(call: QueryCall<DatasetContext, typeof resultSchema>): Promise<FastifyReply> {
  const { context, request, reply, query } = call;
  const { follow, numbered, input, consistency } = query;
  const range = rangeOf(query.range);
  const from = parseStart(request.headers['polaris-start']);
  const id = await caughtUp(context, request, consistency);
  const { result, shape, isOpenEnded } = await readJob(context, id, (job) => ({
    result: resultState(job, range),
    shape: shapeOf(job.spec, input),
    isOpenEnded: job.isOpenEnded,
  }));
  // A job over an open stream has no whole result, so each request is for a part.
  const isRefused = !result.isComplete && !query.partial && range === null && !isOpenEnded;
  const follows = follow && request.method !== 'HEAD';
  if (result.log !== null) {
    if (result.log.schema === null && result.isComplete && !follows) return sendEmpty(call, result);
    const { followKeyed, sendKeyed } = await import('./keyed-result.ts');
    const keyed = { ...call, id, numbered, from };
    if (follows) return followKeyed(keyed);
    if (result.log.schema === null) throw noResult(result);
    if (isRefused) throw incompleteResult(result);
    reply.headers(headersOf(result, []));
    return sendKeyed(keyed, result.log);
  }
  if (numbered || from !== null) {
    throw new PolarisError('BAD_REQUEST', `job ${id} has no partitions, so the rows of its result have no numbers`);
  }
  if (follows) return followOutputs(call, { id, range, shape });
  const { giveResult, wantsRaw } = await import('./result-bytes.ts');
  const parts = await resultParts(context.data.blobStore, result, range);
  const [first, ...rest] = parts;
  reply.header('vary', 'accept');
  // Programs may print nothing.
  if (first === undefined && !wantsRaw(shape, request.headers.accept)) {
    const earlier = await earlierOutput(context.data.blobStore, result, range);
    if (result.isComplete && !result.isCollected && earlier === undefined) return sendEmpty(call, result);
    throw noResult({ ...result, earlier });
  }
  if (isRefused) throw incompleteResult(result);
  if (first === undefined) return reply.type(RAW_TYPE).headers(headersOf(result, parts)).send(Buffer.alloc(0));
  const table = giveResult(context, shape, { first, rest }, request.headers.accept);
  reply.headers(headersOf(result, parts));
  // Each answer is repeated for the rows of its chunk.
  if (shape.pairing?.isChunked === true) reply.removeHeader('polaris-rows');
  return sendTable(call, table, parts);
}

async function sendEmpty(
  call: QueryCall<DatasetContext, typeof resultSchema>,
  result: ResultState,
): Promise<FastifyReply> {
  const table = (await import('./result-bytes.ts')).giveEmpty(call.request.headers.accept);
  call.reply.header('vary', 'accept').headers(headersOf(result, []));
  return sendTable(call, table, []);
}

/** What a client that reads only the rows needs to know. */
function headersOf(result: ResultState, parts: readonly OutputPart[]): Record<string, string> {
  const ranges = result.ranges(RESULT_RANGES_SHOWN + 1);
  const shown = ranges.slice(0, RESULT_RANGES_SHOWN).map(({ start, end }) => `${start}:${end}`);
  const more = ranges.length > shown.length ? ['...'] : [];
  return {
    'polaris-job': result.id,
    'polaris-state': result.state,
    'polaris-complete': String(result.isComplete),
    'polaris-rows': String(rowsOfParts(parts)),
    'polaris-ranges': [...shown, ...more].join(','),
  };
}

/**
 * The first row of each partition; null without the header. A URL is too short for them.
 * @throws PolarisError BAD_REQUEST
 */
function parseStart(header: string | string[] | undefined): readonly number[] | null {
  if (header === undefined) return null;
  if (typeof header === 'string' && /^\d{1,15}(,\d{1,15})*$/.test(header)) return header.split(',').map(Number);
  throw new PolarisError('BAD_REQUEST', 'polaris-start must have one row for each partition, such as 17,0,4');
}
