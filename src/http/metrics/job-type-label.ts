/**
 * The label `job_type`. Clients may submit jobs of any name, so only names that a worker offered become values. All
 * functions and sent types share one.
 */
import { isSentType } from '../../state/model/job-code.ts';
import type { JobView, StateView } from '../../state/model/views.ts';

/** No installed type and no runner can have this name. */
const SENT_LABEL = './code';

export function jobTypeLabel(table: StateView | null, job: JobView | undefined): string {
  const spec = job?.spec;
  if (spec !== undefined && isSentType(spec.name)) return SENT_LABEL;
  return spec !== undefined && table?.everOffered(spec.name, spec.namespace) === true ? spec.name : 'unknown';
}
