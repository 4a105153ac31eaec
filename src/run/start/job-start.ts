/**
 * From a command to its job: the one that it has, made to go on, or a new one.
 *
 * The cluster is the only record. The first job of a command has its key as id, so a submit that is repeated after a crash finds it.
 * Those of `--again` and of changed code are found by a label. Each step may be the last one before a crash: the next call does the rest.
 *
 * Invariant: of the jobs of one command, only the newest is worked; for `sql`, the newest of the database that it reaches.
 */

import { randomUUID } from 'node:crypto';
import { derivedId } from '../../base/derived-id.ts';
import { PolarisError } from '../../base/errors.ts';
import type { CodeReport } from '../../client/code/code-source.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { isEarlierProgress } from '../../protocol/api/sink-text.ts';
import type { BackfillStatus } from '../backfill/backfill-start.ts';
import { inThisDatabase, refuseSecondBackfill, statusOf, takenOver, withRunMark } from '../backfill/backfill-start.ts';
import { tableOf } from '../backfill/backfills.ts';
import { planlessError } from '../backfill/database-jobs.ts';
import type { Engine, Invocation, Start } from '../model/backend.ts';
import type { RunClient, RunHost } from '../model/host.ts';
import { forwardWarnings } from '../model/host.ts';
import { RUN_LABEL } from '../model/identity.ts';
import type { Submission } from '../model/submission.ts';
import { defaultOptions } from '../model/submission.ts';
import type { Work } from '../model/work.ts';
import { changedCodeError, hasOtherCode, isReplaceable } from '../versions/changed-code.ts';
import { isReplacedForFiles } from '../versions/opened-files.ts';
import { continueJob, waitsForOthers } from './continue-job.ts';
import { checkShell, isReplacedForFunction, renewProgramLabel } from './run-labels.ts';
import { submitAfterEarlier } from './take-over.ts';

/** Older jobs of a command are open only after a crash during `--again`, but a backfill has one for each of its databases. */
const JOBS_SEEN = 1_000;
/** The ids of the jobs of one command end alike, so a job to which the label was copied does not pass for one of them. */
const SHARED_DIGITS = 12;

/** @throws PolarisError WRONG_STATE or JOB_NOT_FOUND where only `--again` helps, and as a submit */
export async function startJob(invocation: Invocation): Promise<Start> {
  const { host, backend, engine, work } = invocation;
  const { client } = engine;
  const status = await statusOf(invocation, engine.isNew === true ? [] : await jobsOf(client, work));
  const { newest, known, lost } = status;
  const hidesTruncate = status.answer?.hidesTruncate === true;
  const older = known.filter((job) => job !== newest);
  for (const job of status.elsewhere) await pauseIfPossible(client, job);
  if (newest !== undefined && !work.isAgain && work.startsAnew !== true && !isReplacedForFunction(invocation, newest)) {
    if (hasOtherCode(newest, work.request)) {
      // `--id` names the one job that the command may have.
      const mayReplace = work.request.id === undefined && isReplaceable(newest, backend.scope === null);
      if (!mayReplace) throw changedCodeError(newest, work.request, work.codePaths);
      host.notify({ kind: 'code-changed', jobId: newest.id });
    } else if (!(await isReplacedForFiles(invocation, newest))) {
      checkShell(invocation, newest);
      await cancelOpen(host, client, older);
      const start = await continueJob(inThisDatabase(invocation, status, newest), newest);
      if (start.how === 'continued') await renewProgramLabel(invocation, newest);
      return { ...start, hidesTruncate };
    }
  }
  if (!work.isAgain && lost === null) await refuseSecondBackfill(invocation, status);
  // They are cancelled only once the new job is accepted.
  for (const job of known) await pauseIfPossible(client, job);
  const job = await submitNew(invocation, status);
  forwardWarnings(host, job);
  await cancelOpen(host, client, known);
  return lost === null
    ? { job, how: 'new', retried: 0 }
    : { ...(await takenOver(invocation, job, lost)), hidesTruncate };
}

/** Newest first. */
async function jobsOf(client: RunClient, { key, request }: Work): Promise<readonly JobJson[]> {
  const [labelled, first] = await Promise.all([
    client.list({ labels: { [RUN_LABEL]: key }, limit: JOBS_SEEN }),
    client.show(request.id ?? key).catch((thrown: unknown) => {
      if (hasCode(thrown, 'JOB_NOT_FOUND')) return null;
      throw thrown;
    }),
  ]);
  if (request.id !== undefined && first !== null && first.deleted !== true && first.labels[RUN_LABEL] !== key) {
    throw new PolarisError('SPEC_CONFLICT', `job ${first.id} belongs to another command`);
  }
  const later = labelled.filter(({ id }) => id !== key && id.endsWith(key.slice(-SHARED_DIGITS)));
  return first === null ? later : [...later, first];
}

