/**
 * Prepared fields: the fields of a Master that `preflight`, `plan` or `broadcastTables` has changed. The instance that
 * collects is another one, and may live on another node, so the job stores their names (masters/field-guard.ts).
 *
 * Each is written as the method and the field, as in `plan.threshold`. Values are never stored, since they may be
 * secrets or connections.
 */
import { isWellFormed } from './text.ts';

/** The limits on one call, since the list is part of every snapshot and of a header. A call that exceeds them fails. */
export const PREPARED_FIELDS_MAX = 32;
export const PREPARED_FIELD_LENGTH_MAX = 80;
/** The fields of all three methods. */
export const JOB_PREPARED_FIELDS_MAX: number = 3 * PREPARED_FIELDS_MAX;

export interface Prepared {
  /** Absent if there is none. */
  readonly preparedFields?: readonly string[];
}

/** Joins lists that come from job code or from another node, and drops what the log could not store. */
export function joinPrepared(...lists: readonly unknown[]): Prepared {
  const valid = lists
    .flatMap((list) => (Array.isArray(list) ? list : []))
    .filter((field) => typeof field === 'string' && field.length <= PREPARED_FIELD_LENGTH_MAX && isField(field));
  return valid.length === 0 ? {} : { preparedFields: [...new Set(valid)].slice(0, JOB_PREPARED_FIELDS_MAX) };
}

function isField(text: string): boolean {
  return /^\w+\.[^,]+$/.test(text) && isWellFormed(text);
}
