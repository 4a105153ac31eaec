/**
 * MistakeWatch: notices code that loses rows or errors of points which are already acknowledged, since no retry runs
 * those points again. It only reads the cursor.
 */

import { PolarisError, waitReason } from '../../../../base/errors.ts';
import { textWithCauses } from '../../../../base/secrets/error-causes.ts';
import type { JobId, Point } from '../../../../base/types.ts';
import { isPlainRows } from '../../../../data/rows/plain-rows.ts';
import {
  hasRows,
  LATE_EMIT,
  type Loop,
  looksLikeRows,
  noCurrentPoint,
  strayErrorText,
  WORK_WARNINGS,
} from '../../../../jobtype/work-mistakes.ts';
import type { Doubt, DoubtKind } from '../../../../state/model/doubts.ts';
import type { Delivery } from '../../../../state/model/job-types.ts';
import { RefusalWatch, RefusedRowsError, refusalIn } from '../../protocol/refused-rows.ts';
import type { LateEmitWatch } from './late-emits.ts';
import type { TaskCursor } from './task-cursor.ts';

export interface MistakeWatchOptions {
  readonly order: { readonly job: JobId; readonly options: { readonly delivery: Delivery } };
  readonly log: (line: string) => void;
  /** Receives warnings. By default they are logged. */
  readonly warn?: ((text: string) => void) | undefined;
  /** Receives each loss, in addition to `warn`. The job then does not succeed. */
  readonly doubt?: ((doubt: Doubt) => void) | undefined;
  /** True for the code of Polaris, which finishes each point before it takes the next. Defaults to false. */
  readonly isBundled?: boolean | undefined;
}

/** For each warning, the last job that got it. Every task of a job makes the same mistake. */
const warnedJobs = new Map<string, JobId>();

export class MistakeWatch {
  loop: Loop = 'points';
  readonly #options: MistakeWatchOptions;
  readonly #cursor: Readonly<Pick<TaskCursor, 'begun' | 'hasAcknowledged'>>;
  /** The value of `begun` when the current call of `work` began; null between calls. */
  #calledAt: Point | null = null;
  #hasEmitted = false;
  /** The last `emit` with rows was refused, so no later one has repeated them. */
  #hasLostRows = false;
  /** Takes the refusals of the current call, or those that come while the task waits for late emits. */
  #refusals: RefusalWatch | null = null;
  /** The last refusal of rows, with the value of `begun` at that time. */
  #refused: { readonly error: RefusedRowsError; readonly at: Point } | null = null;
  #unhandledRefusal: RefusedRowsError | null = null;

  constructor(options: MistakeWatchOptions, cursor: TaskCursor) {
    this.#options = options;
    this.#cursor = cursor;
  }

  /** Set if rows of acknowledged points are lost. The task must then fail, even if it was stopped. */
  get unhandledRefusal(): RefusedRowsError | null {
    return this.#cursor.hasAcknowledged ? this.#unhandledRefusal : null;
  }

  emitted(): void {
    this.#hasEmitted = true;
    this.#hasLostRows = false;
  }

  /** Returns the error of an `emit` that has no unacknowledged point to belong to. */
  refuse(rows: unknown): PolarisError {
    const { begun } = this.#cursor;
    const detail = noCurrentPoint(this.loop);
    if (begun <= (this.#calledAt ?? begun) || !hasRows(rows)) return new PolarisError('BAD_OPTION', detail);
    this.#refused = { error: this.#watched(new RefusedRowsError(detail)), at: begun };
    this.#hasLostRows = true;
    return this.#refused.error;
  }

  /** Returns the error of an `emit` whose call of `work` has returned. */
  refuseLate(rows: unknown): PolarisError {
    if (!hasRows(rows)) return new PolarisError('BAD_OPTION', LATE_EMIT);
    this.#doubt('emit', WORK_WARNINGS.late);
    this.#hasLostRows = true;
    return this.#watched(new RefusedRowsError(LATE_EMIT));
  }

  workBegan(): void {
    this.#calledAt = this.#cursor.begun;
    this.#refused = null;
  }

  workReturned(returned: unknown): void {
    if (!looksLikeRows(returned)) return;
    // A single object may be a status, and code that emits knows how to make a result.
    const isResult = !this.#hasEmitted && (Array.isArray(returned) || !isPlainRows(returned));
    if (isResult) this.#doubt('emit', WORK_WARNINGS.returned);
  }

  /** @param followsDonePoints whether the error came after the loop of a call that has acknowledged points */
  workThrew(thrown: unknown, isStopped: boolean, followsDonePoints: boolean): void {
    this.#unhandledRefusal = this.#refusalBehind(thrown, isStopped);
    const { isBundled = false, order } = this.#options;
    if (!followsDonePoints || isStopped || isBundled || this.#unhandledRefusal !== null) return;
    // A fenced sink may be unavailable after its last point. The check of the sink finds what it has not stored.
    if (order.options.delivery === 'exactly-once' && waitReason(thrown) !== null) return;
    const text = strayError(thrown, this.loop);
    if (text !== null) this.#doubt('error', text);
  }

  /** Resolves with a refusal of rows that the code has not handled, or with null. */
  async workEnded(): Promise<RefusedRowsError | null> {
    const unawaited = this.#refusals && (await this.#refusals.close());
    this.#unhandledRefusal ??= unawaited;
    this.#refusals = null;
    this.#calledAt = null;
    return this.#unhandledRefusal;
  }

  /** @param hasWaited whether the last call has let the event loop run */
  async awaitLateEmits(watch: LateEmitWatch, hasWaited: boolean, mustStop: () => boolean): Promise<void> {
    this.#refusals = new RefusalWatch();
    await watch.wait({ hasEmitted: this.#hasEmitted, hasWaited }, () => this.#hasLostRows || mustStop());
    await this.#refusals.close();
    this.#refusals = null;
  }

  /** Records that all points which the call got are about to be acknowledged. */
  finished(): void {
    if (this.#hasLostRows && this.#refused !== null) this.#doubt('emit', WORK_WARNINGS.refused);
  }

  /** @param key names the warning, if its text differs between tasks */
  warn(text: string, key = text): void {
    const { order, log, warn } = this.#options;
    if (warn !== undefined) return warn(text);
    if (warnedJobs.get(key) !== order.job) log(`warning: ${text}`);
    warnedJobs.set(key, order.job);
  }

  #doubt(kind: DoubtKind, text: string): void {
    this.warn(text, kind === 'error' ? kind : text);
    this.#options.doubt?.({ kind, text });
  }

  #watched(error: RefusedRowsError): RefusedRowsError {
    if (this.#calledAt !== null) this.#refusals ??= new RefusalWatch();
    this.#refusals?.add(error);
    return error;
  }

  /**
   * Returns the refusal that caused an error, if any. Code may replace a refusal with an error of its own. It has
   * handled the refusal if it went on to another point.
   */
  #refusalBehind(thrown: unknown, isStopped: boolean): RefusedRowsError | null {
    if (this.#refused === null) return null;
    const isStop = isStopped && thrown instanceof Error && thrown.name === 'AbortError';
    return refusalIn(thrown) ?? (this.#refused.at === this.#cursor.begun && !isStop ? this.#refused.error : null);
  }
}

/** Describes an error of acknowledged points. Returns null for a refusal of rows, which cancels the job. */
export function strayError(thrown: unknown, loop: Loop | null): string | null {
  return refusalIn(thrown) === null ? strayErrorText(textWithCauses(thrown), loop) : null;
}
