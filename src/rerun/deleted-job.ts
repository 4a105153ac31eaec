/**
 * Asks a cluster whether the last job of a command was deleted (protocol/api/deletion-marks.ts).
 */

import { unless } from '../base/failures/expected-errors.ts';
import { markOfCommand, markOfJob, markOfSeries } from '../protocol/api/deletion-marks.ts';
import type { JobJson } from '../protocol/api/jobs.ts';
import type { JobReader } from './previous-job.ts';

/**
 * Returns the marks that tell of a deleted job. Each looks like an evicted job, and has the end state of that job.
 * @param found the newest job that the command still finds
 */
export async function deletionMarks(client: JobReader, keys: readonly string[], found?: JobJson): Promise<JobJson[]> {
  const ids = found === undefined || found.deleted === true ? keys.map(markOfCommand) : [markOfJob(found.id)];
  const marks = await Promise.all(ids.map((id) => client.show(id).catch(unless('JOB_NOT_FOUND'))));
  return marks.flatMap((mark) => (mark?.deleted === true ? mark : []));
}

/** @param found as in `deletionMarks` */
export async function wasDeleted(client: JobReader, keys: readonly string[], found?: JobJson): Promise<boolean> {
  return (await deletionMarks(client, keys, found)).length > 0;
}

/**
 * Returns true if the job whose rows the command would reuse has been deleted.
 *
 * @param found the newest remaining job of the series
 */
export function wasLatestDeleted(client: JobReader, series: string, found?: JobJson): Promise<boolean> {
  return isSet(client, markOfSeries(found === undefined || found.deleted === true ? series : found.id));
}

async function isSet(client: JobReader, mark: string): Promise<boolean> {
  return (await client.show(mark).catch(unless('JOB_NOT_FOUND')))?.deleted === true;
}
