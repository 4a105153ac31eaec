/**
 * Gathers the facts for the planner: the previous jobs of a call of `map`, and how the call differs from each.
 * polarisd/_rerun/previous.py does the same for Python.
 */

import { keysOfMap } from '../../protocol/api/deletion-marks.ts';
import type { Fields } from '../../protocol/api/job-fields.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { isContinuable } from '../../protocol/api/reuse.ts';
import { canonicalJson } from '../../state/model/job-spec.ts';
import { wasDeleted, wasLatestDeleted } from '../rerun/deleted-job.ts';
import type { Change, Facts } from '../rerun/facts.ts';
import { namedFacts } from '../rerun/named-run.ts';
import { hasOtherCode, type KnownJob, knownJob, needsWork } from '../rerun/previous-job.ts';
import { ASIDE_JOBS_MAX, beforeInterrupted, unfinishedAside } from '../rerun/set-aside.ts';
import {
  callLabel,
  deliveryOf,
  hasLabels,
  type MapCall,
  type MapClient,
  PREVIOUS_LABEL,
  workLabel,
} from './map-call.ts';
import { orderChanges } from './order-changes.ts';

/** Maximum jobs of a call to list. Beside the latest job, only those that run or are set aside matter. */
const CALLS_SEEN = 20;

export interface MapFacts extends Facts<KnownJob> {
  /**
   * The latest job over these items, if it stopped with rows left and differs in fields such as `params`. It only
   * causes a notice, even with `amend`: a repair looks just like the next step of a parameter sweep, which must not
   * inherit these answers.
   */
  readonly otherCall?: KnownJob | undefined;
}

/** @param sameItems the jobs whose label `map` is `digest`, the newest first */
export async function unnamedFacts(
  client: MapClient,
  call: MapCall,
  digest: string,
  sameItems: readonly JobJson[],
): Promise<MapFacts> {
  // A job with the present code comes first, so that undoing an edit continues it.
  const withCode = sameItems.find((job) => !hasOtherCode(job, call.code));
  const found = withCode ?? sameItems.find(hasLabels(callLabel(call)));
  const own = found === undefined ? null : knownJob(found, codeChanges(call, found));
  const facts = { ...factsWithoutJobs(call), own };
  if (facts.again) return facts;
  const keys = keysOfMap(digest, [call.code.version, call.code.fingerprint]);
  const isDeleted = (await wasDeleted(client, keys, withCode)) || (facts.reuse && (await lacksLatest(client, call)));
  if (isDeleted) return { ...facts, isLatestRemoved: true };
  const isUsable = own?.changes.length === 0 && own.state !== 'cancelled' && !own.isHandedOver;
  if (isUsable && (!facts.reuse || own.state === 'running')) return facts;
  if (isUsable && own.state === 'paused') {
    const before = beforeInterrupted(await jobsOfCall(client, call), own.json, previousOf);
    const aside = before.map((job) => asideJob(call, job));
    return aside.length === 0 ? facts : { ...facts, otherRows: [{ ...own, isLatest: true }, ...aside] };
  }
  const [otherRows, similar] = await Promise.all([
    laterJobs(client, call, own),
    isUsable ? [] : client.list({ limit: CALLS_SEEN, labels: workLabel(call) }),
  ]);
  const sameCall = similar.filter((job) => job.continuedBy === undefined && isSameCall(call, job));
  const resized = sameCall.find((job) => job.options.delivery === deliveryOf(call));
  if (resized !== undefined && replacesOwn(resized, own, otherRows)) {
    return { ...facts, own: knownJob(resized, codeChanges(call, resized)) };
  }
  if (own === null) {
    return { ...facts, otherRows, otherFields: otherOptions(call, sameCall), otherCall: otherCall(call, similar[0]) };
  }
  // An outdated job over these items must not hide a later one that they may repair.
  const mayRepair = otherRows.some((job) => job.isLatest && job.changes.length === 0 && isContinuable(job.json));
  const isHidden = mayRepair && !isUsable && !own.isHandedOver && !own.hasEffects && !facts.amend;
  return { ...facts, own: isHidden ? null : own, otherRows };
}

/** @param rows the digest of the items */
export function factsUnderName(call: MapCall, newest: JobJson | null, rows: string): Facts<KnownJob> {
  const job = newest && knownJob(newest, [...fieldChanges(call, newest), ...codeChanges(call, newest)]);
  return { ...factsWithoutJobs(call), ...namedFacts(job, rows) };
}

function factsWithoutJobs({ options: { again = false, amend = false, reuse = false } }: MapCall): Facts<KnownJob> {
  const flags = { again, amend, reuse, isNamed: false, canReuse: true };
  return { frontEnd: 'client', ...flags, own: null, otherFields: [], otherRows: [] };
}

async function lacksLatest(client: MapClient, call: MapCall): Promise<boolean> {
  const labels = callLabel(call);
  const [latest] = await client.list({ limit: 1, labels });
  return wasLatestDeleted(client, labels['map-call'], latest);
}

