/**
 * Validates request bodies, parameters and ids. Untrusted input becomes typed values here, or a PolarisError that names
 * the field.
 *
 * Nothing is coerced: "5" is not an integer. Unknown fields are rejected, because ignoring a misspelt one would run a
 * different job than was requested. JSON numbers are IEEE doubles: 9007199254740993 arrives as …992, which is not a
 * safe integer and is rejected, but 5.00000000000000000001 cannot be told from 5.
 */

import { z } from 'zod';
import { isFields } from '../../base/collections/object-kinds.ts';
import { type ErrorCode, PolarisError } from '../../base/errors.ts';
import { isRunner, RUNNER_NAME } from '../../base/ids/runner-id.ts';
import { ADDRESS_LENGTH_MAX, DATASET_NAME_LENGTH_MAX, NAME_LENGTH_MAX } from '../../base/limits.ts';
import { abridged } from '../../base/text/cut-text.ts';
import type { JobId, Json, LogIndex, NodeId, Point, Range } from '../../base/types.ts';
import { CODE_VERSION, type CodeReferenceJson } from '../../protocol/api/code.ts';
import type { RangeJson } from '../../protocol/api/jobs.ts';
import { JOBS_PER_REQUEST_MAX, type NamedRequest } from '../../protocol/api/jobs.ts';
import { isRunName, RUN_NAME_RULE } from '../../protocol/api/named-run.ts';
import { type PointList, readPointList } from '../../protocol/api/point-list.ts';
import {
  type Annotations,
  countComplaint,
  labelComplaint,
  labelsOf,
  titleComplaint,
} from '../../state/model/annotations.ts';
import { isDatasetName } from '../../state/model/dataset-registry.ts';
import { EDITION } from '../../state/model/edition.ts';
import { CODE_OFFER, isSentType, type JobCode } from '../../state/model/job-code.ts';
import type { JobTypeInfo } from '../../state/model/job-type.ts';
import type { JobSpec } from '../../state/model/job-types.ts';
import type { Prepared } from '../../state/model/prepared-fields.ts';
import { partsOf } from '../../state/namespaces/namespace.ts';

export const UUID_V4 = /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/;

export type JsonObject = { readonly [key: string]: Json };

/** Where to start in a stream: at a row number, at the oldest kept row, or at the next row to be appended. */
export type StreamStart = Point | 'first' | 'end';

/** A job as a request describes it; `fillOptions` checks `options`. */
export interface ParsedJob {
  readonly name: string;
  /** Absent if the job runs an installed type without sent code. */
  readonly code?: CodeReferenceJson;
  /** Null for all rows of the input, or for the range that the Master plans. */
  readonly range: Range | null;
  /** Name of the input, a dataset or a stream; null if there is none. */
  readonly input: string | null;
  /** Where a job over a stream begins; null for its first row. */
  readonly from: StreamStart | null;
  /** Null unless a Master has planned this job. */
  readonly planned: JobPlan | null;
  readonly metadata: JsonObject;
  readonly options: JsonObject;
  readonly annotations: Annotations;
}

export interface ReuseFields {
  /** The earlier job whose done rows the job starts with. */
  readonly reuse?: JobId;
  /** Name of the dataset that stands for the files of each row. */
  readonly files?: string;
  readonly loose?: boolean;
  /** The rows of the input that run although the earlier job has done them. */
  readonly rerunAt?: readonly RangeJson[];
  readonly named?: NamedRequest;
}

/** The body of `POST /v1/jobs`. */
export interface Submission extends ParsedJob, ReuseFields {
  readonly id: JobId | null;
  /** The selected points; null for all points of the range. */
  readonly points: PointList | null;
}

export interface PreflightOutcome extends Prepared {
  /** The preflight gave no answer, so it must run when the job starts. */
  readonly isPostponed: boolean;
  readonly warnings: readonly string[];
}

