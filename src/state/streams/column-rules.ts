/**
 * Determines which columns the readers and jobs of a stream see after columns were added or widened.
 *
 * A job keeps the columns that the stream had at its submit, because all its outputs must have the same schema. The
 * exception is a widened column, whose type changes at the first row that may not fit the old type.
 */
import { SINCE } from '../../base/protocol.ts';
import { EXACT_COLUMN } from '../../base/tables/exact-column.ts';
import type { SchemaHash } from '../../base/tables/handle.ts';
import type { Point } from '../../base/types.ts';
import type { JobSpec } from '../model/job-types.ts';
import type { AppliedColumnChange, ColumnRule, StreamView } from '../model/stream-types.ts';

/**
 * Returns the column rules for a task whose rows end at `end`. `known` is the number of changes that preceded the job's
 * submit.
 */
export function rulesOfTask(changes: readonly AppliedColumnChange[], known: number, end: Point): ColumnRule[] {
  const types = new Map<string, ColumnRule['type']>();
  for (const [at, { name, type, isNew, row }] of changes.entries()) {
    if (at < known) types.set(name, type);
    else if (isNew) types.set(name, null);
    else if (row < end && types.get(name) !== null) types.set(name, type);
  }
  return Array.from(types, ([name, type]) => ({ name, type }));
}

/** Gives all rows the hidden column with their keys, which a blob has only if one of its rows lacks a key. */
export const WITH_KEY_LISTS: ColumnRule = { name: EXACT_COLUMN, type: 'utf8' };

/**
 * Returns the rule for that column. A job that may run on a worker of 0.7.0 does not get the column.
 * @param protocol the version in effect
 */
export function keyListRules({ workerProtocol = 0 }: Pick<JobSpec, 'workerProtocol'>, protocol: number): ColumnRule[] {
  if (protocol < SINCE.markedValues) return [];
  return [workerProtocol >= SINCE.markedValues ? WITH_KEY_LISTS : { name: EXACT_COLUMN, type: null }];
}

/** Returns the first row after `from` at which a column was widened, or Infinity if there is none. */
export function nextWidening(changes: readonly AppliedColumnChange[], from: Point): Point {
  return changes.find(({ isNew, row }) => !isNew && row > from)?.row ?? Number.POSITIVE_INFINITY;
}

/**
 * Returns true if rows with this schema can be appended. An older schema is accepted if columns were only added since.
 * After a widening it is refused, because parsing with the narrower type may have lost data, such as the zeros of
 * `007`.
 */
export function takesSchema(
  { schema, columnChanges }: Pick<StreamView, 'schema' | 'columnChanges'>,
  hash: SchemaHash,
): boolean {
  if (schema === null || schema === hash) return true;
  const first = columnChanges.findIndex(({ from }) => from === hash);
  return first >= 0 && columnChanges.slice(first).every(({ isNew }) => isNew);
}
