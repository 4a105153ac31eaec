/**
 * Gathers the facts for the planner, as far as they are known before a node is opened. They decide which run that node
 * belongs to.
 */

import type { JobJson } from '../../protocol/api/jobs.ts';
import { hasEffects, isContinuable } from '../../protocol/api/reuse.ts';
import type { Facts } from '../../rerun/facts.ts';
import { keepsAnswers, mayRestart, plan } from '../../rerun/planner.ts';
import { hasOtherCode, knownJob } from '../../rerun/previous-job.ts';
import { isOver } from '../../rerun/unread-result.ts';
import { mayBeUnchanged } from '../backfill/backfills.ts';
import { isAmendable, namesOf } from '../model/amendments.ts';
import type { Backend } from '../model/backend.ts';
import type { RunHost } from '../model/host.ts';
import { keyOf, keyOfJob } from '../model/identity.ts';
import type { RunJob } from '../model/previous.ts';
import { isReusable } from '../model/reusable.ts';
import type { Work } from '../model/work.ts';
import { formerKeyOf, withStoredKey } from '../upgrade/former-keys.ts';
import { fieldChanges, ownJob, runJob } from './changes.ts';
import { refusalError } from './decision-text.ts';
import { withOtherInputs } from './other-inputs.ts';
import { historyOf, isSameJob, isSuperseded, type SimilarJob, similarJobs } from './similar-jobs.ts';

/** Returns the work with the key of its run, and with its previous jobs. @throws PolarisError if the planner refuses */
export async function findPrevious(host: RunHost, backend: Backend, work: Work): Promise<Work> {
  // All jobs of a name are in one node, so the facts are gathered once that is open.
  if (work.runName !== undefined) return withUnnamedRun(host, backend, work);
  const found = await findRun(host, backend, work);
  return runsAnew(backend, found) ? { ...found, isOutdated: true } : found;
}

/** Whether a local run is over, so that the command needs nothing of it. */
function runsAnew({ runs }: Backend, work: Work): boolean {
  const last = runs.lastJob(work.key);
  if (keepsAnswers(factsOf(work, null))) return false;
  return last === null ? runs.mayRunAnew(work.key) && !hasEffects(work.request) : isOver(last) && !hasEffects(last);
}

/** Lets a new name find the run that the same command has without it. */
async function withUnnamedRun(host: RunHost, backend: Backend, work: Work): Promise<Work> {
  const { runs, scope } = backend;
  const { unnumbered: _, ...named } = work;
  const unnamed = { ...named, runName: undefined, key: keyOf(work.request, work.content, scope?.namespace) };
  if (await runs.has(work.key, undefined)) return work;
  const keyOfSimilar = async (): Promise<string | undefined> => {
    const same = similarJobs(unnamed, scope?.namespace, await runs.candidates(unnamed)).find(isSameJob);
    return same && keyOfJob(same.job);
  };
  const key = (await withStoredKey(host, backend, unnamed))?.key ?? (await keyOfSimilar());
  if (key === undefined) return { ...work, unnamed: { key: unnamed.key, isKnown: runs.isRemoved(unnamed.key) } };
  await runs.name(key, work.key);
  return { ...work, unnamed: { key, isKnown: true } };
}

