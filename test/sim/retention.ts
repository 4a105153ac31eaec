/**
 * Checks which finished job is evicted when a namespace has too many. namespace-client.ts checks the shares.
 *
 * Invariants: no limit exceeds what the version in effect can store · a job that can be retried is evicted only if no
 * other job can be evicted, or if the protected jobs are more than half.
 */
import type { JobId } from '../../src/base/types.ts';
import type { JobView } from '../../src/state/model/views.ts';
import { isNeeded } from '../../src/state/registries/job-retention.ts';
import { supports } from '../../src/state/upgrade/replay-rules.ts';
import type { Auditor } from './auditor.ts';
import { expectThat } from './violation.ts';

/** Commands that name the jobs which they evict. A submit does so for a named run. */
const NAMING = ['delete-job', 'shrink-state'];

export function checkRetention(auditor: Auditor): void {
  const finished = new Map<JobId, JobView>();
  auditor.onApplied(({ command, events }) => {
    const { table } = auditor;
    const hasRule = supports(table.protocol, 'manyFinishedJobs');
    expectThat(hasRule || table.limits.finishedJobs <= 10_000, () => 'an older voter cannot decode finishedJobs');
    const isNamed = NAMING.includes(command?.kind ?? '') || (command?.kind === 'submit-job' && command.spec.named);
    const evicted: JobView[] = [];
    for (const event of events) {
      if (event.kind !== 'job-state' && event.kind !== 'job-evicted') continue;
      const before = finished.get(event.job);
      if (event.kind === 'job-evicted' && before !== undefined) evicted.push(before);
      const job = table.job(event.job);
      if (job?.finishedAt == null) finished.delete(event.job);
      else finished.set(event.job, job);
    }
    if (!hasRule || isNamed) return;
    for (const { spec, state, firstFailed } of evicted) {
      if (state !== 'failed' || firstFailed === undefined || spec.continuedBy !== undefined) continue;
      const own = [...finished.values(), ...evicted].filter((job) => job.spec.namespace === spec.namespace);
      const needed = own.filter((job) => isNeeded(job, table.protocol)).length;
      const isLast = own.every((job) => evicted.includes(job) || isNeeded(job, table.protocol));
      expectThat(
        isLast || 2 * needed > own.length - evicted.length,
        () => `job ${spec.id} is evicted before its retry`,
      );
    }
  });
}
