/**
 * Gives the job of a command the fields that the command has now, and says what changes and what does not.
 */

import { PolarisError } from '../../base/errors.ts';
import { hasCode } from '../../base/failures/expected-errors.ts';
import { hasMaskedPassword } from '../../base/text/passwords.ts';
import { type FieldDifference, judgesAnswers } from '../../protocol/api/job-fields.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { isContinuable } from '../../protocol/api/reuse.ts';
import { nothingRan } from '../../rerun/driver.ts';
import {
  differencesOf,
  fieldsToSet,
  isAmendable,
  namesOf,
  needsConsent,
  requestedChanges,
} from '../model/amendments.ts';
import type { Invocation } from '../model/backend.ts';

/**
 * Updates the job's fields. Call it before the retry or the resume, so that no remaining row runs with the old ones.
 *
 * @throws PolarisError WRONG_STATE, and as `set`
 */
export async function changeFields({ host, backend, engine, work }: Invocation, job: JobJson): Promise<void> {
  const { request, adopted, isAmend } = work;
  if (adopted !== undefined && adopted.job !== job.id) {
    throw nothingRan(
      `job ${adopted.job}, which this command would continue, was replaced by job ${job.id}`,
      'Use --again to run all rows in a job of its own',
    );
  }
  // The key of the command's own job proves that a masked token is the same.
  const isMasked = hasMaskedPassword(job.metadata);
  const all = differencesOf(job, request).filter(({ kind }) => !isMasked || kind !== 'tokens');
  const requested = new Set(namesOf(requestedChanges(job, request)));
  const isRequested = (one: FieldDifference): boolean =>
    requested.has(one.path.join('.')) && (!needsConsent(one) || (adopted !== undefined && one.kind === 'tokens'));
  if (!isContinuable(job)) {
    for (const { path } of all.filter((one) => judgesAnswers(one) && isRequested(one)))
      host.warn(`the job has ended, so this "${path.at(-1)}" has checked no answer`);
    return;
  }
  const changed = all.filter((one) => isAmend || isRequested(one));
  const kept = all.filter((one) => !changed.includes(one) && isAmendable(job, one));
  if (kept.length > 0)
    host.warn(`the job keeps its changed ${namesOf(kept).join(', ')}; --amend goes back to this command's`);
  if (adopted !== undefined) await backend.runs.adopt(job, adopted.ownKey);
  if (changed.length === 0) return;
  const fields = plainText(namesOf(changed).join(', '));
  try {
    host.forwardWarnings(await engine.client.set(job.id, {}, fieldsToSet(job, changed, request.metadata)));
    host.notify(`Job ${job.id} has the new ${fields} for the rows that are left.`);
  } catch (thrown) {
    // The job needs an approval, or its type does not allow the change.
    if (!hasCode(thrown, 'WRONG_STATE', 'BAD_OPTION')) throw thrown;
    const detail = `job ${job.id} cannot take the new ${fields} on this cluster (${thrown.detail})`;
    if (changed.every(({ kind }) => kind === 'tuning')) return host.warn(detail);
    throw new PolarisError(thrown.code, `${detail}; nothing ran`, { cause: thrown });
  }
}
