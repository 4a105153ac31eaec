/**
 * One call of a Master's `collect`, in a job host or in a test.
 */
import type { RecordBatch } from 'apache-arrow';
import { PARTIAL_COLUMN } from '../../../data/groups/partial-column.ts';
import { withObjects } from '../../../data/rows/json-objects.ts';
import { originalRows, withoutOriginals } from '../../../data/rows/original-rows.ts';
import { groupingBehind } from '../../../jobtype/grouping.ts';
import type { CollectedTask } from '../../../jobtype/master.ts';
import { refusingArrowMembers, withArrowAdvice } from '../../../jobtype/views/arrow-members.ts';
import { prepareViews } from '../../../jobtype/views/arrow-views.ts';
import type { CalledMaster } from './called-master.ts';

const NEEDS_FINISH =
  'the Master has called endJob(), and has no finish(), so its hits would be lost: keep them in collect(), and return them from finish()';
const NEEDS_GROUP_BY =
  'tasks have combined their rows for groupBy(), but the Master has a collect() of its own: give all nodes the code of these tasks, or start a new job';

/**
 * Returns true if the Master has called `endJob`.
 * @param endRefusal the error of `endJob`, if this job cannot end early
 */
export async function collectBatch(
  { master, isPlain }: CalledMaster,
  batch: RecordBatch,
  task: Omit<CollectedTask, 'endJob'>,
  endRefusal: string | null = null,
): Promise<boolean> {
  let isCollecting = true;
  let hasEndedJob = false;
  const endJob = (): void => {
    if (endRefusal !== null) throw new Error(endRefusal);
    // A later call would belong to no batch, so a new instance could not repeat it.
    if (!isCollecting) throw new Error('endJob() must be called before its collect() returns');
    hasEndedJob = true;
  };
  const rows = collectedFrom({ master, isPlain }, batch);
  try {
    await master.collect?.(rows, { ...task, endJob });
  } catch (thrown) {
    throw isPlain ? withArrowAdvice(thrown) : thrown;
  }
  isCollecting = false;
  if (hasEndedJob && master.finish === undefined && master.onComplete === undefined) throw new Error(NEEDS_FINISH);
  return hasEndedJob;
}

function collectedFrom({ master, isPlain }: CalledMaster, batch: RecordBatch): unknown {
  if (groupingBehind(master, 'collect') !== undefined) return batch;
  if (batch.schema.fields.some(({ name }) => name === PARTIAL_COLUMN)) throw new Error(NEEDS_GROUP_BY);
  return isPlain ? refusingArrowMembers(originalRows(batch)) : viewOf(batch);
}

/** Returns a stored batch as a Master with Arrow's views gets it. */
export function viewOf(batch: RecordBatch): RecordBatch {
  prepareViews(batch);
  return withObjects(withoutOriginals(batch));
}
