/**
 * The input and the output of the planner. All are plain JSON.
 */
import type { RangeJson } from '../protocol/api/jobs.ts';
import type { ComparisonJson } from '../protocol/api/reuse.ts';

export interface Facts<Job extends PreviousJob = PreviousJob> {
  readonly again: boolean;
  readonly amend: boolean;
  readonly reuse: boolean;
  /** The user has named the run. Its jobs were found by that name alone. */
  readonly isNamed: boolean;
  /** The answer for a row follows from that row alone, so that a job with another input may take it over. */
  readonly canReuse: boolean;
  /** The newest job of the command over the same rows. */
  readonly own: Job | null;
  /**
   * Jobs over the same rows with other fields, the most similar one first. Empty if the command has a job of its own.
   */
  readonly otherFields: readonly Job[];
  /**
   * Jobs of the command over other rows. The latest one is first. The command's own job is among them if its done rows
   * must be weighed against theirs.
   */
  readonly otherRows: readonly Job[];
  /** `--id` names the only job that the command may have. */
  readonly hasFixedId?: boolean;
  /** The command goes on from the end of its job, as `--catch-up` does, so that job is not over. */
  readonly goesOn?: boolean;
  /** The database of a backfill may have a job that the front end does not know. */
  readonly hasDatabase?: boolean;
  /** The command needs the rows of its latest job, which was cleaned up or deleted. */
  readonly isLatestRemoved?: boolean;
  /** Another process runs the command over other rows in this folder, so its job cannot be read. */
  readonly concurrent?: { readonly hasEffects: boolean; readonly holder?: string };
}

export interface PreviousJob {
  readonly id: string;
  /** ISO 8601. */
  readonly createdAt: string;
  /** A local job whose command has ended counts as paused. */
  readonly state: 'running' | 'paused' | 'failed' | 'done' | 'cancelled' | 'deleted';
  readonly done: number;
  readonly failed: number;
  readonly uncertain: number;
  /** The job has succeeded, and its command or script has delivered the result (unread-result.ts). */
  readonly isOver: boolean;
  /** The job is running, and another caller may be waiting for it, so it must not be paused. */
  readonly isBusy?: boolean;
  /** The rows of its named run that the job keeps although its input lacks them. */
  readonly absentRows?: number;
  readonly isAtLeastOnce: boolean;
  /** A row that runs twice is known to do harm. */
  readonly hasEffects: boolean;
  /** A later job has taken over the rows that this one had left. */
  readonly isHandedOver: boolean;
  /** How the command differs from the job, apart from its rows. */
  readonly changes: readonly Change[];
  /** The job is the last one of the command with an input of the same name. */
  readonly isLatest?: boolean;
  /** The command has had other rows since this job (set-aside.ts). */
  readonly isAside?: boolean;
  /** The job only shows which rows have run. No new job may take them over. */
  readonly isReadOnly?: boolean;
  /** Absent until the rows were compared, and null if they cannot be. */
  readonly comparison?: Comparison | null;
}

export interface Comparison extends ComparisonJson {
  /** The rows are equal only if their spelling is ignored, as after a spreadsheet has saved them. */
  readonly isLoose?: boolean;
}

export interface Change {
  readonly kind: ChangeKind;
  /** Names of the changed fields or files, for messages. Values are never included. */
  readonly names?: readonly string[];
  /** The rows that run again if the job is reused despite `newer-answers`. Absent if they cannot. */
  readonly rerunAt?: readonly RangeJson[];
}

export type ChangeKind =
  /** The command asks for another delivery. */
  | 'delivery'
  /** Fields that decide which rows there are, or which columns the result has. */
  | 'fixed-fields'
  /** Fields that decide what is done with a row, such as a URL or a command line. */
  | 'fields'
  /** A token, which may belong to another account. */
  | 'token'
  /** A token that replaces one which the service has refused. */
  | 'refused-token'
  /** The code that was sent with the job. */
  | 'code'
  /** The broadcast tables that the Master makes. A job keeps those with which it began. */
  | 'tables'
  /** The dataset that the Master's `plan` has named. A job keeps the rows with which it began. */
  | 'planned-input'
  /** Files that the function has read. */
  | 'opened-files'
  /** The script of a local program. */
  | 'script'
  /** Other files that all rows share: those that a command line names, and the input in a scratch folder. */
  | 'argument-files'
  /** Files that done rows name. */
  | 'row-files'
  /** Environment variables that the code names, or the settings of a client that it uses. */
  | 'variables'
  /** Files that done rows have written or name in their answers, and that are emptied, gone or overwritten. */
  | 'lost-files'
  /** An exported function of bash. */
  | 'shell-function'
  /** The command has `--files`, and the job has no digests of its files. */
  | 'file-digests'
  /** The job has rows from two versions of its code or its fields. */
  | 'mixed-versions'
  /** Later jobs, whose ids are the names, have done rows of this one again, with other answers (newer-answers.ts). */
  | 'newer-answers'
  /** The job has run a script for bash with dash (run/upgrade/misread-scripts.ts). */
  | 'shell'
  /** The pickles of objects that a Python function uses. Equal objects may have different pickles. */
  | 'objects';

export type Decision<Job extends PreviousJob = PreviousJob> =
  | { readonly action: 'compare'; readonly jobs: readonly Job[] }
  | { readonly action: 'refuse'; readonly reason: Refusal<Job> }
  | Keep<Job>
  | Reuse<Job>
  | StartOver<Job>;

/** The command prints the stored result of the job, or continues the job with its changes. */
export interface Keep<Job> {
  readonly action: 'print' | 'continue';
  readonly reason: { readonly kind: 'same-rows'; readonly job: Job };
  readonly repeated?: Repetition<Job> | undefined;
}

/** A new job starts with the rows that the previous one has done. */
export interface Reuse<Job> {
  readonly action: 'reuse';
  readonly reason: { readonly kind: 'repair' | 'requested' | 'named'; readonly job: Job };
  readonly repeated?: Repetition<Job> | undefined;
}

/** A new job runs all rows. */
export interface StartOver<Job> {
  readonly action: 'start-over';
  readonly reason:
    | { readonly kind: 'first-run' | 'again' | 'concurrent' | 'no-shared-rows' }
    | { readonly kind: 'over' | 'other-rows'; readonly job: Job }
    | Changed<Job>;
  readonly repeated?: Repetition<Job> | undefined;
}

export type Refusal<Job> =
  | { readonly kind: 'concurrent' | 'removed' | 'nothing-to-amend' }
  | { readonly kind: 'over' | 'cancelled' | 'deleted' | 'running' | 'respelled' | 'not-reusable'; readonly job: Job }
  | ({ readonly kind: 'repeats-effects'; readonly reused: Job | undefined } & Repetition<Job>)
  | ({ readonly kind: 'unfinished' } & Repetition<Job>)
  | Changed<Job>;

export interface Changed<Job> {
  readonly kind: 'changed';
  readonly job: Job;
  readonly change: Change;
}

/** The number of the command's rows that a previous job has already done, or has left uncertain. */
export interface Repetition<Job> {
  readonly job: Job;
  readonly rows: number;
}
