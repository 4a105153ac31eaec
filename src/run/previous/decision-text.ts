/**
 * Words the reasons of the planner for the command line. A message names fields and never their values, which may be
 * credentials.
 */
import { unreachable } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import { shortVersion } from '../../protocol/api/code.ts';
import { partOf } from '../../protocol/api/job-fields.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { doneText, plainText, pointsOf } from '../../protocol/api/message-text.ts';
import { countOf } from '../../protocol/api/point-names.ts';
import { isUnfinished } from '../../protocol/api/reuse.ts';
import { nothingRan } from '../../rerun/driver.ts';
import type { Change, Changed, Facts, Refusal, Repetition, Reuse, StartOver } from '../../rerun/facts.ts';
import { changesCodeAndTables, conflictOf } from '../../rerun/planner.ts';
import { tableOf } from '../backfill/backfills.ts';
import { differencesOf, NOTHING_TO_AMEND, namesOf, needsConsent, requestedChanges } from '../model/amendments.ts';
import { AMEND_OR_AGAIN, changedFilesText } from '../model/change-text.ts';
import { isFoundByReuse, type RunJob } from '../model/previous.ts';
import type { Submission } from '../model/submission.ts';

const NAMES_SHOWN = 5;

export function refusalError(reason: Refusal<RunJob>, facts: Facts<RunJob>, request: Submission): PolarisError {
  switch (reason.kind) {
    case 'changed':
      if (reason.change.kind === 'delivery') return deliveryError(reason.job.json);
      return facts.otherFields.some((job) => job === reason.job)
        ? nothingRan(similarText(reason.job, request), similarAdvice(reason, request))
        : nothingRan(conflictText(reason, request), conflictAdvice(reason));
    case 'over':
      return reason.job.state === 'deleted' ? deletedError(reason.job.json) : overError(reason.job.id);
    case 'cancelled':
      return nothingRan(
        `${progressClause(reason.job.json)} was cancelled`,
        facts.canReuse ? 'Add --amend to finish it, or --again to run all rows' : 'Add --again to run all rows',
      );
    case 'concurrent':
      return new PolarisError(
        'ALREADY_RUNNING',
        `${facts.concurrent?.holder} has the same command with another input; end it first`,
      );
    case 'running':
      return nothingRan(
        `job ${reason.job.id} of this run is still running`,
        `Wait for its end, or stop it with: polaris job pause ${reason.job.id}`,
      );
    case 'removed':
      return new PolarisError(
        'RUN_REMOVED',
        'the last job of this command was cleaned up, so no row can be reused; nothing ran',
      );
    case 'deleted':
      return deletedError(reason.job.json);
    case 'nothing-to-amend':
      return new PolarisError('JOB_NOT_FOUND', NOTHING_TO_AMEND);
    case 'not-reusable':
      return nothingRan(
        `the input or range differs from that of ${progressClause(reason.job.json)} and the answers of this command cannot move to other points`,
        'Restore it to continue that job, or use --again to run all rows',
      );
    case 'respelled':
      return nothingRan(
        `job ${reason.job.id} has done ${countOf(reason.job.comparison?.done ?? 0)} of these rows, but with another spelling of numbers or dates, or with other columns or --files`,
        'Add --amend to keep them as done, or --again to run all rows',
      );
    case 'unfinished': {
      const { job, rows } = reason;
      const keep =
        facts.canReuse && !job.isReadOnly ? 'Add --reuse to run only the others, or' : 'Leave them out, or add';
      return nothingRan(
        `the input has changed, and the unfinished at-most-once job ${job.id} ${hasDone(job)} ${countOf(rows)} of its rows`,
        `${keep} --again to run all rows`,
      );
    }
    case 'repeats-effects': {
      const { reused } = reason;
      const why = reused === undefined ? 'it is unfinished' : `only job ${reused.id} can be reused`;
      // `--amend` would accept this change, too.
      const change = reused && conflictOf(facts, reused)?.reason.change;
      const also = change === undefined ? '' : `Also, ${changeText(change)}. `;
      return nothingRan(
        `${repetitionText(reason)}, and ${why}`,
        `${also}Remove those rows from this input, or add --amend to run them again`,
      );
    }
    default:
      return unreachable(reason);
  }
}

export function overError(id: string): PolarisError {
  return nothingRan(
    `job ${id} has finished this work, and running it again would repeat its effects`,
    'Add --again to repeat them, or --run-name NAME to skip the finished work from now on',
  );
}

function deletedError({ id, state }: JobJson): PolarisError {
  const detail = `this command has run before: job ${id} ended as ${state}, and its result has been deleted since`;
  return new PolarisError('JOB_NOT_FOUND', `${detail}. Add --again to start over`);
}

