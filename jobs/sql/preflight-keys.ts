/**
 * The checks of the preflight about the values of the key: rows that no batch has, and rows that no batch can divide.
 */
import { crowdedError, crowdedKey, estimatedRows } from './key-queries.ts';
import { reading, type Subject } from './preflight-subject.ts';
import type { Limits } from './session.ts';

/** These queries can read a whole index. What they do not find in this time is left to the job. */
const SEARCH: Limits = { lockMs: 1_000, statementMs: 2_000 };
/** An index with more rows is not read within that time. */
const GROUPED_ROWS_MAX = 5_000_000;

export async function checkNullKeys(subject: Subject): Promise<void> {
  const { session, settings, table, bounds, refuse, warn } = subject;
  if (!subject.isOpen('null-keys')) return;
  for (const { name, quoted } of table.columns.filter(({ isNullable }) => isNullable)) {
    const text = `SELECT 1 FROM ${table.name} WHERE ${quoted} IS NULL LIMIT 1`;
    const found = await search(subject, () => session.query(text));
    const rows = `rows of ${settings.table} whose ${name} is NULL`;
    if (found === null) warn(`there may be ${rows}; no batch would have them`);
    else if (found.rows.length === 0) continue;
    // A range is a choice of rows already.
    else if (bounds !== null) warn(`there are ${rows}; no range has them`);
    else refuse('null-keys', `there are ${rows}, and no batch would have them; choose a "key" without NULL`);
  }
}

export async function checkRepeatedKeys(subject: Subject): Promise<void> {
  const { session, settings, table, bounds } = subject;
  // Of a range, the value may be outside.
  if (table.isUnique || bounds !== null) return;
  const key = await search(subject, async () =>
    (await estimatedRows(session, table)) > GROUPED_ROWS_MAX ? null : crowdedKey(session, table, settings.rowsMax),
  );
  if (key !== null) throw crowdedError(table, key, settings.rowsMax);
}

/** Null if it takes too long. */
async function search<T>({ session }: Subject, body: () => Promise<T>): Promise<T | null> {
  try {
    return await reading(session, body, SEARCH);
  } catch (thrown) {
    if (session.failureOf(thrown) === 'slow') return null;
    throw thrown;
  }
}
