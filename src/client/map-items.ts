/**
 * `map`: a function over items, as a job with a label that follows from the items. The same call finds it again by that label
 * and by the code that it has now, which a retry may have changed.
 *
 * A call with other items finds the last job of its function by a second label, and takes over its answers after a repair or on request.
 *
 * Each item is a row with its JSON, and each call gives one row with its point and the JSON of its answer.
 *
 * Invariant: the answer at an index is that of the item at this index. Where it is missing, the call throws.
 */

import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { abridged } from '../base/cut-text.ts';
import { derivedId } from '../base/derived-id.ts';
import { errorText, PolarisError } from '../base/errors.ts';
import { CLIENT_RETRY_MS_MAX } from '../base/limits.ts';
import type { Json } from '../base/types.ts';
import type { Match } from '../jobtype/calls/answer-matching.ts';
import type { Archive } from '../jobtype/code/archive.ts';
import { badCode } from '../jobtype/code/manifest.ts';
import { decodeValue, encodeValue } from '../jobtype/code/map-values.ts';
import type { FailuresJson, JobJson, RangeJson } from '../protocol/api/jobs.ts';
import { type CompareRequest, type ComparisonJson, hasEffects, isUnfinished } from '../protocol/api/reuse.ts';
import type { Labels } from '../state/model/annotations.ts';
import { canonicalJson } from '../state/model/job-spec.ts';
import { hasCause } from '../state/model/reasons.ts';
import { packedFor } from './code/code-sender.ts';
import type { CodeOptions, CodeSource } from './code/code-source.ts';
import { checkExact } from './exact-metadata.ts';
import type { Results } from './results.ts';
import type { SubmitOptions } from './submit-options.ts';

/** The job keeps its rows, so the dataset only has to outlast the submit. */
const ITEMS_TTL_MS = 3_600_000;
/** Ids that a call tries. Each of its jobs that was deleted or got other code has taken one, and so has each other namespace that made it. */
const MAP_IDS_MAX = 1_000;
/** Equal for calls that differ only in their items. */
const CALL_LABEL = 'map-call';
/** Jobs of a call that are looked at. All but the last of them are running at the same time. */
const CALLS_SEEN = 20;
/** So much time passes between two looks at a job whose tasks end. */
const LOOK_MS = 250;
/** An error shows so many characters of an item, which make one line. */
const ITEM_TEXT_LENGTH = 200;

export type Items = Iterable<unknown> | AsyncIterable<unknown>;

export interface MapItemsOptions extends Pick<CodeOptions, 'onCode'> {
  /** The function gets lists of at most so many items, and returns one answer for each. */
  readonly chunk?: number;
  /** The key by which the answers to a chunk are matched to its items, such as `id`. Default: their place. */
  readonly match?: Match;
  /** Calls at a time. */
  readonly parallel?: number;
  /** Values for the function: `context.params`. */
  readonly params?: { readonly [name: string]: Json };
  /** The command that starts Python, such as `uv run`. */
  readonly python?: string;
  /** Further options of a job that the call submits. One that it continues keeps its own. */
  readonly options?: SubmitOptions;
  readonly title?: string;
  /** Run all items anew if the job of the same call has ended. */
  readonly again?: boolean;
  /** Run only the items that the last call with this code, these params and this title has not done. */
  readonly reuse?: boolean;
  /** Keep the answers of the last call although the code has changed: with `reuse`, or if that call has items left. */
  readonly amend?: boolean;
  /** This is called with the job before the first answer. */
  readonly onJob?: (job: JobJson) => void;
  /** Aborts the call, which rejects with the signal's reason. The job continues. */
  readonly signal?: AbortSignal;
}

/** An item of `map` has no answer. All answers before it were yielded. */
export class RowFailedError extends PolarisError {
  /** Id of the job. */
  readonly job: string;
  readonly index: number;
  readonly input: unknown;

  constructor(job: string, index: number, item: string, error: string) {
    super('FAILED_RANGES', `item ${index} of job ${job}, ${abridged(item, ITEM_TEXT_LENGTH)}, has failed: ${error}`);
    this.job = job;
    this.index = index;
    this.input = decodeValue(item);
  }
}

