/**
 * LeaseNotifier: informs workers of their leases.
 *
 * A worker is informed in the answer to a keep-alive, and at the end of a turn in which something changed for it. Each
 * message lists all its leases, and has an *order* for each new one, with everything needed to run the task.
 *
 * The message also names the tasks to release, because their job is paused, over a limit or changed, and the tasks to
 * split, so that other workers can share a job's last points.
 */

import { ORDERS_PER_MESSAGE_MAX } from '../base/limits.ts';
import { KEPT_KEYS_BYTES, keysWithin } from '../base/services/kept-keys.ts';
import type { ServiceOrder } from '../base/services/services.ts';
import type { Epoch, NodeId } from '../base/types.ts';
import { MIB } from '../base/units.ts';
import type { ChangedTask, LeaderMessage, TaskOrder } from '../protocol/wire/messages.ts';
import { isWatched } from '../state/job/failure-streak.ts';
import { BROADCAST_ENTRY_BYTES } from '../state/model/broadcast-tables.ts';
import { holesIn } from '../state/model/done-gaps.ts';
import { isEndedByMaster } from '../state/model/early-end.ts';
import { isFunction } from '../state/model/job-code.ts';
import { traitsOf } from '../state/model/job-traits.ts';
import type { Controls, JobOptions, JobSpec } from '../state/model/job-types.ts';
import { isMetered, pointRateOf, rowRateOf } from '../state/model/metering.ts';
import { POINTS_PER_SECOND_MAX } from '../state/model/options.ts';
import { requestTimeoutOf } from '../state/model/request-timeout.ts';
import { encodeRuns, selectionOf } from '../state/model/selection.ts';
import { isOutdated } from '../state/model/spec-changes.ts';
import { COLUMN_NAME_BYTES_MAX } from '../state/model/stream-types.ts';
import type { JobView, StateView, Task } from '../state/model/views.ts';
import { hasBadRows } from '../state/model/width.ts';
import { qualified } from '../state/namespaces/namespace.ts';
import { keyListRules, rulesOfTask } from '../state/streams/column-rules.ts';
import { slicesOf } from '../state/streams/slices.ts';
import type { FleetPace, GapOf } from './fleet-pace.ts';
import type { Session } from './session-table.ts';

/** No further order is added to a message beyond this size, because long messages would delay heartbeats. */
export const ORDER_BYTES_MAX = 1 * MIB;

/** The encoded size of one slice of a stream, most of which is the hash of its blob. */
const SLICE_BYTES = 128;
const SERVICE_BYTES = 9;

export interface LeaseNotifierOptions {
  readonly table: StateView;
  readonly send: (to: NodeId, message: LeaderMessage) => void;
  readonly session: (worker: NodeId) => Session | undefined;
  /** Returns how many points the task may process under its job's rate limit; null if it may process all. */
  readonly pointsMax: (task: Task) => number | null;
  /** Returns the status of the job's services, to be sent with a task; null if the task's points cannot be deferred. */
  readonly services: (job: JobView, task: Task) => ServiceOrder | null;
  readonly pace: Pick<FleetPace, 'fields' | 'paced'>;
  readonly gapOf: GapOf;
  /** Requests another turn, because not everything fitted into one message. */
  readonly wake: () => void;
}

export class LeaseNotifier {
  readonly #options: LeaseNotifierOptions;
  /** Workers to inform at the end of this turn. */
  readonly #pending = new Set<NodeId>();
  /** The recalled tasks. Each message asks for their release until they have ended. */
  readonly #recalled = new Set<Epoch>();
  /**
   * For each worker, the tasks that it is to split. A request is sent only once, because each one may split the task
   * again.
   */
  readonly #requestedEnds = new Map<NodeId, Set<Epoch>>();

  constructor(options: LeaseNotifierOptions) {
    this.#options = options;
  }

  notifyLater(worker: NodeId): void {
    this.#pending.add(worker);
  }

  recall(task: Task): void {
    this.#recalled.add(task.epoch);
    this.#pending.add(task.worker);
  }

  requestEnd(task: Task): void {
    const epochs = this.#requestedEnds.get(task.worker) ?? new Set();
    this.#requestedEnds.set(task.worker, epochs.add(task.epoch));
    this.#pending.add(task.worker);
  }

  ended(worker: NodeId, epoch: Epoch): void {
    this.#recalled.delete(epoch);
    this.#requestedEnds.get(worker)?.delete(epoch);
  }

  forgetWorker(worker: NodeId): void {
    this.#pending.delete(worker);
    this.#requestedEnds.delete(worker);
  }

