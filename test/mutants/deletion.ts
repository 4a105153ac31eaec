/**
 * Mutants of the deletion of jobs, and of actions on many jobs.
 */
import { builtTest, type Mutant, test } from './mutant.ts';

const APPLY = 'src/state/apply/deletion.ts';
const STATE_TESTS = 'test/state/deletion.test.ts';

export const DELETION: readonly Mutant[] = [
  {
    row: 250,
    name: 'a job is deleted while another one waits for it',
    why: 'the waiting job is paused, and no retry can free it any more',
    edits: [{ file: APPLY, find: 'waitsFor === id', replace: 'false' }],
    catchers: [
      test(STATE_TESTS, 'a job stays while an open one waits for it'),
      test('test/sim/ended-jobs.test.ts', 'jobs are deleted during faults, but none that is open or waited for'),
    ],
  },
  {
    row: 251,
    name: 'a job is deleted while another one reads its result',
    why: 'the rows of an open job have no source any more',
    edits: [{ file: APPLY, find: 'if (isReader)', replace: 'if (false)' }],
    catchers: [test(STATE_TESTS, 'a job stays while an open one reads its result')],
  },
  {
    row: 252,
    name: 'a deletion leaves no marks',
    why: 'the command of the job runs all rows again',
    edits: [{ file: APPLY, find: 'state.endedJobs.add(mark, end, namespace)', replace: 'void mark' }],
    catchers: [
      test(STATE_TESTS, 'a deleted job leaves its end, its marks and one audit record, and does not run again'),
    ],
  },
  {
    row: 253,
    name: 'the older jobs of a deleted one are not marked',
    why: 'a call takes an outdated job for its last one',
    edits: [{ file: 'src/http/jobs/deletion.ts', find: '.map(markOfJob)', replace: '.map(markOfCommand)' }],
    catchers: [
      builtTest(
        'test/client/map.test.ts',
        'an at-most-once call whose last job was deleted needs again, even after an edit of a comment',
      ),
    ],
  },
  {
    row: 254,
    name: 'empty labels select all jobs',
    why: 'a script with an unset variable cancels every job',
    edits: [{ file: 'src/http/jobs/bulk-actions.ts', find: 'entries.length === 0', replace: 'false' }],
    catchers: [test('test/http/many-actions.test.ts', 'an empty or mistyped selection changes no job')],
  },
];
