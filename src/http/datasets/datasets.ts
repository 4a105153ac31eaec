/**
 * /v1/datasets: named tables. Any format is converted to one Arrow file, which is on enough disks before the log refers
 * to it, and back to the format that a client accepts. Both directions are streamed, so a dataset may be larger than
 * memory.
 *
 * Any node serves any dataset: it reads or stores the bytes itself, and only metadata goes to the leader. A version is
 * an entity tag, so If-Match makes a put a compare-and-set, and `If-None-Match: *` an insert.
 *
 * Invariant: a successful put is durable; a failed one leaves the dataset unchanged.
 */

import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { assert } from '../../base/assert.ts';
import { readAll } from '../../base/async/read-all.ts';
import { PolarisError } from '../../base/errors.ts';
import { BODY_BYTES_MAX, NAMING_TRIES_MAX } from '../../base/limits.ts';
import { SINCE } from '../../base/protocol.ts';
import { isoTime } from '../../base/text/iso-time.ts';
import type { ByteSource } from '../../data/arrow/sources.ts';
import { readLocalState } from '../../data/blobs/local-state.ts';
import { LARGE_BODY_BYTES, prepareThreads } from '../../data/conversion/conversion-thread.ts';
import type { DatasetJson } from '../../protocol/api/datasets.ts';
import { SQL_TYPE } from '../../protocol/api/media-types.ts';
import type { Change } from '../../state/commands/table.ts';
import { type Dataset, expiresAt } from '../../state/model/dataset-registry.ts';
import type { StateView } from '../../state/model/views.ts';
import { json, SENT_TABLE, TABLE, TEXT } from '../openapi/operation.ts';
import { accepted } from '../openapi/schema.ts';
import { atLeader, isForwarded, onLeader, readAtLeader } from '../request/forward.ts';
import { parseJsonBody } from '../request/json-body.ts';
import { change, readTable } from '../request/node-calls.ts';
import { readSchema } from '../request/query-parameters.ts';
import { booleanSchema, parse } from '../request/request-schema.ts';
import { requesterOf } from '../request/requester.ts';
import { sendTable } from '../request/send-bytes.ts';
import { pathText, type ReadContext } from '../request/state-reads.ts';
import { optionalBody } from '../route/body.ts';
import { checkedRoute, type Route, rawRoute, withoutMetadata } from '../route/route.ts';
import { leaderRoute, pageRoute, readRoute } from '../route/state-routes.ts';
import type { DatasetContext } from './dataset-context.ts';
import {
  type CommitRequest,
  commitSchema,
  type DatasetCommit,
  etagOf,
  parseExpected,
  parseName,
  parsePutQuery,
  putQuerySchema,
} from './dataset-schema.ts';
import { runQuery } from './query.ts';
import type { TakenIn } from './table-bytes.ts';
import { UploadProgress } from './upload-progress.ts';

const LIST = '/v1/datasets';
const JSON_TYPE = 'application/json';

