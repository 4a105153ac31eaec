/**
 * TaskDispatcher: grants tasks to free slots, and recalls tasks of jobs that are held or over a limit.
 *
 * It combines the grant planner, the throttles and the task splitter. Events that may allow a grant only request a
 * plan, so there is at most one plan per turn.
 *
 * Tasks are recalled only if their code takes points one by one: they stop after the current point, and the others are
 * granted again. Programs run to their end, because stopping them would mean repeating them.
 */

import { readPause } from '../../base/failures/task-pause.ts';
import { BUCKET_BURST_MS } from '../../base/limits.ts';
import { RETRY_AFTER_MS_MIN, type RetryAfter, readRetryAfter } from '../../base/services/retry-after.ts';
import type { ServiceOrder, ServiceRefusal } from '../../base/services/services.ts';
import { rangeText } from '../../base/text/range-text.ts';
import type { Epoch, JobId, NodeId, Point } from '../../base/types.ts';
import type { Env } from '../../protocol/interfaces/env.ts';
import type { LeaderContext } from '../../protocol/interfaces/leader-context.ts';
import type { JobPace } from '../../protocol/interfaces/node-api.ts';
import type { LeaseOffer, SetUpFailure, TaskReport } from '../../protocol/wire/messages.ts';
import { inPlaces, openPointsOf, placeOf } from '../../state/model/done-gaps.ts';
import { isEndedByMaster } from '../../state/model/early-end.ts';
import type { EventOf, StateEvent } from '../../state/model/events.ts';
import type { HookRight } from '../../state/model/hook-rights.ts';
import { traitsOf } from '../../state/model/job-traits.ts';
import type { TaskEnding } from '../../state/model/lease-types.ts';
import { pointRateOf } from '../../state/model/metering.ts';
import { isPausedFor, REASONS } from '../../state/model/reasons.ts';
import { countPoints } from '../../state/model/selection.ts';
import { isOutdated } from '../../state/model/spec-changes.ts';
import { pausePointOf, pointsToGrant } from '../../state/model/trial.ts';
import type { JobView, Task, WorkerView } from '../../state/model/views.ts';
import { freeWidth, widthOf } from '../../state/model/width.ts';
import { FirstAnswers } from './first-answers.ts';
import { FreeSlots } from './free-slots.ts';
import { type GrantCommand, type GrantFacts, GrantPlanner } from './grant-planner.ts';
import type { HoldTable } from './hold-table.ts';
import { HoleTracker, mayProbe, PROBE_UNSPLIT_MS } from './hole-tracker.ts';
import { JobMeter } from './job-meter.ts';
import { OutageTracker } from './outage-tracker.ts';
import { PointBudgets } from './point-budgets.ts';
import { RateEstimator, type Since } from './rate-estimator.ts';
import { RowRates } from './row-rates.ts';
import { adviceFor, succeededPoints } from './service-refusals.ts';
import type { SharedLimits } from './shared-limits.ts';
import { TaskSplitter } from './task-splitter.ts';
import { ThrottleMonitor } from './throttle-monitor.ts';
import { isWide } from './width-dealer.ts';
import { WorkerQueues } from './worker-queues.ts';

/** A task without progress for this long is shown as stalled in its job's status. Most points take far less time. */
export const TASK_STILL_MS = 5 * 60_000;

/** The ending that is logged for a task whose points a service has refused. */
export type DeferredEnd = Required<Pick<TaskEnding, 'how' | 'error' | 'deferral'>>;

export interface TaskDispatcherOptions extends GrantFacts, LeaderContext<'table' | 'stamp' | 'propose' | 'wake'> {
  readonly env: Env;
  readonly leaseNotifier: { recall(task: Task): void; requestEnd(task: Task): void };
  readonly limits: SharedLimits;
  /** Called when a grant to this worker has been applied, or its proposal has failed. */
  readonly settled: (worker: NodeId) => void;
}

export class TaskDispatcher {
  readonly #options: TaskDispatcherOptions;
  readonly #rates = new RateEstimator();
  readonly #meters = new Map<JobId, JobMeter>();
  readonly #rowRates = new RowRates();
  readonly #budgets = new PointBudgets();
  readonly #queues = new WorkerQueues();
  readonly #freeSlots: FreeSlots;
  readonly #grantPlanner: GrantPlanner;
  readonly #holds: HoldTable;
  readonly #taskSplitter: TaskSplitter;
  readonly #throttleMonitor: ThrottleMonitor;
  /** Whether something happened that may allow a grant. */
  #needsPlan = true;
  /** True while an entry with grants is in flight. Further grants wait, and are batched into the next entry. */
  #isGranting = false;