/** Says why a new job runs rows that a previous one has done or left. Returns null if the user expects that. */
export function newJobText(
  decision: Reuse<RunJob> | StartOver<RunJob>,
  facts: Facts<RunJob>,
  request: Submission,
): string | null {
  const { reason, repeated } = decision;
  const repetition = repeated ? `${repetitionText(repeated)}, and they run again` : null;
  switch (reason.kind) {
    case 'again':
      return facts.isNamed ? forgottenText(facts) : null;
    case 'first-run':
      return facts.reuse ? 'no earlier job of this command is known, so all rows run' : null;
    case 'concurrent':
      return `the input has changed, so this is a new job over all rows, beside ${facts.concurrent?.holder}`;
    case 'over':
      return null;
    case 'no-shared-rows':
      return repetition ?? 'no earlier job of this command has these rows, so all rows run';
    case 'other-rows':
      return otherRowsText(reason.job, request, facts.canReuse);
    case 'changed':
      return restartText(reason, facts, request);
    case 'repair':
    case 'requested':
    case 'named':
      return repetition;
    default:
      return unreachable(reason);
  }
}

/** `--again` with a few rows also drops the other rows of the name, which the user may not expect. */
function forgottenText({ own, otherRows }: Facts<RunJob>): string | null {
  const job = own ?? otherRows[0];
  if (job === undefined || (job === own && !job.absentRows)) return null;
  const rows = job.done + job.uncertain + (job.absentRows ?? 0);
  return rows === 0
    ? null
    : `--again starts the run over, so it forgets all its rows (${countOf(rows)}), also those of other inputs`;
}

function restartText({ job, change }: Changed<RunJob>, facts: Facts<RunJob>, request: Submission): string | null {
  const why = changeText(change);
  if (facts.otherFields.includes(job)) {
    if (!isUnfinished(job.json))
      return `this command has another token, which may be another account, so all points run; job ${job.id} had done ${countOf(job.done)} of them`;
    const way = change.kind === 'fixed-fields' ? '' : '; with --amend, only the rows that are left would have run';
    return `${similarText(job, request)}. This is a new job over all rows${way}`;
  }
  if (facts.reuse)
    return `${why}, so no row of job ${job.id} is reused; with --amend they are, if it is given from the start`;
  return job.comparison
    ? allRowsText(why, job, true, facts.canReuse)
    : `${why} since job ${job.id}, so this is a new one`;
}

/**
 * Explains why the job has another key than the command. The key covers the input, the range, the files of the rows and
 * all fields.
 */
function otherRowsText(job: RunJob, request: Submission, canReuse: boolean): string | null {
  const needsAmend = job.comparison?.isLoose === true;
  const { done, rows } = job.comparison ?? {};
  // A comparison ignores the types of columns, but a function gets no answers of other types.
  if (job.json.input?.dataset !== request.input && done === rows && rows === job.json.progress.total && request.code)
    return allRowsText('the input has changed, or is read with other options', job, needsAmend, false);
  if (job.json.input?.dataset !== request.input) return allRowsText('the input has changed', job, needsAmend, canReuse);
  const names = namesOf(differencesOf(job.json, request));
  // These fields check the answers, so do not suggest `--reuse`, which would keep unchecked ones.
  if (names.length > 0) return `${changeText({ kind: 'fields', names })} than job ${job.id}, so all rows run`;
  const why = request.files === undefined ? 'this command has another range' : 'files of the rows have changed';
  return allRowsText(why, job, needsAmend, canReuse);
}

function allRowsText(why: string, job: RunJob, needsAmend: boolean, canReuse: boolean): string | null {
  const { json, comparison, uncertain } = job;
  if (!comparison) return null;
  const head = `${why}, so all ${countOf(comparison.rows)} rows run`;
  const begun = Math.min(uncertain, comparison.begun);
  if (comparison.done + begun === 0)
    return isUnfinished(json) ? `${head}; ${progressClause(json)} stays unfinished` : null;
  const before = `${head}; job ${json.id} had done ${countOf(comparison.done)} of them${begun > 0 ? ` and perhaps ${countOf(begun)} more` : ''}`;
  if (job.isAside && isUnfinished(json) && isFoundByReuse(job) && (canReuse || comparison.isRepair))
    return `${before} before it was set aside, and --amend would have kept them`;
  return canReuse && isFoundByReuse(job)
    ? `${before}, and ${needsAmend ? '--reuse --amend' : '--reuse'} runs only the others, if it is given from the start`
    : before;
}

