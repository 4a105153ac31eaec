/**
 * What a name adds to the start of a job: the fields of its submit, and the record of a change that the user has accepted.
 */

import { nothingRan } from '../../client/rerun/driver.ts';
import { underName } from '../../client/rerun/named-run.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import type { BackfillStatus } from '../backfill/backfill-start.ts';
import type { Invocation } from '../model/backend.ts';
import { COMMAND_LABEL, PROGRAM_LABEL } from '../model/previous.ts';
import type { Submission } from '../model/submission.ts';
import type { Work } from '../model/work.ts';
import { commandDigest, rowsDigest } from '../previous/named-job.ts';

/** Returns the request for the successor of the newest job. */
export function namedRequest(work: Work, name: string, newest: JobJson | null): Submission {
  const { request, isAgain: again, isAmend: amend } = work;
  const labels = { ...request.labels, ...versionLabels(work) };
  return underName(
    { ...request, labels },
    { name, rows: rowsDigest(work), previous: newest?.id ?? null, again, amend },
  );
}

/** A finished job takes no other fields or code, so only its labels can keep the next command from asking again. */
export async function acceptCommand({ engine, work }: Invocation, job: JobJson): Promise<void> {
  await engine.client.label(job.id, { labels: versionLabels(work) });
}

function versionLabels(work: Work): JobJson['labels'] {
  const { programVersion } = work;
  return { [COMMAND_LABEL]: commandDigest(work), ...(programVersion !== null && { [PROGRAM_LABEL]: programVersion }) };
}

/** The database finds a job by the name alone, and has compared only its fields and its code. @throws PolarisError WRONG_STATE */
export function refuseChangedTakeover({ lost, answer }: BackfillStatus): void {
  if (lost === null || answer?.twin?.job === lost.job) return;
  throw nothingRan(
    `only the database knows job ${lost.job} of this run, which had another range`,
    'Its own command takes it over, and --again runs all rows',
  );
}
