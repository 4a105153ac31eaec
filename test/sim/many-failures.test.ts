/**
 * More failed ranges than a short list has room for, in virtual time. The auditor checks each grant against what is
 * done.
 */
import { expect, it } from 'vitest';
import { must } from '../../src/base/assert.ts';
import { FAILED_RANGES_MAX } from '../../src/base/limits.ts';
import { Scenario } from './scenario.ts';

const FAILURES = FAILED_RANGES_MAX + 50;

it('they are retried across a change of the leader and a start from a snapshot', () => {
  const rhythm = { snapshotEveryEntries: 200, logTailEntries: 20, stateHashEveryEntries: 100 };
  const scenario = new Scenario({ seed: 1, workerSlots: [32], rhythm });
  const { world, client } = scenario;
  scenario.untilLeader();
  scenario.untilJoined();
  const poison = Array.from({ length: FAILURES }, (_, at) => 4 * at + 2);
  const options = { tolerate: '100%', maxAttempts: 1 } as const;
  // A job with a step queues its retries. Otherwise tasks would span the done points between them.
  const id = scenario.submit({
    points: 4 * FAILURES,
    step: 2,
    pointMs: 0.1,
    commitEvery: 800,
    parallel: 32,
    poison,
    options,
  });
  const job = () => must(world.auditor.table.job(id), 'the job');
  scenario.untilState(id, 'failed');
  expect(job().failed.map(({ start }) => start)).toEqual(poison);

  world.models.set(id, { pointMs: 0.1, poison: new Set(), exposure: 'window' });
  client.control(id, 'retry');
  scenario.until('half of them are done', () => job().coveredPoints > 1.5 * FAILURES);
  expect(job().queued.count).toBeGreaterThan(0);
  const leader = scenario.untilLeader();
  world.crash(leader);
  world.boot(leader);
  scenario.untilState(id, 'done');
});
