/**
 * The points of a job: a range from the request, the rows that it names (named-rows.ts), or what the Master
 * of the job type plans.
 *
 * The node that receives the request runs the Master if it has the job type; otherwise the leader does. A plan reaches
 * the leader as the name and version of its rows, and the leader looks them up again. A job keeps the handle of its
 * input, so its points stay the same rows when another dataset is stored under that name. A request that is repeated
 * gets the points of the existing job. A job that starts later is planned by the leader at its start
 * (leader/masters/job-starter.ts).
 *
 * Invariants: the rows that a Master counted are the rows that its job gets; the range of a job with an input lies
 * within its rows.
 */

import type { FastifyRequest } from 'fastify';
import { withoutNulls } from '../../base/collections/without-nulls.ts';
import { PolarisError } from '../../base/errors.ts';
import { hasCode } from '../../base/failures/expected-errors.ts';
import { SINCE } from '../../base/protocol.ts';
import type { JobId } from '../../base/types.ts';
import { plannedRowsName } from '../../protocol/api/input-files.ts';
import { isFunction } from '../../state/model/job-code.ts';
import { readsPlainInput } from '../../state/model/job-type.ts';
import type { JobSpec } from '../../state/model/job-types.ts';
import { plannedRange, rangeWithin } from '../../state/model/planned-range.ts';
import { joinPrepared } from '../../state/model/prepared-fields.ts';
import { mustBeApproved } from '../../state/model/requirements.ts';
import { OPEN_END } from '../../state/model/stream-types.ts';
import { typeOfJob } from '../code/sent-code.ts';
import type { HttpContext } from '../request/context.ts';
import { atLeader } from '../request/forward.ts';
import { readTable } from '../request/node-calls.ts';
import type { CheckedJob, CheckedSubmission, JobPlan } from '../request/request-schema.ts';
import type { ReadContext } from '../request/state-reads.ts';
import { rulesOf } from './bundled/bundled-rules.ts';
import { newEdition } from './job-edition.ts';
import { countForMaster, findForMaster, findRows, type StreamRows } from './named-rows.ts';
import { checkTyped } from './type-check.ts';

type JobPoints = Pick<JobSpec, 'start' | 'end' | 'input' | 'inputName' | 'stream' | 'columnChangeCount'>;

/**
 * Adds the Master's plan to a submission that names no points. Returns it unchanged if it needs no plan or if this node
 * cannot make one.
 *
 * @throws PolarisError BAD_METADATA, BAD_PLAN, OVERLOADED, NOT_FOUND for a dataset, NO_LEADER, NOT_UNDERSTOOD
 */
export async function withPlan(
  context: ReadContext,
  request: FastifyRequest,
  submission: CheckedSubmission,
): Promise<CheckedSubmission> {
  const { id, job, body } = submission;
  const { planner, api, namespace } = context;
  const { name, code, metadata, options } = job.spec;
  const type = typeOfJob(api, job);
  if (!needsPlan(submission) || planner === undefined || type?.plans !== true) return submission;
  await checkTyped(api, type, job);
  const versions = new Map<string, number>();
  const rows = async (dataset: string): Promise<number> => {
    const count = await countForMaster(context, request, dataset);
    versions.set(dataset, count.version);
    return count.rows;
  };
  const made = await planner.plan({
    job: id,
    name,
    namespace,
    metadata,
    memoryMb: options.memoryMb,
    rows,
    ...(code && { code }),
    ...newEdition(api, job.spec, type),
  });
  const { start, end } = made;
  let { input } = made;
  if (made.rowsPath !== undefined) {
    const { data } = context;
    if (data === undefined) throw new PolarisError('BAD_PLAN', 'this node stores no datasets; submit to another one');
    input = plannedRowsName(id);
    const { storePlannedRows } = await import('../datasets/planned-rows.ts');
    const { version } = await storePlannedRows({ ...context, data }, request, { name: input, path: made.rowsPath });
    versions.set(input, version);
  }
  if (input !== null && !versions.has(input)) await rows(input);
  const version = input === null ? undefined : versions.get(input);
  const dataset = input === null || version === undefined ? null : { name: input, version };
  const planned = { input: dataset, start, end, ...(made.metadata && { metadata: made.metadata }) };
  const prepared = joinPrepared(job.preparedFields, made.preparedFields);
  return { ...submission, job: { ...job, planned, ...prepared }, body: { ...body, planned } };
}

/** Whether a Master has to choose the points. */
export function needsPlan({ job }: Pick<CheckedSubmission, 'job'>): boolean {
  return job.range === null && job.input === null && job.planned === null;
}

/**
 * Whether the job waits for another job, a time or an approval, as far as this node knows. A dry run waits for nothing.
 */
export async function startsLater(
  { api }: HttpContext,
  { spec: { name, options }, sent }: CheckedJob,
): Promise<boolean> {
  if (options.dryRun) return false;
  if (options.after !== null || (options.at !== null && options.at > api.time())) return true;
  const types = sent?.type === undefined ? api.types : [sent.type];
  const isDeclared = (): boolean => types.some((type) => type.name === name && type.approval === true);
  return readTable(api, 'local', (table) => mustBeApproved(name, types, table)).catch(isDeclared);
}

