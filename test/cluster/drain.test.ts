// @module-tag process
/**
 * SIGTERM: a node returns its leases with exact cursors.
 */

import { existsSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { must } from '../../src/base/assert.ts';
import { DRAIN_MS } from '../../src/base/limits.ts';
import { nightly } from '../support/tiers.ts';
import { expectExactlyOnce } from './append-lines.ts';
import { inProgress, jobsFor, report, startCluster, UNSPLIT, voters, worker } from './harness.ts';

/** A task for each of the six slots. */
const TASK_SIZE = 100;
const POINTS = 6 * TASK_SIZE;

test('a follower and a leader that get SIGTERM exit with 0, and no point runs twice', async () => {
  const fixture = await startCluster(voters(2));
  const { cluster } = fixture;
  for (const role of ['follower', 'leader']) {
    await fixture.joined(...cluster.ids);
    const options = { commitEvery: 50, taskSize: TASK_SIZE, ...UNSPLIT };
    const metadata = fixture.sink(role, 15);
    const leader = await cluster.leader();
    const follower = cluster.ids.find((other) => other !== leader);
    const node = role === 'leader' ? leader : must(follower, 'there are three nodes');
    const { id } = await fixture.submitUntil(
      { name: 'append', start: 0, end: POINTS, metadata, options },
      `a task of ${node} in progress`,
      (ranges) => inProgress(ranges, node).length > 0,
    );
    const signalledAt = Date.now();
    const ended = cluster.ended(node);
    await cluster.signal(node, 'SIGTERM');
    expect(await ended).toEqual({ code: 0, signal: null });
    report(`the ${role} ended ${Date.now() - signalledAt} ms after SIGTERM`);
    expect((await fixture.ranges(id)).tasks.filter((task) => task.worker === node)).toEqual([]);
    cluster.start(node);

    expect((await fixture.finished(id)).state).toBe('done');
    expect(await fixture.verify(id)).toMatchObject({ covered: true, missing: [], failed: [], reexecuted: [] });
    expectExactlyOnce(fixture.lines(role), POINTS);
  }
});

test(
  'with --drain-ms, a worker that gets SIGTERM finishes and commits its long point, and begins no other',
  nightly(),
  async () => {
    const patient = { ...worker('w1', 1), flags: ['--drain-ms', '600000'] };
    const fixture = await startCluster([...voters(0, ['n1']), patient], jobsFor('drain'));
    const file = fixture.sink('begun').sink.slice('file:'.length);
    const metadata = { file, ms: DRAIN_MS + 3_000 };
    const { id } = await fixture.submit({ name: 'slow', start: 0, end: 3, metadata, options: { taskSize: 3 } });
    await fixture.cluster.until('the first point', async () => existsSync(file) || null);
    await fixture.cluster.signal('w1', 'SIGTERM');
    expect(readFileSync(file, 'utf8')).toBe('0\n');
    expect(await fixture.ranges(id)).toMatchObject({ done: [[0, 1]], tasks: [] });
  },
);
