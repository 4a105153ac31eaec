/**
 * The rules for a loss of power under a local run, and for a runner that restarts under its name.
 */
import { builtTest, type Mutant, test } from './mutant.ts';

const FIRST_ROW = 660;
const BARRIER = 'test/run/durability/commit-barrier.test.ts';
const SYNCS = 'test/run/durability/syncs.test.ts';
const JOURNAL = 'test/run/loop/journal.test.ts';
const SLOW = test(BARRIER, 'commits overtake a slow sync, and the mark has only those before its start');
const BUDGET = test(BARRIER, 'syncs that each take 100 ms use up the budget');
const FAILED = test(BARRIER, 'a failed sync neither advances nor removes the mark');
const KILLED = test(BARRIER, 'the files that a killed run has left unsynced are synced by the next one');
const WRITES = test(SYNCS, 'a sync runs only after a write, and does not answer for the writes after its start');
const NAMED = builtTest(SYNCS, 'after a reboot, the last line names the rows that were committed without a sync');
const LOOP = test(JOURNAL, 'a reboot keeps synced answers, names those committed without a sync, and drops the rest');
const OWNER = test('test/run/ownership.test.ts', 'only an owner from before this boot is replaced without a wait');
const RUNNER = test(
  'test/leader/runner-sessions.test.ts',
  'is known to be alive only by a request well after the join of another instance',
);

const SILENT = 'A done row loses its files without a word.';

// biome-ignore format: one rule per line
const RULES = [
  ['commits bypass the barrier', SILENT, 'leader/leader.ts', 'env.beforeReports?.();', '', NAMED],
  ['a commit overtakes a sync without a mark', SILENT, 'run/durability/commit-barrier.ts', 'this.#mark.prepare()();', ';', SLOW],
  ['the mark has the rows that ended during the sync', SILENT, 'run/durability/commit-barrier.ts', '(isSynced) advance();', '(isSynced) this.#mark.prepare()();', SLOW],
  ['a failed sync advances the mark', SILENT, 'run/durability/commit-barrier.ts', 'if (isSynced) advance', 'advance', FAILED],
  ['the writes of a killed run are forgotten', SILENT, 'run/durability/commit-barrier.ts', 'syncer.assumeWrites();', ';', KILLED],
  ['waiting for syncs has no budget', 'A busy disk stalls the job.', 'run/durability/commit-barrier.ts', ' - (performance.now() - now)', '', BUDGET],
  ['a running sync answers later requests', SILENT, 'run/durability/file-syncer.ts', 'return this.sync();', 'return true;', WRITES],
  ['reuse forgets lost files', SILENT, 'run/folder/open-run.ts', '[id, ...othersStopped.keys()]', '[]', NAMED],
  ['an uncommitted answer survives a reboot', SILENT, 'run/loop/journal/journal.ts', 'else for (const slot of rowsOf(slots)) this.#dropAnswer(slot);', '', LOOP],
  ['a reboot drops a committed answer', 'A done row runs again unasked.', 'run/loop/journal/journal.ts', ' || end <= this.ends.committed', '', LOOP],
  ['another boot id proves an owner dead', 'A live run on a host of the same name is stopped.', 'run/folder/claim-run.ts', 'Date.now() - 1_000 * uptime()', 'Infinity', OWNER],
  ['a late request proves a runner alive', 'A restarted runner exits.', 'leader/name-conflicts.ts', 'refusedAt + LATE_REQUEST_MS', 'refusedAt', RUNNER],
] as const;

export const RESTARTS: readonly Mutant[] = RULES.map(([name, why, file, find, replace, catcher], at) => ({
  row: FIRST_ROW + at,
  name,
  why,
  edits: [{ file: `src/${file}`, find, replace }],
  catchers: [catcher],
}));
