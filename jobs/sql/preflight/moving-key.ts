/**
 * Finds a key that the application may change, by which `--catch-up` could process a row twice. The catalog cannot say
 * what an application updates.
 */
import type { Table } from '../keys/table.ts';
import type { PreflightMetadata } from './fields.ts';

/** Columns with these names are written once by convention, as a primary key is. */
const WRITTEN_ONCE = /^(id|uuid|(created?|creation|inserted)_?(at|on|date|time)?)$/i;

/** Says why no round may follow. Null if the key stays, or if the user has accepted that it moves. */
export function movingKeyText({ columns, primary }: Table, { allow }: PreflightMetadata): string | null {
  const moving = columns.find(({ name }) => !primary.includes(name) && !WRITTEN_ONCE.test(name));
  if (moving === undefined || allow?.includes('moving-key')) return null;
  return `the application may change ${moving.name}, which is not in the primary key`;
}
