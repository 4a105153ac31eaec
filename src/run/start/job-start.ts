/**
 * The actions of `polaris run` for the driver of the planner: it continues the job of a command, or submits a new one.
 *
 * The cluster is the only record. The first job of a command has its key as id, so a submit that is repeated after a
 * crash finds it. Later jobs are found by a label. Each step may be the last one before a
 * crash: the next command does the rest.
 *
 * Invariant: of the jobs of one command, only the newest is worked; for `sql`, the newest of the database that it
 * reaches.
 */

import { PolarisError } from '../../base/errors.ts';
import { unless } from '../../base/failures/expected-errors.ts';
import { derivedId } from '../../base/ids/derived-id.ts';
import { defaultOptions } from '../../protocol/api/default-options.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { doneText } from '../../protocol/api/message-text.ts';
import { withMissingData } from '../../protocol/api/restored-jobs.ts';
import { isEarlierProgress } from '../../protocol/api/sink-text.ts';
import { drive } from '../../rerun/driver.ts';
import type { Facts, Keep, Reuse, StartOver } from '../../rerun/facts.ts';
import { withNewestJob } from '../../rerun/named-run.ts';
import { isWanted, keepsAnswers, plan } from '../../rerun/planner.ts';
import { jobAfter, needsWork } from '../../rerun/previous-job.ts';
import { commandMarkOf } from '../backfill/ask-database.ts';
import {
  type BackfillStatus,
  inThisDatabase,
  isUnchanged,
  refuseChangedTakeover,
  refuseSecondBackfill,
  statusOf,
  takenOver,
  withRunMark,
} from '../backfill/backfill-start.ts';
import { tableOf } from '../backfill/backfills.ts';
import { planlessError } from '../backfill/database-jobs.ts';
import type { Engine, Invocation, Start } from '../model/backend.ts';
import type { RunClient, RunHost } from '../model/host.ts';
import { keyOfJob, RUN_LABEL } from '../model/identity.ts';
import { doneBeforeLabel, FOLLOWS_LABEL, type RunJob } from '../model/previous.ts';
import type { Submission } from '../model/submission.ts';
import type { Work } from '../model/work.ts';
import { isOfFixedData, withChangedData } from '../previous/changed-data.ts';
import { ownJob } from '../previous/changes.ts';
import { changeText, newJobText, overError, refusalError, repetitionText } from '../previous/decision-text.ts';
import { factsOf } from '../previous/find-previous.ts';
import { acceptCommand, factsUnderName, namedRequest } from '../previous/named-job.ts';
import { acceptOpenedFiles } from '../versions/opened-files.ts';
import { adoptedJob } from './adopt-job.ts';
import { changeFields } from './change-fields.ts';
import { jobsOf, laterId } from './command-jobs.ts';
import { continueJob, takesCode, waitsForOthers } from './continue-job.ts';
import { withDeletedJob } from './deleted-job.ts';
import { compareRows, digestAnswers, submitReusing } from './reuse-rows.ts';
import { markUnread, renewLabels, repeatedBeforeLabel, withOwnLabels } from './run-labels.ts';

type NewJob = Reuse<RunJob> | StartOver<RunJob>;

/** @throws PolarisError if the planner refuses, and as `statusOf` and a submit */
export async function startJob(invocation: Invocation): Promise<Start> {
  const { backend, engine, work } = invocation;
  const { runName } = work;
  if (runName !== undefined)
    return withNewestJob(engine.client, runName, (newest) => startNamed(invocation, runName, newest));
  const status = await statusOf(invocation, engine.isNew === true ? [] : await jobsOf(engine.client, work));
  const facts = factsOf(work, status.newest === undefined ? null : await ownJob(backend, work, status.newest));
  const unchanged = facts.otherFields.filter(({ json }) => isUnchanged(status.answer, json));
  const otherFields = facts.otherFields.filter((job) => !unchanged.includes(job));
  const start = await act(invocation, status, { ...facts, otherFields }, work.request);
  // A resume of the replaced job would change the rows a second time. A local one has no node that could resume it.
  const replaced = backend.scope === null || start.how !== 'new' ? [] : unchanged.map(({ json }) => json);
  await cancelOpen(invocation.host, engine.client, replaced);
  return start;
}

async function startNamed(invocation: Invocation, name: string, newest: JobJson | null): Promise<Start> {
  const { work } = invocation;
  const status = await statusUnderName(invocation, name, newest);
  const facts = await factsUnderName(invocation, status.newest);
  // The planner keeps a job with changes only if they are accepted, and the job then takes them all.
  const hasChanges = facts.own !== null && facts.own.changes.length > 0;
  const amending = { ...invocation, work: { ...work, isAmend: work.isAmend || hasChanges } };
  const start = await act(amending, status, facts, namedRequest(work, name, newest));
  if (hasChanges && start.how !== 'new') await acceptCommand(invocation, start.job);
  return start;
}

