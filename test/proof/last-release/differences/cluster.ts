/** The tests that differ by how a cluster or the machines of a run are operated. */
import type { Group } from '../difference.ts';

export const CLUSTER: readonly Group[] = [
  {
    changelog: '`cluster backup` includes all data by default',
    tests: {
      'test/cluster/restored-runs.test.ts': [
        'a repeated run names what the restore means for its job, and the remedy works',
      ],
    },
  },
  {
    changelog: 'A cluster keeps 20,000 finished jobs instead of 1,000',
    tests: {
      'test/cli/help-examples.test.ts': [
        'a single node leads, raises its limits on finished jobs, and has them again after a restore',
      ],
    },
  },
  {
    wording: 'A machine with a build from before `--on` gets no message of its own.',
    tests: {
      'test/run/machines/on.test.ts': ['a run without a usable machine ends, and names each prefix with its cause'],
    },
  },
];
