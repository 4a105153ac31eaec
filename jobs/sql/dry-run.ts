/**
 * The dry run of a backfill: runs the first batches, rolls them back, and says what the job would do.
 */
import { errorText } from '../../src/base/errors.ts';
import type { TaskContext } from '../../src/jobtype/client.ts';
import { runBatch } from './batch-run.ts';
import { BatchSize } from './batch-size.ts';
import { connect } from './connect.ts';
import { Guards } from './guards.ts';
import { estimatedRowsWithin } from './key-queries.ts';
import { KeyWalk } from './key-walk.ts';
import type { Bounds } from './keys.ts';
import type { Session } from './session.ts';
import { readSettings, type Settings, type SqlMetadata } from './settings.ts';
import { bind, shown } from './statement.ts';
import { findTable, type Table } from './table.ts';

/** The estimate needs a batch that is not dominated by its first access to the table. */
const TARGET_MS = 250;
const BATCHES_MAX = 4;
/** Lines of the plan of the server. */
const PLAN_LINES_MAX = 12;

interface Trial {
  readonly changed: number;
  readonly ms: number;
}

export async function describeRun(task: TaskContext<SqlMetadata>): Promise<void> {
  const settings = readSettings(task.metadata);
  const session = await connect(settings.address);
  const guards = new Guards(settings.guards);
  try {
    const table = await findTable(session, settings);
    const walk = new KeyWalk(table, task);
    const hold = await guards.holds(session);
    const size = new BatchSize({ targetMs: TARGET_MS, rowsMax: settings.rowsMax });
    const first = await walk.next(session, size.rows);
    if (first === null) return task.log(`${settings.table} has no rows in this range`);
    task.log('The first batch, which was rolled back:');
    for (const statement of settings.statements) task.log(shown(statement, table, first.bounds));
    let [batch, trial] = [first, await tryBatch(session, settings, table, first.bounds)];
    task.log(`It changes ${count(trial.changed, 'row')} in ${Math.ceil(trial.ms)} ms.`);
    for (const line of await planOf(session, settings, table, first.bounds)) task.log(line);
    for (let tries = 1; tries < BATCHES_MAX && trial.ms < TARGET_MS / 2 && !batch.isLast; tries++) {
      size.took(trial.ms, true);
      batch = (await walk.next(session, size.rows)) ?? batch;
      trial = await tryBatch(session, settings, table, batch.bounds);
    }
    if (!batch.isLast) {
      const total = await estimatedRowsWithin(session, table, await walk.batches.boundsOf(session, task));
      const seconds = ((total ?? 0) / size.rows) * (trial.ms / 1_000);
      task.log(
        total === null
          ? `Run ANALYZE ${settings.table} for an estimate of all rows.`
          : `There are about ${count(total, 'row')}: ${duration(seconds)} for one worker.`,
      );
    }
    if (hold !== null) task.log(`The job would wait now: ${hold.reason}.`);
  } finally {
    guards.close();
    session.close();
  }
}

async function tryBatch(session: Session, settings: Settings, table: Table, bounds: Bounds): Promise<Trial> {
  await session.begin(settings);
  try {
    return await runBatch(session, settings, table, bounds);
  } catch (thrown) {
    throw new Error(`the first batches fail: ${errorText(thrown)}`, { cause: thrown });
  } finally {
    await session.rollback();
  }
}

async function planOf(session: Session, settings: Settings, table: Table, bounds: Bounds): Promise<readonly string[]> {
  const [statement] = settings.statements;
  if (statement === undefined) return [];
  const { text, values } = bind(statement, table, bounds);
  const { rows } = await session.query(`EXPLAIN ${text}`, values);
  const lines = rows.map((row) =>
    session.dialect === 'postgres'
      ? (row['QUERY PLAN'] ?? '')
      : `${row['table']}: ${row['type']}, key ${row['key']}, ${row['rows']} rows, ${row['Extra']}`,
  );
  return lines.slice(0, PLAN_LINES_MAX).map((line) => `  ${line}`);
}

function count(value: number, what: string): string {
  return `${value.toLocaleString('en-US')} ${what}${value === 1 ? '' : 's'}`;
}

function duration(seconds: number): string {
  if (seconds < 90) return `${Math.ceil(seconds)} s`;
  return seconds < 5_400 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3_600)} h`;
}
