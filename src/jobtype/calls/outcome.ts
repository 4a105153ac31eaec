/**
 * How a call ends, for any kind of callee, and what that means for its points.
 *
 * `outcomeOf` is the only code that classifies the error of a call, and `settlementOf` the only code that chooses how
 * points are bypassed.
 */

import { PolarisError, waitReason } from '../../base/errors.ts';
import { isNonRetryable } from '../../base/failures/non-retryable.ts';
import { pauseText, readPause } from '../../base/failures/task-pause.ts';
import { textWithCauses } from '../../base/secrets/error-causes.ts';
import { readRetryAfter, retryAfterText } from '../../base/services/retry-after.ts';
import type { Range } from '../../base/types.ts';
import type { BypassedRange } from '../../state/model/bypassed.ts';
import type { Delivery } from '../../state/model/job-types.ts';

/**
 * What a call without a result may have done.
 * - `none`: it was not made, or the callee has refused it.
 * - `unknown`: it may have had its effect.
 * - `accepted`: it has had its effect, and its answer is missing.
 * - `answered`: it has ended with an answer that cannot be used, and would give the same one again.
 */
export type Effect = 'none' | 'unknown' | 'accepted' | 'answered';

export interface Wait {
  readonly kind: 'wait';
  readonly reason: string;
  /** The time to wait, or null if the callee names none. */
  readonly ms: number | null;
  /** The service for which the leader defers the points. Null if the whole job waits. */
  readonly service: string | null;
  readonly effect: Effect;
}

export interface Pause {
  readonly kind: 'pause';
  readonly reason: string;
  readonly effect: Effect;
}

export interface Failed {
  readonly kind: 'failed';
  readonly error: string;
  /** Another attempt would end the same way. */
  readonly isFinal: boolean;
  readonly effect: Effect;
  /** Set if the call was paid for but its answer is lost, and the next calls would lose theirs too. */
  readonly pause?: Pause;
}

/** The call was cut off, or never made, through no fault of its own. */
export interface Stopped {
  readonly kind: 'stopped';
  readonly effect: Effect;
}

export type Setback = Failed | Wait | Pause | Stopped;

/** After a call that is done, the next ones may have to `wait` for a used-up quota. */
export type Outcome<Result> = { readonly kind: 'done'; readonly result: Result | null; readonly wait?: Wait } | Setback;

/** The outcome of some consecutive points of a call. */
export interface Ended<Result> {
  readonly range: Range;
  readonly outcome: Outcome<Result>;
  /** True if the callee repeated the call after an attempt that may have had its effect. Defaults to false. */
  readonly isRepeated?: boolean;
}

export const CUT_OFF: Stopped = { kind: 'stopped', effect: 'unknown' };
export const NOT_MADE: Stopped = { kind: 'stopped', effect: 'none' };

export function outcomeOf(thrown: unknown, effect: Effect = 'unknown'): Failed | Wait | Pause {
  const text = waitReason(thrown);
  if (text === null) return { kind: 'failed', error: textWithCauses(thrown), isFinal: isNonRetryable(thrown), effect };
  const paused = readPause(text);
  if (paused !== null) return { kind: 'pause', reason: paused, effect };
  const { reason = text, ms = null } = readRetryAfter(text) ?? {};
  return { kind: 'wait', reason, ms, service: null, effect };
}

/** Why no further call may begin after this one; undefined if one may. */
export function interruptionBy(outcome: Outcome<unknown>): Wait | Pause | undefined {
  if (outcome.kind === 'done') return outcome.wait;
  return outcome.kind === 'failed' ? outcome.pause : outcome.kind === 'stopped' ? undefined : outcome;
}

/** The error by which a task tells the leader to wait or to pause. */
export function errorOf(outcome: Wait | Pause): PolarisError {
  const { reason } = outcome;
  if (outcome.kind === 'pause') return new PolarisError('SERVICE_UNAVAILABLE', pauseText(reason));
  return new PolarisError('SERVICE_UNAVAILABLE', outcome.ms === null ? reason : retryAfterText(outcome.ms, reason));
}

/**
 * How a failure is settled, by the effect of the call. With `attempt`, the leader retries unless the failure is final,
 * and halves a chunk; under at-most-once it leaves the points uncertain instead.
 */
const AFTER_FAILURE: Record<Effect, Record<'point' | 'chunk' | 'at-most-once', 'attempt' | 'reject'>> = {
  none: { point: 'attempt', chunk: 'attempt', 'at-most-once': 'reject' },
  unknown: { point: 'attempt', chunk: 'attempt', 'at-most-once': 'attempt' },
  // An accepted chunk is not halved, since its halves would have different idempotency keys.
  accepted: { point: 'attempt', chunk: 'reject', 'at-most-once': 'attempt' },
  answered: { point: 'reject', chunk: 'reject', 'at-most-once': 'reject' },
};

export function settlementOf(setback: Setback, { start, end }: Range, delivery: Delivery): BypassedRange {
  if (setback.kind !== 'failed')
    return { start, end, how: setback.effect === 'none' ? 'unsent' : 'release', error: '' };
  const { error, isFinal, effect } = setback;
  const next = AFTER_FAILURE[effect][delivery === 'at-most-once' ? delivery : end - start > 1 ? 'chunk' : 'point'];
  return { start, end, how: next === 'reject' ? next : isFinal ? 'fail' : 'retry', error };
}
