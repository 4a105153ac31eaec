/**
 * The options `commitEvery` and `taskSize` of a job whose submit has none.
 */

import { COMMIT_EVERY_MAX } from '../../base/limits.ts';
import type { FunctionMetadata } from '../../jobtype/calls/function-callee.ts';
import { isFunction } from '../../state/model/job-code.ts';
import { type Typed, traitsOf } from '../../state/model/job-traits.ts';
import { exposureOf, type JobTypeInfo } from '../../state/model/job-type.ts';
import type { Delivery, JobSpec } from '../../state/model/job-types.ts';
import { WORK_COMMIT_EVERY } from '../../state/model/work-calls.ts';
import { functionCommitEvery } from '../../worker/jobhost/function/description.ts';

/**
 * Size of a task's commit window, as a multiple of its concurrent calls. The task keeps going while one call takes up
 * to this many times as long as the others. With at-most-once, a crash makes the whole window uncertain, so the window
 * only has room for the next claim.
 */
const WINDOW_ROUNDS = 16;
const AT_MOST_ONCE_ROUNDS = 2;

/**
 * The default grows with `parallel`, since a single task may run all concurrent calls of the job.
 * @param claimsByTime whether the job is for runners, whose moving windows bound what a crash repeats
 */
export function defaultCommitEvery(
  type: JobTypeInfo | undefined,
  spec: Pick<JobSpec, 'name' | 'metadata' | 'options' | 'code' | 'concurrency'>,
  delivery: Delivery,
  claimsByTime = false,
): number {
  const { commitEvery, parallel } = spec.options;
  if (isFunction(spec.code)) {
    const { chunk }: FunctionMetadata = JSON.parse(spec.metadata);
    return functionCommitEvery(delivery, chunk ?? null, parallel);
  }
  if (spec.concurrency !== undefined)
    return type?.commitEvery ?? functionCommitEvery(delivery, null, parallel ?? spec.concurrency);
  const isUsersClient = type !== undefined && type.isBundled !== true && exposureOf(type, spec) === 'window';
  if ((isUsersClient || claimsByTime) && delivery === 'at-least-once') return type?.commitEvery ?? WORK_COMMIT_EVERY;
  const rounds = delivery === 'at-most-once' ? AT_MOST_ONCE_ROUNDS : WINDOW_ROUNDS;
  const window = rounds * (parallel ?? 0) * (traitsOf(spec).callPoints ?? 0);
  return Math.max(type?.commitEvery ?? commitEvery, Math.min(window, COMMIT_EVERY_MAX));
}

/**
 * Gives chunked `http` jobs a fixed task size. A chunk's idempotency key contains its bounds, and no chunk crosses a
 * task boundary. Adaptive task sizes differ after a restart, and so would the keys.
 *
 * A task gets as many chunks as it sends concurrently, so it starts them all at once and is never split. With
 * `parallel`, the leader cuts tasks at chunk boundaries instead.
 *
 * @returns null if the leader adapts the size
 */
export function defaultTaskSize(type: JobTypeInfo | undefined, spec: Typed, commitEvery: number): number | null {
  const { sendsRequests, callPoints, ownWidth } = traitsOf(spec);
  if (type?.isBundled !== true || !sendsRequests || callPoints === null || callPoints === 1) return null;
  return Math.max(1, Math.min(ownWidth, Math.floor(commitEvery / callPoints))) * callPoints;
}
