// @module-tag process
/**
 * Exactly-once delivery: workers and leaders are killed during a job with a fenced sink, and the sink has each point
 * once.
 */

import { join } from 'node:path';
import { Redis } from 'ioredis';
import { expect, test } from 'vitest';
import { startRedis } from '../../chaos/servers.ts';
import { must } from '../../src/base/assert.ts';
import { needs } from '../support/needs.ts';
import { nightly } from '../support/tiers.ts';
import { expectExactlyOnce, type Line } from './append-lines.ts';
import { type ClusterFixture, report, startCluster, voters, worker } from './harness.ts';

const POINTS = 2_000;
const KILLS = 3;
const WORKERS = ['w1', 'w2'];

// In the gate, jobs/sql/faults.test.ts kills a worker and a leader of an exactly-once job.
test(
  `kill -9 of workers and leaders leaves each point in the sink exactly once`,
  nightly(needs('redis-server')),
  async () => {
    const fixture = await startCluster([...voters(0), ...WORKERS.map((id) => worker(id, 1))]);
    const server = await startRedis(join(fixture.dir, 'redis'));
    const redis = new Redis(server.port, '127.0.0.1');
    try {
      await expectFenceRequired(fixture);
      const { id } = await fixture.submit({
        name: 'append',
        start: 0,
        end: POINTS,
        metadata: { sink: `fenced-redis://127.0.0.1:${server.port}/0?list=lines`, intervalMs: 5 },
        options: { delivery: 'exactly-once', commitEvery: 50, taskSize: 200 },
      });
      for (let kill = 0; kill < KILLS; kill++) await killDuringTask(fixture, id, kill);

      expect((await fixture.finished(id)).state).toBe('done');
      const lines = (await redis.lrange('lines', 0, -1)).map(lineOf);
      expectExactlyOnce(lines, POINTS);
      const verify = await fixture.verify(id);
      const again = verify.reexecuted.reduce((sum, { start, end }) => sum + (end - start), 0);
      report(`${KILLS} workers and ${KILLS} leaders killed: ${again} points were granted again`);
      // Otherwise the test would not have used the fence.
      expect(again).toBeGreaterThan(0);
      expect(verify).toMatchObject({ covered: true, missing: [], failed: [], uncertain: [] });
      expect(verify.claim).toMatch(/^0 duplicates/);
      expect((await fixture.polaris(['job', 'verify', id])).exit).toBe(0);
      // The sink retains one segment of a finished job.
      expect(await redis.zcard(`polaris:{${id}}:ends`)).toBe(1);
    } finally {
      redis.disconnect();
      await server.stop();
    }
  },
);

/** For a sink without a fence this delivery is refused, and the error names the option. */
async function expectFenceRequired(fixture: ClusterFixture): Promise<void> {
  const wanted = ['job', 'submit', 'append', '--start', '0', '--end', '10', '--delivery', 'exactly-once'];
  const refused = await fixture.polaris([...wanted, '--metadata', JSON.stringify(fixture.sink('out'))]);
  expect(refused.exit).toBe(2);
  expect(refused.stderr).toMatch(
    /BAD_OPTION: .*append.* supports exactly-once only with certain metadata: metadata\.sink/,
  );
}

/** Kills a worker with a task in progress, and the leader, and restarts both. */
async function killDuringTask(fixture: ClusterFixture, id: string, kill: number): Promise<void> {
  const { cluster } = fixture;
  // Half of the points are left after the last kill, so that the job does not end before it.
  const goal = ((kill + 1) * POINTS) / (2 * KILLS);
  const seen = await fixture.untilRanges(id, `a task in progress, and ${goal} points done`, ({ done, tasks }) => {
    const points = done.reduce((sum, [start, end]) => sum + (end - start), 0);
    return points >= goal && tasks.some(hasProgress);
  });
  const victim = must(seen.tasks.find(hasProgress), 'there is such a task').worker;
  const leader = await cluster.leader();
  await Promise.all([cluster.signal(victim, 'SIGKILL'), cluster.signal(leader, 'SIGKILL')]);
  cluster.start(leader);
  cluster.start(victim);
}

function hasProgress({ cursor, start }: { readonly cursor: number; readonly start: number }): boolean {
  return cursor > start;
}

function lineOf(text: string): Line {
  const [at, point, epoch, name = ''] = text.trimEnd().split('\t');
  return { at: Number(at), point: Number(point), epoch: Number(epoch), worker: name };
}
