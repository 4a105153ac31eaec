/**
 * GET /v1/jobs/:id/partitions, and the partitions of a job in other answers.
 */
import type { PartitionFailuresJson, PartitionSummaryJson, PartitionsJson } from '../../protocol/api/partitions.ts';
import type { PartitionsView } from '../../state/model/partition-types.ts';
import { pointsOf } from '../../state/model/selection.ts';
import { shownClipped } from '../../state/model/text.ts';
import type { JobView } from '../../state/model/views.ts';
import { smallestPosition } from '../../state/partitions/positions.ts';
import { findJob, JOB_ERRORS, parseGivenId } from '../request/find-job.ts';
import type { ReadContext } from '../request/state-reads.ts';
import { type Route, withoutMetadata } from '../route/route.ts';
import { readRoute } from '../route/state-routes.ts';

export const PARTITIONS_ROUTES: readonly Route<ReadContext>[] = [
  readRoute('GET /v1/jobs/:id/partitions', {
    id: 'listPartitions',
    summary: 'For each partition, returns its worker, its position, and how many keys and unprocessed rows it has',
    access: withoutMetadata('read'),
    params: { id: parseGivenId },
    answer: 'PartitionsJson',
    errors: JOB_ERRORS,
    look: (table, { params }) => partitionsJson(findJob(table, params.id)),
  }),
];

export function summaryJson({ list, skipped }: PartitionsView): PartitionSummaryJson {
  return {
    count: list.length,
    position: smallestPosition({ list }),
    keys: list.reduce((sum, { keys }) => sum + keys, 0),
    failed: list.filter(({ failure }) => failure !== null).length,
    skipped: skipped.length,
    skippedRows: skipped.reduce((sum, { rows }) => sum + rows, 0),
  };
}

function partitionsJson({ spec, end, partitions }: JobView): PartitionsJson {
  const points = pointsOf(spec);
  return {
    partitions: (partitions?.list ?? []).map(({ owner, position, keys, failure }, partition) => {
      return { partition, owner, position, lagRows: points.count(position, end), keys, failure };
    }),
  };
}

export function partitionFailuresJson(view: PartitionsView | null): PartitionFailuresJson {
  if (view === null) return {};
  const partitions = view.list.flatMap(({ failure, owner }, partition) =>
    failure === null ? [] : [{ partition, ...failure, worker: owner }],
  );
  return { partitions, skipped: view.skipped.map((rows) => ({ ...rows, error: shownClipped(rows.error) })) };
}
