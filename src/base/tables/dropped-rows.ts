/**
 * The rows that a Master of `windows()` has left out of its result. The job's record keeps their counts for its proof.
 */

/** Counts of the emitted rows that the windows of a job have dropped. */
export interface DroppedRows {
  /** The rows that arrived after their window had closed. */
  readonly late: number;
  /** The rows without a valid event time. */
  readonly untimed: number;
  /** Present if the windows overlap. `late` then counts a row once for each window that lacks it. */
  readonly isPerWindow?: true | undefined;
}

/** The key of a Master's counts. It is a registered symbol, since job code may bundle its own copy of this module. */
export const DROPPED_ROWS = Symbol.for('polaris.droppedRows');

/** The key of a Master's flag that its job reads a stream. */
export const READS_STREAM = Symbol.for('polaris.readsStream');

/** Tells a new Master of `windows()` that its job reads a stream. Any other Master stays unchanged. */
export function markStreamReader(master: object): void {
  if (READS_STREAM in master) master[READS_STREAM] = true;
}

/** Whether rows without a time were dropped. Late rows do not count, since only `late` or a stream drops them. */
export function hasLostRows(dropped: DroppedRows | undefined): boolean {
  return dropped !== undefined && dropped.untimed > 0;
}

/** Returns undefined if the Master has dropped no row. */
export function droppedRowsOf(master: object): DroppedRows | undefined {
  const dropped = (master as { readonly [DROPPED_ROWS]?: DroppedRows })[DROPPED_ROWS];
  return dropped !== undefined && dropped.late + dropped.untimed > 0 ? dropped : undefined;
}
