/**
 * Partitions as values: the keyed state of a job, split into a fixed number of shares with one owner each.
 *
 * Tasks emit rows as outputs. The owner of a partition applies its share of them in range order, and commits a step: the new
 * position, the changed keys and the result rows together. Both kinds of rows are in blobs, numbered per partition.
 */
import type { Handle, SchemaHash } from '../../base/handle.ts';
import type { LogIndex, NodeId, Point, Range } from '../../base/types.ts';

/** Characters of such a fingerprint. */
export const ROUTING_LENGTH = 128;
/** In a fingerprint, for a key that the function refuses. Each answer has as many characters. */
export const REFUSED_KEY = '--';

/** Keys that either function refuses do not count, so one that throws for some rows can be corrected. */
export function routesAlike(one: string, other: string): boolean {
  for (let at = 0; at < ROUTING_LENGTH; at += REFUSED_KEY.length) {
    const answers = [one, other].map((fingerprint) => fingerprint.slice(at, at + REFUSED_KEY.length));
    if (answers[0] !== answers[1] && !answers.includes(REFUSED_KEY)) return false;
  }
  return true;
}

/** Of one job. A step lists each partition of its owner, with some 20 bytes. */
export const PARTITIONS_MAX = 1_024;
/** Characters of an error in a step, which may have two for each partition. */
export const PARTITION_ERROR_MAX = 256;

/** Rows `[start, end)` of one partition, which are in the blob of their chunk from row `offset` on. */
export interface Run extends Range {
  readonly partition: number;
  readonly offset: number;
}

/** One blob with rows of several partitions. */
export interface LogChunk {
  /** Ascending within a log. A merged chunk has the id of the last one that it replaced. */
  readonly id: number;
  readonly handle: Handle;
  /** How long the cluster had run (`ClockView.elapsedMs`). */
  readonly addedAt: number;
  /** In partition order, at most one of each, and none empty. */
  readonly runs: readonly Run[];
}

/** Rows 0, 1, 2, … for each partition. The lists are never changed after they were returned. */
export interface PartitionLogView {
  /** Null before the first row. */
  readonly schema: SchemaHash | null;
  /** By partition: the rows that are left. */
  readonly rows: readonly Range[];
  /** In the order of their commits, which is the row order of each partition. */
  readonly chunks: readonly LogChunk[];
  readonly nextId: number;
}

/** The changelog of the keyed state, or the result. */
export type LogName = 'changes' | 'results';

/** `apply` threw for a row that the points `[start, end)` emitted; the range is empty if `finish` threw. */
export interface PartitionFailure extends Range {
  readonly error: string;
}

/** Rows that are left out of the state for good. */
export interface Skipped extends PartitionFailure {
  /** Null: the points failed in `work`, and emitted nothing. Otherwise only the rows for which `apply` threw are left out. */
  readonly partition: number | null;
  readonly rows: number;
}

/** The changelog has all keys again from row `below` on, for reads at `position` or later. */
export interface Compaction {
  readonly below: number;
  readonly position: Point;
}

export interface PartitionView {
  readonly owner: NodeId | null;
  /** Index of the entry that assigned it last. Steps with another epoch are refused. */
  readonly epoch: LogIndex;
  /** The outputs of all points below it are in the state. */
  readonly position: Point;
  /** `Step.id` of its last step; 0 before the first. */
  readonly lastStep: number;
  readonly keys: number;
  /** Waits until all partitions have reached its position, since the state is read at the smallest one. */
  readonly compaction: Compaction | null;
  /** It takes no step until the operator retries or skips. */
  readonly failure: PartitionFailure | null;
  /** Rows of points below it for which `apply` throws are skipped. */
  readonly skipsBelow: Point;
  /** The input has ended, and the rows of `finish` are committed. */
  readonly isFinished: boolean;
}

/** The partitions of a job. Nothing in it is changed after it was returned. */
export interface PartitionsView {
  readonly list: readonly PartitionView[];
  /** Columns `key`, `value` and `position` (data/keyed/changelog.ts). */
  readonly changes: PartitionLogView;
  readonly results: PartitionLogView;
  /** In the order in which they were skipped. In a full list, the last one stands for all later ones. */
  readonly skipped: readonly Skipped[];
  /** Rows skipped since the last start, resume, retry or skip by the operator. They count towards `tolerate`. */
  readonly newlySkipped: number;
}

/** What applying rows did to one partition. */
export interface PartitionOutcome {
  readonly partition: number;
  /** Its numbers of rows in the two blobs of the step. */
  readonly changes: number;
  readonly results: number;
  readonly keys: number;
  /** With this step, the changelog has all keys again from this row on; null if that is no news. */
  readonly compactedFrom: number | null;
  /** The partition stopped at the start of this range. */
  readonly failure: PartitionFailure | null;
  readonly skipped: Omit<Skipped, 'partition'> | null;
}

export interface StepPart extends PartitionOutcome {
  readonly epoch: LogIndex;
  readonly from: Point;
}

/** The rows of a step, partition after partition in the order of its parts. Null: none. */
export interface StepBlobs {
  readonly changes: Handle | null;
  readonly results: Handle | null;
  /** Lowest stamp of the copies of both. */
  readonly stamp: LogIndex;
}

/** What one owner applied since its last commit. */
export interface Step extends StepBlobs {
  /** Random. The owner learns by `PartitionView.lastStep` whether this step was committed, whichever leader tells it. */
  readonly id: number;
  readonly to: Point;
  /** It ran `finish` instead of applying rows. */
  readonly isLast: boolean;
  /** In partition order. */
  readonly parts: readonly StepPart[];
}

/** One blob in place of the chunks with the ids `first` to `last`. */
export interface LogMerge {
  readonly first: number;
  readonly last: number;
  readonly runs: readonly Run[];
}
