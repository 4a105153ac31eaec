/**
 * Finds the previous jobs of a call of `map` on a cluster. polarisd/_rerun/history.py does the same with the keys of
 * Python.
 */

import { unless } from '../../base/failures/expected-errors.ts';
import { derivedId } from '../../base/ids/derived-id.ts';
import { keysOfMap } from '../../protocol/api/deletion-marks.ts';
import type { Fields } from '../../protocol/api/job-fields.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { wasDeleted, wasLatestDeleted } from '../../rerun/deleted-job.ts';
import { type FoundJob, JOBS_SEEN, type MapHistory } from '../../rerun/map/map-history.ts';
import { hasOtherCode } from '../../rerun/previous-job.ts';
import type { Labels } from '../../state/model/annotations.ts';
import { canonicalJson } from '../../state/model/job-spec.ts';
import {
  callLabel,
  deliveryOf,
  hasLabels,
  inputName,
  itemsLabel,
  type MapCall,
  type MapClient,
  workLabel,
} from './map-call.ts';

export async function unnamedHistory(client: MapClient, call: MapCall): Promise<MapHistory> {
  const itemsKey = itemsLabel(call).map;
  const [sameItems, sameCall, sameWork] = await Promise.all([
    jobsOverItems(client, call, itemsKey),
    jobsWith(client, call, callLabel(call)),
    jobsWith(client, call, workLabel(call)),
  ]);
  const history = { ...withoutJobs(call, itemsKey), sameItems, sameCall, sameWork };
  return { ...history, isRemoved: !history.again && (await wasRemoved(client, call, history)) };
}

/** @param digest of the items */
export async function namedHistory(
  client: MapClient,
  call: MapCall,
  digest: string,
  newest: JobJson | null,
): Promise<MapHistory> {
  if (newest !== null) return { ...withoutJobs(call, digest), newest: foundJob(call, newest) };
  return { ...withoutJobs(call, digest), sameItems: await jobsOverItems(client, call, itemsLabel(call).map) };
}

function withoutJobs(call: MapCall, itemsKey: string): MapHistory {
  const { again = false, amend = false, reuse = false, runName = null, chunk = null, options } = call.options;
  const { parallel = options?.parallel } = call.options;
  return {
    ...{ again, amend, reuse, runName, chunk, itemsKey },
    delivery: options?.delivery ?? null,
    limits: parallel === undefined ? {} : { parallel },
    itemCount: call.items.length,
    callKey: callLabel(call)['map-call'],
    ...{ isRemoved: false, isLocal: false, newest: null, sameItems: [], sameCall: [], sameWork: [] },
  };
}

/** Other functions over the same items have the same label, so their jobs may fill the list. */
async function jobsOverItems(client: MapClient, call: MapCall, map: string): Promise<FoundJob[]> {
  const jobs = await jobsWith(client, call, { map });
  const isHidden = jobs.length === JOBS_SEEN && !jobs.some(({ json }) => hasLabels(callLabel(call))(json));
  return isHidden ? [...jobs, ...(await jobsWith(client, call, { map, ...callLabel(call) }))] : jobs;
}

async function jobsWith(client: MapClient, call: MapCall, labels: Labels): Promise<FoundJob[]> {
  return (await client.list({ limit: JOBS_SEEN, labels })).map((job) => foundJob(call, job));
}

async function wasRemoved(client: MapClient, call: MapCall, history: MapHistory): Promise<boolean> {
  const { itemsKey, callKey, sameItems, sameCall, reuse } = history;
  const keys = keysOfMap(itemsKey, [call.code.version, call.code.fingerprint]);
  if (await wasDeleted(client, keys, sameItems.find(({ hasCode }) => hasCode)?.json)) return true;
  if (reuse && (await wasLatestDeleted(client, callKey, sameCall[0]?.json))) return true;
  if (sameItems.length > 0 || deliveryOf(call) === 'at-least-once') return false;
  // A cluster remembers the id of an evicted job.
  const first = await client.show(derivedId(inputName(call, itemsKey), '')).catch(unless('JOB_NOT_FOUND'));
  return first?.deleted === true;
}

function foundJob(call: MapCall, json: JobJson): FoundJob {
  const former = (json.metadata ?? {}) as Fields;
  const metadata = { ...call.metadata, ...('chunk' in call.metadata && { chunk: former['chunk'] ?? null }) };
  const textOf = (fields: Fields, name: string): string =>
    canonicalJson(name === 'chunk' ? name in fields : (fields[name] ?? null));
  return {
    json,
    hasCode: !hasOtherCode(json, call.code),
    isSameCall: hasLabels(callLabel({ ...call, metadata }, json.options.delivery))(json),
    otherFields: ['map', 'params', 'match', 'python', 'chunk'].filter(
      (name) => textOf(former, name) !== textOf(call.metadata, name),
    ),
  };
}
