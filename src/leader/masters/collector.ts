/**
 * Collector: feeds each job's outputs to its Master, which reduces ("folds") them into a result. It runs on the leader
 * only.
 *
 * It takes over a job with an entry, gives one order at a time to its Master, and proposes the result. Entries carry
 * the epoch of that first entry, and the state machine rejects older ones, so a deposed leader has no effect. Errors of
 * the Master itself pause the job; errors of its host or the node are retried.
 *
 * The instance that collects stays alive between orders, so `collect` gets each row once while nothing fails. It is
 * released when the job stops for an error, since the repair may need a fresh job host.
 */

import { must } from '../../base/assert.ts';
import { SINCE } from '../../base/protocol.ts';
import type { JobId, LogIndex, Range } from '../../base/types.ts';
import type {
  CollectFailure,
  CollectOrder,
  CollectResult,
  Executor,
  RecollectResult,
} from '../../protocol/interfaces/env.ts';
import { type LeaderContext, proposalError } from '../../protocol/interfaces/leader-context.ts';
import type { Command } from '../../state/commands/table.ts';
import { CROWDED_OUTPUTS_MIN } from '../../state/job/output-merge-plan.ts';
import { hasMasterFinished } from '../../state/job/skipped-rows.ts';
import { isEndedByMaster, refusalOfEnd } from '../../state/model/early-end.ts';
import type { StateEvent } from '../../state/model/events.ts';
import { collectOrderOf } from '../../state/model/job-type.ts';
import type { Outcome } from '../../state/model/outcomes.ts';
import { hasPausedItself, isPausedFor } from '../../state/model/reasons.ts';
import type { JobView, StateView } from '../../state/model/views.ts';
import { CallSlots } from './call-slots.ts';
import {
  backlogOf,
  CollectionPlanner,
  type CollectionStep,
  FOLD_BACKLOG_MAX,
  HELD_BACK_MAX,
  mayCollect,
} from './collection-planner.ts';
import { BusyTimer, type MasterLoad } from './master-load.ts';
import { masterJob, masterTypeOf, noMaster } from './master-type.ts';

/** The limit on concurrent folds, across all jobs. Slow ones count only for their job type (call-slots.ts). */
export const FOLDS_AT_ONCE_MAX = 4;

interface Watch {
  readonly job: JobId;
  /** The planner is null if the job's Master is not installed on this leader. */
  readonly planner: CollectionPlanner | null;
  /** The fold or proposal in progress. Its identity is used to ignore late results. `cancel` is null for a proposal. */
  busy: { readonly cancel: (() => void) | null; readonly isCollecting?: boolean } | null;
  nextStepAt: number;
  readonly timer: BusyTimer;
  /** Releases the instance of the Master; null if it is not retained. */
  release: (() => void) | null;
}

export interface CollectorOptions extends LeaderContext<'clock' | 'prng' | 'log' | 'stamp' | 'propose' | 'wake'> {
  readonly table: Pick<StateView, 'job' | 'protocol'>;
  readonly executor: Pick<Executor, 'types' | 'takesCode' | 'fold' | 'recollect' | 'retainMaster'>;
  /**
   * Called after each step that saves no state, because the backlog shrinks without a log entry that would wake the
   * dispatcher.
   */
  readonly stepEnded: (job: JobId) => void;
}

export class Collector {
  readonly #options: CollectorOptions;
  /** The jobs whose Master collects outputs, until they have ended for good and the Master has been told. */
  readonly #watches = new Map<JobId, Watch>();
  /** The jobs that wait for nothing but their Master, whose next step therefore does not wait for a tick. */
  readonly #urgent = new Set<JobId>();
  readonly #slots = new CallSlots(FOLDS_AT_ONCE_MAX);

  constructor(options: CollectorOptions) {
    this.#options = options;
  }

