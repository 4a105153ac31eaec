/**
 * A connection to PostgreSQL.
 */
import { Client } from 'pg';
import { isOutage } from '../../src/sinks/postgres-transaction.ts';
import { type Address, tlsOf } from './address.ts';
import { type Answer, codeOf, type Failure, type Limits, type Session } from './session.ts';

/** A client that a worker has lost is noticed by its server after so long (PostgreSQL 14), which frees its locks. */
const CLIENT_CHECK_MS = 1_000;

const CHECK_CLIENT = `SELECT set_config('client_connection_check_interval', '${CLIENT_CHECK_MS}', false)
  WHERE current_setting('server_version_num')::int >= 140000`;

/** SQLSTATE of syntax errors, missing tables, columns and rights; wrong passwords; missing databases; unsupported features. */
const WRONG = /^(42...|28...|3D...|3F...|0A...|2D000|25001)$/;

const DURABLE = `SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') IN ('off', 'local')`;

const TEXTS = { getTypeParser: () => (value: unknown) => value };

export async function connectPostgres(address: Address, password: string, connectMs: number): Promise<Session> {
  const tls = tlsOf(address);
  const checksName = address.sslmode === 'verify-full';
  const client = new Client({
    host: address.host,
    port: address.port,
    user: address.user,
    // An empty text would make `pg` search for one itself.
    password: () => password,
    database: address.database,
    // `pg` checks the name of the server unless told otherwise.
    ssl: tls === null ? false : { ...tls, ...(checksName ? {} : { checkServerIdentity: () => undefined }) },
    connectionTimeoutMillis: connectMs,
    keepAlive: true,
    application_name: 'polaris',
    types: TEXTS,
  });
  // The statement that runs reports the loss, or the next one.
  client.on('error', () => {});
  await client.connect();
  const query = async (text: string, values: readonly (string | null)[] = []): Promise<Answer> => {
    const { rows, rowCount } = await client.query<Record<string, string | null>>(text, [...values]);
    return { rows, count: rowCount ?? 0 };
  };
  const sentAt = performance.now();
  await query(CHECK_CLIENT);
  return {
    dialect: 'postgres',
    query,
    change: query,
    roundTripMs: performance.now() - sentAt,
    async begin({ lockMs, statementMs }: Limits) {
      // One round trip. READ COMMITTED, so that a statement that waited for a lock sees what was committed meanwhile.
      await client.query(
        `BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL lock_timeout = ${lockMs}; SET LOCAL statement_timeout = ${statementMs}`,
      );
    },
    async commit(synced) {
      // The end of its time would not stop a commit, but the wait for a synchronous replica.
      const setting = synced === 'later' ? 'synchronous_commit = off' : `statement_timeout = 0; ${DURABLE}`;
      const results = await client.query(`SET LOCAL ${setting}; COMMIT`);
      const { command } = (Array.isArray(results) ? results : [results]).at(-1);
      if (command !== 'COMMIT') throw new Error(`the server answered COMMIT with ${command}`);
    },
    flush: async () => null,
    async rollback() {
      await client.query('ROLLBACK');
    },
    failureOf,
    close() {
      // `end` would wait for a running statement.
      void client.end().catch(() => {});
      setImmediate(() =>
        (client as unknown as { connection: { stream: { destroy(): void } } }).connection.stream.destroy(),
      );
    },
  };
}

function failureOf(thrown: unknown): Failure {
  const code = String(codeOf(thrown));
  if (code === '40001' || code === '40P01') return 'conflict';
  if (code === '55P03') return 'locked';
  if (code === '57014') return 'slow';
  if (isOutage(thrown)) return 'away';
  return WRONG.test(code) ? 'wrong' : 'rows';
}
