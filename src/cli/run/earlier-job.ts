/**
 * Finds the last job of a command whose input has changed, and decides what the new job may take over from it.
 *
 * Invariants: rows are reused only after a repair or with `--reuse` · without `--amend`, only from the same work, account and code · a
 * command that cannot take over a job with effects is refused, where it would otherwise repeat them against the user's wish.
 */
import { fieldDifferences } from '../../api/job-fields.ts';
import { hasEffects, isActive, isUnfinished } from '../../api/reuse.ts';
import { PolarisError } from '../../base/errors.ts';
import { countOf, plainText, pointsOf } from '../terminal/render.ts';
import { differencesOf, isAmendable, namesOf, needsConsent } from './amendments.ts';
import { changedCodeError, hasOtherCode, isReplaceable } from './changed-code.ts';
import type { Candidate, Obstacle } from './earlier.ts';
import { NOTHING_TO_AMEND } from './find-run.ts';
import { keyOfJob } from './identity.ts';
import type { Place } from './place.ts';
import { targetOf } from './relatives.ts';
import type { Work } from './work.ts';

/** Returns the work with its earlier job, if it has one. @throws PolarisError ALREADY_RUNNING, RUN_REMOVED, WRONG_STATE */
export async function withEarlierJob(place: Place, work: Work): Promise<Work> {
  const { key, request, isReuse } = work;
  if (work.isAgain || work.source === null) return work;
  const { jobs, busy, removedAt } = await place.earlierJobs(work);
  const newestFirst = jobs.toSorted((one, other) => other.job.createdAt.localeCompare(one.job.createdAt));
  const own = newestFirst.find(({ job }) => keyOfJob(job) === key);
  const isHandedOver = own?.job.continuedBy !== undefined;
  // The directory of a run proves nothing, since a crash may have left it without a job.
  const hasRun =
    own !== undefined || (place.scope === null ? place.runs.isRemoved(key) : await place.runs.has(key, request.id));
  if (hasRun && !isReuse && !isHandedOver) return work;
  if (busy !== undefined) return besideBusy(work, busy);

  const related = newestFirst.filter((candidate) => isRelated(candidate, work));
  const named = related.find((candidate) => candidate === own || candidate.isSameSource);
  // A repaired file is often saved under another name, and so is the export of another week.
  const first = isHandedOver ? own : (named ?? related.find(({ job }) => !isActive(job) || place.scope === null));
  const last = first && successorOf(first, newestFirst, place);
  if (isReuse && removedAt !== undefined && removedAt > (last?.job.finishedAt ?? last?.job.createdAt ?? '')) {
    const detail = `the last job of this command ended at ${removedAt}, and was cleaned up, so no row can be reused; nothing ran`;
    throw new PolarisError('RUN_REMOVED', detail);
  }
  if (last === undefined && work.isAmend && !hasRun) throw new PolarisError('JOB_NOT_FOUND', NOTHING_TO_AMEND);
  if (last === undefined) return work;
  const isOwn = last === own && !isHandedOver && own.job.state !== 'cancelled';
  // The command's own job has its rules for other code and fields.
  if (isOwn && hasOtherCode(last.job, request)) return work;
  const obstacle = work.isAmend ? null : await obstacleOf(place, work, last, isOwn);
  if (isOwn && obstacle === null) return work;
  // Another file is not the place for the rows that this job has left, unless it repairs them.
  const isWanted =
    isHandedOver || (isReuse && (last.isSameSource || last === own || !isUnfinished(last.job) || hasEffects(last.job)));
  if (isWanted && obstacle?.refusal != null) throw obstacle.refusal;
  const earlier = { ...last, isWanted, obstacle };
  if (!hasRun) return { ...work, earlier };
  // A new job has the fields of the command, so it cannot have the key of a run that began with others.
  const { adopted, ...rest } = work;
  return { ...rest, key: adopted?.ownKey ?? key, earlier, startsAnew: true, isOutdated: true };
}

