// @module-tag process
/**
 * The output of tasks on a cluster of real processes: it is read from any node, and outlives the one that stored it.
 */
import { expect, test } from 'vitest';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { runner } from '../../src/client/runner/runner.ts';
import type { Work } from '../../src/client/runner/runner-attempt.ts';
import type { OutputLineJson } from '../../src/protocol/api/output-lines.ts';
import { nightly } from '../support/tiers.ts';
import { type ClusterFixture, startCluster, voters, worker } from './harness.ts';

async function linesAt(fixture: ClusterFixture, node: string, path: string): Promise<OutputLineJson[]> {
  const { status, text } = await fixture.cluster.until('an answer', async () => {
    const answer = await fetch(`${fixture.cluster.url(node)}${path}`, { headers: { accept: 'application/x-ndjson' } });
    const text = await answer.text();
    // The leader may have been killed.
    return answer.status === 503 ? null : { status: answer.status, text };
  });
  expect([status, text]).toEqual([200, expect.anything()]);
  return text
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line) as OutputLineJson);
}

function program(script: string, end: number, options = {}) {
  return {
    name: 'exec',
    start: 0,
    end,
    metadata: { command: ['sh', '-c', script] },
    options: { taskSize: 1, ...options },
  };
}

test('every node has the output of all, and names one that is lost until it is back', nightly(), async () => {
  const fixture = await startCluster([...voters(1), worker('w1', 1)]);
  const { cluster } = fixture;
  await fixture.joined('n1', 'n2', 'n3', 'w1');

  // Each task waits for the others, so that every node runs one.
  const meet = `touch ${fixture.dir}/$POLARIS_START; while [ $(ls ${fixture.dir} | grep -c '^[0-3]$') -lt 4 ]; do sleep 0.05; done`;
  const { id } = await fixture.submit(program(`${meet}; echo "point $POLARIS_START"; echo oops >&2`, 4));
  expect((await fixture.finished(id)).state).toBe('done');
  for (const node of ['n1', 'w1']) {
    const lines = await linesAt(fixture, node, `/v1/jobs/${id}/logs?range=0:4`);
    expect(lines.filter(({ stream }) => stream === 'stdout').map(({ text }) => text)).toEqual(
      [0, 1, 2, 3].map((point) => `point ${point}`),
    );
    expect(new Set(lines.map(({ worker }) => worker))).toEqual(new Set(['n1', 'n2', 'n3', 'w1']));
  }

  // The code of a runner fails at one point.
  const stop = new AbortController();
  const work: Work = async (task) => {
    for await (const point of task.points()) {
      task.log(`point ${point}`);
      if (point === 3) throw new Error('bad point');
    }
  };
  const urls = cluster.ids.map((node) => cluster.url(node));
  const ended = runner({ urls, worker: 'r1', types: { shout: work }, signal: stop.signal, log: () => {} });
  await fixture.joined('@r1');
  const { id: shouted } = await fixture.submit({ name: 'shout', start: 0, end: 5, options: { maxAttempts: 1 } });
  expect((await fixture.finished(shouted)).state).toBe('failed');
  stop.abort();
  await ended;
  const shouts = await linesAt(fixture, 'n2', `/v1/jobs/${shouted}/logs?range=0:5`);
  const points = shouts.filter(({ text }) => text.startsWith('point'));
  expect(points.map(({ start, end, text, worker }) => [start, end, text, worker])).toEqual(
    [0, 1, 2, 3, 4].map((point) => [point, point + 1, `point ${point}`, '@r1']),
  );
  const errors = await linesAt(fixture, 'n2', `/v1/jobs/${shouted}/logs?failed&range=3:4`);
  expect(errors.map(({ text }) => text).slice(0, 2)).toEqual(['point 3', 'Error: bad point']);

  // A followed output goes on at another node.
  const { id: counted } = await fixture.submit(program('for i in $(seq 40); do echo $i; sleep 0.1; done', 1));
  const { tasks } = await fixture.untilRanges(counted, 'the task', (ranges) => ranges.tasks.length > 0);
  const readers = ['n1', 'n2', 'n3'].filter((node) => node !== tasks[0]?.worker);
  const client = new PolarisClient({ urls: readers.map((node) => cluster.url(node)) });
  const numbers: string[] = [];
  for await (const { text, stream } of client.logs(counted, { follow: true })) {
    if (stream === 'stdout') numbers.push(text);
    if (text === '5') await cluster.signal(readers[0] ?? '', 'SIGKILL');
  }
  expect(numbers).toEqual(Array.from({ length: 40 }, (_, at) => String(at + 1)));
  cluster.start(readers[0]);
  // The session of the killed process may still be listed.
  await cluster.until('the restarted node', () => cluster.status(readers[0] ?? ''));
  await fixture.joined('n1', 'n2', 'n3', 'w1');

  const { id: long } = await fixture.submit(program('echo "on its way"; printf "no line end"; sleep 60', 1));
  const [{ worker: lost = '' } = {}] = await cluster.until('the first line', async () => {
    const lines = await linesAt(fixture, 'n1', `/v1/jobs/${long}/logs`);
    return lines.length > 1 ? lines : null;
  });
  await cluster.signal(lost, 'SIGKILL');
  const [other = ''] = cluster.ids.filter((node) => node !== lost);
  const without = await cluster.until('the next attempt', async () => {
    const lines = await linesAt(fixture, other, `/v1/jobs/${long}/logs`);
    return lines.some(({ stream }) => stream === 'stdout') ? lines : null;
  });
  expect(without.filter(({ stream }) => stream === 'notice').map((line) => line.worker)).toEqual([lost]);
  await fixture.cancel(long);

  cluster.start(lost);
  const failed = await cluster.until('the output of the lost node', async () => {
    const lines = await linesAt(fixture, other, `/v1/jobs/${long}/logs?failed`);
    return lines.some(({ worker, stream }) => worker === lost && stream === 'stdout') ? lines : null;
  });
  expect(failed.map(({ worker, text }) => [worker, text])).toEqual([
    [lost, 'on its way'],
    [lost, 'no line end'],
  ]);
});
