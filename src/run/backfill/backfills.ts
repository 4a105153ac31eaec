/**
 * Detects two backfills of one table. An edited statement makes a new job, which would change the done rows of an
 * unfinished one a second time.
 */

import { PolarisError } from '../../base/errors.ts';
import type { Json } from '../../base/types.ts';
import { runMarkOf } from '../../protocol/api/backfill-run.ts';
import type { Fields } from '../../protocol/api/job-fields.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { doneText } from '../../protocol/api/message-text.ts';
import { newestFirst } from '../../rerun/previous-job.ts';

/** Scheme, hosts, database and parameters. Not `URL`: a database may have several hosts, or none. */
const DATABASE_URL = /^([\w+]+):\/\/(?:[^/?]*@)?([^/?]*)\/?([^?]*)\??(.*)$/s;
const PLACE_PARAMETER = /^(?:host|hostaddr|port|dbname|database|socket|service|schema(?!=public$))=/;

/**
 * The table that a job changes, spelled alike whatever the user, the password and the quotes are; null if it is not a
 * backfill. Two names of one host are not recognised.
 */
export function tableOf({ name, metadata }: { readonly name: string; readonly metadata?: Json }): string | null {
  const { url, table, statement } = (metadata ?? {}) as Fields;
  if (name !== 'sql' || statement === undefined || typeof url !== 'string' || typeof table !== 'string') return null;
  const [, , hosts = '', database = '', query = ''] = DATABASE_URL.exec(url) ?? [];
  const server = hosts.replace(/:(?:5432|3306)\b/g, '').replace(/^(?:127\.0\.0\.1|\[::1\])(?=:|$)/, 'localhost');
  const parameters = query.split('&').filter((parameter) => PLACE_PARAMETER.test(parameter));
  const parts = table.replace(/["`]/g, '').split('.');
  const isInDefaultSchema = parts.length === 2 && (parts[0] === 'public' || parts[0] === database);
  return [server, database, ...parameters.sort(), ...parts.slice(isInDefaultSchema ? 1 : 0)].join('/').toLowerCase();
}

/**
 * The server counts the rows of these statements. A procedure, a function or a `WITH` can change rows and report none.
 */
const COUNTED_STATEMENT = /^\s*(?:(?:UPDATE|DELETE|INSERT|REPLACE|MERGE|SET|BEGIN|START|COMMIT|END)\b|$)/i;
/**
 * A trigger may divert the rows of these statements, as to a partition or into a soft delete, and the server then
 * reports none.
 */
const DIVERTED_STATEMENT = /^\s*(?:DELETE|INSERT|MERGE)\b/i;

/** Whether a backfill has stopped, and has had no effect if its fence counts no changed row. */
export function mayBeUnchanged(job: JobJson): boolean {
  const { state, options, progress, sink, metadata, submittedMetadata = metadata } = job;
  const isStopped = state === 'paused' || state === 'failed';
  // The rounds before a round of `--catch-up` have changed rows.
  if (runMarkOf(job)?.after !== undefined) return false;
  if (tableOf(job) === null || !isStopped || options.delivery !== 'exactly-once') return false;
  const isCounted = [metadata, submittedMetadata].every((fields) => {
    const { statement, select } = fields as Fields;
    const parts = [statement].flat().join(';').split(';');
    // The calls for computed rows may have had effects of their own.
    const mayHideEffects = select !== undefined || parts.some((part) => DIVERTED_STATEMENT.test(part));
    return (!mayHideEffects || progress.done === 0) && parts.every((part) => COUNTED_STATEMENT.test(part));
  });
  return isCounted && !sink?.changed;
}

/**
 * Refuses a new backfill while the table has an unfinished one. A stopped backfill counts only until a later one is
 * started in spite of it, since a failed job cannot be cancelled and must not block the table for ever.
 *
 * @param unchanged the id of a job that has changed no row
 * @throws PolarisError WRONG_STATE
 */
export function refuseUnfinished(table: string, jobs: readonly JobJson[], unchanged?: string): void {
  const ofTable = jobs.filter((job) => !job.options.dryRun && tableOf(job) === table).sort(newestFirst);
  const unfinished = ofTable.find(
    ({ id, state }, at) =>
      state === 'running' || (at === 0 && id !== unchanged && state !== 'done' && state !== 'cancelled'),
  );
  if (unfinished === undefined) return;
  const { id, metadata } = unfinished;
  const { table: name, statement } = metadata as Fields;
  throw new PolarisError(
    'WRONG_STATE',
    `job ${id} is an unfinished backfill of ${name}, with ${doneText(unfinished)} done: ${[statement].flat().join('; ')}. ` +
      'Its own command continues it. Add --again to run this one over all rows, also those that it has changed',
  );
}
