import { expect, test } from 'vitest';
import { HOST_MEMORY_MB } from '../../../src/worker/jobhost/node/executor.ts';
import { residentLimitMb } from '../../../src/worker/jobhost/protocol/processes.ts';

test('the memory limit of a host grows only with more than 16 tasks at once', () => {
  expect([0, 16, 70].map((tasks) => residentLimitMb(HOST_MEMORY_MB, tasks))).toEqual([1_024, 1_024, 4_480]);
});
