/**
 * The leader evicts finished jobs while the disk of a member is low. state/registries/spare-jobs.ts chooses them.
 *
 * This runs beside the HTTP server, because nodes report their disks over HTTP.
 */
import type { FastifyInstance } from 'fastify';
import { PolarisError } from '../../base/errors.ts';
import { isLow } from '../../base/system/disk-space.ts';
import { SHRUNK_JOBS_MAX } from '../../state/commands/cluster.ts';
import { mayHaveSpareJobs, spareJobs } from '../../state/registries/spare-jobs.ts';
import type { HttpContext } from '../request/context.ts';
import { change, peekTable } from '../request/node-calls.ts';
import { memberDisks } from './disks.ts';

/** A poll costs one request to each member, and a disk counts as low long before it is full. */
const POLL_EVERY_MS = 10_000;

/** Polls the disks from when the server is ready until it closes. */
export function watchDisks(app: FastifyInstance, context: HttpContext): void {
  let timer: NodeJS.Timeout | undefined;
  let isPolling = false;
  const poll = async (): Promise<void> => {
    if (isPolling) return;
    isPolling = true;
    await evictForDisks(context);
    isPolling = false;
  };
  app.addHook('onReady', async () => {
    timer = setInterval(poll, POLL_EVERY_MS).unref();
  });
  app.addHook('preClose', async () => clearInterval(timer));
}

async function evictForDisks(context: HttpContext): Promise<void> {
  const { api, log } = context;
  if (!api.leads() || peekTable(api, mayHaveSpareJobs) !== true) return;
  const low = (await memberDisks(context)).find(
    (disk) => isLow(disk) || (disk.blobs !== undefined && isLow(disk.blobs)),
  );
  if (low === undefined) return;
  const spare = peekTable(api, spareJobs) ?? [];
  if (spare.length > 0) log.warn({ action: 'evict', jobs: spare.length, lowDisk: low.node }, 'state-shrinking');
  try {
    for (let first = 0; first < spare.length; first += SHRUNK_JOBS_MAX) {
      await change(api, { kind: 'shrink-state', action: 'evict', jobs: spare.slice(first, first + SHRUNK_JOBS_MAX) });
    }
  } catch (thrown) {
    // The next poll, or the next leader, chooses the remaining jobs again.
    if (!(thrown instanceof PolarisError)) throw thrown;
  }
}
