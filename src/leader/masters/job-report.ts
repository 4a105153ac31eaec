/**
 * The report on a job that its Master and its webhook receive.
 */

import { withoutPasswords } from '../../base/text/passwords.ts';
import { uncountedFlawTexts } from '../../protocol/api/end-texts.ts';
import type { MasterCall } from '../../protocol/interfaces/env.ts';
import { skippedPoints } from '../../state/job/skipped-rows.ts';
import { earlyEndOf } from '../../state/job/unrun-points.ts';
import type { JobReport } from '../../state/model/job-type.ts';
import { countPoints } from '../../state/model/selection.ts';
import { endFactsOf, hasSucceeded } from '../../state/model/success.ts';
import type { JobView } from '../../state/model/views.ts';
import { masterJob } from './master-type.ts';

/**
 * Builds the report on a job. The run and its state can be passed explicitly, since the job may have been retried after
 * that run.
 */
export function reportOf(job: JobView, { run, state }: Pick<JobView, 'run' | 'state'> = job): JobReport {
  const { id, name, start, end } = job.spec;
  const progress = {
    total: countPoints(job).total,
    done: job.coveredPoints,
    failed: job.failedPoints,
    ...(job.skipped.count > 0 && { skipped: skippedPoints(job) }),
    uncertain: job.uncertainPoints,
    reexecuted: job.reexecutedPoints,
  };
  // The report leaves the cluster, and a doubt may quote an error with a password.
  const doubts = job.doubts.map(({ kind, text }) => ({ kind, text: withoutPasswords(text) }));
  const facts = { ...endFactsOf(job), state };
  const warnings = uncountedFlawTexts(facts);
  return {
    job: id,
    name,
    start,
    end,
    run,
    state,
    // Only a run without success can be followed by another one.
    succeeded: run === job.run && hasSucceeded(facts),
    progress,
    ...(run === job.run && earlyEndOf(job)),
    ...(doubts.length > 0 && { doubts }),
    ...(warnings.length > 0 && { warnings }),
  };
}

export function masterCall(kind: MasterCall['kind'], job: JobView, report = reportOf(job)): MasterCall {
  const { job: _, ...call } = masterJob(job.spec);
  return { kind, ...call, report };
}
