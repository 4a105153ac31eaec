/**
 * JobFailures: failed, uncertain and re-executed ranges of a job, and whether they exceed what the job tolerates.
 *
 * Uncertain points were claimed by a lease that ended without a report. They may have taken effect, so they count as
 * covered and run again only on request. When the operator resumes or retries a job, its failures so far are forgiven:
 * only new ones count towards the tolerance.
 *
 * A retry of many ranges moves them to a queue, from which they become returned ranges one by one: there is room for few of those.
 *
 * Invariants: the sums match the lists · each list is sorted, disjoint, bounded, and never changed after it was
 * returned.
 */
import { assert } from '../../base/assert.ts';
import { FAILED_RANGES_MAX, UNCERTAIN_RANGES_MAX } from '../../base/limits.ts';
import { SINCE } from '../../base/protocol.ts';
import { firstAfter } from '../../base/search.ts';
import type { NodeId, Range } from '../../base/types.ts';
import { MIB } from '../../base/units.ts';
import { failureList, NO_FAILURES } from '../codec/range-shapes.ts';
import type { Controls, Uncertain } from '../model/job-types.ts';
import { toleratedPoints } from '../model/options.ts';
import { EVERYWHERE, type RangeList } from '../model/range-list.ts';
import { reasonFor } from '../model/reasons.ts';
import { countIn, countOf, type JobPoints } from '../model/selection.ts';
import { clipApplied } from '../model/text.ts';
import type { FailedRange, JobView, Reexecuted } from '../model/views.ts';
import {
  FAILURE_BYTES_STEP,
  MANY_FAILED_RANGES_MAX,
  OPEN_FAILURE_BYTES_MAX,
  shortened,
  withFailed,
} from './failed-ranges.ts';
import { addReexecuted, reexecutedPoints } from './reexecuted-ranges.ts';
import { SKIPPED_RANGES_MAX } from './skipped-rows.ts';

/** A job pauses when this many tasks fail in a row before any progress: its code or its metadata is wrong. */
export const FIRST_FAILURES_MAX = 20;

/** What a snapshot contains of it. */
export interface JobFailuresImage extends Pick<JobView, 'failures' | 'queued' | 'uncertain' | 'reexecuted'> {
  /** The repetitions that `reexecuted` has only because its ranges were merged. */
  readonly overstated: number;
  /** None of the failed and queued points had an effect in its last attempt. */
  readonly wereRefused: boolean;
  /** Failed and uncertain points at the last start, resume or retry. */
  readonly forgiven: number;
  /** Consecutive failed tasks since then; null after any progress. */
  readonly firstFailures: number | null;
}

/** Ranges selected for a retry, and the lists without them. */
export interface RetrySelection {
  readonly failed: RangeList<FailedRange>;
  readonly uncertain: readonly Range[];
  readonly rest: { readonly failed: RangeList<FailedRange>; readonly uncertain: readonly Uncertain[] };
}

/** The state of the cluster that determines how many failures a job may record. It can change while the job runs. */
export interface FailureLimits {
  /** The protocol version in effect. */
  readonly protocol: number;
  /** Returns true if the failure lists of all open jobs together are below OPEN_FAILURE_BYTES_MAX. */
  hasRoomForFailures(): boolean;
}

/** Shared by all jobs without failures. */
const NONE: readonly never[] = Object.freeze([]);

export class JobFailures {
  readonly #jobPoints: JobPoints;
  readonly #limits: FailureLimits;
  /** Without the skipped ones, which have a bound of their own, since no retry removes them. */
  #failed = NO_FAILURES;
  skipped = NO_FAILURES;
  /** Both together; null after a change. */
  #all: RangeList<FailedRange> | null = NO_FAILURES;
  failedPoints = 0;
  queued = NO_FAILURES;
  queuedPoints = 0;
  uncertain: readonly Uncertain[] = NONE;
  uncertainPoints = 0;
  reexecuted: readonly Reexecuted[] = NONE;
  #reexecutedPoints = 0;
  overstated = 0;
  wereRefused = false;
  forgiven = 0;
  firstFailures: number | null = 0;

  constructor(points: JobPoints, limits: FailureLimits) {
    this.#jobPoints = points;
    this.#limits = limits;
  }

  get failures(): RangeList<FailedRange> {
    this.#all ??= this.#failed.merge(this.skipped);
    return this.#all;
  }

  get firstFailed(): FailedRange | undefined {
    return this.#failed.first;
  }

  /** Those that count towards the limits of long lists. */
  get count(): number {
    return this.#failed.count + this.queued.count;
  }

  /** Of a long list; 0 for a short one. */
  get bytes(): number {
    return this.count <= FAILED_RANGES_MAX ? 0 : this.#failed.byteLength + this.queued.byteLength;
  }

