/**
 * LeaseHolder: the leases of one worker, as a pure state machine. The worker of a node, the runner of the SDK and the
 * simulator drive it: they pass in time, messages and events, carry out `takeActions()`, and send what `report()`
 * gives.
 *
 * The hard part is fencing: the leader may grant the points of a silent worker to others after the session TTL. So all
 * tasks stop ⅔ of the TTL after the *sending* of the last request that was answered; the time of the answer proves
 * nothing.
 *
 * A lease beyond the slots waits, and starts by itself when a slot is free. So code may have run of tasks whose ends are
 * not committed, and a crash repeats those. A waiting task therefore starts only while all uncommitted points together
 * fit into the windows of the slots. A lease that shares a slot starts at once, and counts for none of this.
 *
 * Invariants: an epoch is run at most once · the executor has at most `slots` + `ahead` tasks · nothing is reported of a
 * lost lease · a task that claims begins no point whose claim is not committed · a crash repeats at most `commitEvery`
 * points per slot.
 */

import { unreachable } from '../../base/assert.ts';
import { SLOTS_MAX } from '../../base/limits.ts';
import type { ServiceReport } from '../../base/services.ts';
import type { Units } from '../../base/spending.ts';
import type { Epoch, Point } from '../../base/types.ts';
import type { RunnerAnswer } from '../../protocol/api/runner-api.ts';
import type { Executor, ExecutorEnding } from '../../protocol/interfaces/env.ts';
import type {
  Admission,
  ChangedTask,
  Demand,
  ReportResult,
  SetUpFailure,
  TaskOrder,
  TaskReport,
} from '../../protocol/wire/messages.ts';
import { forward, windowEnd } from '../../state/job/lease.ts';
import { traitsOf } from '../../state/model/job-traits.ts';
import type { JobOptions, StampedCheckpoint, StampedOutput } from '../../state/model/job-types.ts';
import type { LateOutcome } from '../../state/model/overtaken.ts';
import type { SetAside } from '../../state/model/set-aside.ts';
import { MovingWindow, type ReportTime } from './moving-window.ts';
import { PendingOutputs } from './pending-outputs.ts';

/**
 * The leader grants a worker more leases than it has slots only when they will start within a tenth of a second. One that
 * has waited for this long is given back, since other workers may be idle.
 */
export const WAITING_MS_MAX = 500;

/** Ended epochs that are remembered, because a delayed message may still list them. */
const ENDED_EPOCHS_MAX = 4 * SLOTS_MAX;

export interface LeaseHolderOptions {
  readonly slots: number;
  /** Tasks that the executor takes beyond the slots, and begins in order when it has a free one. */
  readonly ahead?: number;
  /** Tasks to start in all; those granted beyond that are released. */
  readonly tasksMax: number;
  /** How far code that was stopped from outside may have run: as far as it reported, its window, or its whole task. */
  readonly exposure: (order: Pick<LeaseOrder, 'name' | 'metadata'>) => 'reported' | 'window' | 'task';
}

/** The holder needs only these parts of the order of a task. */
export type LeaseOrder = Omit<TaskOrder, 'options'> & {
  readonly options: Pick<JobOptions, 'delivery' | 'commitEvery'>;
};

/** What the driver has its executor do, in this order. */
export type LeaseAction<Order> =
  | { readonly type: 'run'; readonly order: Order }
  | {
      readonly type: 'committed';
      readonly epoch: Epoch;
      readonly cursor: Point;
      readonly limit: Point;
      readonly reportGapMs?: number;
    }
  | { readonly type: 'checkpointed'; readonly epoch: Epoch; readonly stage: number }
  | { readonly type: 'admitted'; readonly epoch: Epoch; readonly calls: number }
  | { readonly type: 'split'; readonly epoch: Epoch; readonly atBegun?: true }
  | { readonly type: 'retime'; readonly epoch: Epoch; readonly taskTimeoutMs: number | null }
  | { readonly type: 'release'; readonly epoch: Epoch }
  | { readonly type: 'abort'; readonly epoch: Epoch }
  | { readonly type: 'deadline'; readonly at: number }
  /** This action is for the log: the deadline has passed, and these tasks are being stopped. */
  | { readonly type: 'fenced'; readonly tasks: number };

