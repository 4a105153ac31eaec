// @module-tag process
/**
 * A killed worker is detected at once, and repeats at most one commit window of points. A worker that is only
 * disconnected keeps its leases.
 */
import { expect, test } from 'vitest';
import { expectBoundedRepeats, expectExactlyOnce, repeated } from './append-lines.ts';
import { CuttableProxy } from './cuttable-proxy.ts';
import { epochsOf, inProgress, prepareCluster, report, startCluster, UNSPLIT, voters, worker } from './harness.ts';

const COMMIT_EVERY = 10;
const TASK_SIZE = 150;
/** A task for each of the six slots. */
const POINTS = 6 * TASK_SIZE;

test('after kill -9 of a worker its tasks are granted again at once, and only uncommitted points run again', async () => {
  const fixture = await startCluster(voters(2));
  const { cluster } = fixture;
  await fixture.joined(...cluster.ids);
  const leader = await cluster.leader();
  const victim = cluster.ids.find((id) => id !== leader) ?? leader;
  const options = { commitEvery: COMMIT_EVERY, taskSize: TASK_SIZE, ...UNSPLIT };
  const { id, ranges: before } = await fixture.submitUntil(
    { name: 'append', start: 0, end: POINTS, metadata: fixture.sink('out', 10), options },
    'a task of the victim in progress',
    // A task that the victim got later would be missing from `before`.
    (ranges) => ranges.pending.length === 0 && inProgress(ranges, victim).length > 0,
  );

  const killedAt = Date.now();
  await cluster.signal(victim, 'SIGKILL');
  await fixture.untilRanges(id, 'no lease of the victim', ({ tasks }) => {
    return tasks.every((task) => task.worker !== victim);
  });
  report(`the leases of the victim ended after ${Date.now() - killedAt} ms`);
  await fixture.loggedByAny('the proof of the crash', (record) => {
    return record.msg === 'worker-expiring' && record['worker'] === victim && /refused/.test(String(record['reason']));
  });

  expect((await fixture.finished(id)).state).toBe('done');
  const verify = await fixture.verify(id);
  expect(verify).toMatchObject({ covered: true, missing: [], failed: [] });
  const lines = fixture.lines('out');
  const lost = before.tasks.filter((task) => task.worker === victim);
  expectBoundedRepeats(lines, { end: POINTS, verify, lost: epochsOf(lost), commitEvery: COMMIT_EVERY });
  for (const { epoch, cursor } of lost) {
    const again = repeated(lines).filter((line) => line.epoch === epoch);
    // Cursors only grow, so points below this one were committed before the kill.
    expect(again.every((line) => line.point >= cursor)).toBe(true);
  }
  report(`${repeated(lines).length} points ran again, of at most ${lost.length * COMMIT_EVERY}`);
});

test('a broken connection to a running worker ends no lease', async () => {
  const proxy = await CuttableProxy.open();
  try {
    const nodes = [{ id: 'n1', role: 'voter', slots: 0, advertise: proxy.address } as const, worker('w1', 2)];
    const fixture = await prepareCluster(nodes);
    proxy.target = fixture.cluster.address('n1');
    fixture.cluster.start();
    const options = { commitEvery: COMMIT_EVERY, taskSize: 200, ...UNSPLIT };
    const submission = { name: 'append', start: 0, end: 400, metadata: fixture.sink('out', 10), options };
    await fixture.cluster.leader();
    const { id, ranges: before } = await fixture.submitUntil(
      submission,
      'two tasks, one of them in progress',
      (ranges) => ranges.tasks.length === 2 && inProgress(ranges, 'w1').length > 0,
    );

    proxy.cut();
    // With a back-off that doubles from 50 ms, the sixth attempt is far beyond the 500 ms that prove a crash.
    await fixture.cluster.until('six attempts to reconnect', async () => (proxy.refused >= 6 ? true : null));
    const cut = await fixture.ranges(id);
    expect(epochsOf(cut.tasks)).toEqual(epochsOf(before.tasks));
    proxy.restore();

    expect((await fixture.finished(id)).state).toBe('done');
    expect(await fixture.verify(id)).toMatchObject({ covered: true, missing: [], reexecuted: [] });
    const lines = fixture.lines('out');
    expectExactlyOnce(lines, 400);
    expect([...new Set(lines.map((line) => line.epoch))].sort()).toEqual(epochsOf(before.tasks).sort());
    expect(fixture.log('w1').filter((record) => record.msg === 'joined')).toHaveLength(1);
  } finally {
    await proxy.close();
  }
});
