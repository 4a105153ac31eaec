/**
 * The points of a backfill that has no range: from the smallest to after the largest key of its table.
 */
import type { RecordBatch } from 'apache-arrow';
import type { Plan } from '../../src/jobtype/master.ts';
import { connect } from './connection/connect.ts';
import { databaseAway, type Session } from './connection/session.ts';
import { withSession } from './fence/master-session.ts';
import { transaction } from './fence/task-progress.ts';
import { crowdedError, crowdedKey, estimatedRows, outerKeys } from './keys/key-queries.ts';
import type { Reading } from './keys/key-rows.ts';
import { type Bounds, type Key, valueAfter } from './keys/keys.ts';
import { type PlannedPoints, planScale } from './keys/points.ts';
import { findTable, type Table } from './keys/table.ts';
import { readSettings, type Settings, type SqlMetadata } from './settings.ts';
import { shown } from './syntax/statement.ts';

/** Less than a call of a Master may take, so that the error names the cause. */
const PLAN_MS = 20_000;
/** For a list of keys. */
const READ_MS = 10_000;
/** For the search of a key with too many rows. One that is not found fails when its batch is cut. */
const CROWD_MS = 3_000;

/** @throws Error that names what is wrong with the metadata, the table or the statement */
export async function planRange(metadata: SqlMetadata): Promise<Plan> {
  const settings = readSettings(metadata);
  const session = await connect(settings.address);
  let isReading = false;
  try {
    const table = await findTable(session, settings);
    if (table.unindexed !== null) throw new Error(table.unindexed);
    const found = await measure(session, table);
    if (found === null) return { start: 0, end: 0 };
    const { least, greatest, rows } = found;
    const bounds = boundsOf(table, least, greatest);
    checkBounds(settings, table, bounds);
    if (metadata.batchRows !== undefined || rows > settings.rowsMax) await checkCrowds(session, table, settings);
    const key = table.columns.map(({ name, order }) => ({ name, order }));
    const carrying = (points: PlannedPoints | undefined) => ({
      metadata: { planned: { ...(points ?? { points: 'plain' }), key } },
      isMetadataOptional: points === undefined && !table.needsVersion7,
    });
    const kind = table.columns.length === 1 ? table.columns[0]?.kind : undefined;
    const scale = kind === undefined ? null : planScale(kind, [least.join(), greatest.join()], rows);
    if (scale !== null) return { start: scale.start, end: scale.end, ...carrying(scale.planned) };
    const isJson = kind?.family !== 'text';
    isReading = true;
    return {
      inputRows: readAll(session, table, { bounds, rows, isJson }),
      ...carrying(isJson ? { points: 'list' } : undefined),
    };
  } catch (thrown) {
    throw session.failureOf(thrown) === 'away' ? databaseAway(settings.address, thrown) : thrown;
  } finally {
    if (!isReading) session.close();
  }
}

/** For statements that were changed after the plan. @throws Error as the plan would */
export async function checkLastBatch(metadata: SqlMetadata): Promise<void> {
  const settings = readSettings(metadata);
  await withSession(settings, async (session) => {
    const table = await findTable(session, settings);
    const found = await measure(session, table);
    if (found !== null) checkBounds(settings, table, boundsOf(table, found.least, found.greatest));
  });
}

/** A statement that cannot take the bounds of the last batch is refused before it gets there. */
function checkBounds({ select, statements, check }: Settings, table: Table, bounds: Bounds): void {
  for (const statement of [select, ...statements, check]) if (statement !== null) shown(statement, table, bounds);
}

/** Null for an empty table. */
async function measure(
  session: Session,
  table: Table,
): Promise<{ readonly least: Key; readonly greatest: Key; readonly rows: number } | null> {
  try {
    return await transaction(session, { lockMs: PLAN_MS, statementMs: PLAN_MS }, async () => {
      const outer = await outerKeys(session, table);
      return outer === null ? null : { least: outer[0], greatest: outer[1], rows: await estimatedRows(session, table) };
    });
  } catch (thrown) {
    if (session.failureOf(thrown) !== 'slow') throw thrown;
    const why = `the smallest and largest ${table.label} were not found within ${PLAN_MS / 1_000} s`;
    throw new Error(`${why}; give --start and --end`, { cause: thrown });
  }
}

function boundsOf({ columns }: Table, least: Key, greatest: Key): Bounds {
  const [only, ...others] = columns;
  const after = only !== undefined && others.length === 0 ? valueAfter(only.kind, greatest.join()) : null;
  return after === null ? { start: least, end: greatest, isEndIncluded: true } : { start: least, end: [after] };
}

async function checkCrowds(session: Session, table: Table, { rowsMax }: Settings): Promise<void> {
  if (table.isUnique) return;
  const limits = { lockMs: CROWD_MS, statementMs: CROWD_MS };
  const key = await transaction(session, limits, () => crowdedKey(session, table, rowsMax)).catch((thrown) => {
    if (session.failureOf(thrown) === 'slow') return null;
    throw thrown;
  });
  if (key !== null) throw crowdedError(table, key, rowsMax);
}

async function* readAll(
  session: Session,
  table: Table,
  reading: Omit<Reading, 'deadline'>,
): AsyncGenerator<RecordBatch> {
  try {
    const { readKeys } = await import('./keys/key-rows.ts');
    yield* readKeys(session, table, { ...reading, deadline: performance.now() + READ_MS });
  } finally {
    session.close();
  }
}