/** Code that the leader has found. */
export interface SentCode {
  readonly code: JobCode;
  /** Undefined for `files`, which an installed type runs. */
  readonly type: JobTypeInfo | undefined;
  /** Stamp of the copies of the code's blob; null if the namespace already holds the code. */
  readonly stamp: LogIndex | null;
}

/** A job that passed all checks that need no cluster state. The leader adds the rest of its spec. */
export interface CheckedJob extends Omit<ParsedJob, 'name' | 'options'>, Prepared {
  /** Whether the request sets this option. If not, the job type may have a default of its own. */
  readonly hasCommitEvery: boolean;
  readonly hasDelivery: boolean;
  readonly spec: Pick<JobSpec, 'name' | 'metadata' | 'options' | 'code'>;
  /** Present, as is `spec.code`, once the leader has found the code that the job names. */
  readonly sent?: SentCode;
  /** Absent if the job type has no `preflight`, or if that has not run yet. */
  readonly preflight?: PreflightOutcome;
}

export interface CheckedSubmission extends ReuseFields {
  readonly id: JobId;
  /** The encoded selection of points; absent if the job has all points of its range. */
  readonly points?: Uint8Array;
  readonly job: CheckedJob;
  /** The request body with the job id added, for forwarding. */
  readonly body: object;
}

export const booleanSchema = z.boolean('must be true or false');
export const naturalSchema = z.number('must be a number').int().min(0).max(Number.MAX_SAFE_INTEGER);
/** Ranges of rows of a dataset. */
export const positionsSchema = z
  .array(z.tuple([naturalSchema, naturalSchema]))
  .refine((ranges) => ranges.every(([start, end], at) => start < end && start >= (ranges[at - 1]?.[1] ?? 0)), {
    message: 'must be ascending ranges that do not overlap',
  });
export const SAFE_RULE = 'must be an integer within ±(2^53-1)';
const POINT = z.number().refine(Number.isSafeInteger, SAFE_RULE);

/** A query parameter arrives as a list if it is repeated. */
export const parameterSchema = z.string('may be given only once');

export const jsonObject = z.custom<JsonObject>(isFields, 'must be a JSON object');

/** Null means no title. */
export const TITLE = z.string('must be a text').nullable();

/** @throws PolarisError BAD_LABEL */
export function checkTitle(title: string | null): void {
  if (title !== null) refuseLabel(titleComplaint(title));
}

/** Throws the complaint about a title or labels, if there is one. @throws PolarisError BAD_LABEL */
export function refuseLabel(complaint: string | null): void {
  if (complaint !== null) throw new PolarisError('BAD_LABEL', complaint);
}

/** @throws PolarisError BAD_LABEL */
export function checkLabels(entries: readonly (readonly [string, string])[]): void {
  refuseLabel(countComplaint(entries.length));
  for (const [key, value] of entries) refuseLabel(labelComplaint(key, value));
}

const CODE_RULE = 'must be {"version": …} with 64 hexadecimal digits, or the answer to an upload';
/** An upload receipt has 129 characters. */
const UPLOAD_LENGTH_MAX = 256;
const codeSchema = z.strictObject(
  {
    version: z.string(CODE_RULE).regex(CODE_VERSION, CODE_RULE),
    upload: z.string(CODE_RULE).max(UPLOAD_LENGTH_MAX, CODE_RULE).exactOptional(),
    edition: z.literal(EDITION, `must be ${EDITION}`).exactOptional(),
  },
  CODE_RULE,
);

/** The field `code` of a job with this name. @throws PolarisError BAD_CODE */
function codeOf(name: string, code: CodeReferenceJson | undefined): Pick<ParsedJob, 'code'> {
  if (name === CODE_OFFER.name) throw new PolarisError('BAD_CODE', `the name "${name}" lacks the label of the code`);
  if (code !== undefined) return { code };
  if (!isSentType(name)) return {};
  throw new PolarisError('BAD_CODE', `a job named ${shown(name)} must bring its code, and code is missing`);
}

