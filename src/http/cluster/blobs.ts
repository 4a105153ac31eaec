/**
 * /data: requests between nodes about blobs. Both directions are streamed.
 *
 * Invariants: only nodes of this cluster are served; a received blob has the hash in its URL, and is synced before the
 * response.
 */

import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { PolarisError } from '../../base/errors.ts';
import { type BlobHash, isBlobHash } from '../../base/handle.ts';
import { BLOB_BYTES_MAX, CONDEMNED_PER_ENTRY_MAX } from '../../base/limits.ts';
import { readAll } from '../../base/read-all.ts';
import type { ByteSource } from '../../data/arrow/sources.ts';
import { sourceOf } from '../../data/arrow/sources.ts';
import { BYTES_HEADER, HASHES_PER_QUESTION_MAX, STAMP_HEADER } from '../../data/blobs/blob-peers.ts';
import { readLocalState } from '../../data/blobs/local-state.ts';
import { decodePack, encodePack, PACK_BYTES_MAX, type SmallBlob } from '../../data/blobs/small/pack.ts';
import { SmallBlobStore } from '../../data/blobs/small/small-blob-store.ts';
import type { DataContext, DataPlane, OwnCopies } from '../request/context.ts';
import { change } from '../request/node-calls.ts';
import { parse } from '../request/request-schema.ts';
import { sendBytes } from '../request/send-bytes.ts';
import { pathText } from '../request/state-reads.ts';
import { peerRoute, type Route } from '../route/route.ts';

/** A node that stores copies. */
export interface CopiesContext extends DataContext {
  readonly data: DataPlane & { readonly copies: OwnCopies };
}

const BYTES_TYPE = 'application/octet-stream';

const rangeSchema = z.strictObject({
  start: z.coerce.number().int().min(0).max(BLOB_BYTES_MAX).optional(),
  end: z.coerce.number().int().min(0).max(BLOB_BYTES_MAX).optional(),
});
const keepSchema = z.strictObject({ max: z.coerce.number().int().min(0).max(BLOB_BYTES_MAX).optional() });
const hashesSchema = z.array(z.string().refine(isBlobHash, 'must be 64 lower-case hex digits')).min(1);
const condemnSchema = z.strictObject({ hashes: hashesSchema.max(CONDEMNED_PER_ENTRY_MAX) });
const fetchSchema = z.strictObject({ hashes: hashesSchema.max(HASHES_PER_QUESTION_MAX) });
const lackingSchema = fetchSchema.extend({ fetches: z.boolean() });

export const BLOB_ROUTES: readonly Route<CopiesContext>[] = [
  peerRoute('GET /data/blobs/:hash', { handle: read }),
  peerRoute('PUT /data/blobs/:hash', { streams: true, handle: take }),
  peerRoute('POST /data/blobs', { streams: true, handle: keep }),
  peerRoute('POST /data/copies', { streams: true, handle: copy }),
  peerRoute('POST /data/packs', { streams: true, handle: takePack }),
  peerRoute('POST /data/packs/fetch', { handle: givePack }),
  peerRoute('GET /data/blobs/:hash/digests', { handle: digests }),
  peerRoute('POST /data/blobs/:hash/stamp', { handle: restamp }),
  peerRoute('POST /data/condemn', { handle: condemn }),
  peerRoute('GET /data/standing', { handle: standing }),
  peerRoute('POST /data/lacking', { handle: lacking }),
];

/** Also for HEAD, which asks for the headers only. */
async function read({ data }: CopiesContext, request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
  const hash = hashOf(request);
  const stat = await data.copies.store.stat(hash);
  if (stat === null) throw new PolarisError('BLOB_MISSING', `this node has no copy of blob ${hash}`);
  const { start = 0, end = stat.bytes } = parse(rangeSchema, request.query, 'the query');
  reply.header(BYTES_HEADER, String(stat.bytes)).header(STAMP_HEADER, String(stat.stamp)).type(BYTES_TYPE);
  if (request.method === 'HEAD') return reply.send();
  reply.header('content-length', String(end - start));
  return sendBytes(data, reply, [], async (lends) => data.copies.store.read(hash, { start, end }, lends));
}

