/**
 * Types for streams. A stream is a named table whose rows are numbered from 0, and which grows until it is sealed.
 *
 * The rows are in blobs. The log has their handles, and applying an append gives its rows their numbers, so two appends
 * never get the same ones, whichever nodes took them.
 */
import type { Handle, SchemaHash } from '../../base/tables/handle.ts';
import type { JobId, LogIndex, Point, Range } from '../../base/types.ts';

/** The `end` in the specification of a job over a stream. It leaves a point for every row that may ever arrive. */
export const OPEN_END: Point = Number.MAX_SAFE_INTEGER;

/** Rows that a client sent in one request. */
export interface Append {
  /** The name by which duplicate appends are detected. If it is null, a repeated append adds its rows again. */
  readonly producer: string | null;
  /** Numbers the appends of a producer, starting at 1. It is 0 without a producer. */
  readonly sequence: number;
  /** The number of rows. In the group's blob, they follow the rows of the previous append. */
  readonly rows: number;
}

/** Appends to one stream that one node stored as one blob. */
export interface AppendGroup {
  readonly stream: string;
  readonly handle: Handle;
  /** The lowest stamp of the copies of the blob (blob-references.ts). */
  readonly stamp: LogIndex;
  readonly appends: readonly Append[];
}

/** Rows `[start, end)` of a stream, which are in this blob from row `offset` on. */
export interface Slice extends Range {
  readonly handle: Handle;
  readonly offset: number;
}

/** Rows that were appended by one group. */
export interface Chunk extends Slice {
  /**
   * When the chunk was added. It is measured in the cluster's running time (`ClockView.elapsedMs`), so that a clock
   * correction cannot expire rows early.
   */
  readonly addedAt: number;
}

/**
 * Limits on the rows that a stream keeps, where null means no limit. Rows that an open job or a named reader needs are
 * always kept.
 */
export interface Retention {
  readonly maxAgeMs: number | null;
  /** The stored size above which old rows are dropped. At twice this size, appends are refused. */
  readonly maxBytes: number | null;
}

/** A client that commits how far it has read. */
export interface StreamReader {
  readonly name: string;
  /** The first row that the reader still needs. */
  readonly position: Point;
  /** When the reader last committed its position, in the cluster's running time (`ClockView.elapsedMs`). */
  readonly seenAt: number;
}

/** The types to which a column can be set. They are the types that can be parsed from text. */
export const COLUMN_TYPES = ['int64', 'float64', 'bool', 'utf8'] as const;
export type ColumnType = (typeof COLUMN_TYPES)[number];

/**
 * Maximum number of column changes per stream. Each task message lists them, which takes 20 KB with the longest names.
 */
export const COLUMN_CHANGES_MAX = 128;
export const COLUMN_NAME_BYTES_MAX = 128;

/** A column is added, or gets a wider type. */
export interface ColumnChange {
  readonly name: string;
  readonly type: ColumnType;
  readonly isNew: boolean;
}

/** Changes that turn the columns `from` into the columns `to`. */
export interface SchemaChange {
  readonly from: SchemaHash;
  readonly to: SchemaHash;
  readonly changes: readonly ColumnChange[];
}

export interface AppliedColumnChange extends ColumnChange {
  /** The end of the stream when the change was applied. */
  readonly row: Point;
  /** The schema before the log entry that made this change. */
  readonly from: SchemaHash;
}

/**
 * Tells a reader to convert a column to this type, whatever type the blob has. If the type is null, the column is
 * omitted.
 */
export interface ColumnRule {
  readonly name: string;
  readonly type: ColumnType | null;
}

export interface StreamView extends Retention {
  readonly name: string;
  /**
   * The index of the log entry that created the stream. It distinguishes streams that had the same name at different
   * times. It is not unique across names.
   */
  readonly id: LogIndex;
  /** The creation time, in epoch milliseconds. */
  readonly createdAt: number;
  /** The present columns, or null before the first append. This hash and those of the chunks ignore EXACT_COLUMN. */
  readonly schema: SchemaHash | null;
  /**
   * The column changes, oldest first. Blobs are never rewritten for a change; readers apply the changes to get the
   * current columns.
   */
  readonly columnChanges: readonly AppliedColumnChange[];
  /** The first row that has not been dropped. */
  readonly start: Point;
  /** The number of the next row. */
  readonly end: Point;
  readonly isSealed: boolean;
  /** The stored size of the remaining rows. */
  readonly bytes: number;
  /**
   * The chunks that hold the rows from `start` to `end`, in order. The last chunk is always kept, even if it is empty,
   * because its blob has the schema. This array is mutable, so copy what you need synchronously (`slicesOf`).
   */
  readonly chunks: readonly Chunk[];
  /** The named readers, sorted by name. */
  readonly readers: readonly StreamReader[];
  /** The open jobs that process the stream. */
  readonly jobs: Iterable<JobId>;
  /** The job or reader that needs the earliest row, or null if there is none. */
  readonly neededBy: Need | null;
  /**
   * Returns the row below which the retention limits allow dropping chunks, or null if no chunk can be dropped now.
   * @param elapsedMs the cluster's running time
   */
  excess(elapsedMs: number): Point | null;
}

export interface Need {
  readonly what: 'job' | 'reader';
  /** Id of the job, or name of the reader. */
  readonly name: string;
  readonly from: Point;
}
