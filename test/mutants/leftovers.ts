/**
 * One mutant for each rule by which a backup, a failed sync and a killed job host leave nothing behind.
 */
import { builtTest, type Mutant, mutantsOf, type Rule, test } from './mutant.ts';

const NEEDED = 'src/cli/cluster/needed-blobs.ts';
const UNFINISHABLE = 'A restored job cannot finish.';
const UNNAMED_LOSS = 'A run is verified, and its files are damaged.';

// biome-ignore format: one rule per line
const RULES: readonly Rule[] = [
  ['a backup omits the broadcast tables', UNFINISHABLE, NEEDED, 'neededBy(job, JOB_PARTS, table)', "neededBy(job, ['code', 'input', 'outputs'], table)", builtTest('test/cluster/backup-kinds.test.ts', 'the smallest backup with data has each kind of data that an unfinished job needs')],
  ['a backup omits the result that a job waits for', UNFINISHABLE, NEEDED, '[options.after ?? [], names].flat()', 'names', test('test/cli/backup-jobs.test.ts', 'has the result that a job without a plan waits for, or names')],
  ['a default backup omits the datasets', 'The data is gone after a restore.', 'src/cli/cluster/cluster-backup.ts', "args['datasets'] === false", "args['datasets'] !== true", test('test/cli/backup-jobs.test.ts', 'has the data of all jobs and datasets')],
  ['a backup asks all members for a lost blob', 'No backup succeeds while a voter is down.', 'src/http/cluster/backup.ts', 'if (isLost && ', 'if (false && ', test('test/data/blobs/cluster/missing-copies.test.ts', 'a lost blob blocks no backup while a voter is down')],
  ['a run forgets a failed sync', UNNAMED_LOSS, 'src/run/durability/commit-barrier.ts', 'syncer.onLoss(() => mark.recordLoss());', '', builtTest('test/run/durability/syncs.test.ts', 'a sync that fails once fails this run and the next, until its files are accepted')],
  ['a failed sync spares the rows in progress', UNNAMED_LOSS, 'src/run/loop/row-ledger.ts', 'const rows = this.#inProgress();\n    for (const { start, end } of this.answered', 'const rows = new IntervalSet();\n    for (const { start, end } of this.answered', test('test/run/loop/journal.test.ts', 'a failed sync names the unsynced rows and those in progress, even after a later sync and in the next run')],
  ['the watchdog does not know the records', 'A program writes on beside its replacement.', 'src/worker/jobhost/process/host-main.ts', 'watch(host.recordsPath);', '', builtTest('test/worker/jobhost/node-loss.test.ts', 'a program ends when its node and its host are killed at once, and a service survives')],
];

export const LEFTOVERS: readonly Mutant[] = mutantsOf(750, RULES);