/** What the leader wants, in an answer or in a push. `stop` lists held leases that are over. */
export type LeaseInstructions<Order> = Pick<RunnerAnswer, 'stop' | 'release' | 'shrink' | 'drain'> & {
  readonly orders: readonly Order[];
  readonly changed?: readonly ChangedTask[] | undefined;
};

interface Lease<Order extends LeaseOrder> {
  readonly order: Order;
  /** 'waiting' for a slot, 'running', 'ended' and not yet acknowledged, or 'lost' and still being stopped. */
  phase: 'waiting' | 'running' | 'ended' | 'lost';
  readonly since: number;
  cursor: Point;
  begun: Point;
  committed: Point;
  /** Committed as claimed: a task that claims may begin only the points below. Otherwise the committed cursor. */
  claimed: Point;
  /** This is null if the window always has `commitEvery` points. */
  readonly window: MovingWindow | null;
  /** No point at or beyond it is begun: the end of the order, or the end that was kept when the task was split. */
  end: Point;
  ending: TaskReport['ending'];
  error: string;
  /** This is set when the task has ended. */
  nonRetryable: boolean;
  services: ServiceReport | null;
  setUp: SetUpFailure | null;
  /** The sent code is not set up yet, which may take minutes. The task claims no points, since a lost worker would leave them uncertain. */
  isSettingUp: boolean;
  skipped: number;
  workedUs: number | null;
  /** The newest one of its code. */
  demand: Demand | null;
  /** Calls that may have begun. */
  admitted: number;
  /** The spending is null after an end at which it is not known. */
  spent: Units | null;
  readonly pending: PendingOutputs;
  isReleasing: boolean;
  /** The job was changed, and the task has given up the points that it had not begun. */
  isFinishing: boolean;
  /** The task has a checkpoint, which covers its whole range, so it cannot be split. */
  isWhole: boolean;
  /** The leader refused its outputs: the task must end, and that is the only thing left to report. */
  isRefused: boolean;
  /** Stopped at the deadline, even if the session was renewed afterwards. */
  isFenced: boolean;
}

export class LeaseHolder<Order extends LeaseOrder = TaskOrder> {
  readonly #options: LeaseHolderOptions;
  readonly #leases = new Map<Epoch, Lease<Order>>();
  readonly #endedEpochs = new Set<Epoch>();
  /** Leases with something new to report, or to repeat. */
  readonly #due = new Set<Epoch>();
  /** Metered leases whose demand is to be sent. */
  readonly #demanding = new Set<Epoch>();
  #actions: LeaseAction<Order>[] = [];
  #tasksLeft: number;
  /** The TTL is null without a session. */
  #ttlMs: number | null = null;
  /** Tasks may run until this time. */
  #deadline = Number.NEGATIVE_INFINITY;
  #isFenced = false;
  /** The leader has drained this worker, which lasts across sessions. */
  #isDrained = false;
  /** The worker has decided to leave, which is permanent. */
  #isLeaving = false;

  constructor(options: LeaseHolderOptions) {
    this.#options = options;
    this.#tasksLeft = options.tasksMax;
  }

  get size(): number {
    return this.#leases.size;
  }

