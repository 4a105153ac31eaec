/**
 * Words the notices of the engine for the command line. Each notice becomes one line, without its line feed.
 */

import { unreachable } from '../../base/assert.ts';
import type { ReusedJson } from '../../protocol/api/jobs.ts';
import { doneText, plainText, pointsOf } from '../../protocol/api/message-text.ts';
import { aboutOf, countOf } from '../../protocol/api/point-names.ts';
import { FOLDER, RUNS } from '../../run/folder/local-runs.ts';
import { changedFilesText, fieldsRefusedText } from '../../run/model/change-text.ts';
import type { BackfillNotice, FolderNotice, MachineNotice, Notice } from '../../run/model/notices.ts';
import type { Work } from '../../run/model/work.ts';
import { REASONS } from '../../state/model/reasons.ts';
import { renderCodeReport, renderSettings, shortId } from '../terminal/render.ts';
import { newJobText, progressClause } from './decision-text.ts';
import { sourcesChangedText } from './source-text.ts';

const NAMES_SHOWN = 3;
const STILL_INSERTING = 'Incomplete: the application still inserts rows beyond the plan';
const BETWEEN_KEYS = '--catch-up does not reach rows that were inserted between the planned keys';
const TYPES_ADVICE = 'In a new run, --types sets the type from the start';
const FORMER_BODY =
  'the run of this command has objects with the keys 0, 1, … in its body, and keeps them. For lists, add --amend to continue it, or --again to run all rows';
const FORMER_NUMBERING =
  'the run of this command has passed {#} on as text, and keeps that. For numbers, add --again to run all rows';

type NoticeOf<Kind> = Extract<Notice, { readonly kind: Kind }>;

/** Returns null for a notice that the user need not see. */
export function noticeText(notice: Notice): string | null {
  switch (notice.kind) {
    case 'warning':
      return warning(notice.text);
    case 'started':
      return startedText(notice);
    case 'continued':
      return continuedText(notice);
    case 'new-job':
      return newJobLine(notice);
    case 'not-compared':
      return warning(
        `the input has changed, and the rows of ${progressClause(notice.job)} cannot be compared (${notice.detail}), so this is a new job over all rows`,
      );
    case 'rows-of-other-fields':
      return warning(`the rows of job ${notice.jobId} count as done, though it had another ${listText(notice.fields)}`);
    case 'types-kept':
      return warning(`the done rows got ${listText(notice.columns)} as text, so the others do too. ${TYPES_ADVICE}`);
    case 'shell-function-changed':
      return warning(
        `an exported function has changed since job ${notice.jobId}, and the rows that are done stay as they are; --again runs all rows`,
      );
    case 'former-body':
      return warning(FORMER_BODY);
    case 'former-numbering':
      return warning(FORMER_NUMBERING);
    case 'previous-job-cancelled':
      return `The earlier job ${notice.job.id} is cancelled, with ${doneText(notice.job)} done.`;
    case 'code-accepted':
      return renderCodeReport(notice.manifest, notice.report);
    case 'settings-kept':
      return warning(`the job keeps ${renderSettings(notice.settings)}; only a new one, with --again, can differ`);
    case 'parallel-kept':
      return warning(`the job keeps -j ${notice.parallel} for all machines together; -j N changes that`);
    case 'check-unused':
      return warning(`the job has ended, so this "${notice.field}" has checked no answer`);
    case 'fields-kept':
      return warning(`the job keeps its changed ${listText(notice.fields)}; --amend goes back to this command's`);
    case 'fields-changed':
      return `Job ${notice.jobId} has the new ${listText(notice.fields)} for the rows that are left.`;
    case 'fields-refused':
      return warning(fieldsRefusedText(notice.jobId, notice.fields, notice.detail));
    case 'pause-failed':
      return warning(`the job cannot be paused: ${notice.code}`);
    case 'completion-undelivered': {
      const why = notice.error === null ? '' : `: ${notice.error}`;
      return warning(`the same command repeats the notice of the end, which is undelivered${why}`);
    }
    case 'many-processes':
      return `polaris: -j ${notice.parallel} starts up to ${notice.slots} Python processes; if the function is thread-safe, --processes ${notice.cores} starts sooner and needs less memory`;
    case 'many-threads':
      return `polaris: -j ${notice.parallel} makes up to ${notice.slots} instances of the module, one per thread; with --slots 1, the calls of an async function share one`;
    case 'opened-files-changed':
      return warning(openedFilesText(notice));
    case 'sources-changed':
      return warning(sourcesChangedText(notice));
    case 'row-files-changed': {
      const { paths } = notice;
      const more = paths.length > NAMES_SHOWN ? ` and ${countOf(paths.length - NAMES_SHOWN)} more files` : '';
      const names = `${listText(paths.slice(0, NAMES_SHOWN))}${more}`;
      return warning(`${names} changed while the job ran, so no later command reuses those rows`);
    }
    case 'program-edited':
      return warning('the program was edited while the job ran, so its rows may be of two versions');
    case 'machine':
      return `polaris: ${machineText(notice.event)}`;
    default:
      return backfillOrFolderText(notice);
  }
}

