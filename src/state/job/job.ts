/**
 * Job: the state of one job in the replicated state machine.
 *
 * Points below the frontier are covered, leased, returned (a lease ended without them), failed or queued for a retry; points from the
 * frontier on were never granted. The job is finished when all points are covered or failed, and its sink, if it has
 * one, has confirmed the covered ones. A retry of failed points starts its next run. A job without points gets no grant: it is finished as soon as nothing holds it. A job that awaits
 * the preflight or plan of its Master gets no grant either, and ends only by a cancel.
 *
 * Reasons and errors are stored in the state, so their texts must not differ between versions that run side by side.
 *
 * A job may have only some points of its range. All numbers of points are those of the job, and gaps count as covered once the
 * points around them are. Leased and returned ranges may also span done gaps, whose points are not theirs (model/done-gaps.ts).
 *
 * Invariants: covered, leased, returned, failed and queued ranges and [frontier, end) tile [start, end) · coverage grows only
 * by [old cursor, reported cursor) of a live lease, for at-most-once jobs by uncertain points, by gaps, and at the submit by reused rows; it shrinks
 * by what a sink has lost · a finished job has no lease and changes only by a retry or such a loss · outputs are added in the same step as the coverage of their points.
 */

import { assert, must } from '../../base/assert.ts';
import type { Handle } from '../../base/handle.ts';
import {
  ERROR_TEXT_MAX,
  FAILED_RANGES_MAX,
  OPEN_RANGES_MAX,
  OUTPUTS_PER_JOB_MAX,
  REEXECUTED_RANGES_MAX,
  RETURNED_RANGES_MAX,
  UNTOLD_RUNS_MAX,
} from '../../base/limits.ts';
import { SINCE } from '../../base/protocol.ts';
import { isRunner } from '../../base/runner-id.ts';
import { firstFrom } from '../../base/search.ts';
import {
  gistOf,
  isFilteredOut,
  isShared,
  isSuspicious,
  SHARED_CALLS,
  SHARED_CALLS_MAX,
} from '../../base/shared-failures.ts';
import { NO_UNITS, type Units } from '../../base/spending.ts';
import type { Epoch, Incarnation, JobId, LogIndex, NodeId, Point, Range } from '../../base/types.ts';
import { failureList, NO_RANGES } from '../codec/range-shapes.ts';
import type { CommandOf } from '../commands/table.ts';
import type { Acknowledgement } from '../model/acknowledgement.ts';
import type { Annotations } from '../model/annotations.ts';
import {
  ASIDE_WORKERS_MAX,
  type AsideWorker,
  isAside,
  mayExcuse,
  NO_WORKERS,
  withAside,
  withoutAside,
} from '../model/aside-workers.ts';
import type { BlobReferences } from '../model/blob-references.ts';
import type { Version, VersionsView } from '../model/code-versions.ts';
import { holesIn, maySpanHoles, openPointsOf, SEPARATE_HOLES } from '../model/done-gaps.ts';
import type { StateEvent } from '../model/events.ts';
import type { JobCode } from '../model/job-code.ts';
import type { Controls, JobSpec, Output, OutputSchema, StampedOutput } from '../model/job-types.ts';
import type { Ending, Headway, TaskEnding } from '../model/lease-types.ts';
import { isMetered } from '../model/metering.ts';
import { absentHandles } from '../model/named-run.ts';
import { controlsOf, toleratedPoints } from '../model/options.ts';
import { NOTHING, OK, type Outcome, type Refusal, refused } from '../model/outcomes.ts';
import {
  areValid,
  type LateOutcome,
  rangeWith,
  STORED_OVERTAKEN_MAX,
  unsettledOf,
  withoutRange,
} from '../model/overtaken.ts';
import type { PartitionFailure, PartitionsView, Step } from '../model/partition-types.ts';
import { wantsPauseNotices } from '../model/pause-notices.ts';
import { contains, EVERYWHERE, gapsOf, joined, type RangeList } from '../model/range-list.ts';
import { FOR_OUTPUTS, hasCause, isPausedFor, REASONS, reasonFor } from '../model/reasons.ts';
import { hasRun, NOT_RUN, type ReusedRows } from '../model/reuse.ts';
import { countIn, type JobPoints, pointsOf } from '../model/selection.ts';
import { freshSetAside, type SetAside } from '../model/set-aside.ts';
import { LOST_BY_SINK, LOST_RANGES_MAX, type SinkAnswer, type SinkView } from '../model/sink-types.ts';
import { withPlacedPause } from '../model/spec-changes.ts';
import { clipApplied } from '../model/text.ts';
import { countBetween, hasReachedPause, pausePointOf } from '../model/trial.ts';
import type { Deferral, FailedRange, JobStreak, JobView, MasterView, Returned, TrialClock } from '../model/views.ts';
import { countCalls, freeWidth, hasBadRows, maySetAside, widthOf } from '../model/width.ts';
import { newPartitions, PartitionTable } from '../partitions/partition-table.ts';
import { failureText, isStuck, smallestPosition } from '../partitions/positions.ts';
import type { Stream } from '../streams/stream.ts';
import { goesFurther, handlesOf, handlesOfWork, retryWhole } from './checkpoints.ts';
import { CollectedState, masterFailureReason } from './collected-state.ts';
import { type FailedLeaseSplit, splitFailedLease } from './failed-lease.ts';
import { belongsTo, causeOf, chunkOf, hasChunks, isWatched, lengthened, probes } from './failure-streak.ts';
import { type FailureRoom, FEW_FAILURES, JobFailures, type JobFailuresImage } from './job-failures.ts';
import { JobLifecycle, type JobLifecycleImage } from './job-lifecycle.ts';
import { JobVersions } from './job-versions.ts';
import { joinedHoles } from './joined-holes.ts';
import {
  begunEnd,
  type Emit,
  endOfSetAside,
  exposedEnd,
  isAttempt,
  type Lease,
  type LeaseEnd,
  Leases,
  lowestEnd,
  mayBlameWorker,
} from './lease.ts';
import { lostSessionError, splitLostLease } from './lost-lease.ts';
import { mayMergeOutputs, mergesOutputs } from './output-merge-plan.ts';
import { firstWithLate, freshOutputs, Outputs } from './outputs.ts';
import { excused, isTried, ReturnedRanges, untried, withoutLosses } from './returned-ranges.ts';
import { awaitsSink, LOSSES_MAX, SinkRecord, sinkFailureReason } from './sink-record.ts';
import { passedEnd, SKIPPED_RANGES_MAX, skippedPoints } from './skipped-rows.ts';
import { addSpent, chargeOf } from './spending.ts';

/** What a snapshot contains of a job: everything that cannot be derived. */
export interface JobImage extends JobFailuresImage, JobLifecycleImage {
  readonly spec: JobSpec;
  readonly annotations: Annotations;
  readonly controls: Controls;
  readonly createdAt: number;
  readonly frontier: Point;
  readonly coverage: RangeList;
  readonly returned: readonly Returned[];
  readonly tasks: readonly Lease[];
  readonly outputs: readonly Output[];
  readonly schema: OutputSchema | null;
  readonly master: MasterView | null;
  readonly result: Handle | null;
  readonly partitions: PartitionsView | null;
  readonly sink: SinkView | null;
  readonly versions: VersionsView | null;
  readonly spentByEnded: Units;
  readonly trial: TrialClock | null;
  readonly streak: JobStreak | null;
  readonly sharedCalls: number;
  readonly retriedEnd: Point | null;
  readonly doneGaps: RangeList;
  readonly hasConsecutiveChunks: boolean;
  readonly asideWorkers: readonly AsideWorker[];
  readonly failingWorkers: readonly NodeId[];
}

export interface GrantRequest {
  readonly epoch: Epoch;
  readonly worker: NodeId;
  readonly incarnation: Incarnation;
  readonly size: number;
  readonly retry: Point | null;
  readonly overGaps: boolean;
  readonly width?: number | undefined;
  readonly sharesSlot?: boolean | undefined;
  readonly claim?: number | undefined;
  /** Of the code that will run it. Absent: the protocol version in effect records none. */
  readonly version?: Version | undefined;
  /** The worker has no other lease. */
  readonly isAlone: boolean;
  readonly at: number;
}

/** The rows that a job works as they come. */
export type RowSource = Pick<Stream, 'start' | 'end' | 'isSealed' | 'endOfChunks' | 'columnChanges'>;

/** `nonRetryable` is only set for failures. */
type FailedEnding = Ending &
  Pick<TaskEnding, 'nonRetryable' | 'deferral' | 'setAside' | 'late' | 'hadNoEffect'> & { readonly error?: string };

export class Job implements JobView, JobImage {
  #spec: JobSpec;
  readonly createdAt: number;
  /** Where the registry has the job in the order of submission. */
  place = 0;
  readonly #blobs: BlobReferences;
  /** Null: its points are fixed, or it has ended and its stream was removed. */
  readonly #source: RowSource | null;
  readonly #lifecycle: JobLifecycle;
  #frontier: Point;
  #coverage = NO_RANGES;
  #coveredPoints = 0;
  readonly #points: JobPoints;
  #doneGaps = NO_RANGES;
  #hasConsecutiveChunks = false;
  /** The points of the job without its done gaps. */
  #open: JobPoints;
  readonly #returned: ReturnedRanges;
  readonly #leases: Leases;
  readonly #failures: JobFailures;
  readonly #outputs: Outputs;
  readonly #collectedState: CollectedState;
  /** Null without keyed state. */
  #partitions: PartitionTable | null = null;
  /** Null unless its sink confirms it. */
  readonly #sink: SinkRecord | null;
  #versions: JobVersions | null = null;
  #trial: TrialClock | null = null;
  #streak: JobStreak | null = null;
  #sharedCalls = SHARED_CALLS;
  #retriedEnd: Point | null = null;
  #asideWorkers: readonly AsideWorker[] = NO_WORKERS;
  #failingWorkers: readonly NodeId[] = NO_WORKERS;
  readonly #room: FailureRoom;
  #spentByEnded = NO_UNITS;
  #controls: Controls;
  #annotations: Annotations;
  /** True while a cancel ends the leases, so that none of them finishes the job. */
  #isCancelling = false;

  /** The job refers to its input and its code until it is evicted. */
  constructor(
    spec: JobSpec,
    annotations: Annotations,
    createdAt: number,
    blobs: BlobReferences,
    source: RowSource | null = null,
    room = FEW_FAILURES,
  ) {
    this.#spec = spec;
    this.#source = source;
    this.#room = room;
    this.#annotations = annotations;
    this.createdAt = createdAt;
    this.#blobs = blobs;
    this.#lifecycle = new JobLifecycle(spec);
    this.#outputs = new Outputs(blobs);
    this.#collectedState = new CollectedState(blobs);
    this.#controls = Object.freeze(controlsOf(spec.options));
    this.#frontier = spec.start;
    this.#points = pointsOf(spec);
    this.#open = this.#points;
    const sink = spec.confirms === true ? new SinkRecord() : null;
    this.#sink = sink;
    this.#returned = new ReturnedRanges(this.#points, sink?.isBorder.bind(sink));
    this.#leases = new Leases(this.#points);
    this.#failures = new JobFailures(this.#points, room);
    if (spec.input !== null) blobs.hold(spec.input.hash);
    if (spec.files !== undefined) blobs.hold(spec.files.hash);
    for (const { hash } of absentHandles(spec.named)) blobs.hold(hash);
    if (spec.code !== undefined) blobs.hold(spec.code.handle.hash);
    if (spec.partitions !== undefined) {
      this.#partitions = new PartitionTable(newPartitions(spec.partitions, spec.start), blobs);
    }
  }

