/**
 * Gathers the facts for the planner: the previous jobs of a call of `map`, and how the call differs from each.
 * polarisd/_rerun/previous.py does the same for Python.
 */
import type { Fields } from '../../protocol/api/job-fields.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { isContinuable } from '../../protocol/api/reuse.ts';
import type { Labels } from '../../state/model/annotations.ts';
import { canonicalJson } from '../../state/model/job-spec.ts';
import { DELIVERIES } from '../../state/model/job-types.ts';
import type { Change, Facts } from '../rerun/facts.ts';
import { namedFacts } from '../rerun/named-run.ts';
import { hasOtherCode, type KnownJob, knownJob } from '../rerun/previous-job.ts';
import { callLabel, deliveryOf, itemsLabel, type MapCall, type MapClient } from './map-call.ts';

/** This many jobs of a call are listed. Only the latest one counts, and those that are running at the same time. */
const CALLS_SEEN = 20;

/** @param sameItems the jobs over the items of the call, the newest first */
export async function unnamedFacts(
  client: MapClient,
  call: MapCall,
  sameItems: readonly JobJson[],
): Promise<Facts<KnownJob>> {
  // A job with the present code comes first, so that undoing an edit continues it.
  const found = sameItems.find((job) => !hasOtherCode(job, call.code)) ?? sameItems.find(hasLabels(callLabel(call)));
  const own = found === undefined ? null : knownJob(found, codeChanges(call, found), false);
  const facts = { ...factsWithoutJobs(call), own };
  if (facts.again) return facts;
  if (own === null) {
    const [otherRows, otherFields] = await Promise.all([laterJobs(client, call, null), otherDeliveries(client, call)]);
    return { ...facts, otherRows, otherFields };
  }
  const isUsable = own.changes.length === 0 && own.state !== 'cancelled' && !own.isHandedOver;
  if (isUsable && (!facts.reuse || own.json.finishedAt === null)) return facts;
  const otherRows = await laterJobs(client, call, own);
  // An outdated job over these items must not hide a later one that they may repair.
  const mayRepair = otherRows.some((job) => job.isLatest && job.changes.length === 0 && isContinuable(job.json));
  const isHidden = mayRepair && !isUsable && !own.isHandedOver && !own.hasEffects && !facts.amend;
  return { ...facts, own: isHidden ? null : own, otherRows };
}

/** @param rows the digest of the items */
export function factsUnderName(call: MapCall, newest: JobJson | null, rows: string): Facts<KnownJob> {
  const job = newest && knownJob(newest, [...fieldChanges(call, newest), ...codeChanges(call, newest)], false);
  return { ...factsWithoutJobs(call), ...namedFacts(job, rows) };
}

function factsWithoutJobs({ options: { again = false, amend = false, reuse = false } }: MapCall): Facts<KnownJob> {
  const flags = { again, amend, reuse, isNamed: false, canReuse: true };
  return { frontEnd: 'client', ...flags, own: null, otherFields: [], otherRows: [] };
}

/** Returns the latest job of the call that is not running, and then those that were started after it. */
async function laterJobs(client: MapClient, call: MapCall, own: KnownJob | null): Promise<KnownJob[]> {
  const running: KnownJob[] = [];
  for (const json of await client.list({ limit: CALLS_SEEN, labels: callLabel(call) })) {
    // A job that was handed over still has its answers if its successor is gone.
    if (own !== null && !own.isHandedOver && json.createdAt <= own.createdAt) break;
    const mixed: Change[] = (json.versions?.length ?? 0) > 1 ? [{ kind: 'mixed-versions' }] : [];
    const job = knownJob(json, [...codeChanges(call, json), ...mixed], false);
    if (job.state !== 'running') return [{ ...job, isLatest: true }, ...running];
    running.push(job);
  }
  return running.map((job, at) => ({ ...job, isLatest: own === null && at === 0 }));
}

/** The labels depend on the delivery, so each other delivery needs a request. */
async function otherDeliveries(client: MapClient, call: MapCall): Promise<KnownJob[]> {
  const others = DELIVERIES.filter((delivery) => delivery !== deliveryOf(call));
  const lists = await Promise.all(
    others.map(async (delivery) => {
      const jobs = await client.list({ limit: CALLS_SEEN, labels: callLabel(call, delivery) });
      return jobs.length === 0 ? [] : jobs.filter(hasLabels(itemsLabel(call, delivery))).slice(0, 1);
    }),
  );
  const jobs = lists.flat().map((job) => knownJob(job, [{ kind: 'delivery' }], false));
  return jobs.filter(({ done, uncertain, isHandedOver }) => !isHandedOver && done + uncertain > 0);
}

function codeChanges({ code }: MapCall, job: JobJson): Change[] {
  return hasOtherCode(job, code) ? [{ kind: 'code' }] : [];
}

function fieldChanges({ metadata, options }: MapCall, job: JobJson): Change[] {
  const former = job.metadata as Fields;
  if (former['map'] !== true) return [{ kind: 'fixed-fields' }];
  if ((options.options?.delivery ?? job.options.delivery) !== job.options.delivery) return [{ kind: 'delivery' }];
  // The size of a chunk only decides how the items run.
  const textOf = (fields: Fields, name: string): string =>
    canonicalJson(name === 'chunk' ? name in fields : (fields[name] ?? null));
  const names = ['params', 'match', 'python', 'chunk'].filter(
    (name) => textOf(former, name) !== textOf(metadata, name),
  );
  return names.length > 0 ? [{ kind: 'fields', names }] : [];
}

function hasLabels(labels: Labels): (job: JobJson) => boolean {
  return (job) => Object.entries(labels).every(([key, value]) => job.labels[key] === value);
}
