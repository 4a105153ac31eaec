/**
 * Versions: detects that the application has changed a column between the read of a row and its write.
 *
 * A column is watched if the select names it and a statement with `:rows` sets it. Its version is a hash of the stored
 * value, and not of what the select returns, so aliases, expressions and `random()` make no difference.
 *
 * Invariants: a version is read in the snapshot of its row · it is compared under a lock that lasts until the write
 * commits.
 */
import { nullOn } from '../connection/failures.ts';
import { reading, type Session } from '../connection/session.ts';
import { quoted } from '../keys/names.ts';
import type { CheckName } from '../preflight/fields.ts';
import { type Statement, usesRows } from '../syntax/statement.ts';
import { isSameName, levelsOf, namesIn, splitAt, type Terms, until } from '../syntax/syntax.ts';
import { type Write, writesOf } from '../syntax/writes.ts';
import { tablesOf } from './clauses.ts';
import { type Column, describeOrNone, textType } from './columns.ts';
import { type JoinedKey, joinedKeysOf } from './pairing.ts';
import { keptField, type RelationOptions, sqlOf } from './relation.ts';
import type { Cells } from './source.ts';

/** The watched columns of one write. */
interface Watch {
  /** Index of the write's statement among the job's statements. */
  readonly statement: number;
  /** Whether the server's count for that statement includes the rows of this write. */
  readonly isCounted: boolean;
  /** Indexes of the selected columns that identify the written row. */
  readonly key: readonly number[];
  /** Takes a JSON list of keys, and returns `place` and `version` for each row that has one of them. */
  readonly query: string;
}

type Options = Omit<RelationOptions, 'computed'> & {
  readonly select: Statement;
  readonly allow: readonly CheckName[] | undefined;
};

/** The row locks that an UPDATE would take anyway. */
const LOCK = { postgres: ' FOR NO KEY UPDATE OF written', mysql: ' FOR UPDATE' };

export class Versions {
  readonly #watches: readonly Watch[];
  readonly #columns: readonly Column[];
  readonly #read = new WeakMap<Cells, string>();

  /** Must be called outside a transaction. @returns null if no column is watched */
  static async open(session: Session, options: Options, warn: (text: string) => void): Promise<Versions | null> {
    if (options.allow?.includes('overwrite')) return null;
    const select = options.select.terms;
    const watches: Watch[] = [];
    for (const [at, statement] of options.statements.entries()) {
      const terms = usesRows(statement) ? statement.terms : [];
      for (const write of writesOf(terms)) {
        const isOwn = isSameName(write.path.at(-1), options.table.path.at(-1));
        // The select may read the job's table through a view.
        if (!isOwn && !namesIn(select).some((name) => isSameName(name, write.path.at(-1)))) continue;
        const names = write.columns.filter((name) => mayRead(select, name) && !isStamped(terms, name));
        const { path, columns } = await describeWritten(session, write, names);
        if (columns.length === 0) continue;
        const own = options.source.key.map((place, index) => ({ name: options.table.columns[index]!.name, place }));
        const keys = [
          ...(await joinedKeysOf(session, terms, path, options.source.names)),
          ...(isOwn && own.length > 0 ? [own] : []),
        ];
        const found = await firstUsable(session, keys, (key) => queryOf(options, path, columns, key));
        if (found === null) warn(unwatchedText(path, columns));
        else watches.push({ ...found, statement: at, isCounted: statement.verb !== 'WITH' });
      }
    }
    return watches.length === 0 ? null : new Versions(watches, options.source.columns);
  }

  private constructor(watches: readonly Watch[], columns: readonly Column[]) {
    this.#watches = watches;
    this.#columns = columns;
  }

  /** Indexes of the selected columns that identify the written rows. */
  get key(): readonly number[] {
    return this.#watches.flatMap(({ key }) => key);
  }

  /** Records the versions of rows. Must run in the transaction that read them. */
  async record(session: Session, rows: readonly Cells[]): Promise<void> {
    const versions = await this.#current(session, rows, '');
    for (const [at, cells] of rows.entries()) this.#read.set(cells, versions[at]!);
  }

