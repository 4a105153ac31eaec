/**
 * Submission: from a request to a job in the replicated state. Schedules use the same checks.
 *
 * The node that receives the request checks everything that needs no cluster state, and chooses the id, so that a
 * forwarded request can be retried. The leader then checks the job type, its metadata schema and its deliveries, and
 * resolves the points. Sent code is its own job type, which the leader finds first (../code/sent-code.ts).
 *
 * An Idempotency-Key is hashed into a job id. So there is no table of keys, and a key is remembered exactly as long as
 * the id of its job.
 */

import type { FastifyRequest } from 'fastify';
import { v4 } from 'uuid';
import { withoutNulls } from '../../base/collections/without-nulls.ts';
import { PolarisError } from '../../base/errors.ts';
import { derivedId } from '../../base/ids/derived-id.ts';
import { isRunner } from '../../base/ids/runner-id.ts';
import { CANDIDATES_MAX } from '../../base/limits.ts';
import { SINCE } from '../../base/protocol.ts';
import { readTraceparent } from '../../base/services/traceparent.ts';
import { abridgedList } from '../../base/text/cut-text.ts';
import { nearestName } from '../../base/text/nearest-name.ts';
import type { JobId } from '../../base/types.ts';
import { UNREAD_LABEL } from '../../protocol/api/deletion-marks.ts';
import { runNameKey } from '../../protocol/api/named-run.ts';
import type { NodeApi } from '../../protocol/interfaces/node-api.ts';
import type { Role } from '../../state/access/token.ts';
import { isAnnotated } from '../../state/model/annotations.ts';
import { editionOf } from '../../state/model/edition.ts';
import { canonicalJson } from '../../state/model/job-spec.ts';
import type { JobTypeInfo } from '../../state/model/job-type.ts';
import type { JobSpec, ScheduledSpec, StartStep } from '../../state/model/job-types.ts';
import { offersPipeline } from '../../state/model/pipelines.ts';
import { joinPrepared } from '../../state/model/prepared-fields.ts';
import { UNPLANNED, withPlannedFields } from '../../state/model/spec-changes.ts';
import type { StateView } from '../../state/model/views.ts';
import { DEFAULT_NAMESPACE } from '../../state/namespaces/namespace.ts';
import { mayUse } from '../access/access-guard.ts';
import { proposeWithCode, typeOfJob } from '../code/sent-code.ts';
import type { HttpContext } from '../request/context.ts';
import { callNode, readTable, requireProtocol, type SubmitOutcome } from '../request/node-calls.ts';
import {
  type CheckedJob,
  type CheckedSubmission,
  type ParsedJob,
  parseSubmission,
  type ReuseFields,
  type Submission,
} from '../request/request-schema.ts';
import { requesterOf } from '../request/requester.ts';
import { checkUnderstood, rulesOf, workerProtocolOf } from './bundled/bundled-rules.ts';
import { workerProtocolOfInput } from './input-protocol.ts';
import { hasDefaults, newEdition, workerProtocolOfEdition } from './job-edition.ts';
import { resolvePoints, startsLater } from './job-plan.ts';
import { loadFailures } from './job-reasons.ts';
import { checkRowRate } from './job-rows.ts';
import { placedPauseOf } from './pause-place.ts';
import { type Reusing, withReuse } from './reuse.ts';
import { checkJob, type KnownType, specForType } from './submit-check.ts';
import { checkValuesKnown, withValuesOf } from './upgrade/former-values.ts';

/** The id of the job is derived from the key, so a UUID or a short text is enough. */
const IDEMPOTENCY_KEY_LENGTH_MAX = 255;

