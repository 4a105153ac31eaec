/**
 * Selects the facts for the planner from the previous jobs of a call of `map`.
 */

import type { JobJson } from '../../protocol/api/jobs.ts';
import { hasEffects, isContinuable, isUnfinished } from '../../protocol/api/reuse.ts';
import { hasSucceeded } from '../../state/model/success.ts';
import type { Change, Facts } from '../facts.ts';
import { namedFacts } from '../named-run.ts';
import { type KnownJob, knownJob, needsWork } from '../previous-job.ts';
import { ASIDE_JOBS_MAX, beforeInterrupted, unfinishedAside } from '../set-aside.ts';
import { isOver } from '../unread-result.ts';
import { ADOPTER_LABEL, type FoundJob, type MapComparer, type MapHistory, PREVIOUS_LABEL } from './map-history.ts';

export interface MapFacts extends Facts<KnownJob> {
  /**
   * The latest job over these items, if it stopped with rows left and differs in fields such as `params`. A repair
   * looks just like the next step of a parameter sweep, which must not inherit these answers.
   */
  readonly otherCall?: KnownJob | undefined;
}

type Call = MapHistory & Pick<MapComparer, 'changesOf'>;

export function factsOf(call: Call): Promise<MapFacts> {
  return call.runName === null ? unnamedFacts(call) : factsUnderName(call);
}

async function unnamedFacts(call: Call): Promise<MapFacts> {
  const found = ownJob(call);
  if (call.again) return { ...factsWithoutJobs(call), own: found ? jobOf(found.json, []) : null };
  // The removed job may have replaced any job that is left.
  if (call.isRemoved) {
    return { ...factsWithoutJobs(call), isLatestRemoved: call.reuse || deliveryOf(call) !== 'at-least-once' };
  }
  const own = found ? await compared(call, found) : null;
  if (!own?.isOver || own.hasEffects || call.reuse) return factsBeside(call, own);
  // A run that is over must not hide the unfinished one that has followed it.
  const isLater = ({ json }: FoundJob): boolean => json.createdAt > own.createdAt;
  const later = { ...call, sameCall: call.sameCall.filter(isLater), sameWork: call.sameWork.filter(isLater) };
  const isOpen = ({ json, isSameCall }: FoundJob): boolean => isSameCall && isContinuable(json);
  const isFollowed = later.sameCall.some(isOpen) || later.sameWork.some(isOpen);
  return isFollowed ? factsBeside(later, null) : { ...factsWithoutJobs(call), own };
}

/**
 * Returns the job over the same items. One with the present code comes first, so that undoing an edit continues it,
 * unless a later run has ended well.
 */
function ownJob({ sameItems, callKey, reuse }: MapHistory): FoundJob | undefined {
  const ofCall = sameItems.filter(({ json }) => json.labels['map-call'] === callKey);
  const withCode = sameItems.find(({ hasCode }) => hasCode);
  if (withCode === undefined || reuse) return withCode ?? ofCall[0];
  // A folder cancels the paused jobs of a run as soon as another one is done.
  const hasEnded = withCode.json.state === 'cancelled' ? hasSucceeded : isOver;
  const isReplaced = ofCall.some(({ json }) => json.createdAt > withCode.json.createdAt && hasEnded(json));
  return isReplaced ? ofCall[0] : withCode;
}

async function factsBeside(call: Call, own: KnownJob | null): Promise<MapFacts> {
  const facts = { ...factsWithoutJobs(call), own };
  const isUnchanged = own?.changes.every(({ kind }) => kind === 'objects') === true;
  const isUsable = isUnchanged && own.state !== 'cancelled' && !own.isHandedOver;
  if (isUsable && (!call.reuse || own.state === 'running')) return facts;
  if (isUsable && own.state === 'paused') {
    const aside = await asideOf(call, beforeInterrupted(jobsOfCall(call), own.json, previousOf));
    return aside.length === 0 ? facts : { ...facts, otherRows: [{ ...own, isLatest: true }, ...aside] };
  }
  const otherRows = await laterJobs(call, own);
  const similar = isUsable ? [] : call.sameWork;
  const sameCall = similar.filter(({ json, isSameCall }) => json.continuedBy === undefined && isSameCall);
  const resized = sameCall.find(({ json }) => json.options.delivery === deliveryOf(call));
  if (resized !== undefined && replacesOwn(resized.json, own, otherRows)) {
    return { ...facts, own: await compared(call, resized) };
  }
  if (own === null) {
    const other = otherCall(similar[0]);
    const otherFields = [...otherOptions(call, sameCall), ...(other !== undefined && call.amend ? [other] : [])];
    return { ...facts, otherRows, otherFields, otherCall: other };
  }
  // An outdated job over these items must not hide a later one that they may repair.
  const mayRepair = otherRows.some((job) => job.isLatest && job.changes.length === 0 && isContinuable(job.json));
  const isHidden = mayRepair && !isUsable && !own.isHandedOver && !own.hasEffects && !call.amend;
  return { ...facts, own: isHidden ? null : own, otherRows };
}

async function factsUnderName(call: Call): Promise<MapFacts> {
  const { newest, again, itemsKey } = call;
  const facts = { ...factsWithoutJobs(call), isNamed: true };
  if (newest === null) return { ...facts, otherRows: again ? [] : await adoptable(call) };
  const changes = again ? [] : [...fieldChanges(call, newest), ...(await call.changesOf(newest))];
  return { ...facts, ...namedFacts(jobOf(newest.json, changes), itemsKey) };
}

