/**
 * What clients and nodes agree on about the reuse of rows.
 */
import type { Json } from '../../base/types.ts';
import { partOf } from './job-fields.ts';
import type { JobJson, RangeJson } from './jobs.ts';

/** Timeout of a comparison, which reads both inputs and copies the answers at about a million rows per second. */
export const REUSE_WAIT_MS = 3_600_000;

/** The answer of `POST /v1/jobs/:id/compare-tables`. */
export interface TableComparisonJson {
  /** Names of the broadcast tables that have other content now, or were added or removed. */
  readonly changed: readonly string[];
}

/** The body of `POST /v1/jobs/:id/compare`. */
export interface CompareRequest {
  /** Name of a dataset. */
  readonly input: string;
  /**
   * Name of a dataset with one text for each row of the input, which stands for the content of the files that the row
   * names.
   */
  readonly files?: string;
  /**
   * If true, rows count as equal even if they differ in the spelling of numbers and dates, or in columns and files that
   * only one side has.
   */
  readonly loose?: boolean;
  /** Ascending ranges of positions in the dataset. The response then has `answersDigest`. */
  readonly answersAt?: readonly RangeJson[];
}

/** How the rows of a dataset differ from the input of a job. */
export interface ComparisonJson {
  readonly rows: number;
  /** Rows that equal one that the job has done. */
  readonly done: number;
  /** The positions of the `done` rows. Absent if that takes more than 10,000 ranges. */
  readonly doneRanges?: readonly RangeJson[];
  /** Rows that equal one that the job has begun and not done, so that it may have taken effect. */
  readonly begun: number;
  /** The positions of the `begun` rows, if the job has uncertain ones and this takes at most 10,000 ranges. */
  readonly begunRanges?: readonly RangeJson[];
  /** Whether the dataset differs only in rows that the job has left, so that it continues the job. */
  readonly isRepair: boolean;
  /**
   * The columns that the code of the job got as text, and that have another type in this input. Absent if there are
   * none.
   */
  readonly formerTexts?: readonly string[];
  /** Digest of the job's answers for the rows of `answersAt`. Two jobs with equal answers have the same one. */
  readonly answersDigest?: string;
}

/** Whether a job has rows that are open, failed or uncertain, so that a repair continues it. A cancel gives them up. */
export function isUnfinished({ state, progress, continuedBy }: JobJson): boolean {
  if (state === 'cancelled') return continuedBy !== undefined;
  return state !== 'done' || progress.uncertain > 0;
}

/** Whether more rows of a job may be done at any moment. */
export function isActive({ state, progress }: JobJson): boolean {
  return state === 'pending' || state === 'running' || progress.leased > 0;
}

/** Whether a job is unfinished, and no later one has taken over its rows. */
export function isContinuable(job: JobJson): boolean {
  return isUnfinished(job) && job.continuedBy === undefined;
}

interface Calling {
  readonly name: string;
  readonly metadata?: Json | undefined;
  readonly options?: { readonly delivery?: unknown } | undefined;
}

/** Whether a job is known to do harm if its rows run twice. */
export function hasEffects({ name, metadata, options }: Calling): boolean {
  if (name === 'sql') return partOf(metadata, ['statement']) !== undefined || sendsChanges(partOf(metadata, ['http']));
  return (options?.delivery ?? 'at-least-once') !== 'at-least-once' || (name === 'http' && sendsChanges(metadata));
}

function sendsChanges(http: Json | undefined): boolean {
  const method = partOf(http, ['method']) ?? (partOf(http, ['body']) === undefined ? 'GET' : 'POST');
  return method !== 'GET' && method !== 'HEAD';
}
