/**
 * LeaseNotifier: informs workers of their leases.
 *
 * A worker is informed in the answer to a keep-alive, and at the end of a turn in which something changed for it. Each
 * message lists all its leases and the orders for new ones. It also asks for tasks to be released, because their job is
 * paused, over its limit, has other metadata or code, or is metered now, and for tasks to be shortened, so that other workers can take part of a job's last points.
 */

import { KEPT_KEYS_BYTES, keysWithin } from '../base/kept-keys.ts';
import { ORDERS_PER_MESSAGE_MAX } from '../base/limits.ts';
import { SINCE } from '../base/protocol.ts';
import type { ServiceOrder } from '../base/services.ts';
import type { Epoch, NodeId } from '../base/types.ts';
import { MIB } from '../base/units.ts';
import type { ChangedTask, LeaderMessage, TaskOrder } from '../protocol/wire/messages.ts';
import { isWatched } from '../state/job/failure-streak.ts';
import { holesIn } from '../state/model/done-gaps.ts';
import { traitsOf } from '../state/model/job-traits.ts';
import type { Controls, JobOptions } from '../state/model/job-types.ts';
import { isMetered, pointRateOf, rowRateOf } from '../state/model/metering.ts';
import { POINTS_PER_SECOND_MAX } from '../state/model/options.ts';
import { encodeRuns, selectionOf } from '../state/model/selection.ts';
import { isOutdated } from '../state/model/spec-changes.ts';
import { COLUMN_NAME_BYTES_MAX } from '../state/model/stream-types.ts';
import type { JobView, StateView, Task } from '../state/model/views.ts';
import { hasBadRows, maySetAside } from '../state/model/width.ts';
import { qualified } from '../state/namespaces/namespace.ts';
import { rulesOfTask } from '../state/streams/column-rules.ts';
import { slicesOf } from '../state/streams/slices.ts';
import type { FleetPace, GapOf } from './fleet-pace.ts';
import type { Session } from './session-table.ts';

/** Nodes of protocol version 1 reject messages with more orders. */
const OLD_ORDERS_MAX = 16;
/** Metadata and points in one message, at most 64 KiB more: longer ones would delay heartbeats. */
export const ORDER_BYTES_MAX = 1 * MIB;

/** What a slice of a stream takes in a message: mostly the hash of its blob. */
const SLICE_BYTES = 128;
const SERVICE_BYTES = 9;

