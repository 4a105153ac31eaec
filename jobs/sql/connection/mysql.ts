/**
 * A session of MySQL or MariaDB.
 *
 * Their settings last for the session, so `begin` sets the limits and the end of the transaction resets them, each in
 * its one round trip. MySQL has no time limit for statements that change rows: they are ended over a second connection.
 *
 * Invariant: no transaction writes to a server with `read_only`, although the server lets administrators do so.
 */

import { quoted } from '../keys/names.ts';
import type { Endpoint, MysqlAddress } from './address.ts';
import { failureOf, mysqlFailure, nullOn, type ServerError, withFailure } from './failures.ts';
import { LockWatch, type Observer } from './lock-watch.ts';
import { flushLog } from './mysql-flush.ts';
import { dialMysql, type MysqlAnswer, type MysqlLink } from './mysql-link.ts';
import { checkWarnings } from './mysql-warnings.ts';
import {
  type Answer,
  IDLE_MS,
  type Limits,
  type Opened,
  OUTSIDE,
  type Row,
  type Session,
  type Unflushed,
  type Values,
} from './session.ts';
import type { Setting } from './session-settings.ts';
import { PROBE_MS, Watchdog, within } from './watchdog.ts';

/**
 * Overrides server defaults that would hide rows from the job, refuse its statements, or keep its transactions open.
 */
const OWN_SETTINGS = `SET SESSION autocommit = 1, completion_type = 0, sql_safe_updates = 0, sql_big_selects = 1,
  sql_select_limit = 18446744073709551615, sql_notes = 0`;
/** In newer versions of MariaDB, `read_only` is a word. */
const IS_READ_ONLY = "(concat(@@read_only, '') NOT IN ('0', 'OFF') OR @@innodb_read_only)";
/**
 * Changes nothing on a writable server. On another it fails with `WRONG_VALUE`, which stops the statements sent with
 * it.
 */
const ASSERT_WRITABLE = `SET SESSION sql_notes = 2 * ${IS_READ_ONLY}`;
const FACTS = `SELECT ${IS_READ_ONLY} AS read_only, @@wait_timeout AS idle_seconds,
  @@collation_database AS collation_name, connection_id() AS id,
  (SELECT host FROM information_schema.processlist WHERE id = connection_id()) AS client`;
const STRICT = "SET SESSION sql_mode = concat_ws(',', nullif(@@sql_mode, ''), 'STRICT_ALL_TABLES')";
/** Lists as many warnings as possible. MySQL lets only administrators set this. */
const ALL_WARNINGS = 'SET SESSION max_error_count = 65535';
/**
 * MariaDB lists earlier warnings and errors until a statement reads a table, which `SELECT work(:start, :end)` does
 * not.
 */
const FORGET_WARNINGS = 'DO (SELECT 1 FROM (SELECT 1) AS any_table)';

/**
 * Freezes the clock for a transaction, as PostgreSQL does. Otherwise `NOW()` differs per statement, and a copy and a
 * delete would disagree about a cutoff.
 */