  /** Informs all workers for which something changed. */
  flush(): void {
    const owed = [...this.#pending];
    this.#pending.clear();
    for (const worker of owed) {
      const session = this.#options.session(worker);
      if (session !== undefined) this.sendLeases(session, 0);
    }
  }

  /**
   * Sends the worker its leases. `sequence` identifies the keep-alive that this answers. It is 0 for a push, which does
   * not renew the session.
   */
  sendLeases(session: Session, sequence: number): void {
    const { table, send, pace } = this.#options;
    const worker = table.worker(session.worker);
    if (worker === undefined || worker.incarnation !== session.incarnation) return;
    const known = new Set<Epoch>();
    const orders: TaskOrder[] = [];
    const release: Epoch[] = [];
    const changed: ChangedTask[] = [];
    const { epochs } = worker;
    let last: JobView | null = null;
    let bytes = 0;
    let isIncomplete = false;
    for (const epoch of epochs) {
      const task = table.task(epoch);
      const job = task && table.job(task.job);
      if (task === undefined || job === undefined) continue;
      const mustStop = job.state === 'paused' || isEndedByMaster(job) || this.#recalled.has(epoch);
      const isChanged = isOutdated(job.spec, epoch) || (task.reserved === undefined && isMetered(job.controls));
      // A changed job's tasks are released, except programs: stopping one would repeat all its work, so it finishes
      // with the old metadata.
      if (mustStop || (isChanged && job.spec.exposure === 'window')) release.push(epoch);
      if (isChanged) changed.push(changedTask(job, epoch, mustStop));
      if (!session.knownLeases.has(epoch)) {
        if (orders.length >= ORDERS_PER_MESSAGE_MAX || bytes > ORDER_BYTES_MAX) {
          isIncomplete = true;
          continue;
        }
        const order = this.#orderFor(job, task);
        orders.push(order);
        bytes += taskBytes(order);
        // Consecutive orders of one job share a single copy of its metadata.
        if (job !== last) bytes += orderBytes(job);
        last = job;
      }
      known.add(epoch);
    }
    session.knownLeases = known;
    const { extension } = pace.fields;
    if (isIncomplete) this.#continueNextTurn(session.worker);
    send(session.worker, {
      type: 'leases',
      incarnation: session.incarnation,
      sequence,
      appliedIndex: table.epochMax,
      epochs,
      orders,
      release,
      shrink: this.#takeRequestedEnds(session.worker),
      drain: session.drainRequested,
      ...(changed.length > 0 && { changed }),
      ...(extension && { extendedTtlMs: extension.ttlMs }),
    });
  }

  #orderFor(job: JobView, task: Task): TaskOrder {
    const { table, pace, pointsMax, gapOf } = this.#options;
    const services = this.#options.services(job, task);
    return {
      ...pace.paced(orderOf(job, task, pointsMax(task))),
      ...streamRowsFor(table, job, task),
      ...(services && { services }),
      ...(hasBadRows(job.spec) && { mayOvertake: true }),
      ...(isWatched(job, task) && { sharedCalls: job.sharedCalls }),
      ...gapOf(task),
    };
  }

  /** Sends the remaining orders in the next turn, because a long message would delay heartbeats. */
  #continueNextTurn(worker: NodeId): void {
    this.#pending.add(worker);
    this.#options.wake();
  }

  #takeRequestedEnds(worker: NodeId): Epoch[] {
    const epochs = this.#requestedEnds.get(worker);
    this.#requestedEnds.delete(worker);
    return epochs === undefined ? [] : [...epochs];
  }
}

function changedTask({ spec }: JobView, epoch: Epoch, mustStop: boolean): ChangedTask {
  const { finishesCalls, isBackfill } = traitsOf(spec);
  // Other code may finish its current point only if a timeout bounds it, since it may be stuck on what the change
  // fixes. A backfill just rolls back.
  const finishesPoint = !isBackfill && spec.options.taskTimeoutMs !== null;
  const mayFinishCalls = !mustStop && spec.exposure === 'window' && (finishesCalls || finishesPoint);
  const changed = { epoch, taskTimeoutMs: spec.options.taskTimeoutMs, mayFinishCalls };
  const requestTimeoutMs = requestTimeoutOf(spec);
  return requestTimeoutMs === null ? changed : { ...changed, requestTimeoutMs };
}

/** Estimates the encoded size of the parts of an order that differ between the tasks of a job. */
function taskBytes({ slices = [], columns = [], services, points }: TaskOrder): number {
  const streamBytes = SLICE_BYTES * slices.length + COLUMN_NAME_BYTES_MAX * columns.length;
  return streamBytes + SERVICE_BYTES * (services?.held.length ?? 0) + (points?.length ?? 0);
}

/**
 * Returns an upper bound for the size of the job's metadata, tables and kept keys in an order, at three bytes per
 * character.
 */
export function orderBytes({ spec }: JobView): number {
  const tableBytes = BROADCAST_ENTRY_BYTES * (spec.tables?.length ?? 0);
  return 3 * spec.metadata.length + tableBytes + KEPT_KEYS_BYTES * (spec.reuses?.keys.length ?? 0);
}

