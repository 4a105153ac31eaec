/**
 * What the last line of a backfill says about the rows that were added after its start. They are not part of the job.
 */

import { plannedOf } from '../../protocol/api/backfill-run.ts';
import type { JobJson, VerifyJson } from '../../protocol/api/jobs.ts';
import { newRowsTexts } from '../../protocol/api/sink-text.ts';
import { traitsOfName } from '../../state/model/job-traits.ts';

export function backfillNotes(job: JobJson, { sink }: VerifyJson): readonly string[] {
  if (!traitsOfName(job.name).isBackfill) return [];
  const canCatchUp = Boolean(sink?.details?.beyond?.rows) && plannedOf(job).warning === undefined;
  return [...newRowsTexts(sink), ...(canCatchUp ? ['--catch-up goes on with them'] : [])];
}