/** Returns the latest job of the call that is not running, those that were started after it, and those set aside. */
async function laterJobs(client: MapClient, call: MapCall, own: KnownJob | null): Promise<KnownJob[]> {
  const running: KnownJob[] = [];
  const jobs = await jobsOfCall(client, call);
  for (const json of jobs) {
    // A job that was handed over still has its answers if its successor is gone.
    if (own !== null && !own.isHandedOver && json.createdAt <= own.createdAt) break;
    const job = jobOfOtherItems(call, json);
    if (job.state !== 'running') return [{ ...job, isLatest: true }, ...running, ...asideJobs(call, jobs, json, own)];
    running.push(job);
  }
  return running.map((job, at) => ({ ...job, isLatest: own === null && at === 0 }));
}

function jobsOfCall(client: MapClient, call: MapCall): Promise<readonly JobJson[]> {
  return client.list({ limit: CALLS_SEEN, labels: callLabel(call) });
}

function jobOfOtherItems(call: MapCall, job: JobJson): KnownJob {
  const mixed: Change[] = (job.versions?.length ?? 0) > 1 ? [{ kind: 'mixed-versions' }] : [];
  return knownJob(job, [...codeChanges(call, job), ...mixed]);
}

function asideJobs(call: MapCall, jobs: readonly JobJson[], latest: JobJson, own: KnownJob | null): KnownJob[] {
  const { amend = false, reuse = false } = call.options;
  if (own !== null && !own.isHandedOver && !reuse) return [];
  const unfinished = unfinishedAside(jobs, amend).filter(
    (job) => job !== latest && !needsWork(job) && job.progress.done <= call.items.length,
  );
  const repeated = reuse ? beforeInterrupted(jobs, latest, previousOf) : [];
  const found = new Set([...repeated, ...unfinished]);
  return [...found].slice(0, Math.max(ASIDE_JOBS_MAX, repeated.length)).map((job) => asideJob(call, job));
}

/** A cluster hands a job over only once. */
function asideJob(call: MapCall, job: JobJson): KnownJob {
  return { ...jobOfOtherItems(call, job), isAside: true, isReadOnly: job.continuedBy !== undefined };
}

function previousOf({ labels }: JobJson): string | undefined {
  return labels[PREVIOUS_LABEL];
}

/** Returns true if the call matches the job's label, apart from chunk size and delivery. */
function isSameCall(call: MapCall, job: JobJson): boolean {
  const chunk = (job.metadata as Fields | null)?.['chunk'] ?? null;
  const metadata = { ...call.metadata, ...('chunk' in call.metadata && { chunk }) };
  return hasLabels(callLabel({ ...call, metadata }, job.options.delivery))(job);
}

/**
 * Returns true if this job replaces the call's own job, regardless of its chunk size. It must be the latest one, and
 * either have rows left or have taken over those of the call's own job.
 */
function replacesOwn(job: JobJson, own: KnownJob | null, otherRows: readonly KnownJob[]): boolean {
  const isLatest = [own, ...otherRows].every((other) => other === null || other.createdAt < job.createdAt);
  return isLatest && (!hasEnded(job) || own?.isHandedOver === true);
}

function hasEnded({ state, progress }: JobJson): boolean {
  return state === 'cancelled' || (state === 'done' && progress.uncertain === 0);
}

/** Returns the newest job of each delivery, if it has answers that the call cannot continue. */
function otherOptions(call: MapCall, sameCall: readonly JobJson[]): KnownJob[] {
  return sameCall.flatMap((job) => {
    const { delivery } = job.options;
    const isNewest = job === sameCall.find(({ options }) => options.delivery === delivery);
    if (!isNewest || job.progress.done + job.progress.uncertain === 0) return [];
    if (delivery !== deliveryOf(call)) return knownJob(job, [{ kind: 'delivery' }]);
    return hasEnded(job) ? knownJob(job, [{ kind: 'fields', names: ['chunk'] }]) : [];
  });
}

function otherCall(call: MapCall, latest: JobJson | undefined): KnownJob | undefined {
  const isStopped = latest?.state === 'failed' || latest?.state === 'paused';
  if (!isStopped || latest.continuedBy !== undefined || isSameCall(call, latest)) return undefined;
  return knownJob(latest, fieldChanges(call, latest));
}

function codeChanges({ code, metadata }: MapCall, job: JobJson): Change[] {
  return [...(hasOtherCode(job, code) ? [{ kind: 'code' } as const] : []), ...orderChanges(job, metadata)];
}

function fieldChanges({ metadata, options }: MapCall, job: JobJson): Change[] {
  const former = job.metadata as Fields;
  if (former['map'] !== true) return [{ kind: 'fixed-fields' }];
  if ((options.options?.delivery ?? job.options.delivery) !== job.options.delivery) return [{ kind: 'delivery' }];
  // Ignore the value of `chunk`, which only affects how the items run.
  const textOf = (fields: Fields, name: string): string =>
    canonicalJson(name === 'chunk' ? name in fields : (fields[name] ?? null));
  const names = ['params', 'match', 'python', 'chunk'].filter(
    (name) => textOf(former, name) !== textOf(metadata, name),
  );
  return names.length > 0 ? [{ kind: 'fields', names }] : [];
}
