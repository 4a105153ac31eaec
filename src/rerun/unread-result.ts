/**
 * Tells whether a run is over. A job gets a label at its submit, and the command or script removes it once it has
 * delivered the result. So a crash in between keeps the answers, and a job without the label is over when it succeeds.
 */

import { unless } from '../base/failures/expected-errors.ts';
import { UNREAD_LABEL } from '../protocol/api/deletion-marks.ts';
import type { JobJson } from '../protocol/api/jobs.ts';
import { hasSucceeded } from '../state/model/success.ts';

export const UNREAD = { [UNREAD_LABEL]: 'true' } as const;

interface Labeller {
  label(id: string, changes: { labels: { readonly [name: string]: null } }): Promise<unknown>;
}

export function isOver(job: JobJson): boolean {
  return hasSucceeded(job) && !(UNREAD_LABEL in job.labels);
}

/** Records that the result of a job has been delivered. A job that was deleted meanwhile needs no record. */
export async function markDelivered(client: Labeller, { id, labels }: JobJson): Promise<void> {
  if (UNREAD_LABEL in labels)
    await client.label(id, { labels: { [UNREAD_LABEL]: null } }).catch(unless('JOB_NOT_FOUND'));
}
