// @module-tag process
/**
 * At-most-once delivery: workers are killed repeatedly, and no point runs twice. Points whose execution is uncertain
 * are listed.
 */

import { expect, test } from 'vitest';
import { must } from '../../src/base/assert.ts';
import { nightly } from '../support/tiers.ts';
import { missingAndForeign, repeated } from './append-lines.ts';
import { report, startCluster, type Task, voters, worker } from './harness.ts';

const POINTS = 400;
const KILLS = 4;

const isBegun = ({ cursor, start }: Task): boolean => cursor > start;

// In the gate, the conformance test kills a node once under this delivery.
test('kill -9 of workers repeats no point, and leaves at most one uncertain point per kill', nightly(), async () => {
  const fixture = await startCluster([...voters(0, ['n1']), worker('w1', 1), worker('w2', 1)]);
  const { cluster } = fixture;
  const options = { delivery: 'at-most-once', commitEvery: 1, taskSize: 50 };
  const { id } = await fixture.submit({
    name: 'append',
    start: 0,
    end: POINTS,
    metadata: fixture.sink('out', 10),
    options,
  });
  for (let kill = 0; kill < KILLS; kill++) {
    // Half of the points are left after the last kill, so that the job does not end before it.
    const goal = (kill + 1) * (POINTS / (2 * KILLS));
    const seen = await fixture.untilRanges(id, `a task in progress, and ${goal} points done`, ({ done, tasks }) => {
      const points = done.reduce((sum, [start, end]) => sum + (end - start), 0);
      return points >= goal && tasks.some(isBegun);
    });
    const victim = must(seen.tasks.find(isBegun), 'there is such a task').worker;
    await cluster.signal(victim, 'SIGKILL');
    await fixture.untilRanges(id, `no lease of ${victim}`, ({ tasks }) =>
      tasks.every((task) => task.worker !== victim),
    );
    cluster.start(victim);
  }

  expect((await fixture.finished(id)).state).toBe('done');
  const verify = await fixture.verify(id);
  const uncertain = verify.uncertain.flatMap(([start, end]) =>
    Array.from({ length: end - start }, (_, at) => start + at),
  );
  const lines = fixture.lines('out');
  const missing = missingAndForeign(lines, POINTS);
  report(`${KILLS} kills: ${uncertain.length} points uncertain, ${missing.length} of them missing`);
  expect(repeated(lines)).toEqual([]);
  expect(uncertain.length).toBeLessThanOrEqual(KILLS);
  expect(missing.filter((point) => !uncertain.includes(point))).toEqual([]);
  expect(verify).toMatchObject({ covered: true, missing: [], failed: [], reexecuted: [] });
  expect((await fixture.polaris(['job', 'verify', id])).exit).toBe(uncertain.length === 0 ? 0 : 3);
  const failures = await fixture.polaris(['job', 'failures', id, '-o', 'csv']);
  expect(failures.stdout.split('\r\n').filter((row) => row.startsWith('uncertain,'))).toHaveLength(
    verify.uncertain.length,
  );
});