export const jobSchema = z.strictObject({
  name: z
    .string('must be the name of a job type')
    .min(1, 'must not be empty')
    .max(NAME_LENGTH_MAX, `may have ${NAME_LENGTH_MAX} characters`),
  code: codeSchema.optional(),
  start: z.unknown().optional(),
  end: z.unknown().optional(),
  metadata: jsonObject.optional(),
  options: jsonObject.optional(),
  title: TITLE.optional(),
  labels: z.record(z.string(), z.string('must have texts as values'), 'must be an object of texts').optional(),
});
const planSchema = z.strictObject({
  input: z.strictObject({ name: z.string(), version: z.number() }).nullable(),
  start: POINT.nullable(),
  end: POINT.nullable(),
  metadata: jsonObject.exactOptional(),
});
/** A Master's plan: rows of one version of a dataset, or a range, and fields for the metadata. */
export type JobPlan = z.infer<typeof planSchema>;

export const NAME_RULE = `may have 1 to ${DATASET_NAME_LENGTH_MAX} of A-Z a-z 0-9 . _ -, and must begin with a letter or a digit`;
export const datasetName = z.string('must be the name of a dataset').refine(isDatasetName, NAME_RULE);

const namedSchema = z.strictObject({
  name: z.string(RUN_NAME_RULE).refine(isRunName, RUN_NAME_RULE),
  rows: z.string(RUN_NAME_RULE).refine(isRunName, RUN_NAME_RULE),
  previous: z.string('must be the id of a job, or null').nullable(),
  again: booleanSchema.exactOptional(),
  amend: booleanSchema.exactOptional(),
});

export const submissionSchema = jobSchema.extend({
  id: z.string('must be a UUIDv4').optional(),
  points: z.string('must be a text such as 1,5,9:100:10').optional(),
  input: z.string('must be the name of a dataset or a stream').refine(isDatasetName, NAME_RULE).optional(),
  reuse: z.string('must be the id of a job').optional(),
  files: datasetName.optional(),
  loose: booleanSchema.optional(),
  rerunAt: positionsSchema.optional(),
  named: namedSchema.optional(),
  from: z
    .union([z.literal(['first', 'end']), POINT.refine((row) => row >= 0)], 'must be first, end or the number of a row')
    .optional(),
  /** Set only when a node forwards a job that its Master has planned. */
  planned: planSchema.optional(),
});

const CODE_OF_FIELD: { readonly [field: string]: ErrorCode } = {
  id: 'BAD_ID',
  metadata: 'BAD_METADATA',
  options: 'BAD_OPTION',
  title: 'BAD_LABEL',
  labels: 'BAD_LABEL',
};

/** @throws PolarisError BAD_JSON, BAD_REQUEST, BAD_ID, BAD_RANGE, BAD_METADATA, BAD_OPTION or BAD_LABEL */
export function parseSubmission(body: unknown): Submission {
  if (body === undefined) throw new PolarisError('BAD_JSON', 'the body is empty; send a JSON object');
  const fields = parse(submissionSchema, body, 'the body');
  const { id, input = null, from = null, planned = null, points, reuse, files, loose, rerunAt, named } = fields;
  const given = rangeIn(fields);
  const list = points === undefined ? null : readPointList(points);
  if (list !== null) checkPoints(list, given, input);
  if (from !== null && input === null) throw new PolarisError('BAD_REQUEST', 'from needs a stream as input');
  if (loose === true && reuse === undefined) throw new PolarisError('BAD_REQUEST', 'loose needs reuse');
  if (rerunAt !== undefined && (reuse === undefined || named !== undefined))
    throw new PolarisError('BAD_REQUEST', 'rerunAt needs reuse, and a job without a run name');
  if (named !== undefined && reuse !== undefined && (reuse !== (named.previous ?? reuse) || loose === true)) {
    throw new PolarisError(
      'BAD_REQUEST',
      'a job of a named run can only reuse named.previous if it has one, and without loose',
    );
  }
  return {
    ...describedIn(fields),
    id: id === undefined ? null : parseJobId(id),
    input,
    from,
    planned,
    range: list?.range ?? given,
    points: list,
    ...(reuse !== undefined && { reuse: parseJobId(reuse) }),
    ...(files !== undefined && { files }),
    ...(loose === true && { loose }),
    ...(rerunAt !== undefined && { rerunAt }),
    ...(named && { named: { ...named, previous: named.previous === null ? null : parseJobId(named.previous) } }),
  };
}

