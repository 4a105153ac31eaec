/**
 * The previous jobs of a command, and the labels by which a later command finds them and learns what their fields do
 * not say.
 */

import { hash } from 'node:crypto';
import { relative } from 'node:path';
import type { CodeIdentity } from '../../jobtype/code/fingerprint.ts';
import { LABEL_DIGITS } from '../../protocol/api/deletion-marks.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import type { Repetition } from '../../rerun/facts.ts';
import type { KnownJob } from '../../rerun/previous-job.ts';
import { LABEL_VALUE_LENGTH_MAX, type Labels } from '../../state/model/annotations.ts';

export { INPUT_LABEL } from '../../protocol/api/point-names.ts';

/** Label with the version of the script that a program has run, or SEVERAL_PROGRAMS if it was edited while it ran. */
export const PROGRAM_LABEL = 'polaris-program';
export const SEVERAL_PROGRAMS = 'several';
/** Label with the version of the exported bash functions with which a local job last ran. */
export const FUNCTIONS_LABEL = 'polaris-functions';
/** Label with a digest of the fields and the code that the user of a named run last accepted. */
export const COMMAND_LABEL = 'polaris-command';
/** Label with the `codeDigest` that `--amend` has accepted for a job that had no row left, and so has kept its code. */
export const ACCEPTED_CODE_LABEL = 'polaris-accepted-code';
/** Label of a job without a name that a name has adopted. It holds the digest of its rows, like `named.rows`. */
export const ADOPTED_ROWS_LABEL = 'polaris-adopted-rows';
/**
 * Label such as `19 by ID`: job ID had already done 19 of the rows that this job has run. It ends with ` aside` if
 * `--reuse` would not have left them out.
 */
export const DONE_BEFORE_LABEL = 'polaris-done-before';
/** Label with the id of the last job of the command, if this one has other rows and runs them all. */
export const FOLLOWS_LABEL = 'polaris-follows';
/** Marks a job whose reused rows may have run twice before it, which its own count of repeats leaves out. */
export const REPEATED_BEFORE_LABEL = 'polaris-repeated-before';
/** Names the fields, such as `command`, that had other values when an earlier job did rows that this one has kept. */
export const OTHER_FIELDS_LABEL = 'polaris-other-fields';
/** Names the columns that a repair has kept as text, although they no longer look like text. */
export const TEXT_COLUMNS_LABEL = 'polaris-text-columns';
/** Label that repeats the fingerprint label if the code versions of the inherited rows differ only in comments. */
export const SAME_SYNTAX_LABEL = 'polaris-same-syntax';

export interface StoredJob {
  readonly job: JobJson;
  /** The run of the folder that has the job; null on a cluster. */
  readonly run: string | null;
  /** Whether its input had the same name. */
  readonly isSameSource: boolean;
}

export interface StoredJobs {
  readonly jobs: readonly StoredJob[];
  /** A process that works on the same command with another input, in words. */
  readonly busy?: string | undefined;
  /** When the last run of the command that was cleaned up had ended, as ISO 8601. */
  readonly removedAt?: string | undefined;
  /** Like `removedAt`, for the at-most-once runs of the command over inputs of any name. */
  readonly atMostOnceRemovedAt?: string | undefined;
}

export interface RunJob extends KnownJob, Omit<StoredJob, 'job'> {
  /** The cluster has masked its fields for this access token, so that they cannot be amended. */
  readonly isMasked?: boolean;
}

/** Whether a new name may take the newest job of a run. The rows of a job that was handed over are in another run. */
export function mayBeAdopted({ state, continuedBy, deleted }: JobJson): boolean {
  return state !== 'cancelled' && continuedBy === undefined && deleted !== true;
}

/** Identifies code apart from its comments. */
export function codeDigest({ fingerprint, version }: CodeIdentity): string {
  return (fingerprint ?? version).slice(0, LABEL_DIGITS);
}

/** The value of INPUT_LABEL, which is the same for each spelling of a path. */
export function sourceName(given: string): string {
  const name = relative('.', given);
  const isFit = name.length <= LABEL_VALUE_LENGTH_MAX && name === plainText(name) && name === name.trim();
  return isFit ? name : hash('sha256', name);
}

export function doneBeforeLabel({ job, rows }: Repetition<RunJob>): Labels {
  return { [DONE_BEFORE_LABEL]: `${rows} by ${job.id}${isFoundByReuse(job) ? '' : ' aside'}` };
}

/** Whether `--reuse` would take over the rows of a job that was compared. */
export function isFoundByReuse({ isAside, isReadOnly, comparison, done }: RunJob): boolean {
  return !isReadOnly && (!isAside || comparison?.done === done);
}

export function doneBefore({ labels }: JobJson): { rows: number; job: string; isReusable: boolean } | null {
  const [, rows, job, aside] = /^(\d+) by (\S+)( aside)?$/.exec(labels[DONE_BEFORE_LABEL] ?? '') ?? [];
  return job === undefined ? null : { rows: Number(rows), job, isReusable: aside === undefined };
}
