/**
 * One mutant for each rule by which job code gets its values back, or its job a doubt.
 */
import { type Mutant, mutantsOf, type Rule, test } from './mutant.ts';

const WRONG = 'A job is verified with another result than its loop.';
const UNDOUBTED = 'A job with a wrong result has no doubt.';

const plain = (title: string) => test('test/jobtype/plain-values.test.ts', title);
const doubts = (title: string) => test('test/sim/doubts.test.ts', title);

// biome-ignore format: one rule per line
const RULES: readonly Rule[] = [
  ['a row with missing keys is read from its columns', WRONG, 'src/data/rows/original-text.ts', 'hasAllKeys && checks', 'checks', test('test/data/original-rows.test.ts', 'any rows come back as they were, even after a merge with outputs that have other columns')],
  ['a shared object comes back twice', WRONG, 'src/data/rows/tagged-json.ts', 'return shared[content];', 'return structuredClone(shared[content]);', test('test/data/original-rows.test.ts', 'the tags of stored rows keep their meaning')],
  ['an old worker gets a job with plain values', WRONG, 'src/http/jobs/job-submission.ts', 'type?.plainValues ? SINCE.plainValues : ', '', test('test/http/plain-values.test.ts', 'a job with plain values needs voters and workers that know them')],
  ['strings of digits are not compared with numbers', UNDOUBTED, 'src/worker/jobhost/thread/task-values.ts', 'isBigint || isDigits ||', 'isBigint ||', plain('strings of digits in a table and numbers in the input get a doubt')],
  ['a worker sends a doubt only once', UNDOUBTED, 'src/worker/core/doubt-sender.ts', 'this.#isDue = this.#pending.size > 0;', '', doubts('a doubt that the leader has not recorded reaches its successor')],
  ['a doubt is proposed beside an old voter', 'That voter cannot read the log.', 'src/leader/masters/doubt-recorder.ts', ' || table.protocol < SINCE.doubts', '', test('test/leader/doubt-recorder.test.ts', 'a doubt is settled without a proposal while a voter is too old for it')],
  ['a generator of a state may yield one object twice', WRONG, 'src/worker/jobhost/masters/master-files.ts', 'seen.has(object) || shared.has(object)', 'shared.has(object)', plain('a generator of a state is refused if it yields one object twice')],
];

export const VALUES: readonly Mutant[] = mutantsOf(770, RULES);
