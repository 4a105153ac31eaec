/**
 * GrantPlanner: decides which job gets the next free slot, and how many points.
 *
 * The job with the highest priority is always first. Among equals it is the one with the fewest slots relative to its
 * weight, so that a large job does not block a small one, then the one submitted first. Jobs that cannot be granted at
 * the moment (concurrency limit, rate limit, throttle, start time, quota of its namespace, `tasks` of a named limit) are skipped. The range itself is chosen when the
 * grant is applied (state/state-machine.ts), so two grants cannot overlap. A plan based on outdated state costs an
 * empty entry.
 *
 * When no slot is free, a worker may get tasks that wait for one (worker-queues.ts). Every limit counts them like running
 * ones, because the worker starts them without asking: `maxConcurrency`, `parallel`, the share of a job by weight, and the points
 * in flight. A waiting task is only given of the job that comes first for the worker, so none overtakes a higher
 * priority, and never of a job whose tasks must start at a certain time: one with a rate, a named limit, a throttle or an outage.
 *
 * A job is examined only after an event or at a time that is known, so the cost of a plan does not depend on the number
 * of open jobs. `jobChanged` must be called after each change of a job, of its throttle or of its Master.
 */

import { IndexedHeap } from '../../base/indexed-heap.ts';
import { isoTime } from '../../base/iso-time.ts';
import { RETURNED_RANGES_MAX, SLOTS_MAX } from '../../base/limits.ts';
import { addCount } from '../../base/maps.ts';
import type { Prng } from '../../base/prng.ts';
import type { JobId, NodeId } from '../../base/types.ts';
import type { Command } from '../../state/commands/table.ts';
import { chunkOf } from '../../state/job/failure-streak.ts';
import { mergeAroundHoles } from '../../state/job/output-merge-plan.ts';
import { inPlaces } from '../../state/model/done-gaps.ts';
import { isFunction } from '../../state/model/job-code.ts';
import { traitsOf } from '../../state/model/job-traits.ts';
import { pointRateOf } from '../../state/model/metering.ts';
import { NO_LIMITS } from '../../state/model/named-limits.ts';
import { toleratedPoints } from '../../state/model/options.ts';
import { countPoints } from '../../state/model/selection.ts';
import { freshBeforePause } from '../../state/model/trial.ts';
import type { JobView, StateView, Task, WorkerView } from '../../state/model/views.ts';
import { countCalls, mayShareSlots, widthOf } from '../../state/model/width.ts';
import { qualified } from '../../state/namespaces/namespace.ts';
import { firstClaim } from './first-claim.ts';
import type { FreeSlots } from './free-slots.ts';
import { GrantsInFlight } from './grants-in-flight.ts';
import { HoldTable } from './hold-table.ts';
import { PROBE_POINTS } from './hole-tracker.ts';
import { JobRateLimiter } from './job-rate-limiter.ts';
import { OUTAGE_PAUSE_MS_MAX } from './outage-tracker.ts';
import type { PointBudgets } from './point-budgets.ts';
import type { RateEstimator } from './rate-estimator.ts';
import { type Bounded, type Candidate, ReadyJobs } from './ready-jobs.ts';
import { RETRY_MS_MAX, type RetryRange } from './retry-backoff.ts';
import type { SharedLimits } from './shared-limits.ts';
import { SlotSharer } from './slot-sharer.ts';
import { pointsOfNextRange } from './waiting-ranges.ts';
import { type Deal, endsTogether, isWide, UNDEALT, WidthDealer, wideTaskSize } from './width-dealer.ts';
import type { WorkerQueues } from './worker-queues.ts';

/** Grants proposed and not yet applied: enough for one synced batch. */
export const GRANTS_IN_FLIGHT_MAX = 512;

/** A job whose grant was empty is skipped for this long. */
const HOLD_MS = 100;

/** A merge around the holes of a retry takes about a second. If one takes this long, the job goes on with a task for each hole. */
const MERGE_WAIT_MS = 10_000;

/** Jobs examined by one plan: a new leader has to examine all of them, which must not delay its heartbeats. */
export const JOBS_EXAMINED_MAX = 5_000;

export type GrantCommand = Extract<Command, { kind: 'grant' }>;

/** What a grant asks for, and how many points it takes from the rate limit of its job. */
interface Piece extends Pick<GrantCommand, 'size' | 'retry'> {
  readonly charge: number;
  /** The points that it is expected to get: fewer than `size` if its range is shorter. */
  readonly points: number;
  /** The task is to pass a hole (hole-tracker.ts). Absent: no. */
  readonly isProbe?: boolean;
}