/** The part of the client that is used here. */
interface Jobs {
  readonly results: Results;
  store(name: string, table: { item: readonly string[] }, options: { ttlMs: number }): Promise<unknown>;
  submit(request: MapRequest, options: Pick<CodeOptions, 'onCode'>): Promise<JobJson>;
  list(options: { limit: number; labels: Labels }): Promise<readonly JobJson[]>;
  compare(id: string, rows: CompareRequest, options: { signal?: AbortSignal }): Promise<ComparisonJson>;
  show(id: string): Promise<JobJson>;
  retry(id: string): Promise<JobJson>;
  resume(id: string): Promise<JobJson>;
  set(id: string, options: { parallel: number }): Promise<JobJson>;
  failures(id: string, options: { range: RangeJson }): Promise<FailuresJson>;
  wait(
    id: string,
    options: { untilStalled: true; onLook: (job: JobJson) => Promise<void>; signal: AbortSignal },
  ): Promise<JobJson>;
}

interface MapRequest {
  readonly id: string;
  readonly code: Archive;
  readonly input: string;
  readonly metadata: { readonly [name: string]: Json };
  readonly labels: Labels;
  readonly options: SubmitOptions;
  readonly title?: string;
  readonly reuse?: string;
}

export function isItems(value: unknown): value is Items {
  return Symbol.iterator in Object(value) || Symbol.asyncIterator in Object(value);
}

export async function* mapItems(
  jobs: Jobs,
  source: CodeSource,
  items: Items,
  options: MapItemsOptions,
): AsyncGenerator<unknown, void, void> {
  const { chunk, match, params, python, signal } = options;
  const { delivery = 'at-least-once', dryRun = false } = options.options ?? {};
  if (dryRun) throw new PolarisError('BAD_OPTION', 'map takes no dryRun, since a dry run has no answers');
  if (options.again && options.reuse) throw new PolarisError('BAD_OPTION', 'again runs all items, and reuse does not');
  const metadata = {
    map: true,
    ...(chunk !== undefined && { chunk }),
    ...(match !== undefined && { match }),
    ...(params && { params }),
    ...(python && { python }),
  };
  // Items keep their types, so a caller expects that of params, too.
  checkExact(metadata, ['metadata'], true);
  const code = await packedFor(source, async () => ({ metadata }));
  const { kind, label } = code.manifest;
  if (kind !== 'function' && kind !== 'python') throw badCode(`map needs a function, and ${label} is a folder`);
  const texts = await textsOf(items, signal);
  if (texts.length === 0) return;
  const hash = createHash('sha256').update(canonicalJson([metadata, delivery]));
  for (const text of texts) hash.update(`\n${text}`);
  const call = derivedId('map', canonicalJson([metadata, delivery, label, options.title ?? null]));
  const labels = { map: hash.digest('hex').slice(0, 32), [CALL_LABEL]: call };
  const job = await jobOf(jobs, { code, metadata, labels }, texts, options);
  options.onJob?.(job);
  yield* answersOf(jobs, job.id, texts, signal);
}

async function textsOf(items: Items, signal: AbortSignal | undefined): Promise<string[]> {
  const texts: string[] = [];
  const add = (item: unknown): void => {
    signal?.throwIfAborted();
    try {
      texts.push(encodeValue(item));
    } catch (cause) {
      throw new PolarisError('BAD_DATA', `item ${texts.length} cannot be sent: ${errorText(cause)}`, { cause });
    }
  };
  if (Symbol.iterator in Object(items)) for (const item of items as Iterable<unknown>) add(item);
  else for await (const item of items) add(item);
  return texts;
}

function hasEnded({ state }: JobJson): boolean {
  return state === 'done' || state === 'failed';
}

