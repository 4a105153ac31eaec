/**
 * One mutant for each rule by which a user learns of a doubt, of a mismatched join, or of the cause of a failure.
 */
import { builtTest, type Mutant, mutantsOf, type Rule, test } from './mutant.ts';

const HIDDEN = 'A job with a wrong result is reported as done, and no more.';
const UNPAUSED = 'A failure that all rows share does not pause the job.';
const SPLIT = 'Old and new voters apply a failure differently.';

const REPORTS = builtTest(
  'test/cluster/end-notes.test.ts',
  'job wait, job result, the webhook and onComplete name a doubt',
);
const OLD_VOTER = test(
  'test/state/failure-streak.test.ts',
  'differ while a voter of an older version would compare the causes',
);

// biome-ignore format: one rule per line
const RULES: readonly Rule[] = [
  ['a doubt is no flaw', HIDDEN, 'src/state/model/success.ts', "if (kind !== 'join')", 'if (false)', REPORTS],
  ['a notice has no warnings', HIDDEN, 'src/leader/masters/job-report.ts', '...(warnings.length > 0 && { warnings }),', '', test('test/leader/masters/notice-text.test.ts', 'a notice has the doubts of its job, without passwords and within the size of a chat message')],
  ['a streak compares the causes', UNPAUSED, 'src/state/job/failure-streak.ts', "job.supports('errorCauses') ?", 'false ?', test('test/state/failure-streak.test.ts', 'pause their job, get their attempts back, and show the last cause')],
  ['a streak ignores the causes beside an old voter', SPLIT, 'src/state/job/failure-streak.ts', "job.supports('errorCauses') ?", 'true ?', OLD_VOTER],
  ['failed ranges with different causes merge beside an old voter', SPLIT, 'src/state/job/failed-ranges.ts', "supports(protocol, 'errorCauses') ?", 'true ?', OLD_VOTER],
  ['a cause is not masked before it is cut', 'A failure shows the beginning of a secret.', 'src/base/secrets/error-causes.ts', 'ownSecrets().mask.hide(', 'String(', test('test/base/secrets/error-causes.test.ts', 'a secret is masked before its cause is cut, and so is a password')],
  ['an unverified job starts the next one', HIDDEN, 'src/state/registries/state.ts', "supports(this.protocol, 'unverifiedEnds') &&", 'false &&', test('test/state/success.test.ts', 'pauses the jobs that wait for it, even those submitted later, until they are resumed')],
  ['an unverified job pauses the next one beside an old voter', SPLIT, 'src/state/registries/state.ts', "supports(this.protocol, 'unverifiedEnds') &&", 'true &&', test('test/state/success.test.ts', 'starts them while a voter of the last release would do so')],
];

export const DOUBT_NOTES: readonly Mutant[] = mutantsOf(980, RULES);
