/**
 * The checks of the preflight about the tables of the fence: that the user can have them, that they stop no subscriber,
 * and that commits can be made durable.
 */

import { ask, codeOf, reading } from '../connection/session.ts';
import { type FenceState, fenceDdl, fenceNames, fenceState, mustCreate, PARTS } from '../fence/fence-tables.ts';
import { quoted } from '../keys/names.ts';
import type { Subject } from './subject.ts';

const RIGHTS = ['SELECT', 'INSERT', 'UPDATE', 'DELETE'];
const PURPOSE = 'which hold the progress of the job';
const OTHER_PLACE = 'or name another place as "fenceSchema"';

/** The schema in which tables would be created. No row if it does not exist. */
const POSTGRES_SCHEMA = `SELECT n.oid AS id, quote_ident(n.nspname) AS name, quote_ident(current_user) AS grantee,
  has_schema_privilege(n.oid, 'USAGE')::int AS may_use, has_schema_privilege(n.oid, 'CREATE')::int AS may_create
  FROM pg_namespace n WHERE n.nspname = coalesce(?, current_schema())`;
/** Tests whether the server can publish whole schemas, which PostgreSQL 14 cannot. */
const HAS_SCHEMA_PUBLICATIONS = "SELECT 1 WHERE to_regclass('pg_catalog.pg_publication_namespace') IS NOT NULL";
const PUBLICATIONS = 'SELECT pubname AS name FROM pg_publication p WHERE (pubinsert OR pubupdate OR pubdelete) AND';
const OF_SCHEMA = 'p.oid IN (SELECT pnpubid FROM pg_publication_namespace WHERE pnnspid = ?::oid)';

const MYSQL_SESSION = `SELECT current_user() AS account, database() AS place, @@log_bin AS has_log, @@sql_log_bin AS is_logged`;

/** @throws Error with the SQL that is missing */
export function checkFence(subject: Subject): Promise<void> {
  const { session } = subject;
  return session.dialect === 'postgres' ? reading(session, () => checkPostgres(subject)) : checkMysql(subject);
}

export async function checkDurability({ session, warn }: Subject): Promise<void> {
  const unflushed = await session.flush();
  if (unflushed === null) return;
  warn(
    unflushed.isPending
      ? `an exactly-once job succeeds only if its commits are on disk at its end: ${unflushed.why}`
      : `the server confirms commits before they are on disk: ${unflushed.why}`,
  );
}

async function checkPostgres(subject: Subject): Promise<void> {
  const { session, settings } = subject;
  const [schema] = (await ask(session, POSTGRES_SCHEMA, [settings.fenceSchema])).rows;
  if (schema === undefined) {
    const name = settings.fenceSchema;
    const fix = name === null ? 'name one as "fenceSchema"' : `CREATE SCHEMA ${quoted([name], 'postgres')}`;
    throw new Error(`there is no schema for the tables polaris_fence_*, ${PURPOSE}: ${fix}`);
  }
  const { id = null, name = '', grantee } = schema;
  if (schema['may_use'] !== '1') throw lacksRight('use', `GRANT USAGE ON SCHEMA ${name} TO ${grantee}`);
  const state = await fenceState(session, settings);
  await checkPublications(subject, state, id, name ?? '');
  if (mustCreate(state) && schema['may_create'] !== '1') {
    throw lacksRight('create', `GRANT CREATE ON SCHEMA ${name} TO ${grantee}`);
  }
  const all = RIGHTS.map((right) => `has_table_privilege($1::text, '${right}')`).join(' AND ');
  const lacking: string[] = [];
  for (const part of PARTS.filter((one) => !state.missing.includes(one))) {
    const table = fenceNames(settings)[part];
    if ((await session.query(`SELECT 1 WHERE ${all}`, [table])).rows.length === 0) lacking.push(table);
  }
  if (lacking.length > 0)
    throw lacksRight('change', `GRANT ${RIGHTS.join(', ')} ON ${lacking.join(', ')} TO ${grantee}`);
}

/**
 * Refuses to create fence tables that a publication would pick up. Existing tables are safe: a subscriber that lacked
 * them would have stopped already.
 */
