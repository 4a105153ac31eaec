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
  /** Lists the epoch of each grant, or null for a grant that had no effect. */
  | { readonly kind: 'granted-many'; readonly epochs: readonly (Epoch | null)[] }
  /** Lists the outcome of each ending in the command. */
  | { readonly kind: 'ended-many'; readonly outcomes: readonly Outcome[] }
  /** The command had no effect, like a grant for a job that was paused in the meantime. */
  | { readonly kind: 'nothing' }
  | { readonly kind: 'ok' }
  /** Contains the dataset after the change, or its last value if it was dropped. */
  | { readonly kind: 'put' | 'pinned' | 'dropped'; readonly dataset: Dataset }
  | { readonly kind: 'taken'; readonly epoch: LogIndex }
  /** Lists the partitions for which the step was accepted. */
  | { readonly kind: 'stepped'; readonly partitions: readonly number[] }
  /** Lists the outcome of each append, group by group. */
  | { readonly kind: 'appended-many'; readonly groups: readonly (readonly AppendOutcome[])[] }
  /**
   * `stale` lists the epochs whose progress reports had no effect, usually because the lease has ended. Those that are
   * also in `refused` are still live, but must stop because their outputs cannot be stored.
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
        /** The approval came without an access token, or with the token that submitted the job. */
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
        /** The name is already used by a stream or a dataset, which share one name space. */
        | 'NAME_TAKEN'
        | 'STREAM_SEALED'
        | 'STREAM_FULL'
        | 'ROWS_DROPPED'
        | 'BAD_SEQUENCE'
        /** The command would exceed a fixed limit, such as WORKERS_MAX, SCHEDULES_MAX, DATASETS_MAX or TOKENS_MAX. */
        | 'OVERLOADED';
      readonly detail: string;
    };

export type AppendOutcome =
  /**
   * `start` is the number of the first appended row. It is null for a duplicate of an older append, since only a
   * producer's last append is remembered.
   */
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
