/**
 * The database's part in starting a `sql` command: it decides which of the command's jobs count, and provides the mark
 * with which a job is submitted.
 */
import { randomInt } from 'node:crypto';
import { PolarisError } from '../../base/errors.ts';
import { unless } from '../../base/failures/expected-errors.ts';
import {
  type FenceAnswer,
  fieldsHash,
  OLDER_JOBS_MAX,
  type RecordedJob,
  type RunMark,
  runMarkOf,
} from '../../protocol/api/backfill-run.ts';
import type { Fields } from '../../protocol/api/job-fields.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { isContinuable } from '../../protocol/api/reuse.ts';
import { nothingRan } from '../../rerun/driver.ts';
import { newestFirst } from '../../rerun/previous-job.ts';
import { NOTHING_TO_AMEND } from '../model/amendments.ts';
import type { Invocation, Start } from '../model/backend.ts';
import type { Submission } from '../model/submission.ts';
import type { Work } from '../model/work.ts';
import { askDatabase, commandMarkOf } from './ask-database.ts';
import { mayBeUnchanged, refuseUnfinished, tableOf } from './backfills.ts';
import {
  acceptanceOf,
  chooseJob,
  hiddenError,
  isOf,
  olderError,
  refuseOutdated,
  shareText,
  twinError,
} from './database-jobs.ts';

/** The jobs of a command, classified by the database that the command connects to. */
export interface BackfillStatus {
  /** The job that the command continues or prints. */
  readonly newest: JobJson | undefined;
  /** The jobs that a newer one replaces, with `newest` unless that began in another database. */
  readonly known: readonly JobJson[];
  /** The jobs of other databases, which must not be worked now. */
  readonly elsewhere: readonly JobJson[];
  /** The job that only the database knows. */
  readonly lost: RecordedJob | null;
  /** The database's answer. Null for other job types, and if the cluster cannot ask. */
  readonly answer: FenceAnswer | null;
}

/**
 * The epochs of a takeover begin between one and two such steps above the fence. The former owner would need four
 * million log entries to get there, and a job can be taken over a million times before its epochs are no safe integers.
 */
const EPOCH_STEP = 2 ** 32;
/** The longest wait for a takeover that has no work. It takes a few transactions. */
const CONFIRM_MS = 120_000;

/**
 * @param jobs of the command, newest first
 * @throws RunOfOtherDatabase; PolarisError WRONG_STATE, JOB_NOT_FOUND, and as `askDatabase`
 */
export async function statusOf(invocation: Invocation, jobs: readonly JobJson[]): Promise<BackfillStatus> {
  const { host, engine, work } = invocation;
  const unasked = { newest: jobs[0], known: jobs, elsewhere: [], lost: null, answer: null };
  if (work.request.name !== 'sql') return unasked;
  let answer = await askDatabase(invocation, jobs);
  if (answer === null) {
    if (jobs.length === 0) refuseChangeOfNothing(work, null);
    if (jobs[0]?.state === 'done' && !work.isAgain)
      host.warn('this cluster cannot ask the database whether it has the job; polaris job verify --sink does');
    return unasked;
  }
  // A job keeps its id when it is amended, so the key of the command may not lead to it.
  const named =
    answer.own === null || jobs.some(({ id }) => id === answer?.own?.job)
      ? null
      : await engine.client.show(answer.own.job).catch(unless('JOB_NOT_FOUND'));
  const all = named === null ? jobs : [named, ...jobs].sort(newestFirst);
  if (named !== null) answer = (await askDatabase(invocation, all)) ?? answer;
  const { database, held } = answer;
  const choice = work.isAgain ? null : chooseJob(all, answer);
  if (choice?.kind === 'new') refuseChangeOfNothing(work, answer.other);
  else if (choice !== null && !work.isAmend) refuseOutdated(choice, answer);
  const chosen = choice?.kind === 'known' ? choice.job : undefined;
  if (chosen !== undefined) refuseReplaced(chosen, answer);
  const accepts =
    choice !== null && work.isAmend && !work.request.options?.dryRun ? acceptanceOf(choice, answer) : null;
  if (accepts !== null) await askDatabase(invocation, all, accepts);
  const known = all.filter(
    (job) => isOf(database, job) || (runMarkOf(job) === null && (job === chosen || job.id === held?.job)),
  );
  const newest = work.isAgain ? known[0] : chosen;
  const elsewhere = all.filter((job) => !known.includes(job) && job !== newest);
  if (chosen !== undefined && !known.includes(chosen)) {
    host.notify(
      `Job ${chosen.id} began at another address. This database has its progress, so it is a copy, or has moved.`,
    );
  } else if (choice?.kind === 'new' && elsewhere[0] !== undefined) {
    const detail = `job ${elsewhere[0].id} of this command belongs to another database`;
    if (work.request.id !== undefined) throw new PolarisError('SPEC_CONFLICT', `${detail}; give another --id`);
    host.notify(
      `The job ${elsewhere[0].id} of this command belongs to another database, so this one gets a job of its own.`,
    );
  }
  return { newest, known, elsewhere, lost: choice?.kind === 'takeover' ? choice.recorded : null, answer };
}

