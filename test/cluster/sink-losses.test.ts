// @module-tag process
/**
 * Sinks that lose acknowledged commits: an exactly-once job writes them again before it ends, or after
 * `job verify --sink`.
 */
import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { runSql, startReplica } from '../../chaos/replicas.ts';
import { startPostgres, startRedis } from '../../chaos/servers.ts';
import { inspectTable } from '../../jobs/append/postgres.ts';
import { needs } from '../support/needs.ts';
import { nightly } from '../support/tiers.ts';
import { startCluster, voters } from './harness.ts';

const POINTS = 300;
const JOB = { name: 'append', start: 0, end: POINTS };

test('append writes again what Redis has lost, during the job and after it', needs('redis-server'), async () => {
  const fixture = await startCluster(voters(1));
  const server = await startRedis(join(fixture.dir, 'redis'));
  const redis = new Redis(server.port, '127.0.0.1').on('error', () => {});
  onTestFinished(async () => {
    redis.disconnect();
    await server.stop();
  });
  const points = async () =>
    (await redis.lrange('lines', 0, -1)).map((line) => Number(line.split('\t')[1])).sort((a, b) => a - b);
  const all = [...Array(POINTS).keys()];
  const metadata = { sink: `fenced-redis://127.0.0.1:${server.port}/0?list=lines` };
  const { id } = await fixture.submit({
    ...JOB,
    metadata,
    options: { delivery: 'exactly-once', pointsPerSecond: 5 },
  });
  await expect.poll(async () => (await fixture.job(id)).progress.done).toBeGreaterThan(0);
  expect((await fixture.polarisInProcess(['job', 'verify', id, '--sink'])).stderr).toContain('asks it when it ends');
  await server.crash();
  await server.restart();
  await fixture.polarisInProcess(['job', 'set', id, 'pointsPerSecond=100000']);
  const { state, sink } = await fixture.finished(id);
  expect(state).toBe('done');
  expect(sink?.lostPoints).toBeGreaterThan(0);
  expect(await points()).toEqual(all);
  expect(await fixture.polarisInProcess(['job', 'verify', id, '--sink'])).toMatchObject({
    exit: 0,
    stdout: expect.stringMatching(/proof +confirmed by the sink at 20/),
  });

  await server.crash();
  const unread = await fixture.polarisInProcess(['job', 'verify', id, '--sink']);
  expect(unread).toMatchObject({ exit: 1, stderr: expect.stringContaining('SINK_UNREADABLE') });
  expect((await fixture.job(id)).state).toBe('done');
  await server.restart();
  const lost = await fixture.polarisInProcess(['job', 'verify', id, '--sink']);
  expect(lost).toMatchObject({ exit: 3, stdout: expect.stringMatching(/lost by the sink +0:300/) });
  expect((await fixture.job(id)).state).toBe('failed');
  await fixture.polarisInProcess(['job', 'retry', id]);
  expect((await fixture.polarisInProcess(['job', 'wait', id])).exit).toBe(0);
  expect(await points()).toEqual(all);
});

test(
  'what PostgreSQL has confirmed survives a crash with lazy commits, and a standby confirms nothing',
  nightly(needs('postgres')),
  async () => {
    const fixture = await startCluster(voters(1).slice(0, 1));
    chmodSync(fixture.dir, 0o711);
    const server = await startPostgres(join(fixture.dir, 'db'), ['synchronous_commit=off', 'wal_writer_delay=10s']);
    onTestFinished(() => server.stop());
    const sink = `${server.url}?table=lines`;
    expect(await inspectTable('unknown', sink)).toEqual({ held: [] });
    const { id } = await fixture.submit({ ...JOB, metadata: { sink }, options: { delivery: 'exactly-once' } });
    expect((await fixture.finished(id)).state).toBe('done');
    await server.crash();
    await server.restart();
    expect(await runSql(server, 'SELECT count(*)::int AS lines FROM lines')).toEqual([{ lines: POINTS }]);
    const standby = await startReplica(fixture.dir, server);
    onTestFinished(() => standby.stop());
    await expect(inspectTable(id, `${standby.url}?table=lines`)).rejects.toMatchObject({ code: 'SERVICE_UNAVAILABLE' });
  },
);