export function changeText({ kind, names = [] }: Change): string {
  const [fields, files] = [plainText(names.join(', ')), plainText(names.slice(0, NAMES_SHOWN).join(' or '))];
  switch (kind) {
    case 'delivery':
      return 'this command has another delivery';
    case 'fixed-fields':
    case 'fields':
    case 'refused-token':
      return `this command has another ${fields}`;
    case 'token':
      return `this command has another ${fields}, which may be another account`;
    case 'code':
    case 'objects':
      return 'the code has changed';
    case 'tables': {
      const tables = names.map((name) => `"${name}"`).join(', ');
      return names.length === 1 ? `the table ${tables} has changed` : `the tables ${tables} have changed`;
    }
    case 'planned-input':
      return `the dataset "${fields}" has changed`;
    case 'opened-files':
      return changedFilesText(names);
    case 'script':
    case 'argument-files':
      return `${files} has changed`;
    case 'row-files':
      return `${files}, which a done row names, has changed`;
    case 'variables':
      return `done rows had another value of ${fields}`;
    case 'lost-files':
      return `what done rows wrote to ${files} is gone or overwritten`;
    case 'shell-function':
      return 'an exported function has changed';
    case 'file-digests':
      return 'the earlier job has not read its files for --files';
    case 'mixed-versions':
      return 'the earlier job has rows of two versions of its code or its fields';
    case 'newer-answers':
      return `job ${names[0]} has newer answers for some rows`;
    case 'shell':
      return `an earlier release ran the script with dash, which misreads ${files}, so rows that count as done may be wrong`;
    default:
      return unreachable(kind);
  }
}

function conflictText({ job: { json }, change }: Changed<RunJob>, request: Submission): string {
  const { id, code, options, progress, named } = json;
  const absent = named?.absentRows ? `, beside ${countOf(named.absentRows)} of earlier inputs` : '';
  const [before, now] = [code?.version ?? '', request.code?.version ?? ''].map(shortVersion);
  const versions = change.kind === 'code' ? ` from ${before} to ${now}` : '';
  const subject =
    change.kind !== 'code' || options.delivery === 'at-least-once' ? 'job' : `the ${options.delivery} job`;
  return `${changeText(change)}${versions}, and ${subject} ${id} has ${countOf(progress.done)} of ${pointsOf(progress.total)} done${absent}`;
}

function conflictAdvice({ job, change: { kind, names = [] } }: Changed<RunJob>): string {
  if (kind === 'newer-answers')
    return `Add --amend to keep the older answers, since only one job can be reused. Or repeat the command of job ${names[0]} to continue it, or run all rows with --again`;
  if (kind === 'tables') {
    const again = 'The tables of a job are fixed. Use --again to run all rows with the new ones';
    return changesCodeAndTables(job) ? again : `${again}, or --amend to keep the job with the old ones`;
  }
  return kind === 'fixed-fields'
    ? '--amend cannot change that. Its own command continues it, and --again runs all rows'
    : AMEND_OR_AGAIN;
}

function deliveryError({ id, options }: JobJson): PolarisError {
  const detail = `job ${id} of this command is ${options.delivery}, which cannot change`;
  return new PolarisError(
    'SPEC_CONFLICT',
    `${detail}. Leave out --delivery to continue it, or start over with --again`,
  );
}

function similarText({ json: job }: RunJob, request: Submission): string {
  const requested = requestedChanges(job, request);
  const fields = plainText(
    namesOf(requested.some(needsConsent) ? requested.filter(needsConsent) : requested).join(', '),
  );
  const field = (name: string): string => plainText([partOf(job.metadata, [name])].flat().join('; '));
  const status =
    tableOf(job) === null
      ? `unfinished, with ${doneText(job)} done`
      : `an unfinished backfill of ${field('table')}, with ${doneText(job)} done (${field('statement')})`;
  return `job ${job.id} is ${status}, and this command differs from it in ${fields}`;
}

function similarAdvice({ job, change: { kind, names = [] } }: Changed<RunJob>, request: Submission): string {
  const again = '--again to run all rows in a job of its own';
  if (job.isMasked) return `Add --amend with an access token of the role operate, or ${again}`;
  if (kind === 'fixed-fields')
    return `Its own command continues it, and --amend cannot change ${plainText(names.join(', '))}. Use ${again}`;
  const hasOtherToken = requestedChanges(job.json, request).some((difference) => difference.kind === 'tokens');
  const why = hasOtherToken ? 'Another token may be another account. ' : '';
  return `${why}Add --amend to apply the change to the rows that are left, or ${again}`;
}

function hasDone({ uncertain }: RunJob): string {
  return uncertain > 0 ? 'may have done' : 'has done';
}

export function repetitionText({ job, rows }: Repetition<RunJob>): string {
  return `job ${job.id}, over another input, ${hasDone(job)} ${countOf(rows)} of the rows that are left to run`;
}

export function progressClause({ id, progress }: JobJson): string {
  return `job ${id}, with ${countOf(progress.done)} of ${pointsOf(progress.total)} done,`;
}
