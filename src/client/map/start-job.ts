/**
 * The actions of `map` for the driver of the planner: it continues the job of a call, or submits a new one.
 *
 * A change that `amend` accepts always gets a new job, which takes over the answers. So a job has one version of the
 * code, and the next call finds no change. An unnamed call with a different chunk size also gets a new job, unless the
 * old one is running, since other callers may be waiting for it.
 */

import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { PolarisError } from '../../base/errors.ts';
import { unless } from '../../base/failures/expected-errors.ts';
import { derivedId } from '../../base/ids/derived-id.ts';
import type { Fields } from '../../protocol/api/job-fields.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { refuseRestored } from '../../protocol/api/restored-jobs.ts';
import { isContinuable } from '../../protocol/api/reuse.ts';
import { canonicalJson } from '../../state/model/job-spec.ts';
import { CONTROLS } from '../../state/model/job-types.ts';
import { hasCause } from '../../state/model/reasons.ts';
import { readWorkerLabels } from '../../state/model/worker-labels.ts';
import { fingerprintLabel } from '../code/fingerprint.ts';
import { answerAgeText } from '../rerun/answer-age.ts';
import { drive } from '../rerun/driver.ts';
import { withKeptOptions } from '../rerun/kept-options.ts';
import { underName, withNewestJob } from '../rerun/named-run.ts';
import { rerunRowsOf } from '../rerun/planner.ts';
import { hasOtherCode, jobAfter, type KnownJob } from '../rerun/previous-job.ts';
import { applySettings, isAccepted } from '../rerun/settings.ts';
import type { SubmitOptions } from '../submit/submit-options.ts';
import {
  amendedNotice,
  otherCallNotice,
  refusalError,
  repeatedNotice,
  startOverNotice,
  storedNotice,
} from './decision-text.ts';
import {
  callLabel,
  hasLabels,
  itemsDigest,
  itemsLabel,
  MAP_IDS_MAX,
  type MapCall,
  type MapClient,
  type MapRequest,
  PREVIOUS_LABEL,
  workLabel,
} from './map-call.ts';
import { orderChanges } from './order-changes.ts';
import { factsUnderName, type MapFacts, unnamedFacts } from './previous-jobs.ts';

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
  const label = itemsLabel(call);
  const listJobs = () => client.list({ limit: MAP_IDS_MAX, labels: label });
  const hasCode = (job: JobJson): boolean => !hasOtherCode(job, call.code);
  const sameItems = await listJobs();
  return act(client, call, await unnamedFacts(client, call, label.map, sameItems), label.map, async (request) => {
    const labels = { ...request.labels, ...label, ...callLabel(call), ...workLabel(call) };
    // The id follows from that of the previous job, so that concurrent calls submit one job.
    let id = sameItems.find(hasCode)?.id ?? '';
    for (let attempts = 0; attempts < MAP_IDS_MAX; attempts++) {
      id = derivedId(request.input, id);
      const submitted = client.submit({ ...request, id, labels }, { onCode: call.options.onCode });
      const job = (await submitted.catch(unless('SPEC_CONFLICT'))) ?? (await listJobs()).find(hasCode);
      if (job?.id === id && job.deleted !== true && hasCode(job)) return job;
    }
    throw new PolarisError('SPEC_CONFLICT', `${MAP_IDS_MAX} ids of this call are taken: change its params`);
  });
}

function startNamed(client: MapClient, call: MapCall, name: string): Promise<JobJson> {
  const { again = false, amend = false, onCode } = call.options;
  const rows = itemsDigest(call);
  return withNewestJob(client, name, (newest) =>
    act(client, call, factsUnderName(call, newest, rows), rows, async (request) => {
      const isReplaced = newest !== null && request.reuse === undefined && newest.finishedAt === null;
      if (isReplaced) await client.pause(newest.id).catch(unless('WRONG_STATE'));
      const options = { ...(request.reuse && newest && { delivery: newest.options.delivery }), ...request.options };
      const named = { name, rows, previous: newest?.id ?? null, again, amend };
      const job = await client.submit(underName({ ...request, id: randomUUID(), options }, named), { onCode });
      if (isReplaced) await client.cancel(newest.id).catch(unless('WRONG_STATE'));
      return job;
    }),
  );
}

