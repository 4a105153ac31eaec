/**
 * Decides which job a `sql` command has in the database that it connects to now. One command line can reach several
 * databases, as through PGDATABASE.
 *
 * A fence is copied and restored with its data, so a fence that records a job is authoritative. A fence without the job
 * means another database only if the job's mark says so. If the mark names this database, the fence was cleaned up or
 * the data restored, and the command is refused.
 *
 * Invariants: a result is valid only if this fence has all its points · no job of another database is continued or
 * cancelled.
 */

import { PolarisError } from '../../base/errors.ts';
import {
  type Acceptance,
  type DatabaseMark,
  type FenceAnswer,
  isSameDatabase,
  type RecordedJob,
  runMarkOf,
} from '../../protocol/api/backfill-run.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { nothingRan } from '../../rerun/driver.ts';
import { sinkProblem } from '../../state/model/sink-problem.ts';

type Choice =
  | { readonly kind: 'known'; readonly job: JobJson }
  | { readonly kind: 'takeover'; readonly recorded: RecordedJob }
  | { readonly kind: 'new' };

const AGAIN = 'add --again to run it over all rows';
/** A URL that names its host and its database, and so leaves neither to a variable or a service file. */
const WHOLE_URL = /^[\w+]+:\/\/(?:[^/?]*@)?[^/?@]+\/[^/?]/;

const OBSTACLES: { readonly [obstacle in NonNullable<RecordedJob['obstacle']>]: string } = {
  amended: 'its fields were changed since, and only the command with the new ones continues it',
  code: 'it began with other code, which alone continues it',
  delivery: 'it is exactly-once, which cannot change',
  deleted: 'its rows in polaris_fence_segment were deleted',
  schema: 'it is in another schema than the fenceSchema of this command',
};

/** @param known the jobs of the command, newest first @throws PolarisError WRONG_STATE where it cannot be decided */
export function chooseJob(known: readonly JobJson[], answer: FenceAnswer): Choice {
  const { database, held, own } = answer;
  const job = known.find((one) => one.id === held?.job || isOf(database, one));
  const isHeld = job !== undefined && job.id === held?.job;
  const isUnbegun = job !== undefined && !isHeld && job.progress.done === 0 && job.deleted !== true;
  if (own !== null && own.job !== held?.job && !(isUnbegun && job.finishedAt === null)) {
    const namesake = known.find(({ id }) => id === own.job);
    if (namesake === undefined || runMarkOf(namesake)?.origin !== own.origin) return takeover(own, namesake);
  }
  if (job === undefined && answer.planless !== null) throw planlessError(answer.planless);
  if (job === undefined) return withoutMarks(known);
  if (!hasFence(job) || isUnbegun) return { kind: 'known', job };
  const done = isHeld ? held.done : 0;
  if (done === 0 && (job.progress.done > 0 || !isHeld)) {
    const why = 'The database was restored to a time before the job, or its tables polaris_fence_* were cleaned up';
    throw nothingRan(
      `job ${job.id} has run in this database, whose fence does not have it`,
      `${why}. If no row has its change, ${AGAIN}`,
    );
  }
  if (job.state === 'done' && done < job.progress.total) {
    const status = `the fence of this database has only ${shareText(done, job.progress.total)} of it, as after a restore`;
    throw nothingRan(
      `job ${job.id} is done, but ${status}`,
      `To run the others, repeat the command after: polaris job verify ${job.id} --sink. Or ${AGAIN}`,
    );
  }
  return { kind: 'known', job };
}

/**
 * Refuses a job whose table was replaced while its fence was not. Restoring a dump has that effect if the fence was
 * created after the dump.
 * @throws PolarisError WRONG_STATE
 */
export function refuseOutdated(choice: Exclude<Choice, { kind: 'new' }>, { outdated = [] }: FenceAnswer): void {
  const job = choice.kind === 'known' ? choice.job.id : choice.recorded.job;
  if (!outdated.includes(job)) return;
  throw nothingRan(
    `the table was created anew, emptied or rewritten since job ${job} began, and its fence was not`,
    `If the table was restored, ${AGAIN}. If it still has the changes of that job, as after ALTER TABLE, add --amend`,
  );
}

