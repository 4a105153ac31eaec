/**
 * The merges that are due: of the chunks of streams, of the outputs of jobs, and of the changelogs and results of
 * partitions.
 */

import type { RecordBatch } from 'apache-arrow';
import { must } from '../../base/assert.ts';
import type { Handle } from '../../base/tables/handle.ts';
import type { LogIndex, Range } from '../../base/types.ts';
import { hasMovingWindow } from '../../leader/dispatch/first-claim.ts';
import type { Change } from '../../state/commands/table.ts';
import {
  hasCrowdedOutputs,
  JOIN_OUTPUTS_MIN,
  mergeOf,
  mergesOutputs,
  nextFragments,
  nextOutputMerge,
} from '../../state/job/output-merge-plan.ts';
import type { LogChunk } from '../../state/model/partition-types.ts';
import { FOR_OUTPUTS, hasCause } from '../../state/model/reasons.ts';
import type { Slice, StreamView } from '../../state/model/stream-types.ts';
import type { JobView, StateView } from '../../state/model/views.ts';
import { nextLogMerge } from '../../state/partitions/log-merge-plan.ts';
import { WITH_KEY_LISTS } from '../../state/streams/column-rules.ts';
import { nextMerge } from '../../state/streams/merge-plan.ts';
import { slicesOf } from '../../state/streams/slices.ts';
import type { BatchSource } from '../arrow/sources.ts';
import { openWithRetry } from './blob-retry.ts';
import { mergedOutputs } from './merged-outputs.ts';
import type { Pack, PackSchedulerOptions } from './pack-scheduler.ts';
import type { BlobSource } from './replicated-blob-store.ts';
import { arrowFileOf } from './stored-table.ts';
import { batchesOf } from './task-blobs.ts';

export interface Merge {
  /** The rows of the new blob. */
  readonly rows: (blobStore: BlobSource, signal: AbortSignal) => BatchSource;
  /** If true, small batches are not joined. */
  readonly keepsBatches?: boolean;
  /** For an output, this tells which points emitted the rows, once they were read. */
  readonly origins?: () => string;
  /** Present if a Master may collect the new blob, and should get the batches that it would have got before. */
  readonly emittedCounts?: () => string | null;
  /** Returns the entry that replaces the chunks by the new blob. */
  readonly change: (stored: { readonly handle: Handle; readonly stamp: LogIndex }) => Change;
  /** Returns the entry that reports a permanent error. Present only if a job waits for this merge. */
  readonly failure?: (error: string) => Change;
}

/** The next merge of each list of chunks that has one. */
export function* dueMerges(table: StateView, uncollected?: PackSchedulerOptions['uncollected']): Generator<Merge> {
  for (const stream of table.streams()) yield* mergeOfStream(table, stream);
  const joinsFrom = hasCrowdedOutputs(table) ? 0 : JOIN_OUTPUTS_MIN;
  for (const job of table.jobs()) {
    if (job.spec.partitions !== undefined) yield* mergesOfPartitions(job);
    // Check the count first: up to 100,000 open jobs are scanned in one turn, and most have no outputs.
    else if (job.outputs.length > 1 && mergesOutputs(job)) yield* mergeOfOutputs(job, joinsFrom, uncollected?.(job));
  }
}

export function mergeOfPack({ job, outputs }: Pack): Merge {
  const { rows, packOrigins, emittedCounts } = mergedOutputs(outputs, job);
  return {
    rows: (blobStore, signal) => asResult(rows(blobStore, signal)),
    // A client resumes a download only if the next response begins with the same bytes.
    keepsBatches: true,
    origins: packOrigins,
    ...(job.spec.collects && { emittedCounts }),
    change: (stored) => ({ kind: 'merge-outputs', job: job.spec.id, ...mergeOf(outputs), ...stored, isPack: true }),
  };
}