/** The time of a plan: monotonic, and as the timestamp of its commands. */
export interface Moment {
  readonly now: number;
  readonly at: number;
}

export interface GrantPlannerOptions extends GrantFacts {
  readonly table: StateView;
  readonly rates: RateEstimator;
  readonly budgets: PointBudgets;
  readonly limits: Pick<SharedLimits, 'namesOf' | 'roomOf'>;
  readonly prng: Prng;
  readonly freeSlots: Pick<FreeSlots, 'free' | 'freeFor' | 'withRoom' | 'isFull' | 'slots' | 'slotsFor'>;
  readonly queues: Pick<WorkerQueues, 'hasRoom' | 'waitingMs'>;
  readonly isThrottled: (job: JobId) => boolean;
}

/** The leader answers these questions about jobs and workers. */
export interface GrantFacts {
  /** Whether the Master of a job has so many outputs to fold that no new points are granted. */
  readonly isBehind: (job: JobView) => boolean;
  /** Rows that an entry in flight adds to the stream of the job. */
  readonly expectedRows: (job: JobView) => number;
  /** Whether a worker can take a task now. */
  readonly isAvailable: (worker: WorkerView) => boolean;
  /** Maximal number of leases of a worker, without those that wait for a slot: its slots, or fewer. */
  readonly leasesMax: (worker: WorkerView) => number;
  /** Whether the worker starts tasks that waited for a slot by itself. */
  readonly keepsQueue: (worker: WorkerView) => boolean;
  /** Whether the build of the worker knows what the job asks for. An older one would ignore it. */
  readonly understands: (worker: WorkerView, job: JobView) => boolean;
  /** Whether the worker could get tasks of the job, now or later. */
  readonly isCandidate: (worker: WorkerView, job: JobView) => boolean;
  /** Whether the worker keeps to the width of an order. */
  readonly keepsWidth: (worker: WorkerView) => boolean;
  /** Whether a lease of the job on this worker may have gaps between its points. */
  readonly skipsGaps: (worker: WorkerView, job: JobView) => boolean;
  /** Whether a lease of the job on this worker gets a moving window. Absent: none does. */
  readonly movesWindow?: (worker: WorkerView, job: JobView) => boolean;
}

export class GrantPlanner {
  readonly holds: HoldTable;
  readonly inFlight = new GrantsInFlight();
  readonly #options: GrantPlannerOptions;
  readonly #widths: WidthDealer;
  readonly #sharer: SlotSharer;
  /** Open jobs that were examined. */
  readonly #candidates = new Map<JobId, Candidate>();
  /** These jobs can be granted now. */
  readonly #ready = new ReadyJobs();
  /** These jobs must be examined again at a certain time. */
  readonly #later = new IndexedHeap<Candidate>((one, other) => one.nextCheckAt < other.nextCheckAt);
  /** These jobs wait for their start time, and are sorted by it. The clock of the cluster may run faster or slower than the monotonic one. */
  readonly #starting = new IndexedHeap<Candidate>((one, other) => startOf(one) < startOf(other));
  /** Jobs that have changed since they were examined. */
  readonly #changed = new Set<JobId>();
  /** Tasks that each namespace with a quota may get in this plan. */
  readonly #room = new Map<string, number>();
  /** The grants in flight are counted for each named limit. */
  readonly #inFlightOfLimit = new Map<string, number>();
  #lastSequence = 0;
  #nextPlanAt = Number.POSITIVE_INFINITY;

