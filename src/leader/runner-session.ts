/**
 * RunnerSession: one session of a runner, on the leader.
 *
 * The leader can push messages to a node, but a runner gets only responses. The session therefore translates each
 * request into the keep-alive and the report that a node would send, and holds the request until the leader has
 * answered those. Instructions that the leader pushes are stored for the next response. None of this is replicated,
 * because a runner repeats what is needed with each request.
 *
 * A *claim* is a long poll for tasks. It is granted tasks only shortly after its arrival, since the runner counts its
 * lease from when it sent the request. If no job needs the runner, the claim then stays open but *dormant*. It gets no
 * tasks, and is answered as soon as a suitable job appears, so that the runner sends a fresh claim.
 *
 * Invariants:
 * - At most one batch of reports is in flight.
 * - Only the newest claim waits.
 * - A request is answered only after the leader has answered a keep-alive that was sent after the request arrived.
 * - An at-most-once task is sent only once (single-orders.ts).
 */

import { assert } from '../base/assert.ts';
import { PolarisError } from '../base/errors.ts';
import { ERROR_TEXT_MAX, KEEP_ALIVES_PER_TTL, ORDERS_PER_MESSAGE_MAX } from '../base/limits.ts';
import type { Epoch, Incarnation, NodeId, Point } from '../base/types.ts';
import type { RunnerAnswer, RunnerClaim, RunnerReport, TaskStanding } from '../protocol/api/runner-api.ts';
import type { Clock } from '../protocol/interfaces/env.ts';
import type { Done } from '../protocol/interfaces/node-api.ts';
import type {
  ChangedTask,
  LeaderMessage,
  ReportResult,
  TaskOrder,
  TaskReport,
  WorkerMessage,
} from '../protocol/wire/messages.ts';
import { forward, windowEnd } from '../state/job/lease.ts';
import { schemaAfter } from '../state/job/outputs.ts';
import { offersPipeline } from '../state/model/pipelines.ts';
import { clipText } from '../state/model/text.ts';
import type { JobView, StateView, Task, WorkerView } from '../state/model/views.ts';
import type { FleetPace, GapOf } from './fleet-pace.ts';
import { ORDER_BYTES_MAX, orderBytes, orderOf, streamRowsFor } from './lease-notifier.ts';
import { endedResult } from './report-batcher.ts';
import { staleEpoch } from './runner-demands.ts';
import { SingleOrders } from './single-orders.ts';

/**
 * A claim can be granted tasks for this many keep-alive intervals. After that, the leader considers the worker silent.
 */
export const CLAIM_WAIT_KEEP_ALIVES = 3;

export interface RunnerSessionOptions {
  readonly table: StateView;
  readonly clock: Clock;
  readonly sessionTtlMs: number;
  readonly pace: Pick<FleetPace, 'enforcedTtlMs' | 'fields' | 'paced'>;
  readonly gapOf: GapOf;
  /** Passes a message to the leader, as if it came from a worker node. */
  readonly send: (from: NodeId, message: WorkerMessage) => void;
  /** Whether there is a job of a type that the runner offers. */
  readonly isWanted: (worker: WorkerView) => boolean;
  /** Called when a task's final report has been committed. */
  readonly ended: (report: RunnerReport, result: ReportResult) => void;
}

/** A request that is not answered yet. */
interface OpenRequest {
  readonly request: RunnerClaim | RunnerReport;
  readonly done: Done<RunnerAnswer>;
  /** The sequence number of the keep-alive that is sent for this request. */
  readonly sequence: number;
  /** When a long poll times out, and is answered even without tasks. */
  dueAt: number;
  /** Whether the leader has renewed the session since this request arrived. */
  isRenewed: boolean;
  /** The leader's answer to the report; null until it arrives, and for a claim. */
  result: ReportResult | null;
}

/** The callback of a report that the session has generated itself, and that no runner waits for. */
const NO_REQUESTER: Done<RunnerAnswer> = () => {};

/** The claim that waits for tasks. */
interface WaitingClaim {
  readonly entry: OpenRequest;
  /** How many leases the runner may hold in total while this claim is open. */
  readonly leasesMax: number;
  readonly roundMs: number;
  /** The time until which the claim may stay dormant. */
  readonly until: number;
  isDormant: boolean;
}

type Leases = Extract<LeaderMessage, { type: 'leases' }>;