  /** Locks the rows that are about to be written. @returns those that have changed or gone since they were read */
  async lock(session: Session, rows: readonly Cells[]): Promise<ReadonlySet<Cells>> {
    const versions = await this.#current(session, rows, LOCK[session.dialect]);
    return new Set(rows.filter((cells, at) => this.#read.get(cells) !== versions[at]));
  }

  /** Whether statements with these counts may have set a watched column. */
  mayHaveWritten(counts: readonly number[]): boolean {
    return this.#watches.some(({ statement, isCounted }) => !isCounted || counts[statement] !== 0);
  }

  async #current(session: Session, rows: readonly Cells[], lock: string): Promise<readonly string[]> {
    const versions = rows.map(() => '');
    for (const { key, query } of rows.length === 0 ? [] : this.#watches) {
      const given = key.map((selected) => ({ ...this.#columns[selected]!, selected }));
      const keys = rows.map((cells) => given.map((column, at) => keptField(column, at, cells)).join());
      const found = new Map(keys.map((fields) => [fields, [] as string[]]));
      const distinct = [...found.keys()];
      const json = `[${distinct.map((fields, place) => `{${fields},"c${key.length}":"${place}"}`).join()}]`;
      for (const row of (await session.query(query + lock, [json])).rows)
        found.get(distinct[Number(row['place'])]!)?.push(row['version'] ?? '');
      const joined = new Map([...found].map(([fields, hashes]) => [fields, hashes.sort().join()]));
      for (const [at, fields] of keys.entries()) versions[at] += `${joined.get(fields)};`;
    }
    return versions;
  }
}

/** Whether a query names a column, or takes whole rows, as `*` and `to_jsonb(u)` do. */
function mayRead(select: Terms, column: string): boolean {
  const levels = levelsOf(select);
  const aliases = levels.flatMap(tablesOf).map(({ alias }) => alias);
  const uses = (alias: string) => levels.flat().filter(({ path }) => isSameName(path.join('.'), alias));
  if (aliases.some((alias) => uses(alias).length > aliases.filter((other) => other === alias).length)) return true;
  return levels.some((level) =>
    level.some(({ word, path }, at) =>
      word === '*'
        ? /^(FROM|,)$/.test(level[at + 1]?.word ?? '')
        : isSameName(path.at(-1), column) && level[at - 1]?.word !== 'AS',
    ),
  );
}

/**
 * Whether each assignment gives a column a value that the server makes at the write, as `now()` does. Such a value is
 * never outdated.
 */
function isStamped(statement: Terms, column: string): boolean {
  const values = levelsOf(statement)
    .flatMap((level) => splitAt(level, /^SET$/).slice(1))
    .flatMap((tail) => splitAt(until(tail, /^(FROM|WHERE|RETURNING|WHEN)$/), /^,$/))
    .filter(([left]) => left?.word === '(' || isSameName(left?.path.at(-1), column))
    .map((assignment) => assignment.slice(2));
  const isStamp = ([name, brackets, ...more]: Terms): boolean =>
    brackets === undefined
      ? name?.word === 'CURRENT_TIMESTAMP'
      : more.length === 0 && brackets.word === '(' && namesIn(brackets.inner).length === 0;
  return values.length > 0 && values.every(isStamp);
}

/**
 * Describes the written columns. Also tries lower case, since PostgreSQL folds unquoted names. Skips unknown columns,
 * which may belong to another table of a multi-table UPDATE.
 */
async function describeWritten(
  session: Session,
  write: Write,
  names: readonly string[],
): Promise<{ readonly path: readonly string[]; readonly columns: readonly Column[] }> {
  for (const path of [write.path, write.path.map((part) => part.toLowerCase())]) {
    const describe = (name: string) => describeOrNone(session, quoted(path, session.dialect), name);
    const columns: Column[] = [];
    for (const name of names) {
      const column = (await describe(name)) ?? (await describe(name.toLowerCase()));
      if (column !== null) columns.push(column);
    }
    if (columns.length > 0) return { path, columns };
  }
  return { path: write.path, columns: [] };
}

function queryOf(
  { table, source }: Options,
  path: readonly string[],
  columns: readonly Column[],
  key: JoinedKey,
): string {
  const { dialect } = table;
  const stored = (name: string) => `written.${quoted([name], dialect)}`;
  const given = key.map(({ place }, at) => ({ ...source.columns[place]!, name: `key_${at}`, selected: place }));
  const keys = sqlOf([...given, { ...textType(table), name: 'place', selected: null }], new Set(), dialect);
  const join = `${quoted(path, dialect)} AS written ON ${key.map(({ name }, at) => `${stored(name)} = given.key_${at}`).join(' AND ')}`;
  if (dialect === 'postgres') {
    const version = `sha256(textsend(ROW(${columns.map(({ name }) => stored(name)).join(', ')})::text))::text`;
    return `SELECT given.place, ${version} AS version FROM ${keys('$1')} AS given JOIN ${join}`;
  }
  const hashes = columns.map(({ name, kind, asCell }) => {
    const value = kind === 'binary' ? stored(name) : asCell.replaceAll('?', () => stored(name));
    return `coalesce(sha2(${value}, 256), 'null')`;
  });
  // STRAIGHT_JOIN avoids a table scan, which would lock all rows.
  return `SELECT given.place, concat(${hashes.join(', ')}) AS version FROM ${keys('?')} AS given STRAIGHT_JOIN ${join}`;
}

/**
 * Returns the first key whose locking query works. The server may refuse to compare a key, or to lock the rows of a
 * view.
 */
async function firstUsable(
  session: Session,
  keys: readonly JoinedKey[],
  queryFor: (key: JoinedKey) => string,
): Promise<Pick<Watch, 'key' | 'query'> | null> {
  for (const key of keys) {
    const query = queryFor(key);
    const locking = reading(session, () => session.query(query + LOCK[session.dialect], ['[]']));
    if ((await nullOn(['wrong'], locking)) !== null) return { key: key.map(({ place }) => place), query };
  }
  return null;
}

function unwatchedText(path: readonly string[], [column]: readonly Column[]): string {
  return (
    `the job overwrites ${path.join('.')}.${column?.name} without comparing it to what it has read, since it cannot find ` +
    'its row; join :rows by a selected unique key, or compare the old value in the statement'
  );
}
