/**
 * The indexes of `task.lookup`. Each lives as long as its table stays in the cache of the thread, which has a table per
 * job. It is imported on demand, since it needs Arrow.
 */
import type { RecordBatch } from 'apache-arrow';
import type { Lookup } from '../../../../data/lookups/lookup.ts';
import { lookupOf } from '../../../../data/lookups/table-index.ts';
import { PlainRows } from '../../../../data/rows/plain-rows.ts';
import { batchesOfRows } from '../../../../data/rows/row-batches.ts';
import type { SharedTable } from '../data/table-cache.ts';

const lookups = new WeakMap<SharedTable, Map<string, Lookup>>();

/** @throws PolarisError as `lookupOf` */
export function sharedLookup(table: SharedTable, name: string, column: string): Lookup {
  const built = lookups.get(table) ?? new Map<string, Lookup>();
  // Two names may stand for the same content, and the messages of an index name its table.
  const key = `${name} ${column}`;
  const lookup = built.get(key) ?? lookupOf(batchesOf(table), name, column);
  lookups.set(table, built.set(key, lookup));
  return lookup;
}

/** The Arrow form of a table lacks the hidden columns that keep its values exact. */
function batchesOf(table: SharedTable): readonly RecordBatch[] {
  const rows = new PlainRows(table.rows(), 'originals');
  return [...batchesOfRows(() => [rows])];
}