function backfillOrFolderText(notice: BackfillNotice | FolderNotice): string {
  switch (notice.kind) {
    case 'database-unchecked':
      return warning('this cluster cannot ask the database whether it has the job; polaris job verify --sink does');
    case 'database-moved':
      return `Job ${notice.jobId} began at another address. This database has its progress, so it is a copy, or has moved.`;
    case 'other-database':
      return `The job ${notice.jobId} of this command belongs to another database, so this one gets a job of its own.`;
    case 'takeover-amended':
      return warning(`job ${notice.jobId} was amended, so some of its rows have had earlier fields`);
    case 'takeover-unfinished':
      return `Job ${notice.jobId} is not known here, but the database has its plan and its progress.`;
    case 'takeover-done': {
      const since = notice.doneAt === null ? '' : ` since ${plainText(notice.doneAt)}`;
      return `Job ${notice.jobId} is not known here, but the database has all of it${since}, so no row is changed again.`;
    }
    case 'catch-up-exhausted':
      return `${STILL_INSERTING}; the backfill has had ${notice.rounds} rounds, and gets no more`;
    case 'catch-up-unfinished':
      return `${STILL_INSERTING}; ${sameCommand({ work: notice })} goes on with them`;
    case 'rows-missed':
      return `Incomplete: ${BETWEEN_KEYS}, and at least ${countOf(notice.count)} may lack the change; check the table`;
    case 'rows-possibly-missed': {
      const doubt = notice.isLarge
        ? 'the table is too large to count them'
        : 'it counts none, but deleted rows would hide them';
      return warning(`${BETWEEN_KEYS}; ${doubt}`);
    }
    case 'previous-run-unreadable':
      return warning(`the run ${notice.run} of this command with another input cannot be opened (${notice.code})`);
    case 'similar-run-unreadable':
      return warning(`the run ${notice.run} may be over the same rows, and cannot be read (${notice.code})`);
    case 'run-left-out':
      return `polaris: warning: run ${notice.run} is left out: ${plainText(notice.detail)}`;
    case 'waiting-for-run': {
      const holder = notice.pid === null ? 'another process' : `process ${notice.pid}`;
      return `polaris: waiting for ${holder}, which has this run open and may be suspended`;
    }
    case 'waiting-for-expiry':
      return `polaris: ${plainText(notice.owner)} has a run open and shows no sign of life; taking it over in ${notice.waitMs / 1_000} s`;
    case 'many-unfinished-runs':
      return `polaris: ${RUNS} keeps ${notice.count} unfinished runs; polaris runs lists them, and polaris runs remove frees them`;
    case 'clean-up-failed':
      return `polaris: warning: old runs were not cleaned up: ${notice.error}`;
    case 'job-not-in-folder':
      return note(`no run of ${FOLDER}/ has the job ${notice.given}; asking ${notice.url}`);
    case 'job-in-folder':
      return note(`job ${notice.jobId} is a run of ${FOLDER}/; for a job of the cluster add --url ${notice.url}`);
    case 'job-not-running':
      return note(`job ${notice.jobId} is not running: ${REASONS.noRun}`);
    case 'check-cancelled':
      return note('the check ends with this command, and is cancelled');
    case 'list-with-cluster':
      return note(
        `these are the runs of ${FOLDER}/ and the jobs of the cluster; for the latter alone add --url ${notice.url}`,
      );
    case 'list-without-cluster':
      return warning(`these are only the runs of ${FOLDER}/, since ${notice.url} answers ${notice.error}`);
    default:
      return unreachable(notice);
  }
}