export const DATASET_ROUTES: readonly Route<DatasetContext>[] = [
  pageRoute('GET /v1/datasets', {
    id: 'listDatasets',
    summary: 'Lists datasets',
    access: withoutMetadata('read'),
    list: 'datasets',
    answer: 'DatasetJson',
    items: (table) => table.datasets(),
    cursorOf: ({ name }) => name,
    look: datasetJson,
  }),
  checkedRoute('GET /v1/datasets/:name', {
    id: 'readDataset',
    summary: 'Streams the rows of a dataset',
    access: withoutMetadata('read'),
    query: readSchema,
    headers: ['If-None-Match'],
    answer: { 200: TABLE, 304: {} },
    errors: ['NOT_FOUND', 'NOT_ACCEPTABLE'],
    async handle(call) {
      const {
        context,
        request,
        reply,
        query: { consistency },
      } = call;
      const name = nameOf(request);
      const look = (table: StateView): DatasetJson => datasetJson(find(table, name));
      const { handle, version } = await (consistency === 'local'
        ? readTable(context.api, 'local', look)
        : readAtLeader(context, request, `${LIST}/${name}/info`, look));
      reply.header('etag', etagOf(version));
      if (request.headers['if-none-match']?.trim() === etagOf(version)) return reply.code(304).send();
      const { giveOut } = await import('./table-bytes.ts');
      const table = giveOut(context.data, { first: handle }, request.headers.accept);
      reply.header('polaris-rows', String(handle.rows));
      return sendTable(call, table, [handle]);
    },
  }),
  rawRoute('PUT /v1/datasets/:name', {
    id: 'putDataset',
    summary: 'Creates or replaces a dataset from an uploaded table, a query, or an existing dataset or result',
    access: withoutMetadata('submit'),
    streams: true,
    query: putQuerySchema,
    headers: ['If-Match', 'If-None-Match'],
    body: {
      media: () => ({
        ...SENT_TABLE,
        [SQL_TYPE]: TEXT,
        ...json(accepted(commitSchema.omit({ stamp: true }))),
      }),
    },
    answer: 'DatasetJson',
    errors: ['BAD_DATA', 'BAD_SCHEMA', 'DATASET_CONFLICT', 'UNSUPPORTED_MEDIA_TYPE', 'QUOTA_EXCEEDED'],
    async handle({ context, request, reply }) {
      const name = nameOf(request);
      const { ttlMs, pinned, reading } = parsePutQuery(request.query);
      const expected = parseExpected(request.headers);
      const body = request.body as ByteSource;
      if (mediaType(request) === JSON_TYPE) {
        const commit = parse(commitSchema, parseJsonBody(await readSmall(body)), 'the body');
        commit.expected ??= expected;
        commit.ttlMs ??= ttlMs;
        commit.pinned ||= pinned;
        return sendPut(reply, await commitStored(context, request, name, commit));
      }
      if (mediaType(request) === SQL_TYPE) {
        const sql = (await readSmall(body)).toString('utf8');
        const answer = await storeAnswer(context, request, reply, sql);
        return sendPut(reply, await commitDataset(context, request, name, { ...answer, expected, ttlMs, pinned }));
      }
      context.streams.enter(context, reply);
      using watch = new UploadProgress(request, reply);
      // The thread starts while this one loads Arrow, whose own formats need none.
      if (watch.bodyBytes > LARGE_BODY_BYTES && mediaType(request)?.includes('arrow') !== true) prepareThreads(1);
      const { takeIn } = await import('./table-bytes.ts');
      const { handle, stamp, ...described } = await takeIn(context.data, request.headers, body, {
        ...reading,
        suggestsDetect: true,
        marksValues: context.api.refusalBefore(SINCE.markedValues) === null,
        watch,
        limits: context.data.tableLimits,
      });
      const dataset = await commitDataset(context, request, name, { handle, stamp, expected, ttlMs, pinned });
      return sendPut(reply, { ...dataset, ...described });
    },
  }),
  checkedRoute('DELETE /v1/datasets/:name', {
    id: 'deleteDataset',
    summary: 'Deletes a dataset',
    access: withoutMetadata('operate'),
    headers: ['If-Match'],
    answer: 'DatasetJson',
    errors: ['NOT_FOUND', 'DATASET_CONFLICT'],
    async handle({ context, request, reply }) {
      const name = nameOf(request);
      const expected = parseExpected(request.headers);
      return onLeader({ context, request, reply }, { write: true }, async () =>
        reply.send(await changeDataset(context, request, { kind: 'drop-dataset', name, expected })),
      );
    },
  }),
  readRoute('GET /v1/datasets/:name/info', {
    id: 'getDataset',
    summary: 'Returns the version, size and expiry of a dataset',
    access: withoutMetadata('read'),
    params: { name: parseName },
    answer: 'DatasetJson',
    errors: ['NOT_FOUND'],
    look: (table, { params }) => datasetJson(find(table, params.name)),
  }),
  leaderRoute('POST /v1/datasets/:name/pin', {
    id: 'pinDataset',
    summary: 'Pins a dataset, so that it does not expire, or unpins it',
    access: withoutMetadata('submit'),
    params: { name: parseName },
    body: optionalBody(z.strictObject({ pinned: booleanSchema.default(true) })),
    answer: 'DatasetJson',
    errors: ['NOT_FOUND'],
    run: ({ context, request, params: { name }, body: { pinned } }) =>
      changeDataset(context, request, { kind: 'pin-dataset', name, pinned }),
  }),
];

/** Runs a query and stores its result, which does not pass through the client. */
async function storeAnswer(
  { queries, ...context }: DatasetContext,
  request: FastifyRequest,
  reply: FastifyReply,
  sql: string,
): Promise<TakenIn> {
  if (queries === undefined) throw new PolarisError('NO_QUERY_ENGINE', 'this node runs no queries; use another one');
  const result = await runQuery({ context: { ...context, queries }, request, reply }, sql);
  try {
    const { storeBatches } = await import('./table-bytes.ts');
    return await storeBatches(context.data, result.batches());
  } finally {
    await result.close();
  }
}

/**
 * Gives data that is already stored another name. The handle comes from a client, so it is checked against the data.
 * Only nodes may send a `stamp`, which says how long the copies can be relied on; the leader checks it again.
 */