/**
 * Returns where the task's remaining input rows are stored; null if its job does not read a stream.
 * @param namespace qualifies the stream's name in `table`. The view of one namespace needs DEFAULT_NAMESPACE.
 */
export function streamRowsFor(
  table: StateView,
  { spec }: JobView,
  { cursor, end }: Task,
  namespace = spec.namespace,
): Pick<TaskOrder, 'slices' | 'columns'> | null {
  if (spec.stream === undefined || spec.inputName === null) return null;
  const stream = table.stream(qualified(namespace, spec.inputName));
  const changes = rulesOfTask(stream?.columnChanges ?? [], spec.columnChangeCount ?? 0, end);
  const columns = [...changes, ...keyListRules(spec, table.protocol)];
  return { slices: slicesOf(stream?.chunks ?? [], { start: cursor, end }), ...(columns.length > 0 && { columns }) };
}

/** Caches the result of `presentOptions`, so that all orders of a job share one object until its controls change. */
const optionsWith = new WeakMap<Controls, JobOptions>();

function presentOptions({ spec: { options, code }, controls }: JobView): JobOptions {
  const rate = pointRateOf(controls);
  // The rate is rounded up because the option takes only integers. That is safe, since the leader enforces the
  // exact rate.
  const pointsPerSecond = rate === null ? null : Math.min(Math.ceil(rate), POINTS_PER_SECOND_MAX);
  const countsRows = (rowRateOf(controls) ?? rowRateOf(options)) !== null;
  // Python jobs also carry their current concurrency, from which a worker divides its cores among the processes.
  const processes = code?.kind === 'python' && { maxConcurrency: controls.maxConcurrency, parallel: controls.parallel };
  if (pointsPerSecond === options.pointsPerSecond && !countsRows && !processes) return options;
  const present = optionsWith.get(controls) ?? {
    ...options,
    ...processes,
    pointsPerSecond,
    ...(countsRows && { rate: controls.rate }),
  };
  optionsWith.set(controls, present);
  return present;
}

/** Builds a task's order, which has everything that the worker needs to run it. */
export function orderOf(job: JobView, task: Task, pointsMax: number | null): TaskOrder {
  const { id, name, metadata, input, traceparent, partitions, routing, namespace, tables, edition } = job.spec;
  const options = presentOptions(job);
  const { epoch, start, end, cursor, claimed, attempts, checkpoint, width, sharesSlot, isClaiming } = task;
  const code = task.formerCode ?? job.spec.code;
  const { concurrency } = code?.kind === 'type' ? code.traits : job.spec;
  const selection = selectionOf(job.spec);
  const keptKeys = keysWithin(job.spec.reuses?.keys, task);
  // Check for done gaps directly: after a split, a task with a single open range may still end in such a gap.
  const hasDoneGaps = job.doneGaps.extentIn(task).count > 0;
  const holes = hasDoneGaps ? Array.from(holesIn(job.doneGaps, task), (hole) => ({ ...hole, step: 1 })) : [];
  const hasGaps = selection !== null && selection.count(start, end) < end - start;
  return {
    epoch,
    job: id,
    name,
    start,
    end,
    cursor,
    claimed,
    metadata,
    options,
    attempts,
    input,
    checkpoint,
    namespace,
    ...(pointsMax !== null && { pointsMax }),
    ...(width !== undefined && { width }),
    ...(sharesSlot && { sharesSlot }),
    ...(isClaiming && { isClaiming }),
    ...(job.spec.collects && { isCollected: true }),
    ...(keepsValues(job.spec) && { keepsValues: true }),
    ...(task.reserved !== undefined && { metered: true }),
    ...(code !== undefined && { code }),
    ...(tables !== undefined && { tables }),
    ...(concurrency !== undefined && { concurrency }),
    ...(edition !== undefined && { edition }),
    ...(traceparent !== undefined && { traceparent }),
    ...(partitions !== undefined && { partitions }),
    ...(routing !== undefined && { routing }),
    ...(keptKeys.length > 0 && { keptKeys }),
    ...(hasGaps && { points: encodeRuns(selection.within(start, end)) }),
    ...(hasDoneGaps && { points: encodeRuns(holes), hasDoneGaps }),
    ...(hasDoneGaps && job.hasConsecutiveChunks && { hasConsecutiveChunks: true }),
  };
}

/**
 * Returns true if another job can take the outputs as its input, and no node of 0.7.0 would show their hidden column.
 * A job keeps the order of its keys exactly if all voters had been upgraded at its submit.
 */
function keepsValues({ keepsKeyOrder, collects, partitions, code, edition }: JobSpec): boolean {
  return keepsKeyOrder === true && !collects && partitions === undefined && (edition !== undefined || isFunction(code));
}