  static restore(image: JobImage, blobs: BlobReferences, source: RowSource | null = null, room?: FailureRoom): Job {
    const job = new Job(image.spec, image.annotations, image.createdAt, blobs, source, room);
    job.#coverage = image.coverage;
    job.#coveredPoints = countIn(job.#points, image.coverage);
    job.#lifecycle.restore(image);
    job.#frontier = image.frontier;
    job.#setDoneGaps(image.doneGaps);
    job.#hasConsecutiveChunks = image.hasConsecutiveChunks;
    for (const range of image.returned) job.#returned.restore(range);
    for (const lease of image.tasks) job.#leases.set(lease);
    job.#failures.restore(image, image.spec.stream !== undefined);
    job.#outputs.restore(image.outputs, image.schema);
    job.#collectedState.restore(image.master, image.result);
    job.#partitions = image.partitions && new PartitionTable(image.partitions, blobs);
    if (image.sink !== null) job.#sink?.restore(image.sink);
    job.#versions = image.versions && new JobVersions(image.versions);
    job.#trial = image.trial;
    job.#streak = image.streak;
    job.#sharedCalls = image.sharedCalls;
    job.#retriedEnd = image.retriedEnd;
    job.#asideWorkers = image.asideWorkers;
    job.#failingWorkers = image.failingWorkers;
    job.#controls = Object.freeze(image.controls);
    job.#spentByEnded = image.spentByEnded;
    for (const { hash } of handlesOfWork(image)) blobs.hold(hash);
    job.#checkPointCount();
    return job;
  }

  /** Everything that a snapshot contains, with the current values. */
  get image(): JobImage {
    return this;
  }

  /** For readers: nothing but the fields, whose lists are never changed after they were returned. */
  get view(): JobView {
    return this;
  }

  get finished(): boolean {
    return this.#lifecycle.finished;
  }

  lease(epoch: Epoch): Lease | undefined {
    return this.#leases.get(epoch);
  }

  /** With what its partitions store. */
  get outputCount(): number {
    return this.#outputs.count + (this.#partitions?.weight ?? 0);
  }

  /** Of a long list of failed ranges; 0 for a short one. */
  get failureBytes(): number {
    return this.#failures.bytes;
  }

  /** Pauses a job that added outputs while open jobs together have too many. */
  pauseForOutputs(emit: Emit): void {
    const { state } = this.#lifecycle.now;
    if (!this.finished && !this.#isCancelling && state !== 'paused') {
      this.#lifecycle.transition('paused', REASONS.allOutputs, emit);
    }
  }