function* mergeOfStream(table: StateView, { name, id, chunks, jobs }: StreamView): Generator<Merge> {
  const range = nextMerge(
    chunks,
    0,
    [...jobs].flatMap((job) => table.job(job)?.tasks ?? []),
  );
  if (range === null) return;
  const slices = slicesOf(chunks, range);
  yield {
    rows: (blobStore, signal) => rowsOfSlices(blobStore, slices, signal),
    change: ({ handle, stamp }) => {
      const merged = { ...handle, schema: slices[0]!.handle.schema };
      return { kind: 'merge-chunks', name, stream: id, ...range, handle: merged, stamp };
    },
  };
}

/** If one of the blobs lists the keys of its rows, all rows get that column. */
async function* rowsOfSlices(blobStore: BlobSource, slices: readonly Slice[], signal: AbortSignal): BatchSource {
  const [{ withColumnRules }, { hasExactColumn }] = await Promise.all([
    import('../changed-columns.ts'),
    import('../rows/exact-rows.ts'),
  ]);
  let listsKeys = false;
  for (const { handle } of slices) {
    listsKeys ||= hasExactColumn(
      (await arrowFileOf(await openWithRetry(blobStore, handle.hash, signal, handle.bytes))).schema,
    );
  }
  for (const { handle, offset, start, end } of slices) {
    const stored = batchesOf(blobStore, { handle, start: offset, end: offset + end - start }, signal);
    yield* withColumnRules(stored, listsKeys ? [WITH_KEY_LISTS] : []);
  }
}

function* mergeOfOutputs(job: JobView, joinsFrom: number, uncollected?: readonly Range[]): Generator<Merge> {
  const outputs =
    nextOutputMerge(job, { uncollected }) ??
    (job.outputCount >= joinsFrom && hasMovingWindow(job.spec) ? nextFragments(job) : null);
  if (outputs === null) return;
  const range = mergeOf(outputs);
  const { rows, origins, emittedCounts } = mergedOutputs(outputs, job);
  yield {
    rows: (blobStore, signal) => asResult(rows(blobStore, signal)),
    origins,
    ...(job.spec.collects && { emittedCounts }),
    change: (stored) => ({ kind: 'merge-outputs', job: job.spec.id, ...range, ...stored }),
    ...((range.late !== undefined || hasCause(job.reason, ...FOR_OUTPUTS)) && {
      failure: (error) => ({ kind: 'merge-failed', job: job.spec.id, error }),
    }),
  };
}

function* mergesOfPartitions({ spec, partitions }: JobView): Generator<Merge> {
  for (const log of ['changes', 'results'] as const) {
    const planned = partitions && nextLogMerge(partitions[log]);
    if (planned === null) continue;
    const { chunks, ...merge } = planned;
    yield {
      rows: (blobStore, signal) => asResult(rowsByPartition(blobStore, chunks, signal)),
      change: (stored) => ({ kind: 'merge-partitions', job: spec.id, log, ...merge, ...stored }),
    };
  }
}

/** A column that has no value in the merged blob must still fit any type. */
async function* asResult(batches: BatchSource): BatchSource {
  const { recordingValuedOf } = await import('../arrow/valued-columns.ts');
  yield* recordingValuedOf(batches);
}

/** Yields the rows in partition order. Each blob is read only once, so all rows are held in memory. */
async function* rowsByPartition(blobStore: BlobSource, chunks: readonly LogChunk[], signal: AbortSignal): BatchSource {
  const { commonColumns, withColumns } = await import('./common-columns.ts');
  const handles = chunks.map(({ handle }) => handle);
  const common = must(await commonColumns(blobStore, handles), 'a merge has chunks');
  const partitions: (RecordBatch[] | undefined)[] = [];
  for (const { handle, runs } of chunks) {
    let first = 0;
    for await (const stored of batchesOf(blobStore, { handle }, signal)) {
      const batch = withColumns(stored, common);
      for (const { partition, offset, start, end } of runs) {
        const from = Math.max(0, offset - first);
        const to = Math.min(batch.numRows, offset + end - start - first);
        if (from >= to) continue;
        partitions[partition] ??= [];
        partitions[partition].push(batch.slice(from, to));
      }
      first += batch.numRows;
    }
  }
  for (const batches of partitions) yield* batches?.splice(0) ?? [];
}
