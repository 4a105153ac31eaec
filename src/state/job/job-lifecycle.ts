/**
 * JobLifecycle: the base class of Job. It tracks the state of a job from submission to the end of its last run, and its
 * undelivered completion notices.
 *
 * Invariants:
 * - a finished job changes only by its next run;
 * - only finished jobs have `finishedAt`;
 * - one notice per run.
 */

import { assert } from '../../base/assert.ts';
import type { JobId } from '../../base/types.ts';
import type { Acknowledgement } from '../model/acknowledgement.ts';
import type { Emit } from '../model/events.ts';
import type { JobSpec, JobState, RunEnd } from '../model/job-types.ts';
import { NO_PAUSE_NOTICES, wantsPauseNotices } from '../model/pause-notices.ts';
import { FOR_OUTPUTS, hasCause, partsOfReason, REASONS, reasonFor } from '../model/reasons.ts';
import { clipApplied } from '../model/text.ts';
import type { JobView } from '../model/views.ts';
import { supports } from '../upgrade/replay-rules.ts';

export type JobLifecycleImage = Pick<
  JobView,
  | 'state'
  | 'reason'
  | 'startedAt'
  | 'finishedAt'
  | 'waitsFor'
  | 'submitter'
  | 'untold'
  | 'pauseNotices'
  | 'run'
  | 'acknowledgement'
>;

/** A shortened reason keeps this many characters, which is enough to recognize its cause (model/reasons.ts). */
export const REASON_LENGTH_KEPT = 160;

const NONE: readonly RunEnd[] = Object.freeze([]);

export abstract class JobLifecycle implements JobLifecycleImage {
  abstract readonly spec: JobSpec;
  abstract readonly emit: Emit;
  state: JobState = 'pending';
  reason: string | null = null;
  startedAt: number | null = null;
  finishedAt: number | null = null;
  waitsFor: JobId | null = null;
  submitter: string | null = null;
  run = 1;
  untold = NONE;
  pauseNotices = NO_PAUSE_NOTICES;
  acknowledgement: Acknowledgement | null = null;

  get finished(): boolean {
    return isFinished(this.state);
  }

  protected restoreLifecycle(image: JobLifecycleImage): void {
    this.state = image.state;
    this.reason = image.reason;
    this.startedAt = image.startedAt;
    this.finishedAt = image.finishedAt;
    this.waitsFor = image.waitsFor;
    this.submitter = image.submitter;
    this.run = image.run;
    this.pauseNotices = image.pauseNotices;
    this.acknowledgement = image.acknowledgement;
    if (image.untold.length > 0) this.untold = image.untold;
  }

  /** Marks the job as running. Every grant calls this, and the first one sets the start time. */
  started(at: number): void {
    this.startedAt ??= at;
    this.transition('running', null);
  }

  transition(state: JobState, reason: string | null): void {
    if (this.state === state) return;
    assert(!this.finished, 'a finished job changes only by a retry');
    this.#enter(state, reason);
  }

  finish(state: RunEnd['state'], reason: string | null, at: number): void {
    const { untold, run } = this;
    this.finishedAt = at;
    this.waitsFor = null;
    this.submitter = null;
    const wantsNotice = this.spec.overseen || this.spec.options.onDone !== null;
    if (wantsNotice) this.untold = Object.freeze([...untold, { run, state }]);
    this.transition(state, reason);
    this.emit({ kind: 'job-finished', job: this.spec.id, run, state });
  }

  /** Resumes the job, or starts the next run of a finished one. */
  restart(): void {
    this.acknowledgement = null;
    if (this.finished) {
      this.run += 1;
      this.finishedAt = null;
    }
    if (this.state !== 'running') this.#enter('running', null);
  }

  /** The job may start only when the given one has succeeded. Null removes the condition. */
  waitFor(job: JobId | null): void {
    assert(job === null || this.startedAt === null, 'only a job that has not begun waits for another');
    this.waitsFor = job;
  }

