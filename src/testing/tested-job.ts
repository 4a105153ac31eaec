/**
 * The job of a test. It is validated like a submit, so that a test cannot pass with metadata or a delivery that every node refuses.
 */
import type { RecordBatch, Table } from 'apache-arrow';
import { PolarisError } from '../base/errors.ts';
import { COMMIT_EVERY_MAX } from '../base/limits.ts';
import type { JobId, Json, Point, Range } from '../base/types.ts';
import { schemaViolation } from '../http/jobs/metadata-check.ts';
import type { WorkOrder } from '../jobhost/thread/running-task.ts';
import type { Description } from '../jobtype/exported-type.ts';
import type { Checkpoints, Delivery } from '../state/model/job-types.ts';
import { COMMIT_EVERY_DEFAULT, checkCheckpoints } from '../state/model/options.ts';
import { notAPipeline } from '../state/model/pipelines.ts';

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
  /** The dataset that the job would read: row p belongs to point p. Plain objects need equal keys. */
  readonly input?: Table | readonly Row[];
}

export type OrderOptions = WorkOrder['options'];

/** @throws PolarisError BAD_METADATA, BAD_OPTION as a submit */
export function checkedOptions(type: Description, { metadata = {}, options = {} }: TestedJob): OrderOptions {
  const { deliveries, deliveriesWhen, metadataSchema } = type;
  const violation = metadataSchema === null ? null : schemaViolation(metadataSchema, 'tested', metadata);
  if (violation !== null) throw new PolarisError('BAD_METADATA', `the job type does not accept it: ${violation}`);
  const [first = 'at-least-once'] = deliveries;
  const fallback = deliveries.includes('at-least-once') ? 'at-least-once' : first;
  const { commitEvery = type.commitEvery ?? COMMIT_EVERY_DEFAULT, delivery = fallback, dryRun = false } = options;
  if (dryRun && !type.dryRun) {
    throw new PolarisError('BAD_OPTION', 'a dry run needs a job type whose class declares `static dryRun = true`');
  }
  if (!Number.isInteger(commitEvery) || commitEvery < 1 || commitEvery > COMMIT_EVERY_MAX) {
    throw new PolarisError('BAD_OPTION', `commitEvery must be an integer from 1 to ${COMMIT_EVERY_MAX}`);
  }
  const checkpoints = checkCheckpoints(options.checkpoints ?? null);
  if (checkpoints !== null && type.kind !== 'pipeline') throw notAPipeline('the job type');
  const condition = deliveriesWhen[delivery];
  const isConditional = condition !== undefined && schemaViolation(condition, 'tested', metadata) === null;
  if (deliveries.includes(delivery) || isConditional) {
    return dryRun ? { commitEvery, delivery: 'at-least-once', dryRun } : { commitEvery, delivery, checkpoints };
  }
  throw new PolarisError(
    'BAD_OPTION',
    `the job type does not offer ${delivery} for this metadata: its static deliveries are ${deliveries.join(', ')}`,
  );
}

/** @throws PolarisError BAD_RANGE */
export function rangeOf({ start = 0, end }: Pick<TestedJob, 'start' | 'end'>, rows: number | null): Range {
  const last = end ?? rows ?? Number.NaN;
  if (Number.isSafeInteger(start) && Number.isSafeInteger(last) && start < last) return { start, end: last };
  const problem = end === undefined && rows === null ? 'name its end, or an input' : 'the end must be above the start';
  throw new PolarisError('BAD_RANGE', `the job has no points: ${problem}`);
}

/** One attempt at the points from `cursor` on. */
export function orderOf(attempt: {
  readonly job: JobId;
  readonly range: Range;
  readonly cursor: Point;
  readonly epoch: number;
  readonly attempts: number;
  readonly metadata: TestedJob['metadata'];
  readonly options: OrderOptions;
}): WorkOrder {
  const { range, metadata = {}, ...rest } = attempt;
  return { ...rest, ...range, metadata: JSON.stringify(metadata) };
}

/** The input as a table; null without one. */
export async function tableOf(input: TestedJob['input']): Promise<Table | null> {
  if (input === undefined) return null;
  if (!isRows(input)) return input;
  const [first] = input;
  if (first === undefined) throw new PolarisError('BAD_DATA', 'the input has no row');
  const { tableFromArrays } = await import('apache-arrow');
  const columns = Object.keys(first).map((name) => [name, input.map((row) => row[name] ?? null)] as const);
  return tableFromArrays(Object.fromEntries(columns) as unknown as Parameters<typeof tableFromArrays>[0]);
}

function isRows(input: Table | readonly Row[]): input is readonly Row[] {
  return Array.isArray(input);
}

export function rowsIn(batches: readonly RecordBatch[]): Row[] {
  return batches.flatMap((batch) => batch.toArray().map((row) => ({ ...row.toJSON() })));
}
