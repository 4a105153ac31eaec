/** The eviction of finished jobs in a cluster. The replicas compare their hashes meanwhile. */
import { expect, it } from 'vitest';
import { LOW_DISK_JOBS } from '../../src/base/limits.ts';
import { PROTOCOL } from '../../src/base/protocol.ts';
import type { Change } from '../../src/state/commands/table.ts';
import { spareJobs } from '../../src/state/registries/spare-jobs.ts';
import { drawSmallJob } from './plan.ts';
import { Scenario } from './scenario.ts';

function withFailedJob(isLarge: boolean) {
  const rhythm = isLarge ? {} : { snapshotEveryEntries: 20, logTailEntries: 5, stateHashEveryEntries: 10 };
  const scenario = new Scenario({ seed: 1, workerSlots: [2], rhythm, isLarge });
  const { world, client } = scenario;
  const { table } = world.auditor;
  scenario.untilLeader();
  scenario.untilJoined();
  scenario.until('the version is in effect', () => table.protocol === PROTOCOL);
  const failed = scenario.submit({ points: 10, pointMs: 1, poison: [7], options: { maxAttempts: 1 } });
  scenario.untilState(failed, 'failed');
  const finish = (count: number): void => {
    let answered = 0;
    for (let sent = 0; sent < count; sent++) {
      const { spec, model } = drawSmallJob(world.prng);
      world.models.set(spec.id, model);
      client.submit({ ...spec, end: spec.start }, () => answered++);
      scenario.run(1);
    }
    scenario.until('the submits are answered', () => answered === count);
  };
  const change = (wanted: Change): void => {
    let isApplied = false;
    world.leader?.api.change(wanted, ({ ok }) => {
      isApplied = ok;
    });
    scenario.until('the change is applied', () => isApplied);
    scenario.run(100);
  };
  return { scenario, world, table, failed, finish, change };
}

it('a failed job outlasts newer done ones across a change of the leader, and on a voter that gets a snapshot', () => {
  const { scenario, world, table, failed, finish, change } = withFailedJob(false);
  change({ kind: 'set-limits', changes: { finishedJobs: 10 } });
  const leader = scenario.untilLeader();
  world.crash(leader);
  scenario.untilLeader();
  finish(60);
  world.boot(leader);
  finish(30);
  const replica = () => world.node(leader).node?.replica?.table;
  scenario.until('the voter has caught up', () => replica()?.appliedIndex === table.appliedIndex);
  for (const each of [table, replica()]) expect([each?.jobCount, each?.job(failed)?.state]).toEqual([10, 'failed']);
});

it('the entry for a low disk leaves every voter the newest jobs and the failed one', () => {
  const { scenario, world, table, failed, finish, change } = withFailedJob(true);
  finish(LOW_DISK_JOBS + 20);
  expect(table.jobCount).toBe(LOW_DISK_JOBS + 21);
  change({ kind: 'shrink-state', action: 'evict', jobs: spareJobs(table) });
  for (const id of ['n1', 'n2', 'n3']) {
    const replica = () => world.node(id).node?.replica?.table;
    scenario.until('the voter has caught up', () => replica()?.appliedIndex === table.appliedIndex);
    expect([replica()?.jobCount, replica()?.job(failed)?.state]).toEqual([LOW_DISK_JOBS + 1, 'failed']);
  }
});
