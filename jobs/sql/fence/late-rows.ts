/**
 * The rows that a finished backfill may have missed: those that the table has got since the plan, and those that its
 * check selects.
 *
 * Invariant: `gained` is 0 only if the check has found no wrong row or, without one, a census no new row before the
 * edge. It is absent if that is unknown.
 */
import { countText } from '../../../src/protocol/api/point-names.ts';
import { wrongRowsText } from '../../../src/state/model/sink-problem.ts';
import type { SinkDetails } from '../../../src/state/model/sink-types.ts';
import { reading, type Session } from '../connection/session.ts';
import { countWithin, type Search } from '../keys/key-queries.ts';
import type { Key } from '../keys/keys.ts';
import { beforeEdge, COUNTED_ROWS, censusOf, rowsBeyond } from '../keys/plan-edge.ts';
import type { Planned } from '../keys/points.ts';
import type { Table } from '../keys/table.ts';
import { ownWrites } from '../preflight/statements.ts';
import { countWrong } from '../preflight/subject.ts';
import type { Settings } from '../settings.ts';
import { termsOf } from '../syntax/syntax.ts';
import { writesOf } from '../syntax/writes.ts';

/** These timeouts are short, because the queries delay the job's confirmation. */
export const DETAIL_LIMITS = { lockMs: 1_000, statementMs: 3_000, readOnly: true };

export interface Finished {
  readonly settings: Settings;
  readonly table: Table;
  readonly planned: Planned;
  readonly rows: NonNullable<Planned['rows']>;
  /** The smallest planned key; undefined for a list of keys. */
  readonly first: Key | undefined;
  /** The rows that each statement has changed, as far as they are known. */
  readonly counts: readonly (number | null | undefined)[];
  /** False if rows have failed. The check would select them, and they are reported already. */
  readonly isWhole: boolean;
}

export async function lateRows(session: Session, job: Finished): Promise<SinkDetails> {
  const { settings, table, planned, rows } = job;
  const read = <T>(body: () => Promise<T>) => reading(session, body, DETAIL_LIMITS);
  const beyond = await read(() => rowsBeyond(session, table, rows.edge));
  const bounds = await read(() => beforeEdge(session, table, rows.edge, planned.run?.after?.edge));
  if (bounds === null) return { beyond, gained: 0 };
  // A query that fails or takes too long leaves its answer unknown.
  const counted = await read(() => gainedRows(session, job, bounds)).catch(() => undefined);
  const isChecked = job.isWhole && settings.check !== null;
  const wrong = isChecked && (await read(() => countWrong({ session, settings, table }, bounds)).catch(() => null));
  const gained = wrong === 0 ? 0 : isChecked ? counted || undefined : counted;
  const details = { beyond, ...(gained !== undefined && { gained }) };
  if (!wrong) return details;
  return { ...details, warning: wrongRowsText(countText(wrong, 'row')) };
}

async function gainedRows(session: Session, job: Finished, bounds: Search): Promise<number | undefined> {
  const { table, rows, first } = job;
  const before = rows.census ?? (rows.isExact ? { count: rows.count } : undefined);
  if (before === undefined || (before.digest === undefined && !rows.isExact)) {
    // The table is too large to read, or its keys have no gaps. Only the rows below its first key are counted.
    const below = first && (await countWithin(session, table, { ...bounds, end: first }, COUNTED_ROWS));
    return below || undefined;
  }
  const deleted = ownDeletes(job);
  const now = await censusOf(session, table, bounds, before.digest !== undefined && deleted === 0);
  const gained = now.count + deleted - before.count;
  if (gained > 0) return gained;
  // Each row that the application has deleted can hide a new one. A census lacks a digest only if its keys have no
  // gaps.
  const hasSameKeys = before.digest === undefined ? rows.census !== undefined : now.digest === before.digest;
  return gained === 0 && (hasSameKeys || now.count === 0) ? 0 : undefined;
}

/** The rows that the job has deleted from its table, if it does nothing else to it. */
function ownDeletes({ settings, table, counts }: Finished): number {
  let deleted = 0;
  for (const [at, { verb, source }] of settings.statements.entries()) {
    const terms = termsOf(source, table.dialect);
    if (ownWrites({ table }, { terms }).length === 0) continue;
    // For a multi-table DELETE, MySQL reports the total over all tables.
    if (verb !== 'DELETE' || writesOf(terms).length > 1) return 0;
    deleted += counts[at] ?? 0;
  }
  return deleted;
}
