/**
 * Rules and texts for jobs that come from a backup (state/restored-state.ts).
 */
import { PolarisError } from '../../base/errors.ts';
import { hasCause, type Standing } from '../../state/model/reasons.ts';
import type { JobJson } from './jobs.ts';
import { countText } from './point-names.ts';

export const RESTORE_WITH_DATA =
  'restore a backup that has its data; if the old nodes had --blobs, restore with the same --blobs and --take-blobs';

export function restoredText(points: number): string {
  return `up to ${countText(points, 'point')} may have run before the restore`;
}

/**
 * Only an operator may accept that at-most-once points run twice, so a repeated command neither resumes such a job nor
 * takes over its rows.
 *
 * @throws PolarisError WRONG_STATE
 */
export function refuseRestored(job: Standing & Pick<JobJson, 'id' | 'options'>): void {
  if (job.options.delivery !== 'at-most-once' || !hasCause(job.reason, 'restored')) return;
  const why = `the at-most-once job ${job.id} was restored from a backup, and the points that it has left may have run after that backup`;
  const command = job.state === 'failed' ? `retry ${job.id} --uncertain` : `resume ${job.id}`;
  throw new PolarisError('WRONG_STATE', `${why}; nothing ran. To run them anyway: polaris job ${command}`);
}

/** Adds the job, the cause and the remedies to a BLOB_MISSING. Other errors stay as they are. */
export function withMissingData(thrown: unknown, jobs: readonly JobJson[]): unknown {
  const job = jobs.find(({ restored }) => restored?.lacksData);
  if (job === undefined || !(thrown instanceof PolarisError) || thrown.code !== 'BLOB_MISSING') return thrown;
  const remedies = `Add --again to run all rows from scratch, or ${RESTORE_WITH_DATA}`;
  const detail = `job ${job.id} was restored from a backup that lacks its data. ${remedies}`;
  return new PolarisError('BLOB_MISSING', detail, { cause: thrown });
}