/** @throws PolarisError for everything that is wrong regardless of the cluster's state; NOT_UNDERSTOOD */
export function readSubmission(
  context: HttpContext,
  body: unknown,
  idempotencyKey: unknown,
  role?: Role,
): CheckedSubmission {
  const submission = withRemovableLabels(parseSubmission(body), role);
  const id = chooseId(context, submission.id, idempotencyKey);
  const { points, reuse, files, loose, rerunAt, named } = submission;
  const reusing = withoutNulls({ reuse, files, loose, rerunAt, named });
  const sent = { id, ...requestBody(submission), ...reusing, ...(points && { points: points.text }) };
  const job = checkJob(submission);
  if (named !== undefined && job.spec.options.dryRun)
    throw new PolarisError('BAD_REQUEST', 'a dry run cannot be named');
  checkSupported(context.api, job);
  return { id, job, body: sent, ...reusing, ...(points && { points: points.encoded }) };
}

/** Drops the label of an unread result if the token could not remove it, since the run would then never be over. */
function withRemovableLabels(submission: Submission, role: Role | undefined): Submission {
  if (role === undefined || mayUse(role, 'operate')) return submission;
  const { [UNREAD_LABEL]: _, ...labels } = submission.annotations.labels;
  return { ...submission, annotations: { ...submission.annotations, labels } };
}

function namesReuse({ reuse, files }: ReuseFields): boolean {
  return (reuse ?? files) !== undefined;
}

/**
 * Admits the job and commits its submit. Runs on the leader.
 *
 * @param signal aborts a comparison of rows
 * @throws PolarisError as `admitJob` and `withReuse` do, SPEC_CONFLICT
 */
export async function submitOnLeader(
  context: HttpContext,
  request: FastifyRequest,
  submission: CheckedSubmission,
  signal: AbortSignal = new AbortController().signal,
): Promise<SubmitOutcome & Pick<Reusing, 'warnings'>> {
  const { id, job, points } = submission;
  const traceparent = readTraceparent(request.headers['traceparent']);
  const by = requesterOf(context, request);
  const full = (await context.data?.disk?.refusalOfJobs()) ?? null;
  const lacksJob = () => readTable(context.api, 'local', (table) => table.job(id) === undefined);
  // A full disk refuses only new jobs. A repeated submit still gets its job.
  if (full !== null && (await lacksJob())) throw full;
  const submit = async () => {
    const admitted = {
      id,
      ...(await admitJob(context, job, id)),
      ...withoutNulls({ traceparent }),
      ...namedRunOf(context, submission),
      ...(points && { points }),
    };
    const planned =
      admitted.awaits === 'plan' ? admitted : withPlannedFields(admitted, JSON.stringify(job.planned?.metadata ?? {}));
    const isNew = job.spec.options.pauseAfter !== null && (await lacksJob());
    const placed = isNew
      ? { ...planned, ...(await placedPauseOf(context, planned, planned.options.pauseAfter)) }
      : planned;
    const reuses = namesReuse(submission) && (await lacksJob());
    const reusing: Reusing = reuses
      ? await withReuse(context, request, placed, { ...submission, signal })
      : { spec: placed };
    const reused = reusing.spec.reuses?.job;
    const previous = reused && (await readTable(context.api, 'local', (table) => table.job(reused)?.spec));
    const spec = previous ? withValuesOf(previous, reusing.spec) : reusing.spec;
    const outcome = await proposeWithCode(context, job.sent, (stamp) =>
      callNode<SubmitOutcome>((done) =>
        context.api.submit(spec, done, by, job.annotations, stamp ?? undefined, reusing.reused),
      ),
    );
    return { ...outcome, ...(reusing.warnings && { warnings: reusing.warnings }) };
  };
  try {
    return await submit();
  } catch (thrown) {
    // Two copies of one request may have been planned at the same time, or the job was planned meanwhile at its start.
    // The second attempt finds the job and its plan.
    const mayBeRace =
      job.range === null && job.input === null && thrown instanceof PolarisError && thrown.code === 'SPEC_CONFLICT';
    if (!mayBeRace) throw thrown;
    return submit();
  }
}

function namedRunOf({ namespace }: HttpContext, { named }: ReuseFields): Pick<JobSpec, 'named'> {
  if (named === undefined) return {};
  const { name, rows, previous, again = false } = named;
  const key = runNameKey(name, namespace);
  return { named: { name, key, rows, previous, isAgain: again, isNewest: true, absent: null } };
}