  get reexecutedPoints(): number {
    return this.#reexecutedPoints - this.overstated;
  }

  /** @param maySkip only a job over a stream has skipped ranges, and others need not unpack theirs. */
  restore(
    { failures, queued, uncertain, reexecuted, overstated, wereRefused, forgiven, firstFailures }: JobFailuresImage,
    maySkip: boolean,
  ): void {
    const all = maySkip ? [...failures] : [];
    const skipped = all.filter((range) => range.skipped);
    if (skipped.length > 0) this.skipped = failureList(skipped);
    this.#setFailed(skipped.length === 0 ? failures : failureList(all.filter((range) => !range.skipped)));
    this.failedPoints = countIn(this.#jobPoints, failures);
    this.enqueue(queued);
    this.#setUncertain(frozen(uncertain));
    this.reexecuted = Object.freeze([...reexecuted]);
    this.#reexecutedPoints = reexecutedPoints(reexecuted, this.#jobPoints);
    this.overstated = overstated;
    this.wereRefused = wereRefused;
    this.forgiven = forgiven;
    this.firstFailures = firstFailures;
  }

  /** Points that may have run before were granted to this worker. The range may have further ones, which are not counted. */
  addReexecuted(range: Range, worker: NodeId, points = this.#jobPoints.count(range.start, range.end)): void {
    const exact = this.#reexecutedPoints + points;
    this.reexecuted = addReexecuted(this.reexecuted, range, worker);
    this.#reexecutedPoints = reexecutedPoints(this.reexecuted, this.#jobPoints);
    if (this.#limits.protocol >= SINCE.lateOutcomes) this.overstated += Math.max(this.#reexecutedPoints - exact, 0);
  }

  /** False if there is no room for it. */
  addFailed(range: FailedRange, wasRefused = false): boolean {
    this.wereRefused = wasRefused && (this.wereRefused || this.count === 0);
    const longer = withFailed(this.#failed, range);
    if (this.#limits.protocol < SINCE.manyFailures) return this.#add(range, shortened(longer));
    return this.#add(range, longer.count <= this.#failed.count || this.#hasRoom ? longer : null);
  }

  /** For a finished job, whose `bytes` must not change: only as long as its list is short. */
  addToShort(range: FailedRange): boolean {
    if (this.count > FAILED_RANGES_MAX) return false;
    this.wereRefused = false;
    const failed = shortened(withFailed(this.#failed, range));
    return this.#add(range, failed !== null && failed.count + this.queued.count <= FAILED_RANGES_MAX ? failed : null);
  }

  #add({ start, end }: Range, failed: RangeList<FailedRange> | null): boolean {
    if (failed === null) return false;
    this.#setFailed(failed);
    this.failedPoints += this.#jobPoints.count(start, end);
    return true;
  }

  /** Why a job pauses when `addFailed` fails. */
  get fullReason(): string {
    if (this.#limits.protocol < SINCE.manyFailures)
      return `it has ${FAILED_RANGES_MAX} failed ranges that cannot be merged`;
    if (this.count >= MANY_FAILED_RANGES_MAX) return `it has ${MANY_FAILED_RANGES_MAX} failed ranges`;
    return `the errors of open jobs take ${OPEN_FAILURE_BYTES_MAX / MIB} MiB: retry their failed points, or let one of them end`;
  }

  /** A list without room stays at a count that is checked. */
  get #hasRoom(): boolean {
    const { count } = this;
    if (count < FAILED_RANGES_MAX) return true;
    return count < MANY_FAILED_RANGES_MAX && (count % FAILURE_BYTES_STEP !== 0 || this.#limits.hasRoomForFailures());
  }

  /** Leaves a long list alone, whose bytes are counted and would take seconds to rewrite. */
  shortenErrors(length: number): void {
    const cut = (ranges: RangeList<FailedRange>) =>
      failureList([...ranges].map((range) => ({ ...range, error: clipApplied(range.error, length) })));
    if (this.count + this.skipped.count > FAILED_RANGES_MAX) return;
    this.skipped = cut(this.skipped);
    this.queued = cut(this.queued);
    this.#setFailed(cut(this.#failed));
  }

  /** Uncertain ranges are never merged, because each names the worker that may know the outcome. */
  addUncertain(range: Uncertain): void {
    const index = firstAfter(this.uncertain, range.start);
    assert((this.uncertain[index]?.start ?? range.end) >= range.end, 'uncertain ranges do not overlap');
    this.#setUncertain(Object.freeze(this.uncertain.toSpliced(index, 0, range)));
  }

  /** Selects the ranges within `range` (null for all) without changing anything. Skipped ones are never selected. */
  select(range: Range | null, withUncertain: boolean): RetrySelection {
    const failed = this.#failed.split(range ?? EVERYWHERE);
    const uncertain = withUncertain ? splitAt(this.uncertain, range) : { inside: [], outside: this.uncertain };
    const rest = { failed: failed.outside, uncertain: uncertain.outside };
    return { failed: failed.inside, uncertain: uncertain.inside, rest };
  }

  /** Removes the selected ranges. False, without a change, if splitting has left too many. */
  remove({ failed, rest }: RetrySelection): boolean {
    if (!this.#fits(rest.failed)) return false;
    this.#setFailed(rest.failed);
    this.failedPoints -= countIn(this.#jobPoints, failed);
    this.#setUncertain(rest.uncertain);
    return true;
  }

  /** Marks the selected failed ranges as skipped. False, without a change, if there would be too many. */
  skip({ failed, rest }: RetrySelection): boolean {
    if (this.skipped.count + failed.count > SKIPPED_RANGES_MAX || !this.#fits(rest.failed)) return false;
    this.skipped = this.skipped.merge(failureList([...failed].map((range) => ({ ...range, skipped: true }))));
    this.#setFailed(rest.failed);
    return true;
  }

  #fits({ count }: RangeList): boolean {
    const countMax = this.#limits.protocol < SINCE.manyFailures ? FAILED_RANGES_MAX : MANY_FAILED_RANGES_MAX;
    return count + this.queued.count <= countMax;
  }

  /** Ranges that were removed wait for their retry. */
  enqueue(ranges: RangeList<FailedRange>): void {
    this.queued = this.queued.merge(ranges);
    this.queuedPoints += countIn(this.#jobPoints, ranges);
  }

  /** Removes the queued ranges within this one. */
  dequeue(range: Range): void {
    this.queuedPoints -= countIn(this.#jobPoints, this.queued, range);
    this.queued = this.queued.replace(range, []);
  }

  /** A task made progress. */
  acknowledged(): void {
    this.firstFailures = null;
  }

  taskFailed(): void {
    if (this.firstFailures !== null) this.firstFailures += 1;
  }

  /** The operator has acknowledged the failures so far. */
  forgive(): void {
    this.forgiven = this.failedPoints + this.uncertainPoints;
    this.firstFailures = 0;
  }

  /**
   * Why the job must pause; null if it need not.
   *
   * @param last describes the latest failure
   * @param mayBeLocal another worker may still succeed, so failures in a row are no reason yet
   */
  pauseReason({ tolerate, parallel }: Controls, total: number, last: string, mayBeLocal = false): string | null {
    // As for `grep` over files of which few match. Only protocol version 7 has `parallel`, so older replicas never see this case.
    const expectsFailures = tolerate === '100%' && parallel !== null;
    if (!expectsFailures && !mayBeLocal && (this.firstFailures ?? 0) >= FIRST_FAILURES_MAX) {
      return reasonFor('firstFailures', FIRST_FAILURES_MAX, ` in a row, the last on ${last}`);
    }
    const newFailures = this.failedPoints + this.uncertainPoints - this.forgiven;
    if (newFailures > toleratedPoints(tolerate, total)) {
      const counts = reasonFor('failures', this.failedPoints, ` and ${this.uncertainPoints} are uncertain`);
      return `${counts}, more than it tolerates (${tolerate})`;
    }
    return this.uncertain.length > UNCERTAIN_RANGES_MAX ? `it has ${this.uncertain.length} uncertain ranges` : null;
  }

  #setFailed(failed: RangeList<FailedRange>): void {
    this.#failed = failed;
    this.#all = null;
  }

  #setUncertain(uncertain: readonly Uncertain[]): void {
    this.uncertain = uncertain;
    this.uncertainPoints = countOf(uncertain, this.#jobPoints);
  }
}

function frozen<T>(list: readonly T[]): readonly T[] {
  return list.length === 0 ? NONE : Object.freeze([...list]);
}

/** Splits the ranges at the borders of `range`. If it is null, all are inside. */
function splitAt<T extends Range>(
  list: readonly T[],
  range: Range | null,
): { readonly inside: readonly T[]; readonly outside: readonly T[] } {
  const inside: T[] = [];
  const outside: T[] = [];
  for (const one of list) {
    const start = Math.max(one.start, range?.start ?? one.start);
    const end = Math.min(one.end, range?.end ?? one.end);
    if (start >= end) {
      outside.push(one);
      continue;
    }
    inside.push({ ...one, start, end });
    if (one.start < start) outside.push({ ...one, end: start });
    if (end < one.end) outside.push({ ...one, start: end });
  }
  return { inside, outside: Object.freeze(outside) };
}
