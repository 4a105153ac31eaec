/**
 * Finds the jobs that a command without a name had over other inputs. Programs rely on these guesses, so they
 * are frozen.
 */

import type { JobJson } from '../../protocol/api/jobs.ts';
import { hasEffects, isActive, isContinuable, isUnfinished } from '../../protocol/api/reuse.ts';
import { newestFirst } from '../../rerun/previous-job.ts';
import { differencesOf, isAmendable, needsConsent } from '../model/amendments.ts';
import type { Backend } from '../model/backend.ts';
import { keyOfJob } from '../model/identity.ts';
import { INPUT_LABEL, type RunJob, type StoredJob } from '../model/previous.ts';
import type { Work } from '../model/work.ts';
import { asideJobs, ownAndLaterJobs, repeatedBy } from './aside-jobs.ts';
import { jobOfOtherInput, runJob } from './changes.ts';
import { historyOf, isSameWork, targetOf } from './similar-jobs.ts';

/**
 * Maximum jobs over inputs of other names that a command is compared with. In a folder, each takes about half a second.
 */
const OTHER_INPUTS_MAX = 8;

/** Adds the facts about those jobs to the work. A command that has its own job needs them only to reuse rows. */
export async function withOtherInputs(backend: Backend, work: Work): Promise<Work> {
  const { key, request, source, isReuse } = work;
  if (source === null) return work;
  const { runs, scope } = backend;
  const { jobs, busy, removedAt = '', atMostOnceRemovedAt = '' } = await backend.previousJobs(work);
  const sorted = jobs.toSorted((one, other) => newestFirst(one.job, other.job));
  const own = sorted.find(({ job }) => keyOfJob(job) === key);
  const isHandedOver = own?.job.continuedBy !== undefined;
  // The directory of a run proves nothing, since a crash may have left it without a job.
  const hasRun = own !== undefined || (scope === null ? runs.isRemoved(key) : await runs.has(key, request.id));
  const withFacts = (facts: Work['previous']): Work => ({
    ...work,
    previous: { ...work.previous, ...(isHandedOver && { own: runJob(own, []) }), ...facts },
  });
  const related = relatedJobs(sorted, work, own);
  const withOwnJob = (): Work => withFacts({ otherRows: ownAndLaterJobs(work, own, related) });
  if (hasRun && !isReuse && !isHandedOver) return withOwnJob();
  // Lists on stdin are often the parts of one task, which run side by side.
  if (busy !== undefined)
    return withFacts({ concurrent: { hasEffects: hasEffects(request) && source !== 'stdin', holder: busy } });

  const first = isHandedOver ? own : related.find((stored) => stored === own || isOfCommand(stored, work));
  const latest = first && successorOf(first, sorted);
  const others = otherJobs(related, latest, backend, work);
  const newest = (latest ?? others[0])?.job;
  const successor = latest?.job.continuedBy;
  const isRemoved = isReuse && removedAt > timeOf(newest);
  if (isRemoved || (successor !== undefined && runs.isRemoved(successor))) return withFacts({ isLatestRemoved: true });
  const isOwnLatest = latest === own && !isHandedOver && own?.job.state !== 'cancelled';
  const goesOn = isOwnLatest && repeatedBy(work, own, related).length === 0;
  if (hasRun && (latest === undefined || goesOn)) return withOwnJob();
  if (isReuse && atMostOnceRemovedAt > timeOf(related[0]?.job)) return withFacts({ isLatestRemoved: true });

  const otherRows: RunJob[] = [];
  const known = latest === undefined ? others : [latest, ...others];
  for (const stored of known) {
    otherRows.push({ ...(await jobOfOtherInput(backend, work, stored)), isLatest: stored === latest });
  }
  otherRows.push(...(await asideJobs(backend, work, related, known)));
  // A new job has the fields of the command, so it cannot have the key of a run that began with others.
  const { adopted, ...found } = withFacts({ otherRows });
  return { ...found, key: adopted?.ownKey ?? key, isOutdated: hasRun && latest !== own };
}

/** Returns the time by which a job is compared with a tombstone. Without a job, it sorts before all times. */
function timeOf(job: JobJson | undefined): string {
  return job?.finishedAt ?? job?.createdAt ?? '';
}

/** The jobs of this command, and those with other fields that it may be meant to amend. */
function relatedJobs(all: readonly StoredJob[], work: Work, own: StoredJob | undefined): readonly StoredJob[] {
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
  const history = historyOf(work, comparable);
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

function isOfCommand({ job, isSameSource }: StoredJob, work: Work): boolean {
  const canAmend =
    work.isAmend && differencesOf(job, work.request).every((one) => !needsConsent(one) || isAmendable(job, one));
  return isSameSource && (canAmend || isSameWork(job, work));
}

/**
 * A repaired file is often saved under another name, and so is the export of another week. So the last job of each
 * other name may have rows of this input, too.
 */
function otherJobs(
  related: readonly StoredJob[],
  last: StoredJob | undefined,
  backend: Backend,
  work: Work,
): readonly StoredJob[] {
  const nameOf = ({ job }: StoredJob): string => job.labels[INPUT_LABEL] ?? job.id;
  const names = new Set(last === undefined ? [] : [nameOf(last)]);
  const others: StoredJob[] = [];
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
function successorOf(stored: StoredJob, all: readonly StoredJob[]): StoredJob {
  const { id, continuedBy } = stored.job;
  const next = all.find(({ job }) => job.id === continuedBy && job.reused?.job === id);
  // Each job is later than the one that it continues, so the recursion ends.
  return next === undefined ? stored : successorOf(next, all);
}