export const manySchema = z.strictObject({
  jobs: z
    .array(z.unknown(), 'must be a list of jobs')
    .min(1, 'must have a job')
    .max(JOBS_PER_REQUEST_MAX, `may have ${JOBS_PER_REQUEST_MAX} jobs`),
});

/**
 * Refuses `points` together with an input or a range. Their own range is allowed, since a forwarded request has both.
 */
function checkPoints({ range }: PointList, given: Range | null, input: string | null): void {
  if (input !== null)
    throw new PolarisError('BAD_RANGE', 'points cannot be combined with an input, whose rows are the points');
  if (given === null || (given.start === range.start && given.end === range.end)) return;
  throw new PolarisError('BAD_RANGE', 'points stand in place of start and end');
}

/** The jobs of one request, not checked yet. @throws PolarisError BAD_JSON, BAD_REQUEST */
export function parseSubmissions(body: unknown): readonly unknown[] {
  if (body === undefined) throw new PolarisError('BAD_JSON', 'the body is empty; send {"jobs": [{…}, …]}');
  return parse(manySchema, body, 'the body').jobs;
}

/** A job without an id; `what` names it in errors. @throws PolarisError as parseSubmission does */
export function parseJob(value: unknown, what: string): ParsedJob {
  const fields = parse(jobSchema, value, what);
  return { ...describedIn(fields), range: rangeIn(fields), input: null, from: null, planned: null };
}

type JobFields = z.infer<typeof jobSchema>;

function describedIn({
  name,
  code,
  metadata = {},
  options = {},
  title = null,
  labels = {},
}: JobFields): Omit<ParsedJob, 'range' | 'input' | 'from' | 'planned'> {
  checkTitle(title);
  const entries = Object.entries(labels);
  checkLabels(entries);
  return { name, ...codeOf(name, code), metadata, options, annotations: { title, labels: labelsOf(entries) } };
}

function rangeIn({ start, end }: JobFields): Range | null {
  return start === undefined && end === undefined ? null : parseRange(start, end);
}

/** A UUIDv4 in lower case; input may be in any case (RFC 9562 §4). @throws PolarisError BAD_ID */
function parseJobId(text: string): JobId {
  const id = text.toLowerCase();
  if (!UUID_V4.test(id)) throw new PolarisError('BAD_ID', `id ${shown(text)} is not a UUIDv4`);
  return id;
}

const NODE_ID = z.string('must be a node id').regex(/^[A-Za-z0-9._-]{1,64}$/, 'may have 1 to 64 of A-Z a-z 0-9 . _ -');
export const memberSchema = z.strictObject({
  id: NODE_ID,
  instanceId: z.string('must be a UUIDv4').regex(UUID_V4, 'must be a UUIDv4'),
  address: z
    .string('must be HOST:PORT')
    .max(ADDRESS_LENGTH_MAX, `may have ${ADDRESS_LENGTH_MAX} characters`)
    .regex(/^(\[[0-9A-Fa-f:.]+\]|[^\s:[\]/]+):\d{1,5}$/, 'must be HOST:PORT'),
  promote: booleanSchema.default(true),
});

export const transferSchema = z.strictObject({ to: NODE_ID });

/** The id of a node, or of a runner with its `@`. @throws PolarisError BAD_REQUEST */
export function parseWorkerId(text: unknown): NodeId {
  if (typeof text === 'string' && isRunner(text) && RUNNER_NAME.test(partsOf(text.slice(1)).name)) return text;
  return parseNodeId(text);
}

/** @throws PolarisError BAD_REQUEST */
export function parseNodeId(text: unknown): NodeId {
  return parse(NODE_ID, text, 'the id');
}

