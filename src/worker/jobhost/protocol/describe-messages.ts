/**
 * What a node asks of the process that describes job types.
 */
import type { Snapshot } from '../loader/snapshot.ts';

export interface DescribeOrder {
  /** Absolute paths. */
  readonly modules: readonly string[];
  /** How installed types are loaded. Absent for sent code. */
  readonly snapshot?: Snapshot | undefined;
}
