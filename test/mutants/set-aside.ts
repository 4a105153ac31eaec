/**
 * One mutant for each rule about what outlasts the time between two starts, beside those of the planner.
 */
import { builtTest, type Mutant, test } from './mutant.ts';

const FIRST_ROW = 940;
const RUNS = 'test/run/set-aside.test.ts';
const REPAIR = builtTest(RUNS, 'a repair after a spot check keeps the rows and the options of its job');
const EXPIRY = test(
  'test/cli/runs.test.ts',
  'runs that are set aside are listed, and the oldest expire with a tombstone',
);
const CHAIN = builtTest(
  'test/client/rerun/front-ends.test.ts',
  'reuse goes back to no older answer of a chain of interrupted jobs',
);
const REPEATS = 'Rows that are done run again.';
const STALE = 'The user takes old answers for new ones.';

const RULES: readonly Omit<Mutant, 'row'>[] = [
  {
    name: 'a spot check hides an unfinished job',
    why: REPEATS,
    edits: [{ file: 'src/rerun/set-aside.ts', find: 'hasSuccessor && areSpotChecks(later, job)', replace: 'false' }],
    catchers: [REPAIR],
  },
  {
    name: 'a repair drops the options of its job',
    why: 'A program that hangs is never stopped.',
    edits: [{ file: 'src/rerun/kept-options.ts', find: '...job.options, ', replace: '' }],
    catchers: [REPAIR],
  },
  {
    name: 'reuse only continues an interrupted job',
    why: REPEATS,
    edits: [{ file: 'src/rerun/set-aside.ts', find: 'job.id === previousOf(found)', replace: 'false' }],
    catchers: [builtTest(RUNS, '--reuse takes the rows of the job before an interrupted one')],
  },
  {
    name: 'another name of the input evades a tombstone',
    why: REPEATS,
    edits: [{ file: 'src/run/folder/clean-up.ts', find: '[command, atMostOnceKey(job)]', replace: '[command]' }],
    catchers: [
      builtTest(RUNS, 'a removed at-most-once run stops --reuse for an input of any name, but not the next list'),
    ],
  },
  {
    name: 'a run that is set aside expires without a tombstone',
    why: REPEATS,
    edits: [{ file: 'src/run/folder/clean-up.ts', find: 'leaveTombstones(folder, id, now);', replace: '' }],
    catchers: [EXPIRY],
  },
  {
    name: 'runs that are set aside never expire',
    why: 'The disk fills up.',
    edits: [{ file: 'src/run/folder/clean-up.ts', find: 'await expireAside(folder, now);', replace: '' }],
    catchers: [EXPIRY],
  },
  {
    name: 'a moved program is another program',
    why: REPEATS,
    edits: [{ file: 'src/run/previous/similar-jobs.ts', find: 'hasMoved(former, target)', replace: 'false' }],
    catchers: [builtTest(RUNS, 'a program with an absolute path finds its job in a moved folder')],
  },
  {
    name: 'an overwritten file goes unnoticed',
    why: STALE,
    edits: [{ file: 'src/run/versions/answer-files.ts', find: 'record?.jobId === jobId', replace: 'false' }],
    catchers: [builtTest(RUNS, 'an unfinished run is refused once a file that an answer names has other content')],
  },
  {
    name: 'the age of answers is never named',
    why: STALE,
    edits: [{ file: 'src/rerun/answer-age.ts', find: 'ageMs >= OLD_ANSWERS_MS', replace: 'false' }],
    catchers: [
      test(
        'test/client/rerun/answer-age.test.ts',
        'the age of answers is named from one hour on, and survives a repair',
      ),
    ],
  },
  {
    name: 'reuse takes other answers for equal ones',
    why: STALE,
    edits: [{ file: 'src/rerun/newer-answers.ts', find: 'newer === (await digest(reused, rows))', replace: 'true' }],
    catchers: [CHAIN],
  },
  {
    name: 'reuse overlooks the answers of the job that was interrupted first',
    why: STALE,
    edits: [{ file: 'src/rerun/set-aside.ts', find: 'isBetween(job)', replace: 'false' }],
    catchers: [CHAIN],
  },
  {
    name: 'reuse runs rows again although their answers are equal',
    why: REPEATS,
    edits: [{ file: 'src/rerun/newer-answers.ts', find: 'newer !== undefined', replace: 'false' }],
    catchers: [CHAIN],
  },
  {
    name: 'a submit takes the older answers of the rows that should run again',
    why: STALE,
    edits: [{ file: 'src/data/reuse/comparison.ts', find: 'forgetDone(matched, rerunAt);', replace: '' }],
    catchers: [CHAIN],
  },
];

export const BYPASSED: readonly Mutant[] = RULES.map((rule, at) => ({ row: FIRST_ROW + at, ...rule }));