/** The job that has the answers, or will have them. */
async function jobOf(
  jobs: Jobs,
  call: Pick<MapRequest, 'code' | 'metadata' | 'labels'>,
  item: readonly string[],
  options: MapItemsOptions,
): Promise<JobJson> {
  const { again = false, parallel, title, onCode, signal } = options;
  const { version } = call.code;
  const hasCode = (job: JobJson): boolean => job.code?.version === version;
  const newest = async (): Promise<JobJson | undefined> =>
    (await jobs.list({ limit: MAP_IDS_MAX, labels: { map: call.labels['map']! } })).find(hasCode);
  const last = await newest();
  signal?.throwIfAborted();
  const isHandedOver = last?.continuedBy !== undefined;
  // With `reuse`, an item that a later call has dropped or changed runs again.
  const isOutdated = async (job: JobJson): Promise<boolean> =>
    options.reuse === true &&
    (await jobs.list({ limit: 1, labels: { [CALL_LABEL]: call.labels[CALL_LABEL]! } })).some(
      (one) => one.createdAt > job.createdAt,
    );
  if (
    last !== undefined &&
    last.state !== 'cancelled' &&
    !isHandedOver &&
    !(hasEnded(last) && (again || (await isOutdated(last))))
  )
    return continued(jobs, last, options);
  const input = `map-${call.labels['map']}-${version.slice(0, 16)}`;
  await jobs.store(input, { item }, { ttlMs: ITEMS_TTL_MS });
  const wish = { ...options, reuse: options.reuse === true || isHandedOver };
  const reuse = again ? undefined : await earlierJob(jobs, { ...call, input }, wish);
  signal?.throwIfAborted();
  const request = {
    ...call,
    input,
    ...(reuse && { reuse }),
    options: { ...options.options, ...(parallel !== undefined && { parallel }) },
    ...(title && { title }),
  };
  // The id follows from that of the job before, so that calls at the same time submit one job.
  let id = last?.id ?? '';
  for (let tries = 0; tries < MAP_IDS_MAX; tries++) {
    id = derivedId(input, id);
    const job = (await jobs.submit({ ...request, id }, { onCode }).catch(unless('SPEC_CONFLICT'))) ?? (await newest());
    if (job?.id === id && job.deleted !== true && hasCode(job)) return job;
  }
  throw new PolarisError('SPEC_CONFLICT', `${MAP_IDS_MAX} ids of this call are taken: change its params`);
}

/**
 * The id of the last job of the call if its answers are taken over: on request, or because the items repair it.
 *
 * @throws PolarisError WRONG_STATE if items that it has done would take effect again
 */
async function earlierJob(
  jobs: Jobs,
  { code, labels, input }: Pick<MapRequest, 'code' | 'labels' | 'input'>,
  { reuse = false, amend = false, signal }: MapItemsOptions,
): Promise<string | undefined> {
  for (const job of await jobs.list({ limit: CALLS_SEEN, labels: { [CALL_LABEL]: labels[CALL_LABEL]! } })) {
    // Another call may be reading its answers, so it goes on.
    const isWorked = job.state === 'pending' || job.state === 'running';
    // A retry with other code has left answers of the former one.
    const isMixed = !isUnfinished(job) && !hasEffects(job) && (job.versions?.length ?? 0) > 1;
    const hasOtherCode = !amend && (job.code?.version !== code.version || isMixed);
    if (isWorked && !hasEffects(job)) continue;
    if ((!reuse && !isUnfinished(job)) || (hasOtherCode && !hasEffects(job))) return undefined;
    if (!reuse || isWorked || hasOtherCode) {
      const compared = await jobs
        .compare(job.id, { input }, { ...(signal && { signal }) })
        .catch(unless('NOT_UNDERSTOOD', 'NOT_FOUND'));
      const isWanted = reuse || compared?.isRepair === true;
      if (isWanted && (isWorked || hasOtherCode) && (compared?.done ?? 0) + job.progress.uncertain > 0)
        throw repeatError(job, isWorked);
      if (isWorked) continue;
      if (!isWanted || hasOtherCode) return undefined;
    }
    // The tasks of a job that was paused or cancelled end within seconds, or with the session of their worker.
    for (let now = job; now.progress.leased > 0; now = await jobs.show(job.id))
      await sleep(LOOK_MS, undefined, { signal });
    return job.id;
  }
  return undefined;
}

