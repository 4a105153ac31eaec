/**
 * How far a job is, as a short bar with its percentage.
 */

import type { JSX } from 'preact';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { shownProgress } from '../../protocol/api/point-names.ts';
import { percent } from '../text/numbers.ts';

export function Progress({ job }: { readonly job: Pick<JobJson, 'progress' | 'rows' | 'options'> }): JSX.Element {
  if (job.options.dryRun) return <span class="quiet">nothing is worked</span>;
  const { total, done, failed, uncertain, leased } = shownProgress(job);
  const share = (points: number): { width: string } => ({ width: `${(points / Math.max(1, total)) * 100}%` });
  return (
    <span class="progress">
      <span class="progress-bar" aria-hidden="true">
        <span class="done" style={total === 0 ? { width: '100%' } : share(done)} />
        <span class="doubt" style={share(uncertain)} />
        <span class="fail" style={share(failed)} />
        <span class="busy" style={share(leased)} />
      </span>
      <span class="progress-text">{percent(done + uncertain, total)}</span>
    </span>
  );
}
