/**
 * The tests of the last release that may fail against the present build.
 */
export interface Difference {
  /** The path of the test file in the release. */
  readonly file: string;
  /** The titles of the suites and of the test, joined by spaces. */
  readonly test: string;
  /** The wrong result or needless refusal that was corrected, the changed wording, or the internals that the test uses. Nothing else excuses a failure. */
  readonly reason: string;
}

export const DIFFERENCES: readonly Difference[] = [
  {
    file: 'test/cli/run/installed.test.ts',
    test: 'a list of files gives the output of sha256sum, and a second call says that nothing ran',
    reason: 'Wrong result: the old sum of a file that had changed was printed as verified.',
  },
  {
    file: 'test/client/python-map.test.ts',
    test: 'a script has several maps at once, and one that is dropped or left open ends its node',
    reason: 'Wrong result: a map whose answers were never read did not run its rows.',
  },
  {
    file: 'test/cli/run/machines/on.test.ts',
    test: 'a program needs its folder, its script and the files of its rows, or --code',
    reason: 'Needless refusal: a machine was not used because of a file that the program never reads.',
  },
  {
    file: 'test/client/python-package.test.ts',
    test: 'buffers and rows of databases are whole, and a row that is too long fails its point',
    reason: 'Needless refusal: a function may return 8 MiB for a row.',
  },
  {
    file: 'test/cluster/hostile-data.test.ts',
    test: 'malformed and truncated data, wrong lengths and gzip bombs are refused in little memory',
    reason: 'Needless refusal: a line may exceed 8 MiB, so the node reads more of a gzip bomb before it refuses it.',
  },
  {
    file: 'test/cli/run/backfill-rows.test.ts',
    test: 'a backfill counts the rows beyond its plan, and catches up exactly once, also after its folder was lost in a round',
    reason: 'Wording: a digest of the keys shows that no row was inserted, so no warning says that one may have been.',
  },
  {
    file: 'test/cli/run/cluster.test.ts',
    test: 'a failed row leaves the others printed, and only it runs again after the script was repaired',
    reason: 'Wording: a new time-out and number of attempts take effect, so no warning says that they are ignored.',
  },
  {
    file: 'test/cli/run/amend.test.ts',
    test: 'a repaired command line runs the rows that are left, unless its program stays',
    reason: 'Wording: a program that stays can be amended, so no refusal says that it cannot.',
  },
  {
    file: 'test/cli/run/signals.test.ts',
    test: 'after SIGTERM to all processes, the last lines name the row that was cut off: at-least-once',
    reason: 'Wording: the message counts rows from 1 instead of naming their points.',
  },
  {
    file: 'test/cli/run/signals.test.ts',
    test: 'after SIGTERM to all processes, the last lines name the row that was cut off: at-most-once',
    reason: 'Wording: the message counts rows from 1 instead of naming their points.',
  },
  {
    file: 'test/cluster/sent-code.test.ts',
    test: 'a local run does not mix or repeat after an edit, and continues after a retry with the new code',
    reason: 'Wording: the summary does not repeat an error that was just printed, and the advice is --amend.',
  },
  {
    file: 'test/cluster/sent-code.test.ts',
    test: 'the output of a run in its folder of code is left out by a retry as well, and an edit after its end starts anew',
    reason: 'Wording: the advice is --amend instead of job retry --code, which still works.',
  },
  {
    file: 'test/golden/python.test.ts',
    test: 'the public names of Python and their parameters are those of the golden file',
    reason: 'Wording: the printed signatures of map have the further optional parameter run_name.',
  },
  {
    file: 'test/client/map.test.ts',
    test: 'in Python, a call finds its job by the present code, and lifts no pause of an operator',
    reason: 'Internals: it calls _continue and _Place of polarisd.mapping.',
  },
  {
    file: 'test/client/python-map.test.ts',
    test: 'a cell continues an interrupted job with another model only by amend=True',
    reason: 'Internals: it imports a module of polarisd._map.',
  },
  {
    file: 'test/cluster/large-checkpoint.test.ts',
    test: 'a checkpoint and an output of more than 10 MiB use at most 256 bytes of the log each',
    reason: 'Internals: it decodes the log of a new cluster with the codec of protocol version 8.',
  },
];
