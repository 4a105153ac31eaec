/**
 * Whether the statements of a batch need more than READ COMMITTED.
 *
 * There each statement sees other rows. A row that the application changes between a copy and the delete behind it would be deleted
 * without being copied. Other batches stay at READ COMMITTED, where they wait for a busy row instead of failing.
 */
import type { Dialect, Statement } from './statement.ts';
import { isSameName, namesIn, termsOf } from './syntax.ts';
import { writesOf } from './syntax-writes.ts';

/** True if a statement reads a table without locking its rows, and a later one changes rows of it. */
export function needsRepeatableRead(statements: readonly Statement[], dialect: Dialect): boolean {
  if (statements.length < 2) return false;
  const all = statements.map(({ source }) => {
    const terms = termsOf(source, dialect);
    const changed = writesOf(terms).filter(({ verb }) => verb !== 'insert');
    return { named: namesIn(terms), changed: changed.map(({ path }) => path.at(-1) ?? '') };
  });
  return all.some(({ named, changed }, at) => {
    const isOnlyRead = (table: string): boolean =>
      named.includes(table.toLowerCase()) && !changed.some((own) => isSameName(own, table));
    return all.slice(at + 1).some((later) => later.changed.some(isOnlyRead));
  });
}