async function checkPublications(
  { session, settings, refuse }: Subject,
  state: FenceState,
  schemaId: string | null,
  schema: string,
): Promise<void> {
  if (!mustCreate(state)) return;
  const { rows } =
    (await session.query(HAS_SCHEMA_PUBLICATIONS)).rows.length > 0
      ? await ask(session, `${PUBLICATIONS} (puballtables OR ${OF_SCHEMA})`, [schemaId])
      : await session.query(`${PUBLICATIONS} puballtables`);
  if (rows.length === 0) return;
  // An error is cut after 1,024 characters, so the names of the tables have no schema.
  const ddl = Object.values(fenceDdl({ ...settings, fenceSchema: null })).map((one) =>
    one.replace('IF NOT EXISTS ', ''),
  );
  const sql = `CREATE SCHEMA IF NOT EXISTS ${schema}; SET search_path = ${schema}; ${ddl.join('; ')}`;
  const why = `the publication ${rows[0]?.['name']} would get the tables that the job creates, and a subscriber without them stops`;
  refuse('publication', `${why}. Run this on each subscriber, and then here: ${sql}`);
}

/**
 * MySQL does not list the rights that a user has through roles, so each is tried with a statement that has no effect.
 */
async function checkMysql({ session, settings, table: { schema: own }, refuse, warn }: Subject): Promise<void> {
  const [about] = (await session.query(MYSQL_SESSION)).rows;
  const account = about?.['account'] ?? '';
  const at = account.lastIndexOf('@');
  const grantee = `${quoted([account.slice(0, at)], 'mysql')}@${quoted([account.slice(at + 1)], 'mysql')}`;
  const schema = quoted([settings.fenceSchema ?? about?.['place'] ?? ''], 'mysql');
  const state = await fenceState(session, settings);
  const creates = mustCreate(state);
  const place = settings.fenceSchema ?? about?.['place'];
  if (about?.['has_log'] === '1' && about['is_logged'] === '0' && creates && settings.fenceSchema === null) {
    const why =
      'with sql_log_bin off, replicas would not get the tables polaris_fence_*, and would stop at the next job that has it on';
    refuse('publication', `${why}; name a database that only such jobs use as "fenceSchema"`);
  } else if (about?.['has_log'] === '1' && about['is_logged'] === '1' && place !== own) {
    warn(
      `the progress is in ${place} and the table in ${own}: a replication filter must pass both, or a replica stops or a failover changes rows twice`,
    );
  }
  const parts = PARTS.filter((part) => creates || !state.missing.includes(part));
  const uses = parts.flatMap((part) => {
    const table = fenceNames(settings)[part];
    return [
      // The right is checked first, and then the repeated column fails the statement.
      ...(creates ? [`CREATE TABLE ${table} (job int, job int)`] : []),
      `EXPLAIN INSERT INTO ${table} (job) VALUES ('')`,
      `EXPLAIN UPDATE ${table} SET job = '' WHERE job = ''`,
      `EXPLAIN DELETE FROM ${table} WHERE job = ''`,
    ];
  });
  for (const use of uses) {
    const thrown = await session.query(use).then(
      () => null,
      (error: unknown) => error,
    );
    if (thrown !== null && !/^(wrong|rows)$/.test(session.failureOf(thrown))) throw thrown;
    if (!/ACCESS_DENIED/.test(String(codeOf(thrown)))) continue;
    const rights = [...(creates ? ['CREATE'] : []), ...RIGHTS].join(', ');
    const grants = parts.map((part) => `GRANT ${rights} ON ${schema}.polaris_fence_${part} TO ${grantee}`);
    throw lacksRight(creates ? 'create or change' : 'change', grants.join('; '));
  }
  // A user sees each database in which it has a right.
  const exists = 'SELECT 1 FROM information_schema.schemata WHERE schema_name = coalesce(?, database())';
  if ((await ask(session, exists, [settings.fenceSchema])).rows.length > 0) return;
  throw new Error(`there is no database for the tables polaris_fence_*, ${PURPOSE}: CREATE DATABASE ${schema}`);
}

function lacksRight(verb: string, grant: string): Error {
  return new Error(`this user may not ${verb} the tables polaris_fence_*, ${PURPOSE}: ${grant}; ${OTHER_PLACE}`);
}
