/**
 * CallScheduler: admits the calls of metered tasks, by the limits and the budget of their job.
 *
 * Workers hold no allowance that they could spend later or all at once: each call is admitted here when it is due, and a cost that
 * differs from its estimate is corrected with the next demand. Of the jobs that wait, the highest priority is first, then the one
 * that is furthest behind its share by weight. A call that must wait keeps the later ones from its limits, or cheap calls would
 * starve it. The tasks of a job take turns. A call that exceeds the budget pauses its job, once the calls under way have told
 * their cost.
 *
 * Invariants: a leader that may have been deposed admits nothing · the calls of a task are admitted in order · one entry with
 * reservations is in flight at a time · a worker is told of a call only when the log has the debt that it leaves.
 */

import { RETRY_AFTER_MS_MAX } from '../../base/retry-after.ts';
import { addUnits, NO_UNITS, type Units } from '../../base/spending.ts';
import type { Epoch, JobId, NodeId } from '../../base/types.ts';
import type { Env, Timer } from '../../protocol/interfaces/env.ts';
import type { LeaderContext } from '../../protocol/interfaces/leader-context.ts';
import type { Admission, AdmittedMessage, Demand } from '../../protocol/wire/messages.ts';
import { RESERVATIONS_PER_ENTRY_MAX } from '../../state/commands/leases.ts';
import type { StateEvent } from '../../state/model/events.ts';
import type { JobView, Task } from '../../state/model/views.ts';
import { isCorrected, JobBudget } from './job-budget.ts';
import { LIMIT_BURST_MS, type LimitMeter } from './limit-meter.ts';
import type { SharedLimits } from './shared-limits.ts';

/** At high rates, the calls of this time are admitted together. */
const WAIT_MS_MIN = 2;
/** A lowered rate climbs meanwhile, and timers have a longest delay. */
const WAIT_MS_MAX = 1_000;
/** Code need not settle a call. So long after a task was last charged, its estimates count as spent. */
export const SETTLEMENT_WAIT_MS = 60_000;

export interface CallSchedulerOptions extends LeaderContext<'table' | 'stamp' | 'propose' | 'fresh' | 'wake'> {
  readonly env: Pick<Env, 'clock' | 'timers'>;
  readonly limits: SharedLimits;
  readonly send: (to: NodeId, message: AdmittedMessage) => void;
}

/** A task that has sent a demand. */
interface Caller {
  readonly epoch: Epoch;
  readonly job: JobId;
  readonly since: number;
  sequence: number;
  refusals: number;
  admitted: number;
  settled: number;
  /** Whether its costs may differ from its estimates, as far as that has shown. */
  corrects: boolean;
  chargedAt: number;
  /** For the admitted calls. */
  charged: Units;
  /** Estimates of the calls behind them. */
  waiting: readonly Units[];
}

/** A job with waiting calls, during one plan. */
interface Contender {
  readonly job: JobView;
  /** The next one first. */
  readonly callers: Set<Caller>;
  readonly meters: readonly LimitMeter[];
  /** Made when it is needed, since it adds up all tasks. */
  budget?: JobBudget;
  /** Its next call exceeds the budget, unless those under way cost less than estimated. */
  awaitsCosts?: boolean;
}

export class CallScheduler {
  readonly #options: CallSchedulerOptions;
  /** Leases up to this epoch were granted by earlier leaders, who have charged their calls so far. */
  readonly #inheritedEpochMax: Epoch;
  readonly #callers = new Map<Epoch, Caller>();
  /** By job, those with waiting calls. */
  readonly #waiting = new Map<JobId, Set<Caller>>();
  /** Those whose workers are told at the end of the turn. */
  readonly #unnotified = new Set<Caller>();
  /** For the next entry, by lease. */
  readonly #reservations = new Map<Epoch, Units>();
  #isReserving = false;
  /** Limits whose debt may have changed, and how many entries with debts are in flight. */
  readonly #chargedLimits = new Set<string>();
  #debtsInFlight = 0;
  /** Jobs whose pause is proposed. */
  readonly #pausing = new Set<JobId>();
  #needsPlan = false;
  #timer: Timer | null = null;

  constructor(options: CallSchedulerOptions) {
    this.#options = options;
    this.#inheritedEpochMax = options.table.epochMax;
  }

  isWaiting(job: JobId): boolean {
    return this.#waiting.has(job);
  }

  /** Ignored unless the lease is live and belongs to this worker. */
  demanded(worker: NodeId, demand: Demand): void {
    const { table, env, limits } = this.#options;
    const task = table.task(demand.epoch);
    const job = task && table.job(task.job);
    if (task?.worker !== worker || job === undefined) return;
    const now = env.clock.now();
    const caller = this.#callerOf(task.job, demand, now);
    // The admission may have been lost.
    if (caller.admitted > demand.calls) this.#unnotified.add(caller);
    if (demand.sequence <= caller.sequence) return;
    const meters = limits.metersOf(task.job, now);
    const refusals = demand.refusals - caller.refusals;
    if (refusals > 0) limits.refused(task.job, refusals, Math.min(demand.retryAfterMs, RETRY_AFTER_MS_MAX), now);
    caller.sequence = demand.sequence;
    caller.refusals = demand.refusals;
    caller.settled = demand.settled ?? 0;
    caller.admitted = Math.max(caller.admitted, demand.calls);
    const unbegun = demand.waiting.slice(0, caller.admitted - demand.calls);
    const charged = unbegun.reduce((sum, cost) => addUnits(sum, cost), demand.spent);
    caller.corrects ||= isCorrected(caller.charged, charged);
    this.#charge(caller, job, meters, charged, now);
    this.#setWaiting(caller, demand.waiting.slice(unbegun.length));
    this.#needsPlan = true;
  }

