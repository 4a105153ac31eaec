/**
 * POST /v1/streams/:name: appends the rows of the body, in any format that datasets accept.
 *
 * A body of another type is lines of text, so `curl --data-binary @log.txt` works without a header.
 */
import type { FastifyReply, FastifyRequest } from 'fastify';
import { MEDIA_TYPES } from '../../api/media-types.ts';
import { must } from '../../base/assert.ts';
import type { BatchSource, ByteSource } from '../../data/arrow/sources.ts';
import type { Format } from '../../data/formats.ts';
import type { DatasetContext } from '../datasets/dataset-context.ts';
import { mediaType } from '../datasets/datasets.ts';
import { appendRows } from '../request/node-calls.ts';
import { checkPeer } from '../request/peers.ts';
import { parse } from '../request/request-schema.ts';
import type { HttpRoute } from '../request/route.ts';
import type { StreamAppends } from './append-rows.ts';
import type { KnownColumns } from './known-columns.ts';
import { APPEND_BYTES_SMALL, appendQuerySchema, parseGroup, parseProducer, parseStreamName } from './stream-schema.ts';

interface Appending {
  readonly appends: StreamAppends;
  readonly columns: KnownColumns;
}

export function appendRoutes(context: DatasetContext): readonly HttpRoute[] {
  let loaded: Promise<Appending> | null = null;
  const load = async (): Promise<Appending> => {
    const [{ StreamAppends }, { KnownColumns }] = await Promise.all([
      import('./append-rows.ts'),
      import('./known-columns.ts'),
    ]);
    return { appends: new StreamAppends(context), columns: new KnownColumns(context) };
  };
  return [
    {
      method: 'POST',
      url: '/v1/streams/:name',
      streams: true,
      handle: async (request, reply) => {
        loaded ??= load();
        return append(context, await loaded, request, reply);
      },
    },
    { method: 'POST', url: '/data/rows', handle: (request, reply) => takeGroup(context, request, reply) },
  ];
}

async function append(
  context: DatasetContext,
  { appends, columns }: Appending,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<FastifyReply> {
  const name = parseStreamName((request.params as { readonly name: string }).name);
  const { types = null } = parse(appendQuerySchema, request.query, 'the query');
  const { headers } = request;
  const producer = parseProducer(headers);
  // A small one takes no more memory than a job that is submitted.
  if (!(Number(headers['content-length']) <= APPEND_BYTES_SMALL)) context.streams.enter(reply);
  const [{ parseTypes, readBody }, { ANY_TABLE, withinLimits }, { cellTypesOf, explained }] = await Promise.all([
    import('../datasets/table-bytes.ts'),
    import('../../data/table-limits.ts'),
    import('./stream-columns.ts'),
  ]);
  const known = await columns.of(request, name);
  const { spoolDir, tableLimits: limits = ANY_TABLE } = context.data;
  const asked = parseTypes(types);
  const given = known === null ? asked : cellTypesOf(known);
  const options = { format: await formatOfRows(request), types: given, asked, spoolDir, limits };
  const body = request.body as ByteSource;
  try {
    const store = (batches: BatchSource) => appends.append(name, producer, withinLimits(batches, limits), known);
    return reply.send(await readBody(headers, body, options, store));
  } catch (thrown) {
    throw known === null ? thrown : explained(thrown, known);
  }
}

async function formatOfRows(request: FastifyRequest): Promise<Format> {
  const { FORMATS, formatNamed, formatOf } = await import('../../data/formats.ts');
  const type = mediaType(request) ?? MEDIA_TYPES.text;
  if (FORMATS.some(({ mediaTypes }) => mediaTypes.includes(type))) return formatOf(request.headers['content-type']);
  return must(formatNamed(type === 'application/json' ? 'jsonl' : 'text'), 'both formats exist');
}

async function takeGroup(context: DatasetContext, request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
  checkPeer(context, request);
  return reply.send(await appendRows(context.api, parseGroup(request.body)));
}
