/**
 * Finds the tables of a backfill that were emptied or created anew since it began. The fence still has their batches as
 * done.
 *
 * The catalog shows the same for a table that was only rewritten, as by `VACUUM FULL`, and a consumer may have moved
 * inserted rows on. So the user can accept a finding (accepted-tables.ts).
 */

import type { JobId } from '../../../src/base/types.ts';
import { countOf } from '../../../src/protocol/api/point-names.ts';
import { nullOn } from '../connection/failures.ts';
import { reading, type Session } from '../connection/session.ts';
import { quoted } from '../keys/names.ts';
import { resolvedName } from '../keys/table.ts';
import type { Settings } from '../settings.ts';
import { termsOf } from '../syntax/syntax.ts';
import { writesOf } from '../syntax/writes.ts';
import type { FencePlace } from './fence-tables.ts';
import { DETAIL_LIMITS, type Finished } from './late-rows.ts';
import type { Fence } from './range-fence.ts';
import { type RunRecord, RunRecords, tableHash } from './run-records.ts';
import { isTableReplaced, showsTruncate, storageOf } from './storage-marks.ts';
import { undoneProblem } from './undone-rows.ts';

/** Returns the marks of the tables that the statements write. */
export async function writtenStorage(
  session: Session,
  place: FencePlace,
  settings: Settings,
): Promise<NonNullable<RunRecord['written']>> {
  const marks = [];
  for (const name of writtenTables(session, sourcesOf(settings), []).keys())
    marks.push([await tableHash(session, name), await storageOf(session, place, name)] as const);
  return Object.fromEntries(marks);
}

/**
 * The count of an upsert does not say how many rows its table should have, but it should have some.
 *
 * @returns the hash of that table if it has none, or null
 */
export async function emptiedTarget(session: Session, settings: Settings, fence: Fence): Promise<string | null> {
  const writes = sourcesOf(settings).flatMap((source) => writesOf(termsOf(source, session.dialect)));
  const [write] = writes;
  if (write?.verb !== 'upsert' || writes.length > 1) return null;
  const name = nameOf(write.path, session);
  const isEmpty = async () => (await countUpTo(session, name, 1)) === 0;
  // Another task may commit its first rows meanwhile, so the table is read again after the fence.
  const isEmptied = (await isEmpty()) && ((await fence.contents(session)).changed ?? 0) > 0 && (await isEmpty());
  return isEmptied ? tableHash(session, name) : null;
}

/**
 * Describes the first table that was emptied or recreated; null if there is none.
 *
 * @param counts the rows that each statement has changed
 * @param isWhole no row has failed
 */
export async function replacedTableProblem(
  session: Session,
  { id, fence }: { readonly id: JobId; readonly fence: Fence },
  settings: Settings,
  { counts, isWhole }: Pick<Finished, 'counts' | 'isWhole'>,
): Promise<string | null> {
  const { place } = fence;
  const record = await (await RunRecords.open(session, place))?.ofJob(id);
  if (record == null || record.accepted === 'loss') return null;
  const emptied = record.emptied ?? (await emptiedTarget(session, settings, fence));
  for (const [name, inserted] of writtenTables(session, sourcesOf(settings), counts)) {
    const hash = await tableHash(session, name);
    if (hash === emptied) return `${name} was emptied after the job had written to it`;
    const before = hash === record.table ? record.storage : record.written?.[hash];
    const now = await storageOf(session, place, name);
    const isReplaced = before !== undefined && record.accepted === undefined && isTableReplaced(before, now);
    const rows = inserted === null ? null : await countUpTo(session, name, inserted);
    if (rows !== null && inserted !== null && rows < inserted)
      return `${name} has only ${countOf(rows)} of the ${countOf(inserted)} rows that the job has inserted`;
    if (rows === null && isReplaced && showsTruncate(before, now))
      return `${name} was emptied, created anew or rewritten since the job began`;
  }
  // The sample does not say what a corrected statement changes.
  const hasSample = isWhole && record.sample?.hasChanged === true && record.isAmended !== true;
  return hasSample ? undoneProblem(session, settings, record.sample) : null;
}

function sourcesOf({ statements }: Settings): readonly string[] {
  return statements.map(({ source }) => source);
}

/** Quotes a name only if necessary, since only unquoted names are found regardless of case. */
function nameOf(path: readonly string[], { dialect }: Session): string {
  return path.every((part) => /^\w+$/.test(part)) ? path.join('.') : quoted(path, dialect);
}

/** Maps each table to the rows that were inserted into it, or to null if the job also changes it in another way. */
function writtenTables(
  session: Session,
  sources: readonly string[],
  counts: readonly (number | null | undefined)[],
): ReadonlyMap<string, number | null> {
  const tables = new Map<string, number | null>();
  for (const [at, source] of sources.entries()) {
    const writes = writesOf(termsOf(source, session.dialect));
    for (const { verb, path } of writes) {
      const name = nameOf(path, session);
      const count = verb === 'insert' && writes.length === 1 ? (counts[at] ?? null) : null;
      const earlier = tables.get(name);
      tables.set(name, count === null || earlier === null ? null : count + (earlier ?? 0));
    }
  }
  return tables;
}

/** Returns null if the table cannot be counted in time. */
async function countUpTo(session: Session, name: string, max: number): Promise<number | null> {
  const table = quoted(await resolvedName(session, name), session.dialect);
  const count = () => session.query(`SELECT count(*) AS found FROM (SELECT 1 FROM ${table} LIMIT ${max}) AS some_rows`);
  const answer = await nullOn(['slow', 'locked', 'wrong'], reading(session, count, DETAIL_LIMITS));
  return answer === null ? null : Number(answer.rows[0]?.['found']);
}
