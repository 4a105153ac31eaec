/**
 * One job of running totals on real processes, while a worker joins, one drains, one is killed, and the leader is
 * killed.
 */
import { deepStrictEqual, strictEqual } from 'node:assert';
import { createHash } from 'node:crypto';
import type { LocalCluster, NodeSpec } from '../../chaos/cluster.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { batchValues } from '../../src/data/arrow/column-values.ts';
import { MEDIA_TYPES } from '../../src/protocol/api/media-types.ts';

const VOTERS = ['n1', 'n2', 'n3'];
/** Far longer than an election on a busy machine. */
const TIMEOUT_MS = 120_000;
/** In each of the five parts of the input. */
const APPENDS = 12;

/** Voters without slots, and workers w0, w1, … of which `workers` run at a time; w0 is the one that joins. */
export function nodesFor(workers: number): NodeSpec[] {
  return [
    ...VOTERS.map((id) => ({ id, role: 'voter', slots: 0 }) as const),
    ...Array.from({ length: workers + 1 }, (_, at) => ({ id: `w${at}`, role: 'worker', slots: 1 }) as const),
  ];
}

/** The owner of each partition. */
export async function ownersOf(client: PolarisClient, id: string): Promise<(string | null)[]> {
  return (await client.partitions(id)).map(({ owner }) => owner);
}

/** Checks each total and the keys, and resolves with the hash of the result in three formats. */
export async function totalsUnderFaults(
  cluster: LocalCluster,
  workers: number,
  lines: readonly string[],
): Promise<string> {
  for (const { id } of nodesFor(workers)) if (id !== 'w0') cluster.start(id);
  const leader = await cluster.leader();
  // The leader first, so that the follower of the result has to resume elsewhere.
  const client = new PolarisClient({
    urls: [...new Set([leader, ...VOTERS])].map((id) => cluster.url(id)),
    timeoutMs: TIMEOUT_MS,
  });
  const input = `sentences-${workers}`;
  await cluster.until('streams', () => client.streams.set(input).catch(() => null));
  const { id } = await client.submit({ name: 'running-totals', input });
  const owned = (what: string, holds: (owners: ReadonlySet<string | null>) => boolean) =>
    cluster.until(what, async () => {
      const owners = new Set(await ownersOf(client, id));
      return (!owners.has(null) && holds(owners)) || null;
    });
  const restart = async (node: string): Promise<void> => {
    await cluster.signal(node, 'SIGKILL');
    cluster.start(node);
  };
  await owned('partitions on all workers', ({ size }) => size === workers);
  const faults = [
    async () => {
      cluster.start('w0');
      await owned('partitions on the new worker', (owners) => owners.has('w0'));
    },
    async () => {
      await client.drainWorker('w1');
      await owned('none on the drained worker', (owners) => !owners.has('w1'));
    },
    () => restart('w0'),
    async () => restart(await cluster.leader()),
    async () => {},
  ];
  const produce = async (): Promise<void> => {
    const size = Math.ceil(lines.length / faults.length / APPENDS);
    let next = 0;
    for (const fault of faults) {
      let happened = Promise.resolve();
      for (let count = 0; count < APPENDS && next < lines.length; count++, next += size) {
        await client.streams.append(input, { line: lines.slice(next, next + size) });
        if (count === APPENDS / 4) happened = fault();
      }
      await happened;
      await client.wait(id, { row: Math.min(next, lines.length) - 1 });
    }
    await client.streams.seal(input);
  };
  const [totals] = await Promise.all([follow(client, id), produce()]);
  deepStrictEqual(totals, plainCount(lines));
  const hash = await resultHash(client, id);
  await Promise.all(['w0', 'w1'].map((node) => cluster.signal(node, 'SIGKILL')));
  return hash;
}

/** The last total of each word. @throws unless each total is one more than the one before */
async function follow(client: PolarisClient, id: string): Promise<Map<string, number>> {
  const totals = new Map<string, number>();
  for await (const batch of client.results.loadStream(id, { follow: true })) {
    const [words, counts] = batchValues(batch) as [string[], bigint[]];
    for (const [at, word] of words.entries()) {
      strictEqual(Number(counts[at]), (totals.get(word) ?? 0) + 1);
      totals.set(word, Number(counts[at]));
    }
  }
  return totals;
}

export function plainCount(lines: readonly string[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const word of lines.flatMap((line) => line.split(' '))) counts.set(word, (counts.get(word) ?? 0) + 1);
  return counts;
}

export async function resultHash(client: PolarisClient, id: string): Promise<string> {
  const hash = createHash('sha256');
  for (const accept of [MEDIA_TYPES.arrow, MEDIA_TYPES.csv, MEDIA_TYPES.parquet]) {
    for await (const chunk of (await client.results.get(id, { accept })).body) hash.update(chunk);
  }
  return hash.digest('hex');
}