async function commitStored(
  context: DatasetContext,
  request: FastifyRequest,
  name: string,
  { stamp, ...commit }: CommitRequest,
): Promise<DatasetJson> {
  if (isForwarded(request) !== (stamp !== null)) {
    throw new PolarisError('BAD_REQUEST', 'stamp is only for requests between nodes; leave it out');
  }
  if (stamp !== null) return commitAtLeader(context, request, name, { ...commit, stamp });
  const { api, data } = context;
  const { hash } = commit.handle;
  const { checkHandle } = await import('./stored-handles.ts');
  await checkHandle(data.blobStore, commit.handle);
  // A blob that the log refers to has enough copies, which are not deleted. Otherwise they are ensured first. A worker
  // node has no replica to look this up.
  const isReferenced = data.copies !== null && (await readLocalState(api, (table) => table.isHeld(hash)));
  const ensured = isReferenced ? 0 : await data.blobStore.restamp(hash);
  return commitDataset(context, request, name, { ...commit, stamp: ensured });
}

/** What storing a dataset needs. */
export type StoreContext = ReadContext & Pick<DatasetContext, 'data'>;

/** Commits a dataset whose data is on enough disks. */
export async function commitDataset(
  context: StoreContext,
  request: FastifyRequest,
  name: string,
  commit: DatasetCommit,
): Promise<DatasetJson> {
  let { stamp } = commit;
  for (let tries = 1; ; tries++) {
    // Do not commit after a disconnect. A client or proxy that gave up on a slow put sends it again, and may have
    // replaced the dataset since.
    if (request.raw.socket.destroyed) throw new PolarisError('BAD_REQUEST', 'the connection closed during the request');
    try {
      return await commitAtLeader(context, request, name, { ...commit, stamp });
    } catch (thrown) {
      // If the commit is slow, the garbage collector condemns the copies. This node still has one and restamps it.
      const isCondemned = thrown instanceof PolarisError && thrown.code === 'BLOB_CONDEMNED';
      if (!isCondemned || tries === NAMING_TRIES_MAX) throw thrown;
      stamp = await context.data.blobStore.restamp(commit.handle.hash);
    }
  }
}

/** The leader commits. It checks forwarded commits against the data, since any client can pretend to be a node. */
async function commitAtLeader(
  context: StoreContext,
  request: FastifyRequest,
  name: string,
  commit: DatasetCommit,
): Promise<DatasetJson> {
  const leaderRequest = {
    request,
    method: 'PUT',
    path: `${LIST}/${name}`,
    write: true,
    body: commit,
  };
  return atLeader(context, leaderRequest, async () => {
    if (isForwarded(request)) {
      const { checkStored } = await import('./stored-handles.ts');
      await checkStored(context.data.blobStore, commit);
    }
    return changeDataset(context, request, { kind: 'put-dataset', name, ...commit });
  });
}

/** Returns the dataset as this change left it; by the time of the response it may have changed again. */
async function changeDataset(
  context: ReadContext,
  request: FastifyRequest,
  command: Change<'put-dataset' | 'drop-dataset' | 'pin-dataset'>,
): Promise<DatasetJson> {
  const outcome = await change(context.api, command, requesterOf(context, request));
  assert('dataset' in outcome, 'the outcome of a dataset change has the dataset');
  return datasetJson(outcome.dataset);
}

function sendPut(reply: FastifyReply, dataset: DatasetJson): FastifyReply {
  return reply.header('etag', etagOf(dataset.version)).send(dataset);
}

function nameOf(request: FastifyRequest): string {
  return parseName(pathText(request, 'name'));
}

function find(table: StateView, name: string): Dataset {
  const dataset = table.dataset(name);
  if (dataset === undefined) throw new PolarisError('NOT_FOUND', `there is no dataset "${name}"`);
  return dataset;
}

function datasetJson(dataset: Dataset): DatasetJson {
  const { name, version, handle, putAt, ttlMs, pinned } = dataset;
  const end = expiresAt(dataset);
  return {
    name,
    version,
    handle,
    ttlMs,
    pinned,
    putAt: isoTime(putAt),
    expiresAt: end === null ? null : isoTime(end),
  };
}

export function mediaType({ headers }: FastifyRequest): string | undefined {
  return headers['content-type']?.split(';', 1)[0]?.trim().toLowerCase();
}

/** @throws PolarisError BODY_TOO_LARGE */
function readSmall(body: ByteSource): Promise<Buffer> {
  const tooLarge = () => new PolarisError('BODY_TOO_LARGE', `JSON may have at most ${BODY_BYTES_MAX} bytes`);
  return readAll(body, BODY_BYTES_MAX, tooLarge);
}
