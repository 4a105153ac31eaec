/**
 * The checks of the preflight that look at the statements without running them: their text, and what the catalog says
 * about it.
 */

import { errorText } from '../../../src/base/errors.ts';
import { NOT_AWAY, nullOn } from '../connection/failures.ts';
import { ask, codeOf, reading, type Session } from '../connection/session.ts';
import { outerBounds } from '../keys/key-queries.ts';
import { askCatalog, OF_TABLE } from '../keys/names.ts';
import type { Table } from '../keys/table.ts';
import { cutMistake, rangeColumns, rangeMistakes, rangePaths, roundsKey, shiftsKey } from '../syntax/range.ts';
import { bind, fromCheck, type Statement, usesRows } from '../syntax/statement.ts';
import { isSameName, levelsOf, namesIn, type Terms, termsOf } from '../syntax/syntax.ts';
import { keepsColumn, readsOthers, type Write, writesOf } from '../syntax/writes.ts';
import { rightRange, type Subject } from './subject.ts';
import { writtenTables } from './written-tables.ts';

/** Names in one query of the catalog. */
const NAMES_MAX = 500;
const SEE_ALL_ROWS = 'use a user with BYPASSRLS, or the owner of a table without FORCE ROW LEVEL SECURITY';

const COLUMNS = {
  postgres: `SELECT lower(c.relname) AS relation, lower(a.attname) AS name FROM pg_class c
    JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 WHERE c.relkind IN ('r', 'p', 'v', 'm', 'f') AND lower(c.relname) IN`,
  mysql: `SELECT lower(table_name) AS relation, lower(column_name) AS name FROM information_schema.columns
    WHERE table_schema = coalesce(?, database()) AND lower(table_name) IN`,
};

/** The columns whose value the server computes at each update, with the expression if it depends on other columns. */
const COMPUTED = {
  postgres: `SELECT a.attname AS name, pg_get_expr(d.adbin, d.adrelid) AS expression FROM pg_attribute a
    JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum WHERE a.attrelid = to_regclass(?) AND a.attgenerated <> ''`,
  mysql: `SELECT column_name AS name, nullif(generation_expression, '') AS expression FROM information_schema.columns
    WHERE ${OF_TABLE}
    AND (generation_expression <> '' OR lower(extra) LIKE '%on update%')`,
};

const VIEWED = `WITH RECURSIVE viewed (oid) AS (SELECT to_regclass(?)::oid UNION
  SELECT d.refobjid FROM viewed v JOIN pg_class c ON c.oid = v.oid AND c.relkind = 'v' JOIN pg_rewrite r ON r.ev_class = v.oid
  JOIN pg_depend d ON d.classid = 'pg_rewrite'::regclass AND d.objid = r.oid AND d.refclassid = 'pg_class'::regclass
  JOIN pg_attribute a ON a.attrelid = d.refobjid AND a.attnum = d.refobjsubid AND a.attname = ?)
  SELECT relname AS name FROM viewed JOIN pg_class USING (oid) WHERE (SELECT count(*) FROM viewed) > 1`;

export async function checkRowSecurity({ session, settings, table, refuse }: Subject): Promise<void> {
  if (session.dialect !== 'postgres') return;
  const { rows } = await ask(session, 'SELECT 1 WHERE row_security_active(to_regclass(?)::oid)', [table.name]);
  if (rows.length === 0) return;
  const why = `row security can hide rows of ${settings.table} from this user, and the job would leave them out`;
  refuse('row-security', `${why}; ${SEE_ALL_ROWS}`);
}

/** @returns whether a rollback undoes all that the statements write */
export async function checkTransactions({ session, queries, refuse, warn }: Subject): Promise<boolean> {
  const terms = queries.map((query) => query.terms);
  const tables = await writtenTables(session, terms);
  const unlogged = tables.find(({ isUnlogged }) => isUnlogged);
  if (unlogged !== undefined) {
    warn(`${unlogged.name} is UNLOGGED: a crash or a failover empties it, and the job would not do those rows again`);
  }
  const table = tables.find(({ lacksTransactions }) => lacksTransactions !== null);
  if (table === undefined) return true;
  const written = table.through === null ? 'which the job writes' : `which the job writes through ${table.through}`;
  const fix = session.dialect === 'mysql' ? `ALTER TABLE ${table.name} ENGINE = InnoDB` : 'write to a local table';
  const why = `${table.name}, ${written}, ${table.lacksTransactions}: a batch that is rolled back can stay there, and be repeated`;
  refuse('no-transactions', `${why}; ${fix}`);
  return false;
}

/** The server parses each query, and checks its names and the rights of the user. */
export async function checkSyntax(subject: Subject): Promise<void> {
  const { session, table, queries } = subject;
  const least = (await reading(session, () => outerBounds(session, table)))?.start;
  const key = least ?? table.columns.map(() => '');
  // No server explains a CALL, so the test batches find its mistakes.
  for (const query of queries.filter(({ verb }) => verb !== 'CALL')) {
    const { text, values } = bind(query, table, { start: key, end: key });
    const whole = query === subject.settings.check ? fromCheck('count(*)', text) : text;
    try {
      await reading(session, () =>
        session.query(`EXPLAIN ${whole}`, least ? values : values.map((value) => value || null)),
      );
    } catch (thrown) {
      // MySQL explains a view only to a user who may see its definition.
      if (codeOf(thrown) !== 'ER_VIEW_NO_EXPLAIN') throw refusalOf(subject, query, thrown);
    }
  }
}

