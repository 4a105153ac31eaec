/**
 * Finds the last job of a command whose input has changed, and decides what the new job may take over from it.
 *
 * Invariants: rows are reused only after a repair or with `--reuse` · without `--amend`, only from the same work, account and code · a
 * command that cannot take over a job with effects is refused, where it would otherwise repeat them against the user's wish.
 */

import { PolarisError } from '../../base/errors.ts';
import { fieldDifferences } from '../../protocol/api/job-fields.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { plainText, pointsOf } from '../../protocol/api/message-text.ts';
import { countOf } from '../../protocol/api/point-names.ts';
import { hasEffects, isActive, isContinuable, isUnfinished } from '../../protocol/api/reuse.ts';
import { differencesOf, isAmendable, NOTHING_TO_AMEND, namesOf, needsConsent } from '../model/amendments.ts';
import type { Backend } from '../model/backend.ts';
import { type Candidate, type Earlier, INPUT_LABEL, type Obstacle } from '../model/earlier.ts';
import { keyOfJob } from '../model/identity.ts';
import type { Work } from '../model/work.ts';
import { hasOtherCode, isReplaceable } from '../versions/changed-code.ts';
import { historyOf, isSameWork, targetOf } from './relatives.ts';

/** Jobs with another name of the input that a command compares its rows with. In a folder, each takes about half a second. */
const OTHER_INPUTS_MAX = 8;

