/**
 * /v1/cluster/backup: the leader serves the state as one file. Any node serves the blobs that this file refers to but
 * does not contain.
 */
import { z } from 'zod';
import { PolarisError } from '../../base/errors.ts';
import { BLOB_BYTES_MAX, READ_WAIT_MS } from '../../base/limits.ts';
import type { BlobHash } from '../../base/tables/handle.ts';
import { BYTES_HEADER } from '../../data/blobs/blob-peers.ts';
import { readLocalState } from '../../data/blobs/local-state.ts';
import type { OpenBlob } from '../../data/blobs/replicated-blob-store.ts';
import { checkHash } from '../../data/blobs/store/copy-name.ts';
import type { DatasetContext } from '../datasets/dataset-context.ts';
import { BINARY } from '../openapi/operation.ts';
import type { HttpContext } from '../request/context.ts';
import { onLeader } from '../request/forward.ts';
import { callNode } from '../request/node-calls.ts';
import { requesterOf } from '../request/requester.ts';
import { sendBytes } from '../request/send-bytes.ts';
import { pathText } from '../request/state-reads.ts';
import { checkedRoute, type Route, withoutMetadata } from '../route/route.ts';

const BYTES_TYPE = 'application/octet-stream';

const querySchema = z.strictObject({ start: z.coerce.number().int().min(0).max(BLOB_BYTES_MAX).default(0) });

export const BACKUP_ROUTES: readonly Route<HttpContext>[] = [
  checkedRoute('GET /v1/cluster/backup', {
    id: 'readBackup',
    summary: 'Streams the state of the cluster without its data. For a whole backup, use `polaris cluster backup`',
    access: withoutMetadata('admin'),
    answer: { 200: { [BYTES_TYPE]: BINARY } },
    /** Contains every write that was acknowledged before the request. A follower streams the leader's answer. */
    async handle({ context, request, reply }) {
      return onLeader({ context, request, reply }, { write: false }, async () => {
        const backup = await callNode(
          (done) => context.api.backup(done, requesterOf(context, request)),
          READ_WAIT_MS,
          'NO_LEADER',
        );
        await context.data?.copies?.reconciler.backupTaken();
        return reply.type(BYTES_TYPE).send(backup);
      });
    },
  }),
];

export const BACKUP_BLOB_ROUTES: readonly Route<DatasetContext>[] = [
  checkedRoute('GET /v1/cluster/backup/blobs/:hash', {
    id: 'readBackupBlob',
    summary: 'Streams a data file that a backup refers to',
    access: withoutMetadata('admin'),
    query: querySchema,
    answer: { 200: { [BYTES_TYPE]: BINARY } },
    errors: ['BLOB_MISSING'],
    async handle({ context, request, reply, query: { start } }) {
      const { data, streams } = context;
      const hash = pathText(request, 'hash');
      checkHash(hash);
      const blob = await openUnlessLost(context, hash);
      const from = Math.min(start, blob.bytes);
      reply.type(BYTES_TYPE).header(BYTES_HEADER, String(blob.bytes));
      reply.header('content-length', String(blob.bytes - from));
      if (request.method === 'HEAD') return reply.send();
      streams.enter(context, reply);
      return sendBytes(data, reply, [{ hash }], async () => blob.read({ start: from, end: blob.bytes }));
    },
  }),
];

/**
 * Asks no other member for a blob that is recorded as lost. One that is down would fail the backup, although it has
 * reported that it lacks the blob.
 */
async function openUnlessLost({ api, data }: DatasetContext, hash: BlobHash): Promise<OpenBlob> {
  const { blobStore, copies } = data;
  const isLost = copies !== null && (await readLocalState(api, ({ lostBlobs }) => lostBlobs.has(hash)));
  if (isLost && (await copies.store.stat(hash)) === null)
    throw new PolarisError('BLOB_MISSING', `blob ${hash} is recorded as lost`);
  return blobStore.open(hash);
}
