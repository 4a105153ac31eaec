/**
 * /v1/jobs/:id/result: the rows of a job as one table in any dataset format, while it runs and afterwards.
 *
 * Any node responds. It waits until its replica is as new as the leader's, reads the list of blobs once, and sends them from
 * wherever they are stored. The headers say whether the result is complete. With `follow`, rows are sent in range order as
 * they are committed; if the result can no longer become complete, the connection is closed before the end of the response.
 *
 * A result without rows is an error, because its columns are unknown, and an empty table would fail later in the client.
 */
import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { ResultInfoJson } from '../../api/jobs.ts';
import { PolarisError } from '../../base/errors.ts';
import type { Range } from '../../base/types.ts';
import type { Consistency } from '../../daemon/interfaces/node-api.ts';
import type { DatasetContext } from '../datasets/dataset-context.ts';
import { caughtUp, readJob } from '../request/caught-up.ts';
import { findJob } from '../request/find-job.ts';
import { onLeader } from '../request/forward.ts';
import { readTable } from '../request/node-calls.ts';
import { parse } from '../request/request-schema.ts';
import type { HttpRoute } from '../request/route.ts';
import { sendBytes } from '../request/send-bytes.ts';
import { JSON_TYPE, pathId } from '../request/state-reads.ts';
import { followOutputs } from './result-follow.ts';
import { ResultRelays } from './result-relay.ts';
import { noResult, type ResultState, resultInfo, resultState, rowsOf } from './result-state.ts';

/** Ranges in the `polaris-ranges` header, some 2 KB; `/result/info` has all of them. */
const RESULT_RANGES_SHOWN = 64;

const consistency = z.enum(['linearizable', 'local'], 'must be linearizable or local').default('linearizable');
const range = z
  .string('may be given only once')
  .regex(/^-?\d{1,16}:-?\d{1,16}$/, 'must be START:END, such as 0:100')
  .optional();
export const infoSchema = z.strictObject({ consistency, range });
/** A bare `?follow` is true. */
const flag = z
  .enum(['true', 'false', ''], 'must be true or false')
  .default('false')
  .transform((text) => text !== 'false');
export const resultSchema = infoSchema.extend({ follow: flag, numbered: flag });

export function resultRoutes(context: DatasetContext): readonly HttpRoute[] {
  const relays = new ResultRelays(context, context.open);
  const url = '/v1/jobs/:id/result';
  return [
    {
      method: 'GET',
      url,
      handle: async (request, reply) => {
        const query = parseResultQuery(request.query);
        const handle = () => read(context, request, reply, query);
        // A node without copies has no replica either.
        return context.data.copies === null ? relays.answer(request, reply, handle) : handle();
      },
    },
    { method: 'GET', url: `${url}/info`, handle: (request, reply) => show(context, request, reply) },
  ];
}

async function read(
  context: DatasetContext,
  request: FastifyRequest,
  reply: FastifyReply,
  { range, follow, numbered, consistency }: ResultQuery,
): Promise<FastifyReply> {
  const from = parseStart(request.headers['polaris-start']);
  const id = await caughtUp(context, request, consistency);
  const result = await readJob(context, id, (job) => resultState(job, range));
  const follows = follow && request.method !== 'HEAD';
  if (result.log !== null) {
    const { followKeyed, sendKeyed } = await import('./keyed-result.ts');
    const keyed = { request, reply, id, numbered, from };
    if (follows) return followKeyed(context, keyed);
    if (result.log.schema === null) throw noResult(result);
    reply.headers(headersOf(result));
    return sendKeyed(context, keyed, result.log);
  }
  if (numbered || from !== null) {
    throw new PolarisError('BAD_REQUEST', `job ${id} has no partitions, so the rows of its result have no numbers`);
  }
  if (follows) return followOutputs(context, request, reply, { id, range });
  const [first, ...rest] = result.outputs;
  if (first === undefined) throw noResult(result);
  const { giveOut } = await import('../datasets/table-bytes.ts');
  const wanted = { first: first.handle, rest: rest.map(({ handle }) => handle) };
  const { contentType, open } = giveOut(context.data, wanted, request.headers.accept);
  reply.type(contentType).header('vary', 'accept').headers(headersOf(result));
  if (request.method === 'HEAD') return reply.send();
  const hashes = result.outputs.map(({ handle }) => handle.hash);
  context.streams.enter(reply);
  return sendBytes(context.data, reply, hashes, open);
}

async function show(context: DatasetContext, request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
  const id = pathId(request);
  const { consistency, range } = parseResultInfoQuery(request.query);
  const answer = async () => reply.type(JSON_TYPE).send(JSON.stringify(await infoOf(context, id, range)));
  if (consistency === 'local' && context.data.copies !== null) return answer();
  return onLeader(context, { request, reply, write: false }, async () => {
    await readTable(context.api, 'linearizable', () => null);
    return answer();
  });
}

function infoOf(context: DatasetContext, id: string, range: Range | null): Promise<ResultInfoJson> {
  const look = () =>
    readTable(context.api, 'local', (table) => resultInfo(resultState(findJob(table, id), range), table.appliedIndex));
  return context.readQueue.run(look);
}

/** What a client that reads only the rows needs to know. */
function headersOf(result: ResultState): Record<string, string> {
  const shown = result.ranges.slice(0, RESULT_RANGES_SHOWN).map(({ start, end }) => `${start}:${end}`);
  const more = result.ranges.length > shown.length ? ['...'] : [];
  return {
    'polaris-job': result.id,
    'polaris-state': result.state,
    'polaris-complete': String(result.isComplete),
    'polaris-rows': String(rowsOf(result.outputs)),
    'polaris-ranges': [...shown, ...more].join(','),
  };
}

interface ResultInfoQuery {
  readonly consistency: Consistency;
  /** Null for all points. */
  readonly range: Range | null;
}

interface ResultQuery extends ResultInfoQuery {
  /** Send further rows as they are committed, until the job ends. */
  readonly follow: boolean;
  /** Add the partition of each row, and its number in it. */
  readonly numbered: boolean;
}

/** @throws PolarisError BAD_REQUEST, BAD_RANGE */
function parseResultQuery(query: unknown): ResultQuery {
  const { range: text, ...rest } = parse(resultSchema, query, 'the query');
  return { ...rest, range: rangeOf(text) };
}

/** @throws PolarisError BAD_REQUEST, BAD_RANGE */
function parseResultInfoQuery(query: unknown): ResultInfoQuery {
  const { range: text, ...rest } = parse(infoSchema, query, 'the query');
  return { ...rest, range: rangeOf(text) };
}

function rangeOf(text: string | undefined): Range | null {
  if (text === undefined) return null;
  const [start = Number.NaN, end = Number.NaN] = text.split(':').map(Number);
  if (Number.isSafeInteger(start) && Number.isSafeInteger(end) && start < end) return { start, end };
  throw new PolarisError('BAD_RANGE', `range ${text} must be A:B with A < B, both within ±(2^53-1)`);
}

/** The first row of each partition; null without the header. A URL is too short for them. @throws PolarisError BAD_REQUEST */
function parseStart(header: string | string[] | undefined): readonly number[] | null {
  if (header === undefined) return null;
  if (typeof header === 'string' && /^\d{1,15}(,\d{1,15})*$/.test(header)) return header.split(',').map(Number);
  throw new PolarisError('BAD_REQUEST', 'polaris-start must have one row for each partition, such as 17,0,4');
}
