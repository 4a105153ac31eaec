/**
 * The dry run of a job with `select`: reads the first rows, and shows what the step would get. It calls and writes nothing.
 */
import { abridged } from '../../../src/base/cut-text.ts';
import type { TaskContext } from '../../../src/jobtype/client.ts';
import { KeyWalk } from '../batches.ts';
import { estimatedRowsWithin } from '../keys/key-queries.ts';
import type { Subject } from '../preflight/subject.ts';
import type { SqlMetadata } from '../settings.ts';
import { type Statement, shown } from '../syntax/statement.ts';
import { openStep } from './open-step.ts';
import { Source, TooMuch } from './source.ts';
import { objectOf, type StepTask } from './step.ts';

/** Rows of the table that are read. */
const SAMPLE_ROWS = 256;
const LINE_LENGTH_MAX = 2_000;

export async function describeRows(
  task: TaskContext<SqlMetadata>,
  { session, table, settings }: Subject,
  select: Statement,
): Promise<void> {
  const source = await Source.open(session, table, select);
  const step = await openStep(task as StepTask, source.columns);
  for (let span = Math.min(SAMPLE_ROWS, settings.rowsMax); ; span = Math.floor(span / 4)) {
    const walk = new KeyWalk(table, task);
    const first = await walk.next(session, span);
    if (first === null) return task.log(`${settings.table} has no rows in this range`);
    const read = await source.read(session, first.bounds, settings).catch((thrown) => {
      if (thrown instanceof TooMuch && span >= 4) return null;
      throw thrown;
    });
    if (read === null) continue;
    const [row] = read.rows;
    const total = await estimatedRowsWithin(session, table, await walk.batches.boundsOf(session, task));
    const lines = [
      'The first batch, for which nothing was called or written:',
      shown(select, table, first.bounds).trim(),
      `It returns ${read.rows.length} ${read.rows.length === 1 ? 'row' : 'rows'}${row === undefined ? '.' : ', such as:'}`,
      ...(row === undefined ? [] : [objectOf(source.columns, row), ...step.describe(read.rows)]),
      ...settings.statements.map((statement) => shown(statement, table, first.bounds).trim()),
      ...(total === null ? [] : [`There are about ${total.toLocaleString('en-US')} rows in ${settings.table}.`]),
    ];
    for (const line of lines) task.log(abridged(line, LINE_LENGTH_MAX));
    return;
  }
}
