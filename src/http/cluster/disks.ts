/**
 * GET /v1/cluster/disks: how full the disks of the nodes are. Each node measures its own, and the one that is asked
 * collects them.
 *
 * The route needs no leader. A node that does not answer is left out.
 */
import { z } from 'zod';
import { isRunner } from '../../base/ids/runner-id.ts';
import { reserveBytes, roomBytes } from '../../base/system/disk-space.ts';
import type { Address, NodeId } from '../../base/types.ts';
import type { DiskJson } from '../../protocol/api/cluster.ts';
import type { WorkerView } from '../../state/model/views.ts';
import type { HttpContext } from '../request/context.ts';
import { readTable } from '../request/node-calls.ts';
import { askPeer } from '../request/peers.ts';
import { perNamespace } from '../route/per-namespace.ts';
import { checkedRoute, peerRoute, type Route, withoutMetadata } from '../route/route.ts';

const OWN_DISK = '/data/disk';
/** Timeout for a node's report. It is short because the node answers from memory. */
const ANSWER_MS_MAX = 1_000;
/** Maximum number of nodes to ask, members first. A larger fleet is monitored through its metrics. */
const NODES_MAX = 256;
/** How long the reports are cached, since each open web page requests the overview once a second. */
const FRESH_MS = 10_000;

const spaceSchema = z.object({
  totalBytes: z.number().min(0),
  freeBytes: z.number().min(0),
  freeInodes: z.number().min(0).optional(),
});
const reportSchema = spaceSchema.extend({ refusesJobs: z.boolean().optional(), blobs: spaceSchema.optional() });

/** What a node says of its own disks. */
type DiskReport = z.infer<typeof reportSchema>;

type Place = readonly [NodeId, Address];

export const DISK_ROUTES: readonly Route<HttpContext>[] = [
  checkedRoute('GET /v1/cluster/disks', {
    id: 'listDisks',
    summary: 'Returns how full the disks of the nodes are',
    access: withoutMetadata('read'),
    answer: 'DisksJson',
    async handle({ context, reply }) {
      return reply.send({ disks: await collectDisks(context) });
    },
  }),
  peerRoute(`GET ${OWN_DISK}`, { handle: async ({ context, reply }) => reply.send(ownReport(context) ?? {}) }),
];

const collections = perNamespace(
  (): { last?: { readonly at: number; readonly disks: Promise<readonly DiskJson[]> } } => ({}),
);

/** Like `collectDisks`, but cached for FRESH_MS, for callers that poll. */
export function recentDisks(context: HttpContext): Promise<readonly DiskJson[]> {
  const kept = collections(context);
  const now = performance.now();
  if (kept.last === undefined || now - kept.last.at > FRESH_MS) kept.last = { at: now, disks: collectDisks(context) };
  return kept.last.disks;
}

/** Returns the disks of the members, which hold the log and the blobs. Other nodes have only caches. */
export function memberDisks(context: HttpContext): Promise<readonly DiskJson[]> {
  return disksOf(context, otherNodes(context, []));
}

async function collectDisks(context: HttpContext): Promise<readonly DiskJson[]> {
  if (context.data?.disk === undefined) return [];
  // A node without a state knows only the members.
  const workers = await readTable(context.api, 'local', (table) => [...table.workers()]).catch(() => []);
  return disksOf(context, otherNodes(context, workers));
}

async function disksOf(context: HttpContext, otherPlaces: readonly Place[]): Promise<readonly DiskJson[]> {
  const { api } = context;
  const others = otherPlaces.map(async ([id, address]) => {
    const answer = await askPeer(context, { id, address }, OWN_DISK, { timeoutMs: ANSWER_MS_MAX }).catch(() => null);
    return diskOf(id, reportSchema.safeParse(answer).data ?? null);
  });
  const disks = [diskOf(api.id, ownReport(context)), ...(await Promise.all(others))].flat();
  return disks.sort((one, other) => (one.node < other.node ? -1 : 1));
}

function otherNodes({ api }: HttpContext, workers: readonly WorkerView[]): readonly Place[] {
  const { members } = api.status();
  const places = new Map([...members, ...workers].map(({ id, address }) => [id, address]));
  for (const { id, unreachableSince } of members) if (unreachableSince !== undefined) places.delete(id);
  return [...places].filter(([id]) => id !== api.id && !isRunner(id)).slice(0, NODES_MAX);
}

function ownReport({ data }: HttpContext): DiskReport | null {
  if (data?.disk?.space == null) return null;
  const { space, refusal, blobSpace } = data.disk;
  return { ...space, ...(refusal !== null && { refusesJobs: true }), ...(blobSpace !== null && { blobs: blobSpace }) };
}

function diskOf(node: NodeId, space: DiskReport | null): readonly DiskJson[] {
  return space === null ? [] : [{ node, ...space, reserveBytes: reserveBytes(space), roomBytes: roomBytes(space) }];
}
