// @module-tag process
/**
 * A lost cluster is restored from its backup: as a new cluster with all acknowledged points, and with epochs that the
 * old one never granted.
 */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { EPOCHS_PER_ENTRY } from '../../src/base/limits.ts';
import { RESTORE_INDEX_GAP } from '../../src/state/restored-state.ts';
import { nightly } from '../support/tiers.ts';
import { expectBoundedRepeats, type Line, repeated } from './append-lines.ts';
import { type ClusterFixture, prepareCluster, report, startCluster, voters, worker } from './harness.ts';

const POINTS = 1_000;
const COMMIT_EVERY = 10;

/** Restores the backup on n1, and prepares a second node that joins it. */
async function restoredCluster(file: string): Promise<{ readonly fixture: ClusterFixture; readonly index: number }> {
  const fixture = await prepareCluster([...voters(4, ['n1']), { id: 'n2', role: 'voter', slots: 0, joins: true }]);
  const { cluster } = fixture;
  const place = ['--id', 'n1', '--data-dir', cluster.dataDir('n1'), '--listen', cluster.address('n1')];
  const restored = await fixture.polaris(['cluster', 'restore', file, ...place, '-o', 'json']);
  expect(restored.stderr).toMatch('polaris job resume');
  expect(restored.exit).toBe(0);
  const again = await fixture.polaris(['cluster', 'restore', file, ...place]);
  expect([again.exit, again.stdout]).toEqual([1, '']);
  expect(again.stderr).toMatch('DATA_DIR_NOT_EMPTY');
  return { fixture, index: (JSON.parse(restored.stdout) as { readonly index: number }).index };
}

test(
  'a job that was in progress when its cluster was lost is restored from a backup and completes',
  nightly(),
  async () => {
    const nodes = [...voters(0), worker('w1', 2)];
    const old = await startCluster(nodes);
    const small = { name: 'append', start: 0, end: 5, metadata: old.sink('small') };
    const finished = await old.finished((await old.submit(small)).id);
    // One task for each slot, so that none ends before the worker is paused.
    const options = { commitEvery: COMMIT_EVERY, taskSize: POINTS / 2 };
    const { id } = await old.submit({ name: 'append', start: 0, end: POINTS, metadata: old.sink('out', 10), options });
    await old.untilRanges(id, 'some points', ({ done }) => covered(done) >= POINTS / 10);
    // The worker is paused during its tasks, and its session does not end, so the backup has live leases.
    await old.cluster.signal('w1', 'SIGSTOP');

    const backup = await old.polaris(['cluster', 'backup', file(old), '-o', 'json'], ['n1', 'n2', 'n3']);
    expect([backup.exit, backup.stderr]).toEqual([0, '']);
    const { index } = JSON.parse(backup.stdout) as { readonly index: number };
    const lost = (await old.ranges(id)).tasks.map((task) => task.epoch);
    expect(lost).toHaveLength(2);
    for (const node of old.cluster.ids) await old.cluster.signal(node, 'SIGKILL');

    const { fixture, index: first } = await restoredCluster(file(old));
    expect(first).toBe(index + RESTORE_INDEX_GAP);
    fixture.cluster.start('n1');
    await fixture.cluster.leader();
    const paused = await fixture.job(id);
    expect(paused).toMatchObject({ state: 'paused', reason: 'restored' });
    expect(await fixture.job(finished.id)).toEqual(finished);
    expect(await fixture.verify(finished.id)).toMatchObject({ covered: true });

    // Another voter joins by the address of the first one.
    fixture.cluster.start('n2');
    await fixture.cluster.until('n2 votes', async () => {
      const status = await fixture.cluster.status('n1');
      return status?.members.some((member) => member.id === 'n2' && member.role === 'follower') === true ? true : null;
    });
    expect((await fixture.polaris(['job', 'resume', id], ['n1'])).exit).toBe(0);
    expect((await fixture.finished(id)).state).toBe('done');

    const verify = await fixture.verify(id);
    expect(verify).toMatchObject({ covered: true, missing: [], failed: [] });
    const lines = old.lines('out');
    // The old cluster ran no points after the backup, so the same bound holds as for a lost worker.
    expectBoundedRepeats(lines, { end: POINTS, verify, lost, commitEvery: COMMIT_EVERY });
    const entryOf = ({ epoch }: Line) => Math.floor(epoch / EPOCHS_PER_ENTRY);
    const fresh = lines.filter((line) => entryOf(line) > first);
    expect(lines.filter((line) => entryOf(line) > index && entryOf(line) <= first)).toEqual([]);
    expect(new Set(fresh.map((line) => line.point)).size).toBe(POINTS - paused.progress.done);
    report(`${paused.progress.done} points were restored, ${repeated(lines).length} ran again`);
  },
);

function file(fixture: ClusterFixture): string {
  return join(fixture.dir, 'backup');
}

function covered(ranges: readonly (readonly [number, number])[]): number {
  return ranges.reduce((points, [start, end]) => points + end - start, 0);
}