  /** Starts, updates or ends the collection for a job. */
  follow(job: JobView): void {
    const { spec, state } = job;
    if (!spec.collects) return;
    const watch = this.#watches.get(spec.id);
    if (state !== 'pending' && !mayCollect(job)) {
      if (watch !== undefined) this.#suspend(watch, job);
      return;
    }
    if (watch !== undefined) return this.changed(spec.id);
    const planner = this.#newPlanner(job);
    this.#watches.set(spec.id, {
      job: spec.id,
      planner,
      busy: null,
      nextStepAt: 0,
      timer: new BusyTimer(),
      release: null,
    });
  }

  /**
   * Gives the Master of a finished job all rows that it can collect, for `onComplete`. Returns a function that cancels.
   */
  recollect(job: JobView, done: (result: RecollectResult) => void): () => void {
    const { spec, state, run, master } = job;
    const watch = this.#watches.get(spec.id);
    const planner = must(watch?.planner ?? this.#newPlanner(job), 'the leader has a Master that collects');
    const order = { ...this.#orderFor(job), ...planner.remainder(job), epoch: master?.epoch ?? 0 };
    const cancel = this.#options.executor.recollect({ ...order, run, finishes: hasMasterFinished(job) }, done);
    if (state !== 'failed') this.forget(spec.id);
    else if (watch !== undefined) release(watch);
    return cancel;
  }

  /** Has the job examined again: at the end of this turn if none of its tasks runs, and otherwise in the next tick. */
  changed(job: JobId): void {
    const watch = this.#watches.get(job);
    if (watch === undefined) return;
    watch.nextStepAt = 0;
    if (this.#options.table.job(job)?.taskCount === 0) this.#urgent.add(job);
  }

  outputsAdded({ job: id, from, count }: Extract<StateEvent, { kind: 'outputs-added' }>): void {
    const planner = this.#watches.get(id)?.planner ?? null;
    planner?.added(must(this.#options.table.job(id), 'a job that adds outputs exists'), from, count);
    this.changed(id);
  }

  forget(job: JobId): void {
    const watch = this.#watches.get(job);
    if (watch === undefined) return;
    this.#cancel(watch);
    release(watch);
    this.#watches.delete(job);
  }

  /** Returns why the Master of a job prevents progress; null if it does not. */
  blockedReason(id: JobId): string | null {
    const watch = this.#watches.get(id);
    const job = this.#options.table.job(id);
    if (watch === undefined || job === undefined) return null;
    if (watch.planner === null) return noMaster(job.spec, 'that collects');
    return watch.planner.lastError ?? watch.planner.backlog(job, () => this.#heldBackMax());
  }

  awaitedFailure(id: JobId): string | null {
    const job = this.#options.table.job(id);
    return (job && this.#watches.get(id)?.planner?.awaitedFailure(job)) ?? null;
  }

  /** Whether the Master of a job has so many outputs to fold that no new points are granted. */
  isBehind(job: JobView): boolean {
    const planner = this.#watches.get(job.spec.id)?.planner ?? null;
    return (planner === null ? backlogOf(job, null) : planner.backlog(job, () => this.#heldBackMax())) !== null;
  }

  /** Many jobs with outputs that are held back would together reach the limit at which all of them pause. */
  #heldBackMax(): number {
    let count = 0;
    for (const job of this.#watches.keys()) count += this.#options.table.job(job)?.outputCount ?? 0;
    return count < CROWDED_OUTPUTS_MIN ? HELD_BACK_MAX : FOLD_BACKLOG_MAX;
  }

  /** Returns the job's uncollected outputs as a fraction of the number at which its grants stop. */
  backlogShare(job: JobView): number {
    if (!job.spec.collects) return 0;
    return this.#watches.get(job.spec.id)?.planner?.backlogShare(job) ?? job.outputCount / FOLD_BACKLOG_MAX;
  }

  /** Returns null if the job has no Master that collects, or if its last step has failed. */
  load(job: JobView): MasterLoad | null {
    const watch = this.#watches.get(job.spec.id);
    if (watch?.planner?.lastError !== null) return null;
    return { busyMs: watch.timer.busyMs(this.#options.clock.now()), outputs: watch.planner.readyCount(job) };
  }

  uncollected(job: JobView): readonly Range[] {
    const ofPlanner = this.#watches.get(job.spec.id)?.planner?.uncollected(job);
    if (!job.spec.collects || job.master?.keepsOutputs === true) return ofPlanner ?? [];
    if (job.finishedAt !== null) return [];
    // Only the planner knows whether the Master is ordered. Another one may fold any output at any time.
    return ofPlanner ?? job.outputs;
  }

  /** Returns all outputs that the job's Master has yet to collect; null if this leader does not run that Master. */
  waitingOutputs(job: JobView): JobView['outputs'] | null {
    const planner = this.#watches.get(job.spec.id)?.planner ?? null;
    // The next instance of a stateless Master begins with the first output.
    const isStarting = job.master?.keepsOutputs === true && planner?.keptRows === undefined;
    return planner && (isStarting ? job.outputs : planner.waiting(job));
  }

  tick(): void {
    const now = this.#options.clock.now();
    for (const watch of this.#watches.values()) this.#stepIfDue(watch, now);
  }

  /** The leader calls this at the end of a turn. */
  flush(): void {
    for (const job of this.#urgent) {
      this.#urgent.delete(job);
      const watch = this.#watches.get(job);
      if (watch !== undefined) this.#stepIfDue(watch, this.#options.clock.now());
    }
  }

  #stepIfDue(watch: Watch, now: number): void {
    if (watch.busy === null && watch.planner !== null && now >= watch.nextStepAt)
      this.#nextStep(watch, watch.planner, now);
  }

  close(): void {
    for (const job of this.#watches.keys()) this.forget(job);
  }

  #newPlanner({ spec }: JobView): CollectionPlanner | null {
    const type = masterTypeOf(spec, this.#options.executor);
    const ordering = type && collectOrderOf(type, spec);
    return ordering ? new CollectionPlanner(ordering, this.#options.prng) : null;
  }

  /**
   * A paused or failed job keeps its watch, so that it continues with the same Master when it is resumed or retried.
   */
  #suspend(watch: Watch, job: JobView): void {
    watch.timer.reset();
    // A pause lets `collect` finish its order, because a cancelled order discards the instance.
    if (job.state !== 'paused' || watch.busy?.isCollecting !== true) this.#cancel(watch);
    if (hasPausedItself(job) && !isPausedFor(job, 'trial', 'budget')) release(watch);
    const isOver = job.state === 'done' || job.state === 'cancelled';
    if (isOver && (!job.spec.overseen || watch.planner === null)) this.forget(watch.job);
  }

  #nextStep(watch: Watch, planner: CollectionPlanner, now: number): void {
    const job = this.#options.table.job(watch.job);
    if (job === undefined) return;
    const move = planner.next(job, now);
    switch (move.kind) {
      case 'wait':
        watch.nextStepAt = move.until;
        return Number.isFinite(move.until) ? watch.timer.paused(now) : watch.timer.reset();
      case 'take':
        return this.#take(watch, planner, job);
      case 'order':
        if (!this.#slots.hasRoomFor(job.spec, now)) return;
        // Move the job to the end of the map, so that jobs are served round robin when the limit is reached.
        this.#watches.delete(watch.job);
        this.#watches.set(watch.job, watch);
        return this.#startOrder(watch, planner, job, move);
    }
  }

  #take(watch: Watch, planner: CollectionPlanner, { spec }: JobView): void {
    const { stamp, executor } = this.#options;
    const keeps = masterTypeOf(spec, executor)?.isStateless === true && ({ keepsOutputs: true } as const);
    this.#propose(watch, planner, { kind: 'take-master', at: stamp(), job: watch.job, ...keeps }, (outcome) => {
      if (outcome.kind === 'taken') planner.taken(outcome.epoch);
    });
  }

  #startOrder(
    watch: Watch,
    planner: CollectionPlanner,
    job: JobView,
    { kind: _, ...step }: Extract<CollectionStep, { kind: 'order' }>,
  ): void {
    const { executor, clock } = this.#options;
    const order = { ...this.#orderFor(job), ...step };
    // A job over a stream may wait for rows for days, so its Master is retained only until it has saved its state.
    if (!job.isOpenEnded || order.defersSave) watch.release ??= executor.retainMaster(watch.job);
    else release(watch);
    const orderedAt = clock.now();
    watch.timer.ordered(orderedAt);
    const end = this.#slots.take(job.spec, orderedAt);
    const cancelOrder = executor.fold(order, (ending) => {
      end();
      if (watch.busy !== busy) return;
      watch.busy = null;
      this.#handleResult(watch, planner, { ending, order, orderedAt });
      this.#stepEnded(watch.job, ending.kind === 'collected');
    });
    const busy = {
      isCollecting: order.outputs !== null,
      cancel: () => {
        end();
        cancelOrder();
      },
    };
    watch.busy = busy;
  }

  #orderFor({ spec, master }: JobView): Omit<CollectOrder, 'epoch' | 'outputs'> {
    const checksRestore = master?.hasLossyRestore !== true;
    const endRefusal = refusalOfEnd(spec);
    const closesWindows = spec.stream !== undefined || this.#options.table.protocol < SINCE.openWindows;
    return {
      ...masterJob(spec),
      state: master?.state ?? null,
      checksRestore,
      ...(endRefusal !== null && { endRefusal }),
      ...(closesWindows && { readsStream: true }),
      ...(isEndedByMaster({ master }) && { isEnded: true }),
    };
  }

  #handleResult(
    watch: Watch,
    planner: CollectionPlanner,
    { ending, order, orderedAt }: { ending: CollectResult; order: CollectOrder; orderedAt: number },
  ): void {
    const { job, epoch } = order;
    const outputs = order.outputs ?? [];
    const at = this.#options.stamp();
    const counts = 'dropped' in ending && ending.dropped && { dropped: ending.dropped };
    switch (ending.kind) {
      case 'collected':
        watch.nextStepAt = 0;
        return planner.collected(outputs, orderedAt, this.#options.clock.now());
      case 'folded': {
        const { state, stamp, saveMs } = ending;
        const starts = planner.withUnsaved(outputs).map(({ start }) => start);
        const command = { kind: 'fold', at, job, epoch, outputs: starts, state, stamp, ...counts } as const;
        return this.#propose(watch, planner, command, () => planner.folded(this.#options.clock.now(), saveMs));
      }
      case 'ended': {
        const { state, stamp, count } = ending;
        const last = outputs.slice(0, count);
        const end = planner.earlyEnd(must(this.#options.table.job(job), 'a watched job exists'), last);
        const command = { kind: 'end-early', at, job, epoch, ...end, state, stamp, ...counts } as const;
        return this.#propose(watch, planner, command, () => planner.ended(last));
      }
      case 'finished': {
        const { result, stamp } = ending;
        const { keptRows } = planner;
        const command = {
          kind: 'finish-master',
          at,
          job,
          epoch,
          result,
          stamp,
          ...(keptRows !== undefined && { keptRows }),
          ...counts,
        } as const;
        return this.#propose(watch, planner, command, () => {});
      }
      case 'failed':
        return this.#failed(watch, planner, epoch, ending);
    }
  }

  #failed(watch: Watch, planner: CollectionPlanner, epoch: LogIndex, ending: CollectFailure): void {
    const { culprit, error } = ending;
    const { log, clock, stamp } = this.#options;
    const { job } = watch;
    if (culprit !== 'idle') log.warn({ job, culprit, why: error }, 'fold-failed');
    watch.nextStepAt = 0;
    if (planner.failed(ending, clock.now())) return;
    const loss = culprit === 'restore' && ({ hasLossyRestore: true } as const);
    this.#propose(watch, planner, { kind: 'master-failed', at: stamp(), job, epoch, error, ...loss }, () => {});
  }

  /** Proposes a command, and calls `done` if it takes effect. A failure makes the planner back off. */
  #propose(watch: Watch, planner: CollectionPlanner, command: Command, done: (outcome: Outcome) => void): void {
    const { propose, log, clock } = this.#options;
    watch.busy = { cancel: null };
    propose(command, (result) => {
      watch.busy = null;
      watch.nextStepAt = 0;
      this.#stepEnded(watch.job);
      const error = proposalError(result);
      if (result.ok && error === null) return done(result.value);
      log.warn({ job: watch.job, command: command.kind, why: error }, 'fold-refused');
      planner.failed({ culprit: 'node', error: error ?? '' }, clock.now());
    });
  }

  #stepEnded(job: JobId, isUnsaved = false): void {
    const { table, stepEnded, wake } = this.#options;
    if (isUnsaved || table.job(job)?.master?.keepsOutputs === true) stepEnded(job);
    this.changed(job);
    wake();
  }

  #cancel(watch: Watch): void {
    watch.nextStepAt = 0;
    if (watch.busy?.cancel == null) return;
    watch.busy.cancel();
    watch.busy = null;
  }
}

function release(watch: Watch): void {
  watch.release?.();
  watch.release = null;
}