/** Returns the job of the same call without a name. Only one name adopts it, so the name of the next day runs all rows. */
async function adoptable(call: Call): Promise<KnownJob[]> {
  const found = ownJob(call);
  if (found === undefined || found.json.continuedBy !== undefined) return [];
  if ((found.json.labels[ADOPTER_LABEL] ?? call.runName) !== call.runName) return [];
  const job = jobOf(found.json, await call.changesOf(found));
  return job.isOver && job.changes.length > 0 && !job.hasEffects && !call.amend ? [] : [job];
}

function factsWithoutJobs({ again, amend, reuse }: MapHistory): Facts<KnownJob> {
  return { again, amend, reuse, isNamed: false, canReuse: true, own: null, otherFields: [], otherRows: [] };
}

function deliveryOf({ delivery }: MapHistory): string {
  return delivery ?? 'at-least-once';
}

/** A client pauses the jobs of a folder that no process works on, so another caller may wait for any running job. */
function jobOf(json: JobJson, changes: readonly Change[]): KnownJob {
  return { ...knownJob(json, changes), isBusy: needsWork(json) };
}

/** Comparing the files of a job may hash a large model, so that is done only if its answers may be kept. */
async function compared(call: Call, job: FoundJob): Promise<KnownJob> {
  const mayBeKept = !isOver(job.json) || call.reuse || hasEffects(job.json);
  return jobOf(job.json, mayBeKept ? await call.changesOf(job) : []);
}

/** Returns the latest job of the call that is not running, those that were started after it, and those set aside. */
async function laterJobs(call: Call, own: KnownJob | null): Promise<KnownJob[]> {
  const running: KnownJob[] = [];
  for (const found of call.sameCall) {
    // A job that was handed over still has its answers if its successor is gone.
    if (own !== null && !own.isHandedOver && found.json.createdAt <= own.createdAt) break;
    const job = await jobOfOtherItems(call, found);
    if (job.state !== 'running') return [{ ...job, isLatest: true }, ...running, ...(await asideJobs(call, job, own))];
    running.push(job);
  }
  return running.map((job, at) => ({ ...job, isLatest: own === null && at === 0 }));
}

function jobsOfCall({ sameCall }: MapHistory): JobJson[] {
  return sameCall.map(({ json }) => json);
}

async function jobOfOtherItems(call: Call, found: FoundJob): Promise<KnownJob> {
  const job = await compared(call, found);
  const isMixed = (job.json.versions?.length ?? 0) > 1;
  return isMixed ? { ...job, changes: [...job.changes, { kind: 'mixed-versions' }] } : job;
}

async function asideJobs(call: Call, latest: KnownJob, own: KnownJob | null): Promise<KnownJob[]> {
  if (own !== null && !own.isHandedOver && !call.reuse) return [];
  const jobs = jobsOfCall(call);
  const unfinished = unfinishedAside(jobs, call.amend).filter(
    (job) => job !== latest.json && !needsWork(job) && job.progress.done <= call.itemCount,
  );
  const repeated = call.reuse ? beforeInterrupted(jobs, latest.json, previousOf) : [];
  const found = new Set([...repeated, ...unfinished]);
  return asideOf(call, [...found].slice(0, Math.max(ASIDE_JOBS_MAX, repeated.length)));
}

/** A cluster hands a job over only once. */
async function asideOf(call: Call, jobs: readonly JobJson[]): Promise<KnownJob[]> {
  const aside: KnownJob[] = [];
  for (const found of jobs.flatMap((job) => call.sameCall.filter(({ json }) => json === job))) {
    const job = await jobOfOtherItems(call, found);
    aside.push({ ...job, isAside: true, isReadOnly: job.isHandedOver && !call.isLocal });
  }
  return aside;
}

function previousOf({ labels }: JobJson): string | undefined {
  return labels[PREVIOUS_LABEL];
}

/**
 * Returns true if this job replaces the call's own job, regardless of its chunk size. It must be the latest one, and
 * have rows left, have effects, or have taken over the rows of the call's own job.
 */
function replacesOwn(job: JobJson, own: KnownJob | null, otherRows: readonly KnownJob[]): boolean {
  const isLatest = [own, ...otherRows].every((other) => other === null || other.createdAt < job.createdAt);
  return isLatest && (isUnfinished(job) || hasEffects(job) || own?.isHandedOver === true);
}

/** Returns the newest job of each delivery, if it is not over and has answers that the call cannot continue. */
function otherOptions(call: MapHistory, sameCall: readonly FoundJob[]): KnownJob[] {
  return sameCall.flatMap(({ json }) => {
    const { delivery } = json.options;
    const isNewest = json === sameCall.find((other) => other.json.options.delivery === delivery)?.json;
    if (!isNewest || json.progress.done + json.progress.uncertain === 0) return [];
    if (isOver(json) && !hasEffects(json) && !call.reuse) return [];
    if (delivery !== deliveryOf(call)) return jobOf(json, [{ kind: 'delivery' }]);
    return isUnfinished(json) ? [] : jobOf(json, [{ kind: 'fields', names: ['chunk'] }]);
  });
}

function otherCall(latest: FoundJob | undefined): KnownJob | undefined {
  if (latest === undefined || latest.isSameCall || latest.otherFields.length === 0) return undefined;
  const { state, continuedBy, progress } = latest.json;
  const isStopped = (state === 'failed' || state === 'paused') && continuedBy === undefined;
  return isStopped && progress.done > 0
    ? jobOf(latest.json, [{ kind: 'fixed-fields', names: latest.otherFields }])
    : undefined;
}

function fieldChanges({ delivery }: MapHistory, { json, otherFields }: FoundJob): Change[] {
  if (otherFields.includes('map')) return [{ kind: 'fixed-fields' }];
  if ((delivery ?? json.options.delivery) !== json.options.delivery) return [{ kind: 'delivery' }];
  return otherFields.length > 0 ? [{ kind: 'fields', names: otherFields }] : [];
}