/** A query such as `SELECT count(*)` returns a row whatever the table has. */
export async function checkEmptyRange(subject: Subject): Promise<void> {
  const { settings, table, refuse } = subject;
  if (await returnsAlways(subject, settings.select)) {
    const why = 'the select returns a row for an empty range, so each batch would have rows that are not its own';
    refuse('range', `${why}; write ${rightRange(table)}`);
  }
  if (!(await returnsAlways(subject, settings.check))) return;
  refuse(
    'range',
    'the check returns a row for an empty range, so every row would count as wrong; select the keys of wrong rows, not their number',
  );
}

async function returnsAlways({ session, table }: Subject, query: Statement | null): Promise<boolean> {
  const outer = query === null ? null : await reading(session, () => outerBounds(session, table));
  if (query === null || outer === null) return false;
  const { text, values } = bind(query, table, { start: outer.end, end: outer.start });
  const select = () => session.query(`${fromCheck('1', text)} LIMIT 1`, values);
  const found = await nullOn(NOT_AWAY, reading(session, select, { lockMs: 1_000, statementMs: 1_000 }));
  return found !== null && found.rows.length > 0;
}

/** The error for a query that the server does not take; or the same error, if it is about the state of the server. */
export function refusalOf({ session }: Subject, statement: Statement, thrown: unknown): unknown {
  const { label } = statement;
  if (!/^(wrong|rows)$/.test(session.failureOf(thrown))) return thrown;
  const isHidden = thrown instanceof Error && 'routine' in thrown && thrown.routine === 'check_enable_rls';
  const fix = isHidden ? `; ${SEE_ALL_ROWS}. To run it anyway, add "allow": ["row-security"]` : '';
  const isDoubled = label === 'the check' && codeOf(thrown) === 'ER_DUP_FIELDNAME';
  const isUnnamed = usesRows(statement) && /^(42703|ER_BAD_FIELD_ERROR)$/.test(String(codeOf(thrown)));
  const hint = isDoubled
    ? '; select only the key'
    : isUnnamed
      ? '; write a column of :rows with its name, as in r.id'
      : fix;
  return new Error(`${label} fails: ${errorText(thrown)}${hint}`, {
    cause: thrown,
  });
}

export async function checkTexts(subject: Subject): Promise<void> {
  const { settings, table, refuse, repeats, warn } = subject;
  for (const query of subject.queries) {
    for (const { effect, text } of rangeMistakes(query.terms)) {
      const fix = text.includes(' OR ') ? `${rightRange(table)} AND (… OR …)` : rightRange(table);
      (effect === 'omits' ? refuse : repeats)('range', `in ${query.label}, ${text}; write ${fix}`);
    }
    const isShifted = table.columns.some(({ name, kind }) => kind.family === 'time' && shiftsKey(query.terms, name));
    if (isShifted || table.columns.some(({ name, type }) => !/^date$/i.test(type) && roundsKey(query.terms, name))) {
      const why = 'a calculation or a cast in the range leaves out the first or the last rows of the table';
      refuse('range', `in ${query.label}, ${why}; write ${rightRange(table)}`);
    }
    // `batchRows` says nothing about the rows of other tables.
    const cut = cutMistake(query.terms, readsOthers(query.terms, table.path.at(-1)) ? Infinity : settings.rowsMax);
    if (cut !== null && query !== settings.check) {
      refuse('range', `in ${query.label}, ${cut}; write ${rightRange(table)}`);
    }
    // One wrong row is enough to roll back a batch.
    if (cut !== null && settings.statements.length === 0 && settings.select === null)
      warn(`in the check, ${cut}; not all wrong rows are listed`);
    await checkRangeColumn(subject, query);
  }
  await checkAssignments(subject);
}

async function checkRangeColumn(subject: Subject, { label, terms }: Statement): Promise<void> {
  const { session, table } = subject;
  const columns = await strayRange(session, table, terms);
  if (columns === null) return;
  const named = JSON.stringify(columns.length === 1 ? columns[0] : columns);
  const why = `${label} has the range on ${columns.join(', ')}, but the batches go by ${table.label}, so rows would be left out`;
  subject.refuse('range', `${why}; write ${rightRange(table)}, or set "key": ${named}`);
}

/**
 * The columns of the table that have the range in place of its key. Null if there are none, or if the range may be on
 * another table, as on a foreign key.
 */
