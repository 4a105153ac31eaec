/**
 * Records the doubts that workers report about a job (state/model/doubts.ts).
 */
import type { JobId } from '../../base/types.ts';
import type { LeaderContext } from '../../protocol/interfaces/leader-context.ts';
import { type Doubt, hasDoubt } from '../../state/model/doubts.ts';
import type { StateView } from '../../state/model/views.ts';

interface RecorderContext extends LeaderContext<'stamp' | 'propose'> {
  readonly table: Pick<StateView, 'job'>;
}

/**
 * Proposes the doubt at once, so that it precedes the entry that may finish its job. Calls `settled` unless the
 * proposal has failed. While a voter is too old for doubts, only the job's log has them.
 */
export function recordDoubt(
  { table, stamp, propose }: RecorderContext,
  id: JobId,
  doubt: Doubt,
  settled: () => void,
): void {
  const job = table.job(id);
  if (job === undefined || hasDoubt(job.doubts, doubt.kind)) return settled();
  propose({ kind: 'doubt-job', at: stamp(), job: id, doubt }, (result) => {
    if (result.ok) settled();
  });
}