export class RunnerSession {
  readonly worker: NodeId;
  readonly session: Incarnation;
  /** Whether the runner's last claim has asked for tasks with a moving window; null before its first. */
  movesWindows: boolean | null = null;
  readonly #options: RunnerSessionOptions;
  readonly #open = new Set<OpenRequest>();
  #sequence = 0;
  /** The newest report of this turn, if no keep-alive has been sent for it yet. */
  #awaitsKeepAlive: RunnerReport | null = null;
  #reportSequence = 0;
  /** Reports that wait for the answer to the previous one. */
  #queue: OpenRequest[] = [];
  #inFlight: readonly OpenRequest[] = [];
  /**
   * When the reports in flight are sent again, in case the leader ignored them. The next tick sets it if it is null.
   */
  #repeatAt: number | null = null;
  #waiting: WaitingClaim | null = null;
  #release: readonly Epoch[] = [];
  #changed: readonly ChangedTask[] = [];
  readonly #shrink = new Set<Epoch>();
  #drain = false;
  readonly #singleOrders: SingleOrders;

  constructor(worker: NodeId, session: Incarnation, options: RunnerSessionOptions) {
    this.worker = worker;
    this.session = session;
    this.#options = options;
    this.#singleOrders = new SingleOrders(() => options.pace.enforcedTtlMs);
    // Treat existing at-most-once tasks as sent, because an earlier leader may have sent them.
    for (const epoch of options.table.worker(worker)?.epochs ?? []) {
      if (isAtMostOnce(this.#leaseOf(epoch)[1])) this.#singleOrders.sent(epoch, options.clock.now());
    }
  }

  /** How many leases the runner may hold now. It is 0 without an active claim, which prevents further grants. */
  get leasesMax(): number {
    const waiting = this.#waiting;
    return waiting === null || !waiting.entry.isRenewed || waiting.isDormant ? 0 : waiting.leasesMax;
  }

  get hasRequests(): boolean {
    return this.#open.size > 0;
  }

  /**
   * Accepts a request, with the result of its report if that is known. Returns a function that withdraws the request.
   */
  ask(request: RunnerClaim | RunnerReport, settled: ReportResult | null, done: Done<RunnerAnswer>): () => void {
    const waitMs = request.kind === 'claim' ? Math.min(request.waitMs, this.#roundMs(request)) : 0;
    const dueAt = waitMs === 0 ? 0 : this.#options.clock.now() + waitMs;
    const entry = { request, done, sequence: ++this.#sequence, dueAt, isRenewed: false, result: settled };
    this.#open.add(entry);
    this.#revokeAbandoned(request);
    if (request.kind === 'claim') {
      if (request.tasksMax > 0) this.movesWindows = request.movingWindows === true;
      this.#awaitWork(entry, request);
      this.#sendKeepAlive(request);
    } else {
      if (settled === null) this.#queue.push(entry);
      if (request.keep !== null) this.#keep(request.epoch, request.keep);
      this.#awaitsKeepAlive = request;
    }
    return () => this.#forget(entry);
  }

  /** Passes this turn's reports to the leader, with a single keep-alive for all of them. */
  flush(): void {
    if (this.#awaitsKeepAlive !== null) this.#sendKeepAlive(this.#awaitsKeepAlive);
    this.#sendReports();
  }

  /** Handles the leader's list of leases, which either answers a keep-alive or is pushed. */
  leases(message: Leases): void {
    const { sequence, release, shrink, drain, changed = [] } = message;
    const isNew = drain !== this.#drain || shrink.length > 0 || release.some((epoch) => !this.#release.includes(epoch));
    this.#release = release;
    this.#changed = changed;
    this.#drain = drain;
    for (const epoch of shrink) this.#shrink.add(epoch);
    for (const entry of [...this.#open]) {
      if (entry.sequence <= sequence) entry.isRenewed = true;
      // A pushed instruction ends the long poll at once, since the runner's next request would come too late.
      if (sequence === 0 && isNew) entry.dueAt = 0;
      this.#settle(entry, 0);
    }
  }

  reported(sequence: number, results: readonly ReportResult[]): void {
    if (sequence !== this.#reportSequence) return;
    const answered = this.#inFlight;
    this.#inFlight = [];
    for (const entry of answered) {
      const { epoch, cursor } = reportIn(entry);
      // A missing result means that the lease is stale, because the leader has applied every grant that a runner can
      // know of.
      entry.result = results.find((one) => one.epoch === epoch) ?? endedResult(epoch, cursor, 'stale');
      if (entry.result.state === 'ended' && entry.done !== NO_REQUESTER)
        this.#options.ended(reportIn(entry), entry.result);
      this.#settle(entry, 0);
    }
    this.#sendReports();
  }

  /** Answers the requests that are due. Returns true if one still waits for the leader to renew the session. */
  tick(now: number): boolean {
    if (this.#waitsOn(now)) return false;
    if (this.#inFlight.length > 0) this.#repeatReports(now);
    for (const entry of [...this.#open]) this.#settle(entry, now);
    return [...this.#open].some((entry) => !entry.isRenewed);
  }

  /**
   * Returns for how long a claim can be granted tasks. A long `waitMs` shows that the runner uses the extended TTL,
   * which allows more.
   */
  #roundMs({ waitMs }: RunnerClaim): number {
    const { sessionTtlMs, pace } = this.#options;
    const share = CLAIM_WAIT_KEEP_ALIVES / KEEP_ALIVES_PER_TTL;
    return Math.max(share * sessionTtlMs, Math.min(share * pace.enforcedTtlMs, waitMs / 2));
  }

  /**
   * Whether the session only has an idle claim that keeps waiting. When the claim's round is over, this makes it
   * dormant or due.
   */
  #waitsOn(now: number): boolean {
    const waiting = this.#waiting;
    if (waiting === null || !waiting.entry.isRenewed) return false;
    const { entry, roundMs, until, isDormant } = waiting;
    const isIdle = this.#open.size === 1 && this.#inFlight.length === 0 && entry.request.epochs?.length === 0;
    if (!isDormant && now < entry.dueAt) return isIdle;
    const worker = this.#options.table.worker(this.worker);
    // Only the newest request may send keep-alives, since an older one would repeat an outdated `draining`.
    const isNewest = entry.sequence === this.#sequence;
    const isUnneeded = worker?.leaseCount === 0 && !this.#options.isWanted(worker);
    const waitsOn = isIdle && isNewest && isUnneeded && now < until;
    if (waitsOn && now < entry.dueAt) return true;
    entry.dueAt = waitsOn ? now + roundMs : 0;
    waiting.isDormant ||= waitsOn;
    // Renew the session on the runner's behalf, since it sends nothing while it waits for this answer.
    if (waiting.isDormant && isNewest) this.#sendKeepAlive(entry.request);
    return waitsOn;
  }

  /** Answers all open requests with an error. */
  close(error: PolarisError): void {
    this.#waiting = null;
    const open = [...this.#open];
    this.#open.clear();
    for (const { done } of open) done({ ok: false, error });
  }

  /**
   * Releases the at-most-once leases that no process seems to hold. The release is queued as a report that marks all
   * claimed points as possibly begun. A real report for the lease cancels it, because that report could claim further
   * points.
   */
  #revokeAbandoned(request: RunnerClaim | RunnerReport): void {
    const { table, clock } = this.#options;
    if (request.kind === 'report') {
      this.#singleOrders.named(request.epoch, clock.now());
      this.#queue = this.#queue.filter(
        (entry) => entry.done !== NO_REQUESTER || reportIn(entry).epoch !== request.epoch,
      );
    }
    if (request.epochs === null) return;
    const { worker, instanceId, session, draining } = request;
    const abandoned = this.#singleOrders.abandoned(request.epochs, (epoch) => table.task(epoch), clock.now());
    for (const { epoch, cursor } of abandoned) {
      if ([...this.#queue, ...this.#inFlight].some((entry) => reportIn(entry).epoch === epoch)) continue;
      const release: RunnerReport = {
        kind: 'report',
        worker,
        instanceId,
        session,
        draining,
        epochs: null,
        epoch,
        cursor,
        begun: null,
        claimed: cursor,
        ending: 'release',
        error: '',
        outputs: [],
        keep: null,
      };
      this.#queue.push({ request: release, done: NO_REQUESTER, sequence: 0, dueAt: 0, isRenewed: false, result: null });
    }
    if (abandoned.length > 0 && request.kind === 'claim') this.#sendReports();
  }

  #awaitWork(entry: OpenRequest, claim: RunnerClaim): void {
    const { tasksMax, waitMs } = claim;
    // A claim for no tasks is only a keep-alive.
    if (tasksMax === 0) return;
    // End the previous claim, because two waiting claims could be answered with the same task.
    const former = this.#waiting?.entry;
    if (former !== undefined) former.dueAt = 0;
    const { table, clock, pace } = this.#options;
    const worker = table.worker(this.worker);
    assert(worker?.incarnation === this.session, 'the session exists in the replicated state');
    const leasesMax = Math.min(worker.slots, worker.leaseCount + tasksMax);
    // The wait is capped at one TTL, because a dormant claim keeps the session of a dead runner alive.
    const until = clock.now() + Math.min(waitMs, pace.enforcedTtlMs);
    this.#waiting = { entry, leasesMax, roundMs: this.#roundMs(claim), until, isDormant: false };
    if (former !== undefined) this.#settle(former, 0);
  }

  #sendKeepAlive({ draining }: RunnerClaim | RunnerReport): void {
    this.#awaitsKeepAlive = null;
    // List all leases as known, so that the leader attaches no orders. `#missingOrders` builds them for each response
    // instead.
    const epochs = this.#options.table.worker(this.worker)?.epochs ?? [];
    const message = { incarnation: this.session, sequence: this.#sequence, epochs, draining, types: null };
    this.#options.send(this.worker, { type: 'keep-alive', ...message });
  }

  #keep(epoch: Epoch, end: Point): void {
    this.#shrink.delete(epoch);
    this.#options.send(this.worker, { type: 'keep', incarnation: this.session, offers: [{ epoch, end }] });
  }

  #sendReports(): void {
    if (this.#inFlight.length > 0 || this.#queue.length === 0) return;
    this.#inFlight = this.#queue;
    this.#queue = [];
    this.#reportSequence++;
    this.#sendInFlight();
  }

  #sendInFlight(): void {
    this.#repeatAt = null;
    const reports = this.#inFlight.map((entry) => this.#wireReport(reportIn(entry)));
    const message = { incarnation: this.session, sequence: this.#reportSequence, reports };
    this.#options.send(this.worker, { type: 'report', ...message });
  }

  /**
   * Resends unanswered reports. The leader ignores reports while it tries to expire the session, and that attempt can
   * fail.
   */
  #repeatReports(now: number): void {
    const dueAt = this.#repeatAt ?? now + this.#options.sessionTtlMs / KEEP_ALIVES_PER_TTL;
    if (now >= dueAt) this.#sendInFlight();
    else this.#repeatAt = dueAt;
  }

  #wireReport(request: RunnerReport): TaskReport {
    const { epoch, cursor, begun, claimed, ending, error, outputs, nonRetryable, checkpoint = null, spent } = request;
    const [task, job] = this.#leaseOf(epoch);
    const report = {
      epoch,
      cursor,
      ending,
      error: clipText(error, ERROR_TEXT_MAX),
      outputs,
      checkpoint,
      ...(nonRetryable === true && { nonRetryable }),
      ...(spent !== undefined && { spent }),
      begun: cursor,
      claimed: claimed ?? cursor,
    };
    if (task === undefined || job === undefined) return report;
    // A runner that ends a task without saying how far it got may have begun its whole window.
    const allowed = Math.max(cursor, limitOf(this.#options.table, task, job));
    const wanted = claimed ?? Math.max(task.claimed, forward(cursor, job.spec.options.commitEvery, task.end));
    return {
      ...report,
      begun: begun ?? (ending === null ? cursor : allowed),
      claimed: task.isClaiming || isAtMostOnce(job) ? Math.max(wanted, cursor) : cursor,
    };
  }

  /** Answers a request if possible. A waiting claim is answered once there is a task or an instruction. */
  #settle(entry: OpenRequest, now: number): void {
    if (!entry.isRenewed || !this.#open.has(entry)) return;
    const { request, done, result } = entry;
    const worker = this.#options.table.worker(this.worker);
    if (worker?.incarnation !== this.session) return;
    if (request.kind === 'report') {
      if (result === null) return;
      const error = result.state === 'refused' ? this.#refusedOutputs(request) : refusalOf(request, result);
      if (error !== null) {
        this.#forget(entry);
        return done({ ok: false, error });
      }
    }
    const answer = this.#answerTo(entry, worker);
    const hasContent = answer.orders.length > 0 || answer.stop.length > 0;
    if (request.kind === 'claim' && !hasContent && now < entry.dueAt) return;
    for (const epoch of answer.shrink) this.#shrink.delete(epoch);
    for (const { epoch, options } of answer.orders) {
      if (options.delivery === 'at-most-once') this.#singleOrders.sent(epoch, this.#options.clock.now());
    }
    this.#forget(entry);
    done({ ok: true, value: answer });
  }

  /** Returns the error for outputs that cannot be stored. The lease stays live, but the runner must end its task. */
  #refusedOutputs({ epoch, outputs }: RunnerReport): PolarisError {
    const [, job] = this.#leaseOf(epoch);
    const conflict = schemaAfter(job?.schema ?? null, outputs);
    if (typeof conflict === 'string') return new PolarisError('SCHEMA_CONFLICT', conflict);
    return new PolarisError('BLOB_CONDEMNED', `the outputs of epoch ${epoch} cannot be stored: end its task`);
  }

  #answerTo({ request, result }: OpenRequest, worker: WorkerView): RunnerAnswer {
    const live = new Set(worker.epochs);
    const changed = this.#changed.filter(({ epoch }) => live.has(epoch));
    for (const epoch of this.#shrink) if (!live.has(epoch)) this.#shrink.delete(epoch);
    return {
      worker: this.worker,
      session: this.session,
      sessionTtlMs: this.#options.sessionTtlMs,
      task: result === null ? null : this.#standing(result),
      orders: request.epochs === null ? [] : this.#missingOrders(worker, request),
      // The task that the report ended is not listed as stopped.
      stop: (request.epochs ?? []).filter((epoch) => !live.has(epoch) && epoch !== result?.epoch),
      release: this.#drain ? worker.epochs : this.#release.filter((epoch) => live.has(epoch)),
      shrink: [...this.#shrink],
      drain: this.#drain,
      ...(changed.length > 0 && { changed }),
      ...this.#options.pace.fields,
    };
  }

  #standing({ state, ...result }: ReportResult): TaskStanding {
    const [task, job] = this.#leaseOf(result.epoch);
    const limit = task === undefined || job === undefined ? result.cursor : limitOf(this.#options.table, task, job);
    return { ...result, state: state === 'ended' ? 'ended' : 'live', limit };
  }

  #missingOrders(worker: WorkerView, { kind, epochs }: RunnerClaim | RunnerReport): TaskOrder[] {
    const known = new Set(epochs);
    const orders: TaskOrder[] = [];
    let bytes = 0;
    for (const epoch of worker.epochs) {
      if (orders.length >= ORDERS_PER_MESSAGE_MAX || bytes > ORDER_BYTES_MAX) break;
      const [task, job] = this.#leaseOf(epoch);
      if (task === undefined || job === undefined || known.has(epoch)) continue;
      // An at-most-once task is sent only once, so it must go to a claim: runners may ignore tasks in the answer to a
      // report.
      if (isAtMostOnce(job) && (kind !== 'claim' || this.#singleOrders.wasSent(epoch))) continue;
      // Runners fetch input rows only if the order has a handle. They ask by point, so any handle of the stream will
      // do.
      const input = job.spec.input ?? streamRowsFor(this.#options.table, job, task)?.slices?.[0]?.handle ?? null;
      const order = this.#options.pace.paced(orderOf(job, task, null));
      orders.push({ ...order, ...this.#options.gapOf(task), input });
      bytes += orderBytes(job);
    }
    return orders;
  }

  #leaseOf(epoch: Epoch): [Task | undefined, JobView | undefined] {
    const task = this.#options.table.task(epoch);
    return [task, task && this.#options.table.job(task.job)];
  }

  #forget(entry: OpenRequest): void {
    this.#open.delete(entry);
    if (this.#waiting?.entry === entry) this.#waiting = null;
    this.#queue = this.#queue.filter((one) => one !== entry);
  }
}

function isAtMostOnce(job: JobView | undefined): boolean {
  return job?.spec.options.delivery === 'at-most-once';
}

function reportIn({ request }: OpenRequest): RunnerReport {
  assert(request.kind === 'report', 'only reports have results');
  return request;
}

/** Returns why a report is refused; null when it is not. */
function refusalOf({ epoch, ending }: RunnerReport, { state }: ReportResult): PolarisError | null {
  if (state === 'stale') return staleEpoch(epoch);
  if (ending === null || state === 'ended') return null;
  return new PolarisError('OVERLOADED', `the log could not take the end of epoch ${epoch}; send it again`);
}

/**
 * Returns the first point that the runner may not begin yet. For a pipeline, which begins all points at once, that is
 * the task's end.
 */
export function limitOf(table: StateView, task: Task, { spec }: JobView): Point {
  return offersPipeline(table.worker(task.worker), spec.name) ? task.end : windowEnd(task, spec.options);
}
