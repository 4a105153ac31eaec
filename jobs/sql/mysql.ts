/**
 * A connection to MySQL or MariaDB.
 */
import { createConnection, type RowDataPacket } from 'mysql2/promise';
import { isSocketError } from '../../src/sinks/unavailable.ts';
import { type Address, tlsOf } from './address.ts';
import { type Answer, type Failure, type Limits, MARK, type Session } from './session.ts';

/**
 * Error numbers of MySQL and MariaDB by what they mean here:
 * deadlock, changed record; lock wait; statement time; then, as for PostgreSQL, connections, shutdown, a full disk, read-only
 * servers, killed connections and a Galera node that is not ready; then syntax, names, rights and passwords.
 */
const FAILURES: { readonly [failure in Exclude<Failure, 'rows'>]: readonly number[] } = {
  conflict: [1213, 1020],
  locked: [1205],
  slow: [1969, 3024],
  away: [1021, 1040, 1047, 1053, 1129, 1203, 1226, 1290, 1317, 1792, 1836, 1927, 2006, 2013, 3169],
  wrong: [1044, 1045, 1049, 1054, 1064, 1103, 1109, 1142, 1143, 1146, 1149, 1176, 1227, 1305, 1370, 1698],
};

export async function connectMysql(address: Address, password: string, connectMs: number): Promise<Session> {
  const tls = tlsOf(address);
  const connection = await createConnection({
    ...(address.socket === null ? { host: address.host, port: address.port } : { socketPath: address.socket }),
    user: address.user,
    password,
    database: address.database,
    // mysql2 checks the name of the server only when asked to.
    ...(tls === null ? {} : { ssl: { ...tls, verifyIdentity: address.sslmode === 'verify-full' } }),
    connectTimeout: connectMs,
    enableKeepAlive: true,
    supportBigNumbers: true,
    bigNumberStrings: true,
    dateStrings: true,
  });
  // The statement that runs reports the loss, or the next one.
  connection.on('error', () => {});
  const query = async (text: string, values: readonly (string | null)[] = []): Promise<Answer> => {
    const [result] = await connection.execute(`${text} ${MARK}`, [...values]);
    if (!Array.isArray(result)) return { rows: [], count: result.affectedRows };
    const rows = (result as RowDataPacket[]).map((row) =>
      Object.fromEntries(Object.entries(row).map(([name, value]) => [name, value === null ? null : String(value)])),
    );
    return { rows, count: rows.length };
  };
  const sentAt = performance.now();
  const versions = await query('SELECT version() AS version');
  const isMaria = /mariadb/i.test(versions.rows[0]?.['version'] ?? '');
  return {
    dialect: 'mysql',
    query,
    change: query,
    roundTripMs: performance.now() - sentAt,
    async begin({ lockMs, statementMs }: Limits) {
      await connection.query(`SET innodb_lock_wait_timeout = ${Math.max(1, Math.round(lockMs / 1_000))}`);
      // MySQL has such a limit only for SELECT.
      if (isMaria) await connection.query(`SET max_statement_time = ${statementMs / 1_000}`);
      await connection.query('SET TRANSACTION ISOLATION LEVEL READ COMMITTED');
      await connection.query('START TRANSACTION');
    },
    async commit() {
      await connection.query('COMMIT');
    },
    async flush() {
      const { rows } = await query('SELECT @@innodb_flush_log_at_trx_commit AS level');
      if (rows[0]?.['level'] === '1') return null;
      try {
        await connection.query('FLUSH NO_WRITE_TO_BINLOG ENGINE LOGS');
        return null;
      } catch (thrown) {
        if (failureOf(thrown) !== 'wrong') throw thrown;
        return 'innodb_flush_log_at_trx_commit is not 1, and this user may not flush the log: GRANT RELOAD ON *.* TO it';
      }
    },
    async rollback() {
      await connection.query('ROLLBACK');
    },
    failureOf,
    close: () => connection.destroy(),
  };
}

function failureOf(thrown: unknown): Failure {
  if (isSocketError(thrown)) return 'away';
  if (!(thrown instanceof Error)) return 'rows';
  const { errno, code, fatal } = thrown as Error & { errno?: number; code?: string; fatal?: boolean };
  const known = Object.entries(FAILURES).find(([, numbers]) => numbers.includes(errno ?? 0));
  if (known !== undefined) return known[0] as Failure;
  const isLost = fatal === true || code === 'PROTOCOL_CONNECTION_LOST' || /closed state/.test(thrown.message);
  return isLost ? 'away' : 'rows';
}
