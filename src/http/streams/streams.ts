/**
 * /v1/streams: rows under a name that grow until the stream is sealed. Any node takes any request; appends and reads transfer
 * their rows through the node that got the request, and only numbers and handles go to the leader.
 */

import type { FastifyRequest } from 'fastify';
import { SINCE } from '../../base/protocol.ts';
import { STREAM_HEADER } from '../../protocol/api/streams.ts';
import type { DatasetContext } from '../datasets/dataset-context.ts';
import { type Operation, TABLE } from '../openapi/operation.ts';
import { onLeader } from '../request/forward.ts';
import { change, readTable, requireProtocol } from '../request/node-calls.ts';
import { expectNothing, parse } from '../request/request-schema.ts';
import { requesterOf } from '../request/requester.ts';
import { pathText } from '../request/state-reads.ts';
import { onReplica } from '../results/result-relay.ts';
import { jsonBody, optionalBody } from '../route/body.ts';
import { type Access, type Route, type RouteName, rawRoute } from '../route/route.ts';
import { type LeaderState, leaderRoute, pageRoute, readRoute } from '../route/state-routes.ts';
import { APPEND_ROUTES, appendingOf } from './appends.ts';
import { readRows } from './read-rows.ts';
import { findStream, requireSameStream, streamJson } from './stream-json.ts';
import {
  parseChanges,
  parseReaderName,
  parseStreamName,
  positionSchema,
  readQuerySchema,
  streamChangesSchema,
} from './stream-schema.ts';

