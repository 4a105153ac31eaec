/**
 * The records of the backfills of `polaris run`: the command and the plan of each, so that a job outlives its folder or
 * cluster.
 *
 * They are rows of `polaris_fence_key`, so they need no further table or right. A record is one row named
 * `JOB:run-TABLE`, whose point orders the jobs of the table. A list of keys is compressed into rows named `JOB:plan`.
 * upgrade/planless-jobs.ts reads the jobs that have no record.
 *
 * Invariants: a record and its list commit together · a plan is replaced only while no task has opened the fence · a
 * record has no statement, address or credential.
 */

import { deflateSync, inflateSync } from 'node:zlib';
import { orNull } from '../../../src/base/failures/or-null.ts';
import { derivedId } from '../../../src/base/ids/derived-id.ts';
import type { JobId, Range } from '../../../src/base/types.ts';
import type { Acceptance, CommandMark, DatabaseMark } from '../../../src/protocol/api/backfill-run.ts';
import { type Address, placeOf } from '../connection/address.ts';
import { ask, type Session } from '../connection/session.ts';
import type { Bounds } from '../keys/keys.ts';
import type { Planned } from '../keys/points.ts';
import { resolvedName } from '../keys/table.ts';
import { type FencePlace, fenceNames, fenceState } from './fence-tables.ts';
import { dataMark, type Storage } from './storage-marks.ts';

export interface RunRecord extends Omit<CommandMark, 'isFenced'>, Range {
  readonly job: JobId;
  /** The table's hash, from `tableHash`. */
  readonly table: string;
  readonly origin: string;
  readonly owner: number;
  /** The hash of the fields that the job has now. */
  readonly fields: string;
  /** Null for a job with a range of its own. */
  readonly planned: Planned | null;
  readonly hasList: boolean;
  readonly isAmended?: true;
  /**
   * Set once a command with another key has continued the job. From then on, any command with the same fields continues
   * it.
   */
  readonly isShared?: true;
  /** The marks of the run name that has taken over this job of a command without a name. */
  readonly adoptedBy?: Pick<CommandMark, 'key' | 'range'>;
  readonly storage: Storage;
  /**
   * The storage marks of each table that the statements write, by its hash. A stored record may lack them.
   */
  readonly written?: { readonly [table: string]: Storage };
  /** Absent if the job does not write its own table. A stored record may lack it too. */
  readonly sample?: RowSample;
  /** The hash of a table that the job had filled, and that a task has found empty. */
  readonly emptied?: string;
  readonly accepted?: Acceptance['what'];
  /** When the job was first done, as ISO 8601. */
  readonly doneAt?: string;
}

/** The first rows of the table, as they were before the job (undone-rows.ts). */
export interface RowSample {
  readonly bounds: Bounds;
  readonly hashes: readonly string[];
  /** A task has found these rows changed. */
  readonly hasChanged?: true;
}

/** For each batch of a list of keys: where its points begin, and where the last one ends. */
export type KeyList = readonly (readonly string[])[];

/** Records of one table that are read, newest first. An older job is still recognised by its id, and refused. */
const RECORDS_MAX = 10_000;
/** Characters of one row of a list. A `text` of MySQL holds 65,535 bytes. */
const PIECE_LENGTH = 60_000;

const SERVER = {
  postgres: 'SELECT extract(epoch FROM pg_postmaster_start_time()) AS server, current_database() AS name',
  mysql: "SELECT concat_ws(' ', @@hostname, @@port, @@datadir) AS server, '' AS name",
};

/** Hashes the resolved name, since the same name may refer to another table when the search path changes. */
export async function tableHash(session: Session, table: string): Promise<string> {
  return shortHash(await resolvedName(session, table));
}

/** Requires that the session is in no transaction. */
export async function databaseMark(session: Session, address: Address, name: string): Promise<DatabaseMark> {
  const table = await tableHash(session, name);
  const [row] = (await session.query(SERVER[session.dialect])).rows;
  const data = await dataMark(session, name);
  return {
    address: shortHash([placeOf(address), table]),
    server: shortHash([row?.['server'], row?.['name'], table]),
    ...(data !== undefined && { data: shortHash([data]) }),
  };
}

export function shortHash(parts: readonly unknown[]): string {
  return derivedId('database', JSON.stringify(parts)).replaceAll('-', '').slice(-16);
}

/** The methods run in the transaction of their session, if it has one. */
export class RunRecords {
  readonly #session: Session;
  readonly #key: string;

  private constructor(session: Session, place: FencePlace) {
    this.#session = session;
    this.#key = fenceNames(place).key;
  }

  /** Null if the fence lacks a table. */
  static async open(session: Session, place: FencePlace): Promise<RunRecords | null> {
    return (await fenceState(session, place)).missing.length > 0 ? null : new RunRecords(session, place);
  }

  /** Returns the records of a table, newest first. */
  ofTable(table: string): Promise<readonly RunRecord[]> {
    return this.#read(`%:run-${table}`);
  }

  async ofJob(job: JobId): Promise<RunRecord | null> {
    return (await this.#read(`${job}:run-%`))[0] ?? null;
  }

  /** Replaces an earlier record of the job. */
  async add(record: RunRecord, list: KeyList | null): Promise<void> {
    const [session, key] = [this.#session, this.#key];
    await ask(session, `DELETE FROM ${key} WHERE job LIKE ?`, [`${record.job}:run-%`]);
    await this.removeList(record.job);
    const newest = `SELECT max(point) AS point FROM ${key} WHERE job LIKE ?`;
    const [row] = (await ask(session, newest, [`%:run-${record.table}`])).rows;
    const insert = `INSERT INTO ${key} (job, point, first_key) VALUES (?, ?, ?)`;
    await ask(session, insert, [nameOf(record), Number(row?.['point'] ?? 0) + 1, JSON.stringify(record)]);
    const text = list === null ? '' : deflateSync(JSON.stringify(list), { level: 1 }).toString('base64');
    for (let at = 0; at < text.length; at += PIECE_LENGTH) {
      await ask(session, insert, [`${record.job}:plan`, at, text.slice(at, at + PIECE_LENGTH)]);
    }
  }

  async update(record: RunRecord): Promise<void> {
    const text = `UPDATE ${this.#key} SET first_key = ? WHERE job = ?`;
    await ask(this.#session, text, [JSON.stringify(record), nameOf(record)]);
  }

  /** Returns the job's key list; null if it is missing or fails the checksum of its compression. */
  async listOf(job: JobId): Promise<KeyList | null> {
    const text = `SELECT first_key FROM ${this.#key} WHERE job = ? ORDER BY point`;
    const { rows } = await ask(this.#session, text, [`${job}:plan`]);
    const deflated = Buffer.from(rows.map((row) => row['first_key']).join(''), 'base64');
    return orNull(() => JSON.parse(inflateSync(deflated).toString()));
  }

  async removeList(job: JobId): Promise<void> {
    await ask(this.#session, `DELETE FROM ${this.#key} WHERE job = ?`, [`${job}:plan`]);
  }

  async #read(pattern: string): Promise<readonly RunRecord[]> {
    const text = `SELECT first_key FROM ${this.#key} WHERE job LIKE ? ORDER BY point DESC LIMIT ${RECORDS_MAX}`;
    return (await ask(this.#session, text, [pattern])).rows.map((row) => JSON.parse(row['first_key'] ?? ''));
  }
}

function nameOf({ job, table }: RunRecord): string {
  return `${job}:run-${table}`;
}