export async function strayRange(session: Session, table: Table, terms: Terms): Promise<readonly string[] | null> {
  const compared = rangeColumns(terms);
  const key = table.keyNames.join(', ');
  if (compared === null || compared.length === 0) return null;
  if (compared.some((columns) => isSameName(columns.join(', '), key))) return null;
  const own = table.path.at(-1)?.toLowerCase() ?? '';
  const targets = writesOf(terms).filter(({ verb }) => verb === 'insert');
  const isRead = (name: string) => name === own || !targets.some(({ path }) => isSameName(path.at(-1), name));
  const names = namesIn(terms).filter(isRead);
  if (!names.includes(own) || names.length > NAMES_MAX) return null;
  // In a self-join, the range may be on the column that references the key.
  const mentions = levelsOf(terms).flatMap((level) => level.filter(({ path }) => isSameName(path.at(-1), own)));
  if (mentions.length > 1 && levelsOf(terms).some((level) => isJoinedOn(level, compared.flat(), key))) return null;
  const schema = session.dialect === 'mysql' ? [table.path.at(-2) ?? null] : [];
  const text = `${COLUMNS[session.dialect]} (${names.map(() => '?').join(', ')})`;
  const { rows } = await ask(session, text, [...schema, ...names]);
  const relations = rows.map((row) => row['relation'] ?? '');
  const isOnlyOwn = (list: readonly unknown[]): boolean => list.length > 0 && list.every((name) => name === own);
  const holdersOf = (path: readonly string[]) =>
    rows.filter((row) => isSameName(path.at(-1), row['name'] ?? '')).map((row) => row['relation']);
  const ambiguous = (rangePaths(terms) ?? []).flat().filter((path) => !isOnlyOwn(holdersOf(path)));
  const isQualified = (path: readonly string[]): boolean =>
    holdersOf(path).includes(own) && isOnlyOwn(relationsCalled(path.at(-2), terms, relations));
  return ambiguous.every(isQualified) ? (compared[0] ?? []) : null;
}

/** Returns the relations that have this name or alias anywhere in the terms. A subquery is called `(`. */
function relationsCalled(qualifier: string | undefined, terms: Terms, relations: readonly string[]): readonly string[] {
  if (qualifier === undefined) return [];
  const aliased = levelsOf(terms).flatMap((level) => {
    const words = level.filter(({ word }) => word !== 'AS');
    return words.filter((_, at) => isSameName(words[at + 1]?.path.join('.'), qualifier));
  });
  const names = [qualifier, ...aliased.map(({ word, path }) => path.at(-1) ?? word)].map((name) => name.toLowerCase());
  return names.filter((name) => name === '(' || relations.includes(name));
}

/** Whether the terms have `column = key` for one of the columns, or the reverse. */
function isJoinedOn(terms: Terms, columns: readonly string[], key: string): boolean {
  return terms.some(({ word }, at) => {
    const sides = word === '=' ? [terms[at - 1], terms[at + 1]].map((term) => term?.path.at(-1)) : [];
    const has = (name: string) => sides.some((side) => isSameName(side, name));
    return has(key) && columns.some(has);
  });
}

/** What the statements write to the table of the job. */
export function ownWrites({ table }: Pick<Subject, 'table'>, { terms }: Pick<Statement, 'terms'>): readonly Write[] {
  const isOwn = ({ path }: Write) =>
    isSameName(path.at(-1), table.path.at(-1)) &&
    (path.length === 1 ? table.isVisible : isSameName(path.at(-2), table.schema));
  return writesOf(terms).filter(isOwn);
}

async function checkAssignments(subject: Subject): Promise<void> {
  const { session, table } = subject;
  const viewed = await viewedNames(subject);
  const writes = subject.statements.flatMap((query) => [
    ...ownWrites(subject, query),
    ...writesOf(query.terms).filter(({ path }) => viewed.some((name) => isSameName(name, path.at(-1)))),
  ]);
  const assigned = writes.flatMap(({ columns }) => columns);
  if (assigned.length === 0) return;
  const isAssigned = (name: string) => assigned.some((column) => isSameName(column, name));
  const rows = await askCatalog(session, COMPUTED, table.path);
  for (const { name } of table.columns) {
    if (isAssigned(name)) return movesKey(subject, `the job assigns ${name}`);
    const expression = rows.find((row) => row['name'] === name)?.['expression'];
    if (expression === null && !subject.statements.some(({ terms }) => keepsColumn(terms, name))) {
      return movesKey(
        subject,
        `the server sets ${name} at each update, unless the statement has SET ${name} = ${name}`,
      );
    }
    // MySQL escapes the quotes of strings in a generation expression.
    const sources = namesIn(termsOf(expression?.replaceAll("\\'", "'") ?? '', session.dialect));
    const source = sources.find(isAssigned);
    if (source !== undefined) return movesKey(subject, `the job assigns ${source}, from which ${name} is generated`);
  }
}

/**
 * If the job's table is a PostgreSQL view, returns the tables from which it reads a column named like the first key
 * column.
 */
async function viewedNames({ session, table }: Subject): Promise<readonly string[]> {
  if (session.dialect !== 'postgres') return [];
  const { rows } = await ask(session, VIEWED, [table.name, table.columns[0]?.name ?? '']);
  return rows.map((row) => row['name'] ?? '');
}

export function movesKey({ table, repeats }: Subject, how: string): void {
  const why = `${how}, and the batches go by ${table.label}: rows can get into a later batch, and be changed again`;
  repeats('moving-key', `${why}; choose a "key" whose values stay as they are`);
}