  constructor(options: GrantPlannerOptions) {
    this.#options = options;
    this.holds = new HoldTable({
      prng: options.prng,
      workersOf: (job) => this.#workersOf(job),
      changed: (job) => this.jobChanged(job),
    });
    this.#widths = new WidthDealer({
      inFlight: this.inFlight,
      slots: () => options.freeSlots.slots,
      freeSlots: (worker) => this.freeSlots(worker),
      keepsWidth: options.keepsWidth,
      roomInLimits: ({ spec, controls }) => this.#roomInLimits({ ...spec, limits: controls.limits }),
    });
    this.#sharer = new SlotSharer(options.table, this.inFlight);
  }

  /** Monotonic time at which another plan is useful without any event; infinite if there is none. */
  get nextPlanAt(): number {
    return this.#nextPlanAt;
  }

  /** Something has changed that may decide whether the job can be granted. */
  jobChanged(job: JobId): void {
    this.#changed.add(job);
    this.#sharer.jobChanged(job);
  }

  /** The grants to propose now. */
  plan(moment: Moment): GrantCommand[] {
    this.#nextPlanAt = Number.POSITIVE_INFINITY;
    if (this.inFlight.size >= GRANTS_IN_FLIGHT_MAX) return [];
    const { freeSlots } = this.#options;
    // Without a free slot, time alone is no reason for another plan.
    if (freeSlots.isFull && this.#sharer.jobs.size === 0) return [];
    this.#examineChanged(moment);
    this.#resetQuotas();
    const planned = this.#fill(freeSlots.free(), (worker) => this.freeSlots(worker) > 0, moment);
    const waiting = this.#fill(freeSlots.withRoom(), (worker) => this.hasRoom(worker, moment.now), moment);
    planned.push(...waiting, ...this.#share(moment));
    if (this.#changed.size > 0) this.#planAgainAt(moment.now);
    this.#planAgainAt(this.#later.first?.nextCheckAt ?? Number.POSITIVE_INFINITY);
    const starting = this.#starting.first;
    if (starting !== undefined) this.#planAgainAt(moment.now + startOf(starting) - moment.at);
    return planned;
  }

  #fill(workers: Iterable<WorkerView>, mayTakeMore: (worker: WorkerView) => boolean, moment: Moment): GrantCommand[] {
    const planned: GrantCommand[] = [];
    // To find the first worker may take a look at each of thousands.
    if (this.#ready.isEmpty) return planned;
    // One task per worker and round, so that the first worker does not get all of a small job.
    for (let open = workers; ; ) {
      const again: WorkerView[] = [];
      for (const worker of open) {
        if (this.#ready.isEmpty || this.inFlight.size >= GRANTS_IN_FLIGHT_MAX) return planned;
        const grant = this.#pick(worker, moment);
        if (grant === null) continue;
        planned.push(grant);
        if (mayTakeMore(worker)) again.push(worker);
      }
      if (again.length === 0) return planned;
      open = again;
    }
  }

  /** Grants what the slots leave of the `parallel` of jobs. */
  *#share(moment: Moment): Generator<GrantCommand> {
    for (const id of [...this.#sharer.jobs]) {
      const candidate = this.#candidates.get(id);
      if (candidate === undefined) continue;
      const { job } = candidate;
      while (this.#ready.has(candidate) && !this.#isFull({ ...job.spec, limits: candidate.limits })) {
        const worker = this.inFlight.size < GRANTS_IN_FLIGHT_MAX ? this.sharingWorker(job, moment.now) : null;
        if (worker === null) break;
        const piece = this.#pieceFor(candidate, worker.id, UNDEALT, moment.now);
        yield this.#grant(candidate, worker, piece, { sharesSlot: true }, moment);
      }
    }
  }

  /** Where another task of the job could begin without a slot; null if nowhere. */
  sharingWorker(job: JobView, now: number): WorkerView | null {
    const { isAvailable, keepsWidth } = this.#options;
    const mayRun = (worker: WorkerView) => keepsWidth(worker) && isAvailable(worker) && this.#mayRun(worker, job, now);
    return this.#sharer.workerFor(job, mayRun);
  }

  /** Recomputes what the grants in flight leave of the namespaces' slot quotas and of the named limits. */
  #resetQuotas(): void {
    this.#room.clear();
    this.#inFlightOfLimit.clear();
    for (const { name, quotas, used } of this.#options.table.limitedNamespaces()) {
      if (quotas.slots !== null) this.#room.set(name, quotas.slots - used.slots);
    }
    for (const [job, { grants }] of this.inFlight.byJob) this.#countInQuotas(job, grants.size);
  }

  #countInQuotas(job: JobId, grants: number): void {
    const { table, limits } = this.#options;
    const namespace = table.job(job)?.spec.namespace ?? '';
    const left = this.#room.get(namespace);
    if (left !== undefined) this.#room.set(namespace, left - grants);
    for (const name of limits.namesOf(job)) addCount(this.#inFlightOfLimit, name, grants);
  }

  #roomInLimits({ namespace, limits }: Bounded): number {
    const names = limits.map((name) => qualified(namespace, name));
    return Math.min(...names.map((name) => this.#options.limits.roomOf(name) - (this.#inFlightOfLimit.get(name) ?? 0)));
  }

  #isFull(jobs: Bounded): boolean {
    return (this.#room.get(jobs.namespace) ?? 1) <= 0 || this.#roomInLimits(jobs) <= 0;
  }

  /** A grant was applied and returned this task; null if it was empty or its proposal failed. */
  settled(grant: GrantCommand, task: Pick<Task, 'epoch' | 'start' | 'end'> | null, now: number): void {
    const { charge, isProbe } = this.inFlight.remove(grant);
    const { holes, retries, outages } = this.holds.get(grant.job);
    this.jobChanged(grant.job);
    if (isProbe) holes?.granted(task?.epoch ?? null);
    if (task === null) {
      this.holds.set(grant.job, 'skippedUntil', now + HOLD_MS);
      if (grant.retry !== null) retries?.notGranted(grant.retry);
      outages?.notGranted(grant.worker);
    }
    if (charge === null) return;
    const points = task === null ? 0 : task.end - task.start;
    // A returned range with a checkpoint is granted as a whole, and may have more points than were asked for.
    const charged = grant.size > charge ? Math.min(charge, points) : points;
    if (task !== null) this.#options.budgets.granted({ ...task, job: grant.job }, charged);
    this.refund(grant.job, charge - charged, now);
  }

  /** Points that were taken from the rate limit of a job and are not worked. */
  refund(job: JobId, points: number, now: number): void {
    const limiter = this.holds.get(job).rateLimiter;
    if (limiter === undefined || points === 0) return;
    limiter.refund(points, now);
    this.jobChanged(job);
  }

  /** How many points a task may work, as a probe or because of the rate limit of its job; null for all. */
  pointsMax({ epoch, job, cursor, end }: Task): number | null {
    const { holes, rateLimiter: limiter } = this.holds.get(job);
    if (holes?.isProbe(epoch)) return PROBE_POINTS;
    if (limiter === undefined) return null;
    const points = this.#options.budgets.of(epoch) ?? Math.ceil(limiter.capacity);
    return points < end - cursor ? points : null;
  }

  freeSlots(worker: WorkerView): number {
    const { count, sharing } = this.inFlight.ofWorker(worker.id);
    const leasesMax = Math.min(SLOTS_MAX, this.#options.leasesMax(worker) + worker.sharingCount + sharing);
    return leasesMax - worker.leaseCount - count;
  }

  /** Whether a worker without a free slot may get a task that waits for one. */
  hasRoom(worker: WorkerView, now: number): boolean {
    const { keepsQueue, queues } = this.#options;
    return keepsQueue(worker) && queues.hasRoom(worker, this.inFlight.ofWorker(worker.id), now);
  }

  /** Why a job without tasks waits with points that were tried; null if that is over within the default back-off. */
  retryReason({ spec, taskCount, tried }: JobView, { now, at }: Moment): string | null {
    const first = this.holds.get(spec.id).retries?.first;
    if (first === undefined || taskCount > 0) return null;
    if (first.eligibleAt <= now + (first.service === null ? RETRY_MS_MAX : 0)) return null;
    // Ranges whose service was not called for them do not have its answer.
    const error = tried.find(({ deferral }) => deferral?.service === first.service && deferral.refusals > 0)?.error;
    return `next retry at ${isoTime(at + first.eligibleAt - now)}: ${error ?? first.error}`;
  }

  /** Updates the rate of a job. True if it was reduced. */
  updateRate(job: JobView, now: number): boolean {
    const before = this.holds.get(job.spec.id).rateLimiter?.rate ?? Number.POSITIVE_INFINITY;
    const limiter = this.#rateLimiterOf(job, now);
    return limiter !== null && limiter.rate < before;
  }

  forgetJob(job: JobId): void {
    this.holds.forgetJob(job);
    this.#changed.delete(job);
    const candidate = this.#candidates.get(job);
    if (candidate === undefined) return;
    this.#candidates.delete(job);
    this.#ready.delete(candidate);
    this.#later.delete(candidate);
    this.#starting.delete(candidate);
  }

  /** Examines the jobs that have changed, and those whose time has come. */
  #examineChanged(moment: Moment): void {
    this.#markDue(this.#later, ({ nextCheckAt }) => nextCheckAt <= moment.now);
    this.#markDue(this.#starting, (candidate) => startOf(candidate) <= moment.at);
    let count = 0;
    for (const id of this.#changed) {
      if (++count > JOBS_EXAMINED_MAX) return;
      this.#changed.delete(id);
      const job = this.#options.table.job(id);
      if (job === undefined || job.finishedAt !== null) this.forgetJob(id);
      else this.#examine(this.#candidateOf(job), moment);
    }
  }

  #markDue(heap: IndexedHeap<Candidate>, isDue: (candidate: Candidate) => boolean): void {
    while (heap.first !== undefined && isDue(heap.first)) {
      this.#changed.add(heap.first.job.spec.id);
      heap.delete(heap.first);
    }
  }

  #candidateOf(job: JobView): Candidate {
    const known = this.#candidates.get(job.spec.id);
    if (known !== undefined) return known;
    const candidate = {
      job,
      sequence: ++this.#lastSequence,
      priority: 0,
      limits: NO_LIMITS,
      share: 0,
      fresh: 0,
      nextCheckAt: 0,
    };
    this.#candidates.set(job.spec.id, candidate);
    return candidate;
  }

  /** Decides whether the job can be granted now, and otherwise when it may be possible. */
  #examine(candidate: Candidate, moment: Moment): void {
    const { job } = candidate;
    candidate.nextCheckAt = Number.POSITIVE_INFINITY;
    if (candidate.limits !== job.controls.limits) this.#ready.delete(candidate);
    candidate.limits = job.controls.limits;
    if (this.#isReady(candidate, moment)) {
      const { priority, weight } = job.controls;
      candidate.priority = priority;
      candidate.share = (this.inFlight.leaseCountOf(job) - this.#sharer.countOf(job)) / weight;
      this.#ready.set(candidate);
    } else this.#ready.delete(candidate);
    if (candidate.nextCheckAt === Number.POSITIVE_INFINITY) this.#later.delete(candidate);
    else this.#later.set(candidate);
  }

  #isReady(candidate: Candidate, moment: Moment): boolean {
    const { job } = candidate;
    if (job.state !== 'pending' && job.state !== 'running') return false;
    const limiter = this.#rateLimiterOf(job, moment.now);
    if (this.#mustWait(candidate, moment)) return false;
    const ahead = this.#mayGrantNew(job) ? countPoints(job).ahead + this.#options.expectedRows(job) : 0;
    const fresh = Math.min(ahead + job.freshPoints, freshBeforePause(job));
    candidate.fresh = fresh - this.inFlight.ofJob(job.spec.id).points;
    const retry = this.#nextRetry(candidate, moment.now);
    const isLater = retry !== null && retry.eligibleAt > moment.now;
    if (isLater) checkAgainAt(candidate, retry.eligibleAt);
    return this.#canGive(candidate, isLater ? null : retry, limiter, moment.now);
  }

  /** Returns the tried range that is next, or null if there is none or it waits for the untried points. */
  #nextRetry({ job, fresh }: Candidate, now: number): RetryRange | null {
    const retry = this.holds.nextRetry(job, now);
    if (retry === null || !followsUntriedPoints(job, retry)) return retry;
    const isGranting = fresh > 0 || this.inFlight.ofJob(job.spec.id).points > 0;
    return isGranting || job.tasks.some(({ attempts }) => attempts === 0) ? null : retry;
  }

  /** Whether the job waits for its start time, another job, its Master, a throttle, a service, a merge, or after an empty grant. */
  #mustWait(candidate: Candidate, { now, at }: Moment): boolean {
    const { spec, waitsFor } = candidate.job;
    if (waitsFor !== null || spec.awaits !== undefined || this.#options.isThrottled(spec.id)) return true;
    if (startOf(candidate) > at) {
      this.#starting.set(candidate);
      return true;
    }
    const { skippedUntil = now, retryAfter } = this.holds.get(spec.id);
    const until = Math.max(skippedUntil, retryAfter?.until ?? now, this.#mergeAwaitedUntil(candidate.job, now));
    if (until <= now) return false;
    checkAgainAt(candidate, until);
    return true;
  }

  /** Without the merge, each hole would become a task, whose output would in turn void the merge. */
  #mergeAwaitedUntil(job: JobView, now: number): number {
    const { id } = job.spec;
    const dueAt = this.holds.get(id).mergeDueAt ?? now + MERGE_WAIT_MS;
    if (dueAt <= now) return now;
    if (mergeAroundHoles(job) !== null) return this.holds.set(id, 'mergeDueAt', dueAt);
    this.holds.clear(id, 'mergeDueAt');
    return now;
  }

  #rateLimiterOf({ spec, controls, startedAt }: JobView, now: number): JobRateLimiter | null {
    const rate = spec.options.dryRun ? null : pointRateOf(controls);
    if (rate === null) {
      this.holds.clear(spec.id, 'rateLimiter');
      return null;
    }
    const known = this.holds.get(spec.id).rateLimiter;
    const limiter = known ?? this.holds.set(spec.id, 'rateLimiter', new JobRateLimiter(rate, now));
    // Or a job with one point per hour would wait an hour for its first.
    if (known === undefined && startedAt === null && rate < 1) limiter.refund(1, now);
    limiter.setRate(rate, now);
    limiter.setAhead(this.inFlight.ofJob(spec.id).charged + this.#options.budgets.aheadOf(spec.id), now);
    return limiter;
  }

  /** Whether the job has points to grant and is below its concurrency and rate limits. */
  #canGive(candidate: Candidate, retry: RetryRange | null, limiter: JobRateLimiter | null, now: number): boolean {
    const { job, fresh } = candidate;
    if (this.inFlight.leaseCountOf(job) >= (job.controls.maxConcurrency ?? Number.POSITIVE_INFINITY)) return false;
    if ((retry === null && fresh <= 0) || this.#widths.left(job) <= 0) return false;
    if (limiter === null) return true;
    if (retry !== null && limiter.offersWhole(retry.points, now)) return true;
    if (fresh > 0 && limiter.offer(wanted(candidate), now) > 0) return true;
    if (retry !== null) checkAgainAt(candidate, limiter.readyAt(retry.points, true, now));
    if (fresh > 0) checkAgainAt(candidate, limiter.readyAt(wanted(candidate), false, now));
    return false;
  }

  #planAgainAt(time: number): void {
    this.#nextPlanAt = Math.min(this.#nextPlanAt, time);
  }

  /**
   * Whether new points may be granted. Returned ones always may, because a Master that folds in order waits for them.
   */
  #mayGrantNew(job: JobView): boolean {
    // Ranges without a failure are granted before new points, so they need not be counted.
    return job.tried.length < RETURNED_RANGES_MAX && !this.#options.isBehind(job);
  }

  /** The next grant for a worker; null if no job can have it. */
  #pick(worker: WorkerView, moment: Moment): GrantCommand | null {
    const { now } = moment;
    const dealOf = ({ job }: Candidate) => this.#widths.deal(job, worker, () => this.#takers(job, now));
    const mayRun = (candidate: Candidate) => this.#mayRun(worker, candidate.job, now) && dealOf(candidate) !== null;
    const best = this.#ready.bestFor(worker, mayRun, (jobs) => this.#isFull(jobs));
    const deal = best === null ? null : dealOf(best);
    if (best === null || deal === null) return null;
    const piece = this.#pieceFor(best, worker.id, deal, now);
    if (this.freeSlots(worker) <= 0 && !this.#mayWait(best.job, worker, piece.points)) return null;
    const width = deal.width !== undefined && { width: Math.min(deal.width, countCalls(best.job.spec, piece.size)) };
    return this.#grant(best, worker, piece, { ...width }, moment);
  }

  /** Counts the grant against every limit. */
  #grant(
    best: Candidate,
    worker: WorkerView,
    { size, retry, charge, points, isProbe = false }: Piece,
    calls: Pick<GrantCommand, 'width' | 'sharesSlot'>,
    moment: Moment,
  ): GrantCommand {
    const { now, at } = moment;
    const { spec } = best.job;
    const job = spec.id;
    const { id, incarnation } = worker;
    const overGaps = this.#options.skipsGaps(worker, best.job) && { overGaps: true };
    const expectedMs = this.#options.rates.expectedMs(spec, id, points);
    // A claim ahead of an at-most-once task would make points uncertain that never ran.
    const isClaiming =
      spec.options.delivery === 'at-least-once' && this.#options.movesWindow?.(worker, best.job) === true;
    const claim = isClaiming ? firstClaim(spec, widthOf(spec, calls), points / expectedMs || 0) : null;
    const grant: GrantCommand = {
      kind: 'grant',
      at,
      job,
      worker: id,
      incarnation,
      size,
      retry,
      ...overGaps,
      ...calls,
      ...(claim !== null && { claim }),
    };
    const { outages, health, holes, rateLimiter, refusals, retries } = this.holds.get(job);
    outages?.planned(id, now);
    health?.planned(id, now);
    if (isProbe) holes?.planned();
    rateLimiter?.take(charge, now);
    refusals?.planned(best.job, retry === null ? undefined : retries?.first, now);
    if (retry !== null) retries?.planned(retry);
    this.inFlight.add(grant, { points, charge: rateLimiter === undefined ? null : charge, isProbe }, expectedMs);
    this.#countInQuotas(job, 1);
    this.#sharer.jobChanged(job);
    this.#examine(best, moment);
    return grant;
  }

  #mayRun(worker: WorkerView, job: JobView, now: number): boolean {
    if (!this.#options.understands(worker, job)) return false;
    const outageEnd = this.holds.get(job.spec.id).outages?.on(worker.id)?.until ?? now;
    const eligibleAt = Math.max(outageEnd, this.#healthyAt(worker.id, job.spec.id, now));
    if (eligibleAt > now) this.#planAgainAt(eligibleAt);
    return eligibleAt <= now;
  }

  /** When the failures of the worker let it have what the job offers. No event says that the better workers drain, so it is soon. */
  #healthyAt(worker: NodeId, job: JobId, now: number): number {
    const { health, retries } = this.holds.get(job);
    if (health === undefined) return now;
    const retry = retries?.first;
    const retryAt = retry === undefined || this.#offersFresh(job, now) ? now : health.retryAt(worker, retry);
    return Math.min(Math.max(retryAt, health.eligibleAt(worker)), now + OUTAGE_PAUSE_MS_MAX);
  }

  #offersFresh(job: JobId, now: number): boolean {
    const candidate = this.#candidates.get(job);
    if (candidate === undefined || candidate.fresh <= 0) return false;
    return (this.holds.get(job).rateLimiter?.offer(wanted(candidate), now) ?? 1) > 0;
  }

  /** The workers that a job can count on. One that is silent still counts, since it answers or loses its session within seconds. */
  *#workersOf(job: JobView): Generator<NodeId> {
    const { table, isCandidate, isAvailable, understands } = this.#options;
    const { outages } = this.holds.get(job.spec.id);
    for (const worker of table.workers()) {
      if (worker.slots === 0 || !isCandidate(worker, job) || outages?.on(worker.id)) continue;
      if (!isAvailable(worker) || understands(worker, job)) yield worker.id;
    }
  }

  /** The workers that could take a task of the job now. */
  *#takers(job: JobView, now: number): Generator<WorkerView> {
    for (const worker of this.#options.freeSlots.freeFor(job.spec)) if (this.#mayRun(worker, job, now)) yield worker;
  }

  /** Whether a task of the job may wait for a slot: it is short, may start at any time, and holds no width meanwhile. */
  #mayWait(job: JobView, worker: WorkerView, points: number): boolean {
    const { spec, controls } = job;
    const { health, outages } = this.holds.get(spec.id);
    if (isWide(job) || mayShareSlots(job)) return false;
    if (controls.limits.length > 0 || health?.isHeld(worker.id)) return false;
    if (pointRateOf(controls) !== null || spec.options.throttle !== null || outages?.isActive) return false;
    return this.#options.rates.expectedMs(spec, worker.id, points) < this.#options.queues.waitingMs;
  }

  /** The next task of a candidate. */
  #pieceFor(candidate: Candidate, worker: NodeId, deal: Deal, now: number): Piece {
    const { job } = candidate;
    const asked = this.#askedFor(candidate, worker, deal, now);
    if (asked.retry !== null) return { ...asked, points: asked.size };
    const taken = this.inFlight.ofJob(job.spec.id).points;
    // The size stays as it is, so that a wrong prediction cuts no range.
    return { ...asked, points: Math.min(asked.size, pointsOfNextRange(job, taken)) };
  }

  #askedFor(candidate: Candidate, worker: NodeId, deal: Deal, now: number): Omit<Piece, 'points'> {
    const { job, fresh } = candidate;
    const { id, options, start, end } = job.spec;
    if (options.dryRun) return { size: end - start, retry: null, charge: 0 };
    const { rateLimiter: limiter = null, budgetedWorkers, health, refusals, holes } = this.holds.get(id);
    const keepsBudget = budgetedWorkers?.has(worker);
    const next = this.#nextRetry(candidate, now);
    const mayGrantFresh = this.#offersFresh(id, now);
    // In the last slot, a retry of a few calls would leave the rest of the width unused.
    const wastesWidth = next !== null && deal.isLast && countCalls(job.spec, next.points) < (deal.width ?? 1);
    const isForOthers = next !== null && health !== undefined && health.retryAt(worker, next) > now;
    const prefersFresh = mayGrantFresh && (wastesWidth || isForOthers || refusals?.prefersFresh);
    const isDue = next !== null && next.eligibleAt <= now && !prefersFresh;
    if (isDue && (limiter === null || limiter.offersWhole(next.points, now))) {
      const { points, start } = next;
      const charge = limiter !== null && keepsBudget ? Math.min(points, Math.ceil(limiter.capacity)) : points;
      return { size: points, retry: start, charge };
    }
    if (holes?.wantsProbe(job, worker)) return { size: fresh, retry: null, charge: PROBE_POINTS, isProbe: true };
    const probeSize = health?.probes(worker) ? chunkOf(job.spec) : null;
    const size = this.#toChunkEdge(
      job,
      options.taskSize ?? probeSize ?? this.#adaptedSize(candidate, worker, deal, now),
    );
    const charge = limiter === null ? size : Math.min(size, limiter.offer(wanted(candidate), now));
    return { size: keepsBudget ? size : charge, retry: null, charge };
  }

  /** Chunks of `http` end at multiples of their size. After a task that did not, as at a trial's end, the next one does again. */
  #toChunkEdge({ spec, frontier, freshPoints }: JobView, size: number): number {
    const { sendsRequests, callPoints } = traitsOf(spec);
    const chunk = sendsRequests && spec.points === undefined ? (callPoints ?? 1) : 1;
    // Returned points are granted first.
    const beyond = this.inFlight.ofJob(spec.id).points - freshPoints;
    if (beyond < 0 || size % chunk !== 0) return size;
    // The second modulo is for negative points.
    const offset = (((frontier + beyond) % chunk) + chunk) % chunk;
    return size - offset;
  }

  #adaptedSize({ job, fresh }: Candidate, worker: NodeId, { width = 1 }: Deal, now: number): number {
    const { rates, freeSlots } = this.#options;
    const { parallel } = job.controls;
    const sizeAmong = (tasks: number, allSlots = 0) =>
      rates.size(job.spec, worker, fresh, tasks, countPoints(job).total, allSlots);
    if (isWide(job)) {
      const left = fresh + (endsTogether(job) ? this.#pointsInProgress(job, worker, now) : 0);
      return wideTaskSize(job, width, left, sizeAmong(parallel ?? 1));
    }
    if (parallel === null)
      return inWholeChunks(job, sizeAmong(freeSlots.slotsFor(job.spec.namespace), freeSlots.slots));
    const tasks = mayShareSlots(job) ? parallel : Math.min(parallel, freeSlots.slots);
    // Few points are spread too, also where the last job of the type was so fast that one task would do.
    const share = Math.ceil(fresh / Math.max(1, tasks - this.inFlight.leaseCountOf(job)));
    return inWholeChunks(job, Math.min(share, sizeAmong(tasks)));
  }

  /** What the tasks and the grants in flight of a job have left, as estimated for a grant to this worker. */
  #pointsInProgress(job: JobView, worker: NodeId, now: number): number {
    let points = this.inFlight.ofJob(job.spec.id).points;
    for (const task of job.tasks) points += this.#options.rates.pointsLeft(inPlaces(job, task), worker, now);
    return points;
  }
}

