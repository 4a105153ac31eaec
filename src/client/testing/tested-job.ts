/**
 * The job of a test. It passes the same checks as a submit.
 */

import type { RecordBatch, Table } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import type { Json, Point, Range } from '../../base/types.ts';
import { checkJob, specForType } from '../../http/jobs/submit-check.ts';
import { parseJob, parseRange } from '../../http/request/request-schema.ts';
import type { Description } from '../../jobtype/exported-type.ts';
import { withoutEffects } from '../../leader/dry-run.ts';
import { EDITION } from '../../state/model/edition.ts';
import type { Checkpoints, Delivery } from '../../state/model/job-types.ts';
import { rangeWithin } from '../../state/model/planned-range.ts';
import { UNPLANNED } from '../../state/model/spec-changes.ts';
import { DEFAULT_NAMESPACE } from '../../state/namespaces/namespace.ts';
import { typeInfo } from '../../worker/jobhost/node/type-loader.ts';
import type { WorkOrder } from '../../worker/jobhost/thread/task/task-state.ts';
import { checkExact } from '../submit/exact-metadata.ts';
import { copyOfColumns } from '../table-like.ts';
import type { TestedSecrets } from './tested-secrets.ts';

/** A row as a plain object: `{ email: 'a@example.com' }`. */
export type Row = Readonly<Record<string, unknown>>;

/** What a submit says of a job, and the rows of its input. */
export interface TestedJob {
  /** First point; 0 by default. */
  readonly start?: Point;
  /** The job ends before this point. By default after the last row of the input. */
  readonly end?: Point;
  readonly metadata?: { readonly [key: string]: Json };
  readonly options?: {
    /** Default: that of the job type, or 100. */
    readonly commitEvery?: number;
    /** Default: `at-least-once`, or the first delivery of the job type if it does not offer that. */
    readonly delivery?: Delivery;
    /** Only for job types with `static dryRun = true`. Default: false. */
    readonly dryRun?: boolean;
    /** Only for pipelines. Default: the policy of the class. */
    readonly checkpoints?: Checkpoints | null;
  };
  /** The dataset that the job would read: row p belongs to point p. */
  readonly input?: Table | readonly Row[];
  /** The rows that `plan` and `broadcastTables` of the Master name, such as `prices` or `ID.result`. */
  readonly datasets?: Readonly<Record<string, Table | readonly Row[]>>;
  /** What `secret(name)` returns, by name. */
  readonly secrets?: TestedSecrets;
}

export type OrderOptions = WorkOrder['options'];

/** The name of the job type, and of its input, in errors. */
export const TESTED = 'tested';

/** A test runs its job as a new one. */
export const NEW_JOB = { edition: EDITION } as const;

interface TestedOptions {
  /** The options that the job's tasks get. */
  readonly options: OrderOptions;
  /** The submitted delivery, which a dry run does not use. */
  readonly delivery: Delivery;
}

/** @throws PolarisError BAD_METADATA, METADATA_TOO_LARGE, BAD_OPTION as a submit */
export async function checkedOptions(
  description: Description,
  { metadata, options }: TestedJob,
): Promise<TestedOptions> {
  checkExact({ metadata });
  // A request is JSON, in which undefined fields are absent.
  const body: unknown = JSON.parse(JSON.stringify({ name: TESTED, metadata, options }));
  const type = typeInfo(description, { name: TESTED, hash: '' });
  const known = { type, onRunners: null, before: undefined };
  const typed = await specForType({ refusalBefore: () => null }, checkJob(parseJob(body, 'the job')), known);
  const spec = { ...typed, ...UNPLANNED, id: TESTED, namespace: DEFAULT_NAMESPACE };
  const admitted = spec.options.dryRun ? withoutEffects(spec, [type]) : spec;
  const { commitEvery, delivery, dryRun, checkpoints } = admitted.options;
  return { options: { commitEvery, delivery, dryRun, checkpoints }, delivery: typed.options.delivery };
}

/**
 * @param rows the input's row count, or null without an input
 * @throws PolarisError BAD_RANGE
 */
export function rangeOf({ start = 0, end }: Pick<TestedJob, 'start' | 'end'>, rows: number | null): Range {
  if (rows !== null) return rangeWithin({ name: TESTED, rows }, parseRange(start, end ?? rows));
  if (end !== undefined) return parseRange(start, end);
  throw new PolarisError('BAD_RANGE', 'the job has no points: name its end, or an input');
}

/** The input as a table; null without one. */
export async function tableOf(input: TestedJob['input']): Promise<Table | null> {
  if (input === undefined) return null;
  if (!isRows(input)) return input;
  if (input.length === 0) throw new PolarisError('BAD_DATA', 'the input has no row');
  const columns = copyOfColumns(input);
  return (await import('../given-keys.ts')).tableWithKeys(columns);
}

function isRows(input: Table | readonly Row[]): input is readonly Row[] {
  return Array.isArray(input);
}

export function rowsIn(batches: readonly RecordBatch[]): Row[] {
  return batches.flatMap((batch) => batch.toArray().map((row) => ({ ...row.toJSON() })));
}

/** Converts batches to rows. Rows that were emitted as plain objects get their lists and dates back. */
export async function emittedRows(batches: readonly RecordBatch[]): Promise<Row[]> {
  if (batches.length === 0) return [];
  const { isInferred, objectsOf } = await import('../../data/rows/row-batches.ts');
  const { withMixedLists } = await import('../../data/rows/shown-columns.ts');
  const { hasOriginals, originalRows } = await import('../../data/rows/original-rows.ts');
  return batches.flatMap((batch) => {
    if (hasOriginals(batch)) return originalRows(batch) as Row[];
    return isInferred(batch.schema) ? objectsOf(withMixedLists(batch)) : rowsIn([batch]);
  });
}
