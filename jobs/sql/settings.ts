/**
 * The metadata of a job, read once per task.
 */
import { type Address, readAddress } from './address.ts';
import type { ConnectionMetadata } from './connection-fields.ts';
import type { GuardMetadata } from './guard-fields.ts';
import { type GuardSettings, readGuards } from './guards.ts';
import type { PreflightMetadata } from './preflight-fields.ts';
import { parseStatement, type Statement } from './statement.ts';

export interface SqlMetadata extends ConnectionMetadata, GuardMetadata, PreflightMetadata {
  readonly table: string;
  /** An indexed column. Default: the primary key. */
  readonly key?: string;
  /** One statement with `:start` and `:end`. */
  readonly statement: string;
  /** Time that a statement should take. Default: 0.05. */
  readonly batchSeconds?: number;
  /** Rows of one statement at most. Default: 1,000,000. */
  readonly batchRows?: number;
  /** How long a statement waits for a row that another transaction has locked. Default: 2. */
  readonly lockSeconds?: number;
}

export interface Settings {
  readonly address: Address;
  readonly table: string;
  readonly key: string | null;
  readonly statement: Statement;
  readonly batchMs: number;
  readonly rowsMax: number;
  readonly lockMs: number;
  /** A statement with several rows that takes longer is ended, and its batch is halved. */
  readonly statementMs: number;
  readonly guards: GuardSettings;
}

/** As many as a task can acknowledge at once. */
const ROWS_MAX = 1_000_000;
/** Ending a statement wastes its work, and a server that is busy for a moment may take a few times its target. */
const STATEMENT_TARGETS = 4;
const STATEMENT_MS_MIN = 2_000;

/** @throws Error that names what is wrong */
export function readSettings(metadata: SqlMetadata): Settings {
  const { table, key = null, batchSeconds = 0.05, batchRows = ROWS_MAX, lockSeconds = 2 } = metadata;
  const address = readAddress(metadata);
  const batchMs = batchSeconds * 1_000;
  return {
    address,
    table,
    key,
    statement: parseStatement(metadata.statement, address.dialect),
    batchMs,
    rowsMax: batchRows,
    lockMs: Math.round(lockSeconds * 1_000),
    statementMs: Math.round(Math.max(STATEMENT_MS_MIN, STATEMENT_TARGETS * batchMs)),
    guards: readGuards(metadata, address),
  };
}