async function findRun(host: RunHost, backend: Backend, work: Work): Promise<Work> {
  const { runs, scope } = backend;
  const stored = await withStoredKey(host, backend, work);
  if (work.isAgain) return stored ?? work;
  if (stored !== null) {
    const last = runs.lastJob(stored.key);
    return withOtherInputs(backend, { ...stored, isOutdated: last !== null && isReplaced(backend, work, last) });
  }
  const similar = similarJobs(work, scope?.namespace, await runs.candidates(work)).filter(
    ({ job }) => !isReplaced(backend, work, job),
  );
  const same = similar.find(isSameJob);
  if (same !== undefined) {
    const adopting = adopt(work, same.job);
    const { action } = plan(factsOf(work, await ownJob(backend, adopting, same.job)));
    // A new job has the fields of the command, so it cannot have the key of a run that began with others.
    return withOtherInputs(backend, action === 'start-over' || action === 'reuse' ? work : adopting);
  }
  const removed = [work.key, formerKeyOf(work.request, work.content, scope?.namespace)].find((key) =>
    runs.isRemoved(key),
  );
  if (removed !== undefined) return withOtherInputs(backend, { ...work, key: removed });

  const otherFields = await jobsWithOtherFields(backend, work, similar);
  const found = await withOtherInputs(backend, { ...work, previous: { otherFields } });
  const facts = factsOf(found, null);
  const decision = plan(facts);
  // Only the fence knows whether a backfill has changed a row, so the planner decides again once that has answered.
  const needsFence = !work.isAmend && otherFields.some(({ json }) => mayBeUnchanged(json));
  if (decision.action === 'refuse' && !needsFence) throw refusalError(decision.reason, facts, work.request);
  return decision.action === 'continue' ? withOtherInputs(backend, adopt(work, decision.reason.job.json)) : found;
}

export function factsOf(
  { request, source, previous, catchUp, isAgain, isAmend, isReuse }: Work,
  own: RunJob | null,
): Facts<RunJob> {
  return {
    again: isAgain,
    amend: isAmend,
    reuse: isReuse,
    isNamed: false,
    canReuse: isReusable(request, source !== null),
    hasFixedId: request.id !== undefined,
    goesOn: catchUp !== undefined,
    hasDatabase: request.name === 'sql' && source === null,
    own,
    otherFields: [],
    otherRows: [],
    ...previous,
  };
}

/** Whether changed code starts the job over, whatever else differs. */
function isReplaced({ scope }: Backend, work: Work, job: JobJson): boolean {
  if (work.isAmend || !hasOtherCode(job, work.request.code)) return false;
  return mayRestart(factsOf(work, null), knownJob(job, [], scope === null));
}

function adopt(work: Work, job: JobJson): Work {
  return { ...work, key: keyOfJob(job), adopted: { job: job.id, ownKey: work.key } };
}

async function jobsWithOtherFields(backend: Backend, work: Work, all: readonly SimilarJob[]): Promise<RunJob[]> {
  const unfinished = await withoutOtherSteps(
    backend,
    work,
    all.filter(({ job }) => isContinuable(job)),
  );
  // A token that is fetched for each command must not repeat a finished range in silence. With an input, the rows are
  // compared.
  const ofOtherToken = all.find(
    ({ repeatsEffects, changes }) => repeatsEffects && changes.every(({ kind }) => kind === 'tokens'),
  );
  const isRepeated = unfinished.length === 0 && work.source === null && ofOtherToken?.job.progress.done;
  const jobs: RunJob[] = [];
  for (const similar of isRepeated ? [ofOtherToken] : unfinished) {
    const { job, requested, changes, isCertain, repeatsEffects } = similar;
    const stored = { job, run: backend.scope === null ? (work.request.id ?? keyOfJob(job)) : null, isSameSource: true };
    const fixed = namesOf(requested.filter((one) => !isAmendable(job, one)));
    const found =
      isContinuable(job) && (!isCertain || fixed.length > 0)
        ? [{ kind: 'fixed-fields', names: fixed } as const]
        : await fieldChanges(
            job,
            changes,
            () => jobs.length === 0 && !work.isAmend && backend.runs.stoppedAtCredentials(job, stored.run),
          );
    jobs.push({
      ...runJob(stored, found),
      hasEffects: repeatsEffects && !isSuperseded(similar, all),
      isMasked: !isCertain,
    });
  }
  return jobs;
}

/**
 * Leaves out the jobs of other steps. Commands with `--reuse` that each have their own jobs are separate steps over one
 * file, and none corrects another.
 */
async function withoutOtherSteps(
  backend: Backend,
  work: Work,
  similar: readonly SimilarJob[],
): Promise<readonly SimilarJob[]> {
  if (!work.isReuse || similar.length === 0) return similar;
  const { jobs } = await backend.previousJobs(work);
  const history = historyOf(work, jobs);
  return history.size === 0 ? similar : similar.filter(({ job }) => history.has(job.id));
}