/** Returns the work with its earlier jobs, if it has any. @throws PolarisError ALREADY_RUNNING, RUN_REMOVED, WRONG_STATE */
export async function withEarlierJob(backend: Backend, work: Work): Promise<Work> {
  const { key, request, isReuse } = work;
  if (work.isAgain || work.source === null) return work;
  const { jobs, busy, removedAt } = await backend.earlierJobs(work);
  const newestFirst = jobs.toSorted((one, other) => other.job.createdAt.localeCompare(one.job.createdAt));
  const own = newestFirst.find(({ job }) => keyOfJob(job) === key);
  const isHandedOver = own?.job.continuedBy !== undefined;
  // The directory of a run proves nothing, since a crash may have left it without a job.
  const hasRun =
    own !== undefined ||
    (backend.scope === null ? backend.runs.isRemoved(key) : await backend.runs.has(key, request.id));
  if (hasRun && !isReuse && !isHandedOver) return work;
  if (busy !== undefined) return besideBusy(work, busy);

  const related = relatedJobs(newestFirst, work, own);
  const first = isHandedOver ? own : related.find((candidate) => candidate === own || isNamed(candidate, work));
  const last = first && successorOf(first, newestFirst, backend);
  const others = otherJobs(related, last, backend, work);
  const newest = (last ?? others[0])?.job;
  if (isReuse && removedAt !== undefined && removedAt > (newest?.finishedAt ?? newest?.createdAt ?? '')) {
    const detail = `the last job of this command ended at ${removedAt}, and was cleaned up, so no row can be reused; nothing ran`;
    throw new PolarisError('RUN_REMOVED', detail);
  }
  if (newest === undefined && work.isAmend && !hasRun) throw new PolarisError('JOB_NOT_FOUND', NOTHING_TO_AMEND);
  if (last === undefined && (hasRun || newest === undefined)) return work;
  const earlier: Earlier[] = [];
  if (last !== undefined) {
    const isOwn = last === own && !isHandedOver && own.job.state !== 'cancelled';
    // The command's own job has its rules for other code and fields.
    if (isOwn && (work.isAmend || hasOtherCode(last.job, request))) return work;
    const obstacle = await obstacleOf(backend, work, last, isOwn);
    if (isOwn && obstacle === null) return work;
    const isWanted = isHandedOver || isReuse;
    // A second job may give a further reason to refuse, which --amend would override as well.
    if (isWanted && obstacle?.refusal != null && others.length === 0) throw obstacle.refusal;
    earlier.push({ ...last, isWanted, obstacle });
  }
  for (const other of others) {
    earlier.push({ ...other, isWanted: false, obstacle: await obstacleOf(backend, work, other, false) });
  }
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

/** The jobs of this command, and those with other fields that it may be meant to amend. */
function relatedJobs(all: readonly Candidate[], work: Work, own: Candidate | undefined): readonly Candidate[] {
  const { request, isAmend } = work;
  // An export that came out empty says nothing about the rows of the next one.
  const comparable = all.filter(
    (one) =>
      one === own ||
      (one.job.name === request.name &&
        one.job.input !== null &&
        !one.job.options.dryRun &&
        one.job.progress.total > 0),
  );
  const history = historyOf(
    work,
    comparable.map(({ job }) => job),
  );
  const mayBeMeant = (job: JobJson): boolean => {
    if (targetOf(job.name, job.metadata) !== targetOf(job.name, request.metadata ?? {})) return false;
    const repeatsEffects = hasEffects(job) && hasEffects({ ...job, metadata: request.metadata });
    if (isUnfinished(job)) return isAmend || repeatsEffects;
    // After a finished job, another URL or command line is the next step over the same rows.
    const changed = differencesOf(job, request).map(({ path }) => path[0]);
    const isSameCall = job.name === 'http' && !changed.includes('url') && !changed.includes('method');
    return isSameCall && (isAmend || (work.isReuse && repeatsEffects));
  };
  // A command that has run before corrects no other one, except an unfinished job beside which it would run all rows.
  const mayCorrect = (job: JobJson): boolean => history.size === 0 || (!work.isReuse && isUnfinished(job));
  return comparable.filter(({ job }) => history.has(job.id) || (mayCorrect(job) && mayBeMeant(job)));
}

function isNamed({ job, isSameSource }: Candidate, work: Work): boolean {
  const canAmend =
    work.isAmend && differencesOf(job, work.request).every((one) => !needsConsent(one) || isAmendable(job, one));
  return isSameSource && (canAmend || isSameWork(job, work));
}

/**
 * A repaired file is often saved under another name, and so is the export of another week. So the last job of each other name may
 * have rows of this input, too.
 */
function otherJobs(
  related: readonly Candidate[],
  last: Candidate | undefined,
  backend: Backend,
  work: Work,
): readonly Candidate[] {
  const nameOf = ({ job }: Candidate): string => job.labels[INPUT_LABEL] ?? job.id;
  const names = new Set(last === undefined ? [] : [nameOf(last)]);
  const others: Candidate[] = [];
  for (const one of related) {
    const { job } = one;
    const isKnown = names.has(nameOf(one)) || (one.isSameSource && last !== undefined);
    const hasOtherFields = one !== last && isUnfinished(job) && !isSameWork(job, work);
    if (job.continuedBy !== undefined || (isKnown && !hasOtherFields)) continue;
    names.add(nameOf(one));
    // On a cluster, another command may be waiting for it.
    if (isActive(job) && backend.scope !== null && !hasEffects(job)) continue;
    const isNewer = last === undefined || job.createdAt > last.job.createdAt;
    // A row that has failed may have been sent from a file of its own since.
    const mayHaveRepaired =
      hasEffects(job) && related.some((other) => isContinuable(other.job) && other.job.createdAt < job.createdAt);
    const isNeeded = isUnfinished(job) || mayHaveRepaired || (work.isReuse && (isNewer || hasEffects(job)));
    if (isNeeded || (last === undefined && others.length === 0)) others.push(one);
  }
  return others.slice(0, OTHER_INPUTS_MAX);
}

/** The job that has the rows of this one now. A successor is missing if a crash has kept it from its submit. */
function successorOf(first: Candidate, all: readonly Candidate[], { runs }: Backend): Candidate {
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

async function obstacleOf(backend: Backend, work: Work, earlier: Candidate, isOwn: boolean): Promise<Obstacle | null> {
  const { job } = earlier;
  const { request } = work;
  const isOpen = isUnfinished(job);
  const status = `job ${job.id} has ${countOf(job.progress.done)} of ${pointsOf(job.progress.total)} done`;
  const blocked = (text: string, isRefused: boolean): Obstacle => {
    const ways = 'Add --amend to keep the rows that are done, or --again (without --reuse) to run all rows';
    return {
      text,
      refusal: isRefused ? new PolarisError('WRONG_STATE', `${text}, and ${status}; nothing ran. ${ways}`) : null,
    };
  };
  const changes = isOwn ? [] : differencesOf(job, request).filter(needsConsent);
  const fixed = changes.filter((change) => change.kind === 'work' && !isAmendable(job, change));
  if (fixed.length > 0) {
    const text = `this command has another ${plainText(namesOf(fixed).join(', '))}`;
    const way = '--amend cannot change that. Its own command continues it, and --again runs all rows';
    return { text, refusal: new PolarisError('WRONG_STATE', `${text}, and ${status}; nothing ran. ${way}`) };
  }
  if (work.isAmend) return null;
  const isOnlyTokens = changes.every(({ kind }) => kind === 'tokens');
  if (changes.length > 0 && !(isOnlyTokens && isOpen && (await backend.runs.stoppedAtCredentials(job, earlier.run)))) {
    const why = isOnlyTokens ? ', which may be another account' : '';
    return blocked(`this command has another ${plainText(namesOf(changes).join(', '))}${why}`, hasEffects(job));
  }
  if (hasOtherCode(job, request)) return blocked('the code has changed', !isReplaceable(job, backend.scope === null));
  if (!work.isReuse) return null;
  const isRefused = hasEffects(job) || (isOpen && job.progress.done > 0);
  if (work.files !== null && job.hasFiles !== true)
    return blocked('the earlier job has not read its files for --files', isRefused);
  const other = await backend.otherCode(work, earlier);
  if (other !== null) return blocked(other, isRefused);
  // A job with effects is not run again for a change that its user has accepted before.
  if (isOpen || hasEffects(job) || isOwn) return null;
  const amended = fieldDifferences(job.name, job.submittedMetadata ?? job.metadata, job.metadata);
  const isMixed = (job.versions?.length ?? 0) > 1 || amended.some(({ kind }) => kind === 'work');
  return isMixed ? blocked('the earlier job has rows of two versions of its code or its fields', false) : null;
}