export interface LeaseNotifierOptions {
  readonly table: StateView;
  readonly send: (to: NodeId, message: LeaderMessage) => void;
  readonly session: (worker: NodeId) => Session | undefined;
  /** How many points of a task its job's rate limit allows; null without a bound. */
  readonly pointsMax: (task: Task) => number | null;
  /** What a task must know of the services of its job; null if its points cannot be deferred. */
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
  /** Tasks to be released, until they have ended. */
  readonly #recalled = new Set<Epoch>();
  /** Each worker is asked for a new end of these tasks. It is asked once, because the answer may change the end. */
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
   * Sends the worker its leases. `sequence` is that of the answered keep-alive, or 0, which does not renew the session.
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
    const isOld = session.types === null;
    const ordersMax = isOld ? OLD_ORDERS_MAX : ORDERS_PER_MESSAGE_MAX;
    let last: JobView | null = null;
    let bytes = 0;
    let isIncomplete = false;
    for (const epoch of epochs) {
      const task = table.task(epoch);
      const job = task && table.job(task.job);
      if (task === undefined || job === undefined) continue;
      const mustStop = job.state === 'paused' || this.#recalled.has(epoch);
      const isChanged = isOutdated(job.spec, epoch) || (task.reserved === undefined && isMetered(job.controls));
      // A program runs to its end with the metadata that it has, because stopping it would mean to repeat it.
      if (mustStop || (isChanged && job.spec.exposure === 'window')) release.push(epoch);
      if (isChanged) changed.push(changedTask(job, epoch, mustStop));
      if (!session.knownLeases.has(epoch)) {
        if (orders.length >= ordersMax || bytes > ORDER_BYTES_MAX) {
          isIncomplete = true;
          continue;
        }
        const order = this.#orderFor(job, task);
        orders.push(order);
        bytes += taskBytes(order);
        // Since protocol version 2, consecutive orders of one job share a single copy of its metadata.
        if (isOld || job !== last) bytes += orderBytes(job);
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
    const overtakesSince = maySetAside(job.spec) ? SINCE.lateOutcomes : SINCE.badRows;
    const mayOvertake = table.protocol >= overtakesSince && hasBadRows(job.spec);
    const watchesFailures = table.protocol >= SINCE.sharedFailures && isWatched(job, task);
    return {
      ...pace.paced(orderOf(job, task, pointsMax(task))),
      ...streamRowsFor(table, job, task),
      ...(services && { services }),
      ...(mayOvertake && { mayOvertake }),
      ...(watchesFailures && { sharedCalls: job.sharedCalls }),
      ...kindsIn(table),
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
  // Other code may wait for the change itself, so its point may end only within a time-out. A statement is just rolled back.
  const finishesPoint = !isBackfill && spec.options.taskTimeoutMs !== null;
  const mayFinishCalls = !mustStop && spec.exposure === 'window' && (finishesCalls || finishesPoint);
  return { epoch, taskTimeoutMs: spec.options.taskTimeoutMs, mayFinishCalls };
}

/** Estimates the encoded size of the parts of an order that differ between the tasks of a job. */
function taskBytes({ slices = [], columns = [], services, points }: TaskOrder): number {
  const streamBytes = SLICE_BYTES * slices.length + COLUMN_NAME_BYTES_MAX * columns.length;
  return streamBytes + SERVICE_BYTES * (services?.held.length ?? 0) + (points?.length ?? 0);
}

/** What the metadata and the kept keys of an order take at most. A character takes up to three bytes. */
export function orderBytes({ spec }: JobView): number {
  return 3 * spec.metadata.length + KEPT_KEYS_BYTES * (spec.reuses?.keys.length ?? 0);
}

/** The rows that a task still needs; null if its job works no stream. */
export function streamRowsFor(
  table: StateView,
  { spec }: JobView,
  { cursor, end }: Task,
): Pick<TaskOrder, 'slices' | 'columns'> | null {
  if (spec.stream === undefined || spec.inputName === null) return null;
  const stream = table.stream(qualified(spec.namespace, spec.inputName));
  const columns = rulesOfTask(stream?.columnChanges ?? [], spec.columnChangeCount ?? 0, end);
  return { slices: slicesOf(stream?.chunks ?? [], { start: cursor, end }), ...(columns.length > 0 && { columns }) };
}

/** The options with the present rate are cached by the controls of their job, so all its orders share one object. */
const optionsWith = new WeakMap<Controls, JobOptions>();

function presentOptions({ spec: { options, code }, controls }: JobView): JobOptions {
  const rate = pointRateOf(controls);
  // Workers of all builds read whole numbers. They only spread the points that were granted.
  const pointsPerSecond = rate === null ? null : Math.min(Math.ceil(rate), POINTS_PER_SECOND_MAX);
  const countsRows = (rowRateOf(controls) ?? rowRateOf(options)) !== null;
  // Workers divide their cores among the processes of Python.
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

/** The part of a lease that the worker needs to run the task. */
export function orderOf(job: JobView, task: Task, pointsMax: number | null): TaskOrder {
  const { id, name, metadata, input, traceparent, partitions, routing, namespace } = job.spec;
  const options = presentOptions(job);
  const { epoch, start, end, cursor, claimed, attempts, checkpoint, width, sharesSlot, isClaiming } = task;
  const code = task.formerCode ?? job.spec.code;
  const selection = selectionOf(job.spec);
  const keptKeys = keysWithin(job.spec.reuses?.keys, task);
  // After a split, a task may end with a gap although it has a single hole.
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
    ...(task.reserved !== undefined && { metered: true }),
    ...(code !== undefined && { code }),
    ...(traceparent !== undefined && { traceparent }),
    ...(partitions !== undefined && { partitions }),
    ...(routing !== undefined && { routing }),
    ...(keptKeys.length > 0 && { keptKeys }),
    ...(hasGaps && { points: encodeRuns(selection.within(start, end)) }),
    ...(hasDoneGaps && { points: encodeRuns(holes), hasDoneGaps }),
    ...(hasDoneGaps && job.hasConsecutiveChunks && { hasConsecutiveChunks: true }),
  };
}

/** The field of an order that says in which form its outputs are stored. */
export function kindsIn({ protocol }: { readonly protocol: number }): Pick<TaskOrder, 'keepsKinds'> {
  return protocol >= SINCE.valueKinds ? { keepsKinds: true } : {};
}