/** Lists on stdin are often the parts of one task, which run side by side. @throws PolarisError ALREADY_RUNNING */
function besideBusy(work: Work, busy: string): Work {
  if (!work.isReuse && (!hasEffects(work.request) || work.source === 'stdin')) {
    return { ...work, warning: `the input has changed, so this is a new job over all rows, beside ${busy}` };
  }
  throw new PolarisError('ALREADY_RUNNING', `${busy} has the same command with another input; end it first`);
}

/** Whether the job is of this command, or is an unfinished one that it may be meant to amend. */
function isRelated({ job, isSameSource }: Candidate, { request, isAmend, key }: Work): boolean {
  if (job.name !== request.name || job.input === null || job.options.dryRun) return false;
  const changes = differencesOf(job, request).filter(({ kind }) => kind === 'work');
  if (changes.length === 0 || keyOfJob(job) === key) return true;
  const isSameTarget = targetOf(job.name, job.metadata) === targetOf(job.name, request.metadata ?? {});
  if (!isSameSource || !isSameTarget || !changes.every((change) => isAmendable(job, change))) return false;
  return isAmend || (isUnfinished(job) && hasEffects(job) && hasEffects({ ...job, metadata: request.metadata }));
}

/** The job that has the rows of this one now. A successor is missing if a crash has kept it from its submit. */
function successorOf(first: Candidate, all: readonly Candidate[], { runs }: Place): Candidate {
  let last = first;
  // Each job is later than the one that it continues, so no job comes twice.
  for (let next = first.job.continuedBy; next !== undefined; next = last.job.continuedBy) {
    const found = all.find(({ job }) => job.id === next && job.reused?.job === last.job.id);
    if (found === undefined && runs.isRemoved(next)) {
      const detail = `job ${next} has continued this command, and was cleaned up; nothing ran`;
      throw new PolarisError('RUN_REMOVED', detail);
    }
    if (found === undefined) break;
    last = found;
  }
  return last;
}

async function obstacleOf(place: Place, work: Work, earlier: Candidate, isOwn: boolean): Promise<Obstacle | null> {
  const { job } = earlier;
  const { request } = work;
  const isOpen = isUnfinished(job);
  const standing = `job ${job.id} has ${countOf(job.progress.done)} of ${pointsOf(job.progress.total)} done`;
  const blocked = (text: string, isRefused: boolean): Obstacle => {
    const ways = 'Add --amend to keep the rows that are done, or --again (without --reuse) to run all rows';
    return {
      text,
      refusal: isRefused ? new PolarisError('WRONG_STATE', `${text}, and ${standing}; nothing ran. ${ways}`) : null,
    };
  };
  const changes = isOwn ? [] : differencesOf(job, request).filter(needsConsent);
  const isOnlyTokens = changes.every(({ kind }) => kind === 'tokens');
  if (changes.length > 0 && !(isOnlyTokens && isOpen && (await place.runs.stoppedAtCredentials(job, earlier.run)))) {
    const why = isOnlyTokens ? ', which may be another account' : '';
    return blocked(`this command has another ${plainText(namesOf(changes).join(', '))}${why}`, hasEffects(job));
  }
  if (hasOtherCode(job, request)) {
    const isRefused = !isReplaceable(job, place.scope === null);
    const text = 'the code has changed';
    return isOpen && isRefused
      ? { text, refusal: changedCodeError(job, request, work.codePaths) }
      : blocked(text, isRefused);
  }
  if (!work.isReuse) return null;
  const isRefused = hasEffects(job) || (isOpen && job.progress.done > 0);
  if (work.files !== null && job.hasFiles !== true)
    return blocked('the earlier job has not read its files for --files', isRefused);
  const other = await place.otherCode(work, earlier);
  if (other !== null) return blocked(other, isRefused);
  // A job with effects is not run again for a change that its user has accepted before.
  if (isOpen || hasEffects(job) || isOwn) return null;
  const amended = fieldDifferences(job.name, job.submittedMetadata ?? job.metadata, job.metadata);
  const isMixed = (job.versions?.length ?? 0) > 1 || amended.some(({ kind }) => kind === 'work');
  return isMixed ? blocked('the earlier job has rows of two versions of its code or its fields', false) : null;
}
