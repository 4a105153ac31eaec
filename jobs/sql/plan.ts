/**
 * The points of a backfill that has no range: from the smallest to after the largest key of its table.
 */

import type { RecordBatch } from 'apache-arrow';
import type { Range } from '../../src/base/types.ts';
import type { Plan } from '../../src/jobtype/master.ts';
import type { Census, RunMark } from '../../src/protocol/api/backfill-run.ts';
import { connect } from './connection/connect.ts';
import { failureOf, nullOn } from './connection/failures.ts';
import { databaseAway, type Session } from './connection/session.ts';
import { withSession } from './fence/master-session.ts';
import { transaction } from './fence/task-progress.ts';
import { countWithin, crowdedError, crowdedKey, estimatedRows, outerBounds } from './keys/key-queries.ts';
import type { Reading } from './keys/key-rows.ts';
import { type Bounds, valueAfter } from './keys/keys.ts';
import { beyondEdge, COUNTED_ROWS, censusOf, edgeText } from './keys/plan-edge.ts';
import { type PlannedPoints, planScale, scaleOf } from './keys/points.ts';
import { findTable, type Table } from './keys/table.ts';
import { movingKeyText } from './preflight/moving-key.ts';
import { checkNoOwnRows } from './preflight/own-rows.ts';
import { tableToPlan } from './preflight/range-key.ts';
import { queriesOf, readSettings, type Settings, type SqlMetadata } from './settings.ts';
import { shown } from './syntax/statement.ts';

/** Planning timeout. It is shorter than that of a Master call, so that the error names the real cause. */
const PLAN_MS = 20_000;
/** Time budget for reading the list of keys. */
const READ_MS = 10_000;
/**
 * Timeout of the search for a key with too many rows. If the search misses such a key, it fails when its batch is cut.
 */
const CROWD_MS = 3_000;
/**
 * A census reads the whole index, and delays the start of the job. So a larger table gets none, and a slow one is given
 * up.
 */
const CENSUS_ROWS = 2_000_000;
const CENSUS_MS = 2_000;

/**
 * @param isTight the plan ends at its largest UUID, so that `--catch-up` finds each later one beyond it
 * @throws Error that names what is wrong with the metadata, the table or the statement
 */
export async function planRange(
  metadata: SqlMetadata,
  after?: RunMark['after'],
  isTight = after !== undefined,
): Promise<Plan> {
  const settings = { ...readSettings(metadata), ...(after && { plannedKey: after.key }) };
  const session = await connect(settings.address);
  let isReading = false;
  try {
    const table = await tableToPlan(session, settings, metadata);
    if (table.unindexed !== null) throw new Error(table.unindexed);
    if (after !== undefined) await checkNoOwnRows(session, settings, table, metadata);
    const found = await measure(session, table, after?.edge);
    // The database keeps no record of an empty job, so another folder could give the same round other rows.
    if (found === null && after !== undefined)
      throw new Error('the rows beyond the plan were just deleted; repeat the command');
    if (found === null) return { start: 0, end: 0 };
    const { all, rows, isExact } = found;
    const bounds = boundsOf(table, all);
    checkBounds(settings, table, bounds);
    if (metadata.batchRows !== undefined || rows > settings.rowsMax) await checkCrowds(session, table, settings);
    const key = table.columns.map(({ name, order }) => ({ name, order }));
    const { kinds } = table;
    const warning = movingKeyText(table, metadata);
    const census =
      rows > CENSUS_ROWS ? undefined : await nullOn(['slow', 'locked'], takeCensus(session, table, bounds));
    const carrying = (points: PlannedPoints | undefined, range?: Range) => {
      // The last point may end behind the largest key.
      const edge = edgeText((range && scaleOf(kinds, points ?? null, range)?.boundsOf(range)) ?? bounds);
      const counted = {
        count: rows,
        isExact,
        isUnique: table.isUnique,
        edge,
        ...(census && { census }),
        ...(range && { points: range.end - range.start }),
      };
      return {
        metadata: {
          planned: { ...(points ?? { points: 'plain' }), key, rows: counted, ...(warning !== null && { warning }) },
        },
      };
    };
    const kind = kinds.length === 1 ? kinds[0] : undefined;
    const scale = kind === undefined ? null : planScale(kind, [all.start.join(), all.end.join()], rows, isTight);
    if (scale !== null) return { start: scale.start, end: scale.end, ...carrying(scale.planned, scale) };
    const isJson = kind?.family !== 'text';
    isReading = true;
    return {
      inputRows: readAll(session, table, { bounds, rows, isJson }),
      ...carrying(isJson ? { points: 'list' } : undefined),
    };
  } catch (thrown) {
    throw failureOf(thrown) === 'away' ? databaseAway(settings.address, thrown) : thrown;
  } finally {
    if (!isReading) session.close();
  }
}

