import { expect, test } from 'vitest';
import { BEHIND_MS, TaskAffinity } from '../../../src/leader/partitions/task-affinity.ts';
import type { JobSpec } from '../../../src/state/model/job-types.ts';

const waiting = (end: number) => ({
  spec: { options: { commitEvery: 100 } } as JobSpec,
  frontier: 0,
  end,
  isOpenEnded: true,
});

test('new rows stay with the workers that have run tasks, until those fall behind or cannot take them', () => {
  const affinity = new TaskAffinity();
  affinity.completed('old');
  affinity.observe(waiting(0), 0);
  affinity.observe(waiting(1), 1);
  expect(affinity.preferred(waiting(1), ['old', 'new'], 1)).toEqual(['old']);
  expect(affinity.preferred(waiting(1), ['new'], 1)).toEqual(['new']);
  expect(affinity.preferred(waiting(1), ['old', 'new'], BEHIND_MS)).toEqual(['old', 'new']);
  expect(affinity.preferred(waiting(100), ['old', 'new'], 1)).toEqual([]);
});
