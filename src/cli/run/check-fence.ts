/**
 * What only its database can tell about a backfill whose fields have changed, before its job is started.
 */
import type { JobJson } from '../../api/jobs.ts';
import { PolarisError } from '../../base/errors.ts';
import { askDatabase } from './ask-database.ts';
import { chooseJob } from './database-jobs.ts';
import { NOTHING_TO_AMEND } from './find-run.ts';
import { formerKeyOf } from './identity.ts';
import type { Call } from './place.ts';

const AGAIN = '--again to run it over all rows';

/** @throws PolarisError WRONG_STATE, JOB_NOT_FOUND, and as `askDatabase` */
export async function checkFence({ place, engine: { client }, work }: Call): Promise<void> {
  const { request, content, key, adopted, isUnknown, isAmend } = work;
  if (request.name !== 'sql') return;
  if (adopted !== undefined) {
    // A job for another database would get the key of the first fields, and the command could not find it again.
    const job = await client.show(adopted.job);
    const answer = await askDatabase(client, work, [job]);
    if (answer === null || chooseJob([job], answer).kind === 'known') return;
    const detail = `job ${job.id}, which this command would continue, belongs to another database; nothing ran`;
    throw new PolarisError('WRONG_STATE', `${detail}. Use ${AGAIN} of this one`);
  }
  const formerKey = formerKeyOf(request, content, place.scope?.namespace);
  if (isUnknown !== true || (!isAmend && formerKey === key)) return;
  const answer = await askDatabase(client, work, [{ id: formerKey, metadata: {} } as JobJson]);
  if (answer?.own != null) return;
  if (isAmend) throw new PolarisError('JOB_NOT_FOUND', NOTHING_TO_AMEND);
  if (answer?.held == null) return;
  const detail = `the database has the progress of this backfill (job ${formerKey}) without its plan, and its record is not here`;
  throw new PolarisError('WRONG_STATE', `${detail}. Repeat the command where it began, or add ${AGAIN} once more`);
}