/**
 * A row of a backfill may have failed for lack of one that a later batch writes, such as its parent. So it is tried again after all
 * others, unless the failures are enough to pause the job.
 */
function followsUntriedPoints(job: JobView, { points, deferral }: RetryRange): boolean {
  const { isBackfill, roundRows } = traitsOf(job.spec);
  if (!isBackfill || roundRows !== null || points > 1 || deferral !== undefined) return false;
  return job.failedPoints + job.tried.length <= toleratedPoints(job.controls.tolerate, countPoints(job).total);
}

/** Or the first, small tasks would give a function or a backfill shorter lists than it has asked for. */
function inWholeChunks({ spec }: JobView, size: number): number {
  const { callPoints, roundRows } = traitsOf(spec);
  const chunk = (isFunction(spec.code) ? callPoints : roundRows) ?? 1;
  return Math.ceil(size / chunk) * chunk;
}

/** Points that the job would take from its rate limiter at once. */
function wanted({ job, fresh }: Candidate): number {
  return Math.min(fresh, job.spec.options.taskSize ?? fresh);
}

/** The start is in the time of the cluster. */
function startOf({ job }: Candidate): number {
  return job.spec.options.at ?? 0;
}

function checkAgainAt(candidate: Candidate, time: number): void {
  candidate.nextCheckAt = Math.min(candidate.nextCheckAt, time);
}
