/**
 * Reads from the catalog what meaning/judge.ts needs: the columns and unique indexes of tables, and views.
 */

import { ask, type Session } from '../connection/session.ts';
import { askCatalog, OF_TABLE, pathSpellings } from '../keys/names.ts';
import type { Relation } from '../meaning/block.ts';
import { type Judged, judge } from '../meaning/judge.ts';
import { calledWithRange, routineMistake, statementsOf } from './routines.ts';
import type { Subject } from './subject.ts';
import { MYSQL_VIEW, readable } from './written-tables.ts';

/** Each round reads the tables of one more level of views. Deeper ones count as unknown tables. */
const ROUNDS_MAX = 8;

const COLUMNS = {
  postgres: `SELECT attrelid::regclass::text AS id, lower(attname) AS name, attnotnull::int AS required,
    CASE WHEN attnum = 1 AND relkind = 'v' THEN pg_get_viewdef(attrelid) END AS definition,
    (attidentity <> '' OR EXISTS (SELECT FROM pg_attrdef WHERE adrelid = attrelid AND adnum = attnum
      AND pg_get_expr(adbin, adrelid) LIKE '%nextval(%'))::int AS numbered
    FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
    WHERE attrelid = to_regclass(?) AND (attnum > 0 OR attname = 'ctid') AND NOT attisdropped ORDER BY attnum < 0, attnum`,
  mysql: `SELECT concat_ws('.', nullif(table_schema, database()), table_name) AS id, lower(column_name) AS name,
    is_nullable = 'NO' AS required, extra LIKE '%auto_increment%' AS numbered FROM information_schema.columns
    WHERE ${OF_TABLE} ORDER BY ordinal_position`,
};
const CASCADES = {
  postgres: `SELECT confrelid::regclass::text AS parent, (confdeltype = 'c')::int AS deletes,
    (SELECT string_agg(lower(attname), ',') FROM pg_attribute WHERE attrelid = conrelid AND attnum = ANY (conkey)) AS fields
    FROM pg_constraint WHERE conrelid = to_regclass(?) AND confdeltype IN ('c', 'n', 'd')`,
  mysql: `SELECT concat_ws('.', nullif(unique_constraint_schema, database()), referenced_table_name) AS parent,
    delete_rule = 'CASCADE' AS deletes, (SELECT group_concat(lower(column_name)) FROM information_schema.key_column_usage k
      WHERE k.table_schema = coalesce(?, database()) AND k.table_name = ? AND k.constraint_name = c.constraint_name) AS fields
    FROM information_schema.referential_constraints c
    WHERE constraint_schema = coalesce(?, database()) AND table_name = ? AND delete_rule IN ('CASCADE', 'SET NULL')`,
};
const UNIQUES = {
  postgres: `SELECT indexrelid::text AS id, lower(attname) AS name, (indpred IS NULL AND indexprs IS NULL)::int AS plain
    FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND (attnum = ANY ((indkey::int2[])[0:indnkeyatts - 1])
      OR indexprs::text LIKE concat('%varattno ', attnum, ' %'))
    WHERE indrelid = to_regclass(?) AND indisunique AND indisvalid`,
  mysql: `SELECT index_name AS id, lower(column_name) AS name FROM information_schema.statistics
    WHERE ${OF_TABLE} AND non_unique = 0`,
};
/** A view can read a schema in which the user may not even look up a name. */
const USABLE = "SELECT 1 FROM pg_namespace WHERE nspname = ? AND has_schema_privilege(oid, 'USAGE')";
const AGGREGATES = `SELECT DISTINCT lower(proname) AS name FROM pg_proc
  WHERE prokind = 'a' AND pronamespace <> 'pg_catalog'::regnamespace`;

/** Why batches would give another result than the whole statements; null if they give the same. */
export async function otherMeaning(subject: Subject): Promise<string | null> {
  const { session, settings, table, statements } = subject;
  const judged: Judged[] = [];
  for (const query of statements) {
    judged.push(query);
    for (const routine of await calledWithRange(session, query.terms)) {
      const mistake = routineMistake(routine, !subject.isExactlyOnce);
      if (mistake !== null) return mistake;
      judged.push(...statementsOf(routine).map((terms) => ({ label: routine.label, terms })));
    }
  }
  const defined = session.dialect === 'postgres' ? (await session.query(AGGREGATES)).rows : [];
  const aggregates = defined.map(({ name }) => name ?? '');
  const relations = new Map<string, Relation>();
  for (let round = 1; ; round++) {
    const missing = new Map<string, readonly string[]>();
    const relation = (path: readonly string[]) => {
      const id = path.join('.');
      if (!relations.has(id)) missing.set(id, path);
      return relations.get(id) ?? unknown(path);
    };
    const verdict = judge(settings.select, judged, { table: table.path, key: table.keyNames, aggregates, relation });
    if (missing.size === 0 || round === ROUNDS_MAX) return verdict;
    for (const [id, path] of missing) relations.set(id, await relationOf(session, path));
  }
}

export function continuesText(why: string): string {
  return `the job has begun and continues, but does not succeed without "allow": ["range"]: ${why}`;
}

export function unknown(path: readonly string[]): Relation {
  return {
    id: path.join('.').toLowerCase(),
    columns: [],
    notNull: [],
    uniques: [],
    conflicts: [],
    numbered: [],
    cascades: [],
  };
}

async function relationOf(session: Session, path: readonly string[]): Promise<Relation> {
  const { dialect } = session;
  for (const spelt of path.length === 0 ? [] : pathSpellings(path)) {
    if (dialect === 'postgres' && spelt.length > 1 && (await ask(session, USABLE, [spelt[0]!])).count === 0) continue;
    const rows = await askCatalog(session, COLUMNS, spelt);
    if (rows.length === 0) continue;
    const uniques = new Map<unknown, readonly string[]>(dialect === 'postgres' ? [['', ['ctid']]] : []);
    const partial = new Map<unknown, readonly string[]>();
    for (const { id, name, plain } of await askCatalog(session, UNIQUES, spelt)) {
      const indexes = plain === '0' ? partial : uniques;
      indexes.set(id, [...(indexes.get(id) ?? []), name ?? '']);
    }
    const columns = rows.map(({ name }) => name ?? '');
    const marked = (mark: string) => columns.filter((_, at) => rows[at]?.[mark] === '1');
    const cascades = await askCatalog(session, CASCADES, spelt);
    const view = (dialect === 'postgres' ? rows : await askCatalog(session, MYSQL_VIEW, spelt))[0]?.['definition'];
    return {
      id: rows[0]?.['id'] ?? '',
      columns,
      notNull: marked('required'),
      uniques: [...uniques.values()],
      conflicts: [...uniques.values(), ...partial.values()],
      numbered: marked('numbered'),
      cascades: cascades.map(({ parent, fields, deletes }) => ({
        parent: parent ?? '',
        columns: fields?.split(',') ?? [],
        deletes: deletes === '1',
      })),
      ...(view && { definition: readable(session, view.replace(/;$/, '')) }),
    };
  }
  return unknown(path);
}