  /** All leases, lost ones that are still being stopped included. */
  get all(): readonly Epoch[] {
    return [...this.#leases.keys()];
  }

  /** The leases to name in a keep-alive. */
  get live(): readonly Epoch[] {
    return this.all.filter((epoch) => this.#leases.get(epoch)?.phase !== 'lost');
  }

  /** The leases for which `report()` may have something. */
  get due(): readonly Epoch[] {
    return [...this.#due];
  }

  /** The committed cursor of a task. */
  committed(epoch: Epoch): Point | undefined {
    return this.#leases.get(epoch)?.committed;
  }

  orderOf(epoch: Epoch): Order | undefined {
    return this.#leases.get(epoch)?.order;
  }

  /** Further tasks that it would start now. */
  get vacancies(): number {
    return this.isDraining ? 0 : Math.max(0, Math.min(this.#options.slots - this.#leases.size, this.#tasksLeft));
  }

  /** Each keep-alive reports this. */
  get isDraining(): boolean {
    return this.#isDrained || this.#isLeaving;
  }

  /** Whether it will start no further task, ever. */
  get isFinishing(): boolean {
    return this.#tasksLeft === 0;
  }

  takeActions(): readonly LeaseAction<Order>[] {
    const actions = this.#actions;
    this.#actions = [];
    return actions;
  }

  // ---- session ----------------------------------------------------------------------------------------------------

  open(ttlMs: number, joinSentAt: number, now: number): void {
    this.#ttlMs = ttlMs;
    this.prove(joinSentAt, now);
  }

  /** The session is over, and every lease with it. */
  close(): void {
    this.#ttlMs = null;
    this.#deadline = Number.NEGATIVE_INFINITY;
    for (const epoch of this.all) this.lose(epoch);
  }

  /** A request sent at `sentAt` was answered: tasks may run until ⅔ of the TTL after that. The answer may grant a longer TTL. */
  prove(sentAt: number, now: number, extendedTtlMs?: number): void {
    if (this.#ttlMs === null) return;
    const deadline = sentAt + (2 * (extendedTtlMs ?? this.#ttlMs)) / 3;
    if (deadline <= this.#deadline) return;
    this.#deadline = deadline;
    this.#actions.push({ type: 'deadline', at: this.#deadline });
    // An answer that is read late may prove no more than that the time is over.
    if (now < this.#deadline) this.#isFenced = false;
    else this.fence(now);
  }

  /** Stops all tasks once the deadline has passed. Their progress is released with them, in case the session lives. */
  fence(now: number): void {
    if (this.#isFenced || this.#ttlMs === null || now < this.#deadline) return;
    this.#isFenced = true;
    this.#actions.push({ type: 'fenced', tasks: this.#leases.size });
    for (const [epoch, lease] of this.#leases) {
      if (lease.phase === 'running') lease.isFenced = true;
      this.#stop(epoch, lease);
    }
  }

  /** Starts no further task, and works those it has to their end. */
  finish(): void {
    this.#tasksLeft = 0;
  }

  /** Starts no further task, and releases those it has. */
  leave(): void {
    this.#isLeaving = true;
    for (const epoch of this.all) this.release(epoch);
  }

  // ---- from the leader --------------------------------------------------------------------------------------------

  /** @param saidDraining whether the answered request said that the worker drains: only then can the answer end that */
  follow(instructions: LeaseInstructions<Order>, saidDraining: boolean, now: number): void {
    const { stop, orders, release, shrink, drain, changed = [] } = instructions;
    for (const epoch of stop) this.lose(epoch);
    if (drain || saidDraining) this.#isDrained = drain;
    for (const order of orders) this.#take(order, now);
    const finishing = new Set<Epoch>();
    for (const { epoch, taskTimeoutMs, mayFinishCalls } of changed) {
      const lease = this.#leases.get(epoch);
      if (lease?.phase !== 'running') continue;
      this.#actions.push({ type: 'retime', epoch, taskTimeoutMs });
      if (!mayFinishCalls || lease.isWhole) continue;
      finishing.add(epoch);
      if (!lease.isFinishing) this.#actions.push({ type: 'split', epoch, atBegun: true });
      lease.isFinishing = true;
    }
    for (const epoch of drain ? this.all : release.filter((one) => !finishing.has(one))) this.release(epoch);
    for (const epoch of shrink) {
      const lease = this.#leases.get(epoch);
      const isSplittable = lease?.phase === 'running' && !lease.isReleasing && !lease.isWhole;
      if (isSplittable) this.#actions.push({ type: 'split', epoch });
      else if (lease?.phase === 'waiting') this.release(epoch);
    }
    this.#fill(now);
  }

  /** Gives back what has waited for too long. */
  tick(now: number): void {
    if (this.#leases.size <= this.#options.slots) return;
    let slotsLeft = this.#options.slots;
    for (const [epoch, { phase, since, order }] of this.#leases) {
      if (phase === 'ended' || order.sharesSlot) continue;
      // The executor begins tasks in order, so the first ones have the slots, and lost ones until their code has stopped.
      const isWaiting = phase === 'waiting' || --slotsLeft < 0;
      if (isWaiting && now - since >= WAITING_MS_MAX) this.release(epoch);
    }
  }

  /** The task stops at its next point, and the rest of its range goes back. */
  release(epoch: Epoch): void {
    const lease = this.#leases.get(epoch);
    if (lease === undefined || lease.isReleasing) return;
    lease.isReleasing = true;
    if (lease.phase === 'waiting') this.#finish(epoch, lease, 'release');
    else if (lease.phase === 'running') this.#actions.push({ type: 'release', epoch });
  }

  /** The lease is over: whatever its code still does has no effect. */
  lose(epoch: Epoch): void {
    const lease = this.#leases.get(epoch);
    if (lease === undefined || lease.phase === 'lost') return;
    if (lease.phase !== 'running') return this.#forget(epoch);
    lease.phase = 'lost';
    this.#actions.push({ type: 'abort', epoch });
  }

  /** The outputs of a task cannot be stored. The leader ends the lease once the end of its code is reported. */
  refuse(epoch: Epoch): void {
    const lease = this.#leases.get(epoch);
    if (lease === undefined) return;
    lease.isRefused = true;
    this.#due.add(epoch);
    this.#stop(epoch, lease);
  }

  /** The answer to a report. What the log could not take is due again at the next `repeat()`, not at once. */
  reported(result: ReportResult, now: number, sequence = 0): void {
    const { epoch, state } = result;
    const lease = this.#leases.get(epoch);
    if (lease === undefined) return;
    if (state === 'ended') this.#forget(epoch);
    else if (state === 'stale') this.lose(epoch);
    else if (state === 'refused') this.refuse(epoch);
    else this.#committed(lease, result, sequence, now);
    this.#fill(now);
  }

  admitted({ epoch, calls }: Admission): void {
    const lease = this.#leases.get(epoch);
    if (lease?.phase !== 'running' || calls <= lease.admitted) return;
    lease.admitted = calls;
    this.#actions.push({ type: 'admitted', epoch, calls });
  }

  // ---- from the executor ------------------------------------------------------------------------------------------

  ready(epoch: Epoch): void {
    const lease = this.#leases.get(epoch);
    if (lease?.phase !== 'running') return;
    lease.isSettingUp = false;
    this.#due.add(epoch);
  }

  progress(epoch: Epoch, cursor: Point, begun: Point, outputs: readonly StampedOutput[], piece?: number): void {
    const lease = this.#leases.get(epoch);
    if (lease?.phase !== 'running') return;
    if (lease.window !== null && piece !== undefined) lease.window.piece = piece;
    this.#advance(lease, cursor, begun, outputs);
  }

  setAside(epoch: Epoch, range: SetAside): void {
    const lease = this.#leases.get(epoch);
    if (lease?.phase === 'running') lease.pending.setAside(range);
  }

  settleLate(epoch: Epoch, outcome: LateOutcome): void {
    const lease = this.#leases.get(epoch);
    if (lease?.phase !== 'running') return;
    lease.pending.settleLate(outcome);
    this.#due.add(epoch);
  }

  demanded(demand: Demand): void {
    const lease = this.#leases.get(demand.epoch);
    if (lease?.phase !== 'running') return;
    lease.demand = demand;
    lease.spent = demand.spent;
    if (lease.order.metered === true) this.#demanding.add(demand.epoch);
  }

  /** Returns false when the task was split: the checkpoint is of points that others have by now. */
  checkpoint(epoch: Epoch, checkpoint: StampedCheckpoint): boolean {
    const lease = this.#leases.get(epoch);
    if (lease?.phase !== 'running') return true;
    if (lease.end < lease.order.end) return false;
    lease.isWhole = true;
    lease.pending.reached(checkpoint);
    this.#due.add(epoch);
    return true;
  }

  /**
   * The answer to 'split': no point from `end` on will be begun. Gives the end to offer; null when the lease is over.
   */
  kept(epoch: Epoch, end: Point): Point | null {
    const lease = this.#leases.get(epoch);
    if (lease === undefined || lease.phase === 'lost') return null;
    lease.end = Math.max(lease.cursor, Math.min(lease.end, end));
    return lease.end;
  }

  /** No code of the task runs any more. */
  ended(ended: ExecutorEnding, now: number): void {
    const { epoch, cursor, begun, outputs, ending, error, skipped = 0, workedUs = null, nonRetryable = false } = ended;
    const lease = this.#leases.get(epoch);
    if (lease === undefined) return;
    // The executor enforces the deadline too, and may have noticed it first.
    this.fence(now);
    if (lease.phase === 'lost') this.#forget(epoch);
    else if (lease.phase === 'running') {
      this.#advance(lease, cursor, begun, outputs);
      lease.skipped = skipped;
      lease.workedUs = workedUs;
      lease.spent = ended.spent ?? null;
      lease.nonRetryable = nonRetryable;
      // A host that died may count points that it gave up in a split.
      if (this.#options.exposure(lease.order) === 'reported') lease.begun = Math.min(lease.begun, lease.end);
      // Code that was stopped from outside did not fail.
      const wasStopped = (lease.isFenced || lease.isRefused) && ending !== 'complete' && ended.setUp === undefined;
      lease.setUp = ended.setUp ?? null;
      if (wasStopped) lease.begun = Math.max(lease.begun, this.#exposedEnd(lease));
      lease.services = wasStopped ? null : (ended.services ?? null);
      this.#finish(epoch, lease, wasStopped ? 'release' : ending, wasStopped ? '' : error);
    }
    this.#fill(now);
  }

  // ---- reports ----------------------------------------------------------------------------------------------------

  /** What was reported and is not committed is reported again. */
  repeat(): void {
    for (const [epoch, { order, phase }] of this.#leases) {
      this.#due.add(epoch);
      if (order.metered === true && phase === 'running') this.#demanding.add(epoch);
    }
  }

  /** Returns the demands that are new or must be repeated. They are sent before the reports, which may end their tasks. */
  takeDemands(): readonly Demand[] {
    const demands = [...this.#demanding].flatMap((epoch) => {
      const { demand = null, phase } = this.#leases.get(epoch) ?? {};
      if (demand === null || phase === 'lost') return [];
      return phase === 'running' ? demand : { ...demand, waiting: [] };
    });
    this.#demanding.clear();
    return demands;
  }

  /**
   * Whether the next report can wait for the ends of more tasks: it would have only such ends, all slots have work, and
   * the tasks that have ended take less than half of the windows, so no other one will have to wait for the answer.
   */
  get canGather(): boolean {
    for (const epoch of this.#due) {
      const lease = this.#leases.get(epoch);
      if (lease?.ending !== 'complete' || !lease.pending.isEmpty) return false;
    }
    let running = 0;
    let windows = 0;
    for (const lease of this.#leases.values()) {
      if (lease.order.sharesSlot) return false;
      if (lease.phase === 'running') running++;
      else if (lease.phase === 'ended') windows += windowShareOf(lease);
    }
    const { slots } = this.#options;
    return running >= slots && windows < slots / 2;
  }

  /**
   * What is new of a task, or null. Outputs beyond `outputsMax`, as `sizeOf` counts them, wait for the next report, and hold back the cursor and
   * the end of their task until then. An answer to a report before `sequence` does not commit its checkpoint.
   *
   * @param time is needed only for orders with a moving window
   */
  report(epoch: Epoch, sequence = 0, outputsMax = Infinity, time?: ReportTime): TaskReport | null {
    this.#due.delete(epoch);
    const lease = this.#leases.get(epoch);
    if (lease === undefined || lease.phase === 'lost' || (lease.isRefused && lease.ending === null)) return null;
    const { begun, pending, skipped, workedUs, spent } = lease;
    const { checkpoint } = pending;
    const { cursor, outputs, setAside, late, isCut } = pending.portion(lease.cursor, outputsMax);
    if (isCut) this.#due.add(epoch);
    const end = isCut ? null : lease.ending;
    const ending = lease.isRefused ? 'release' : end;
    // A release with an error would say that a service is not available.
    const error = lease.isRefused ? '' : lease.error;
    const claimed = this.#wantedClaim(lease, cursor, time);
    const isNews = ending !== null || cursor > lease.committed || claimed > lease.claimed || checkpoint !== null;
    if (!isNews && late.length === 0) return null;
    if (checkpoint !== null) pending.sent(sequence);
    return {
      epoch,
      cursor,
      begun,
      claimed,
      ending,
      error,
      outputs,
      checkpoint,
      ...(setAside.length > 0 && { setAside }),
      ...(late.length > 0 && { late }),
      ...(skipped > 0 && { skipped }),
      ...(workedUs !== null && { workedUs }),
      ...(spent !== null && { spent }),
      ...(ending === 'fail' && lease.nonRetryable && { nonRetryable: true }),
      ...(ending !== null && !lease.isRefused && lease.services !== null && { services: lease.services }),
      ...(ending !== null && !lease.isRefused && lease.setUp !== null && { setUp: lease.setUp }),
    };
  }

  // ---- inside -----------------------------------------------------------------------------------------------------

  #take(order: Order, now: number): void {
    const { epoch, cursor, claimed, end } = order;
    if (this.#leases.has(epoch) || this.#endedEpochs.has(epoch)) return;
    this.#leases.set(epoch, {
      order,
      phase: 'waiting',
      since: now,
      cursor,
      begun: cursor,
      committed: cursor,
      claimed,
      window: movingWindowOf(order, now),
      end,
      ending: null,
      error: '',
      nonRetryable: false,
      services: null,
      setUp: null,
      isSettingUp: order.code !== undefined,
      skipped: 0,
      workedUs: null,
      demand: null,
      admitted: 0,
      spent: null,
      pending: new PendingOutputs(),
      isReleasing: false,
      isFinishing: false,
      isWhole: order.checkpoint !== null,
      isRefused: false,
      isFenced: false,
    });
    if (this.isDraining || this.#tasksLeft === 0) this.release(epoch);
    else this.#tasksLeft--;
  }

  /** Starts waiting tasks while there are free slots. A lost task occupies its slot until its code has stopped. */
  #fill(now: number): void {
    this.fence(now);
    if (this.#isFenced || this.#ttlMs === null) return;
    let running = 0;
    let begun = 0;
    let windows = 0;
    for (const [epoch, lease] of this.#leases) {
      if (lease.order.sharesSlot && lease.phase === 'waiting') this.#start(epoch, lease);
      if (lease.order.sharesSlot || lease.phase === 'waiting') continue;
      if (lease.phase !== 'ended') running++;
      begun++;
      windows += windowShareOf(lease);
    }
    const { slots, ahead = 0 } = this.#options;
    for (const [epoch, lease] of this.#leases) {
      if (running >= slots + ahead) return;
      if (lease.phase !== 'waiting') continue;
      // A claim ahead of its task would make points uncertain that never ran.
      if (running >= slots && lease.order.options.delivery === 'at-most-once') return;
      windows += windowShareOf(lease);
      if (begun >= slots && windows > slots) return;
      running++;
      begun++;
      this.#start(epoch, lease);
    }
  }

  #start(epoch: Epoch, lease: Lease<Order>): void {
    lease.phase = 'running';
    const { order, window } = lease;
    this.#actions.push({ type: 'run', order: window === null ? order : { ...order, reportGapMs: window.reportGapMs } });
    // The task begins nothing before its first claim is committed.
    if (lease.order.options.delivery === 'at-most-once') this.#due.add(epoch);
  }

  /** Stops a task whose end still counts. */
  #stop(epoch: Epoch, lease: Lease<Order>): void {
    if (lease.phase === 'waiting') this.#finish(epoch, lease, 'release');
    else if (lease.phase === 'running') this.#actions.push({ type: 'abort', epoch });
  }

  #finish(epoch: Epoch, lease: Lease<Order>, ending: ExecutorEnding['ending'], error = ''): void {
    lease.phase = 'ended';
    lease.ending = ending;
    lease.error = error;
    this.#due.add(epoch);
  }

  #forget(epoch: Epoch): void {
    this.#leases.delete(epoch);
    this.#due.delete(epoch);
    this.#demanding.delete(epoch);
    this.#endedEpochs.add(epoch);
    const [oldest] = this.#endedEpochs;
    if (this.#endedEpochs.size > ENDED_EPOCHS_MAX && oldest !== undefined) this.#endedEpochs.delete(oldest);
  }

  #advance(lease: Lease<Order>, cursor: Point, begun: Point, outputs: readonly StampedOutput[]): void {
    lease.pending.add(outputs);
    if (lease.window !== null && outputs.length > 0) lease.window.hasOutputs = true;
    lease.cursor = Math.max(lease.cursor, cursor);
    lease.begun = Math.max(lease.begun, begun, lease.cursor);
    this.#due.add(lease.order.epoch);
  }

  #committed(lease: Lease<Order>, result: ReportResult, sequence: number, now: number): void {
    const { epoch, cursor, claimed, end, checkpoint, overtaken } = result;
    const { overtakenPoints } = lease.pending;
    lease.end = Math.min(lease.end, end);
    lease.pending.committed(cursor, overtaken);
    if (lease.window !== null && result.reportGapMs !== undefined) lease.window.gapMsMin = result.reportGapMs;
    // A claim that a split has cut is answered too.
    lease.window?.answered(claimed < end ? claimed : Number.POSITIVE_INFINITY, now);
    // A late outcome makes room in the window, which a task that claims has to ask for.
    const hasRoom = lease.pending.overtakenPoints < overtakenPoints;
    if (hasRoom) this.#due.add(epoch);
    const isRunning = lease.phase === 'running';
    if (lease.pending.checkpointed(checkpoint, sequence) && checkpoint !== null && isRunning) {
      this.#actions.push({ type: 'checkpointed', epoch, stage: checkpoint });
    }
    if (cursor <= lease.committed && claimed <= lease.claimed && !hasRoom) return;
    lease.committed = Math.max(lease.committed, cursor);
    lease.claimed = Math.max(lease.claimed, claimed);
    if (isRunning) {
      const gap = lease.window && { reportGapMs: lease.window.reportGapMs };
      this.#actions.push({ type: 'committed', epoch, cursor: lease.committed, limit: windowEndOf(lease), ...gap });
    }
  }

  /** First point that code which was stopped from outside cannot have begun. */
  #exposedEnd(lease: Lease<Order>): Point {
    const { options } = lease.order;
    const exposure = this.#options.exposure(lease.order);
    if (exposure === 'reported') return lease.begun;
    const { committed: cursor, claimed, end } = lease;
    // Overtaken points are left out, since the code may have got its limit before they were overtaken.
    return exposure === 'window' || options.delivery === 'at-most-once'
      ? windowEnd({ ...lease.order, cursor, claimed, end }, options)
      : end;
  }

  /** A task claims what its moving window needs, or else `commitEvery` points. One that begins all its points at once claims them all. */
  #wantedClaim(lease: Lease<Order>, cursor: Point, time: ReportTime | undefined): Point {
    const { order, phase, begun, claimed, end, window, isSettingUp, isReleasing, isFenced } = lease;
    const held = Math.max(cursor, order.isClaiming ? Math.min(claimed, end) : claimed);
    const claims = order.isClaiming === true || order.options.delivery === 'at-most-once';
    if (!claims || phase !== 'running' || isSettingUp || isReleasing || isFenced) return held;
    const highest = this.#options.exposure(order) === 'task' ? end : forward(cursor, roomOf(lease), end);
    if (window === null || time === undefined) return Math.max(held, highest);
    const wanted = Math.max(held, Math.min(highest, window.needs(cursor, begun, time)));
    if (cursor === lease.committed && !window.isLow(held, begun, wanted)) return held;
    if (wanted > claimed) window.asked(wanted, time.now);
    return wanted;
  }
}

function movingWindowOf(order: LeaseOrder, now: number): MovingWindow | null {
  if (order.reportGapMs === undefined) return null;
  const { callPoints, ownWidth } = traitsOf(order);
  const start = { at: now, begun: order.cursor };
  return new MovingWindow({
    width: order.width ?? ownWidth,
    callPoints: callPoints ?? 1,
    gapMsMin: order.reportGapMs,
    start,
    firstClaim: order.claimed - order.cursor,
  });
}

/** Uncommitted points that have run or may run, as a part of `commitEvery`. */
function windowShareOf({ order, phase, begun, committed, end, pending }: Lease<LeaseOrder>): number {
  const { commitEvery } = order.options;
  return Math.min(commitEvery, (phase === 'ended' ? begun : end) - committed + pending.overtakenPoints) / commitEvery;
}

/** First point that may not be begun yet. */
function windowEndOf(lease: Lease<LeaseOrder>): Point {
  const { order, committed, claimed, end } = lease;
  // The answer to an earlier report may have a claim beyond the end that the task has kept since.
  if (order.isClaiming) return Math.min(claimed, end);
  return windowEnd(
    { cursor: committed, claimed, end },
    { delivery: order.options.delivery, commitEvery: roomOf(lease) },
  );
}

/** The part of `commitEvery` that overtaken points leave. */
function roomOf({ order, pending }: Lease<LeaseOrder>): number {
  return Math.max(0, order.options.commitEvery - pending.overtakenPoints);
}

/** The part of an executor that leases need. */
export interface LeaseExecutor<Order>
  extends Pick<
    Executor,
    'committed' | 'admitted' | 'checkpointed' | 'keep' | 'retime' | 'release' | 'abort' | 'deadline'
  > {
  run(order: Order): void;
}

/** Has an executor carry out an action. @param kept gets the end that a split task keeps */
export function perform<Order>(
  action: LeaseAction<Order>,
  executor: LeaseExecutor<Order>,
  kept: (epoch: Epoch, end: Point) => void,
): void {
  switch (action.type) {
    case 'run':
      return executor.run(action.order);
    case 'committed':
      return executor.committed(action.epoch, action.cursor, action.limit, action.reportGapMs);
    case 'checkpointed':
      return executor.checkpointed(action.epoch, action.stage);
    case 'admitted':
      return executor.admitted?.(action.epoch, action.calls);
    case 'split':
      return executor.keep(action.epoch, (end) => kept(action.epoch, end), action.atBegun);
    case 'retime':
      return executor.retime?.(action.epoch, action.taskTimeoutMs);
    case 'release':
      return executor.release(action.epoch);
    case 'abort':
      return executor.abort(action.epoch);
    case 'deadline':
      return executor.deadline(action.at);
    case 'fenced':
      return;
    default:
      unreachable(action);
  }
}
