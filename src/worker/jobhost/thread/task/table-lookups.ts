/**
 * The indexes of `task.lookup`. Each lives as long as its table stays in the cache of the thread, which has a table per
 * job. It is imported on demand, since it needs Arrow.
 */
import type { Lookup } from '../../../../data/lookups/lookup.ts';
import { lookupOf } from '../../../../data/lookups/table-index.ts';
import type { SharedTable } from '../data/table-cache.ts';

const lookups = new WeakMap<SharedTable, Map<string, Lookup>>();

/** @throws PolarisError as `lookupOf` */
export function sharedLookup(table: SharedTable, name: string, column: string): Lookup {
  const built = lookups.get(table) ?? new Map<string, Lookup>();
  // Two names may stand for the same content, and the messages of an index name its table.
  const key = `${name} ${column}`;
  const lookup = built.get(key) ?? lookupOf(table.batches, name, column);
  lookups.set(table, built.set(key, lookup));
  return lookup;
}
