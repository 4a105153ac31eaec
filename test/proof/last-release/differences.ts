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
  ...['a chunk has 64 of the changed rows, and a key of its own', 'so has a chunk of Python'].map(ofScatteredChunks),
  ofScatteredChunks('the second command gives the failed rows to few calls'),
  {
    file: 'test/run/reuse.test.ts',
    test: 'a Python function gets the key that a row had before, also when its column becomes numbers',
    reason: 'a repair gave the rows that were left another type than the done ones',
  },
  {
    file: 'test/cluster/formation-mistakes.test.ts',
    test: 'a node whose members contradict its --peers runs on, and both sides name the remedy',
    reason: 'its last line compares the protocol version of a node with the constant of the release',
  },
  {
    file: 'test/cluster/job-start.test.ts',
    test: 'a change of the metadata lifts a hold, releases live tasks, and costs no attempt',
    reason: 'one `job set` was several commits, each with an audit record, and could take effect in part',
  },
  {
    file: 'test/cluster/large-checkpoint.test.ts',
    test: 'a checkpoint and an output of more than 10 MiB use at most 256 bytes of the log each',
    reason: "it reads the log of an upgraded cluster with the release's private decoder",
  },
  {
    file: 'test/cluster/paused-worker.test.ts',
    test: 'a paused worker stops its task before its lease is granted again, and cannot report it afterwards',
    reason: 'it needs a task that runs on without commits until its deadline, and a moving window may stop it earlier',
  },
  {
    file: 'test/client/python/pytest.test.ts',
    test: 'test_resumable_pools.py',
    reason: 'it imports the private module `_resumable.chunks`',
  },
  ...[
    'the Python planner decides each case as the table says',
    'both planners agree on the cases with any other flags',
  ].map((test) => ({
    file: 'test/client/rerun/python-planner.test.ts',
    test,
    reason: 'it gives the private planner of Python the facts of `polaris run`, which no `map` has',
  })),
  {
    file: 'test/golden/python.test.ts',
    test: 'the public names of Python and their parameters are those of the golden file',
    reason: '`resumable` has the further option `buffersize`',
  },
  ...[
    'Python refuses a damaged frame, and passes on only those before it',
    'Python writes a frame of many parts whole, even if each write ends early',
  ].map((test) => ({
    file: 'test/worker/jobhost/python-pipe.test.ts',
    test,
    reason: 'it joins the two ends of a private pipe from different builds, whereas a node brings both',
  })),
  ...[
    ['disk-damaged', 'a node with a damaged disk fails every start with LOG_DAMAGED, and the other nodes continue'],
    ['lost-disk', 'a node whose data directory was wiped exits with code 4 and the advice to join under a new id'],
    ['membership', 'a permanently lost node is replaced by one with a new id, and stops if it is started again'],
  ].map(([name, test = '']) => ({
    file: `test/cluster/${name}.test.ts`,
    test,
    reason: 'the message no longer demands a new id, which a voter with an empty disk does not need',
  })),
];

function ofScatteredChunks(test: string): Difference {
  return {
    file: 'test/run/scattered.test.ts',
    test,
    reason: '`context.point + i` was wrong in a chunk of scattered rows',
  };
}
