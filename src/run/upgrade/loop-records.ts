/**
 * Reads what the loops of version 9 have stored in another form than today's, also after their jobs were converted to
 * journals (loop-jobs.ts).
 */

import type { RunFolder } from '../folder/run-folder.ts';

/** Version 9 counted the calls of a run in `order`, and no count reaches this number. */
const COUNTED_ORDER_MAX = 2 ** 32;

/** Returns how many rows of this function version 9 may have begun without recording it. */
export function unleasedCount(folder: RunFolder, runId: string, title: string): number {
  const unleased = folder.read(runId, 'unleased.json');
  return unleased?.title === title ? unleased.rows : 0;
}

/** Returns when the call with this `order` was created, in epoch ms. For a count, the time of the run stands in. */
export function creationTime(folder: RunFolder, runId: string, order: number): number {
  return order > COUNTED_ORDER_MAX ? order : (folder.read(runId, 'run.json')?.createdAt ?? Date.now());
}

interface StoredRecord {
  readonly mutated: readonly string[];
  readonly overlooked?: readonly string[] | undefined;
  /** The changes despite which a call has continued unasked. */
  readonly mixed?: readonly string[];
}

/** Treats the changes that a stored call has already continued with as accepted. */
export function upgradedRecord<Stored extends StoredRecord>(stored: Stored): Stored {
  const { mixed, ...record } = stored;
  if (mixed === undefined) return stored;
  return {
    ...(record as Stored),
    overlooked: [...new Set([...(stored.overlooked ?? []), ...mixed])],
    mutated: [...new Set(stored.mutated.map((name) => (name === 'effect on some rows' ? 'rows' : name)))],
  };
}
