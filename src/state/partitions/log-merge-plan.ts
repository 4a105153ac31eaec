/**
 * Chooses which chunks of a partition log to merge. As in a stream, neighbours of similar size are merged. A single
 * chunk is also rewritten if most of its rows were dropped, because one quiet partition would otherwise keep the whole
 * blob alive.
 */
import { MIB } from '../../base/units.ts';
import type { LogChunk, LogMerge, PartitionLogView } from '../model/partition-types.ts';
import { MERGED_BYTES_MAX, neighboursToMerge } from '../streams/merge-plan.ts';
import { fullnessOf, joinedRuns } from './partition-log.ts';

/** A chunk is written again when that frees this much, and at least half of its blob. */
const FREED_BYTES_MIN = 1 * MIB;
/** Once a log has used this share of its limits, it merges any two neighbours that fit into one chunk. */
const CROWDED = 0.5;

export interface PlannedMerge extends LogMerge {
  readonly chunks: readonly LogChunk[];
}

/** Returns the next merge, or null if there is nothing to merge. */
export function nextLogMerge(log: PartitionLogView): PlannedMerge | null {
  const sizes = log.chunks.map(liveBytesOf);
  const sparse = log.chunks.findIndex(({ handle }, at) => {
    return handle.bytes - sizes[at]! >= Math.max(FREED_BYTES_MIN, handle.bytes / 2);
  });
  const pair = sizes.findIndex((bytes, at) => bytes + (sizes[at + 1] ?? MERGED_BYTES_MAX) <= MERGED_BYTES_MAX);
  let places = neighboursToMerge(sizes);
  if (sparse >= 0) places ??= { start: sparse, end: sparse + 1 };
  if (pair >= 0 && fullnessOf(log) > CROWDED) places ??= { start: pair, end: pair + 2 };
  if (places === null) return null;
  const chunks = log.chunks.slice(places.start, places.end);
  return { first: chunks[0]!.id, last: chunks.at(-1)!.id, runs: joinedRuns(chunks), chunks };
}

function liveBytesOf({ handle, runs }: LogChunk): number {
  return Math.ceil((handle.bytes * runs.reduce((rows, { start, end }) => rows + end - start, 0)) / handle.rows);
}
