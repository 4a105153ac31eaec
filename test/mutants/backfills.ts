/**
 * One mutant for each rule by which a backfill changes each row exactly once, and keeps the writes of the application.
 */
import { builtTest, type Mutant, mutantsOf, type Rule, test } from './mutant.ts';

const FENCE = 'jobs/sql/fence/range-fence.ts';
const PROGRESS = 'jobs/sql/fence/task-progress.ts';
const PROOF = 'jobs/sql/fence/proof.ts';
const BACKFILL = 'jobs/sql/backfill.ts';

const DOUBLES = 'Rows are changed twice.';
const MISSES = 'The job is verified, and rows are unchanged.';
const OVERWRITES = 'A write of the application is lost.';
const MISCOUNTS = 'The proof has a wrong number of changed rows.';
const SPREADS = 'Good rows fail together with a bad one.';

const of = (file: string, title: string) => test(`test/jobs/sql/${file}.test.ts`, title);
const SPLIT_AND_MERGED = of(
  'fence',
  'the fence holds what tasks acknowledged, keeps the count when it is split and merged, and stays as one row',
);

// biome-ignore format: one rule per line
const RULES: readonly Rule[] = [
  ['a batch does not move the cursor of the fence', DOUBLES, PROGRESS, 'const reached = (await fence?.advance(session, this.#epoch, points, rowsEnd, counts.changed)) ?? points.end;', 'const reached = points.end;', of('databases', 'a hole is skipped, and each row is changed once, however often its points run')],
  ['a lease begins at the start of a segment that is partly done', DOUBLES, FENCE, '({ start: one.cursor, end: one.end }));\n    return { parts', '({ start: range.start, end: one.end }));\n    return { parts', SPLIT_AND_MERGED],
  ['a batch commits although the fence has moved', DOUBLES, FENCE, 'segment.end < least) break;', 'segment.end < least) return reached;', of('databases', 'the batch that a lost lease left running does not take effect twice')],
  ['a split segment gives its count to each part', MISCOUNTS, FENCE, '[at === 0 ? changed : 0]', '[changed]', SPLIT_AND_MERGED],
  ['a new job takes over the progress of an earlier one with its id', MISSES, PROOF, "if (delivery !== 'exactly-once') return;", 'return;', SPLIT_AND_MERGED],
  ['points without rows are acknowledged before the fence has them', 'The database never confirms the job.', BACKFILL, 'await this.#pass(progress, { start: range.start, end: batch.start });\n      if (progress.first?.start !== batch.start) return true;', ';', of('fence', 'a hole before a batch that fails is in the fence when it is acknowledged')],
  ['a replica confirms a job', MISSES, PROOF, '(await session.query(IS_REPLICA[session.dialect])).rows.length > 0', 'false', of('fence', 'a server that is read-only confirms nothing')],
  ['a former owner goes on after a takeover', 'Two folders work one backfill.', PROGRESS, 'await this.#checkOwner(fence, start);', '', of('takeover', 'a takeover gets the open points of higher epochs, and the first owner pauses')],
  ['a batch commits rows that its check selects', 'Wrong rows are committed.', 'jobs/sql/batch-run.ts', 'if (wrong !== 0)', 'if (false)', of('fence', 'a row that the check selects fails alone, and is never committed')],
  ['a batch has points that its task did not get', 'A rate limit or a trial is exceeded.', BACKFILL, 'if (batch.end > this.#taken)', 'if (false)', of('bad-rows', 'a batch whose points the task does not get is not committed')],
  ['a batch with a bad row is not halved', SPREADS, BACKFILL, "if (failure === 'rows') return await", 'if (false) return await', of('databases', 'of a batch with a bad row only that row fails')],
  ['a statement that reads other rows runs at READ COMMITTED', OVERWRITES, 'jobs/sql/task-link.ts', 'if (!this.#isRepeatable && this.#joined.length === 0) return { isRepeatable: false };', 'return { isRepeatable: false };', of('bad-rows', 'a counter that a function recomputes keeps an increment that commits while the batch waits')],
  ['a row that changed during its call is written', OVERWRITES, 'jobs/sql/compute/versions.ts', 'this.#read.get(cells) !== versions[at]', 'false', of('compute', 'a row that changes during every call fails by name, and keeps the value of the application')],
  ['rows beyond the plan are not counted', MISSES, 'jobs/sql/fence/late-rows.ts', 'await read(() => rowsBeyond(session, table, rows.edge));', 'undefined;', builtTest('test/run/backfill-rows.test.ts', 'counts the rows beyond its plan, and catches up exactly once, also after its folder was lost in a round')],
  ['a batch commits although a table that it has read was emptied', 'Rows get NULL from a table that is reloaded.', PROGRESS, 'if (limits.isRepeatable) await checkSnapshot(session);', '', of('other-sessions', 'a batch does not see a joined table empty that is truncated and filled')],
  ['a row that violates a constraint gets no second attempt', 'A table that refers to itself loses rows.', 'jobs/sql/connection/failures.ts', "return sqlState.startsWith('23') &&", 'return false &&', of('bad-rows', 'a row whose parent another batch has yet to copy gets another attempt')],
  ['a row is tried again before the other rows', 'A table that refers to itself loses rows.', 'src/leader/dispatch/grant-planner.ts', 'job.tasks.some(({ attempts }) => attempts === 0)', 'false', test('test/leader/dispatch/grant-planner.test.ts', 'as a row of a backfill, waits for the tasks that have other rows')],
  ['a flush trusts old positions of the log', 'A crash of MySQL undoes a confirmed job.', 'jobs/sql/connection/mysql-flush.ts', 'isMaria ? first.written : null', 'first.written as bigint | null', of('mysql-flush', 'a flush does not trust the positions that MySQL had before the commit')],
  ['a check that gives up clears its finding', MISSES, 'src/state/model/sink-problem.ts', 'details?.gained !== 0', 'false', builtTest('test/run/databases.test.ts', 'fails while its check selects a row that was inserted behind it')],
  ['an emptied target is not counted', MISSES, 'jobs/sql/fence/replaced-tables.ts', 'rows < inserted', 'false', builtTest('test/run/databases.test.ts', 'fails if the target of its copy was emptied, until that is accepted')],
  ['a partition without privileges is not locked through its parent', 'A job never passes a hot row.', 'jobs/sql/hot-rows.ts', '::int >= 130000', '::int < 0', of('other-sessions', 'the table lock for a partition without privileges is that of its parent')],
  ['the qualifier of a column with the range is ignored', 'A join over an indexed column is refused.', 'jobs/sql/preflight/statements.ts', 'ambiguous.every(isQualified)', 'ambiguous.length === 0', of('advice', 'a qualified column becomes the key, although a joined table has one of its name')],
];

export const BACKFILLS: readonly Mutant[] = mutantsOf(300, RULES);
