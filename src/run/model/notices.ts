/**
 * Notice: what the engine of a run reports while it works. A notice carries data, and the front end words it.
 *
 * Its strings may contain passwords and control characters, so a front end must mask them before it shows them.
 */

import type { ErrorCode } from '../../base/errors.ts';
import type { CodeReport } from '../../client/code/code-source.ts';
import type { Facts, Reuse, StartOver } from '../../client/rerun/facts.ts';
import type { Archive } from '../../jobtype/code/archive.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import type { RunJob } from './previous.ts';
import type { SourceChanges } from './sources.ts';
import type { Submission } from './submission.ts';

export type Notice =
  | JobNotice
  | FileNotice
  | BackfillNotice
  | FolderNotice
  | { readonly kind: 'machine'; readonly event: MachineNotice };

/** The start, the changes and the end of a job. */
export type JobNotice =
  | { readonly kind: 'warning'; readonly text: string }
  | { readonly kind: 'started'; readonly job: JobJson; readonly page: string; readonly isAgain: boolean }
  | { readonly kind: 'continued'; readonly job: JobJson; readonly page: string; readonly retried: number }
  | {
      readonly kind: 'new-job';
      readonly decision: Reuse<RunJob> | StartOver<RunJob>;
      readonly facts: Facts<RunJob>;
      readonly request: Submission;
    }
  | { readonly kind: 'not-compared'; readonly job: JobJson; readonly detail: string }
  | { readonly kind: 'rows-of-other-fields'; readonly jobId: string; readonly fields: readonly string[] }
  | { readonly kind: 'types-kept'; readonly columns: readonly string[] }
  | { readonly kind: 'shell-function-changed'; readonly jobId: string }
  | { readonly kind: 'former-body' }
  | { readonly kind: 'former-numbering' }
  | { readonly kind: 'previous-job-cancelled'; readonly job: JobJson }
  | { readonly kind: 'code-accepted'; readonly manifest: Archive['manifest']; readonly report: CodeReport }
  | { readonly kind: 'settings-kept'; readonly settings: object }
  | { readonly kind: 'parallel-kept'; readonly parallel: number }
  | { readonly kind: 'check-unused'; readonly field: string }
  | { readonly kind: 'fields-kept'; readonly fields: readonly string[] }
  | { readonly kind: 'fields-changed'; readonly jobId: string; readonly fields: readonly string[] }
  | {
      readonly kind: 'fields-refused';
      readonly jobId: string;
      readonly fields: readonly string[];
      readonly detail: string;
    }
  | { readonly kind: 'pause-failed'; readonly code: ErrorCode }
  | { readonly kind: 'completion-undelivered'; readonly error: string | null }
  | {
      readonly kind: 'many-processes' | 'many-threads';
      readonly parallel: string;
      readonly slots: number;
      readonly cores: number;
    };

/** Changes of the files from which the rows of a job came. */
export type FileNotice =
  | {
      readonly kind: 'opened-files-changed';
      readonly job: JobJson;
      readonly paths: readonly string[];
      readonly moment: 'continued' | 'ended' | 'stored';
    }
  | {
      readonly kind: 'sources-changed';
      readonly changes: SourceChanges;
      readonly hasEffects: boolean;
      readonly canReuse: boolean;
    }
  | { readonly kind: 'row-files-changed'; readonly paths: readonly string[] }
  | { readonly kind: 'program-edited' };

/** What the database of a backfill knows, and the outcome of catching up. */
export type BackfillNotice =
  | { readonly kind: 'database-unchecked' }
  | { readonly kind: 'database-moved'; readonly jobId: string }
  | { readonly kind: 'other-database'; readonly jobId: string }
  | { readonly kind: 'takeover-amended'; readonly jobId: string }
  | { readonly kind: 'takeover-unfinished'; readonly jobId: string }
  | { readonly kind: 'takeover-done'; readonly jobId: string; readonly doneAt: string | null }
  | { readonly kind: 'catch-up-exhausted'; readonly rounds: number }
  | { readonly kind: 'catch-up-unfinished'; readonly isAgain: boolean }
  | { readonly kind: 'rows-missed'; readonly count: number }
  | { readonly kind: 'rows-possibly-missed'; readonly isLarge: boolean };

/** The runs of the folder, and whether they or the cluster have answered a request. */
export type FolderNotice =
  | { readonly kind: 'previous-run-unreadable'; readonly run: string; readonly code: ErrorCode }
  | { readonly kind: 'similar-run-unreadable'; readonly run: string; readonly code: ErrorCode }
  | { readonly kind: 'run-left-out'; readonly run: string; readonly detail: string }
  | { readonly kind: 'waiting-for-run'; readonly pid: number | null }
  | { readonly kind: 'waiting-for-expiry'; readonly owner: string; readonly waitMs: number }
  | { readonly kind: 'many-unfinished-runs'; readonly count: number }
  | { readonly kind: 'clean-up-failed'; readonly error: string }
  | { readonly kind: 'job-not-in-folder'; readonly given: string; readonly url: string }
  | { readonly kind: 'job-in-folder'; readonly jobId: string; readonly url: string }
  | { readonly kind: 'job-not-running'; readonly jobId: string }
  | { readonly kind: 'check-cancelled' }
  | { readonly kind: 'list-with-cluster'; readonly url: string }
  | { readonly kind: 'list-without-cluster'; readonly url: string; readonly error: string };

/** The other machines that work on a local run. */
export type MachineNotice =
  | { readonly kind: 'machine-failed'; readonly machine: string; readonly cause: string; readonly isFinal: boolean }
  | { readonly kind: 'comparing-files'; readonly machine: string }
  | { readonly kind: 'banner-skipped'; readonly machine: string; readonly banner: string }
  | { readonly kind: 'files-differ'; readonly machine: string; readonly difference: string }
  | { readonly kind: 'own-machine-unfit'; readonly cause: string }
  | { readonly kind: 'outputs-not-copied'; readonly machines: readonly string[] };
