/**
 * Sends the bytes of blobs with backpressure, and retains this node's copies until the response is sent.
 *
 * A response may take hours. Meanwhile the dataset may be replaced and the job removed, and nodes delete blobs that nothing
 * refers to.
 */

import type { OutgoingHttpHeaders, ServerResponse } from 'node:http';
import type { Readable } from 'node:stream';
import type { FastifyReply } from 'fastify';
import type { BlobHash } from '../../base/handle.ts';
import type { ByteSource } from '../../data/arrow/sources.ts';
import { begun, sourceOf } from '../../data/arrow/sources.ts';
import { sendChunks } from '../../data/send-chunks.ts';
import type { DataPlane } from './context.ts';
import { discardUnread } from './unread-body.ts';

/** An error before the first chunk becomes an error response; a later one closes the connection. */
export async function sendBytes(
  data: Pick<DataPlane, 'blobStore'>,
  reply: FastifyReply,
  hashes: readonly BlobHash[],
  open: (lends: boolean) => Promise<ByteSource>,
): Promise<FastifyReply> {
  if (!reply.raw.destroyed) reply.raw.once('close', data.blobStore.retain(hashes));
  const source = (await begun(await open(true))) ?? sourceOf();
  await sendChunks(hijacked(reply), source).catch(() => {});
  return reply;
}

/** For a follower. An error closes the connection only behind the bytes before it, since asking again may not get further. */
export async function sendFollowed(
  reply: FastifyReply,
  open: (lends: boolean) => Promise<ByteSource>,
): Promise<FastifyReply> {
  const source = await open(true);
  // JSON lines have no byte before their next row, and a client or a node that relays them would give up.
  hijacked(reply).flushHeaders();
  await sendChunks(reply.raw, source).catch(() => {});
  return reply;
}

function hijacked(reply: FastifyReply): ServerResponse {
  discardUnread(reply.request, reply);
  return reply.hijack().raw.writeHead(reply.statusCode, reply.getHeaders() as OutgoingHttpHeaders);
}

/** Also the bytes that are buffered when the source breaks off, which its own iterator drops. */
export async function* arrivedBytes(source: Readable): ByteSource {
  try {
    yield* source;
  } catch (thrown) {
    for (let bytes = source.read(); bytes !== null; bytes = source.read()) yield bytes;
    throw thrown;
  }
}
