/**
 * A connection to a database, as the rest of the job type sees it, whatever the server is.
 *
 * Values are texts in both directions, so that no driver rounds a large integer.
 */
import type { PolarisError } from '../../../src/base/errors.ts';
import { unavailable } from '../../../src/jobtype/sinks/unavailable.ts';
import type { Dialect } from '../syntax/syntax.ts';
import { type Address, placeOf } from './address.ts';
import type { Failure } from './failures.ts';

export type Row = Readonly<Record<string, string | null>>;

/** The values of the placeholders of a query. */
export type Values = readonly (string | null)[];

/** A column of an answer. */
export interface Field {
  readonly name: string;
  /** The number of its type in the protocol of the server. */
  readonly type: number;
  /** MySQL only: the number of decimal places, and properties that the type number does not express. */
  readonly scale?: number;
  readonly isUnsigned?: boolean;
  readonly isJson?: boolean;
}

export interface Answer {
  readonly rows: readonly Row[];
  /** The result's columns. Set only if the query returned no rows. */
  readonly fields?: readonly Field[] | undefined;
  /** Rows that a statement changed. */
  readonly count: number;
}

/** Marks the statements of this job type where the server does not show the name of the program. */
export const MARK = '/* polaris */';

/** Bounds of one transaction. */
export interface Limits {
  readonly lockMs: number;
  readonly statementMs: number;
  /** The server ends the session when it gets no statement for so long. Default: `IDLE_MS`. */
  readonly idleMs?: number;
  /** How many statements may each take `statementMs`, besides those of the fence. Default: 1. */
  readonly statementCount?: number;
  /** REPEATABLE READ in place of READ COMMITTED. */
  readonly isRepeatable?: boolean;
  /** Runs before each statement of the user, and locks the rows that it will write (hot-rows.ts). */
  readonly lockFirst?: (text: string, values: Values) => Promise<unknown>;
  /** PostgreSQL: no other session writes these tables from before the snapshot until the end. */
  readonly lockedTables?: readonly string[];
  /** Runs after all statements, and may throw to roll them back. */
  readonly beforeCommit?: () => Promise<unknown>;
  /** In a read-only transaction, a statement that writes fails as `wrong`. */
  readonly readOnly?: boolean;
  /**
   * The transaction is a batch of rows that the application may need, and its lock waits are watched (lock-watch.ts).
   */
  readonly batch?: {
    /** The user has not chosen `lockMs`, so the session lowers it to what suits its server. */
    readonly hasDefaultLock: boolean;
    readonly isSingleRow: boolean;
  };
}

/** How long the rows of a lost worker stay locked after its statement. A worker that is only busy needs far less. */
export const IDLE_MS = 10_000;

/** Bounds of a query outside of a transaction, which locks no rows. */
export const OUTSIDE: Limits = { lockMs: 60_000, statementMs: 600_000 };

/** Why commits are not known to be on the server's disk. */
export interface Unflushed {
  readonly why: string;
  /** The server shows that it has yet to sync them. Otherwise it shows nothing. */
  readonly isPending: boolean;
}

export interface Session {
  readonly dialect: Dialect;
  /** Runs SQL with the placeholders of the dialect. */
  query(text: string, values?: Values): Promise<Answer>;
  /**
   * As `query`, for the statements of the user. A warning of the server that means a changed value throws, as failure
   * `rows`.
   */
  change(text: string, values?: Values): Promise<Answer>;
  /** The shortest time in which the server has answered on this connection. */
  readonly roundTripMs: number;
  begin(limits: Limits): Promise<void>;
  /**
   * Without `later` the commit is durable, whatever the defaults of PostgreSQL are; MySQL may need `flush` in addition.
   * With `later` PostgreSQL answers before the commit is on disk. It becomes durable, along with all earlier commits,
   * with the next commit without `later`.
   *
   * @throws Error if the server did not commit
   */
  commit(synced?: 'later'): Promise<void>;
  /** Makes all earlier commits durable, outside of a transaction. Returns null if they are. */
  flush(): Promise<Unflushed | null>;
  rollback(): Promise<void>;
  failureOf(thrown: unknown): Failure;
  /** Ends the connection, even while a statement runs. */
  close(): void;
}

/** A connection to one server, whose role decides whether it is used. */
export interface Opened {
  readonly session: Session;
  readonly isStandby: boolean;
  readonly isReadOnly: boolean;
  /** Applies the settings of the session, before its first use. */
  prepare(): Promise<void>;
}

/** Runs SQL of this job type: `?` is a placeholder for either dialect. */
export function ask(session: Session, text: string, values: readonly (string | number | null)[] = []): Promise<Answer> {
  let index = 0;
  const native = session.dialect === 'mysql' ? text : text.replaceAll('?', () => `$${++index}`);
  return session.query(
    native,
    values.map((value) => (value === null ? null : String(value))),
  );
}

/** Limits for catalog queries and index searches, which wait only for DDL. */
const READING: Limits = { lockMs: 3_000, statementMs: 5_000 };

/** Runs queries in a transaction that is rolled back. */
export async function reading<T>(session: Session, body: () => Promise<T>, limits = READING): Promise<T> {
  await session.begin(limits);
  try {
    return await body();
  } finally {
    // If the connection is lost, the next query says so.
    await session.rollback().catch(() => {});
  }
}

/** The error for a task that cannot reach its database: the job waits, and no attempt is lost. */
export function databaseAway(address: Address, cause: unknown): PolarisError {
  return unavailable(placeOf(address), cause);
}

export function codeOf(thrown: unknown): unknown {
  return thrown instanceof Error && 'code' in thrown ? thrown.code : undefined;
}
