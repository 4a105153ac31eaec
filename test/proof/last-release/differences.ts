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

export const DIFFERENCES: readonly Difference[] = [
  {
    file: 'test/client/testing/run-job-type.test.ts',
    test: 'a plan without rows is a job without points, and one that the cluster refuses is refused',
    reason: 'A needless refusal: a batch may lack columns, since tableFromJSON leaves out those that are null.',
  },
  {
    file: 'test/golden/python.test.ts',
    test: 'the public names of Python and their parameters are those of the golden file',
    reason: 'Internals: the golden file lacks the new method `Task.table`.',
  },
  {
    file: 'test/golden/public.test.ts',
    test: 'the command line polaris chaos takes the arguments and flags that it took',
    reason: 'Changed wording: the usage names a job as an optional argument.',
  },
  {
    file: 'test/cluster/large-checkpoint.test.ts',
    test: 'a checkpoint and an output of more than 10 MiB use at most 256 bytes of the log each',
    reason: 'Internals: it reads the log of an upgraded cluster with the decoder of the release.',
  },
  {
    file: 'test/cli/run/parallel.test.ts',
    test: 'a run that passed {point} in env on as text is continued that way',
    reason: "Internals: it calls the release's own parser, which needs a build of the release.",
  },
  ...[
    'the Python planner decides each case as the table says',
    'both planners agree on the cases with any other flags',
  ].map((test) => ({
    file: 'test/client/rerun/python-planner.test.ts',
    test,
    reason: 'Internals: the private planner of Python needs further facts about a comparison.',
  })),
];