export const retrySchema = z.strictObject({
  range: z.tuple([z.unknown(), z.unknown()], 'must be [start, end]').optional(),
  uncertain: booleanSchema.default(false),
  code: codeSchema.optional(),
});

export const resumeSchema = retrySchema.pick({ code: true });

interface RetryRequest {
  /** Null for the whole job. */
  readonly range: Range | null;
  readonly uncertain: boolean;
  /** Undefined if the job keeps its code. */
  readonly code: CodeReferenceJson | undefined;
}

/** An empty body retries everything that failed. @throws PolarisError BAD_REQUEST or BAD_RANGE */
export function parseRetry(body: unknown): RetryRequest {
  const { range, uncertain, code } = parse(retrySchema, body ?? {}, 'the body');
  const parsed = range === undefined ? null : parseRange(range[0], range[1]);
  if (parsed === null || parsed.start < parsed.end) return { range: parsed, uncertain, code };
  throw new PolarisError('BAD_RANGE', `the range is empty, because end is exclusive (start and end ${parsed.start})`);
}

export const skipSchema = retrySchema.pick({ range: true });

/** The range of a skip; null for the whole job. @throws PolarisError BAD_REQUEST or BAD_RANGE */
export function parseSkip(body: unknown): Range | null {
  return parseRetry(parse(skipSchema, body ?? {}, 'the body')).range;
}

const emptySchema = z.strictObject({});

/** For requests that take neither a query nor a body. @throws PolarisError BAD_REQUEST */
export function expectNothing(value: unknown, what: 'the query' | 'the body'): void {
  const isEmpty = isFields(value) && Object.keys(value).length === 0;
  if (value !== undefined && !isEmpty) parse(emptySchema, value, what);
}

/** @throws PolarisError that names the field */
export function parse<T>(schema: z.ZodType<T>, value: unknown, what: string): T {
  const result = schema.safeParse(value);
  if (result.success) return result.data;
  const issue = result.error.issues[0];
  if (issue === undefined) throw new PolarisError('BAD_REQUEST');
  if (issue.code === 'unrecognized_keys') {
    const names = issue.keys.slice(0, 5).map(shown).join(', ');
    throw new PolarisError('BAD_REQUEST', `${what} has unknown fields: ${names}`);
  }
  const field = String(issue.path[0] ?? '');
  if (field === '') {
    const why = issue.code === 'invalid_type' ? 'must be a JSON object' : issue.message;
    throw new PolarisError('BAD_REQUEST', `${what} ${why}`);
  }
  const missing = typeof value === 'object' && value !== null && !Object.hasOwn(value, field);
  throw new PolarisError(CODE_OF_FIELD[field] ?? 'BAD_REQUEST', `${field} ${missing ? 'is missing' : issue.message}`);
}

/** The range may be empty. @throws PolarisError BAD_RANGE */
export function parseRange(start: unknown, end: unknown): Range {
  const range = { start: parsePoint(start, 'start'), end: parsePoint(end, 'end') };
  const refuse = (why: string): never => {
    throw new PolarisError('BAD_RANGE', `${why} (start ${range.start}, end ${range.end})`);
  };
  if (range.start > range.end) refuse('start is greater than end');
  if (!Number.isSafeInteger(range.end - range.start)) refuse('the range has more than 2^53-1 points');
  return range;
}

function parsePoint(value: unknown, field: 'start' | 'end'): number {
  const refuse = (why: string): never => {
    throw new PolarisError('BAD_RANGE', `${field} ${why}`);
  };
  if (value === undefined) return refuse('is missing');
  if (typeof value !== 'number') return refuse(`must be a number, not ${shown(value)}`);
  if (!Number.isInteger(value)) return refuse(`must be an integer, not ${value}`);
  if (!Number.isSafeInteger(value)) return refuse('is outside ±(2^53-1)');
  // Turns -0 into 0, as canonical JSON does.
  return value + 0;
}

function shown(value: unknown): string {
  return abridged(JSON.stringify(value) ?? String(value), 60);
}
