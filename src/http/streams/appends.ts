/**
 * POST /v1/streams/:name: appends the rows of the body, in any format that datasets accept.
 *
 * A body of another type is lines of text, so `curl --data-binary @log.txt` works without a header.
 */
import { randomUUID } from 'node:crypto';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { must } from '../../base/assert.ts';
import { hasCode } from '../../base/failures/expected-errors.ts';
import { type BatchSource, type ByteSource, bytesOf, sourceOf } from '../../data/arrow/sources.ts';
import type { Format } from '../../data/formats.ts';
import { MEDIA_TYPES } from '../../protocol/api/media-types.ts';
import type { AppendJson } from '../../protocol/api/streams.ts';
import type { DatasetContext } from '../datasets/dataset-context.ts';
import { mediaType } from '../datasets/datasets.ts';
import { UploadProgress } from '../datasets/upload-progress.ts';
import { json, SENT_TABLE } from '../openapi/operation.ts';
import type { RouteCall } from '../request/context.ts';
import { appendRows, createStream } from '../request/node-calls.ts';
import { parse } from '../request/request-schema.ts';
import { pathText } from '../request/state-reads.ts';
import { perNamespace } from '../route/per-namespace.ts';
import { peerRoute, type Route, rawRoute, withoutMetadata } from '../route/route.ts';
import type { StreamAppends } from './append-rows.ts';
import type { KnownColumns } from './known-columns.ts';
import type { StreamColumns } from './stream-columns.ts';
import { APPEND_BYTES_SMALL, appendQuerySchema, groupSchema, parseProducer, parseStreamName } from './stream-schema.ts';

/** Errors that may be due to an outdated view of the stream's columns. No row is stored after any of them. */
const MISFITS = ['BAD_DATA', 'BAD_SCHEMA', 'SCHEMA_CONFLICT'] as const;

export interface Appending {
  readonly appends: StreamAppends;
  readonly columns: KnownColumns;
}

/** Returns a namespace's objects for appending. They are loaded at the first call, because they need Arrow. */
export const appendingOf = perNamespace(async (context: DatasetContext): Promise<Appending> => {
  const [{ StreamAppends }, { KnownColumns }] = await Promise.all([
    import('./append-rows.ts'),
    import('./known-columns.ts'),
  ]);
  return { appends: new StreamAppends(context), columns: new KnownColumns(context) };
});

export const APPEND_ROUTES: readonly Route<DatasetContext>[] = [
  rawRoute('POST /v1/streams/:name', {
    id: 'appendRows',
    summary: 'Appends rows, and returns their positions in the stream. The first append creates the stream',
    access: withoutMetadata('submit'),
    streams: true,
    query: appendQuerySchema,
    headers: ['polaris-producer', 'polaris-sequence', 'polaris-spellings'],
    body: { media: () => ({ ...SENT_TABLE, ...json({}) }) },
    answer: 'AppendJson',
    errors: ['BAD_DATA', 'BAD_SCHEMA', 'BAD_SEQUENCE', 'STREAM_SEALED', 'STREAM_FULL', 'NAME_TAKEN', 'QUOTA_EXCEEDED'],
    handle: append,
  }),
  peerRoute('POST /data/rows', {
    handle: async ({ context: { api }, request, reply }) =>
      reply.send(await appendRows(api, parse(groupSchema, request.body, 'the body'))),
  }),
  peerRoute('POST /data/streams', {
    handle: async ({ context: { api }, request, reply }) =>
      reply.send(await createStream(api, parse(groupSchema.pick({ stream: true }), request.body, 'the body').stream)),
  }),
];

async function append({ context, request, reply }: RouteCall<DatasetContext>): Promise<FastifyReply> {
  using _progress = new UploadProgress(request, reply);
  const { appends, columns } = await appendingOf(context);
  const name = parseStreamName(pathText(request, 'name'));
  const { types = null, ...reading } = parse(appendQuerySchema, request.query, 'the query');
  const { headers } = request;
  const producer = parseProducer(headers);
  // A small append is not counted as a transfer, since it takes no more memory than a submit.
  const isSmall = Number(headers['content-length']) <= APPEND_BYTES_SMALL;
  if (!isSmall) context.streams.enter(context, reply);
  const [{ parseTypes }, { readAppend }, { ANY_TABLE }, { cellTypesOf, explained }] = await Promise.all([
    import('../../data/text/parse-types.ts'),
    import('../../data/conversion/large-tables.ts'),
    import('../../data/table-limits.ts'),
    import('./stream-columns.ts'),
  ]);
  const { spoolDir, tableLimits: limits = ANY_TABLE } = context.data;
  const asked = parseTypes(types);
  const format = await formatOfRows(request);
  // A stream records missing keys, but has one type for a mixed column of a sheet.
  const marking = { marksValues: appends.listsKeys && format.name !== 'xlsx', isReadOnce: true };
  const attempt = async (body: ByteSource, known: StreamColumns | null): Promise<FastifyReply> => {
    const upload = {
      headers: { 'content-type': headers['content-type'], 'content-encoding': headers['content-encoding'] },
      mediaType: format.mediaTypes[0]!,
      reading: {
        ...reading,
        ...marking,
        asked,
        names: known?.schema.fields.map(({ name }) => name),
        isAppend: known !== null,
      },
      types: known === null ? asked : cellTypesOf(known.schema),
      spellings: headers['polaris-spellings']?.toString(),
      limits,
      spoolDir,
      spoolName: randomUUID(),
    };
    let appended = null as AppendJson | null;
    try {
      const notes = await readAppend(upload, body, async (batches: BatchSource) => {
        appended = await appends.append(name, producer, batches, known);
      });
      return reply.send({ ...must(appended, 'rows that were read are appended'), ...notes });
    } catch (thrown) {
      throw known === null ? thrown : explained(thrown, known.schema);
    }
  };
  // Each attempt is awaited, since the reports of progress end when this function returns.
  if (!isSmall) return await attempt(request.body as ByteSource, await columns.latest(request, name));
  // A small body can be read again, so the leader is asked for the columns only when the rows do not fit those known
  // here.
  const bytes = await bytesOf(request.body as ByteSource);
  const known = await columns.local(request, name);
  try {
    return await attempt(sourceOf(bytes), known);
  } catch (thrown) {
    if (!hasCode(thrown, ...MISFITS)) throw thrown;
    const latest = await columns.latest(request, name);
    if (latest === null || latest.changes.length === known?.changes.length) throw thrown;
    return await attempt(sourceOf(bytes), latest);
  }
}

async function formatOfRows(request: FastifyRequest): Promise<Format> {
  const { FORMATS, formatNamed, formatOf } = await import('../../data/formats.ts');
  const type = mediaType(request) ?? MEDIA_TYPES.text;
  if (FORMATS.some(({ mediaTypes }) => mediaTypes.includes(type))) return formatOf(request.headers['content-type']);
  return must(formatNamed(type === 'application/json' ? 'jsonl' : 'text'), 'both formats exist');
}
