/**
 * The tests of the last release that fail against the present build, and are skipped. differences/ lists them by reason.
 */
import type { Difference, Group } from './difference.ts';
import { CLUSTER } from './differences/cluster.ts';
import { INTERNALS } from './differences/internals.ts';
import { JOB_TYPES } from './differences/job-types.ts';
import { RERUNS } from './differences/reruns.ts';
import { RESULTS } from './differences/results.ts';

export const GROUPS: readonly Group[] = [...CLUSTER, ...JOB_TYPES, ...RERUNS, ...RESULTS, ...INTERNALS];

export const DIFFERENCES: readonly Difference[] = GROUPS.flatMap(({ tests }) =>
  Object.entries(tests).flatMap(([file, titles]) => titles.map((test) => ({ file, test }))),
);
