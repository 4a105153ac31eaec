/**
 * An operator has seen what is wrong with a job, so it is no finding until something else goes wrong (protocol/api/findings.ts).
 */

/** Its state, its failed points, its failed partitions and a notice that is not delivered. */
export const TROUBLES_MAX = 4;

export interface Acknowledgement {
  readonly at: number;
  /** Hashes of what was wrong. Only the leader knows some of it, and a text could quote a secret. */
  readonly troubles: readonly number[];
}
