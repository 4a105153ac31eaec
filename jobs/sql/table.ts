/**
 * The table of a backfill as the catalog of the server has it: its name, and the columns and the index of its key.
 */
import { type KeyKind, kindOf } from './keys.ts';
import { parseName, quoted, spellings } from './names.ts';
import { ask, type Row, type Session } from './session.ts';
import type { Settings } from './settings.ts';
import type { Dialect } from './statement.ts';

export interface KeyColumn {
  readonly name: string;
  readonly quoted: string;
  readonly type: string;
  readonly kind: KeyKind;
  readonly isNullable: boolean;
  /** A CHAR of MySQL with a NO PAD collation. */
  readonly isOrderedPadded: boolean;
}

export interface Table {
  readonly dialect: Dialect;
  /** Quoted, for SQL. */
  readonly name: string;
  /** The parts of the name. */
  readonly path: readonly string[];
  /** On MySQL its database. */
  readonly schema: string;
  /** Whether its name without a schema means this table. */
  readonly isVisible: boolean;
  /** Of the key: at least one. */
  readonly columns: readonly KeyColumn[];
  /** The key in messages: `users.id` or `orders.(tenant, id)`. */
  readonly label: string;
  /** Whether an index allows only one row per key. */
  readonly isUnique: boolean;
  /** The columns of the primary key; none if there is none. */
  readonly primary: readonly string[];
  /** Whether only the catalog queries of format version 7 find the key: INCLUDE, and indexes on partitions only. */
  readonly needsVersion7: boolean;
}

export class MissingName extends Error {}

interface Index {
  /** Null for an expression. */
  readonly columns: readonly (string | null)[];
  readonly isPrimary: boolean;
  readonly isUnique: boolean;
  readonly hasIncluded: boolean;
  readonly relation: string;
}

const COLUMNS = {
  postgres: `SELECT a.attname AS name, c.relkind AS kind, format_type(b.oid, NULL) AS type, (b.typtype = 'e')::int AS is_enum,
    (NOT a.attnotnull AND NOT t.typnotnull)::int AS nullable, n.nspname AS place,
    pg_table_is_visible(c.oid)::int AS is_visible, (c.relkind = 'r' AND c.relhassubclass)::int AS has_heirs
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped
    JOIN pg_type t ON t.oid = a.atttypid JOIN pg_type b ON b.oid = coalesce(nullif(t.typbasetype, 0), t.oid)
    WHERE c.oid = to_regclass(?) ORDER BY a.attnum`,
  mysql: `SELECT c.column_name AS name, t.table_type AS kind, c.is_nullable = 'YES' AS nullable,
    CASE WHEN c.data_type = 'binary' THEN c.column_type
      WHEN c.data_type = 'bigint' AND c.column_type LIKE '%unsigned%' THEN 'bigint unsigned' ELSE c.data_type END AS type,
    coalesce(c.datetime_precision, c.numeric_scale) AS scale, c.character_set_name AS charset,
    c.collation_name AS collation_name, c.table_schema AS place, c.table_schema = database() AS is_visible
    FROM information_schema.columns c JOIN information_schema.tables t
    ON t.table_schema = c.table_schema AND t.table_name = c.table_name
    WHERE c.table_schema = coalesce(?, database()) AND c.table_name = ? ORDER BY c.ordinal_position`,
};

/** One row per column of an index, and one for a relation without any. */
const postgresIndexes = (relations: string) => `SELECT r.relation::text AS relation, i.indexrelid::text AS index_name,
  a.attname AS name, i.indisprimary::int AS is_primary, i.indisunique::int AS is_unique,
  (i.indnatts > i.indnkeyatts)::int AS has_included
  FROM (${relations}) AS r (relation)
  LEFT JOIN pg_index i ON i.indrelid = r.relation AND i.indisvalid AND i.indpred IS NULL AND EXISTS (
    SELECT 1 FROM pg_class x JOIN pg_am m ON m.oid = x.relam WHERE x.oid = i.indexrelid AND m.amname = 'btree')
  LEFT JOIN generate_series(0, i.indnkeyatts - 1) AS place ON true
  LEFT JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = i.indkey[place] ORDER BY 1, 2, place`;

const INDEXES = {
  postgres: postgresIndexes('SELECT to_regclass(?)'),
  mysql: `SELECT table_name AS relation, index_name AS index_name, column_name AS name, index_name = 'PRIMARY' AS is_primary,
    non_unique = 0 AS is_unique FROM information_schema.statistics
    WHERE table_schema = coalesce(?, database()) AND table_name = ? AND index_type = 'BTREE' ORDER BY index_name, seq_in_index`,
};
const PARTITION_INDEXES = postgresIndexes('SELECT relid FROM pg_partition_tree(to_regclass(?)) WHERE isleaf');

/** Relations without indexes of their own: views and foreign tables. */
const INDEXLESS = /^(v|f|VIEW)$/;
/** Columns that an error lists. */
const LISTED_MAX = 20;