  /** Cuts the errors of failed and returned ranges to so many characters. Also when the job is finished. */
  shortenErrors(length: number): void {
    this.#failures.shortenErrors(length);
    for (const range of this.#returned.takeAll())
      this.#returned.restore({ ...range, error: clipApplied(range.error, length) });
    this.#lifecycle.shortenReason();
  }

  /** The job is removed from the state machine: releases its blobs. */
  evicted(): void {
    for (const { hash } of handlesOf(this)) this.#blobs.release(hash);
  }

  // ---- The view: fields that always have the current values --------------------------------------------------------

  get spec(): JobView['spec'] {
    return this.#spec;
  }

  get annotations(): JobView['annotations'] {
    return this.#annotations;
  }

  get controls(): JobView['controls'] {
    return this.#controls;
  }

  get waitsFor(): JobView['waitsFor'] {
    return this.#lifecycle.now.waitsFor;
  }

  get submitter(): JobView['submitter'] {
    return this.#lifecycle.now.submitter;
  }

  get untold(): JobView['untold'] {
    return this.#lifecycle.now.untold;
  }

  get pauseNotices(): JobView['pauseNotices'] {
    return this.#lifecycle.now.pauseNotices;
  }

  get acknowledgement(): JobView['acknowledgement'] {
    return this.#lifecycle.now.acknowledgement;
  }

  get state(): JobView['state'] {
    return this.#lifecycle.now.state;
  }

  get reason(): JobView['reason'] {
    return this.#lifecycle.now.reason;
  }

  get startedAt(): JobView['startedAt'] {
    return this.#lifecycle.now.startedAt;
  }

  get finishedAt(): JobView['finishedAt'] {
    return this.#lifecycle.now.finishedAt;
  }

  get end(): JobView['end'] {
    if (this.spec.stream === undefined) return this.spec.end;
    // A job ends with its last row, also when its stream is removed later.
    return this.finished ? this.#frontier : (this.#source?.end ?? this.#frontier);
  }

  get isOpenEnded(): JobView['isOpenEnded'] {
    return this.spec.stream !== undefined && !this.finished && this.#source?.isSealed !== true;
  }

  /** The first point that is neither covered nor skipped. */
  get firstOpen(): Point {
    return passedEnd(this, this.spec.start);
  }

  get frontier(): JobView['frontier'] {
    return this.#frontier;
  }

  get coverage(): JobView['coverage'] {
    return this.#coverage;
  }

  get covered(): JobView['covered'] {
    return Object.freeze([...this.#coverage]);
  }

  get coveredPoints(): JobView['coveredPoints'] {
    return this.#coveredPoints;
  }

  get returned(): JobView['returned'] {
    return this.#returned.list;
  }

  get tasks(): readonly Lease[] {
    return this.#leases.list;
  }

  get failures(): JobView['failures'] {
    return this.#failures.failures;
  }

  get failed(): JobView['failed'] {
    return Object.freeze([...this.failures]);
  }

  get skipped(): JobView['skipped'] {
    return this.#failures.skipped;
  }

  get firstFailed(): JobView['firstFailed'] {
    return this.#failures.firstFailed;
  }

  get queued(): JobView['queued'] {
    return this.#failures.queued;
  }

  get doneGaps(): JobView['doneGaps'] {
    return this.#doneGaps;
  }

  get hasConsecutiveChunks(): boolean {
    return this.#hasConsecutiveChunks;
  }

  get failedPoints(): JobView['failedPoints'] {
    return this.#failures.failedPoints;
  }

  get uncertain(): JobView['uncertain'] {
    return this.#failures.uncertain;
  }

  get uncertainPoints(): JobView['uncertainPoints'] {
    return this.#failures.uncertainPoints;
  }

  get run(): JobView['run'] {
    return this.#lifecycle.now.run;
  }

  get reexecuted(): JobView['reexecuted'] {
    return this.#failures.reexecuted;
  }

  get reexecutedPoints(): JobView['reexecutedPoints'] {
    return this.#failures.reexecutedPoints;
  }

  get outputs(): JobView['outputs'] {
    return this.#outputs.list;
  }

  get schema(): JobView['schema'] {
    return this.#outputs.schema;
  }

  get master(): JobView['master'] {
    return this.#collectedState.master;
  }

  get result(): JobView['result'] {
    return this.#collectedState.result;
  }

  get partitions(): JobView['partitions'] {
    return this.#partitions?.view ?? null;
  }

  get sink(): JobView['sink'] {
    return this.#sink?.view ?? null;
  }

  get versions(): JobView['versions'] {
    return this.#versions?.view ?? null;
  }

  get trial(): JobView['trial'] {
    return this.#trial;
  }

  get streak(): JobView['streak'] {
    return this.#streak;
  }

  get sharedCalls(): number {
    return this.#sharedCalls;
  }

  get retriedEnd(): JobView['retriedEnd'] {
    return this.#retriedEnd;
  }

  get asideWorkers(): JobView['asideWorkers'] {
    return this.#asideWorkers;
  }

  get failingWorkers(): JobView['failingWorkers'] {
    return this.#failingWorkers;
  }

  get spent(): JobView['spent'] {
    return this.tasks.reduce((sum, { spent = NO_UNITS }) => addSpent(sum, spent, this.#controls), this.#spentByEnded);
  }

  get spentByEnded(): JobView['spentByEnded'] {
    return this.#spentByEnded;
  }

  get overstated(): number {
    return this.#failures.overstated;
  }

  get wereRefused(): boolean {
    return this.#failures.wereRefused;
  }

  get forgiven(): number {
    return this.#failures.forgiven;
  }

  get firstFailures(): number | null {
    return this.#failures.firstFailures;
  }

  get taskCount(): number {
    return this.#leases.count;
  }

  get freshPoints(): number {
    return this.#returned.freshPoints + this.#failures.queuedPoints;
  }

  get suspectPoints(): number {
    return this.#returned.suspectPoints;
  }

  get tried(): readonly Returned[] {
    return this.#returned.tried;
  }

  // ---- Changes -----------------------------------------------------------------------------------------------------

  /** Covers the rows of an earlier job, before this one is registered. The ranges between them wait as those of a retry do. */
  reuse({ coverage, uncertain, outputs, versions, spent }: ReusedRows): void {
    const { start, end } = this.spec;
    this.#spentByEnded = spent;
    const [last] = coverage.spansBackwards({ start, end });
    if (last === undefined) return;
    this.#frontier = last.end;
    this.#coverage = coverage;
    this.#coveredPoints = coverage.width;
    const reached = { start, end: last.end };
    const holes = [...gapsOf([coverage], reached)];
    if (this.#joins(holes.length)) this.#spanCoverage();
    this.#outputs.add(outputs);
    this.#failures.enqueue(failureList(holes.map(({ start, end }) => ({ start, end, ...NOT_RUN }))));
    while (this.queued.first !== undefined && this.#returned.count < FAILED_RANGES_MAX)
      this.#returnQueued(this.queued.first);
    for (const range of uncertain) this.#failures.addUncertain(range);
    this.#failures.forgive();
    this.#noteRetried(last.end);
    this.#versions = new JobVersions({ covered: [{ ...reached, versions }], earlier: [] });
    this.#checkPointCount();
  }

  /** Another job works the rows that are left. This one must have no lease. */
  handOver(to: JobId, at: number, emit: Emit): void {
    this.#spec = { ...this.spec, continuedBy: to };
    this.cancel(at, emit);
  }

  /** Grants a lease on a range chosen here. Null if no range is available. */
  grant(request: GrantRequest, emit: Emit): Lease | null {
    const { state, waitsFor } = this.#lifecycle.now;
    if ((state !== 'pending' && state !== 'running') || waitsFor !== null) return null;
    if (request.at < (this.spec.options.at ?? 0) || this.spec.awaits !== undefined) return null;
    const { width, sharesSlot, claim, version } = request;
    if (widthOf(this.spec, request) > freeWidth(this)) return null;
    if (version !== undefined) this.#versions ??= JobVersions.begin(this);
    const picked = this.#pickRange(request);
    if (picked === null) return null;
    const { touched, attempts, error, checkpoint, lostSessions, deferral, isExcused } = picked;
    const { start, end } = this.#open.trim(picked.start, picked.end);
    this.#cover(picked.start, start);
    this.#cover(end, picked.end);
    const { epoch, worker, incarnation } = request;
    const { id: job } = this.spec;
    const from = {
      cursor: start,
      claimed: start,
      attempts,
      error,
      checkpoint,
      ...(lostSessions && { lostSessions }),
      ...(deferral && { deferral }),
      ...(isExcused && { isExcused }),
      ...(version && { version }),
      ...(width && { width: Math.min(width, countCalls(this.spec, this.#open.count(start, end))) }),
      ...(sharesSlot && { sharesSlot }),
      ...(claim && !this.#isAtMostOnce && { claimed: this.#open.cut(start, end, claim), isClaiming: true }),
      ...(isMetered(this.#controls) && { reserved: NO_UNITS }),
    };
    const lease: Lease = { epoch, job, start, end, worker, incarnation, ...from };
    this.#leases.set(lease);
    if (touched > start) this.#addReexecuted(this.#open.trim(start, Math.min(touched, end)), worker);
    this.#checkPointCount();
    emit({ kind: 'task-granted', job: this.spec.id, epoch, worker });
    this.#lifecycle.started(request.at, emit);
    if (this.#controls.pauseAfter !== null) {
      this.#trial ??= { ms: 0, at: request.at, pointsBefore: this.#coveredPoints + this.failedPoints };
    }
    return lease;
  }

  /**
   * 'stale' if the epoch has ended, or if cursor or claim are beyond its end. 'refused' if the outputs cannot be
   * stored: the lease must end, but only after its worker was told to stop, because its code is still running. A cursor
   * or claim below the known one changes nothing.
   */
  progress(headway: Headway, at: number, emit: Emit): 'live' | 'stale' | 'refused' {
    const lease = this.#leases.get(headway.epoch);
    if (lease === undefined) return 'stale';
    // The task may have been shortened after the claim was gathered.
    const claimed = lease.isClaiming ? Math.min(headway.claimed, lease.end) : headway.claimed;
    if (claimed > lease.end) return 'stale';
    const moved = this.#advance(headway, at, emit);
    if ('code' in moved) return moved.code === 'STALE_EPOCH' ? 'stale' : 'refused';
    if ((lease.isClaiming || this.#isAtMostOnce) && claimed > moved.claimed) this.#leases.set({ ...moved, claimed });
    return 'live';
  }

  /**
   * Applies the progress and ends the lease; points after the cursor are returned. Refused if the epoch is stale. If
   * the outputs cannot be stored, the progress is ignored and the range is returned or fails.
   */
  complete(ending: Ending, at: number, emit: Emit): Outcome {
    return this.#end(ending, '', at, emit, (lease) => (unsettledOf(lease).length === 0 ? 'completed' : 'released'));
  }

  fail(ending: FailedEnding, error: string, at: number, emit: Emit): Outcome {
    return this.#end(ending, clipApplied(error, ERROR_TEXT_MAX), at, emit, () => 'failed');
  }

  release(ending: FailedEnding, at: number, emit: Emit): Outcome {
    const error = ending.deferral === undefined ? '' : clipApplied(ending.error ?? '', ERROR_TEXT_MAX);
    return this.#end(ending, error, at, emit, () => 'released');
  }

  /**
   * The worker is lost without a report, so all points that it was allowed to start may have run.
   *
   * @param reason why its session ended; null if the lost session does not count against the points.
   */
  expire(epoch: Epoch, reason: string | null, at: number, emit: Emit): void {
    const lease = this.#leases.get(epoch);
    assert(lease !== undefined, 'a worker holds only live leases');
    // A dry run works no points, so none of them can be the cause.
    const isCounted = reason !== null && !this.spec.options.dryRun;
    const error = isCounted ? clipApplied(lostSessionError(reason, this.#room.expectsKills), ERROR_TEXT_MAX) : '';
    this.#close(lease, { how: 'expired', touched: exposedEnd(lease, this.spec, this.#open), error, at }, emit);
  }

  /**
   * The worker will not start any point from `end` on, so these are returned untouched. False if the epoch has ended.
   * True without a change if nothing can be cut off, the job has too many open ranges, or the range has a checkpoint.
   */
  shrink(epoch: Epoch, end: Point, emit: Emit): boolean {
    const lease = this.#leases.get(epoch);
    if (lease === undefined) return false;
    const kept = Math.max(end, lowestEnd(lease));
    const isWhole = this.spec.exposure === 'task' || lease.checkpoint !== null;
    if (kept >= lease.end || isWhole || this.#hasMaxRanges) return true;
    this.#leases.set({ ...lease, end: kept, claimed: Math.min(lease.claimed, kept) });
    this.#giveBack(untried({ start: kept, end: lease.end }, kept));
    this.#checkPointCount();
    emit({ kind: 'task-shrunk', job: this.spec.id, epoch, worker: lease.worker, end: kept });
    return true;
  }

  /** The task will have no more calls in progress than this, so other tasks may have the rest of its width. */
  narrow(epoch: Epoch, width: number): void {
    const lease = this.#leases.get(epoch);
    if (lease?.width !== undefined && width < lease.width) this.#leases.set({ ...lease, width });
  }

  /** Records what a live lease has spent, or may spend. */
  account(epoch: Epoch, amounts: Pick<Lease, 'spent' | 'reserved'>): void {
    const lease = this.#leases.get(epoch);
    if (lease !== undefined) this.#leases.set({ ...lease, ...amounts });
  }

  /** Stores the checkpoint of a pipeline that completed a stage for the whole range of a live lease. */
  checkpoint({ epoch, checkpoint, stamp }: CommandOf<'checkpoint'>, emit: Emit): Outcome {
    const lease = this.#leases.get(epoch);
    if (lease === undefined) return refused('STALE_EPOCH', `epoch ${epoch} has ended`);
    if (lease.cursor > lease.start || !goesFurther(checkpoint, lease)) return NOTHING;
    const lost = this.#blobs.refusal(checkpoint.handle.hash, stamp);
    if (lost !== null) return refused('BLOB_CONDEMNED', lost);
    this.#blobs.hold(checkpoint.handle.hash);
    this.#leases.set({ ...withoutLosses(this.#withoutCheckpoint(lease)), checkpoint });
    const { worker } = lease;
    emit({ kind: 'task-checkpointed', job: this.spec.id, epoch, worker, stage: checkpoint.stage });
    return OK;
  }

  /** Gives back the first attempts of these ranges, and excuses the later failures of the worker. The job must be open. */
  setWorkerAside(
    verdict: Pick<AsideWorker, 'worker' | 'incarnation' | 'error'>,
    ranges: readonly Range[],
    emit: Emit,
  ): void {
    let points = 0;
    for (const range of mayExcuse(this) ? ranges : []) points += this.#excuseTried(range) + this.#excuseFailed(range);
    this.#asideWorkers = withAside(this.#asideWorkers, verdict, points);
    this.#checkPointCount();
    emit({ kind: 'workers-judged', job: this.spec.id });
  }

  /** Also when the job is finished. */
  reinstateWorker(worker: NodeId, wasAtFault: boolean, emit: Emit): void {
    this.#asideWorkers = withoutAside(this.#asideWorkers, worker, wasAtFault);
    emit({ kind: 'workers-judged', job: this.spec.id });
  }

  /** Returns the number of points that get their attempt back, as does the next method. */
  #excuseTried({ start }: Range): number {
    const range = this.tried[firstFrom(this.tried, start)];
    if (range?.start !== start || range.attempts !== 1 || range.deferral !== undefined) return 0;
    this.#returned.takeTried(start, { overGaps: true, maySplit: false });
    this.#returned.add(excused(range));
    return this.#open.count(start, range.end);
  }

  /** With further attempts, a failed range has failed again since. Partitions stop at one until the operator resumes them. */
  #excuseFailed(range: Range): number {
    if (range.start >= range.end || this.spec.options.maxAttempts > 1 || this.#partitions !== null) return 0;
    const cut = this.#failures.select(this.#points.widen(range.start, range.end), false);
    const parts = [...cut.failed].flatMap((failed) => this.#sink?.split(failed) ?? [failed]);
    if (this.#openRanges + parts.length > OPEN_RANGES_MAX || !this.#failures.remove(cut)) return 0;
    for (const part of parts) this.#giveBack(excused(untried(part, this.wereRefused ? part.start : part.end)));
    return countIn(this.#points, cut.failed);
  }

  /** The Master of the current leader takes over the job. */
  takeMaster(epoch: LogIndex, keepsOutputs: boolean, emit: Emit): Outcome {
    if (this.finished || !this.spec.collects || this.spec.awaits !== undefined) return this.#wrongState('collect');
    // A stream has no end, so its outputs cannot all be kept.
    this.#collectedState.take(epoch, keepsOutputs && this.spec.stream === undefined);
    emit({ kind: 'master-taken', job: this.spec.id, epoch });
    return { kind: 'taken', epoch };
  }

  /** Replaces outputs by a Master state that contains them, in one step. */
  fold({ epoch, outputs, state, stamp }: CommandOf<'fold'>, emit: Emit): Outcome {
    const refusal = this.#rejectMaster(epoch, state, stamp);
    if (refusal !== null) return refusal;
    if (this.master?.keepsOutputs === true || !this.#outputs.fold(outputs)) {
      return refused('WRONG_STATE', `job ${this.spec.id} has no output at some of the points to fold`);
    }
    const former = this.master?.state ?? null;
    this.#collectedState.fold(outputs.length, state);
    emit({
      kind: 'outputs-folded',
      job: this.spec.id,
      count: outputs.length,
      ...(former && { formerState: former.hash }),
    });
    this.#resumeAfterOutputs(emit);
    return OK;
  }

  mergeOutputs(merged: CommandOf<'merge-outputs'>, protocol: number, emit: Emit): Outcome {
    const lost = this.#outputs.lost([merged]);
    if (lost !== null) return refused('BLOB_CONDEMNED', lost);
    const count = mergesOutputs(this, protocol) ? this.#merge(merged, protocol >= SINCE.manyFailures) : 0;
    if (count === 0) return refused('WRONG_STATE', `job ${this.spec.id} has other outputs at these points`);
    emit({ kind: 'outputs-folded', job: this.spec.id, count });
    this.#resumeAfterOutputs(emit);
    if (merged.late !== undefined) this.#settle(merged.at, emit);
    return OK;
  }

  mergeFailed(error: string, emit: Emit): Outcome {
    const awaitsMerge =
      this.state === 'running' ? firstWithLate(this.outputs) >= 0 : hasCause(this.reason, ...FOR_OUTPUTS);
    if (!awaitsMerge || this.#isCancelling) return this.#wrongState('merge');
    this.#lifecycle.pauseFor(clipApplied(reasonFor('mergeFailed', `: ${error}`), ERROR_TEXT_MAX), emit);
    return OK;
  }

  /** Returns how many fewer outputs there are. */
  #merge(merged: CommandOf<'merge-outputs'>, acrossHoles: boolean): number {
    if (merged.late !== undefined) return this.#outputs.mergeLate(merged, merged.late);
    return mayMergeOutputs(this, merged, acrossHoles) ? this.#outputs.merge(merged) : 0;
  }

  /** The Master has returned its result: the job ends if everything is covered or skipped, and folded. */
  finishMaster({ epoch, result, stamp, keptRows, at }: CommandOf<'finish-master'>, emit: Emit): Outcome {
    const refusal = this.#rejectMaster(epoch, result, stamp);
    if (refusal !== null) return refusal;
    const isCovered = !this.isOpenEnded && this.#coveredPoints + skippedPoints(this) === this.#total;
    const rows = this.outputs.reduce((sum, { handle }) => sum + handle.rows, 0);
    const isCollected = this.master?.keepsOutputs === true ? keptRows === rows : this.#outputs.count === 0;
    if (this.#leases.count > 0 || !isCovered || !isCollected || this.#isUnconfirmed) {
      return refused('WRONG_STATE', `job ${this.spec.id} is not covered, or has outputs that are not folded`);
    }
    this.#collectedState.setResult(result);
    this.#finish(at, emit);
    return OK;
  }

  /** Pauses the job until the operator has looked at the error of its Master. */
  masterFailed({ epoch, error }: CommandOf<'master-failed'>, emit: Emit): Outcome {
    const refusal = this.#rejectMaster(epoch, null, 0);
    if (refusal !== null) return refusal;
    if (this.#lifecycle.now.state !== 'paused') this.#lifecycle.transition('paused', masterFailureReason(error), emit);
    return OK;
  }

  /** The sink has said what it holds of an open job: the job ends, or what is lost runs again. */
  sinkAnswered(answer: SinkAnswer, at: number, emit: Emit): Outcome {
    const sink = this.#sink;
    if (sink === null || !awaitsSink(this)) return this.#wrongState('confirm');
    const refusal = this.sinkRefusal(answer);
    if (refusal?.code === 'OVERLOADED') return this.sinkFailed(refusal.detail, emit);
    if (refusal !== null) return refusal;
    const { lost, changed, unwritten, details } = answer;
    sink.set({ changed, unwritten, details, confirmedAt: lost.length === 0 ? at : null });
    if (lost.length === 0) {
      this.#settle(at, emit);
      emit({ kind: 'sink-confirmed', job: this.spec.id });
      return OK;
    }
    const rowsFrom = this.#source?.start ?? this.spec.start;
    const dropped = lost
      .filter(({ start }) => start < rowsFrom)
      .map(({ start, end }) => ({ start, end: Math.min(end, rowsFrom) }));
    const again = lost
      .filter(({ end }) => end > rowsFrom)
      .map(({ start, end }) => ({ start: Math.max(start, rowsFrom), end }));
    const failed = this.#failLost(dropped, `${LOST_BY_SINK}, and the stream has dropped these rows`, at, emit);
    this.#uncover(sink, [...failed, ...again], emit);
    for (const range of again) for (const part of sink.split(range)) this.#giveBack(untried(part, part.start));
    this.#checkPointCount();
    if (sink.view.losses % LOSSES_MAX === 0) {
      this.#lifecycle.pauseFor(sinkFailureReason(`it has lost points ${sink.view.losses} times`), emit);
    }
    return OK;
  }

  /**
   * The sink has said what it holds of a finished job. What is lost fails, in a run of its own unless the job was cancelled.
   * `sinkRefusal` must be null.
   */
  sinkAnsweredLater({ lost, changed, unwritten, details }: SinkAnswer, at: number, emit: Emit): void {
    const sink = must(this.#sink, 'an answer that is not refused is of a sink');
    const isNewRun = lost.length > 0 && this.state !== 'cancelled';
    if (isNewRun) this.#collectedState.setResult(null);
    if (isNewRun) this.#lifecycle.restart(emit);
    const failed = this.#failLost(lost, LOST_BY_SINK, at, emit);
    // What does not fit among the failed ranges is found when those are retried.
    sink.set({ changed, unwritten, details, confirmedAt: failed.length === lost.length ? at : null });
    if (lost.length > 0) this.#uncover(sink, failed, emit);
    this.#checkPointCount();
    if (isNewRun)
      this.#lifecycle.finish('failed', reasonFor('failures', this.failedPoints, ` or were ${LOST_BY_SINK}`), at, emit);
  }

  /** Why an answer of the sink cannot be applied; null if it can. */
  sinkRefusal({ coveredPoints, losses, lost }: SinkAnswer): Refusal | null {
    const sink = this.#sink;
    if (sink === null) return this.#wrongState('confirm');
    const isCurrent = coveredPoints === this.#coveredPoints && losses === sink.view.losses;
    const isCovered = ({ start, end }: Range) =>
      contains(this.#coverage, { start, end }) && this.#points.count(start, end) > 0;
    if (!isCurrent || !lost.every(isCovered)) {
      return refused('WRONG_STATE', `job ${this.spec.id} has changed since its sink was asked; ask again`);
    }
    if (this.finished && lost.length > 0 && this.untold.length >= UNTOLD_RUNS_MAX) {
      return refused(
        'WRONG_STATE',
        `the sink has lost points, and ${UNTOLD_RUNS_MAX} completion notices are undelivered`,
      );
    }
    return sink.hasRoomFor(lost)
      ? null
      : refused('OVERLOADED', `the sink has lost more than ${LOST_RANGES_MAX} separate ranges`);
  }

  /** A count never replaces that of a confirmation. */
  sinkCounted({ changed, unwritten, details }: Pick<SinkAnswer, 'changed' | 'unwritten' | 'details'>): Outcome {
    if (!this.#isUnconfirmed) return NOTHING;
    this.#sink?.set({ changed, unwritten, details });
    return OK;
  }

  /** Pauses the job until the operator has looked at the error. */
  sinkFailed(error: string, emit: Emit): Outcome {
    if (!awaitsSink(this)) return this.#wrongState('confirm');
    this.#lifecycle.pauseFor(sinkFailureReason(error), emit);
    return OK;
  }

  assignPartitions(partitions: readonly number[], owner: NodeId | null, epoch: LogIndex, emit: Emit): Outcome {
    const table = this.#openPartitions;
    if (table === null) return this.#wrongState('apply');
    table.assign(partitions, owner, epoch);
    emit({ kind: 'partitions-assigned', job: this.spec.id, partitions, owner, epoch });
    return OK;
  }

  step(step: Step, at: number, elapsedMs: number, emit: Emit): Outcome {
    const table = this.#openPartitions;
    if (table === null || this.startedAt === null) return this.#wrongState('apply');
    const outcome = table.step(step, this, elapsedMs);
    this.#outputs.releaseBelow(smallestPosition(table.view));
    emit({ kind: 'partitions-changed', job: this.spec.id });
    this.#resumeAfterOutputs(emit);
    this.#settle(at, emit);
    return outcome;
  }

  partitionsFailed(error: string, emit: Emit): Outcome {
    if (this.#openPartitions === null) return this.#wrongState('apply');
    this.#lifecycle.transition('paused', clipApplied(`its partitions failed: ${error}`, ERROR_TEXT_MAX), emit);
    return OK;
  }

  /** Also in a finished job. */
  mergePartitions(merge: CommandOf<'merge-partitions'>, emit: Emit): Outcome {
    if (this.#partitions === null || this.spec.awaits !== undefined) return this.#wrongState('apply');
    const outcome = this.#partitions.merge(merge);
    this.#resumeAfterOutputs(emit);
    return outcome;
  }

  /** Null without partitions, before the Master has started the job, and after its end. */
  get #openPartitions(): PartitionTable | null {
    return this.finished || this.spec.awaits !== undefined ? null : this.#partitions;
  }

  /** The session of a worker, or of all workers, has ended: its partitions have no owner. */
  disown(worker?: NodeId): void {
    this.#partitions?.disown(worker);
  }

  /** Leaves failed rows within `range` (null for all) out of the keyed state, and resumes. The reason if there are none. */
  skip(range: Range | null, at: number, emit: Emit): string | null {
    const table = this.#partitions;
    if (table === null) return 'it has no partitions, so failed points stop nothing';
    if (this.finished) return `it is ${this.state}`;
    // A gap that stayed failed would stop the partitions, though all points are covered.
    const cut = this.#failures.select(range && this.#points.widen(range.start, range.end), false);
    const hasPoints = countIn(this.#points, cut.failed) > 0;
    if (hasPoints && !this.#failures.remove(cut)) return 'there are too many: choose a larger range';
    if (!table.skip(range, this) && !hasPoints) return 'no rows there failed';
    if (hasPoints) for (const failed of cut.failed) this.#skipPoints(table, failed, null);
    this.#checkPointCount();
    emit({ kind: 'partitions-changed', job: this.spec.id });
    this.#proceed(at, emit);
    return null;
  }

  /** Without partitions: gives up failed rows of its stream within `range` (null for all), and resumes. The reason if there are none. */
  skipInStream(range: Range | null, at: number, emit: Emit): string | null {
    if (this.finished) return `it is ${this.state}`;
    const cut = this.#failures.select(range, false);
    if (cut.failed.count === 0) return 'no rows there failed';
    if (!this.#failures.skip(cut)) {
      return `a job keeps ${SKIPPED_RANGES_MAX} skipped ranges; cancel it, and submit one that starts behind them`;
    }
    this.#forgive();
    // Its state may stay the same, and its followers and its Master must look again.
    if (this.state === 'paused') this.#proceed(at, emit);
    else this.#lifecycle.announce(emit);
    return null;
  }

  /** Changes the controls from now on. False if the job is finished. */
  set(changes: Partial<Controls>, emit: Emit): boolean {
    if (this.finished) return false;
    this.#controls = Object.freeze({ ...this.#controls, ...changes });
    emit({ kind: 'job-set', job: this.spec.id, controls: this.#controls });
    if (this.#controls.pauseAfter === null) this.#trial = null;
    return true;
  }

  /** Returns why the job cannot pause there, else null. */
  complaintOfPause(pauseAfter: Controls['pauseAfter'], placedPause: JobSpec['placedPause']): string | null {
    if (typeof pauseAfter === 'string' && this.spec.stream !== undefined) {
      return 'works a stream, whose rows are not known: give pauseAfter as a number';
    }
    const spec = withPlacedPause(this.spec, pauseAfter === null ? undefined : placedPause);
    const { frontier, returned, freshPoints, doneGaps, tried, tasks } = this;
    const controls = { ...this.#controls, pauseAfter };
    // A user who means "so many more" would otherwise run all the rest with the next resume.
    if (hasReachedPause({ spec, controls, frontier, returned, freshPoints, doneGaps, tried, tasks })) {
      return `is past pauseAfter=${pauseAfter}, which counts from its start: give a larger one`;
    }
    return null;
  }

  /** Comes before `set` of another `pauseAfter`. */
  placePause(pauseAfter: Controls['pauseAfter'], placedPause: JobSpec['placedPause']): void {
    this.#spec = withPlacedPause(this.spec, pauseAfter === null ? undefined : placedPause);
  }

  /** The points of `spec` may differ only for a job that awaits its plan. */
  replaceSpec(spec: JobSpec): void {
    const isPlanned = this.#spec.awaits === 'plan' && spec.awaits === undefined;
    this.#spec = spec;
    if (!isPlanned) return;
    this.#frontier = spec.start;
    if (spec.input !== null) this.#blobs.hold(spec.input.hash);
    if (spec.partitions !== undefined) {
      this.#partitions = new PartitionTable(newPartitions(spec.partitions, spec.start), this.#blobs);
    }
  }

  /**
   * New leases run this code, with all their attempts. Live ones keep theirs until they end.
   * @param epochMax no live lease has a larger epoch.
   */
  changeCode(code: JobCode, epochMax: Epoch, emit: Emit): void {
    const formerCode = must(this.spec.code, 'only sent code is changed');
    for (const lease of this.#leases.list) {
      if (lease.formerCode !== undefined) continue;
      this.#blobs.hold(formerCode.handle.hash);
      this.#leases.set({ ...lease, formerCode });
    }
    this.#blobs.hold(code.handle.hash);
    this.#blobs.release(formerCode.handle.hash);
    for (const range of this.#returned.takeAll()) this.#returned.add(this.#forOtherCode(range));
    const { submittedVersion = formerCode.version } = this.spec;
    this.#spec = { ...this.spec, code, submittedVersion, setAtEpoch: epochMax };
    emit({ kind: 'code-set', job: this.spec.id });
  }

  /** Without the attempts, lost sessions and checkpoint of the former code. A refusal by a service stays. */
  #forOtherCode(range: Returned): Returned {
    const { checkpoint, deferral, error } = range;
    if (checkpoint !== null) this.#blobs.release(checkpoint.handle.hash);
    return { ...untried(range, range.touched), ...(deferral && { deferral, error }) };
  }

  /** The job no longer awaits its Master. */
  mayStart(at: number, emit: Emit): void {
    this.#lifecycle.announce(emit);
    this.startIfEmpty(at, emit);
  }

  /** The job, its Master or its code has found something that the operator must look at. */
  pauseFor(reason: string, emit: Emit): void {
    this.#lifecycle.transition('paused', reason, emit);
    // The step of a backfill finds a shared failure by itself, when its earlier batches have failed already.
    if (this.#isPausedForStreak) this.#refundStreak();
  }

  /** A task commits its failures before it ends with their cause, so they may have paused the job already. */
  explainPause(reason: string, emit: Emit): void {
    const isCounted = isPausedFor(this.#lifecycle.now, 'failures', 'firstFailures');
    if (isCounted && !hasCause(reason, 'sharedFailure')) this.#lifecycle.pauseFor(reason, emit);
  }

  /** Also when the job is finished. */
  annotate(annotations: Annotations, emit: Emit): void {
    this.#annotations = annotations;
    emit({ kind: 'job-annotated', job: this.spec.id });
  }

  /** Also when the job is finished. */
  acknowledge(acknowledgement: Acknowledgement, emit: Emit): void {
    this.#lifecycle.acknowledge(acknowledgement);
    emit({ kind: 'job-annotated', job: this.spec.id });
  }

  /** The job starts only after the given one is done. */
  waitFor(job: JobId): void {
    this.#lifecycle.waitFor(job);
  }

  /** The job that this one waits for has ended: it may start, or pauses for this reason. */
  dependencyEnded(reason: string | null, at: number, emit: Emit): void {
    this.#lifecycle.dependencyEnded(reason, emit);
    this.startIfEmpty(at, emit);
  }

  /** The job that this one waits for was retried. */
  dependencyRetried(emit: Emit): void {
    this.#lifecycle.dependencyRetried(emit);
  }

  /** The stream of the job was sealed: it has no more points than now. */
  streamSealed(at: number, emit: Emit): void {
    if (this.startedAt === null) this.startIfEmpty(at, emit);
    else this.#settle(at, emit);
  }

  /**
   * Starts a job that will get no grant, unless something holds it: it has no points, or has reused all of them or all of its trial.
   * It is then done or paused, or waits only for its Master's result.
   */
  startIfEmpty(at: number, emit: Emit): void {
    const { state, waitsFor } = this.#lifecycle.now;
    const isIdle = this.spec.reuses === undefined ? this.#total === 0 : this.#isWorked || hasReachedPause(this);
    if (!isIdle || this.isOpenEnded || state !== 'pending' || waitsFor !== null) return;
    if (this.spec.awaits !== undefined) return;
    this.#lifecycle.started(at, emit);
    this.#settle(at, emit);
    this.#checkTrial(emit);
  }

  awaitApproval(submitter: string, emit: Emit): void {
    this.#lifecycle.awaitApproval(submitter, emit);
  }

  approve(at: number, emit: Emit): void {
    this.#lifecycle.approved(emit);
    this.startIfEmpty(at, emit);
  }

  /** The completion notice of a run was delivered. False if that was known. */
  noticeDelivered(run: number): boolean {
    return this.#lifecycle.noticeDelivered(run);
  }

  /** The job has paused itself. */
  countPause(): void {
    if (wantsPauseNotices(this.spec.options)) this.#lifecycle.countPause();
  }

  /** The notice of a pause was delivered. False if that was known. */
  pauseNoticeDelivered(pause: number): boolean {
    return this.#lifecycle.pauseNoticeDelivered(pause);
  }

  /** @param always also if it is paused until something else happens, which then no longer resumes it. */
  pause(always: boolean, emit: Emit): boolean {
    if (this.finished) return false;
    this.#lifecycle.pauseByRequest(always, emit);
    return true;
  }

  /** False for finished jobs, and for those that wait for approval. */
  get isResumable(): boolean {
    return !this.finished && this.submitter === null;
  }

  /**
   * False unless it `isResumable`. After a trial the job goes on to its end, unless it has got a later `pauseAfter`.
   *
   * @param keepsWaiting whether the job still waits for the one that it runs after
   */
  resume(at: number, emit: Emit, keepsWaiting = false): boolean {
    if (!this.isResumable) return false;
    if (isPausedFor(this, 'trial') && hasReachedPause(this)) {
      this.placePause(null, undefined);
      this.set({ pauseAfter: null }, emit);
    }
    this.#proceed(at, emit, keepsWaiting);
    return true;
  }

  #proceed(at: number, emit: Emit, keepsWaiting = false): void {
    const { state, startedAt } = this.#lifecycle.now;
    if (state === 'paused') {
      this.#continueTrial(at);
      this.#forgive();
      // A resume by the operator overrides the dependency on another job.
      if (!keepsWaiting) this.#lifecycle.waitFor(null);
    }
    this.#lifecycle.transition(startedAt === null ? 'pending' : 'running', null, emit);
    this.startIfEmpty(at, emit);
    if (this.#partitions !== null) this.#settle(at, emit);
    this.#checkTrial(emit);
  }

  /** The first point that `retry` would make pending again; null if there is none. */
  firstToRetry(range: Range | null, withUncertain: boolean): Point | null {
    const { failed, uncertain } = this.#failures.select(range, withUncertain);
    const first = Math.min(failed.first?.start ?? Infinity, uncertain[0]?.start ?? Infinity);
    return first === Infinity ? null : first;
  }

  /**
   * Makes failed points within `range` (null for all) pending again, and uncertain ones if requested. A finished job
   * starts its next run, a paused one resumes. Returns the reason if nothing is retried, else null.
   */
  retry(range: Range | null, withUncertain: boolean, at: number, emit: Emit): string | null {
    const { state, untold } = this.#lifecycle.now;
    if (this.spec.continuedBy !== undefined) return `job ${this.spec.continuedBy} has continued it`;
    if (state === 'cancelled') return 'it was cancelled';
    if (withUncertain && this.#partitions !== null) return 'its partitions have passed the uncertain points';
    if (untold.length >= UNTOLD_RUNS_MAX) return `${UNTOLD_RUNS_MAX} completion notices are undelivered`;
    const cut = this.#failures.select(range && this.#points.widen(range.start, range.end), withUncertain);
    // A trial does not count queued points.
    const joins = this.#joins(cut.failed.count) && this.#controls.pauseAfter === null;
    const isQueued = joins || cut.failed.count > FAILED_RANGES_MAX;
    const back = [...(isQueued ? [] : cut.failed), ...cut.uncertain];
    const parts = back.flatMap((range) => this.#sink?.split(range) ?? [range]);
    const hasPoints = isQueued || parts.some(({ start, end }) => this.#points.count(start, end) > 0);
    if (!hasPoints && this.#partitions?.retry(range) !== true) {
      return withUncertain ? 'no points there failed or are uncertain' : 'no points there failed';
    }
    const open = this.#openRanges + parts.length;
    if (open > OPEN_RANGES_MAX || !this.#failures.remove(cut)) return 'there are too many: choose a smaller range';
    for (const range of cut.uncertain) this.#subtract(range);
    for (const range of back) this.#giveBackRetried(range, this.wereRefused && !cut.uncertain.includes(range));
    if (isQueued) this.#failures.enqueue(cut.failed);
    if (joins) this.#spanCoverage();
    const [last] = cut.failed.spansBackwards(EVERYWHERE);
    if (last !== undefined) this.#noteRetried(last.end);
    this.#checkPointCount();
    this.#forgive();
    if (this.#partitions !== null) {
      this.#partitions.retry(range);
      emit({ kind: 'partitions-changed', job: this.spec.id });
    }
    if (this.finished) this.#collectedState.setResult(null);
    this.#sink?.set({ confirmedAt: null });
    if (state !== 'running') this.#continueTrial(at);
    this.#lifecycle.restart(emit);
    this.#checkTrial(emit);
    return null;
  }

  /** Ends all leases at once. If all points were worked and only the reports were missing, the job finishes instead. */
  cancel(at: number, emit: Emit): boolean {
    if (this.#lifecycle.now.state === 'cancelled') return true;
    if (this.finished) return false;
    // Uncertain points count as covered, but must not make a cancelled job done.
    this.#isCancelling = this.#leases.points > 0 || !this.#isWorked || this.#isAwaited || this.#partitions !== null;
    for (const lease of this.#leases.list) {
      this.#close(lease, { how: 'cancelled', touched: exposedEnd(lease, this.spec, this.#open), error: '', at }, emit);
    }
    this.#isCancelling = false;
    if (this.finished) return true;
    for (const { checkpoint } of this.#returned.list) {
      if (checkpoint !== null) this.#blobs.release(checkpoint.handle.hash);
    }
    this.#returned.compact();
    this.disown();
    this.#lifecycle.finish('cancelled', null, at, emit);
    this.#checkPointCount();
    return true;
  }

  /** The next range to grant: one that failed, if that is asked for, else a returned one, else one from the frontier. */
  #pickRange({ size, retry, overGaps, isAlone }: GrantRequest): Returned | null {
    assert(size >= 1, 'a grant has at least one point');
    if (retry === null) this.#dequeue();
    const crowded = this.#hasMaxRanges;
    const isProbe = !crowded && probes(this);
    // Splitting a range adds one, so a job with too many grants only whole ranges.
    const asked = { overGaps, maySplit: !crowded, isAlone, isProbe };
    if (retry !== null) return this.#returned.takeTried(retry, asked, isProbe ? chunkOf(this.spec) : 1);
    // Suspects behind the pause must not hide the ranges before it.
    const taking = this.#sizeFrom(this.#returned.freshStart(asked), size) > 0 ? asked : { ...asked, isAlone: false };
    const backSize = this.#sizeFrom(this.#returned.freshStart(taking), size);
    const back = backSize > 0 ? this.#returned.takeFresh(crowded ? Number.MAX_SAFE_INTEGER : backSize, taking) : null;
    if (back !== null) return back;
    const { end } = this;
    const from = this.#frontier;
    if (from === end || crowded || this.#returned.count >= RETURNED_RANGES_MAX) return null;
    const ahead = this.#sizeFrom(from, isProbe ? 1 : size);
    if (ahead === 0) return null;
    this.#frontier = overGaps ? this.#points.cut(from, end, ahead) : this.#points.cutAtRun(from, end, ahead);
    return untried({ start: from, end: this.#frontier }, from);
  }

  /** Makes the next range of a large retry a returned one, once the others are granted. */
  #dequeue(): void {
    const returned = this.#returned;
    while (returned.freshPoints === returned.suspectPoints && returned.count < RETURNED_RANGES_MAX) {
      const { first } = this.#failures.queued;
      if (first === undefined) return;
      const parts = this.#sink?.split(first).length ?? 1;
      if (this.#openRanges + parts > OPEN_RANGES_MAX) return;
      this.#returnQueued(first);
    }
  }

  #returnQueued(first: FailedRange): void {
    const range = joinedHoles(this, first);
    this.#failures.dequeue(range);
    if (hasRun(this.spec, first)) this.#giveBackRetried(range, this.wereRefused);
    else this.#giveBack(untried(range, range.start));
  }

  /** Whether so many holes are to share their leases. */
  #joins(holeCount: number): boolean {
    return holeCount > SEPARATE_HOLES && this.#room.spansHoles && maySpanHoles(this.spec) && this.#leases.count === 0;
  }

  /** Lets leases span what is covered now. The edges of chunks change with the gaps, so this is when their rule may change. */
  #spanCoverage(): void {
    this.#setDoneGaps(this.#coverage);
    this.#hasConsecutiveChunks = this.#room.cutsChunksAtGaps && chunkOf(this.spec) > 1;
  }

  #setDoneGaps(doneGaps: RangeList): void {
    this.#doneGaps = doneGaps;
    this.#open = openPointsOf(this);
    this.#leases.countBy(this.#open);
    this.#returned.countBy(this.#open);
  }

  /** Holes that do not fit into the list are named by the range around them, and still counted exactly. */
  #addReexecuted(range: Range, worker: NodeId): void {
    const holes = [...holesIn(this.#doneGaps, range)];
    const fits = this.reexecuted.length + holes.length <= REEXECUTED_RANGES_MAX;
    for (const part of fits ? holes : [range]) {
      this.#failures.addReexecuted(part, worker, this.#open.count(part.start, part.end));
    }
  }

  /** Unless these points were refused, they may have had their effect, so the next lease counts them as re-executed. */
  #giveBackRetried(range: Range, wasRefused: boolean): void {
    for (const part of this.#sink?.split(range) ?? [range])
      this.#giveBack(untried(part, wasRefused ? part.start : part.end));
  }

  /** Returns how many integers were not covered before, gaps included. */
  #cover(start: Point, end: Point): number {
    if (start === end) return 0;
    const { width } = this.#coverage;
    this.#coveredPoints += this.#open.count(start, end);
    this.#coverage = joined(this.#coverage, { start, end });
    return this.#coverage.width - width;
  }

  /** Returns how many points are no longer covered. */
  #subtract(range: Range): number {
    const points = this.#points.count(range.start, range.end);
    this.#coverage = this.#coverage.split(range).outside;
    this.#coveredPoints -= points;
    return points;
  }

  /** Returns those of the ranges that fit among the failed ones. */
  #failLost(lost: readonly Range[], error: string, at: number, emit: Emit): readonly Range[] {
    const failed: Range[] = [];
    for (const range of lost) {
      const one = { ...range, error, attempts: 0, worker: 'sink', at };
      if (!(this.finished ? this.#failures.addToShort(one) : this.#failures.addFailed(one))) break;
      emit({ kind: 'range-failed', job: this.spec.id, range, error });
      failed.push(range);
    }
    return failed;
  }

  #uncover(sink: SinkRecord, lost: readonly Range[], emit: Emit): void {
    let points = 0;
    for (const { start, end } of lost) {
      points += this.#subtract({ start, end });
      if (this.schema !== null) this.#versions?.keepOutputs({ start, end });
    }
    sink.addLoss(lost);
    emit({ kind: 'points-lost', job: this.spec.id, points });
  }

  /** A range is waiting for a lease again, unless it is only a gap. */
  #giveBack(range: Returned): void {
    if (this.#open.count(range.start, range.end) === 0) this.#cover(range.start, range.end);
    else this.#returned.add(range);
  }

  /** A task ends at the pause, and the rows of one task of a stream are in a limited number of blobs. */
  #sizeFrom(start: Point | null, size: number): number {
    if (start === null) return size;
    const pause = pausePointOf(this);
    const allowed = pause === null ? size : Math.min(size, countBetween(this, start, pause));
    return this.#source === null ? allowed : Math.min(allowed, this.#source.endOfChunks(start) - start);
  }

  /**
   * Advances the cursor of a live lease and adds the outputs of its points. Only this extends the coverage. If an
   * output cannot be stored, nothing changes.
   */
  #advance(report: Omit<Headway, 'claimed'>, at: number, emit: Emit): Lease | Refusal {
    const { epoch, outputs } = report;
    const lease = this.#leases.get(epoch);
    if (lease === undefined) return refused('STALE_EPOCH', `epoch ${epoch} has ended`);
    // Points that a sink has lost keep the outputs of their first acknowledgement.
    const wasLost = this.#sink?.wasLost(lease.start) === true;
    const emitted = wasLost ? [] : outputs;
    const fresh = report.cursor > lease.end ? null : freshOutputs(emitted, lease, report.cursor);
    const setAside = freshSetAside(report.setAside ?? [], outputs, lease.cursor, report.cursor);
    const late = report.late ?? [];
    const asideCount = (setAside?.length ?? 0) + late.length;
    const isAllowed = this.#room.expectsBadRows ? hasBadRows(this.spec) : maySetAside(this.spec);
    if (fresh === null || setAside === null || (asideCount > 0 && !(isAllowed && areValid(late)))) {
      return refused('STALE_EPOCH', `epoch ${epoch} ends before ${report.cursor}, or its outputs are invalid`);
    }
    const open = late.filter((one) => one.end > lease.cursor || rangeWith(lease.overtaken, one) !== undefined);
    const unsettled: readonly LateOutcome[] = wasLost ? open.map(({ output: _, ...outcome }) => outcome) : open;
    const refusal = this.#rejectOutputs([...fresh, ...unsettled.flatMap(({ output }) => output ?? [])]);
    if (refusal !== null) return refusal;
    // Each may come back in two halves, and a late outcome may also divide its overtaken range.
    const added = 2 * setAside.length + 3 * unsettled.length;
    const isCrowded = (lease.overtaken?.length ?? 0) + asideCount > STORED_OVERTAKEN_MAX;
    if (added > 0 && (this.#openRanges + added > OPEN_RANGES_MAX || isCrowded)) {
      return refused('OVERLOADED', `the job has ${OPEN_RANGES_MAX} open ranges`);
    }
    let moved = lease;
    for (const range of setAside) moved = this.#setAside(this.#coverUpTo(moved, range.start, emit), range, at, emit);
    moved = this.#coverUpTo(moved, report.cursor, emit);
    this.#outputs.add(fresh);
    this.#afterOutputs(fresh, emit);
    for (const outcome of unsettled) moved = this.#settleLate(moved, outcome, at, emit);
    const left = [
      ...setAside.filter(({ isOvertaken }) => !isOvertaken),
      ...unsettled.filter(({ how }) => how !== 'done'),
    ];
    const lastFailure = left.findLast(({ error }) => error !== '') ?? left.at(-1);
    if (lastFailure !== undefined)
      this.#checkTolerance(lease.worker, clipApplied(lastFailure.error, ERROR_TEXT_MAX), emit);
    return moved;
  }

  /** Takes the range at the cursor out of a lease, and ends it as if it were a lease of its own. */
  #setAside(lease: Lease, range: SetAside, at: number, emit: Emit): Lease {
    const { epoch, cursor: start } = lease;
    const end = this.#open.next(range.end, lease.end);
    if (end <= start) return lease;
    const moved = { ...this.#withoutCheckpoint(lease), cursor: end, claimed: Math.max(lease.claimed, end) };
    const event = { kind: 'points-set-aside', job: this.spec.id, epoch, range: { start, end } } as const;
    if (range.isOvertaken) {
      const keeping = { ...moved, overtaken: [...(lease.overtaken ?? []), event.range] };
      this.#leases.set(keeping);
      emit({ ...event, isOvertaken: true });
      return keeping;
    }
    this.#leases.set(moved);
    emit(event);
    this.#endPart(lease, { ...range, start, end }, at, emit);
    return moved;
  }

  /** Ends points that have left their lease as if they were a lease of their own. */
  #endPart(lease: Lease, part: SetAside, at: number, emit: Emit): void {
    const closing = endOfSetAside({ ...part, error: clipApplied(part.error, ERROR_TEXT_MAX) }, at);
    this.#handleRemaining({ ...lease, cursor: part.start, end: part.end, checkpoint: null }, closing, emit);
    // A chunk that was answered wrongly has not failed for what its single rows would show.
    const isChunk = hasChunks(this.spec) && this.#open.count(part.start, part.end) > 1;
    const isAnswered = isChunk && part.how === 'reject' && !part.hadNoEffect;
    const isExcused = this.#isExcused(lease, closing);
    if (!isAnswered && !isExcused) this.#countFailure({ ...lease, cursor: part.start }, closing);
    if (this.#isPausedForStreak) this.#refundStreak();
    if (isAttempt(lease, closing) && !isExcused) this.#taskFailed(part.start);
    this.#checkPointCount();
  }

  #settleLate(lease: Lease, outcome: LateOutcome, at: number, emit: Emit): Lease {
    const { epoch, worker, overtaken = [] } = lease;
    const { start, how, output } = outcome;
    const around = rangeWith(overtaken, outcome);
    if (around === undefined || this.#open.next(start, outcome.end) !== start) return lease;
    const range = { start, end: this.#open.next(outcome.end, around.end) };
    const settled = { ...lease, overtaken: withoutRange(overtaken, range) };
    this.#leases.set(settled);
    if (outcome.isRepeated) this.#addReexecuted(this.#open.trim(start, range.end), worker);
    if (how === 'done') {
      emit({ ...this.#coverFor(lease, range), isLate: true });
      const outputs = output === undefined ? [] : [output];
      this.#outputs.add(outputs);
      this.#afterOutputs(outputs, emit);
    } else {
      emit({ kind: 'points-set-aside', job: this.spec.id, epoch, range, isLate: true });
      this.#endPart(lease, { ...outcome, ...range, how }, at, emit);
    }
    return settled;
  }

  #coverUpTo(lease: Lease, point: Point, emit: Emit): Lease {
    const cursor = this.#open.next(point, lease.end);
    if (cursor <= lease.cursor) return lease;
    const moved = {
      ...withoutLosses(this.#withoutCheckpoint(lease)),
      cursor,
      claimed: Math.max(lease.claimed, cursor),
    };
    this.#leases.set(moved);
    emit(this.#coverFor(lease, { start: lease.cursor, end: cursor }));
    return moved;
  }

  /** Covers points that have left their lease, and returns the event. */
  #coverFor({ epoch, worker, version }: Lease, range: Range): Extract<StateEvent, { kind: 'task-progressed' }> {
    const { start: from, end: to } = range;
    const added = this.#cover(from, to);
    assert(added + this.#doneGaps.extentIn(range).width === to - from, 'a covered point is never leased again');
    for (const hole of holesIn(this.#doneGaps, range)) this.#versions?.cover(hole, version ?? null);
    this.#failures.acknowledged();
    this.#failingWorkers = NO_WORKERS;
    // The calls that were in progress at the pause still belong to its streak.
    if (!this.#isPausedForStreak) [this.#streak, this.#sharedCalls] = [null, SHARED_CALLS];
    this.#checkPointCount();
    return {
      kind: 'task-progressed',
      job: this.spec.id,
      epoch,
      worker,
      from,
      to,
      points: this.#open.count(from, to),
    };
  }

  #end(ending: FailedEnding, error: string, at: number, emit: Emit, howOf: (lease: Lease) => LeaseEnd['how']): Outcome {
    const lease = this.#leases.get(ending.epoch);
    if (lease === undefined) return refused('STALE_EPOCH', `epoch ${ending.epoch} has ended`);
    const moved = this.#advance(ending, at, emit);
    if ('code' in moved) {
      if (moved.code !== 'STALE_EPOCH') this.#closeRefused(lease, ending, moved, at, emit);
      return moved;
    }
    const { nonRetryable = false, deferral, hadNoEffect } = ending;
    const touched = begunEnd(moved, ending);
    this.#close(moved, { how: howOf(moved), touched, error, nonRetryable, deferral, hadNoEffect, at }, emit);
    return OK;
  }

  /** A schema conflict counts as a failure of the task; lost blob copies do not. */
  #closeRefused(lease: Lease, ending: Ending, { code, detail }: Refusal, at: number, emit: Emit): void {
    const isConflict = code === 'SCHEMA_CONFLICT';
    const error = isConflict ? clipApplied(detail, ERROR_TEXT_MAX) : '';
    this.#close(lease, { how: isConflict ? 'failed' : 'released', touched: begunEnd(lease, ending), error, at }, emit);
  }

  /** Why the outputs cannot be stored; null if they can. */
  #rejectOutputs(outputs: readonly StampedOutput[]): Refusal | null {
    const lost = this.#outputs.lost(outputs);
    if (lost !== null) return refused('BLOB_CONDEMNED', lost);
    // Partitions apply each output by itself, so the type of a widened column may differ between them.
    const mayDiffer = this.#partitions !== null && this.#source?.columnChanges.some(({ isNew }) => !isNew) === true;
    const conflict = mayDiffer ? null : this.#outputs.conflict(outputs);
    if (conflict !== null) return refused('SCHEMA_CONFLICT', conflict);
    return this.#outputs.hasRoomFor(outputs.length) ? null : refused('OVERLOADED', REASONS.outputs);
  }

  #afterOutputs(outputs: readonly StampedOutput[], emit: Emit): void {
    const [first] = outputs;
    if (first === undefined) return;
    emit({ kind: 'outputs-added', job: this.spec.id, from: first.start, count: outputs.length });
    if (this.#outputs.count >= OUTPUTS_PER_JOB_MAX && !this.#isCancelling) {
      this.#lifecycle.transition('paused', REASONS.outputs, emit);
    }
  }

  #resumeAfterOutputs(emit: Emit): void {
    const { now } = this.#lifecycle;
    const isPausedForThem = isPausedFor(now, ...FOR_OUTPUTS);
    if (!isPausedForThem || this.outputCount > OUTPUTS_PER_JOB_MAX / 2) return;
    this.#lifecycle.transition('running', null, emit);
    this.#checkTrial(emit);
  }

  /** Why a command of a Master is rejected; null if it is valid. */
  #rejectMaster(epoch: LogIndex, handle: Handle | null, stamp: LogIndex): Refusal | null {
    if (this.finished || !this.spec.collects) return this.#wrongState('collect');
    if (!this.#collectedState.isMaster(epoch)) {
      return refused('STALE_EPOCH', `another Master took job ${this.spec.id} after epoch ${epoch}`);
    }
    const lost = handle === null ? null : this.#blobs.refusal(handle.hash, stamp);
    return lost === null ? null : refused('BLOB_CONDEMNED', lost);
  }

  #wrongState(action: string): Refusal {
    return refused('WRONG_STATE', `job ${this.spec.id} is ${this.#lifecycle.now.state}: there is nothing to ${action}`);
  }

  /** Releases the checkpoint of the lease. */
  #withoutCheckpoint(lease: Lease): Lease {
    if (lease.checkpoint !== null) this.#blobs.release(lease.checkpoint.handle.hash);
    return { ...lease, checkpoint: null };
  }

  #close(lease: Lease, closing: LeaseEnd, emit: Emit): void {
    const { epoch, worker, cursor, end, overtaken = [] } = lease;
    // Each leaves the lease in its turn, so that the bound on open ranges counts the others.
    for (const [at, range] of overtaken.entries()) {
      this.#leases.set({ ...lease, overtaken: overtaken.slice(at + 1) });
      emit({ kind: 'points-set-aside', job: this.spec.id, epoch, range, isLate: true });
      const part = { ...lease, cursor: range.start, end: range.end };
      this.#handleRemaining(part, { how: closing.how, touched: range.end, error: closing.error, at: closing.at }, emit);
    }
    this.#leases.remove(epoch);
    this.#spentByEnded = addSpent(this.#spentByEnded, chargeOf(lease), this.#controls);
    if (lease.formerCode !== undefined) this.#blobs.release(lease.formerCode.handle.hash);
    const rest = cursor < end ? { start: cursor, end } : null;
    emit({ kind: 'task-ended', job: this.spec.id, epoch, worker, how: closing.how, rest });
    if (rest !== null) this.#handleRemaining(lease, closing, emit);
    const isExcused = this.#isExcused(lease, closing);
    if (closing.deferral === undefined && !isExcused) this.#countFailure(lease, closing);
    // A retry that was granted before the pause brings its attempts back, also if it is only released.
    if (this.#isPausedForStreak) this.#refundStreak();
    this.#checkPointCount();
    if (isAttempt(lease, closing) && !isExcused) this.#taskFailed(cursor);
    this.#settle(closing.at, emit);
    this.#checkTolerance(lease.worker, closing.error, emit);
    const trial = this.#trial;
    if (trial !== null) this.#trial = { ...trial, ms: trial.ms + Math.max(0, closing.at - trial.at), at: closing.at };
    this.#checkTrial(emit);
  }

  /** A retry begins with the rows that have failed. If the job has done others, these say nothing about the rows behind them. */
  #taskFailed(point: Point): void {
    const isRetried = point < (this.#retriedEnd ?? point) && this.#coveredPoints > 0;
    if (!(isRetried && this.#room.expectsBadRows && hasBadRows(this.spec))) this.#failures.taskFailed();
  }

  /** Pauses the job if its trial has ended. */
  #checkTrial(emit: Emit): void {
    if (this.state !== 'running' || this.#isCancelling || this.#leases.count > 0 || this.#isWorked) return;
    if (hasReachedPause(this)) this.#lifecycle.transition('paused', REASONS.trial, emit);
  }

  /** The time since its last lease was a pause. */
  #continueTrial(at: number): void {
    if (this.#trial !== null && this.#leases.count === 0) this.#trial = { ...this.#trial, at };
  }

  /** Handles the points after the cursor of an ended lease: uncertain, failed or returned. */
  #handleRemaining(lease: Lease, closing: LeaseEnd, emit: Emit): void {
    const { start, cursor, end, attempts, checkpoint, lostSessions, deferral } = lease;
    if (this.spec.options.delivery === 'exactly-once' && closing.touched > cursor) {
      this.#versions?.touch({ start: cursor, end: closing.touched }, lease.version ?? null);
    }
    if (lease.formerCode !== undefined && !this.#isAtMostOnce) {
      return this.#giveBack(this.#forOtherCode({ ...untried({ start: cursor, end }, closing.touched), checkpoint }));
    }
    if (closing.deferral !== undefined && closing.touched > cursor && checkpoint === null) {
      return this.#handleRefused(lease, closing, closing.deferral, emit);
    }
    if (this.#mayBlameWorker(lease, closing)) this.#noteFailure(lease, closing, emit);
    if (this.#isExcused(lease, closing)) return this.#handleExcused(lease, closing);
    if (this.#isAtMostOnce) return this.#handleClaimed(lease, closing, emit);
    if (closing.how === 'failed') return this.#handleFailed(lease, closing, emit);
    if (closing.how === 'expired' && closing.error !== '') return this.#handleLost(lease, closing, emit);
    const touched = closing.hadNoEffect ? cursor : closing.touched;
    const isDeferred = deferral !== undefined && cursor === start;
    const error = attempts > 0 || isDeferred ? lease.error : '';
    const marks = { ...(lostSessions && { lostSessions }), ...(isDeferred && { deferral }) };
    this.#giveBack({ start: cursor, end, touched, attempts, error, checkpoint, ...marks });
  }

  #mayBlameWorker(lease: Lease, closing: LeaseEnd): boolean {
    return mayBlameWorker(lease, closing) && this.#room.judgesWorkers && !this.spec.options.dryRun;
  }

  #isExcused(lease: Lease, closing: LeaseEnd): boolean {
    if (!this.#mayBlameWorker(lease, closing) || isTried(lease)) return false;
    return isAside(this.#asideWorkers, lease.worker) && mayExcuse(this);
  }

  #noteFailure(lease: Lease, closing: LeaseEnd, emit: Emit): void {
    const { worker, cursor } = lease;
    const [isFirst, isExcused] = [!isTried(lease), this.#isExcused(lease, closing)];
    const failing = this.#failingWorkers;
    if (isFirst && !failing.includes(worker)) this.#failingWorkers = [...failing, worker].slice(0, ASIDE_WORKERS_MAX);
    const range = { start: cursor, end: closing.touched > cursor ? closing.touched : lease.end };
    emit({ kind: 'attempt-failed', job: this.spec.id, worker, range, error: closing.error, isFirst, isExcused });
  }

  /** The points are returned as after a first failure, but keep all their attempts. */
  #handleExcused(lease: Lease, { touched, error, hadNoEffect }: LeaseEnd): void {
    const { cursor: start, checkpoint, worker, incarnation } = lease;
    const end = touched > start && checkpoint === null && this.#maySplitInThree ? touched : lease.end;
    this.#giveBack(excused({ ...untried({ start, end }, hadNoEffect ? start : touched), checkpoint }));
    if (end < lease.end) this.#giveBack(untried({ start: end, end: lease.end }, end));
    this.#asideWorkers = withAside(this.#asideWorkers, { worker, incarnation, error }, this.#open.count(start, end));
  }

  /** Counts the lost session against the points of the lease. */
  #handleLost(lease: Lease, closing: LeaseEnd, emit: Emit): void {
    const { start, options } = this.spec;
    const isUnproven = this.firstFailures !== null && this.#points.count(start, this.end) > 1;
    const isDoubtful = this.#room.expectsKills && isUnproven && !isRunner(lease.worker);
    const loss = { ...closing, isDoubtful };
    const split = splitLostLease(this.#open, lease, loss, options.maxAttempts, this.#maySplitInThree);
    if (split.isAttempt) this.#failures.taskFailed();
    this.#applySplit(lease, split, closing, emit);
  }

  /** Points that a service has refused are deferred, or fail as a whole. The rest is returned. */
  #handleRefused(lease: Lease, closing: LeaseEnd, deferral: Deferral, emit: Emit): void {
    const { how, touched: begun, error, hadNoEffect, at } = closing;
    const { cursor: start } = lease;
    const end = this.#openRanges + 2 <= OPEN_RANGES_MAX ? begun : lease.end;
    if (end < lease.end) this.#giveBack(untried({ start: end, end: lease.end }, end));
    const touched = this.#isAtMostOnce || deferral.refusals === 0 || hadNoEffect ? start : begun;
    const attempts = start > lease.start ? 0 : lease.attempts;
    if (how === 'failed' && end === begun) {
      this.#recordFailed(
        lease,
        { start, end, attempts: attempts + deferral.refusals },
        { touched, error, hadNoEffect, at },
        emit,
      );
    } else this.#giveBack({ start, end, touched, attempts, error, checkpoint: null, deferral });
  }

  /** At-most-once: points that were started and not acknowledged become uncertain. The rest is returned. */
  #handleClaimed(lease: Lease, { touched, at }: LeaseEnd, emit: Emit): void {
    const { cursor, end, epoch, worker } = lease;
    this.#withoutCheckpoint(lease);
    if (touched > cursor) {
      const range = this.#points.trim(cursor, touched);
      this.#cover(cursor, touched);
      this.#versions?.cover({ start: cursor, end: touched }, lease.version ?? null);
      this.#failures.addUncertain({ ...range, epoch, worker, at });
      emit({ kind: 'range-uncertain', job: this.spec.id, range, worker });
    }
    if (touched < end) this.#giveBack(untried({ start: touched, end }, touched));
  }

  /** Returns the points of a failed lease, complete or in halves, or records them as failed. */
  #handleFailed(lease: Lease, closing: LeaseEnd, emit: Emit): void {
    const { touched, error, nonRetryable = false } = closing;
    const { maxAttempts, dryRun } = this.spec.options;
    const isWhole = lease.checkpoint !== null;
    // A dry run works no points, so none of them can be the cause.
    const begun = dryRun ? lease.cursor : touched;
    const split = isWhole
      ? retryWhole(lease, touched, error, nonRetryable ? 1 : maxAttempts)
      : splitFailedLease(this.#open, lease, begun, { error, nonRetryable }, maxAttempts, this.#maySplitInThree);
    this.#applySplit(lease, split, closing, emit);
  }

  #applySplit(lease: Lease, { back, failed }: FailedLeaseSplit, closing: LeaseEnd, emit: Emit): void {
    const { hadNoEffect } = closing;
    for (const range of back) this.#giveBack(hadNoEffect ? { ...range, touched: range.start } : range);
    if (failed !== null) this.#recordFailed(lease, failed, closing, emit);
  }

  #recordFailed(
    lease: Lease,
    failed: Range & { readonly attempts: number },
    { touched, error, hadNoEffect, at }: Pick<LeaseEnd, 'touched' | 'error' | 'hadNoEffect' | 'at'>,
    emit: Emit,
  ): void {
    const { attempts } = failed;
    const { start, end } = this.#open.trim(failed.start, failed.end);
    this.#cover(end, failed.end);
    this.#withoutCheckpoint(lease);
    if (this.#partitions !== null && this.spec.options.skipFailed) {
      return this.#skipPoints(this.#partitions, { start, end, error }, lease.version ?? null);
    }
    for (const range of holesIn(this.#doneGaps, { start, end })) {
      if (this.#failures.addFailed({ ...range, error, attempts, worker: lease.worker, at }, hadNoEffect)) {
        emit({ kind: 'range-failed', job: this.spec.id, range, error });
        continue;
      }
      // The list of failed ranges is full, so the operator must decide.
      this.#lifecycle.transition('paused', this.#failures.fullReason, emit);
      const begun = Math.max(range.start, Math.min(touched, end));
      return this.#returned.add({ start: range.start, end, touched: begun, attempts, error, checkpoint: null });
    }
  }

  /** They count as covered, so that the partitions pass them. */
  #skipPoints(table: PartitionTable, failed: PartitionFailure, version: Version): void {
    this.#cover(failed.start, failed.end);
    this.#versions?.cover(failed, version);
    table.skipPoints(failed, this.#points.count(failed.start, failed.end), this);
  }

  get #isPausedForStreak(): boolean {
    return this.#room.findsSharedFailures && isPausedFor(this, 'sharedFailure');
  }

  #countFailure(lease: Lease, closing: LeaseEnd): void {
    const [start, end] = [lease.cursor, closing.touched];
    if (!isAttempt(lease, closing) || end <= start || !this.#room.findsSharedFailures) return;
    if (this.#room.allowsFilters && isFilteredOut(closing.error)) return;
    const cause = causeOf(this.spec, closing.error);
    // The calls that were in progress at the pause cannot begin another streak.
    const isHeld = this.#isPausedForStreak && this.#streak !== null;
    const isFinal = closing.nonRetryable === true || closing.deferral !== undefined;
    if ((!isHeld || gistOf(cause) === this.#streak?.gist) && isWatched(this, lease, isFinal)) {
      this.#streak = lengthened(this.#streak, { start, end, cause, points: this.#open.count(start, end) });
    }
    // After a resume, the pause for the first failures would come before that of the longer streak.
    if (this.#sharedCalls > SHARED_CALLS && isSuspicious(this.#streak)) this.#failures.acknowledged();
  }

  /** The rows of the streak wait again as if they had never failed. With at-most-once, they do only if all failed rows were refused. */
  #refundStreak(): void {
    const { streak, spec, wereRefused } = this;
    if (streak === null || (this.#isAtMostOnce && !wereRefused)) return;
    for (const { isExcused, ...range } of this.tried) {
      if (range.deferral !== undefined || !(isExcused || belongsTo(streak, spec, range))) continue;
      this.#returned.takeTried(range.start, { overGaps: true, maySplit: false });
      const refunded = { ...range, attempts: 0, error: '' };
      // The idempotency key of a chunk names its points, so a call that may have had its effect is not merged with its neighbours.
      if (hasChunks(spec) && range.touched > range.start) this.#returned.restore(refunded);
      else this.#returned.add(refunded);
    }
    for (const range of this.#failures.select(streak, false).failed) {
      const hasRoom = this.#openRanges + (this.#sink?.split(range).length ?? 1) <= OPEN_RANGES_MAX;
      if (!hasRoom || !belongsTo(streak, spec, range)) continue;
      if (this.#failures.remove(this.#failures.select(range, false))) this.#giveBackRetried(range, wereRefused);
    }
  }

  #noteRetried(end: Point): void {
    if (this.#room.findsSharedFailures) this.#retriedEnd = Math.max(end, this.#retriedEnd ?? end);
  }

  #forgive(): void {
    if (this.#isPausedForStreak) this.#sharedCalls = Math.min(2 * this.#sharedCalls, SHARED_CALLS_MAX);
    this.#streak = null;
    this.#failingWorkers = NO_WORKERS;
    this.#failures.forgive();
    this.#partitions?.forgive();
  }

  /** Pauses the job if it has more failures than it tolerates, or one that all rows share. */
  #checkTolerance(worker: NodeId, error: string, emit: Emit): void {
    if (this.finished || this.#isCancelling || this.#lifecycle.now.state === 'paused') return;
    const streak = this.#streak;
    const mayBeLocal = this.#mayFailLocally(worker, error);
    // A pause would spare no call if every row has ended.
    if (streak !== null && isShared(streak, this.#sharedCalls) && !this.#isWorked && !mayBeLocal) {
      const cause = causeOf(this.spec, error);
      const shown = gistOf(cause) === streak.gist ? cause : streak.gist;
      return this.pauseFor(clipApplied(reasonFor('sharedFailure', streak.calls, shown), ERROR_TEXT_MAX), emit);
    }
    const reason = this.#failures.pauseReason(this.#controls, this.#total, `${worker}: ${error}`, mayBeLocal);
    if (reason !== null) this.#lifecycle.transition('paused', reason, emit);
  }

  /**
   * Whether only some workers fail, as far as is known. A broken worker fails many calls before another has finished its first one.
   * The leader holds it back meanwhile, so the pause can wait for the others.
   */
  #mayFailLocally(reporter: NodeId, error: string): boolean {
    const failing = this.#failingWorkers;
    if (failing.length === 0 || failing.length >= ASIDE_WORKERS_MAX) return false;
    if (error === '' && !failing.includes(reporter)) return true;
    return this.tasks.some(({ worker }) => worker !== reporter && !failing.includes(worker));
  }

  get #isAtMostOnce(): boolean {
    return this.spec.options.delivery === 'at-most-once';
  }

  get #openRanges(): number {
    return this.#returned.count + this.#leases.rangeCount;
  }

  /** Whether the job has as many open ranges as it may have. */
  get #hasMaxRanges(): boolean {
    return this.#openRanges >= OPEN_RANGES_MAX;
  }

  /** Whether the job has room for two halves of a lease and its untouched rest. */
  get #maySplitInThree(): boolean {
    return this.#openRanges + 3 <= OPEN_RANGES_MAX;
  }

  /** Every point is covered or has failed. */
  get #isWorked(): boolean {
    return !this.isOpenEnded && this.#coveredPoints + this.#failures.failedPoints === this.#total;
  }

  /** Whether a job that is worked still lacks the confirmation of its sink, its Master's result, or the order of its rows. */
  get #isAwaited(): boolean {
    if (firstWithLate(this.outputs) >= 0) return true;
    return this.#isUnconfirmed || (this.spec.collects && this.#failures.failedPoints === skippedPoints(this));
  }

  get #isUnconfirmed(): boolean {
    return this.#sink?.view.confirmedAt === null;
  }

  #settle(at: number, emit: Emit): void {
    if (this.spec.awaits !== undefined) return;
    if (this.#partitions !== null) return this.#settlePartitions(this.#partitions.view, at, emit);
    if (this.#isCancelling || this.#leases.count > 0 || !this.#isWorked || this.#isAwaited) return;
    this.#finish(at, emit);
  }

  #finish(at: number, emit: Emit): void {
    const { failedPoints } = this.#failures;
    this.#setDoneGaps(NO_RANGES);
    if (failedPoints === 0) this.#lifecycle.finish('done', null, at, emit);
    else this.#lifecycle.finish('failed', reasonFor('failures', failedPoints), at, emit);
  }

  /** A job with partitions never ends as failed: later rows depend on the failed ones, so it pauses in front of them. */
  #settlePartitions(partitions: PartitionsView, at: number, emit: Emit): void {
    if (this.#isCancelling) return;
    const { list, newlySkipped } = partitions;
    const { tolerate } = this.#controls;
    if (newlySkipped > toleratedPoints(tolerate, this.#total)) {
      this.#lifecycle.transition(
        'paused',
        `${newlySkipped} rows were skipped, more than it tolerates (${tolerate})`,
        emit,
      );
    } else if (isStuck(this, partitions)) {
      this.#lifecycle.transition('paused', clipApplied(failureText(this, partitions) ?? '', ERROR_TEXT_MAX), emit);
    } else if (this.#leases.count === 0 && list.every((partition) => partition.isFinished)) {
      this.disown();
      this.#lifecycle.finish('done', null, at, emit);
    }
  }

  /** Of its range, as far as its end is known. */
  get #total(): number {
    return this.#points.count(this.spec.start, this.end);
  }

  /** Checks the sums of the tiling invariant after every change. state/state-invariants.ts checks the ranges. */
  #checkPointCount(): void {
    const ahead = this.#points.count(this.#frontier, this.spec.end);
    const apart =
      this.#leases.points + this.#returned.points + this.#failures.failedPoints + this.#failures.queuedPoints;
    assert(
      this.#coveredPoints + apart + ahead === this.#points.count(this.spec.start, this.spec.end),
      'covered, leased, returned, failed, queued and never granted points are all points of a job',
    );
  }
}
