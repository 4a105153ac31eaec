/**
 * Outcomes: the result of a command, for its proposer.
 */
import type { Epoch, Incarnation, JobId, LogIndex, Point } from '../../base/types.ts';
import type { Dataset } from './dataset-registry.ts';

export type Outcome =
  | { readonly kind: 'created'; readonly id: JobId }
  | { readonly kind: 'exists'; readonly id: JobId }
  | { readonly kind: 'joined'; readonly incarnation: Incarnation }
  | { readonly kind: 'granted'; readonly epoch: Epoch }
  /** For each of the grants; null for those without an effect. */
  | { readonly kind: 'granted-many'; readonly epochs: readonly (Epoch | null)[] }
  /** For each of the endings. */
  | { readonly kind: 'ended-many'; readonly outcomes: readonly Outcome[] }
  /** No effect, for example a grant of a job that was paused in the meantime. */
  | { readonly kind: 'nothing' }
  | { readonly kind: 'ok' }
  /** The changed dataset; a dropped one as it was before. */
  | { readonly kind: 'put' | 'pinned' | 'dropped'; readonly dataset: Dataset }
  | { readonly kind: 'taken'; readonly epoch: LogIndex }
  /** The partitions for which the step counts. */
  | { readonly kind: 'stepped'; readonly partitions: readonly number[] }
  /** For each append of each group. */
  | { readonly kind: 'appended-many'; readonly groups: readonly (readonly AppendOutcome[])[] }
  /**
   * For progress: `stale` are the epochs whose reports had no effect. Most leases have ended. Those in `refused` (absent: none)
   * are live, and their tasks must stop, because their outputs cannot be stored.
   */
  | { readonly kind: 'progressed'; readonly stale: readonly Epoch[]; readonly refused?: readonly Epoch[] }
  | {
      readonly kind: 'refused';
      readonly code:
        | 'SPEC_CONFLICT'
        | 'BAD_LABEL'
        | 'BAD_METADATA'
        | 'METADATA_TOO_LARGE'
        | 'JOB_NOT_FOUND'
        | 'WRONG_STATE'
        /** An approval without an access token, or with the one that submitted the job. */
        | 'FORBIDDEN'
        | 'TOO_MANY_JOBS'
        | 'STALE_EPOCH'
        /** No such schedule, dataset or token. */
        | 'NOT_FOUND'
        | 'DATASET_CONFLICT'
        | 'TOKEN_CONFLICT'
        | 'QUOTA_EXCEEDED'
        /** The blob of this entry may have been deleted since it was stored. */
        | 'BLOB_CONDEMNED'
        /** An output has another schema than earlier ones. */
        | 'SCHEMA_CONFLICT'
        | 'INSTANCE_MISMATCH'
        /** A dataset has the name of a stream, or a stream that of a dataset. */
        | 'NAME_TAKEN'
        | 'STREAM_SEALED'
        | 'STREAM_FULL'
        | 'ROWS_DROPPED'
        | 'BAD_SEQUENCE'
        /** A join beyond WORKERS_MAX, a schedule beyond SCHEDULES_MAX, a name beyond DATASETS_MAX, a token beyond TOKENS_MAX. */
        | 'OVERLOADED';
      readonly detail: string;
    };

export type AppendOutcome =
  /** `start` is the number of the first row; null for a repetition of an append before the last one of its producer. */
  | { readonly kind: 'appended'; readonly start: Point | null; readonly rows: number; readonly isRepeated: boolean }
  | Refusal;

export const OK: Outcome = { kind: 'ok' };
export const NOTHING: Outcome = { kind: 'nothing' };

export type Refusal = Extract<Outcome, { readonly kind: 'refused' }>;

export function refused(code: Refusal['code'], detail: string): Refusal {
  return { kind: 'refused', code, detail };
}

export function staleEpoch(epoch: Epoch): Refusal {
  return refused('STALE_EPOCH', `epoch ${epoch} has ended`);
}