function chooseId(context: HttpContext, id: JobId | null, idempotencyKey: unknown): JobId {
  if (idempotencyKey === undefined) return id ?? v4({ random: context.prng.bytes(16) });
  if (typeof idempotencyKey !== 'string' || !/^[\x21-\x7e]+$/.test(idempotencyKey)) {
    throw new PolarisError('BAD_REQUEST', 'Idempotency-Key must be printable ASCII without spaces');
  }
  if (idempotencyKey.length > IDEMPOTENCY_KEY_LENGTH_MAX) {
    throw new PolarisError('BAD_REQUEST', `Idempotency-Key may have ${IDEMPOTENCY_KEY_LENGTH_MAX} characters`);
  }
  const derived = idOfKey(idempotencyKey, context.namespace);
  if (id === null || id === derived) return derived;
  throw new PolarisError('BAD_REQUEST', `the Idempotency-Key stands for job ${derived}, but the body has id ${id}`);
}

/** The job id that an Idempotency-Key stands for. Two namespaces may use the same key. */
export function idOfKey(key: string, namespace = DEFAULT_NAMESPACE): JobId {
  // The separator is unambiguous, since a key has no spaces.
  return derivedId('polaris idempotency key', namespace === DEFAULT_NAMESPACE ? key : `${namespace} ${key}`);
}

/**
 * Checks that the cluster and the job type support the job. This precedes the forwarding, since a leader that lacks a
 * feature might accept the job and misread it.
 *
 * @throws PolarisError BAD_OPTION, NOT_UNDERSTOOD
 */
export function checkSupported(api: NodeApi, { spec: { name, options }, metadata, code }: CheckedJob): void {
  for (const type of api.types) if (type.name === name) checkUnderstood(api, type, metadata);
  requireProtocol(api, code?.edition, `the values of "${name}" need protocol version ${code?.edition}; `);
  checkRowRate(name, options);
}

/** The request as a JSON body, to forward it. */
export function requestBody(job: ParsedJob): object {
  const { name, code, range, input, from, planned, metadata, options, annotations } = job;
  return {
    name,
    code,
    ...range,
    ...withoutNulls({ input, from, planned }),
    metadata,
    options,
    ...(isAnnotated(annotations) && annotations),
  };
}

/**
 * Checks a job on the leader, and returns its complete spec except for the id. `id` names the job that an earlier copy
 * of this request may have created; null for schedules.
 *
 * @throws PolarisError UNKNOWN_JOB_TYPE, BAD_METADATA, BAD_OPTION; NOT_FOUND, BAD_RANGE or DATASET_CONFLICT for its
 *   input
 */
