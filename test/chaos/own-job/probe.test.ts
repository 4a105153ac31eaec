import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { writeBarrier } from '../../../src/worker/jobhost/chaos/barrier.ts';
import { workProbed } from '../../../src/worker/jobhost/chaos/probe.ts';
import { testDirectory } from '../../support/test-directory.ts';

test.each([
  ['within the task commits the earlier calls first', 99, ['commit', 'work']],
  ['beyond the task does not wait', 100, ['work']],
])('a call with a barrier %s', async (_, point, expected) => {
  const root = testDirectory();
  mkdirSync(join(root, 'job'));
  writeBarrier(join(root, 'job'), { step: 0, point, throwing: [] });
  const steps: string[] = [];
  const task = { job: 'job', untilCommitted: async () => steps.push('commit') };
  await workProbed(root, { epoch: 1, end: 100 }, task as never, () => steps.push('work'));
  expect(steps).toEqual(expected);
});