  constructor(options: TaskDispatcherOptions) {
    this.#options = options;
    const { env, table, isAvailable } = options;
    const { clock, prng, hooks } = env;
    this.#freeSlots = new FreeSlots({
      table,
      freeSlots: (worker) => (isAvailable(worker) ? this.#grantPlanner.freeSlots(worker) : 0),
      hasRoom: (worker) => isAvailable(worker) && this.#grantPlanner.hasRoom(worker, clock.now()),
    });
    this.#throttleMonitor = new ThrottleMonitor({ clock, prng, hooks, changed: (job) => this.#throttled(job) });
    this.#grantPlanner = new GrantPlanner({
      ...options,
      prng,
      rates: this.#rates,
      budgets: this.#budgets,
      queues: this.#queues,
      freeSlots: this.#freeSlots,
      isThrottled: (job) => this.#throttleMonitor.hold(job) !== null || this.#awaitsCounts(job),
    });
    this.#holds = this.#grantPlanner.holds;
    this.#taskSplitter = new TaskSplitter({ table, rates: this.#rates, wantsMore: (job) => this.#wantsMore(job) });
    for (const worker of table.workers())
      for (const epoch of worker.epochs) this.#taskGranted(epoch, clock.now(), 'found');
  }

  /** Takes over a job that existed before this leader's term. */
  adopt(job: JobView): void {
    if (job.tasks.length > 0) this.#taskSplitter.granted(job.spec.id);
    this.#grantPlanner.jobChanged(job.spec.id);
    this.#jobChanged(job);
  }

  jobPace(job: JobView): JobPace {
    const now = this.#now();
    const meter = this.#meters.get(job.spec.id);
    const rate = meter?.rate(now) ?? 0;
    const left = countPoints(job).open;
    const rowsPerSecond = this.#rowRates.rate(job.spec.id, now);
    const etaSeconds = rate > 0 && left > 0 ? left / rate : null;
    const pace = { pointsPerSecond: rate, etaSeconds, ...(rowsPerSecond > 0 && { rowsPerSecond }) };
    if (meter === undefined || meter.msPerPoint === null) return pace;
    const commitMs = job.tasks.reduce(
      (most, { epoch }) => Math.max(most, this.#rates.idleMs(epoch, now)),
      meter.stepMs,
    );
    return { ...pace, slotUse: { msPerPoint: meter.msPerPoint, commitMs } };
  }

  /** Whether the job is blocked by its throttle, a service or a limit, or has only points left that are in back-off. */
  isHeld(job: JobView): boolean {
    if (this.#holdReason(job) !== null || this.#options.limits.isFull(job.spec.id)) return true;
    return pointsToGrant(job) === 0 && this.#retryReason(job) !== null;
  }

  /** Why an open job gets no tasks at the moment, if its state does not show it. */
  blockedReason(id: JobId, rights?: readonly HookRight[]): string | null {
    const job = this.#options.table.job(id);
    if (job === undefined) return null;
    const reason = this.#holdReason(job, rights) ?? this.#limitReason(job) ?? this.#retryReason(job);
    const awaitsRows = job.isOpenEnded && job.state !== 'paused' && countPoints(job).open === 0;
    return reason ?? (awaitsRows ? REASONS.rows : null);
  }

  /** Describes the throttle, `Retry-After` or outage that holds the job; null if there is none. */
  #holdReason(job: JobView, rights?: readonly HookRight[]): string | null {
    const { id } = job.spec;
    const throttle = this.#throttleMonitor.hold(id, rights);
    if (throttle !== null) return throttle;
    const service = this.#holds.retryAfterReason(id, this.#now()) ?? this.#holds.get(id).outages?.blockedReason();
    return service ? service + adviceFor(job) : null;
  }

  #limitReason(job: JobView): string | null {
    if (job.taskCount === 0 && this.#isAtQuota(job)) {
      return `the namespace ${job.spec.namespace} holds all slots of its quota`;
    }
    return job.state === 'paused' ? null : this.#options.limits.blockedReason(job, this.#now());
  }

  #retryReason(job: JobView): string | null {
    if (job.tried.length === 0) return null;
    const now = this.#now();
    const heldHosts = this.#holds.get(job.spec.id).refusals?.blockedReason(now);
    return heldHosts ?? this.#grantPlanner.retryReason(job, { now, at: this.#options.stamp() });
  }

  #now(): number {
    return this.#options.env.clock.now();
  }

  #isAtQuota({ spec }: JobView): boolean {
    const { quotas, used } = this.#options.table.namespace(spec.namespace);
    return quotas.slots !== null && used.slots >= quotas.slots;
  }

  /** Returns the status of the job's services, to be sent with a task; null if the task's points cannot be deferred. */
  servicesFor(job: JobView, task: Task): ServiceOrder | null {
    if (job.spec.exposure !== 'window') return null;
    return {
      held: this.#holds.get(task.job).refusals?.heldFor(task, this.#now()) ?? [],
      isDeferred: task.deferral !== undefined,
      hasSucceeded: succeededPoints(job) > 0,
      ...(this.#firstAnswersOf(job) && { countsAnswers: true }),
    };
  }

  /** Returns the count of the job's first answers; undefined if they are not counted, or no longer. */
  #firstAnswersOf(job: JobView): FirstAnswers | undefined {
    const { spec } = job;
    const isNew = succeededPoints(job) === 0 && traitsOf(spec).sendsRequests;
    if (isNew) this.#holds.ensure(spec.id, 'firstAnswers', () => new FirstAnswers());
    const { firstAnswers } = this.#holds.get(spec.id);
    return firstAnswers?.isOver ? undefined : firstAnswers;
  }

  /** Whether the job will pause for its first answers, unless one of its running tasks reports a path. */
  #awaitsCounts(id: JobId): boolean {
    return this.#holds.get(id).firstAnswers?.areEnough === true && this.#options.table.job(id)?.taskCount !== 0;
  }

  #countAnswers(job: JobView, task: Task, report: TaskReport): void {
    const firstAnswers = this.#firstAnswersOf(job);
    if (firstAnswers === undefined || report.ending === null) return;
    const reason = firstAnswers.ended(job, task, report);
    if (reason !== null) this.#pause(task, reason);
    else if (firstAnswers.areEnough) this.#recall(job);
  }

  /**
   * Handles a task that was released because its service is unreachable or has asked it to wait, or because its code
   * pauses the job.
   *
   * @returns the ending to log, or null for an ordinary release
   */
  serviceUnavailable(task: Task, reason: string, refusal: ServiceRefusal | null = null): DeferredEnd | null {
    const { table } = this.#options;
    const job = table.job(task.job);
    if (job === undefined) return null;
    if (refusal !== null) return this.#refused(job, task, refusal, reason);
    // Ignore a task that ran with outdated metadata or code, since the change may have fixed the cause.
    if (isOutdated(job.spec, task.epoch)) return null;
    const pause = readPause(reason);
    const retryAfter = readRetryAfter(reason);
    if (pause !== null) this.#pause(task, pause);
    else if (retryAfter === null) this.#outage(task, reason);
    else this.#hold(job, retryAfter);
    return null;
  }

  /**
   * Handles a task that was released because its code could not be set up. The job pauses once that has failed on all
   * workers.
   */
  setUpFailed(task: Task, cause: string, failure: SetUpFailure): void {
    const { env, table, isCandidate } = this.#options;
    const job = table.job(task.job);
    if (job === undefined || job.state === 'paused' || isOutdated(job.spec, task.epoch)) return;
    this.#outage(task, `its code cannot be set up: ${cause}`, failure === 'lasting');
    if (failure !== 'lasting') return;
    const { outages } = this.#holds.get(task.job);
    const isHopeless = (worker: WorkerView) => outages?.on(worker.id)?.isLasting || !isCandidate(worker, job);
    if (env.expectsWorkers?.() === true || ![...table.workers()].every(isHopeless)) return;
    this.#pause(task, `no worker can set up its code; ${task.worker}: ${cause}`);
  }

  /** Proposes to pause the task's job. A lost proposal is not retried, because the job's next task asks again. */
  #pause({ epoch }: Task, reason: string): void {
    this.#options.propose({ kind: 'task-paused', at: this.#options.stamp(), epoch, reason }, () => {});
  }

  #refused(job: JobView, task: Task, refusal: ServiceRefusal, text: string): DeferredEnd | null {
    const { env, stamp, table, isBehind } = this.#options;
    const { service, isOnly, waitMs, outcome } = refusal;
    const reason = readRetryAfter(text)?.reason ?? text;
    const { epochMax } = table;
    const isUncertain = outcome === 'unknown' && job.spec.options.delivery === 'at-most-once';
    if (isOutdated(job.spec, task.epoch)) {
      const deferral = { service, refusals: outcome === 'held' ? 0 : 1, mark: epochMax, waitMs: 0 };
      return isUncertain ? null : { how: 'release', error: reason, deferral };
    }
    const refused = {
      job,
      task,
      refusal,
      reason,
      isBehind: isBehind(job),
      epochMax,
      now: env.clock.now(),
      wallNow: stamp(),
    };
    const { kind, deferral, blamesPoints } = this.#holds.refusalsOf(task.job).refused(refused);
    if (isOnly && waitMs !== null) this.#hold(job, { ms: Math.max(waitMs, RETRY_AFTER_MS_MIN), reason });
    else if (kind === 'avoid-worker' || (isOnly && kind === 'defer' && !blamesPoints)) this.#outage(task, reason);
    return isUncertain ? null : { how: kind === 'fail' ? 'fail' : 'release', error: reason, deferral };
  }

  #outage(task: Task, reason: string, isLasting = false): void {
    const { env, stamp } = this.#options;
    const outages = this.#holds.ensure(task.job, 'outages', () => new OutageTracker(env.prng));
    outages.reported(task, reason, env.clock.now(), stamp(), isLasting);
    this.#recallWaiting(task);
  }

  #proposeVerdicts(): void {
    for (const verdict of this.#holds.verdicts.splice(0)) this.#options.propose(verdict, () => {});
  }

  /** Takes back the job's tasks that are queued on this worker, since they would fail in the same way. */
  #recallWaiting(task: Pick<Task, 'job' | 'worker'>): void {
    const { table, leaseNotifier } = this.#options;
    for (const other of table.job(task.job)?.tasks ?? []) {
      const isWaiting = other.worker === task.worker && this.#queues.isWaiting(other.worker, other.epoch);
      if (isWaiting) leaseNotifier.requestEnd(other);
    }
  }

  /** Holds the job for a `Retry-After`, and recalls its other tasks, which the service would refuse too. */
  #hold(job: JobView, retryAfter: RetryAfter): void {
    const { id } = job.spec;
    const { env, stamp, limits } = this.#options;
    const now = env.clock.now();
    this.#holds.hold(id, retryAfter, now, stamp());
    for (const meter of limits.namedMetersOf(id)) meter.hold(retryAfter.ms, now);
    this.#recallHeld(job);
  }

  #recallHeld(job: JobView): void {
    const { id, options } = job.spec;
    if (this.#holds.retryAfterReason(id, this.#now()) === null) return;
    // At-most-once tasks that detect refusals are left to stop by themselves, since a recall would make their open
    // requests uncertain.
    const isSelfStopping = options.delivery === 'at-most-once' && this.#holds.get(id).refusals !== undefined;
    if (!isSelfStopping) this.#recall(job);
  }

  /** Describes the task that has made no progress for the longest time; null if there is none. */
  stalledTask(id: JobId): string | null {
    const now = this.#now();
    const idleMs = ({ epoch }: Task) => this.#rates.idleMs(epoch, now);
    const tasks = this.#options.table.job(id)?.tasks.filter((task) => idleMs(task) >= TASK_STILL_MS) ?? [];
    const [longest] = [...tasks].sort((one, other) => idleMs(other) - idleMs(one));
    if (longest === undefined) return null;
    const { cursor, end, worker } = longest;
    const more = tasks.length > 1 ? ` (and ${tasks.length - 1} more)` : '';
    const what = `${rangeText(cursor, end)} on ${worker}${more} has made no progress for more than ${TASK_STILL_MS / 60_000} minutes`;
    return `${what}: if its code hangs, set taskTimeoutMs, and stop the worker if the task stays`;
  }

  inFlightOf(worker: NodeId): number {
    return this.#grantPlanner.inFlight.ofWorker(worker).count;
  }

  /** Notes that a worker may have a free slot. Pass `needsPlan` if it could not take a task before. */
  workerReady(worker: NodeId, needsPlan: boolean): void {
    this.#freeSlots.add(worker);
    if (needsPlan) this.#needsPlan = true;
  }

  /** Requests a new plan, because the job may have become grantable. */
  replan(job: JobId): void {
    this.#grantPlanner.jobChanged(job);
    this.#needsPlan = true;
  }

  /**
   * Returns how many points the task may process, if it is a probe or its job has a rate limit; null if it may process
   * all.
   */
  pointsMax(task: Task): number | null {
    return this.#grantPlanner.pointsMax(this.#inPlaces(task));
  }

  /**
   * Converts a task's points to indexes into the job's points ("places"), so that differences count points even across
   * gaps.
   */
  #inPlaces(task: Task): Task {
    const job = this.#options.table.job(task.job);
    return job === undefined ? task : inPlaces(job, task);
  }

  #placeOf(id: JobId, point: Point): number {
    const job = this.#options.table.job(id);
    return job === undefined ? point : placeOf(job, point);
  }

  /** Feeds a worker's reports into the speed estimates, rate limits and holds, before the reports are committed. */
  reported(worker: NodeId, reports: readonly TaskReport[]): void {
    const { table } = this.#options;
    for (const report of reports) {
      const task = table.task(report.epoch);
      const job = task && table.job(task.job);
      if (task?.worker !== worker || job === undefined) continue;
      const holds = this.#holds.get(task.job);
      const refusals = report.services === undefined ? holds.refusals : this.#holds.refusalsOf(task.job);
      if (refusals?.reported(task, report, this.#now())) this.#needsPlan = true;
      if (hasSuccess(job, task, report)) holds.health?.reportsSuccess(worker);
      this.#countAnswers(job, task, report);
      const begun = placeOf(job, report.begun);
      if (report.ending !== null) this.#endReported(job, inPlaces(job, task), report, begun);
      else if (this.#budgets.begun(task.epoch, begun) !== null) this.replan(task.job);
    }
    this.#proposeVerdicts();
  }

  /** Records the duration of a task that has ended, and refunds its unused points to the job's rate limiter. */
  #endReported(job: JobView, task: Task, report: TaskReport, begun: number): void {
    const { workedUs, skipped = 0 } = report;
    const charged = this.#budgets.of(task.epoch);
    if (workedUs !== undefined) this.#rates.worked(task, workedUs / 1_000, skipped);
    if (mayProbe(job)) {
      if (skipped > 0) this.#holds.ensure(task.job, 'holes', () => new HoleTracker());
      this.#holds.get(task.job).holes?.reported(task, placeOf(job, report.cursor), skipped);
    }
    if (charged === undefined) return;
    if (skipped > 0) this.#holds.ensure(task.job, 'budgetedWorkers', () => new Set()).add(task.worker);
    // Refund the points that were not sent because their host is held, so that other hosts get the full rate.
    const refusal = report.services?.refusal;
    const unsent = refusal?.isOnly === false ? charged - refusal.sentPoints : 0;
    const refund = Math.max(unsent, this.#budgets.skipped(task, { begun, skipped }));
    this.#grantPlanner.refund(task.job, refund, this.#now());
  }

  /** Commits the earlier ends that a worker has offered for tasks that are being split. */
  endsOffered(worker: NodeId, offers: readonly LeaseOffer[]): void {
    for (const offer of offers) if (this.#taskSplitter.offered(worker, offer)) this.#shrink(offer);
  }

  applied(event: StateEvent): void {
    const now = this.#now();
    // An event may name a job that the same entry has evicted.
    const job = 'job' in event ? this.#options.table.job(event.job) : undefined;
    if ('job' in event) {
      if (this.#holds.get(event.job).outages?.applied(event)) this.#needsPlan = true;
      this.#grantPlanner.jobChanged(event.job);
    }
    switch (event.kind) {
      case 'worker-joined':
      case 'worker-ended':
        this.#freeSlots.workersChanged();
        if (event.kind === 'worker-ended') this.#forgetWorker(event.worker);
        return this.workerReady(event.worker, true);
      case 'task-granted':
        this.#taskGranted(event.epoch, now);
        // If the job was held after this grant was proposed, recall the new task at once.
        if (job !== undefined) this.#recallHeld(job);
        return this.#taskSplitter.granted(event.job);
      case 'task-progressed':
        if (job !== undefined && this.#holds.healthOf(job).progressed(event, now)) this.#needsPlan = true;
        return this.#taskProgressed(event, job, now);
      case 'task-checkpointed':
        return this.#rates.progressed(event.epoch, now);
      case 'task-shrunk':
        this.#rates.shrunk({ epoch: event.epoch, end: this.#placeOf(event.job, event.end) });
        this.#taskSplitter.shrunk(event.epoch);
        this.#needsPlan = true;
        return;
      case 'task-ended':
        this.#taskEnded(event, now);
        this.#rowRates.progressed(job, now);
        this.#forgetRateInPause(job);
        return this.workerReady(event.worker, true);
      case 'outputs-added':
      case 'master-taken':
        return;
      case 'workers-judged':
      case 'partitions-changed':
      case 'outputs-folded':
        // These events can unblock a job: they shrink its backlog of outputs, or return failed points to it.
        this.#needsPlan = true;
        return;
      case 'limit-changed':
        this.#needsPlan = true;
        return this.#recallBeyond(event.name);
      case 'job-evicted':
        return this.#forgetJob(event.job);
      default:
        this.#needsPlan = true;
        if (job !== undefined) this.#jobEvent(job, event, now);
    }
  }

  #jobEvent(job: JobView, event: StateEvent, now: number): void {
    switch (event.kind) {
      case 'attempt-failed': {
        const health = this.#holds.healthOf(job);
        health.failed(event, now);
        if (health.isHeld(event.worker)) this.#recallWaiting(event);
        return;
      }
      case 'metadata-set':
        return this.#holds.lift(job, now);
      case 'code-set':
        // The back-offs and speeds of the previous code do not apply to the new code.
        this.#holds.lift(job, now);
        this.#rates.forgetJob(event.job);
        this.#meters.delete(event.job);
        return this.#recall(job);
      case 'job-set':
        this.#jobChanged(job);
        for (const name of this.#options.limits.namesOf(event.job)) this.#recallBeyond(name);
        this.#recallBeyondPause(job);
        return this.#widen(job);
      default:
        return this.#jobChanged(job);
    }
  }

  /**
   * Recalls the tasks that reach past the point where the job is to pause. This runs only when the controls change,
   * because a retry may legitimately cross that point and would otherwise be recalled forever.
   */
  #recallBeyondPause(job: JobView): void {
    if (job.spec.exposure === 'task') return;
    const pause = pausePointOf(job) ?? Number.POSITIVE_INFINITY;
    for (const task of job.tasks) if (task.end > pause) this.#options.leaseNotifier.recall(task);
  }

  #taskGranted(epoch: Epoch, now: number, since: Since = 'granted'): void {
    const { table } = this.#options;
    const leased = table.task(epoch);
    const worker = leased && table.worker(leased.worker);
    const job = leased && table.job(leased.job);
    if (leased === undefined || worker === undefined || job === undefined) return;
    const task = inPlaces(job, leased);
    const expectedMs = this.#rates.expectedMs(job.spec, worker.id, task.end - task.cursor);
    if (task.sharesSlot || this.#queues.granted(worker, epoch, expectedMs, now)) this.#rates.granted(task, now, since);
  }

  #taskProgressed(event: EventOf<'task-progressed'>, job: JobView | undefined, now: number): void {
    this.#rates.progressed(event.epoch, now, event.isLate ? null : this.#placeOf(event.job, event.to));
    const step = this.#rates.stepped(event, now);
    this.#rowRates.progressed(job, now, step?.ms);
    // A probe's skipped points would inflate the job's throughput, so they are not counted.
    if (this.#holds.get(event.job).holes?.isProbe(event.epoch)) return;
    const meter = this.#meters.get(event.job) ?? new JobMeter();
    this.#meters.set(event.job, meter);
    meter.add(event.points, step, now);
  }

  #taskEnded({ job, worker, epoch, how }: EventOf<'task-ended'>, now: number): void {
    const completed = how === 'completed';
    const isTypical = this.#holds.get(job).holes?.ended(epoch, completed) ?? true;
    this.#rates.ended(job, worker, epoch, completed && isTypical, now);
    this.#budgets.forgetTask(epoch);
    // The worker starts its next queued task in the freed slot, so that task is timed from now.
    const next = this.#queues.ended(worker, epoch, now);
    const task = next === null ? undefined : this.#options.table.task(next);
    if (task !== undefined) this.#rates.granted(this.#inPlaces(task), now, 'last-end');
  }

  /**
   * Polls throttles, splits slow tasks, and requests a plan if one is due. Call it after pending input was processed.
   */
  tick(now: number): void {
    const { table, leaseNotifier } = this.#options;
    this.#throttleMonitor.tick((job) => isWaiting(table.job(job)));
    for (const task of this.#taskSplitter.plan(now)) leaseNotifier.requestEnd(task);
    if (now >= this.#grantPlanner.nextPlanAt) this.#needsPlan = true;
  }

  /** Plans and proposes grants if any event has asked for that. The leader calls this at the end of a turn. */
  flush(): void {
    this.#proposeVerdicts();
    if (!this.#needsPlan || this.#isGranting || this.#options.env.mayGrant?.() === false) return;
    this.#needsPlan = false;
    const { env, propose, stamp } = this.#options;
    const at = stamp();
    const now = env.clock.now();
    const grants = this.#grantPlanner.plan({ now, at });
    if (grants.length === 0) return;
    this.#isGranting = true;
    propose({ kind: 'grants', at, grants }, (result) => {
      this.#isGranting = false;
      this.#queues.committed(env.clock.now() - now);
      const epochs = result.ok && result.value.kind === 'granted-many' ? result.value.epochs : [];
      for (const [place, grant] of grants.entries()) this.#granted(grant, epochs[place] ?? null);
    });
  }

  close(): void {
    this.#throttleMonitor.close();
  }

  /** Handles the result of a grant. `epoch` is null if the grant created no task, or its proposal failed. */
  #granted(grant: GrantCommand, epoch: Epoch | null): void {
    const { env, table, settled, wake } = this.#options;
    const task = epoch === null ? undefined : table.task(epoch);
    this.#grantPlanner.settled(grant, task === undefined ? null : this.#inPlaces(task), env.clock.now());
    settled(grant.worker);
    this.workerReady(grant.worker, true);
    wake();
  }

  #shrink({ epoch, end, width }: LeaseOffer): void {
    const { propose, stamp, table, wake } = this.#options;
    propose({ kind: 'shrink', at: stamp(), epoch, end, ...(width !== undefined && { width }) }, () => {
      this.#taskSplitter.settled(epoch);
      const job = table.task(epoch)?.job;
      if (job !== undefined && width !== undefined) this.replan(job);
      wake();
    });
  }

  /** Discards the measured throughput of a paused job. It would otherwise decay towards 0 and yield an ETA of years. */
  #forgetRateInPause(job: JobView | undefined): void {
    if (job?.state !== 'paused' || job.taskCount > 0) return;
    this.#meters.delete(job.spec.id);
    this.#rowRates.forget(job.spec.id);
  }

  #jobChanged(job: JobView): void {
    this.#throttleMonitor.follow(job);
    this.#forgetRateInPause(job);
    if (job.finishedAt !== null) {
      this.#rates.remember(job.spec, job.coveredPoints);
      return this.#forgetJob(job.spec.id);
    }
    if (job.asideWorkers.length > 0) this.#holds.healthOf(job);
    if (isPausedFor(job, 'sharedFailure')) this.#holds.healthOf(job).sharesFailure();
    const firstAnswers = isPausedFor(job, 'missingPaths') ? this.#firstAnswersOf(job) : undefined;
    if (firstAnswers !== undefined) firstAnswers.isOver = true;
    // Lift the holds of a paused job, so that it retries its services as soon as it is resumed.
    if (job.state === 'paused') this.#holds.lift(job, this.#now());
    const { maxConcurrency } = job.controls;
    const pointsPerSecond = pointRateOf(job.controls);
    if (maxConcurrency !== null) this.#recall(job, job.tasks.length - maxConcurrency);
    this.#recall(job, tasksBeyondWidth(job));
    if (this.#rowRates.updateAllowed(job)) this.#recall(job);
    const isSlower = this.#grantPlanner.updateRate(job, this.#now());
    if (!isSlower || pointsPerSecond === null) return;
    // Tasks granted at the old rate would exceed the lowered one for too long, so recall them if they hold more than
    // one burst.
    const points = openPointsOf(job);
    const leased = job.tasks.reduce((sum, { cursor, end }) => sum + points.count(cursor, end), 0);
    if (leased > (pointsPerSecond * BUCKET_BURST_MS) / 1_000) this.#recall(job);
  }

  /** Recalls the newest tasks of a named limit, if it has more than it allows. */
  #recallBeyond(name: string): void {
    const { table, limits, leaseNotifier } = this.#options;
    const excess = -limits.roomOf(name);
    if (excess <= 0) return;
    const jobs = limits.jobsOf(name).flatMap((id) => table.job(id) ?? []);
    const tasks = jobs.flatMap(({ spec, tasks }) => (spec.exposure === 'task' ? [] : tasks));
    for (const task of tasks.sort((one, other) => other.epoch - one.epoch).slice(0, excess)) leaseNotifier.recall(task);
  }

  /**
   * Applies a raised `parallel`. If no further task can start, the running tasks are recalled to be granted again with
   * more calls each.
   */
  #widen(job: JobView): void {
    if (!isWide(job) || freeWidth(job) <= 0) return;
    const isFull = job.taskCount >= (job.controls.maxConcurrency ?? Number.POSITIVE_INFINITY);
    if (isFull || !this.#freeSlots.hasFor(job.spec)) this.#recall(job);
  }

  #throttled(id: JobId): void {
    const { table, wake } = this.#options;
    this.replan(id);
    const job = table.job(id);
    if (job !== undefined && this.#throttleMonitor.hold(id) !== null) this.#recall(job);
    wake();
  }

  /** Recalls the job's newest `count` tasks. A program is taken back only if it is still queued. */
  #recall({ spec, tasks }: JobView, count = tasks.length): void {
    if (count <= 0) return;
    const { leaseNotifier } = this.#options;
    for (const task of tasks.slice(-count)) {
      if (spec.exposure !== 'task') leaseNotifier.recall(task);
      else if (this.#queues.isWaiting(task.worker, task.epoch)) leaseNotifier.requestEnd(task);
    }
  }

  /** Whether another task of the job could start now, which makes it worthwhile to split a running one. */
  #wantsMore(job: JobView): boolean {
    const { spec, controls, tasks } = job;
    const { holes, health } = this.#holds.get(spec.id);
    if (spec.options.dryRun || this.#grantPlanner.inFlight.byJob.has(spec.id)) return false;
    if (this.#holdReason(job) !== null) return false;
    if (tasks.length >= (controls.maxConcurrency ?? Number.POSITIVE_INFINITY) || freeWidth(job) <= 0) return false;
    // Tasks with chunked calls are not split, because a chunk's boundaries are part of its idempotency key.
    if (isWide(job) && traitsOf(spec).callPoints !== 1) return false;
    const probe = tasks.find(({ epoch }) => holes?.isProbe(epoch));
    if (probe && this.#rates.idleMs(probe.epoch, this.#now()) < PROBE_UNSPLIT_MS) return false;
    if (this.#isAtQuota(job) || this.#options.limits.isFull(spec.id)) return false;
    for (const { id } of this.#freeSlots.freeFor(spec)) if (!health?.isHeld(id)) return true;
    return this.#grantPlanner.sharingWorker(job, this.#now()) !== null;
  }

  #forgetWorker(worker: NodeId): void {
    this.#rates.forgetWorker(worker);
    this.#holds.forgetWorker(worker);
    this.#queues.forget(worker);
  }

  #forgetJob(id: JobId): void {
    this.#rates.forgetJob(id);
    this.#meters.delete(id);
    this.#rowRates.forget(id);
    this.#grantPlanner.forgetJob(id);
    this.#throttleMonitor.forget(id);
  }
}

/** Returns how many of the newest tasks must end for the job to be within its `parallel`. */
function tasksBeyondWidth(job: JobView): number {
  let count = 0;
  let left = freeWidth(job);
  while (left < 0) {
    count++;
    left += widthOf(job.spec, job.tasks.at(-count) ?? {});
  }
  return count;
}

/** Whether the report contains successful points that are not committed yet. */
function hasSuccess(job: JobView, task: Task, { cursor, setAside = [], late = [] }: TaskReport): boolean {
  if (late.some(({ how }) => how === 'done')) return true;
  const points = openPointsOf(job);
  const count = (start: Point, end: Point) => (end > task.cursor ? points.count(Math.max(start, task.cursor), end) : 0);
  return count(task.cursor, cursor) > setAside.reduce((sum, { start, end }) => sum + count(start, end), 0);
}

/** Whether the job cannot be granted anyway, so that its throttle need not be asked. */
function isWaiting(job: JobView | undefined): boolean {
  return job === undefined || job.waitsFor !== null || job.spec.awaits !== undefined || isEndedByMaster(job);
}