const STOP_CLOCK = 'SET timestamp = @@timestamp';
const RUN_CLOCK = 'SET timestamp = DEFAULT';
const READS_CLOCK =
  /\b((now|curdate|curtime)\s*\(|unix_timestamp\s*\(\s*\)|((current|utc)_(date|time|timestamp)|localtime(stamp)?)\b)/i;
const CLOCK_REFUSED =
  'several statements read the clock, and the server does not let this user give them the same time (secure_timestamp); pass the cutoff in "params"';

/** The default lock wait of a batch is the shortest that both servers have. */
const BATCH_LOCK_MS = 1_000;

const WRONG_VALUE = 1231;
const PREVENTED_BY_OPTION = 1290;
const READ_ONLY_TRANSACTION = 1792;
/** Advice to append to an error, by error number. */
const ADVICE: Readonly<Record<number, string>> = {
  1665: 'The job needs binlog_format MIXED or ROW: set it on the server, or add "session": {"binlog_format": "ROW"}',
  [READ_ONLY_TRANSACTION]:
    'If this default is not meant for the job, add "session": {"transaction_read_only": 0}; MariaDB 10 calls it tx_read_only',
};

export async function openMysql(address: MysqlAddress, endpoint: Endpoint, password: string): Promise<Opened> {
  const role = address.settings.find(({ name }) => name === 'role');
  // With a role, select the database only after setting the role, which may grant access to it.
  const login = role === undefined ? address : { ...address, database: '' };
  const entry = role === undefined ? [] : [roleText(role), `USE ${quoted([address.database], 'mysql')}`];
  const link = await dialMysql(login, endpoint, password, address.connectMs);
  try {
    const sentAt = performance.now();
    // READ COMMITTED lets a statement that waited for a lock see newer commits. COMMIT ends any transaction that
    // `init_connect` began.
    const first = [OWN_SETTINGS, 'COMMIT', 'SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED', ...entry, FACTS];
    const facts = (await within(address.connectMs, link.send(first))).at(-1)?.rows[0] ?? {};
    const dial = () => dialMysql(login, endpoint, password, PROBE_MS);
    const session = new MysqlSession(address, link, dial, facts, performance.now() - sentAt);
    const isReadOnly = facts['read_only'] === '1';
    return { session, isStandby: isReadOnly, isReadOnly, prepare: () => session.prepare() };
  } catch (thrown) {
    link.close();
    const failure = mysqlFailure(thrown as ServerError, link.isMaria);
    throw withFailure(thrown, failure === 'wrong' || (failure === 'rows' && role !== undefined) ? 'wrong' : 'away');
  }
}

class MysqlSession implements Session {
  readonly dialect = 'mysql';
  readonly failureOf = failureOf;
  readonly #address: MysqlAddress;
  readonly #link: MysqlLink;
  readonly #dial: () => Promise<MysqlLink>;
  readonly #facts: Row;
  readonly #watchdog: Watchdog;
  readonly #locks = new LockWatch(() => this.#observe());
  /** The limits that apply outside a transaction. */
  readonly #outside: Limits;
  #limits: Limits;
  /**
   * Once `begin` finds the server read-only, the session stays read-only. A write then counts as an outage, and the job
   * reconnects.
   */
  #isServerReadOnly = false;
  /** The clock is `fixed` by the user's settings, and `refused` if the server lets no one stop it. */
  #clock: 'stoppable' | 'fixed' | 'refused' = 'stoppable';
  /** The statements of this transaction that have read a clock that cannot be stopped. */
  #clockReads = 0;

  constructor(address: MysqlAddress, link: MysqlLink, dial: () => Promise<MysqlLink>, facts: Row, ms: number) {
    this.#address = address;
    this.#link = link;
    this.#dial = dial;
    this.#facts = facts;
    this.#outside = { ...OUTSIDE, idleMs: Number(facts['idle_seconds']) * 1_000 };
    this.#limits = this.#outside;
    const watched = {
      ...link,
      mayBeWorking: () => this.#mayBeWorking(),
      terminate: () => this.#kill('CONNECTION'),
    };
    this.#watchdog = new Watchdog(watched, ms);
  }

  get roundTripMs(): number {
    return this.#watchdog.roundTripMs;
  }

  /** Applies the settings. */
  async prepare(): Promise<void> {
    const { settings, allowsWarnings } = this.#address;
    // The driver has chosen a collation of its own, which cannot be compared with that of most columns.
    const collation = /^utf8mb4_\w+$/.exec(this.#facts['collation_name'] ?? '')?.[0];
    const names = `SET NAMES utf8mb4${collation === undefined ? '' : ` COLLATE ${collation}`}`;
    const chosen = settings.filter(({ name }) => name !== 'role');
    await this.#send(0, [names, ...chosen.map(settingText), this.#limitsText(this.#outside)]);
    if (chosen.some(({ name }) => name === 'timestamp')) this.#clock = 'fixed';
    else {
      await this.#send(0, [STOP_CLOCK, RUN_CLOCK]).catch((thrown: ServerError) => {
        if (failureOf(thrown) !== 'wrong' && thrown.errno !== PREVENTED_BY_OPTION) throw thrown;
        this.#clock = 'refused';
      });
    }
    if (!allowsWarnings) await nullOn(['wrong'], this.#send(0, [STRICT, ALL_WARNINGS]));
  }

  async query(text: string, values: Values = []): Promise<Answer> {
    const { warnings: _, ...answer } = await this.#runStatement(() => this.#execute(text, values));
    return answer;
  }

  change(text: string, values: Values = []): Promise<Answer> {
    return this.#runStatement(async () => {
      const isUnsteady = this.#clock === 'refused' && needsOneInstant(this.#limits) && READS_CLOCK.test(text);
      if (isUnsteady && ++this.#clockReads > 1) throw withFailure(new Error(CLOCK_REFUSED), 'wrong');
      const { rows, count, warnings } = await this.#execute(text, values);
      if (warnings !== 0 && !this.#address.allowsWarnings) {
        const [listed, all] = await this.#link.send(['SHOW WARNINGS', 'SHOW COUNT(*) WARNINGS']);
        checkWarnings(listed?.rows ?? [], Number(Object.values(all?.rows[0] ?? {})[0]));
      }
      return { rows, count };
    });
  }

  async begin(asked: Limits): Promise<void> {
    const limits = asked.batch?.hasDefaultLock ? { ...asked, lockMs: BATCH_LOCK_MS } : asked;
    const start = `START TRANSACTION${limits.readOnly ? ' READ ONLY' : ''}`;
    const level = limits.isRepeatable ? ['SET TRANSACTION ISOLATION LEVEL REPEATABLE READ'] : [];
    const clock = this.#stopsClock(limits) ? [RUN_CLOCK, STOP_CLOCK] : [];
    this.#clockReads = 0;
    const before = [...clock, ...(this.#link.isMaria ? [FORGET_WARNINGS] : []), this.#limitsText(limits), ...level];
    const answers = await this.#send(0, [...before, start, `SELECT ${IS_READ_ONLY} AS read_only`]);
    this.#limits = limits;
    if (limits.batch !== undefined && !limits.readOnly) this.#locks.start(Math.max(limits.lockMs, BATCH_LOCK_MS));
    if (this.#isServerReadOnly || answers.at(-1)?.rows[0]?.['read_only'] !== '1') return;
    this.#isServerReadOnly = true;
    // Make the whole session read-only. On MySQL, a CREATE TABLE would implicitly end a read-only transaction and
    // succeed.
    await this.#send(0, ['ROLLBACK', 'SET SESSION TRANSACTION READ ONLY', ...level, start]);
  }

  commit(): Promise<void> {
    this.#locks.close();
    if (this.#limits.readOnly || this.#isServerReadOnly) return this.#end(['COMMIT']);
    // The server may have become read-only since `begin`.
    return this.#end([ASSERT_WRITABLE, 'COMMIT']).catch((thrown: ServerError) => {
      throw thrown.errno === WRONG_VALUE ? serverIsReadOnly(thrown) : thrown;
    });
  }

  flush(): Promise<Unflushed | null> {
    return flushLog(this, this.#link.isMaria);
  }

  rollback(): Promise<void> {
    this.#locks.stop();
    return this.#end(['ROLLBACK']);
  }

  close(): void {
    this.#locks.close();
    this.#watchdog.close();
  }

  async #end(statements: readonly string[]): Promise<void> {
    // Disable the statement timeout. It would not stop the commit, only cut short the wait for a semi-synchronous
    // replica.
    const unlimited = this.#link.isMaria ? ['SET SESSION max_statement_time = 0'] : [];
    const { statementMs, statementCount = 1 } = this.#limits;
    const clock = this.#stopsClock(this.#limits) ? [RUN_CLOCK] : [];
    await this.#send(statementCount * statementMs, [
      ...unlimited,
      ...statements,
      ...clock,
      this.#limitsText(this.#outside),
    ]);
    this.#limits = this.#outside;
  }

  #stopsClock(limits: Limits): boolean {
    return this.#clock === 'stoppable' && needsOneInstant(limits);
  }

  #limitsText({ lockMs, statementMs, idleMs = IDLE_MS }: Limits): string {
    const seconds = (ms: number): number => Math.max(1, Math.round(ms / 1_000));
    const time = this.#link.isMaria
      ? `max_statement_time = ${statementMs / 1_000}`
      : `max_execution_time = ${Math.ceil(statementMs)}`;
    const locks = `innodb_lock_wait_timeout = ${seconds(lockMs)}, lock_wait_timeout = ${seconds(lockMs)}`;
    return `SET SESSION ${locks}, wait_timeout = ${seconds(idleMs)}, ${time}`;
  }

  #send(statementMs: number, statements: readonly string[]): Promise<readonly Answer[]> {
    return this.#run(statementMs, () => this.#link.send(statements));
  }

  #runStatement<T>(call: () => Promise<T>): Promise<T> {
    return this.#locks.during(() => this.#run(this.#limits.statementMs, call));
  }

  #run<T>(statementMs: number, call: () => Promise<T>): Promise<T> {
    return this.#watchdog.run(statementMs, () =>
      call().catch((error: ServerError) => {
        if (error.errno === READ_ONLY_TRANSACTION && this.#limits.readOnly) throw withFailure(error, 'wrong');
        if (error.errno === READ_ONLY_TRANSACTION && this.#isServerReadOnly) throw serverIsReadOnly(error);
        const advice = ADVICE[error.errno ?? 0];
        if (advice !== undefined) error.message = `${error.message.replace(/\.$/, '')}. ${advice}`;
        throw withFailure(error, mysqlFailure(error, this.#link.isMaria));
      }),
    );
  }

  async #execute(text: string, values: Values): Promise<MysqlAnswer> {
    if (this.#link.isMaria) return this.#link.execute(text, values);
    const { statementMs } = this.#limits;
    let killing: Promise<void> | undefined;
    const timer = setTimeout(() => {
      // Without a second connection the statement runs on, until the deadline of the watchdog.
      killing = this.#kill('QUERY').catch(() => {});
    }, statementMs);
    const running = this.#link.execute(text, values);
    const [outcome] = await Promise.allSettled([running]);
    clearTimeout(timer);
    if (killing === undefined) return running;
    // Wait for the KILL, so that it cannot hit the next statement. Discard any result: an interrupted function may
    // still return a value.
    await killing;
    const cause: ServerError | undefined = outcome.status === 'rejected' ? outcome.reason : undefined;
    if (cause?.fatal) throw cause;
    throw withFailure(new Error(`the statement was cancelled after ${statementMs / 1_000} s`, { cause }), 'slow');
  }

  /**
   * Returns the command that the server runs for this session; null if it does not know the session. The host is
   * compared too, since after a failover the id may be another client's.
   */
  async #commandOn(link: MysqlLink): Promise<string | null> {
    const text = 'SELECT command AS found FROM information_schema.processlist WHERE id = ? AND host = ?';
    const { rows } = await link.execute(text, [this.#facts['id'] ?? null, this.#facts['client'] ?? null]);
    return rows[0]?.['found'] ?? null;
  }

  /**
   * The observer only identifies the blocker. InnoDB resolves a deadlock at once, so the batch has no time to give way.
   */
  async #observe(): Promise<Observer> {
    const link = await this.#dial();
    const [waits, id] = link.isMaria
      ? ['information_schema.innodb_lock_waits', 'trx_id']
      : ['performance_schema.data_lock_waits', 'engine_transaction_id'];
    const text = `SELECT other.id AS id, concat_ws(', ', other.user, other.host, other.command) AS about FROM ${waits}
      JOIN information_schema.innodb_trx AS waiter ON waiter.trx_id = requesting_${id}
      JOIN information_schema.innodb_trx AS holder ON holder.trx_id = blocking_${id}
      JOIN information_schema.processlist AS other ON other.id = holder.trx_mysql_thread_id
      WHERE waiter.trx_mysql_thread_id = ${Number(this.#facts['id'])} ORDER BY holder.trx_wait_started LIMIT 1`;
    const role = this.#address.settings.filter(({ name }) => name === 'role').map(roleText);
    return { look: async () => (await link.send([...role, text])).at(-1)?.rows[0], close: link.close };
  }

  async #mayBeWorking(): Promise<boolean> {
    const deadline = performance.now() + PROBE_MS;
    let link: MysqlLink | null = null;
    try {
      link = await this.#dial();
      const command = await within(deadline - performance.now(), this.#commandOn(link));
      return this.#facts['client'] === null || (command !== null && command !== 'Sleep');
    } catch (thrown) {
      // A server that refuses is alive.
      return ((thrown as ServerError).errno ?? 0) >= 1_000;
    } finally {
      link?.close();
    }
  }

  async #kill(what: 'QUERY' | 'CONNECTION'): Promise<void> {
    const link = await this.#dial();
    const kill = async (): Promise<void> => {
      if ((await this.#commandOn(link)) !== null) await link.send([`KILL ${what} ${Number(this.#facts['id'])}`]);
    };
    await within(PROBE_MS, kill()).finally(link.close);
  }
}

function needsOneInstant({ isRepeatable = false, statementCount = 1 }: Limits): boolean {
  return isRepeatable || statementCount > 1;
}

function serverIsReadOnly(cause: ServerError): Error {
  return withFailure(new Error('the server is read-only', { cause }), 'away');
}

function roleText({ value }: Setting): string {
  const text = String(value);
  const roles = text.split(',').map((role) => quoted([role.trim()], 'mysql'));
  return `SET ROLE ${/^(ALL|NONE|DEFAULT)$/.test(text) ? text : roles.join(', ')}`;
}

function settingText({ name, value }: Setting): string {
  const text = String(value);
  // In hexadecimal a text means the same in every `sql_mode`.
  const literal = /^(-?\d+(\.\d+)?|true|false)$/.test(text) ? text : `_utf8mb4 x'${Buffer.from(text).toString('hex')}'`;
  return `SET SESSION ${name} = ${literal}`;
}
