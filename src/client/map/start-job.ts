/**
 * Acts on the plan for a call of `map`: it continues the job of the call, or submits a new one.
 */

import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { must } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import { hasCode, unless } from '../../base/failures/expected-errors.ts';
import { derivedId } from '../../base/ids/derived-id.ts';
import { fingerprintLabel } from '../../jobtype/code/fingerprint.ts';
import type { SubmitOptions } from '../../protocol/api/given-options.ts';
import type { Fields } from '../../protocol/api/job-fields.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { isContinuable } from '../../protocol/api/reuse.ts';
import { SPELLINGS } from '../../rerun/map/decision-text.ts';
import { ADOPTER_LABEL, type MapComparer, type MapHistory, PREVIOUS_LABEL } from '../../rerun/map/map-history.ts';
import { planMap } from '../../rerun/map/plan-map.ts';
import { underName, withNewestJob } from '../../rerun/named-run.ts';
import { hasOtherCode, jobAfter, needsWork } from '../../rerun/previous-job.ts';
import { applySettings, isAccepted } from '../../rerun/settings.ts';
import { UNREAD } from '../../rerun/unread-result.ts';
import { canonicalJson } from '../../state/model/job-spec.ts';
import { CONTROLS } from '../../state/model/job-types.ts';
import { hasCause } from '../../state/model/reasons.ts';
import { readWorkerLabels } from '../../state/model/worker-labels.ts';
import { namedHistory, unnamedHistory } from './find-history.ts';
import {
  callLabel,
  deliveryOf,
  inputName,
  itemsDigest,
  itemsLabel,
  MAP_IDS_MAX,
  type MapCall,
  type MapClient,
  type MapRequest,
  workLabel,
} from './map-call.ts';
import { orderChanges } from './order-changes.ts';

/** The job keeps its rows, so the dataset only has to outlast the submit. */
const ITEMS_TTL_MS = 3_600_000;
/** A job whose tasks are ending is polled at this interval. */
const POLL_MS = 250;
/** Marks a job whose controls a later call has changed. */
const TUNED_LABEL = 'map-tuned';

type Submit = (request: MapRequest) => Promise<JobJson>;

/**
 * Resolves with the job that has the answers, or will have them.
 *
 * @throws PolarisError WRONG_STATE if the planner refuses
 */
export function startJob(client: MapClient, call: MapCall): Promise<JobJson> {
  const { runName } = call.options;
  return runName === undefined ? startUnnamed(client, call) : startNamed(client, call, runName);
}

async function startUnnamed(client: MapClient, call: MapCall): Promise<JobJson> {
  const history = await unnamedHistory(client, call);
  const label = { map: history.itemsKey };
  return act(client, call, history, async (request) => {
    const labels = { ...UNREAD, ...request.labels, ...label, ...callLabel(call), ...workLabel(call) };
    // The id follows from that of the previous job, so that concurrent calls submit one job.
    let id = derivedId(request.input, history.sameItems[0]?.json.id ?? '');
    for (let attempts = 0; attempts < MAP_IDS_MAX; attempts++) {
      const submitted = client.submit({ ...request, id, labels }, { onCode: call.options.onCode });
      const job =
        (await submitted.catch(unless('SPEC_CONFLICT'))) ?? (await client.show(id).catch(unless('JOB_NOT_FOUND')));
      if (job !== null && job.deleted !== true && !hasOtherCode(job, call.code)) return job;
      // The ids that follow a removed job may be those of all later runs.
      id = job?.deleted === true ? randomUUID() : derivedId(request.input, id);
    }
    throw new PolarisError('SPEC_CONFLICT', `${MAP_IDS_MAX} ids of this call are taken: change its params`);
  });
}

function startNamed(client: MapClient, call: MapCall, name: string): Promise<JobJson> {
  const { again = false, amend = false, onCode } = call.options;
  const rows = itemsDigest(call);
  return withNewestJob(client, name, async (newest) =>
    act(client, call, await namedHistory(client, call, rows, newest), async (request) => {
      const named = { name, rows, previous: newest?.id ?? null, again, amend };
      const submit: Submit = (given) => client.submit(underName({ ...given, id: randomUUID() }, named), { onCode });
      if (newest === null) return adopt(client, call, request, submit);
      const isReplaced = request.reuse === undefined && newest.finishedAt === null;
      if (isReplaced) await client.pause(newest.id).catch(unless('WRONG_STATE'));
      const options = { ...(request.reuse && { delivery: newest.options.delivery }), ...request.options };
      const job = await submit({ ...request, options });
      if (isReplaced) await client.cancel(newest.id).catch(unless('WRONG_STATE'));
      return job;
    }),
  );
}

/**
 * Submits the first job of a name. The label on the job that it reuses keeps other names from adopting that job too.
 * If the token or the cluster does not allow this, rows without effects run again.
 */
async function adopt(client: MapClient, call: MapCall, request: MapRequest, submit: Submit): Promise<JobJson> {
  const { reuse, ...whole } = request;
  if (reuse === undefined) return submit(request);
  try {
    await client.label(reuse, { labels: { [ADOPTER_LABEL]: must(call.options.runName, 'the call has a name') } });
    return await submit(request);
  } catch (thrown) {
    const isDenied = hasCode(thrown, 'FORBIDDEN') || hasCode(thrown, 'BAD_LABEL') || hasCode(thrown, 'BAD_REQUEST');
    if (!isDenied || deliveryOf(call) !== 'at-least-once') throw thrown;
    return submit(whole);
  }
}