/**
 * Thrown when a command with changed fields has found a run that has no job in this database. The command then needs a
 * run of its own.
 */
export class RunOfOtherDatabase extends Error {}

/**
 * Refuses to start a new job if the command was meant to change an existing one.
 * @throws RunOfOtherDatabase; PolarisError JOB_NOT_FOUND
 */
function refuseChangeOfNothing(
  { adopted, isAmend, source, catchUp, runName }: Work,
  unfinished: RecordedJob | null,
): void {
  if (adopted !== undefined) throw new RunOfOtherDatabase();
  if (!isAmend || source !== null || runName !== undefined) return;
  if (unfinished === null) throw new PolarisError('JOB_NOT_FOUND', NOTHING_TO_AMEND);
  if (catchUp !== undefined) {
    const way = `run polaris job set ${unfinished.job} statement='…' where that job began, then the command as it was`;
    throw new PolarisError(
      'JOB_NOT_FOUND',
      `--amend does not reach a round of --catch-up; nothing ran. Instead, ${way}`,
    );
  }
  const detail = `only the database knows job ${unfinished.job}, the unfinished backfill of this table; nothing ran`;
  throw new PolarisError(
    'JOB_NOT_FOUND',
    `${detail}. Take it over with its own command and --option pauseAfter=1, then repeat this one`,
  );
}

/**
 * Points the invocation at the job of this database. A command with changed fields finds its run by the newest job,
 * which may belong to another database.
 * @throws as `statusOf`
 */
export function inThisDatabase(invocation: Invocation, { elsewhere }: BackfillStatus, job: JobJson): Invocation {
  const { adopted, isAmend, request } = invocation.work;
  if (adopted === undefined || !elsewhere.some(({ id }) => id === adopted.job)) return invocation;
  const fits =
    (isAmend && isContinuable(job)) || fieldsHash(job.metadata as object) === fieldsHash(request.metadata ?? {});
  if (fits) return { ...invocation, work: { ...invocation.work, adopted: { ...adopted, job: job.id } } };
  if (!isContinuable(job)) throw new RunOfOtherDatabase();
  throw nothingRan(
    `this database has job ${job.id}, which is unfinished and has the earlier fields`,
    'Add --amend to apply the change to the rows that are left',
  );
}

/** Whether a job has stopped before it changed a row, so that another one would change none twice. */
export function isUnchanged(answer: FenceAnswer | null, job: JobJson): boolean {
  const other = answer?.other;
  const isSame = other?.job === job.id && other.origin === runMarkOf(job)?.origin;
  return isSame && other.isUnchanged === true && mayBeUnchanged(job);
}

/**
 * Refuses a job that a corrected command has replaced, since that command cannot cancel a job of a local folder.
 * @throws PolarisError WRONG_STATE
 */
function refuseReplaced(job: JobJson, { own, replacedBy }: FenceAnswer): void {
  if (replacedBy === undefined || own?.job !== job.id || !mayBeUnchanged(job)) return;
  throw nothingRan(
    `job ${job.id} had changed no row, and job ${replacedBy} of another command has replaced it`,
    'Add --again to run this one over all rows, also those that the other has changed',
  );
}

/**
 * Checks for a conflicting backfill before a new job is submitted.
 * @throws PolarisError WRONG_STATE if the folder, the cluster or the database has or may have an unfinished backfill of
 * the table, or a duplicate of this one
 */
