/**
 * CollectionPlanner: decides when the Master of a job folds which outputs. Pure; `collector.ts` executes the steps.
 *
 * One entry stores the state that contains the folded outputs and removes these. An interrupted order therefore does no
 * harm: state and outputs in the log are always consistent. Each fold writes the complete state, so a few outputs wait
 * for more unless the job is covered. A Master without a state folds nothing: its job keeps the outputs (`kept-outputs.ts`).
 *
 * Invariants: one order at a time, under this leader's epoch · in order, an output is folded only when all points
 * before it are covered or skipped · the Master finishes when everything is covered or skipped, and confirmed, and all outputs are folded.
 */

import { assert, must } from '../../base/assert.ts';
import { INLINE_BYTES_MAX } from '../../base/limits.ts';
import type { Prng } from '../../base/prng.ts';
import { firstFrom } from '../../base/search.ts';
import type { LogIndex, Point } from '../../base/types.ts';
import { KIB, MIB } from '../../base/units.ts';
import type { CollectOrder, CollectResult } from '../../protocol/interfaces/env.ts';
import { passedEnd, skippedPoints } from '../../state/job/skipped-rows.ts';
import type { CollectMode } from '../../state/model/job-type.ts';
import type { Output } from '../../state/model/job-types.ts';
import { FOR_OUTPUTS, hasCause } from '../../state/model/reasons.ts';
import { pointsOf } from '../../state/model/selection.ts';
import type { JobView } from '../../state/model/views.ts';
import { backOffMs } from '../dispatch/retry-backoff.ts';
import { KeptOutputs } from './kept-outputs.ts';

/** Outputs per fold. */
export const FOLD_OUTPUTS_MAX = 256;
/** Bytes of outputs per fold, which are read again if the Master's host is lost. A single output may be larger. */
export const FOLD_BYTES_MAX = 256 * MIB;
/** Time to wait for more outputs before a small fold. */
export const FOLD_INTERVAL_MS = 1_000;
/** With this many unfolded outputs, no new points of a job are granted. */
export const FOLD_BACKLOG_MAX = 1 * KIB;
/** Consecutive crashes of a Master's host, without a fold in between, after which the job pauses. */
export const FOLD_CRASHES_MAX = 5;
/** Delay after an order that failed without an error of the Master, doubled each time, with jitter. */
export const FOLD_RETRY_MS_MIN = 200;
export const FOLD_RETRY_MS_MAX = 10_000;
/** Until its job is covered, a Master spends at most this share of the time on kept outputs that it had collected before. */
const RECOLLECT_SHARE = 0.1;

/** The next step of a collection. */
export type CollectionStep =
  /** Nothing until this monotonic time or a change of the job; infinite if only a change helps. */
  | { readonly kind: 'wait'; readonly until: number }
  | { readonly kind: 'take' }
  /** An order to the Master: to fold these outputs, or to finish (null). */
  | ({ readonly kind: 'order' } & Pick<CollectOrder, 'epoch' | 'outputs' | 'kept'>);

export type CollectedJob = Pick<
  JobView,
  | 'spec'
  | 'end'
  | 'isOpenEnded'
  | 'state'
  | 'reason'
  | 'coverage'
  | 'coveredPoints'
  | 'skipped'
  | 'firstFailed'
  | 'outputs'
  | 'master'
  | 'sink'
>;

const WAIT: CollectionStep = { kind: 'wait', until: Number.POSITIVE_INFINITY };

export class CollectionPlanner {
  readonly #collecting: CollectMode;
  readonly #prng: Prng;
  /** Epoch of this leader's `take-master` entry; null before it. */
  #epoch: LogIndex | null = null;
  #foldedAt = Number.NEGATIVE_INFINITY;
  #crashes = 0;
  #failures = 0;
  #retryAt = Number.NEGATIVE_INFINITY;
  #lastError: string | null = null;
  /** Null if the job keeps no outputs, or if the next order needs a new instance. */
  #kept: KeptOutputs | null = null;
  /** The most rows that an instance has collected. */
  #keptRowsRecord = 0;
  #recollectAt = Number.NEGATIVE_INFINITY;

  constructor(collecting: CollectMode, prng: Prng) {
    this.#collecting = collecting;
    this.#prng = prng;
  }