  /** Pauses the job until it is approved with an access token other than that of its submitter. */
  awaitApproval(submitter: string): void {
    this.submitter = submitter;
    this.#enter('paused', REASONS.approval);
  }

  approved(): void {
    this.submitter = null;
    this.#enter('pending', null);
  }

  /**
   * Pauses the job until the operator resumes it.
   * @param always true to also replace a pause that would end automatically
   */
  pauseByRequest(always: boolean): void {
    const { state, reason } = this;
    const endsItself = this.#isForDependency || hasCause(reason, ...FOR_OUTPUTS);
    if (state !== 'paused' || (always && endsItself)) this.#enter('paused', REASONS.request);
  }

  shortenReason(): void {
    const { reason } = this;
    if (reason !== null) this.reason = clipApplied(reason, REASON_LENGTH_KEPT);
  }

  /** Pauses the job. Unlike `transition`, this replaces the reason if the job is already paused. */
  forcePause(reason: string): void {
    this.#enter('paused', reason);
  }

  /**
   * Handles the end of the job that this one waits for. If `reason` is null, this job may start. Otherwise it pauses.
   */
  dependencyEnded(reason: string | null): void {
    if (this.waitsFor === null || this.finished) return;
    if (reason !== null) return this.transition('paused', reason);
    this.waitsFor = null;
    this.announce();
  }

  /** Emits a state event without changing the state, so that the leader and other listeners reexamine the job. */
  announce(): void {
    this.#enter(this.state, this.reason);
  }

  /**
   * Handles a retry of the job that this one waits for. If its failure had paused this job, this job becomes pending
   * again.
   */
  dependencyRetried(): void {
    if (this.#isForDependency) this.#enter('pending', null);
  }

  /** Records that the completion notice of a run was delivered. Returns false if that was already recorded. */
  noticeDelivered(run: number): boolean {
    const { untold } = this;
    const left = untold.filter((end) => end.run !== run);
    if (left.length === untold.length) return false;
    this.untold = Object.freeze(left);
    return true;
  }

  /** Counts an automatic pause if the job's webhook must be notified of it. */
  countPause(): void {
    if (!wantsPauseNotices(this.spec.options)) return;
    const { count, delivered } = this.pauseNotices;
    this.pauseNotices = { count: count + 1, delivered };
  }

  /** Records that the notice of a pause was delivered. Returns false if that was already recorded. */
  pauseNoticeDelivered(pause: number): boolean {
    const { count, delivered } = this.pauseNotices;
    if (pause <= delivered || pause > count) return false;
    this.pauseNotices = { count, delivered: pause };
    return true;
  }

  get #isForDependency(): boolean {
    const { state, reason, waitsFor } = this;
    return state === 'paused' && partsOfReason(reason, 'dependency')?.[0] === waitsFor;
  }

  #enter(state: JobState, reason: string | null): void {
    const isTrouble = state === 'failed' || (state === 'paused' && !hasCause(reason, 'request'));
    if (isTrouble && state !== this.state) this.acknowledgement = null;
    this.state = state;
    this.reason = reason;
    this.emit({ kind: 'job-state', job: this.spec.id, state, reason });
  }
}

/** The state of a job as those see it that wait for it. `unverified` stands for done without success. */
export type AwaitedState = JobState | 'unverified';

/**
 * Returns the reason with which a job pauses after its dependency has ended, or null if the dependency has succeeded.
 * @param protocol the version in effect. The text is replicated state, so it must be the same on all replicas.
 */
export function dependencyReason(id: JobId, how: AwaitedState, protocol: number): string | null {
  if (how === 'done') return null;
  const ended = reasonFor('dependency', id, how);
  if (!supports(protocol, 'dependencyRetries')) return ended;
  return how === 'failed'
    ? `${ended}: retry that job, or resume this one`
    : `${ended}: resume this one to run it anyway`;
}

export function isFinished(state: JobState): state is RunEnd['state'] {
  return state === 'done' || state === 'failed' || state === 'cancelled';
}