/** Whether this node's replica has the job; a worker-role node asks the leader. The leader decides in the end. */
export async function isKnown(context: HttpContext, request: FastifyRequest, id: JobId): Promise<boolean> {
  const inReplica = (): Promise<boolean> =>
    readTable(context.api, 'local', (table) => table.job(id) !== undefined || table.endOfEvicted(id) !== null);
  try {
    return await inReplica();
  } catch {
    const question = { request, method: 'GET', path: `/v1/jobs/${id}?consistency=local`, write: false };
    return atLeader<unknown>(context, question, inReplica).then(Boolean, () => false);
  }
}

/**
 * Resolves a job's range and input on the leader. `before` is the spec that an earlier copy of this request created.
 *
 * @throws PolarisError NOT_FOUND, BAD_RANGE, BAD_PLAN, DATASET_CONFLICT
 */
export async function resolvePoints(
  context: HttpContext,
  job: CheckedJob,
  before: JobSpec | undefined,
): Promise<JobPoints> {
  const { input, from, range, planned } = job;
  const { name, code } = job.spec;
  const type = typeOfJob(context.api, job);
  // Runners and workers that alone have the type convert the rows for their code.
  const readsExactRows = type === undefined || rulesOf(type).readsExactRows === true;
  const isExact = readsExactRows && context.api.refusalBefore(SINCE.markedValues) === null;
  const keepsMixedLists =
    isExact || isFunction(code) || readsPlainInput(type, before ?? newEdition(context.api, job.spec, type));
  if (input !== null) {
    if (before !== undefined && before.input !== null && before.inputName === input) {
      return { ...(range ?? { start: before.start, end: before.end }), input: before.input, inputName: input };
    }
    const found = await findRows(context, input).catch((thrown) => {
      throw from !== null && hasCode(thrown, 'NOT_FOUND') ? noStream(input) : thrown;
    });
    if (found.stream !== null) return pointsOfStream(found.stream, input, { from, range }, before);
    if (from !== null) throw noStream(input);
    const points = rangeWithin({ name: input, rows: found.rows }, range);
    return { ...points, input: await found.store(keepsMixedLists), inputName: input };
  }
  if (range !== null) return { ...range, input: null, inputName: null };
  if (before !== undefined) {
    const { start, end, stream, columnChangeCount } = before;
    const ofStream = stream !== undefined && { end: OPEN_END, stream, ...withoutNulls({ columnChangeCount }) };
    return { start, end, input: before.input, inputName: before.inputName, ...ofStream };
  }
  if (planned !== null) return pointsOfPlan(context, planned, keepsMixedLists);
  throw new PolarisError(
    'BAD_RANGE',
    `start and end are missing, and there is no Master of "${name}" that plans them (an exported class with a method plan()); give start and end, or an input`,
  );
}

function noStream(name: string): PolarisError {
  return new PolarisError('BAD_REQUEST', `from is for streams, and there is no stream "${name}"`);
}

async function pointsOfPlan(
  context: HttpContext,
  { input, ...bounds }: JobPlan,
  keepsMixedLists: boolean,
): Promise<JobPoints> {
  if (input === null) return { ...plannedRange(bounds, null), input: null, inputName: null };
  const { name, version } = input;
  const found = await findForMaster(context, name);
  if (found.version !== version) {
    throw new PolarisError('DATASET_CONFLICT', `dataset "${name}" changed while the job was planned; submit again`);
  }
  if (found.stream === null) {
    const points = plannedRange(bounds, { name, rows: found.rows });
    return { ...points, input: await found.store(keepsMixedLists), inputName: name };
  }
  if (bounds.end !== null) {
    throw new PolarisError('BAD_PLAN', `the Master planned an end, but "${name}" is a stream, whose jobs have none`);
  }
  return pointsOfStream(found.stream, name, { from: bounds.start, range: null }, undefined);
}

/** A job over a stream covers all rows from its start row, including those appended later. */
function pointsOfStream(
  stream: StreamRows,
  inputName: string,
  { from, range }: Pick<CheckedJob, 'from' | 'range'>,
  before: JobSpec | undefined,
): JobPoints {
  if (range !== null) {
    const detail = `"${inputName}" is a stream, whose jobs have no end; give from instead of start and end`;
    throw new PolarisError('BAD_RANGE', detail);
  }
  // A repeated request keeps its original start, since rows may have been appended or dropped meanwhile.
  const known = before?.stream === stream.id && typeof from !== 'number' ? before.start : null;
  const start = known ?? (from === 'end' ? stream.end : from === 'first' || from === null ? stream.start : from);
  const columnChangeCount = stream.columnChanges.length;
  return {
    start,
    end: OPEN_END,
    input: null,
    inputName,
    stream: stream.id,
    ...(columnChangeCount > 0 && { columnChangeCount }),
  };
}