  /** `backlogOf` with the mode of this Master. */
  backlog(job: CollectedJob): string | null {
    return backlogOf(job, this.#collecting, this.waiting(job));
  }

  /** Returns the outputs that the Master has not collected yet. */
  waiting(job: CollectedJob): readonly Output[] {
    return this.#keeps(job) ? (this.#kept?.waiting ?? []) : job.outputs;
  }

  /** The last error; null after a success. */
  get lastError(): string | null {
    return this.#lastError;
  }

  /** The next step. Call it only if no other step is in progress. */
  next(job: CollectedJob, now: number): CollectionStep {
    if (!mayCollect(job)) return WAIT;
    const points = pointsOf(job.spec).count(job.spec.start, job.end);
    const isCovered =
      !job.isOpenEnded && job.coveredPoints + skippedPoints(job) === points && job.sink?.confirmedAt !== null;
    if (this.#kept === null && this.#keeps(job)) {
      if (!isCovered && now < this.#recollectAt) return { kind: 'wait', until: this.#recollectAt };
      this.#kept = new KeptOutputs(job.outputs);
    }
    const waiting = this.#kept?.waiting ?? job.outputs;
    const ready = this.#collecting === 'in-order' ? waiting.slice(0, countReady(job, waiting)) : waiting;
    if (ready.length === 0 && !(isCovered && waiting.length === 0)) return WAIT;
    if (now < this.#retryAt) return { kind: 'wait', until: this.#retryAt };
    if (this.#epoch === null) return { kind: 'take' };
    // Another leader took over the job, so this one has been deposed.
    if (job.master?.epoch !== this.#epoch) return WAIT;
    const order = { kind: 'order', epoch: this.#epoch, ...(this.#kept && { kept: this.#kept.count }) } as const;
    if (ready.length === 0) return { ...order, outputs: null };
    const outputs = firstWithin(ready.slice(0, FOLD_OUTPUTS_MAX), ({ handle }) => handle.bytes, FOLD_BYTES_MAX);
    const dueAt = this.#foldedAt + FOLD_INTERVAL_MS;
    // The first task of a job may commit dozens of small outputs per second, while those of the other tasks wait behind it.
    const isTrickle =
      waiting.length < FOLD_BACKLOG_MAX / 2 && ready.every(({ handle }) => handle.bytes <= INLINE_BYTES_MAX);
    const isSmall = outputs.length < FOLD_OUTPUTS_MAX && (outputs.length === waiting.length || isTrickle);
    if (isSmall && !isCovered && now < dueAt) return { kind: 'wait', until: dueAt };
    return { ...order, outputs };
  }

  /** The rows that the Master has collected, if the job keeps its outputs. */
  get keptRows(): number | undefined {
    return this.#kept?.rows;
  }

  /** A report has added `count` outputs to the job, from this point on. */
  added({ outputs }: CollectedJob, from: Point, count: number): void {
    const first = firstFrom(outputs, from);
    this.#kept?.add(outputs.slice(first, first + count));
  }

  /** The Master has collected outputs that the job keeps. */
  collected(outputs: readonly Output[], orderedAt: number, now: number): void {
    const kept = must(this.#kept, 'kept outputs are collected by one instance');
    kept.collected(outputs, now - orderedAt);
    this.#foldedAt = now;
    // A Master that runs out of memory succeeds with its first orders each time, so those must not reset its count of crashes.
    if (kept.rows < this.#keptRowsRecord) return;
    if (kept.rows > this.#keptRowsRecord) this.#resetErrors();
    this.#keptRowsRecord = kept.rows;
    this.#lastError = null;
  }

  taken(epoch: LogIndex): void {
    assert(this.#epoch === null, 'a leader takes a job once');
    this.#epoch = epoch;
    this.#resetErrors();
  }

  /** The state with the folded outputs was committed. */
  folded(now: number): void {
    this.#foldedAt = now;
    this.#resetErrors();
  }

  /** A step failed. Returns whether it is retried automatically; otherwise the job must pause. */
  failed({ culprit, error }: Omit<Extract<CollectResult, { kind: 'failed' }>, 'kind'>, now: number): boolean {
    this.#recollectAt = now + (this.#kept?.busyMs ?? 0) / RECOLLECT_SHARE;
    this.#kept = null;
    this.#lastError = culprit === 'idle' ? null : error;
    this.#failures += 1;
    if (culprit === 'host' || culprit === 'idle') this.#crashes += 1;
    this.#retryAt = now + backOffMs(this.#prng, this.#failures, FOLD_RETRY_MS_MAX, FOLD_RETRY_MS_MIN);
    const isHopeless = culprit === 'master' || this.#crashes >= FOLD_CRASHES_MAX;
    // After the operator resumes the job, the count starts again.
    if (isHopeless) this.#resetErrors();
    return !isHopeless;
  }

  #keeps({ master }: CollectedJob): boolean {
    return master?.epoch === this.#epoch && master.keepsOutputs === true;
  }

  #resetErrors(): void {
    this.#crashes = 0;
    this.#failures = 0;
    this.#retryAt = Number.NEGATIVE_INFINITY;
    this.#lastError = null;
  }
}

/** Whether the job is running, or is paused only because of unfolded outputs. */
export function mayCollect({ state, reason }: Pick<JobView, 'state' | 'reason'>): boolean {
  return state === 'running' || (state === 'paused' && hasCause(reason, ...FOR_OUTPUTS));
}

/**
 * Why no new points of a job are granted because of its Master; null if they are. When outputs are folded in order,
 * those after a failed point do not count: they cannot be folded before that point is retried, and the rest of the job
 * should still be completed.
 */
export function backlogOf(job: CollectedJob, collecting: CollectMode | null, outputs = job.outputs): string | null {
  if (!job.spec.collects || outputs.length < FOLD_BACKLOG_MAX) return null;
  const count = collecting === 'in-order' && isBlocked(job) ? countReady(job, outputs) : outputs.length;
  return count < FOLD_BACKLOG_MAX ? null : `its Master has ${count} outputs to fold`;
}

/** Whether the first open point has failed. */
function isBlocked(job: CollectedJob): boolean {
  return job.firstFailed?.start === passedEnd(job, job.spec.start);
}

/** The number of outputs without an open point before them. */
function countReady(job: CollectedJob, outputs: readonly Output[]): number {
  const open = passedEnd(job, job.spec.start);
  const first = outputs.findIndex(({ start }) => start >= open);
  return first === -1 ? outputs.length : first;
}

/** Returns the longest prefix whose total size is within the limit, but at least the first item. */
export function firstWithin<T>(items: readonly T[], sizeOf: (item: T) => number, sizeMax: number): readonly T[] {
  let sum = 0;
  for (const [index, item] of items.entries()) {
    sum += sizeOf(item);
    if (index > 0 && sum > sizeMax) return items.slice(0, index);
  }
  return items;
}