/** @param digest identifies the items in the name of their dataset */
function act(client: MapClient, call: MapCall, facts: MapFacts, digest: string, submit: Submit): Promise<JobJson> {
  const { code, metadata, items } = call;
  const { title, signal } = call.options;
  signal?.throwIfAborted();
  const input = `map-${digest}-${code.version.slice(0, 16)}`;
  let stored: Promise<unknown> | undefined;
  const storeItems = () => (stored ??= client.store(input, { item: items }, { ttlMs: ITEMS_TTL_MS }));

  async function submitJob(reused: KnownJob | null, previous?: string): Promise<JobJson> {
    await storeItems();
    if (reused !== null) await drain(client, reused, signal);
    signal?.throwIfAborted();
    const labels = { ...fingerprintLabel(code), ...(previous !== undefined && { [PREVIOUS_LABEL]: previous }) };
    const options = reused === null ? jobOptions(call) : withKeptOptions(reused.json, jobOptions(call), metadata);
    const rerunAt = reused && rerunRowsOf(reused);
    const request = { code, metadata, input, labels, options, ...(rerunAt && { rerunAt }) };
    const job = await submit({ ...request, ...(title && { title }), ...(reused && { reuse: reused.id }) });
    const notice = reused && amendedNotice(reused);
    if (notice !== null) call.notify(notice);
    return job;
  }

  return drive(facts, {
    async compare({ id }) {
      await storeItems();
      return client.compare(id, { input }, { ...(signal && { signal }) });
    },
    async digestAnswers({ id }, answersAt) {
      const comparing = client.compare(id, { input, answersAt }, { ...(signal && { signal }) });
      return (await comparing.catch(unless('WRONG_STATE')))?.answersDigest;
    },
    async keep({ action, reason: { job } }) {
      const isResized = !facts.isNamed && !hasLabels({ map: digest })(job.json);
      if (job.changes.length > 0 || (isResized && job.state !== 'running')) return submitJob(job);
      const age = answerAgeText(job.json, Date.now());
      if (action === 'print') {
        call.notify(storedNotice(job, age));
        return job.json;
      }
      if (age !== null) call.notify({ kind: 'old-answers', job: job.id, text: `continuing job ${job.id}; ${age}` });
      return continueJob(client, call, job.json);
    },
    submit(decision) {
      if (decision.action === 'reuse') {
        if (decision.repeated !== undefined) call.notify(repeatedNotice(decision.repeated));
        return submitJob(decision.reason.job);
      }
      const notice =
        (facts.otherCall && otherCallNotice(facts.otherCall)) ??
        startOverNotice(decision, facts.reuse || facts.own !== null);
      if (notice !== null) call.notify(notice);
      return submitJob(null, decision.reason.kind === 'other-rows' ? decision.reason.job.id : undefined);
    },
    errorOf: refusalError,
  });
}

function jobOptions({ options: { options, parallel } }: MapCall): SubmitOptions {
  return { ...options, ...(parallel !== undefined && { parallel }) };
}

/** Pauses a running job and waits for its tasks. They end within seconds, or with their worker's session. */
async function drain(client: MapClient, { id, state }: KnownJob, signal: AbortSignal | undefined): Promise<void> {
  if (state === 'running') await client.pause(id).catch(unless('WRONG_STATE'));
  while ((await client.show(id)).progress.leased > 0) await sleep(POLL_MS, undefined, { signal });
}

/**
 * Applies the call's options to the job, retries its failed items and resumes it. Uncertain items may have taken
 * effect, so only a user reruns them. A job that a user has paused stays paused.
 */
async function continueJob(client: MapClient, call: MapCall, found: JobJson): Promise<JobJson> {
  const { id } = found;
  refuseRestored(found);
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
