/**
 * How `cluster backup` and `cluster restore` name the jobs, datasets, streams and schedules whose blobs are missing.
 */
import { ERRORS } from '../../base/errors.ts';
import type { JobId } from '../../base/types.ts';
import type { LostData } from '../../protocol/api/cluster.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import type { JobPart } from '../../state/job/job-blobs.ts';
import type { JobState } from '../../state/model/job-types.ts';
import { DEFAULT_NAMESPACE } from '../../state/namespaces/namespace.ts';

export interface IncompleteJob {
  readonly id: JobId;
  readonly name: string;
  readonly namespace: string;
  /** The state that the job has in the backup. */
  readonly state: JobState;
  /** The parts of which at least one blob is missing. */
  readonly lacks: readonly JobPart[];
  /** What a restore has done to the job (state/lost-outputs.ts). */
  readonly effect: 'points-failed' | 'points-uncertain' | 'cancelled' | null;
}

/** The exit code of a backup or restore that has written all that it could, and lacks data. */
export const EXIT_LACKS_DATA = ERRORS.FAILED_RANGES.exit;

/** This many lines fit on a screen; `-o json` lists all. */
const LINES_SHOWN = 20;

export function renderIncompleteData(owners: readonly LostData[]): string {
  const lines = owners
    .slice(0, LINES_SHOWN)
    .map(({ kind, name, blobs }) => `The ${kind} ${plainText(name)} lacks ${blobs} of its blobs.\n`);
  const more = owners.length - LINES_SHOWN;
  return (
    lines.join('') +
    (more > 0 ? `More datasets, streams and schedules that lack blobs: ${more}. -o json lists all\n` : '')
  );
}

export function renderIncomplete(jobs: readonly IncompleteJob[]): string {
  const lines = jobs.slice(0, LINES_SHOWN).map((job) => {
    const { id, name, state, lacks } = job;
    return `Job ${id} (${plainText(name)}, ${state}) lacks blobs of its ${lacks.join(' and ')}.${adviceFor(job)}\n`;
  });
  const more = jobs.length - LINES_SHOWN;
  return lines.join('') + (more > 0 ? `More jobs that lack blobs: ${more}. -o json lists all\n` : '');
}

function adviceFor({ id, namespace, lacks, effect }: IncompleteJob): string {
  if (effect === 'cancelled') return ' It cannot repeat those points, and is cancelled.';
  if (effect === null) return '';
  const isFailed = effect === 'points-failed';
  const changed = ` The points of those outputs ${isFailed ? 'are now failed' : 'have run, and are now uncertain'}.`;
  if (lacks.length > 1) return changed;
  const place = namespace === DEFAULT_NAMESPACE ? '' : ` --namespace ${namespace}`;
  return `${changed} To run them again${isFailed ? '' : ', and the rest of the job'}: polaris job retry ${id}${isFailed ? '' : ' --uncertain'}${place}`;
}
