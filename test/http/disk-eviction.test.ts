/** The leader polls the disks of the members, and evicts finished jobs while one is low. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { LOW_DISK_JOBS } from '../../src/base/limits.ts';
import { SILENT } from '../../src/base/logging/logger.ts';
import { createPrng } from '../../src/base/prng.ts';
import { GIB } from '../../src/base/units.ts';
import type { DataPlane } from '../../src/http/request/context.ts';
import { createHttpServer } from '../../src/http/server.ts';
import { jobId } from '../state/fixtures.ts';
import { FakeNode, ID_1 } from './fake-node.ts';

const JOBS = 2 * LOW_DISK_JOBS + 5;

/** Serves a node with a disk of 100 GiB. Returns its address, and a count of the times that its disk was read. */
async function serve(api: FakeNode, freeGib: number) {
  const space = { totalBytes: 100 * GIB, freeBytes: freeGib * GIB };
  const reads = vi.fn(() => space);
  const disk = Object.defineProperty({ blobSpace: null, refusal: null }, 'space', { get: reads });
  const app = createHttpServer({ api, log: SILENT, prng: createPrng(1), data: { disk } as unknown as DataPlane });
  onTestFinished(() => app.close());
  return { address: new URL(await app.listen({ host: '127.0.0.1', port: 0 })).host, reads };
}

async function polledCluster(leaderGib: number, followerGib: number): Promise<FakeNode> {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  onTestFinished(() => void vi.useRealTimers());
  const leader = new FakeNode();
  const follower = new FakeNode('n2', leader.pen);
  follower.leading = false;
  for (const node of [leader, follower]) node.clusterId = ID_1;
  leader.pen.checkEvery = JOBS;
  for (let number = 1; number <= JOBS; number++) leader.pen.submit({ id: jobId(number), end: 0 });
  const { address, reads } = await serve(follower, followerGib);
  const status = leader.status();
  const members = [...status.members, { id: 'n2', address, role: 'follower', matchIndex: 7 } as const];
  leader.status = () => ({ ...status, members });
  await serve(leader, leaderGib);
  // A poll begins only when the previous one has ended.
  await vi.waitFor(() => {
    vi.advanceTimersByTime(10_000);
    expect(reads.mock.calls.length > 2 || leader.pen.table.jobCount === LOW_DISK_JOBS).toBe(true);
  }, 10_000);
  return leader;
}

test.each([
  ['the leader', 5, 50],
  ['a follower', 50, 5],
])('a low disk of %s leaves the newest jobs', async (_, leaderGib, followerGib) => {
  const { table } = (await polledCluster(leaderGib, followerGib)).pen;
  expect(table.jobCount).toBe(LOW_DISK_JOBS);
  expect([table.endOfEvicted(jobId(1)), table.job(jobId(JOBS))?.state]).toEqual(['done', 'done']);
});

test('no job is evicted while all disks have room', async () => {
  expect((await polledCluster(50, 50)).pen.table.jobCount).toBe(JOBS);
});