export const STREAM_ROUTES: readonly Route<DatasetContext>[] = [
  pageRoute('GET /v1/streams', {
    id: 'listStreams',
    summary: 'Lists streams',
    access: { role: 'read', namespace: 'request', showsMetadata: false },
    since: SINCE.streams,
    list: 'streams',
    answer: 'StreamJson',
    items: (table) => table.streams(),
    cursorOf: ({ name }) => name,
    look: streamJson,
  }),
  rawRoute('GET /v1/streams/:name', {
    id: 'readStream',
    summary: 'Reads a stream, starting at any row',
    access: { role: 'read', namespace: 'request', showsMetadata: false },
    since: SINCE.streams,
    query: readQuerySchema,
    headers: ['polaris-stream'],
    answer: { 200: TABLE },
    errors: ['NOT_FOUND', 'ROWS_DROPPED', 'NOT_ACCEPTABLE'],
    handle: (context, request, reply) => onReplica(context, request, reply, () => readRows(context, request, reply)),
  }),
  ...APPEND_ROUTES,
  readRoute('GET /v1/streams/:name/info', {
    id: 'getStream',
    summary: 'Returns the size, settings and readers of a stream',
    access: { role: 'read', namespace: 'request', showsMetadata: false },
    since: SINCE.streams,
    params: { name: parseStreamName },
    headers: ['polaris-stream'],
    answer: 'StreamJson',
    errors: ['NOT_FOUND'],
    look(table, { context, request, params }) {
      const stream = findStream(table, params.name);
      requireSameStream(context, request, stream);
      return streamJson(stream);
    },
  }),
  changeRoute('PATCH /v1/streams/:name', {
    id: 'changeStream',
    summary: 'Changes the columns of a stream, or how long it keeps rows. Creates the stream if there is none',
    access: { role: 'operate', namespace: 'request', showsMetadata: false },
    body: optionalBody(streamChangesSchema),
    errors: ['NAME_TAKEN', 'BAD_SCHEMA', 'STREAM_SEALED', 'WRONG_STATE'],
    /** Creates the stream if there is none, so that a job can wait for its first row. */
    prepare(request, context) {
      const { retention: changes, columns: wanted } = parseChanges(request.body);
      const name = nameOf(request);
      const command = { kind: 'set-stream', name, changes, create: true, seal: false } as const;
      if (wanted.length === 0) return (commit) => commit(command);
      // An older leader would answer that there is no such field.
      requireProtocol(context.api, SINCE.columnChanges);
      return async (commit) => {
        const { addColumns } = await import('./add-columns.ts');
        await addColumns(await appendingOf(context), request, {
          ...{ name, wanted },
          commit: (columns) => commit({ ...command, ...(columns !== null && { columns }) }),
        });
      };
    },
  }),
  changeRoute('POST /v1/streams/:name/seal', {
    id: 'sealStream',
    summary: 'Seals a stream: it gets no more rows, and its jobs can end',
    access: { role: 'submit', namespace: 'request', showsMetadata: false },
    errors: ['NOT_FOUND'],
    prepare(request) {
      expectNothing(request.body ?? undefined, 'the body');
      const name = nameOf(request);
      return (commit) =>
        commit({
          kind: 'set-stream',
          name,
          changes: {},
          create: false,
          seal: true,
        });
    },
  }),
  leaderRoute('DELETE /v1/streams/:name', {
    id: 'deleteStream',
    summary: 'Deletes a stream that no unfinished job reads',
    access: { role: 'operate', namespace: 'request', showsMetadata: false },
    since: SINCE.streams,
    params: { name: parseStreamName },
    answer: 'StreamJson',
    errors: ['NOT_FOUND', 'WRONG_STATE'],
    async run({ context: { api }, params: { name }, change }) {
      const before = await readTable(api, 'linearizable', (table) => streamJson(findStream(table, name)));
      await change({ kind: 'drop-stream', name });
      return before;
    },
  }),
  changeRoute('PUT /v1/streams/:name/readers/:reader', {
    id: 'setReader',
    summary: 'Saves your read position under the name `:reader`. The stream keeps the rows from there on',
    // A reader keeps rows from being dropped.
    access: { role: 'submit', namespace: 'request', showsMetadata: false },
    headers: ['polaris-stream'],
    body: jsonBody(positionSchema),
    errors: ['NOT_FOUND', 'ROWS_DROPPED'],
    prepare(request, context) {
      const { row: position } = parse(positionSchema, request.body, 'the body');
      const [name, reader] = [nameOf(request), readerOf(request)];
      return async (commit) => {
        if (STREAM_HEADER in request.headers) {
          await readTable(context.api, 'linearizable', (table) =>
            requireSameStream(context, request, findStream(table, name)),
          );
        }
        await commit({ kind: 'set-reader', name, reader, position });
      };
    },
  }),
  changeRoute('DELETE /v1/streams/:name/readers/:reader', {
    id: 'deleteReader',
    summary: 'Removes a saved read position, so that unread rows may be dropped',
    access: { role: 'submit', namespace: 'request', showsMetadata: false },
    errors: ['NOT_FOUND'],
    prepare(request) {
      expectNothing(request.body ?? undefined, 'the body');
      const reader = readerOf(request);
      const name = nameOf(request);
      return (commit) =>
        commit({
          kind: 'set-reader',
          name,
          reader,
          position: null,
        });
    },
  }),
];

interface ChangeDeclaration extends Omit<Operation, 'answer'> {
  readonly access: Access;
  /** Validates the request where it arrives, and returns the part that runs on the leader. */
  prepare(request: FastifyRequest, context: DatasetContext): (commit: LeaderState['change']) => Promise<unknown>;
}

/** Changes a stream, and responds with the stream as it is after that. */
function changeRoute(name: RouteName, declared: ChangeDeclaration): Route<DatasetContext> {
  return rawRoute(name, {
    ...declared,
    since: SINCE.streams,
    answer: 'StreamJson',
    async handle(context, request, reply) {
      const make = declared.prepare(request, context);
      expectNothing(request.query, 'the query');
      return onLeader(context, { request, reply, write: true }, async () => {
        await make((command) => change(context.api, command, requesterOf(context, request)));
        return reply.send(
          await readTable(context.api, 'local', (table) => streamJson(findStream(table, nameOf(request)))),
        );
      });
    },
  });
}

function nameOf(request: FastifyRequest): string {
  return parseStreamName(pathText(request, 'name'));
}

function readerOf(request: FastifyRequest): string {
  return parseReaderName(pathText(request, 'reader'));
}
