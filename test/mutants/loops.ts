/**
 * The rules of the journal of a loop, and of what one start leaves for the next.
 */
import { type Mutant, test } from './mutant.ts';

const FIRST_ROW = 460;
const TESTS = 'test/run/loop/journal.test.ts';
const RUNS = test(TESTS, 'a row gets only its own answer, a synced one always, and counts as repeated if it ran twice');
const LAZY = test(TESTS, 'the rows that a lazy call ran beyond its durable slots count as repeated');
const DAMAGE = test(TESTS, 'a changed byte of a synced entry is an error');
const starts = (title: string) => test('test/run/loop/starts.test.ts', title);
const SPOT_CHECKS = starts('spot checks set the other answers aside, and amend finds them');
const COMMAND = starts('amend takes the answers of another command line only if the function sees no difference');
const REPAIR = test('test/run/loop/repaired-files.test.ts', 'a file that a done row may have read is no repair');

const FORGETS = 'Done rows run again.';
const TWICE = 'An at-most-once row runs twice.';
const STALE = 'A stale answer counts as verified.';
const UNDERSTATES = 'The proof counts fewer repeated rows than there were.';

// biome-ignore format: one rule per line
const RULES = [
  ['a lost end of a journal is trusted', UNDERSTATES, 'journal/journal.ts', 'open.push(entry.ahead);', '', RUNS],
  ['a lazy call never runs ahead of its slots', UNDERSTATES, 'journal/journal.ts', 'this.slotCount + ahead', 'this.slotCount', LAZY],
  ['a claim is forgotten', TWICE, 'row-ledger.ts', 'journal.claims.has(slot)', 'false', RUNS],
  ['equal rows share a slot', 'A row gets the answer of another.', 'journal/slot-matcher.ts', 'passed.delete(line);', ';', RUNS],
  ['damage counts as a torn write', 'Synced answers are lost silently.', 'journal/journal-file.ts', 'this.read(0, MARK_BYTES).readDoubleLE()', '0', DAMAGE],
  ['a spot check removes the run of its loop', FORGETS, 'loop-run.ts', 'kept.length === 0', 'kept.length >= 0', SPOT_CHECKS],
  ['the rows of a spot check are not counted', UNDERSTATES, 'journal/overlap.ts', 'overlap.knownCount === 0', 'overlap.knownCount >= 0', SPOT_CHECKS],
  ['only amend finds a loop that is set aside', TWICE, 'adopt-records.ts', 'if (isAtMostOnce && isOwed) return true;', '', starts('at-most-once rows that are set aside are found without amend')],
  ['a lazy spot check keeps its own rows', STALE, 'journal/journal.ts', 'this.#drop(entry.slots);', ';', starts('a lazy start that has ended keeps none of its own rows')],
  ['an expired loop leaves no tombstone', TWICE, 'tombstones.ts', 'sample.length > 0', 'false', starts('an at-most-once record that expires leaves a tombstone')],
  ['a loop is found by its absolute path', FORGETS, 'loop-run.ts', 'words.map(localPath)', 'words', starts('a run continues after its folder has moved')],
  ['a notebook repeats a corrected mailing', TWICE, 'find-record.ts', ' || wouldRepeat', '', starts('corrected and added at-most-once rows need a choice')],
  ['another command line may have other values', STALE, 'adopt-records.ts', 'one.values === other.values &&', '', COMMAND],
  ['a function may read another command line', STALE, 'adopt-records.ts', 'call.readsArguments !== false', 'false', COMMAND],
  ['amend accepts another client', STALE, 'previous-call.ts', 'AMENDABLE.test(name)', 'name', starts('amend accepts another variable for a finished call, but no other client')],
  ['the file of a done row counts as repaired', STALE, 'repaired-files.ts', 'doneWords.has(word)', 'false', REPAIR],
  ['a copied answer counts as new', STALE, 'journal/merge-journal.ts', 'batch.encode(), batchAt', 'batch.encode()', starts('the last line names the age of replayed answers from one hour on')],
  ['the file of an answer is not compared', STALE, 'loop-call.ts', 'return found?.[1];', 'return undefined;', starts('a call is mixed if a file that a replayed answer names was overwritten')],
  ['a limit of comparing is not named', STALE, 'named-files.ts', '>= PATHS_MAX', '> PATHS_MAX', starts('the last line says if a function names more files than are compared')],
] as const;

export const LOOPS: readonly Mutant[] = RULES.map(([name, why, file, find, replace, catcher], at) => ({
  row: FIRST_ROW + at,
  name,
  why,
  edits: [{ file: `src/run/loop/${file}`, find, replace }],
  catchers: [catcher],
}));