/** @throws Error that names what is wrong with the table or its key */
export async function findTable(session: Session, { table, key }: Pick<Settings, 'table' | 'key'>): Promise<Table> {
  const { dialect } = session;
  const { path, rows } = await columnsOf(session, table);
  const kind = rows[0]?.['kind'] ?? '';
  const own = await indexesOf(session, INDEXES[dialect], path);
  const main = own.find(({ isPrimary }) => isPrimary);
  const primary = namesOf(main);
  const isOwn = key === null ? main !== undefined : own.some((index) => beginsWith(index, keyNames(rows, table, key)));
  const partitions = kind === 'p' && !isOwn ? await indexesOf(session, PARTITION_INDEXES, path) : null;
  const names =
    key === null ? namesOf(main ?? partitions?.find(({ isPrimary }) => isPrimary)) : keyNames(rows, table, key);
  if (names.length === 0) throw new Error(`${table} has no primary key; name indexed columns as "key"`);
  // An index of InnoDB ends with the columns of the primary key.
  const hidden = (index: Index) => (dialect === 'mysql' ? primary.filter((name) => !index.columns.includes(name)) : []);
  const fits = (index: Index) => beginsWith({ ...index, columns: [...index.columns, ...hidden(index)] }, names);
  const lacking = partitions?.find(({ relation }) => !partitions.some((one) => one.relation === relation && fits(one)));
  if (partitions === null ? !own.some(fits) && !INDEXLESS.test(kind) : lacking !== undefined) {
    const where = lacking === undefined ? table : `the partition ${lacking.relation} of ${table}`;
    throw new Error(
      `no index of ${where} begins with ${names.join(', ')}, so each batch would read the whole table; create one, or choose another key`,
    );
  }
  const columns = names.map((name) => keyColumn(rows.find((row) => row['name'] === name) ?? {}, table, dialect));
  if (dialect === 'mysql' && columns.some(({ type }) => type === 'timestamp')) await checkTimeZone(session, table);
  return {
    dialect,
    name: quoted(path, dialect),
    path,
    schema: rows[0]?.['place'] ?? '',
    isVisible: rows[0]?.['is_visible'] === '1',
    columns,
    label: `${table}.${names.length === 1 ? names[0] : `(${names.join(', ')})`}`,
    // An index does not cover the tables that inherit from its own.
    isUnique:
      rows[0]?.['has_heirs'] !== '1' &&
      own.some((index) => index.isUnique && index.columns.every((name) => names.includes(name ?? ''))),
    primary,
    needsVersion7: partitions !== null || (key === null && main?.hasIncluded === true),
  };
}

async function columnsOf(
  session: Session,
  table: string,
): Promise<{ readonly path: readonly string[]; readonly rows: readonly Row[] }> {
  for (const path of spellings(parseName(table, 'table'))) {
    const rows = await askCatalog(session, COLUMNS[session.dialect], path);
    if (rows.length > 0) return { path, rows };
  }
  throw new MissingName(`there is no table ${table} that this user can see`);
}

async function askCatalog(session: Session, text: string, path: readonly string[]): Promise<readonly Row[]> {
  const values = session.dialect === 'postgres' ? [quoted(path, 'postgres')] : [path.at(-2) ?? null, path.at(-1) ?? ''];
  return (await ask(session, text, values)).rows;
}

async function indexesOf(session: Session, text: string, path: readonly string[]): Promise<readonly Index[]> {
  const indexes = new Map<string, Index>();
  for (const row of await askCatalog(session, text, path)) {
    const id = `${row['relation']} ${row['index_name']}`;
    indexes.set(id, {
      columns: [...(indexes.get(id)?.columns ?? []), row['name'] ?? null],
      isPrimary: row['is_primary'] === '1',
      isUnique: row['is_unique'] === '1',
      hasIncluded: row['has_included'] === '1',
      relation: row['relation'] ?? '',
    });
  }
  return [...indexes.values()];
}

function namesOf(index: Index | undefined): readonly string[] {
  return index?.columns.filter((name) => name !== null) ?? [];
}

function beginsWith({ columns }: Index, names: readonly string[]): boolean {
  return names.every((name, at) => columns[at] === name);
}

/** The names as the server spells them. */
function keyNames(rows: readonly Row[], table: string, key: readonly string[]): readonly string[] {
  const all = rows.map((row) => row['name'] ?? '');
  return key.map((written) => {
    if (all.includes(written)) return written;
    const found = spellings(parseName(written, 'key')).find(([name = '']) => all.includes(name))?.[0];
    if (found !== undefined) return found;
    if (written.includes(',')) {
      const list = JSON.stringify(written.split(',').map((name) => name.trim()));
      throw new Error(`the key "${written}" has several columns; write them as a list: ${list}`);
    }
    throw new MissingName(`${table} has no column "${written}"; it has ${all.slice(0, LISTED_MAX).join(', ')}`);
  });
}

function keyColumn(row: Row, table: string, dialect: Dialect): KeyColumn {
  const [name, type] = [row['name'] ?? '', row['type'] ?? ''];
  const kind = kindOf(
    { type, scale: Number(row['scale'] ?? 0), isEnum: row['is_enum'] === '1', charset: row['charset'] ?? null },
    dialect,
  );
  if (kind === null) {
    throw new Error(
      `the key ${name} of ${table} is of type ${type}; it must be an integer, a decimal, a UUID, a text, bytes, a date or a timestamp`,
    );
  }
  const isOrderedPadded = type === 'char' && /nopad|_0900_/.test(row['collation_name'] ?? '');
  return { name, quoted: quoted([name], dialect), type, kind, isNullable: row['nullable'] === '1', isOrderedPadded };
}

/** MySQL compares a TIMESTAMP as local time, and its index as UTC. They disagree in the hour that is repeated in autumn. */
async function checkTimeZone(session: Session, table: string): Promise<void> {
  const text = "SELECT if(@@time_zone = 'SYSTEM', @@system_time_zone, @@time_zone) AS zone";
  const zone = (await session.query(text)).rows[0]?.['zone'] ?? '';
  if (/^([+-]\d\d:\d\d|(Etc\/)?UTC)$/.test(zone)) return;
  throw new Error(
    `the key of ${table} is a TIMESTAMP, whose values are ambiguous in the time zone ${zone} when clocks change; add "session": {"time_zone": "+00:00"}`,
  );
}