async function take({ api, data }: CopiesContext, request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
  const expected = hashOf(request);
  const stamp = await readLocalState(api, ({ appliedIndex }) => appliedIndex);
  await data.copies.store.put(request.body as ByteSource, { stamp, maxBytes: BLOB_BYTES_MAX, expected });
  return reply.code(201).send({ stamp });
}

/** For nodes that store no blobs: stores the content as if a client had sent it to this node. */
async function keep({ data }: CopiesContext, request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
  const { max = BLOB_BYTES_MAX } = parse(keepSchema, request.query, 'the query');
  return reply.code(201).send(await data.blobStore.store(request.body as ByteSource, max));
}

/** Stores content whose hash the sender learns only while it sends. */
async function copy({ api, data }: CopiesContext, request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
  const { max = BLOB_BYTES_MAX } = parse(keepSchema, request.query, 'the query');
  const stamp = await readLocalState(api, ({ appliedIndex }) => appliedIndex);
  const stored = await data.copies.store.put(request.body as ByteSource, { stamp, maxBytes: max });
  return reply.code(201).send({ ...stored, stamp });
}

/** Small blobs, which are synced together. */
async function takePack(
  { api, data }: CopiesContext,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<FastifyReply> {
  const tooLarge = () => new PolarisError('BODY_TOO_LARGE', `a pack has at most ${PACK_BYTES_MAX} bytes`);
  const blobs = decodePack(await readAll(request.body as AsyncIterable<Buffer>, PACK_BYTES_MAX, tooLarge));
  const stamp = await readLocalState(api, ({ appliedIndex }) => appliedIndex);
  const { store } = data.copies;
  const put = ({ hash, content }: SmallBlob) =>
    store.put(sourceOf(content), { stamp, maxBytes: content.length, expected: hash });
  await Promise.all(blobs.map(put));
  return reply.code(201).send({ stamp });
}

/** The receiver checks the hashes, and fetches what is left out blob by blob. */
async function givePack({ data }: CopiesContext, request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
  const { hashes } = parse(fetchSchema, request.body, 'the body');
  const { store } = data.copies;
  return reply.type(BYTES_TYPE).send(encodePack(store instanceof SmallBlobStore ? await store.contents(hashes) : []));
}

async function digests({ data }: CopiesContext, request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
  return reply.type(BYTES_TYPE).send(Buffer.from(await data.copies.store.digests(hashOf(request))));
}

async function restamp(
  { api, data }: CopiesContext,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<FastifyReply> {
  const hash = hashOf(request);
  const stamp = await readLocalState(api, ({ appliedIndex }) => appliedIndex);
  if (await data.copies.store.restamp(hash, stamp)) return reply.send({ stamp });
  throw new PolarisError('BLOB_MISSING', `this node has no copy of blob ${hash}`);
}

async function condemn({ api }: CopiesContext, request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
  const { hashes } = parse(condemnSchema, request.body, 'the body');
  await change(api, { kind: 'condemn', hashes });
  return reply.send({});
}

async function standing({ data }: CopiesContext, _request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
  return reply.send({ lacking: (await data.copies.reconciler.lacking()).length });
}

async function lacking({ data }: CopiesContext, request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
  const { hashes, fetches } = parse(lackingSchema, request.body, 'the body');
  return reply.send(await data.copies.reconciler.lackingOf(hashes, fetches));
}

function hashOf(request: FastifyRequest): BlobHash {
  const hash = pathText(request, 'hash');
  if (isBlobHash(hash)) return hash;
  throw new PolarisError('BAD_REQUEST', 'a blob hash has 64 lower-case hex digits');
}