/** Returns what `--amend` accepts about the tables of the job. That is only what an earlier command would report. */
export function acceptanceOf(choice: Choice, { outdated = [] }: FenceAnswer): Acceptance | null {
  if (choice.kind === 'new') return null;
  if (choice.kind === 'known' && sinkProblem(choice.job.sink) !== null) return { job: choice.job.id, what: 'loss' };
  const job = choice.kind === 'known' ? choice.job.id : choice.recorded.job;
  return outdated.includes(job) ? { job, what: 'rewrite' } : null;
}

/** Formats progress as a percentage, since the fence counts points, and the user thinks in rows. */
export function shareText(done: number, total: number): string {
  return `about ${Math.min(99, Math.ceil((100 * done) / total))}%`;
}

export function twinError({ job, done, total, isDone }: RecordedJob): PolarisError {
  const status = isDone ? 'all rows' : shareText(done, total);
  return nothingRan(
    `job ${job} has done ${status} of the same backfill in this database, with another user, token or spelling of its fields`,
    `Add --amend to make it the job of this command, or ${AGAIN} once more`,
  );
}

export function hiddenError({ schema, role }: NonNullable<FenceAnswer['hidden']>): PolarisError {
  return nothingRan(
    `the role ${plainText(role)} may have run this backfill already, and this user cannot read its progress`,
    `Grant this user USAGE on the schema ${plainText(schema)} and SELECT on its tables polaris_fence_*. Or, if no row has the change, ${AGAIN}`,
  );
}

export function olderError(id: string): PolarisError {
  return nothingRan(
    `the database has job ${plainText(id)}, an unfinished backfill of an earlier release that does not name its table. It may be this one with another password`,
    `Finish it where it began, or delete its rows in polaris_fence_segment if it was given up. Or, if no row has the change, ${AGAIN}`,
  );
}

/** Whether the mark of a job names this database. */
export function isOf(database: DatabaseMark, job: JobJson): boolean {
  const run = runMarkOf(job);
  return run !== null && isSameDatabase(run.database, database);
}

function hasFence({ options, deleted }: JobJson): boolean {
  return deleted === true || options.delivery === 'exactly-once';
}

/** @param namesake a job with the same id and another plan */
function takeover(recorded: RecordedJob, namesake: JobJson | undefined): Choice {
  const { job, obstacle } = recorded;
  if (namesake?.deleted === true) return { kind: 'known', job: namesake };
  if (namesake === undefined && obstacle === null) return { kind: 'takeover', recorded };
  const why = obstacle === null ? 'the job that has this id here began in another database' : OBSTACLES[obstacle];
  throw nothingRan(
    `the database has the progress of this backfill (job ${job}), but ${why}`,
    `Repeat the command where it began, or ${AGAIN} once more`,
  );
}

/** Chooses among the jobs that do not name their database: those stored without a mark, and deleted ones. */
function withoutMarks(known: readonly JobJson[]): Choice {
  const job = known.find((one) => runMarkOf(one) === null);
  if (job === undefined) return { kind: 'new' };
  const { url = '' } = (job.metadata ?? {}) as { readonly url?: string };
  const isUnplanned = job.progress.total === 0 && job.finishedAt === null;
  if (job.deleted === true || isUnplanned || (!hasFence(job) && WHOLE_URL.test(url))) return { kind: 'known', job };
  if (job.progress.done === 0) return { kind: 'new' };
  const why = hasFence(job)
    ? 'the fence of this database does not have it. It ran in another database, or this one was restored or cleaned up'
    : 'its url leaves the database to the environment, and the job has no record of it';
  throw nothingRan(`job ${job.id} belongs to this command, but ${why}`, `If no row here has its change, ${AGAIN}`);
}

export function planlessError(id: string): PolarisError {
  return new PolarisError(
    'WRONG_STATE',
    `the database has the progress of this backfill (job ${id}) without its plan, and its record is not here. ` +
      `Repeat the command in the folder or on the cluster where it began, or ${AGAIN} once more`,
  );
}