function repeatError({ id }: JobJson, isWorked: boolean): PolarisError {
  const [why, way] = isWorked
    ? ['is still running', `Wait for its end, or stop it with: polaris job pause ${id}`]
    : ['has other code', 'Pass amend to keep its answers'];
  const detail = `job ${id}, which has done some of these items, ${why}; nothing ran. ${way}. Or pass again to run all items`;
  return new PolarisError('WRONG_STATE', detail);
}

/** Uncertain items may have taken effect, so only a user runs them again. A job that a user has paused is waited for. */
async function continued(jobs: Jobs, found: JobJson, { parallel }: MapItemsOptions): Promise<JobJson> {
  let job = found;
  // The job may change its state meanwhile.
  const change = async (changed: Promise<JobJson>): Promise<void> => {
    job = (await changed.catch(unless('WRONG_STATE'))) ?? (await jobs.show(job.id));
  };
  if (job.progress.failed > 0) await change(jobs.retry(job.id));
  if (job.state === 'paused' && !hasCause(job.reason, 'request')) await change(jobs.resume(job.id));
  if (parallel !== undefined && parallel !== job.controls.parallel && !hasEnded(job)) {
    await change(jobs.set(job.id, { parallel }));
  }
  return job;
}

async function* answersOf(
  jobs: Jobs,
  id: string,
  texts: readonly string[],
  signal: AbortSignal | undefined,
): AsyncGenerator<unknown, void, void> {
  let next = 0;
  // The result says nothing while the job has paused itself, or while no answer follows a failed item.
  const [stalled, left] = [new AbortController(), new AbortController()];
  void untilStalled(jobs, id, () => next, left.signal).then(() => stalled.abort());
  try {
    for await (const batch of jobs.results.follow(id, { stop: stalled.signal, ...(signal && { signal }) })) {
      const [points, answers] = [batch.getChild('point'), batch.getChild('answer')];
      for (let row = 0; row < batch.numRows; row++, next++) {
        signal?.throwIfAborted();
        if (Number(points?.get(row)) !== next) throw await whyMissing(jobs, id, next, texts);
        yield decodeValue(answers?.get(row));
      }
    }
  } finally {
    left.abort();
  }
  if (next < texts.length) throw await whyMissing(jobs, id, next, texts);
}

/** Until the job has ended or paused itself, or the next item has failed. The reader of the result reports a cluster that is away. */
async function untilStalled(jobs: Jobs, id: string, next: () => number, left: AbortSignal): Promise<void> {
  const failed = new AbortController();
  const signal = AbortSignal.any([left, failed.signal]);
  const onLook = async ({ progress }: JobJson): Promise<void> => {
    if (progress.failed + progress.uncertain > 0 && (await errorOf(jobs, id, next())) !== null) failed.abort();
  };
  while (!signal.aborted) {
    try {
      await jobs.wait(id, { untilStalled: true, onLook, signal });
      return;
    } catch {
      await sleep(CLIENT_RETRY_MS_MAX, undefined, { signal }).catch(() => {});
    }
  }
}

/** Resolves with null unless the item has failed or is uncertain. */
async function errorOf(jobs: Jobs, id: string, index: number): Promise<string | null> {
  const { failed, uncertain } = await jobs.failures(id, { range: [index, index + 1] });
  const has = ({ start, end }: { start: number; end: number }): boolean => start <= index && index < end;
  const unknown = `it may have taken effect; polaris job retry ${id} --uncertain runs it again`;
  return failed.find(has)?.error ?? (uncertain.some(has) ? unknown : null);
}

async function whyMissing(jobs: Jobs, id: string, index: number, texts: readonly string[]): Promise<PolarisError> {
  const error = await errorOf(jobs, id, index);
  if (error !== null) return new RowFailedError(id, index, texts[index] ?? 'null', error);
  const { state, reason } = await jobs.show(id);
  return new PolarisError(
    'WRONG_STATE',
    `item ${index} has no answer: job ${id} is ${state}${reason === null ? '' : `: ${reason}`}`,
  );
}

function unless(...codes: readonly PolarisError['code'][]): (thrown: unknown) => null {
  return (thrown) => {
    if (thrown instanceof PolarisError && codes.includes(thrown.code)) return null;
    throw thrown;
  };
}