  applied(event: StateEvent): void {
    if (event.kind === 'task-ended') this.#forget(event.epoch);
    const changesLimits = event.kind === 'limit-changed' || event.kind === 'clock-corrected';
    const mayAdmit = changesLimits || ('job' in event && this.#waiting.has(event.job));
    if (mayAdmit && event.kind !== 'task-progressed') this.#needsPlan = true;
  }

  /** Called at the end of a turn. */
  flush(): void {
    const hasWork = this.#needsPlan || this.#unnotified.size > 0 || this.#chargedLimits.size > 0;
    if (!hasWork || this.#debtsInFlight > 0 || !this.#options.fresh()) return;
    if (this.#needsPlan) {
      this.#needsPlan = false;
      this.#planIn(this.#plan(this.#options.env.clock.now()));
      this.#reserve();
    }
    this.#recordDebts();
    if (this.#debtsInFlight === 0 && this.#chargedLimits.size === 0) this.#notify();
  }

  close(): void {
    this.#timer?.cancel();
  }

  #callerOf(job: JobId, { epoch, spent, refusals }: Demand, now: number): Caller {
    const known = this.#callers.get(epoch);
    if (known !== undefined) return known;
    const isInherited = epoch <= this.#inheritedEpochMax;
    const caller = {
      epoch,
      job,
      since: now,
      chargedAt: now,
      sequence: -1,
      admitted: 0,
      settled: 0,
      waiting: [],
      charged: isInherited ? spent : NO_UNITS,
      refusals: isInherited ? refusals : 0,
      corrects: isInherited,
    };
    this.#callers.set(epoch, caller);
    return caller;
  }

  #setWaiting(caller: Caller, waiting: readonly Units[]): void {
    const callers = this.#waiting.get(caller.job) ?? new Set();
    caller.waiting = waiting;
    if (waiting.length > 0) callers.add(caller);
    else callers.delete(caller);
    if (callers.size > 0) this.#waiting.set(caller.job, callers);
    else this.#waiting.delete(caller.job);
  }

  #forget(epoch: Epoch): void {
    const caller = this.#callers.get(epoch);
    if (caller === undefined) return;
    this.#setWaiting(caller, []);
    this.#callers.delete(epoch);
    this.#unnotified.delete(caller);
  }

  /** Admits what is due. Returns the time until more may be; infinite if that needs an event. */
  #plan(now: number): number {
    const { table, limits } = this.#options;
    let contenders: Contender[] = [];
    let nextMs = Number.POSITIVE_INFINITY;
    for (const [id, callers] of this.#waiting) {
      const job = table.job(id);
      if (job?.state !== 'running' || this.#pausing.has(id)) continue;
      const heldMs = limits.heldMs(id, now);
      if (heldMs > 0) nextMs = Math.min(nextMs, heldMs);
      else contenders.push({ job, callers, meters: limits.metersOf(id, now) });
    }
    this.#reservations.clear();
    // Each round admits a call or drops a contender.
    while (contenders.length > 0) {
      const first = contenders.reduce((best, other) => (goesBefore(other, best) ? other : best));
      const caller = this.#nextOf(first, now);
      if (caller === null) {
        if (first.awaitsCosts) nextMs = Math.min(nextMs, LIMIT_BURST_MS);
        contenders = contenders.filter((one) => one !== first);
        continue;
      }
      const cost = caller.waiting[0] ?? NO_UNITS;
      const waitMs = Math.max(0, ...first.meters.map((meter) => meter.waitMs(cost, now)));
      if (waitMs === 0) {
        this.#admit(first, caller, cost, now);
        continue;
      }
      nextMs = Math.min(nextMs, waitMs);
      // The waiting call blocks its limits for other jobs, except those that have time to refill before it is due.
      const isKept = (meter: LimitMeter) => meter.waitMs(cost, now) + meter.refillMs(cost) + LIMIT_BURST_MS >= waitMs;
      const kept = first.meters.filter(isKept);
      contenders = contenders.filter((one) => one !== first && !one.meters.some((meter) => kept.includes(meter)));
    }
    return nextMs;
  }

