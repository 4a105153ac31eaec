/**
 * The tests of the last release that may fail against the present build.
 */
export interface Difference {
  /** The path of the test file in the release. */
  readonly file: string;
  /** The titles of the suites and of the test, joined by spaces. */
  readonly test: string;
  /**
   * The wrong result or needless refusal that was corrected, the changed wording, or the internals that the test uses.
   * Nothing else excuses a failure.
   */
  readonly reason: string;
}

const FRONT_ENDS = [
  'polaris run in a folder',
  'polaris run on a cluster',
  'polarisd.map',
  'the Python client',
  'the TypeScript client',
];

export const DIFFERENCES: readonly Difference[] = [
  ...FRONT_ENDS.map((frontEnd) => ({
    file: 'test/client/rerun/front-ends.test.ts',
    test: `'${frontEnd}' reuse goes back to no older answer of a chain of interrupted jobs`,
    reason: 'A needless refusal: the rows that two interrupted jobs have answered differently now run again.',
  })),
  {
    file: 'test/run/doubts.test.ts',
    test: 'the doubts of tasks and of a Master stay with the job',
    reason: 'Wording: a key with different integer types causes a warning instead of a doubt.',
  },
  {
    file: 'test/cluster/large-checkpoint.test.ts',
    test: 'a checkpoint and an output of more than 10 MiB use at most 256 bytes of the log each',
    reason: 'Internals: it reads the log of a new cluster with the decoder of the release.',
  },
  {
    file: 'test/run/unusual-files.test.ts',
    test: 'a function imports the packages of its worker on a disk without links',
    reason: 'Internals: the test mocks `fs` in its own process, and here the command runs in another one.',
  },
  {
    file: 'test/cli/run/parallel.test.ts',
    test: 'a run that passed {point} in env on as text is continued that way',
    reason: "Internals: it calls the release's own parser, which needs a build of the release.",
  },
  {
    file: 'test/cluster/backup-kinds.test.ts',
    test: 'a default backup has each kind of data that an unfinished job needs',
    reason: 'Internals: it reads the backup of an upgraded cluster with the decoder of the release.',
  },
];