/** Like `statusOf`, for a named run. Only its newest job counts, except that a backfill has one for each database. */
async function statusUnderName(invocation: Invocation, name: string, own: JobJson | null): Promise<BackfillStatus> {
  const { engine, work } = invocation;
  const isBackfill = work.request.name === 'sql';
  const adopted =
    engine.isNew !== true && (own === null || isBackfill) ? await adoptedJob(invocation, name) : undefined;
  const newest = own ?? adopted;
  if (!isBackfill || (newest !== undefined && newest.name !== 'sql')) {
    const status = await statusOf(invocation, []);
    return newest === undefined ? status : { ...status, newest, known: [newest], lost: null };
  }
  const keys = adopted === undefined ? [work.key] : [work.key, keyOfJob(adopted)];
  const jobs = (await Promise.all(keys.map((key) => jobsOf(engine.client, { ...work, key })))).flat();
  const status = await statusOf(
    invocation,
    jobs.filter((job) => job.name === 'sql' || job.deleted),
  );
  refuseChangedTakeover(status);
  if (status.newest !== undefined || status.lost !== null || work.unnamed?.isKnown !== false) return status;
  // Only the database may know the job that the command has had without its name.
  const unnamed = { ...work, key: work.unnamed.key, runName: undefined, isAmend: false };
  const ofUnnamed = await statusOf({ ...invocation, work: unnamed }, []);
  return ofUnnamed.lost === null || ofUnnamed.lost.isAdopted ? status : ofUnnamed;
}

/** @param newRequest is submitted if the planner decides on a new job */
async function act(
  invocation: Invocation,
  status: BackfillStatus,
  given: Facts<RunJob>,
  newRequest: Submission,
): Promise<Start> {
  const { host, engine, work } = invocation;
  const facts = await withChangedData(invocation, await withDeletedJob(invocation, status, given));
  const { lost } = status;
  // `--amend` makes the job of another spelling that of the command.
  if (lost?.isDone && lost.done >= lost.total && !keepsAnswers(facts) && !facts.amend) throw overError(lost.job);
  for (const job of status.elsewhere) await pauseIfPossible(engine.client, job);
  const driveWith = (request: Submission): Promise<Start> =>
    drive(facts, {
      compare: (job) => compareRows(invocation, job, request, isWanted(facts, job)),
      digestAnswers: (job, rows) => digestAnswers(invocation, job, request, rows),
      keep: (decision) => keepJob(invocation, status, decision),
      async submit(decision) {
        if (!work.isAgain && status.lost === null) await refuseSecondBackfill(invocation, status);
        explainNewJob(host, decision, facts, request);
        return replaceJobs(invocation, status, decision, request);
      },
      errorOf: (reason) => refusalError(reason, facts, work.request),
    });
  // A job that exists has its input, so a large one is not uploaded again.
  const needsInput = ['compare', 'reuse', 'start-over'].includes(plan(facts).action);
  const starting = needsInput
    ? withRequest(engine, { ...work, request: newRequest }, driveWith)
    : driveWith(work.request);
  return starting.catch((thrown: unknown) => {
    const previous = [facts.own ?? [], facts.otherRows].flat().map(({ json }) => json);
    throw withMissingData(thrown, previous);
  });
}

function explainNewJob(host: RunHost, decision: NewJob, facts: Facts<RunJob>, request: Submission): void {
  const { reason } = decision;
  const text = newJobText(decision, facts, request);
  // A script would run its edited code, too, so this is no warning.
  if (reason.kind === 'changed' && reason.change.kind === 'code' && reason.job === facts.own)
    host.notify(`The code has changed since job ${reason.job.id}, so this is a new one.`);
  else if (text !== null) host.warn(text);
}