export async function admitJob(context: HttpContext, job: CheckedJob, id: JobId | null): Promise<ScheduledSpec> {
  const { spec, metadata } = job;
  const type = typeOfJob(context.api, job);
  const known = await readTable(context.api, 'local', (table) => ({
    offered: table.everOffered(spec.name),
    onRunners: kindOnRunners(table, spec.name),
    hasFixedWindows: context.api.hasFixedWindows(spec.name),
    before: (id === null ? undefined : table.job(id))?.spec,
  }));
  if (type === undefined && !known.offered) throw unknownType(context.api, spec.name);
  if (known.before === undefined) checkMaster(context.api, spec.name);
  if (known.before === undefined && hasDefaults(spec, type)) checkValuesKnown(context.api, job, type);
  const typed = await specForType(context.api, job, { ...known, type });
  const edition = known.before === undefined ? newEdition(context.api, spec, type) : editionOf(known.before);
  const isKeyed = typed.partitions !== undefined;
  const routing = isKeyed ? type?.routing : undefined;
  const hasSink = typed.options.delivery === 'exactly-once' && type?.inspectsSink === true && !isKeyed;
  const confirms = known.before === undefined ? hasSink : known.before.confirms;
  const broadcasts = known.before === undefined ? type?.broadcasts : undefined;
  const step = known.before === undefined ? await awaitedStep(context, type, job, id === null) : null;
  const awaits: StartStep | null = step ?? (broadcasts ? 'tables' : null);
  const points = awaits === 'plan' ? UNPLANNED : await resolvePoints(context, job, known.before);
  if (known.before === undefined) await rulesOf(type).checkColumns?.(context, job, points);
  if (known.before === undefined && type?.isStateless && 'stream' in points && points.stream !== undefined) {
    const needs = `the Master of "${spec.name}" needs state() and restore()`;
    throw new PolarisError(
      'BAD_OPTION',
      `${needs}, because a job over a stream drops its outputs; in place of groupBy, use windows or keyed state`,
    );
  }
  const versions = [
    workerProtocolOf(type, metadata),
    workerProtocolOfEdition({ ...spec, ...edition }, type),
    await workerProtocolOfInput(context, points),
  ].filter((version) => version !== null);
  const workerProtocol = versions.length === 0 ? null : Math.max(...versions);
  const storesFields = id !== null && context.api.refusalBefore(SINCE.preparedFields) === null;
  const keepsKeyOrder = context.api.refusalBefore(SINCE.keyOrder) === null;
  const { namespace } = context;
  return {
    ...typed,
    ...(keepsKeyOrder ? { keepsKeyOrder } : { metadata: canonicalJson(metadata) }),
    ...(storesFields && joinPrepared(job.preparedFields)),
    ...points,
    ...edition,
    namespace,
    ...withoutNulls({ routing, awaits, workerProtocol, broadcasts }),
    ...(confirms && { confirms }),
  };
}

/** What the Master must do when the job starts; null for nothing, and if the leader does not have the Master. */
async function awaitedStep(
  context: HttpContext,
  type: JobTypeInfo | undefined,
  job: CheckedJob,
  isScheduled: boolean,
): Promise<StartStep | null> {
  if (type?.plans !== true && type?.preflights !== true) return null;
  const isLater = isScheduled || (await startsLater(context, job));
  const hasNoPoints = job.range === null && job.input === null;
  // The start time may have passed since the receiving node deferred the plan to the job's start.
  const wasLater = job.planned === null && job.spec.options.at !== null;
  if (type.plans === true && hasNoPoints && (isLater || wasLater)) return 'plan';
  return type.preflights === true && (isLater || job.preflight?.isPostponed === true) ? 'preflight' : null;
}

function unknownType(api: NodeApi, name: string): PolarisError {
  const names = api.types.map((candidate) => candidate.name);
  const nearest = nearestName(name, names);
  const listed = names.length === 0 ? null : `the leader itself has ${abridgedList(names, CANDIDATES_MAX)}`;
  const others = nearest === null ? listed : `did you mean "${nearest}"?`;
  const parts = [`no worker has offered the job type "${name}"`, loadFailures(api, name) ?? others];
  return new PolarisError('UNKNOWN_JOB_TYPE', parts.filter((part) => part !== null).join('; '));
}

/**
 * A leader that cannot load a job type accepts its jobs for the workers that can, unless the type has a Master: a job
 * that is created without it would never be planned or collected.
 */
function checkMaster(api: NodeApi, name: string): void {
  const broken = api.brokenTypes.find((type) => type.name === name);
  if (broken === undefined || !api.workers()?.some(({ types }) => types?.overseen.includes(name))) return;
  throw new PolarisError(
    'UNKNOWN_JOB_TYPE',
    `the job type "${name}" has a Master, which the leader ${api.id} cannot load: ${broken.reason}`,
  );
}

function kindOnRunners(table: StateView, name: string): KnownType['onRunners'] {
  const offering = [...table.workers()].filter(({ offers }) => offers.some((offer) => offer.name === name));
  if (offering.length === 0 || !offering.every(({ id }) => isRunner(id))) return null;
  return offering.some((runner) => offersPipeline(runner, name)) ? 'pipeline' : 'function';
}
