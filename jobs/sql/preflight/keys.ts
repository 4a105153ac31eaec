/**
 * The checks of the preflight about the values of the key: rows that no batch has, and rows that no batch can divide.
 */

import { nullOn } from '../connection/failures.ts';
import { type Limits, reading } from '../connection/session.ts';
import { crowdedError, crowdedKey, estimatedRows } from '../keys/key-queries.ts';
import type { Subject } from './subject.ts';

/** These queries can read a whole index. What they do not find in this time is left to the job. */
const SEARCH: Limits = { lockMs: 1_000, statementMs: 2_000 };
/** Skip the search in a larger index, which could not be read within the SEARCH timeout. */
const GROUPED_ROWS_MAX = 5_000_000;

export async function checkNullKeys(subject: Subject): Promise<void> {
  const { session, settings, table, bounds, refuse, warn } = subject;
  if (!subject.isOpen('null-keys')) return;
  for (const { name, quoted } of table.columns.filter(({ isNullable }) => isNullable)) {
    const text = `SELECT 1 FROM ${table.name} WHERE ${quoted} IS NULL LIMIT 1`;
    const found = await search(subject, () => session.query(text));
    const rows = `rows of ${settings.table} whose ${name} is NULL`;
    if (found === null || found.rows.length === 0) continue;
    // Only warn, since an explicit range already selects a subset of the rows.
    if (bounds !== null) warn(`there are ${rows}; no range has them`);
    else if (subject.startsLater) warn(`there are ${rows}; the job pauses if they are still there when it starts`);
    else refuse('null-keys', `there are ${rows}, and no batch would have them; choose a "key" without NULL`);
  }
}

export async function checkRepeatedKeys(subject: Subject): Promise<void> {
  const { session, settings, table, bounds } = subject;
  // Skip the check for an explicit range, since the repeated key may lie outside it.
  if (table.isUnique || bounds !== null || subject.startsLater) return;
  const key = await search(subject, async () =>
    (await estimatedRows(session, table)) > GROUPED_ROWS_MAX ? null : crowdedKey(session, table, settings.rowsMax),
  );
  if (key !== null) throw crowdedError(table, key, settings.rowsMax);
}

/** InnoDB orders a CHAR as if it were padded with spaces, and a NO PAD collation compares it without them. */
export async function checkPaddedKeys(subject: Subject): Promise<void> {
  const { session, settings, table } = subject;
  for (const { name, quoted } of table.columns.filter(({ isOrderedPadded }) => isOrderedPadded)) {
    const text = `SELECT 1 FROM ${table.name} WHERE ${quoted} REGEXP '[[:cntrl:]]' LIMIT 1`;
    if (!(await search(subject, () => session.query(text)))?.rows.length) continue;
    throw new Error(
      `${settings.table}.${name} is a CHAR with a NO PAD collation and has control characters, which its index and its comparisons order differently, so rows would be left out; choose another key`,
    );
  }
}

/** Runs a search; returns null if it times out. */
function search<T>({ session }: Subject, body: () => Promise<T>): Promise<T | null> {
  return nullOn(['slow'], reading(session, body, SEARCH));
}