async function keepJob(
  given: Invocation,
  status: BackfillStatus,
  { action, reason: { job }, repeated }: Keep<RunJob>,
): Promise<Start> {
  const { host, engine, work } = given;
  for (const change of job.changes.filter(isOfFixedData))
    host.warn(`${changeText(change)}, but all rows of job ${job.id} use the old content; --again uses the new one`);
  await acceptOpenedFiles(given, job);
  await cancelOpen(
    host,
    engine.client,
    status.known.filter(({ id }) => id !== job.id),
  );
  const invocation = inThisDatabase(given, status, job.json);
  if (action === 'print') {
    await changeFields(invocation, job.json);
    if (work.isAmend) await renewLabels(invocation, job.json, false);
    return { job: job.json, how: 'stored', retried: 0, kept: job };
  }
  if (repeated !== undefined) {
    host.warn(`${repetitionText(repeated)}, and they run again`);
    await engine.client.label(job.id, { labels: doneBeforeLabel(repeated) }).catch(unless('BAD_LABEL'));
  }
  const start = await continueJob(invocation, job);
  await renewLabels(invocation, job.json, takesCode(work, job));
  await markUnread(invocation, job.json);
  return { ...start, kept: job };
}

async function replaceJobs(
  invocation: Invocation,
  status: BackfillStatus,
  decision: NewJob,
  request: Submission,
): Promise<Start> {
  const [{ host, engine }, { known, lost }] = [invocation, status];
  // The previous jobs are cancelled only once the new one is accepted.
  for (const job of known) await pauseIfPossible(engine.client, job);
  const job = await withNewId(invocation, status, (id) =>
    submitJob(invocation, decision, { ...withRunMark(invocation, status, id, request), id }),
  );
  host.forwardWarnings(job);
  await cancelOpen(
    host,
    engine.client,
    known.filter(({ id }) => id !== job.reused?.job),
  );
  if (lost !== null) return takenOver(invocation, job, lost);
  return { job, how: 'new', retried: 0, kept: decision.action === 'reuse' ? decision.reason.job : undefined };
}

/**
 * Chooses the id of a new job, and submits it. A backfill uses its key whenever it can: if its record is lost, the
 * database still knows that id, and refuses it. Other jobs of `--again` never use the key, since a receiver would take
 * their idempotency keys for repetitions.
 */
async function withNewId(
  invocation: Invocation,
  { newest: last, elsewhere, lost, answer }: BackfillStatus,
  submit: (id: string) => Promise<JobJson>,
): Promise<JobJson> {
  const { key, request, isAgain, isOutdated, runName } = invocation.work;
  if (lost !== null) return submit(lost.job);
  // A name that was removed must not get its former idempotency keys. The leader accepts only one of two such submits.
  const isFenced = tableOf(request) !== null && commandMarkOf(invocation).isFenced;
  if (runName !== undefined && !isFenced) return submit(laterId(key));
  // Two machines that start at the same time submit the same job.
  if (!isAgain && last !== undefined) {
    const next = laterId(key, derivedId('changed code', `${last.id} ${request.code?.version}`));
    const isSpent = (await invocation.engine.client.show(next).catch(unless('JOB_NOT_FOUND')))?.deleted === true;
    return submit(isSpent ? laterId(key) : next);
  }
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

function submitJob(invocation: Invocation, decision: NewJob, given: Submission): Promise<JobJson> {
  const { host, engine, work, signal } = invocation;
  signal.throwIfAborted();
  const options = { traceparent: host.environment['TRACEPARENT'], ...host.reportingCode(given.code) };
  const submit = (complete: Submission): Promise<JobJson> => engine.client.submit(complete, options);
  const { reason, repeated } = decision;
  // The first run over a file name follows the last job over another name.
  const first = reason.kind === 'first-run' ? work.previous?.otherRows?.[0] : undefined;
  const followed = reason.kind === 'other-rows' ? reason.job : first;
  const request = withOwnLabels(
    invocation,
    { ...given, labels: { ...given.labels, ...(given.id !== work.key && { [RUN_LABEL]: work.key }) } },
    decision.action === 'reuse' ? decision.reason.job.json : null,
    {
      // After Ctrl-C, a forgotten `--reuse` goes back to that job, which is not compared if its run is over.
      ...(repeated ? doneBeforeLabel(repeated) : followed && { [FOLLOWS_LABEL]: followed.id }),
      ...repeatedBeforeLabel(decision),
    },
  );
  return decision.action === 'reuse' ? submitReusing(invocation, decision.reason, request, submit) : submit(request);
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
  if (!needsWork(job) || (await waitsForOthers(client, job))) return job;
  return jobAfter(client, job.id, client.pause(job.id));
}

async function cancelOpen(host: RunHost, client: RunClient, jobs: readonly JobJson[]): Promise<void> {
  for (const job of jobs.filter(({ finishedAt, deleted }) => finishedAt === null && deleted !== true)) {
    const ended = await jobAfter(client, job.id, client.cancel(job.id));
    if (ended.state !== 'cancelled') continue;
    host.notify(`The earlier job ${ended.id} is cancelled, with ${doneText(ended)} done.`);
  }
}
