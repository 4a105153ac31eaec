/**
 * A new name adopts the job that the same command has without it. Labels record that, so that the name finds the job
 * until it has one of its own, and no second name does.
 */
import { hasCode } from '../../base/failures/expected-errors.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { RUN_NAME_LABEL } from '../../protocol/api/named-run.ts';
import { hasEffects } from '../../protocol/api/reuse.ts';
import type { Invocation } from '../model/backend.ts';
import { ADOPTED_ROWS_LABEL, mayBeAdopted } from '../model/previous.ts';
import { isReusable } from '../model/reusable.ts';
import { rowsDigest } from '../previous/named-job.ts';
import { jobsOf } from './command-jobs.ts';
import { asksForEffects } from './deleted-job.ts';

/** The adopted job is the oldest of its name, and only a backfill needs it beside later ones: one for each database. */
const LISTED_JOBS_MAX = 100;

/** Returns the job that the name has adopted, now or before. @throws PolarisError FORBIDDEN, BAD_LABEL */
export async function adoptedJob(invocation: Invocation, name: string): Promise<JobJson | undefined> {
  const { backend, engine, work } = invocation;
  const { client } = engine;
  const labelled = await client.list({ labels: { [RUN_NAME_LABEL]: name }, limit: LISTED_JOBS_MAX });
  const adopted = labelled.find(({ labels }) => ADOPTED_ROWS_LABEL in labels);
  if (adopted !== undefined || labelled.length > 0) return adopted;
  // The directory of a local run has moved to the name, so any job there is the one to adopt.
  const [job] =
    backend.scope === null
      ? await client.list({ limit: 1 })
      : work.unnamed?.isKnown === true
        ? await jobsOf(client, { ...work, key: work.unnamed.key })
        : [];
  if (job?.deleted === true) return (await mayHaveAdopted(invocation)) ? job : undefined;
  if (job === undefined || !mayBeAdopted(job) || RUN_NAME_LABEL in job.labels || job.named !== undefined)
    return undefined;
  try {
    return await client.label(job.id, { labels: { [RUN_NAME_LABEL]: name, [ADOPTED_ROWS_LABEL]: rowsDigest(work) } });
  } catch (thrown) {
    if (hasCode(thrown, 'FORBIDDEN') && !hasEffects(job)) return undefined;
    throw thrown;
  }
}

/**
 * Whether an evicted job may be the only record of the effects of this name. Its labels are gone. A job whose rows can
 * be reused passes them to a job of the name, which a cluster keeps, and a backfill has its database.
 */
async function mayHaveAdopted(invocation: Invocation): Promise<boolean> {
  const { request, source } = invocation.work;
  return request.name !== 'sql' && !isReusable(request, source !== null) && asksForEffects(invocation);
}
