// @module-tag process
/**
 * `groupBy` and `task.lookup` on real nodes: the result is that of a plain loop, wherever the tasks run and whatever dies.
 */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { PROTOCOL } from '../../src/base/protocol.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { runner } from '../../src/client/runner/runner.ts';
import { groupInLoop } from '../data/groups/plain-loop.ts';
import { polarisIn } from '../run/in-process.ts';
import { testDirectory } from '../support/test-directory.ts';
import { nightly } from '../support/tiers.ts';
import { jobsFor, startCluster, voters, worker } from './harness.ts';

const FOLDER = join(jobsFor('groups')[1]!, 'sales');
const { REGIONS, SPEC, saleOf } = await import(join(FOLDER, 'sales.js'));

function inLoop(end: number): object[] {
  const sales = Array.from({ length: end }, (_, point) => saleOf(point));
  return groupInLoop(
    SPEC,
    sales.map((sale) => ({ ...sale, region: REGIONS[sale.shop] })),
  );
}

function parseLines(text: string): object[] {
  return text
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
}

test('kills of a worker and of the leader change no group, and neither does a runner that emits its rows', async () => {
  const end = 100_000;
  const fixture = await startCluster([...voters(0), worker('w1', 2)], jobsFor('groups'));
  const { cluster } = fixture;
  const urls = ['n1', 'n2', 'n3'].map((node) => cluster.url(node));
  const client = new PolarisClient({ urls, timeoutMs: 60_000 });
  await cluster.until('the protocol version', async () => (await client.cluster()).protocol === PROTOCOL || null);
  const { id } = await fixture.submit({
    name: 'sales',
    start: 0,
    end,
    options: { taskSize: 300, pointsPerSecond: 500 },
  });
  const progress = async (): Promise<void> => {
    const before = (await fixture.job(id)).progress.done;
    await cluster.until('further points', async () => (await fixture.job(id)).progress.done > before + 700 || null);
  };
  await progress();
  await cluster.signal('w1', 'SIGKILL');
  const { Sales } = await import(join(FOLDER, 'index.js'));
  const stop = new AbortController();
  const running = runner({ urls, worker: 'runner', types: { sales: Sales }, signal: stop.signal });
  await Promise.race([progress(), running]).finally(() => stop.abort());
  await running;
  cluster.start('w1');
  await progress();
  await cluster.signal(await cluster.leader(), 'SIGKILL');
  await progress();
  await client.set(id, { pointsPerSecond: null });
  expect(await fixture.finished(id)).toMatchObject({ state: 'done' });
  const { stdout } = await fixture.polaris(['job', 'result', id, '-o', 'jsonl'], ['n1', 'n2', 'n3']);
  expect(parseLines(stdout)).toEqual(inLoop(end));
});

test('a local run sends the job type, and gives the same groups', nightly(), async () => {
  const { exit, stdout, stderr } = await polarisIn(testDirectory(), [
    'run',
    FOLDER,
    '--start',
    '0',
    '--end',
    '30000',
    '-o',
    'jsonl',
  ]);
  expect(exit, stderr).toBe(0);
  expect(parseLines(Buffer.from(stdout, 'latin1').toString())).toEqual(inLoop(30_000));
});