function laterId(key: string, id: string = randomUUID()): string {
  return id.slice(0, -SHARED_DIGITS) + key.slice(-SHARED_DIGITS);
}

/**
 * A backfill has its key as id whenever it can: if its record is lost, the database still knows that id, and refuses it. Other jobs of
 * `--again` never do, since a receiver would take their idempotency keys for repetitions.
 */
async function submitNew(invocation: Invocation, status: BackfillStatus): Promise<JobJson> {
  const { key, request, isAgain, isOutdated } = invocation.work;
  const { newest: last, elsewhere, lost, answer } = status;
  const submit = (id: string): Promise<JobJson> => submitAs(invocation, status, id);
  if (lost !== null) return submit(lost.job);
  // Two machines that have the same change submit the same job.
  if (!isAgain && last !== undefined)
    return submit(laterId(key, derivedId('changed code', `${last.id} ${request.code?.version}`)));
  if (isOutdated || (isAgain && ((last ?? elsewhere[0]) !== undefined || tableOf(request) === null)))
    return submit(laterId(key));
  const id =
    elsewhere.length > 0
      ? laterId(key, derivedId('database', `${answer?.database.address} ${answer?.database.data}`))
      : (request.id ?? key);
  try {
    return await submit(id);
  } catch (thrown) {
    if (!(thrown instanceof PolarisError && isEarlierProgress(thrown.detail))) throw thrown;
    if (isAgain) return submit(laterId(key));
    throw planlessError(id);
  }
}

function submitAs(invocation: Invocation, status: BackfillStatus, id: string): Promise<JobJson> {
  const { host, engine, work, signal } = invocation;
  const { code } = work.request;
  const options = {
    traceparent: host.environment['TRACEPARENT'],
    ...(code && {
      onCode: (report: CodeReport) => host.notify({ kind: 'code-accepted', manifest: code.manifest, report }),
    }),
  };
  const labels = { ...work.request.labels, ...(id !== work.key && { [RUN_LABEL]: work.key }) };
  return withRequest(engine, work, (request) => {
    signal.throwIfAborted();
    return submitAfterEarlier(invocation, { ...withRunMark(invocation, status, id, request), id, labels }, (complete) =>
      engine.client.submit(complete, options),
    );
  });
}

/** Calls `use` with the request for a new job, while the engine has its input. */
export function withRequest<T>(engine: Engine, work: Work, use: (request: Submission) => Promise<T>): Promise<T> {
  const options = { ...defaultOptions(work.request, engine.cores), ...work.request.options };
  const request = { ...work.request, options };
  const { input: rows, files } = work;
  if (rows === null) return use(request);
  return rows.store(engine.client, (input) => {
    if (files === null) return use({ ...request, input });
    return files.digests.store(engine.client, (name) => use({ ...request, input, files: name }));
  });
}

/** Returns the job as it is afterwards. */
export async function pauseIfPossible(client: RunClient, job: JobJson): Promise<JobJson> {
  const isActive = job.state === 'pending' || job.state === 'running';
  if (!isActive || (await waitsForOthers(client, job))) return job;
  return unlessEnded(client, job, () => client.pause(job.id));
}

async function cancelOpen(host: RunHost, client: RunClient, jobs: readonly JobJson[]): Promise<void> {
  for (const job of jobs.filter(({ finishedAt, deleted }) => finishedAt === null && deleted !== true)) {
    const ended = await unlessEnded(client, job, () => client.cancel(job.id));
    if (ended.state !== 'cancelled') continue;
    host.notify({ kind: 'previous-job-cancelled', job: ended });
  }
}

async function unlessEnded(client: RunClient, { id }: JobJson, act: () => Promise<JobJson>): Promise<JobJson> {
  try {
    return await act();
  } catch (thrown) {
    if (hasCode(thrown, 'WRONG_STATE')) return client.show(id);
    throw thrown;
  }
}

function hasCode(thrown: unknown, code: PolarisError['code']): boolean {
  return thrown instanceof PolarisError && thrown.code === code;
}
