/**
 * How fast jobs go, and when they end: as the leader measures it, and elsewhere as this node sees it in the log.
 */
import type { JobPace, NodeApi } from '../../protocol/interfaces/node-api.ts';
import { countPoints } from '../../state/model/selection.ts';
import type { JobView, StateView } from '../../state/model/views.ts';
import type { JobHistory } from '../live/history/job-history.ts';

export interface JobSpeed extends JobPace {
  readonly etaLowSeconds: number | null;
  readonly etaHighSeconds: number | null;
}

/** The present time by the clock that the log goes by, in ms. */
export function logTime(api: Pick<NodeApi, 'time'>, { clock }: StateView): number {
  return api.time() - clock.shiftMs;
}

/** For the jobs of one read. */
export function jobSpeeds(
  api: NodeApi,
  table: StateView,
  history: JobHistory | null,
): (job: JobView) => JobSpeed | null {
  const now = logTime(api, table);
  return (job) => {
    const pace = api.pace(job);
    const seen = history?.speed(job, now) ?? null;
    if (pace === null && seen === null) return null;
    const pointsPerSecond = pace?.pointsPerSecond ?? seen?.pointsPerSecond ?? 0;
    const left = countPoints(job).open;
    const etaSeconds = pace?.etaSeconds ?? (pointsPerSecond > 0 && left > 0 ? left / pointsPerSecond : null);
    // The history counts all points of the range.
    const hasBand = etaSeconds !== null && job.spec.points === undefined;
    return {
      ...pace,
      pointsPerSecond,
      etaSeconds,
      etaLowSeconds: hasBand ? Math.min(etaSeconds, seen?.etaLowSeconds ?? etaSeconds) : null,
      etaHighSeconds: hasBand ? Math.max(etaSeconds, seen?.etaHighSeconds ?? etaSeconds) : null,
    };
  };
}
