/**
 * What the parts of a job's page ask about its state.
 */
import type { JobJson } from '../../protocol/api/jobs.ts';

export function hasEnded({ state }: Pick<JobJson, 'state'>): boolean {
  return state === 'done' || state === 'failed' || state === 'cancelled';
}
