/**
 * The broadcast tables that the tasks of this thread or runner have read. It is imported on demand, since it needs
 * Arrow.
 *
 * A table is cached by job, so that code which modifies it cannot change the result of another job.
 */
import type { RecordBatch, Table } from 'apache-arrow';
import { LRUCache } from 'lru-cache';
import type { Handle } from '../../../../base/tables/handle.ts';
import { MIB } from '../../../../base/units.ts';
import { withoutExact } from '../../../../data/rows/exact-rows.ts';
import { withObjects } from '../../../../data/rows/json-objects.ts';
import { allTableRows, withoutOriginals } from '../../../../data/rows/original-rows.ts';
import { viewedTable } from '../../../../jobtype/views/arrow-views.ts';
import type { TaskOrder } from '../../../../protocol/wire/messages.ts';
import { BROADCAST_BYTES_MAX, BROADCAST_IDLE_MS, findTable } from '../../../../state/model/broadcast-tables.ts';

export type TablesOfJob = Pick<TaskOrder, 'job' | 'tables'>;

/**
 * Copying a decoded row is several times faster than decoding it again. The decoded rows stay in memory beside the
 * copy, so only tables that take some tens of MB as objects are kept.
 */
const TEMPLATE_CELLS_MAX = 1_000_000;
const TEMPLATE_BYTES_MAX = 16 * MIB;

/** A broadcast table, in both forms that job code may get. */
export class SharedTable {
  readonly #batches: readonly RecordBatch[];
  #arrow: Table | null = null;
  /** The rows that each caller gets a copy of; null if the table is decoded for each. Undefined before the first call. */
  #templates: readonly object[] | null | undefined;

  constructor(batches: readonly RecordBatch[]) {
    this.#batches = batches;
  }

  /** The stored batches, with their hidden columns. */
  get batches(): readonly RecordBatch[] {
    return this.#batches;
  }

  /** All tasks get the same object. */
  get arrow(): Table {
    this.#arrow ??= viewedTable(this.#batches.map((batch) => withObjects(withoutExact(withoutOriginals(batch)))));
    return this.#arrow;
  }

  /** Returns new objects, since a task may change them, and its result must not depend on earlier tasks. */
  rows(): unknown[] {
    if (this.#templates === undefined) {
      const rows = allTableRows(this.#batches);
      const cells = this.#batches.reduce((sum, { numRows, numCols }) => sum + numRows * numCols, 0);
      const bytes = this.#batches.reduce((sum, { data }) => sum + data.byteLength, 0);
      const isSmall = cells <= TEMPLATE_CELLS_MAX && bytes <= TEMPLATE_BYTES_MAX;
      this.#templates = isSmall && rows.every(isFlat) ? rows : null;
      if (this.#templates === null) return rows;
    }
    return this.#templates?.map((row) => ({ ...row })) ?? allTableRows(this.#batches);
  }
}

/** Returns true if a shallow copy of the row shares nothing with it. */
function isFlat(row: unknown): row is object {
  if (typeof row !== 'object' || row === null || Object.getPrototypeOf(row) !== Object.prototype) return false;
  return Object.values(row).every((value) => typeof value !== 'object' || value === null);
}

/** The limit on cached tables, since a small one needs more memory than its bytes. */
const CACHED_TABLES_MAX = 1_024;

const cache = new LRUCache<string, Promise<SharedTable>>({
  max: CACHED_TABLES_MAX,
  maxSize: BROADCAST_BYTES_MAX,
  ttl: BROADCAST_IDLE_MS,
  ttlAutopurge: true,
});

/**
 * Returns a table of the job, and calls `read` only if no other task has read it or is reading it.
 * @throws PolarisError NOT_FOUND, and the errors of `read`
 */
export async function cachedTable(
  { job, tables }: TablesOfJob,
  name: string,
  read: (handle: Handle) => AsyncIterable<RecordBatch>,
): Promise<SharedTable> {
  const { handle } = findTable(tables, name);
  if (handle === null) return new SharedTable([]);
  const key = `${job} ${handle.hash}`;
  // The read of another task fails when that task is stopped. The loop ends at the latest with this task's own read.
  for (;;) {
    const shared = cache.get(key);
    const table = shared ?? readTable(read(handle));
    cache.set(key, table, { size: handle.bytes });
    try {
      return await table;
    } catch (thrown) {
      if (cache.peek(key) === table) cache.delete(key);
      if (shared === undefined) throw thrown;
    }
  }
}

export async function readTable(source: AsyncIterable<RecordBatch> | Iterable<RecordBatch>): Promise<SharedTable> {
  const batches: RecordBatch[] = [];
  for await (const batch of source) batches.push(batch);
  return new SharedTable(batches);
}
