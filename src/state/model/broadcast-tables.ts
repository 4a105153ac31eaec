/**
 * Broadcast tables: named tables that a Master sends to all tasks of its job.
 *
 * The leader calls the Master when the job starts, and the entry that starts the job adds the tables to its
 * specification. From then on they are blobs of the job, like its input.
 *
 * Invariant: all tasks of a job get the same tables, in every run.
 */
import { PolarisError } from '../../base/errors.ts';
import type { Handle } from '../../base/tables/handle.ts';
import type { LogIndex } from '../../base/types.ts';
import { MIB } from '../../base/units.ts';

/** The limit on the tables of a job, since every message with its tasks lists them. */
export const BROADCAST_TABLES_MAX = 16;
/** The limit on all tables of a job together, since every slot that reads them holds them in memory. */
export const BROADCAST_BYTES_MAX = 512 * MIB;
/** An upper bound for the encoded name and handle of one table. */
export const BROADCAST_ENTRY_BYTES = 256;
/**
 * A worker drops its copy of a table after this time without a task that needs it, since it is not told that a job has
 * ended.
 */
export const BROADCAST_IDLE_MS = 600_000;

export interface BroadcastTable {
  readonly name: string;
  /** The handle is null for an empty list of rows, which has no columns. */
  readonly handle: Handle | null;
}

export interface StampedTable extends BroadcastTable {
  /** The lowest stamp of the copies of the blob (blob-references.ts), or null for a dataset. */
  readonly stamp: LogIndex | null;
}

export function handlesOfTables(tables: readonly BroadcastTable[] = []): Handle[] {
  return tables.flatMap(({ handle }) => handle ?? []);
}

export function bytesOfTables(tables: readonly BroadcastTable[] | undefined): number {
  return handlesOfTables(tables).reduce((sum, { bytes }) => sum + bytes, 0);
}

/** @throws PolarisError NOT_FOUND */
export function findTable<T extends { readonly name: string }>(tables: readonly T[] | undefined, name: string): T {
  const table = tables?.find((one) => one.name === name);
  if (table !== undefined) return table;
  const names = tables?.map((one) => `"${one.name}"`).join(', ');
  const advice = names ? `it has ${names}` : 'return it from broadcastTables() of a Master';
  throw new PolarisError('NOT_FOUND', `the job has no table "${name}": ${advice}`);
}