  /** The first task of a job whose next call its budget allows now; null if there is none. */
  #nextOf(contender: Contender, now: number): Caller | null {
    const { job, callers } = contender;
    const { budget } = job.controls;
    for (const caller of callers) {
      if (budget === null) return caller;
      const task = this.#options.table.task(caller.epoch);
      if (task === undefined) continue;
      contender.budget ??= new JobBudget(job, budget, (epoch) => this.#callers.get(epoch)?.charged);
      const verdict = contender.budget.judge(task, { ...caller, ageMs: now - caller.since });
      if (verdict.kind === 'fits') return caller;
      if (verdict.kind === 'reserve') this.#reservations.set(caller.epoch, verdict.reserved);
      if (verdict.kind !== 'exceeds') continue;
      contender.awaitsCosts = verdict.mayFitLater && job.tasks.some((one) => this.#maySettle(one, now));
      if (!contender.awaitsCosts) this.#pause(caller, verdict.reason);
      break;
    }
    return null;
  }

  /** Whether calls of the task may still correct their estimates. One that has done points without that is not waited for. */
  #maySettle({ epoch, start, cursor }: Task, now: number): boolean {
    const caller = this.#callers.get(epoch);
    if (caller === undefined) return false;
    const isInProgress = caller.admitted > caller.settled && now - caller.chargedAt < SETTLEMENT_WAIT_MS;
    return isInProgress && (caller.corrects || cursor === start);
  }

  #admit({ job, callers, meters, budget }: Contender, caller: Caller, cost: Units, now: number): void {
    for (const meter of meters) meter.admitted(job);
    this.#charge(caller, job, meters, addUnits(caller.charged, cost), now);
    budget?.admitted(cost);
    caller.admitted++;
    // To the end of the line.
    callers.delete(caller);
    this.#setWaiting(caller, caller.waiting.slice(1));
    this.#unnotified.add(caller);
  }

  #charge(caller: Caller, job: JobView, meters: readonly LimitMeter[], charged: Units, now: number): void {
    for (const meter of meters) meter.charge(job, caller.charged, charged, now);
    for (const name of this.#options.limits.namesOf(caller.job)) this.#chargedLimits.add(name);
    caller.charged = charged;
    caller.chargedAt = now;
  }

  #recordDebts(): void {
    const { env, limits, propose, stamp, fresh } = this.#options;
    for (const name of [...this.#chargedLimits]) {
      this.#chargedLimits.delete(name);
      const owed = limits.unrecordedDebt(name, env.clock.now());
      if (owed === null) continue;
      this.#debtsInFlight++;
      propose({ kind: 'limit-debt', at: stamp(), name, owed }, ({ ok }) => {
        this.#debtsInFlight--;
        if (!ok) this.#chargedLimits.add(name);
        // Before the next plan, whose debts would delay these calls again.
        else if (this.#debtsInFlight === 0 && fresh()) this.#notify();
        this.#planAfter(ok);
      });
    }
  }

  #pause({ job, epoch }: Caller, reason: string): void {
    const { propose, stamp } = this.#options;
    this.#pausing.add(job);
    propose({ kind: 'task-paused', at: stamp(), epoch, reason }, (result) => {
      this.#pausing.delete(job);
      this.#planAfter(result.ok && result.value.kind !== 'nothing');
    });
  }

  #reserve(): void {
    if (this.#isReserving || this.#reservations.size === 0) return;
    const { propose, stamp } = this.#options;
    const reservations = Array.from(this.#reservations, ([epoch, reserved]) => ({ epoch, reserved }));
    this.#isReserving = true;
    propose(
      { kind: 'reserve', at: stamp(), reservations: reservations.slice(0, RESERVATIONS_PER_ENTRY_MAX) },
      (result) => {
        this.#isReserving = false;
        this.#planAfter(result.ok);
      },
    );
  }

  /** An entry without effect is not proposed again at once. */
  #planAfter(hadEffect: boolean): void {
    if (!hadEffect) return this.#planIn(LIMIT_BURST_MS);
    this.#needsPlan = true;
    this.#options.wake();
  }

  /** An earlier timer stays if there is no new time: a plan too many does no harm. */
  #planIn(ms: number): void {
    if (ms === Number.POSITIVE_INFINITY) return;
    this.#timer?.cancel();
    const delayMs = Math.min(WAIT_MS_MAX, Math.max(WAIT_MS_MIN, Math.ceil(ms)));
    this.#timer = this.#options.env.timers.after(delayMs, () => this.#planAfter(true));
  }

  #notify(): void {
    const { table, send } = this.#options;
    const byWorker = new Map<NodeId, AdmittedMessage & { readonly admissions: Admission[] }>();
    for (const { epoch, admitted: calls } of this.#unnotified) {
      const task = table.task(epoch);
      if (task === undefined) continue;
      const message = byWorker.get(task.worker) ?? { type: 'admitted', incarnation: task.incarnation, admissions: [] };
      message.admissions.push({ epoch, calls });
      byWorker.set(task.worker, message);
    }
    this.#unnotified.clear();
    for (const [worker, message] of byWorker) send(worker, message);
  }
}

function goesBefore(one: Contender, other: Contender): boolean {
  const order = one.job.controls.priority - other.job.controls.priority;
  return order === 0 ? leadMsOf(one) < leadMsOf(other) : order > 0;
}

function leadMsOf({ job, meters }: Contender): number {
  return Math.max(...meters.map((meter) => meter.leadMs(job)));
}