async function act(client: MapClient, call: MapCall, history: MapHistory, submit: Submit): Promise<JobJson> {
  const { code, metadata, items } = call;
  const { title, signal } = call.options;
  signal?.throwIfAborted();
  const input = inputName(call, history.itemsKey);
  let stored: Promise<unknown> | undefined;
  const storeItems = () => (stored ??= client.store(input, { item: items }, { ttlMs: ITEMS_TTL_MS }));
  const comparer: MapComparer = {
    changesOf: async ({ hasCode, json }) => [
      ...(hasCode ? [] : [{ kind: 'code' } as const]),
      ...orderChanges(json, call.metadata),
    ],
    async compare(id) {
      await storeItems();
      return client.compare(id, { input }, { ...(signal && { signal }) });
    },
    async digestAnswers(id, answersAt) {
      const comparing = client.compare(id, { input, answersAt }, { ...(signal && { signal }) });
      return (await comparing.catch(unless('WRONG_STATE')))?.answersDigest;
    },
  };
  const plan = await planMap(history, comparer, SPELLINGS.typescript, Date.now());
  for (const notice of plan.notices) call.notify(notice);
  const { newest, sameItems, sameCall, sameWork } = history;
  const kept = [newest, ...sameItems, ...sameCall, ...sameWork].find((job) => job?.json.id === plan.job)?.json;
  if (kept !== undefined && plan.action === 'print') return kept;
  if (kept !== undefined && plan.action === 'continue') return continueJob(client, call, kept);

  await storeItems();
  if (kept !== undefined) await drain(client, kept, signal);
  signal?.throwIfAborted();
  const { previous, rerunAt } = plan;
  const labels = { ...fingerprintLabel(code), ...(previous !== undefined && { [PREVIOUS_LABEL]: previous }) };
  const request = { code, metadata, input, labels, options: { ...plan.options, ...jobOptions(call) } };
  return submit({ ...request, ...(title && { title }), ...(kept && { reuse: kept.id }), ...(rerunAt && { rerunAt }) });
}

function jobOptions({ options: { options, parallel } }: MapCall): SubmitOptions {
  return { ...options, ...(parallel !== undefined && { parallel }) };
}

/** Pauses a running job and waits for its tasks. They end within seconds, or with their worker's session. */
async function drain(client: MapClient, job: JobJson, signal: AbortSignal | undefined): Promise<void> {
  const { id } = job;
  if (needsWork(job)) await client.pause(id).catch(unless('WRONG_STATE'));
  while ((await client.show(id)).progress.leased > 0) await sleep(POLL_MS, undefined, { signal });
}

/**
 * Applies the call's options to the job, retries its failed items and resumes it. Uncertain items may have taken
 * effect, so only a user reruns them. A job that a user has paused stays paused.
 */
async function continueJob(client: MapClient, call: MapCall, found: JobJson): Promise<JobJson> {
  const { id } = found;
  const options = jobOptions(call);
  const kept = [...Object.keys(await applySettings(client, found, options)), ...ignoredOptions(found, options)];
  const isReordered = isContinuable(found) && orderChanges(found, call.metadata).length > 0;
  if (isReordered) await client.set(id, {}, { params: call.metadata['params'] ?? null });
  if (!(await applyChunk(client, call, found))) kept.push('chunk');
  if (kept.length > 0) call.notify({ kind: 'options-kept', job: id, text: `job ${id} keeps its ${kept.join(', ')}` });

  let job = found;
  if (job.progress.failed > 0) job = await jobAfter(client, id, client.retry(id));
  // The controls of a job can only change while it is open, so they follow the retry.
  job = await jobAfter(client, id, applyControls(client, job, options as Fields));
  if (job.state === 'paused' && !hasCause(job.reason, 'request')) job = await jobAfter(client, id, client.resume(id));
  return job;
}

/** Returns the options that differ and cannot change. The node fills in the defaults of a throttle. */
function ignoredOptions({ options }: JobJson, { requires, throttle }: SubmitOptions): string[] {
  const names: string[] = [];
  const hasRequires =
    requires === undefined || isDeepStrictEqual(readWorkerLabels(requires), { labels: options.requires });
  if (!hasRequires) names.push('requires');
  const filled = throttle && { ...options.throttle, ...throttle };
  if (filled !== undefined && !isDeepStrictEqual(filled, options.throttle)) names.push('throttle');
  return names;
}

/** Resolves with false if the job keeps another chunk size. The labels of a job without a name depend on that size. */
async function applyChunk(client: MapClient, call: MapCall, { id, metadata }: JobJson): Promise<boolean> {
  const { chunk, runName } = call.options;
  if (chunk === undefined || chunk === (metadata as Fields)['chunk']) return true;
  if (!(await isAccepted(client.set(id, {}, { chunk })))) return false;
  if (runName === undefined) await client.label(id, { labels: { ...itemsLabel(call), ...callLabel(call) } });
  return true;
}

/** Applies the call's controls. An unedited call sets only `parallel`, so as not to undo an operator's changes. */
async function applyControls(client: MapClient, job: JobJson, wanted: Fields): Promise<JobJson> {
  const differingFrom = (present: object): string[] =>
    CONTROLS.filter(
      (name) =>
        wanted[name] !== undefined && canonicalJson(wanted[name]) !== canonicalJson((present as Fields)[name] ?? null),
    );
  const isEdited = TUNED_LABEL in job.labels || differingFrom(job.options).some((name) => name !== 'parallel');
  const names = differingFrom(job.controls).filter((name) => isEdited || name === 'parallel');
  if (names.length === 0) return job;
  if (isEdited) await client.label(job.id, { labels: { [TUNED_LABEL]: 'true' } }).catch(unless('BAD_LABEL'));
  return client.set(job.id, Object.fromEntries(names.map((name) => [name, wanted[name]])));
}
