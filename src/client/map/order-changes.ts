/**
 * The labels that find the job of a call ignore the order of keys, so the order inside `params` is compared apart.
 */
import { type Fields, fieldDifferences, isReordering } from '../../protocol/api/job-fields.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import type { Change } from '../../rerun/facts.ts';

export function orderChanges(job: JobJson, metadata: Fields): Change[] {
  const names = fieldDifferences(job.name, job.metadata, metadata, job.keepsKeyOrder)
    .filter(isReordering)
    .map(({ path }) => path.join('.'));
  return names.length > 0 ? [{ kind: 'fields', names }] : [];
}
