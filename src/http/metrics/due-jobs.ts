/**
 * Which jobs are due: those from which progress is expected now. The others need no worker, and raise no alert by standing still.
 */
import type { JobView } from '../../state/model/views.ts';
import { pointsLeft } from './stream-lag.ts';

/** False while a job waits for its start time, another job or rows of its stream. @param now the time of the cluster */
export function isDue(job: JobView, now: number): boolean {
  if (job.state !== 'pending' && job.state !== 'running') return false;
  if (job.waitsFor !== null || (job.spec.options.at ?? now) > now) return false;
  return !job.isOpenEnded || pointsLeft(job) > 0;
}