export async function refuseSecondBackfill(
  { backend, work }: Invocation,
  { answer, elsewhere }: BackfillStatus,
): Promise<void> {
  const table = tableOf(work.request);
  if (table === null) return;
  const jobs = await backend.backfills(table, work);
  const other = answer?.other ?? null;
  const isCancelled = ({ job: id, origin }: RecordedJob): boolean =>
    jobs.some((job) => job.state === 'cancelled' && runMarkOf(job)?.origin === origin && job.id === id);
  const isHere = (job: JobJson): boolean =>
    runMarkOf(job) === null
      ? !elsewhere.some(({ id }) => id === job.id)
      : answer === null || isOf(answer.database, job);
  const unchanged = jobs.find((job) => isUnchanged(answer, job));
  refuseUnfinished(table, jobs.filter(isHere), unchanged?.id);
  if (answer?.twin != null && answer.own === null && !isCancelled(answer.twin)) throw twinError(answer.twin);
  if (answer?.hidden !== undefined) throw hiddenError(answer.hidden);
  for (const [at, id] of (answer?.older ?? []).entries()) {
    // A job that is known here was compared above. A full list may leave out one that is not.
    if (at === OLDER_JOBS_MAX - 1 || !(await backend.runs.has(id, undefined))) throw olderError(id);
  }
  if (other === null || isCancelled(other) || unchanged !== undefined) return;
  const name = plainText(String(work.request.metadata?.['table']));
  throw new PolarisError(
    'WRONG_STATE',
    `the database has job ${other.job}, an unfinished backfill of ${name} by another command, with ${shareText(other.done, other.total)} done. ` +
      'Its own command continues it. Add --again to run this one over all rows, also those that it has changed',
  );
}

/** The request for the job `id`, with its mark. */
export function withRunMark(
  invocation: Invocation,
  { answer, lost }: BackfillStatus,
  id: string,
  request: Submission,
): Submission {
  const { after } = invocation.work;
  // Without its mark, a round would be planned over the whole table.
  if (answer === null && after !== undefined) throw new PolarisError('WRONG_STATE', 'this cluster cannot catch up');
  if (answer === null) return request;
  const { database, ownerMax, epochMax } = answer;
  // Two machines that submit to one cluster at the same time must submit the same job.
  const random = invocation.backend.scope === null ? randomInt(EPOCH_STEP) : 0;
  const owner = (lost === null ? ownerMax + 1 : Math.max(ownerMax, epochMax) + EPOCH_STEP) + random;
  const origin = lost?.origin ?? `${database.address}-${owner}`;
  const run: RunMark = {
    ...commandMarkOf(invocation),
    job: id,
    database,
    origin,
    owner,
    ...(lost && { isTakeover: true }),
  };
  const given = request.metadata?.['planned'] as Fields | undefined;
  return {
    ...request,
    metadata: { ...request.metadata, planned: { points: 'plain', ...given, run: { ...run, ...(after && { after }) } } },
  };
}

/**
 * Returns the start of a job that takes over one known only to the database. Its tasks skip the points that the fence
 * has recorded.
 */
export async function takenOver(
  { host, engine, signal }: Invocation,
  job: JobJson,
  { done, isDone, doneAt, isAmended }: RecordedJob,
): Promise<Start> {
  if (isAmended === true) host.warn(`job ${job.id} was amended, so some of its rows have had earlier fields`);
  if (!isDone || done < job.progress.total) {
    host.notify(`Job ${job.id} is not known here, but the database has its plan and its progress.`);
    const { rows, progress } = job;
    const inRows = rows && {
      ...rows,
      done: Math.floor((rows.total * done) / progress.total),
      isExact: rows.isTotalExact && rows.total === progress.total,
    };
    return {
      job: { ...job, progress: { ...progress, done }, ...(inRows && { rows: inRows }) },
      how: 'continued',
      retried: 0,
    };
  }
  const since = doneAt === null ? '' : ` since ${plainText(doneAt)}`;
  host.notify(`Job ${job.id} is not known here, but the database has all of it${since}, so no row is changed again.`);
  engine.startWork();
  const ended = await engine.client.wait(job.id, { signal, untilStalled: true, timeoutMs: CONFIRM_MS });
  if (ended.state !== 'done') return { job: ended, how: 'continued', retried: 0 };
  return { job: { ...ended, finishedAt: doneAt ?? ended.finishedAt }, how: 'stored', retried: 0 };
}

/**
 * Refuses a takeover with another range. The database finds the job by its run name alone, and has compared only its
 * fields and its code.
 * @throws PolarisError WRONG_STATE
 */
export function refuseChangedTakeover({ lost, answer }: BackfillStatus): void {
  if (lost === null || answer?.twin?.job === lost.job) return;
  throw nothingRan(
    `only the database knows job ${lost.job} of this run, which had another range`,
    'Its own command takes it over, and --again runs all rows',
  );
}
