/**
 * Names of tables and columns as users write them: `users`, `shop.users`, `"Order Items"`, `` `order` ``.
 *
 * A name without quotes is taken as it is if the database has it, and otherwise in lower case, as PostgreSQL folds it.
 */
import { ask, type Row, type Session } from '../connection/session.ts';
import type { Dialect } from '../syntax/syntax.ts';

interface NamePart {
  readonly text: string;
  readonly isQuoted: boolean;
}

const PART = /"((?:[^"]|"")+)"|`((?:[^`]|``)+)`|([^."`]+)/y;

/** The parts of a name with dots. @throws Error when it is not a name */
export function parseName(name: string, what: string): readonly NamePart[] {
  const parts: NamePart[] = [];
  for (let at = 0; ; at += 1) {
    PART.lastIndex = at;
    const match = PART.exec(name);
    if (match === null) throw new Error(`${what} ${JSON.stringify(name)} is not a name`);
    const [whole, double, back, plain] = match;
    parts.push(
      plain === undefined
        ? { text: double?.replaceAll('""', '"') ?? back?.replaceAll('``', '`') ?? '', isQuoted: true }
        : { text: plain.trim(), isQuoted: false },
    );
    at += whole.length;
    if (at === name.length) return parts;
    if (name.charAt(at) !== '.') throw new Error(`${what} ${JSON.stringify(name)} is not a name`);
  }
}

/** The spellings to look for, in this order. */
export function spellings(parts: readonly NamePart[]): readonly (readonly string[])[] {
  const exact = parts.map(({ text }) => text);
  const folded = parts.map(({ text, isQuoted }) => (isQuoted ? text : text.toLowerCase()));
  return exact.every((text, at) => text === folded[at]) ? [exact] : [exact, folded];
}

export function quoted(names: readonly string[], dialect: Dialect): string {
  const mark = dialect === 'postgres' ? '"' : '`';
  return names.map((name) => mark + name.replaceAll(mark, mark + mark) + mark).join('.');
}

/** The spellings of a table in a statement, whose terms have lost their quotes. */
export function pathSpellings(path: readonly string[]): readonly (readonly string[])[] {
  return spellings(path.slice(-2).map((text) => ({ text, isQuoted: false })));
}

/** The condition by which a query of `askCatalog` selects its table on MySQL. PostgreSQL has `to_regclass(?)`. */
export const OF_TABLE = 'table_schema = coalesce(?, database()) AND table_name = ?';

/** Runs a query of the catalog whose placeholders all name this table. On MySQL it may be named several times. */
export async function askCatalog(
  session: Session,
  query: string | Record<Dialect, string>,
  path: readonly string[],
): Promise<readonly Row[]> {
  const { dialect } = session;
  const text = typeof query === 'string' ? query : query[dialect];
  const name = dialect === 'postgres' ? [quoted(path, dialect)] : [path.at(-2) ?? null, path.at(-1) ?? ''];
  const values = Array.from(text.matchAll(/\?/g), (_, at) => name[at % name.length] ?? null);
  return (await ask(session, text, values)).rows;
}