/** The line has no prefix, since Python's `map` prints it, too. */
export function machineText(notice: MachineNotice): string {
  return plainText(unmaskedMachineText(notice));
}

function unmaskedMachineText(notice: MachineNotice): string {
  switch (notice.kind) {
    case 'machine-failed':
      return `${notice.machine}: ${notice.cause}; ${notice.isFinal ? 'it is not used' : 'trying again'}`;
    case 'comparing-files':
      return `${notice.machine}: comparing its files with those here`;
    case 'banner-skipped':
      return `warning: ${notice.machine}: a banner on stdout was skipped: ${notice.banner}`;
    case 'files-differ':
      return `warning: ${notice.machine}: ${notice.difference}. It is used, since the job mentions no file that differs; if the job reads one, add --code DIR`;
    case 'own-machine-unfit':
      return `this machine: ${notice.cause}; it is not used`;
    case 'outputs-not-copied': {
      const { machines } = notice;
      const more = machines.length > NAMES_SHOWN ? ` and ${machines.length - NAMES_SHOWN} more` : '';
      const where = `${machines.slice(0, NAMES_SHOWN).join(', ')}${more}`;
      return `output files are NOT copied back: if rows write any, fetch them from ${where}, where this folder is not shared`;
    }
    default:
      return unreachable(notice);
  }
}

function newJobLine({ decision, facts, request }: NoticeOf<'new-job'>): string | null {
  const { reason } = decision;
  // A script would run its edited code, too, so this is no warning.
  if (reason.kind === 'changed' && reason.change.kind === 'code' && reason.job === facts.own)
    return `The code has changed since job ${reason.job.id}, so this is a new one.`;
  const text = newJobText(decision, facts, request);
  return text === null ? null : warning(text);
}

function startedText({ job, page, isAgain }: NoticeOf<'started'>): string {
  if (job.reused !== undefined) {
    const { pending, leased } = job.progress;
    return `Started with ${reusedText(job.reused)}, ${countOf(pending + leased)} to run: ${page}`;
  }
  return isAgain ? `Starting anew; to continue later, leave out --again. ${page}` : `Started: ${page}`;
}

function continuedText({ job, page, retried }: NoticeOf<'continued'>): string {
  const retry = retried > 0 ? `; ${aboutOf(job)}${countOf(job.rows?.failed ?? retried)} that failed run again` : '';
  return `Continuing with ${doneText(job, job)} done${retry}: ${page}`;
}

function openedFilesText({ job: { progress, options }, paths, moment }: NoticeOf<'opened-files-changed'>): string {
  const its = paths.length === 1 ? 'its' : 'their';
  const effect = {
    continued: `the ${pointsOf(progress.done)} done so far came from ${its} earlier content, and the rest will not`,
    ended: `some or all rows of this result came from ${its} earlier content`,
    stored: `rows of this stored result came from ${its} earlier content`,
  }[moment];
  const again = options.delivery === 'at-least-once' ? 'runs all points anew' : 'would repeat all effects of the job';
  return `${changedFilesText(paths)}: ${effect}. --again ${again}`;
}

function listText(names: readonly string[]): string {
  return plainText(names.join(', '));
}

function note(text: string): string {
  return `polaris: ${plainText(text)}`;
}

function warning(text: string): string {
  return `polaris: warning: ${plainText(text)}`;
}

export function reusedText({ job, points }: ReusedJson): string {
  return `${countOf(points)} reused from job ${shortId(job)}`;
}

export function sameCommand({ work }: { readonly work: Pick<Work, 'catchUp' | 'isAgain'> }): string {
  return (work.catchUp ?? work).isAgain ? 'the same command without --again' : 'the same command';
}
