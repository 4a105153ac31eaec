/**
 * Detects that the work of a backfill was undone, as when its table is reloaded with DELETE and INSERT, or a column is
 * reset.
 *
 * The catalog does not show that, and the fence still has the batches as done. So the record of a job has the hashes of
 * the first rows of its table, as they were before the job. A task then narrows them to the rows that have changed. If
 * all of those are back at the end, the rows lack the change.
 *
 * The sample runs no statement of the job, since a rollback would not undo all its effects.
 */
import { NOT_AWAY, nullOn } from '../connection/failures.ts';
import { reading, type Session } from '../connection/session.ts';
import { keysOf, rowsWithin } from '../keys/key-queries.ts';
import type { Bounds } from '../keys/keys.ts';
import { findTable, type Table } from '../keys/table.ts';
import { ownWrites } from '../preflight/statements.ts';
import type { Settings } from '../settings.ts';
import { Parameters } from '../syntax/statement.ts';
import { termsOf } from '../syntax/syntax.ts';
import { DETAIL_LIMITS } from './late-rows.ts';
import { type RowSample, shortHash } from './run-records.ts';

/** Number of leading rows to sample. A job that changes none of them is not checked. */
const SAMPLE_ROWS = 20;
/** The sample delays the start of the job, so it is given up early. */
const SAMPLE_LIMITS = { lockMs: 100, statementMs: 1_000 };

/** Samples the first rows before the job starts. Returns null if its statements do not write its own table. */
export async function takeSample(session: Session, settings: Settings): Promise<RowSample | null> {
  const take = async (): Promise<RowSample | null> => {
    const table = await findTable(session, settings);
    const { statements } = settings;
    if (!statements.some(({ source }) => ownWrites({ table }, { terms: termsOf(source, table.dialect) }).length > 0))
      return null;
    const [keys = []] = await keysOf(session, table, null, [{ limit: SAMPLE_ROWS + 1 }]);
    const [start, end] = [keys[0], keys.at(-1)];
    if (start === undefined || end === undefined) return null;
    return { bounds: { start, end }, hashes: await rowHashes(session, table, { start, end }) };
  };
  return nullOn(NOT_AWAY, reading(session, take, SAMPLE_LIMITS));
}

/** The rows of the sample that have changed since it was taken. Null if there are none. */
export async function changedRows(
  session: Session,
  table: Table,
  { bounds, hashes }: RowSample,
): Promise<RowSample | null> {
  const now = await rowHashes(session, table, bounds);
  const changed = hashes.filter((hash) => !now.includes(hash));
  return changed.length === 0 ? null : { bounds, hashes: changed, hasChanged: true };
}

/** Reports sampled rows that are back in their original state; null otherwise. Only for jobs without failed rows. */
export async function undoneProblem(session: Session, settings: Settings, sample: RowSample): Promise<string | null> {
  const read = async () => rowHashes(session, await findTable(session, settings), sample.bounds);
  const now = await reading(session, read, DETAIL_LIMITS);
  if (!sample.hashes.every((hash) => now.includes(hash))) return null;
  return `the first rows of ${settings.table} are again as they were before the job`;
}

async function rowHashes(session: Session, table: Table, bounds: Bounds): Promise<readonly string[]> {
  const parameters = new Parameters(table.dialect);
  const text = `SELECT * ${rowsWithin(table, bounds, parameters)} LIMIT ${SAMPLE_ROWS}`;
  return (await session.query(text, parameters.values)).rows.map((row) => shortHash(Object.values(row)));
}
