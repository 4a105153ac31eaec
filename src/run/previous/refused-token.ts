/**
 * Whether a new token may continue a job.
 */

import type { JobJson } from '../../protocol/api/jobs.ts';
import { quotesRefusedToken } from '../../state/model/reasons.ts';
import type { RunClient } from '../model/host.ts';

/**
 * Whether the job waits for a 401 or 403, or its last failure was one. An earlier 403 among other failures is about its row, since
 * the token has worked after it.
 */
export async function stoppedAtCredentials(client: Pick<RunClient, 'failures'>, job: JobJson): Promise<boolean> {
  if (quotesRefusedToken(job.reason)) return true;
  const { failed, retrying = [] } = await client.failures(job.id);
  if (retrying.some(({ error }) => quotesRefusedToken(error))) return true;
  const lastAt = failed.reduce((last, { at }) => Math.max(last, Date.parse(at)), 0);
  return failed.some(({ at, error }) => Date.parse(at) === lastAt && quotesRefusedToken(error));
}
