/**
 * An acknowledgement records that an operator has seen the problems of a job. They are no longer reported as findings
 * (protocol/api/findings.ts) until something else goes wrong.
 */

/** A job has at most four kinds of problems: its state, failed points, failed partitions and an undelivered notice. */
export const TROUBLES_MAX = 4;

export interface Acknowledgement {
  readonly at: number;
  /** Hashes of the acknowledged problems. The texts are not stored, because they could quote a secret. */
  readonly troubles: readonly number[];
}
