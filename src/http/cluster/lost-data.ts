/**
 * Names the datasets, streams, schedules and jobs that refer to lost blobs.
 */
import type { LostData } from '../../protocol/api/cluster.ts';
import { ownersOf } from '../../state/blob-owners.ts';
import type { StateView } from '../../state/model/views.ts';

/** After a restore without data, thousands of jobs may be affected. The search stops after this many. */
const LISTED_MAX = 20;

export function lostDataOf(table: StateView): readonly LostData[] {
  const listed: LostData[] = [];
  for (const lost of ownersOf(table, table.lostBlobs)) {
    listed.push(lost);
    if (listed.length === LISTED_MAX) break;
  }
  return listed;
}
