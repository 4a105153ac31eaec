/**
 * Database servers for tests. A test takes a database of a running server, unless it kills or configures its server.
 *
 * Each process of Vitest has one server per kind, and runs one file at a time. So a test has the whole server to
 * itself, and may read its sessions and create users. What it has created is dropped when it gives the database back.
 */

import { type Primary, runSql } from '../../chaos/replicas.ts';
import { otherPostgresBinDir, startMariadb, startMysql, startPostgres } from '../../chaos/servers.ts';
import { connect } from '../../jobs/sql/connection/connect.ts';
import { parseAddress } from '../../jobs/sql/connection/read-address.ts';
import type { Row, Session } from '../../jobs/sql/connection/session.ts';
import { pooled } from './pool.ts';
import { IS_NIGHTLY } from './tiers.ts';

export const SERVERS = [
  { name: 'PostgreSQL', kind: 'postgres', need: 'postgres' },
  { name: 'PostgreSQL of PG_BIN', kind: 'postgres', need: 'second postgres' },
  { name: 'MariaDB', kind: 'mariadb', need: 'mariadbd' },
  { name: 'MySQL', kind: 'mysql', need: 'mysqld' },
] as const;
export type ServerKind = (typeof SERVERS)[number];
export const [POSTGRES] = SERVERS;
/** In the gate, MariaDB stands for MySQL. */
export const SERVERS_OF_TIER = SERVERS.filter(({ kind }) => IS_NIGHTLY || kind !== 'mysql');

export interface Database {
  readonly url: string;
  readonly name: string;
  /** Runs SQL with a connection of its own. */
  query(text: string): Promise<readonly Row[]>;
  session(): Promise<Session>;
  release(): Promise<void>;
}

/** Starts a server for one test or file. @param more are further settings */
export function startServer({ kind, need }: ServerKind, dir: string, more: readonly string[] = []): Promise<Primary> {
  if (kind !== 'postgres') return (kind === 'mysql' ? startMysql : startMariadb)(dir, more);
  return need === 'postgres' ? startPostgres(dir, more) : startPostgres(dir, more, otherPostgresBinDir());
}

let databaseCount = 0;

/** Returns an empty database. Its name is new, so that nothing that the job type has cached applies to it. */
export async function takeDatabase(kind: ServerKind = POSTGRES): Promise<Database> {
  const server = await pooled(kind.name, async (dir, endWithRun) => {
    const started = await startServer(kind, dir);
    endWithRun(started.pid);
    return started;
  });
  const name = `db${++databaseCount}`;
  await runSql(server, `CREATE DATABASE ${name}`);
  const url = new URL(name, server.url).href;
  const session = () => connect(parseAddress(url));
  const own = await session();
  return {
    url,
    name,
    session,
    query: async (text) => (await own.query(text)).rows,
    async release() {
      own.close();
      await reset(server);
    },
  };
}

/** Each query returns the statements that undo one kind of change. */
const UNDO = {
  postgres: [
    "SELECT format('DROP DATABASE %I WITH (FORCE)', datname) FROM pg_database WHERE oid >= 16384",
    "SELECT format('DROP ROLE %I', rolname) FROM pg_roles WHERE oid >= 16384",
  ],
  mysql: [
    `SELECT concat('KILL ', id) FROM information_schema.processlist
      WHERE db IS NOT NULL AND id <> connection_id()`,
    `SELECT concat('DROP DATABASE \`', schema_name, '\`') FROM information_schema.schemata
      WHERE schema_name NOT IN ('test', 'mysql', 'sys', 'information_schema', 'performance_schema')`,
    `SELECT concat('DROP USER ', quote(user), '@', quote(host)) FROM mysql.user WHERE host = '%' AND user <> 'polaris'`,
    "SELECT 'SET GLOBAL time_zone = DEFAULT'",
  ],
};

async function reset(server: Primary): Promise<void> {
  const admin = await connect(parseAddress(server.url));
  try {
    for (const query of UNDO[admin.dialect]) {
      for (const row of (await admin.query(query)).rows) {
        const statement = String(Object.values(row)[0]);
        await admin.query(statement).catch((thrown) => {
          // A session may have ended by itself meanwhile.
          if (!statement.startsWith('KILL')) throw thrown;
        });
      }
    }
  } finally {
    admin.close();
  }
}