/**
 * Checks that statements changed after planning accept the bounds of the last batch.
 * @throws Error as the plan would
 */
export async function checkLastBatch(metadata: SqlMetadata): Promise<void> {
  const settings = readSettings(metadata);
  await withSession(settings, async (session) => {
    const table = await findTable(session, settings);
    const found = await measure(session, table);
    if (found !== null) checkBounds(settings, table, boundsOf(table, found.all));
  });
}

/** A statement that cannot take the bounds of the last batch is refused before it gets there. */
function checkBounds(settings: Settings, table: Table, bounds: Bounds): void {
  for (const statement of queriesOf(settings)) shown(statement, table, bounds);
}

/** Null if the table has no rows, or none beyond the edge. */
async function measure(
  session: Session,
  table: Table,
  edge?: string,
): Promise<{ readonly all: Bounds; readonly rows: number; readonly isExact: boolean } | null> {
  try {
    return await transaction(session, { lockMs: PLAN_MS, statementMs: PLAN_MS }, async () => {
      const search = edge === undefined ? null : await beyondEdge(session, table, edge);
      const all = await outerBounds(session, table, search);
      if (all === null) return null;
      const estimate = await estimatedRows(session, table, search);
      const counted = estimate > COUNTED_ROWS ? estimate : await countWithin(session, table, all, COUNTED_ROWS + 1);
      return { all, rows: counted, isExact: counted <= COUNTED_ROWS };
    });
  } catch (thrown) {
    if (failureOf(thrown) !== 'slow') throw thrown;
    const why = `the smallest and largest ${table.label} were not found within ${PLAN_MS / 1_000} s`;
    throw new Error(`${why}; give --start and --end`, { cause: thrown });
  }
}

async function takeCensus(session: Session, table: Table, bounds: Bounds): Promise<Census> {
  const take = (hasDigest: boolean) =>
    transaction(session, { lockMs: CENSUS_MS, statementMs: CENSUS_MS }, () =>
      censusOf(session, table, bounds, hasDigest),
    );
  const isInteger = table.isUnique && table.columns.length === 1 && /int/.test(table.columns[0]?.type ?? '');
  // Most large tables have consecutive ids, and a count is much faster than a digest.
  const counted = isInteger ? await take(false) : null;
  return counted?.count === Number(bounds.end[0]) - Number(bounds.start[0]) ? counted : take(true);
}

function boundsOf({ kinds }: Table, all: Bounds): Bounds {
  const after = kinds.length === 1 ? valueAfter(kinds[0]!, all.end.join()) : null;
  return after === null ? all : { start: all.start, end: [after] };
}

async function checkCrowds(session: Session, table: Table, { rowsMax }: Settings): Promise<void> {
  if (table.isUnique) return;
  const limits = { lockMs: CROWD_MS, statementMs: CROWD_MS };
  const search = transaction(session, limits, () => crowdedKey(session, table, rowsMax));
  const key = await nullOn(['slow'], search);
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
