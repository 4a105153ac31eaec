/**
 * RunnerSession: one session of a runner, on the leader.
 *
 * A node has a connection on which it gets every change; a runner gets only answers. So the session holds each request
 * until it can be answered, passes it on as the keep-alive and the report that a node would send, and stores one-time
 * instructions of the leader for the next answer. All of this is lost with the leader's term: what must survive is in
 * the replicated state, and a runner repeats the rest with each request.
 *
 * A claim is granted tasks only for a short time after it arrived, since the runner counts its deadline from the sending, and may
 * be gone. If no job needs the runner, the claim may wait on, dormant: it is granted nothing, and is answered as soon as there is
 * such a job, so that the runner claims again.
 *
 * Invariants: one report is under way at a time, with all that arrived before it was sent · at most one claim waits, the
 * newest · a request is answered only after the leader has answered a keep-alive that was sent after the request arrived ·
 * the order of an at-most-once task is sent once (single-orders.ts).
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
import { offersPipeline } from '../state/model/pipelines.ts';
import { clipText } from '../state/model/text.ts';
import type { JobView, StateView, Task, WorkerView } from '../state/model/views.ts';
import type { FleetPace, GapOf } from './fleet-pace.ts';
import { kindsIn, ORDER_BYTES_MAX, orderBytes, orderOf, streamRowsFor } from './lease-notifier.ts';
import { endedResult } from './report-batcher.ts';
import { staleEpoch } from './runner-demands.ts';
import { SingleOrders } from './single-orders.ts';

/** For how long a claim is granted tasks, in keep-alives: after that, a silent worker is granted nothing. */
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
  /** A task of this runner has ended as reported. */
  readonly ended: (report: RunnerReport, result: ReportResult) => void;
}

/** A request that is not answered yet. */
interface OpenRequest {
  readonly request: RunnerClaim | RunnerReport;
  readonly done: Done<RunnerAnswer>;
  /** Of the keep-alive that is sent for it. */
  readonly sequence: number;
  /** A claim is answered at this time, even without tasks. */
  dueAt: number;
  /** The leader has answered a keep-alive that was sent for this request or a later one. */
  isRenewed: boolean;
  /** Of the report. */
  result: ReportResult | null;
}

/** Of a report that no runner has sent. */
const NO_REQUESTER: Done<RunnerAnswer> = () => {};

/** The claim that waits for tasks. */
interface WaitingClaim {
  readonly entry: OpenRequest;
  /** Leases that the runner may hold with it. */
  readonly leasesMax: number;
  readonly roundMs: number;
  /** The end of its wait, if it may be dormant until then. */
  readonly until: number;
  isDormant: boolean;
}

type Leases = Extract<LeaderMessage, { type: 'leases' }>;

export class RunnerSession {
  readonly worker: NodeId;
  readonly session: Incarnation;
  /** The last claim has asked for tasks with a moving window. */
  movesWindows = false;
  readonly #options: RunnerSessionOptions;
  readonly #open = new Set<OpenRequest>();
  #sequence = 0;
  /** The newest report for which no keep-alive was sent. */
  #awaitsKeepAlive: RunnerReport | null = null;
  #reportSequence = 0;
  /** Reports that wait for the answer to the previous one. */
  #queue: OpenRequest[] = [];
  #inFlight: readonly OpenRequest[] = [];
  /** When the reports under way are repeated, in case the leader ignored them; null until the next tick. */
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
    // An earlier leader may have sent their orders.
    for (const epoch of options.table.worker(worker)?.epochs ?? []) {
      if (isAtMostOnce(this.#leaseOf(epoch)[1])) this.#singleOrders.sent(epoch, options.clock.now());
    }
  }

  /** Leases that the runner may hold now: without a waiting claim no further one. */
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

  /** Passes on the reports of a turn, with one keep-alive for all. */
  flush(): void {
    if (this.#awaitsKeepAlive !== null) this.#sendKeepAlive(this.#awaitsKeepAlive);
    this.#sendReports();
  }

  /** The leader's answer to a keep-alive, or a push. */
  leases(message: Leases): void {
    const { sequence, release, shrink, drain, changed = [] } = message;
    const isNew = drain !== this.#drain || shrink.length > 0 || release.some((epoch) => !this.#release.includes(epoch));
    this.#release = release;
    this.#changed = changed;
    this.#drain = drain;
    for (const epoch of shrink) this.#shrink.add(epoch);
    for (const entry of [...this.#open]) {
      if (entry.sequence <= sequence) entry.isRenewed = true;
      // A push is answered to the waiting claim at once: the next request would come too late.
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
      // A lease that the state does not contain has ended: the leader has applied everything that was ever reported.
      entry.result = results.find((one) => one.epoch === epoch) ?? endedResult(epoch, cursor, 'stale');
      if (entry.result.state === 'ended' && entry.done !== NO_REQUESTER)
        this.#options.ended(reportIn(entry), entry.result);
      this.#settle(entry, 0);
    }
    this.#sendReports();
  }

  /** Answers what is due. True while a request waits for the leader's answer to a keep-alive. */
  tick(now: number): boolean {
    if (this.#waitsOn(now)) return false;
    if (this.#inFlight.length > 0) this.#repeatReports(now);
    for (const entry of [...this.#open]) this.#settle(entry, now);
    return [...this.#open].some((entry) => !entry.isRenewed);
  }

  /** Returns for how long a claim is granted tasks. A runner that uses the extension of its session asks for a longer wait. */
  #roundMs({ waitMs }: RunnerClaim): number {
    const { sessionTtlMs, pace } = this.#options;
    const share = CLAIM_WAIT_KEEP_ALIVES / KEEP_ALIVES_PER_TTL;
    return Math.max(share * sessionTtlMs, Math.min(share * pace.enforcedTtlMs, waitMs / 2));
  }

  /** Whether the only request is a claim that names no lease and has to wait longer. Makes it dormant, or due, at its time. */
  #waitsOn(now: number): boolean {
    const waiting = this.#waiting;
    if (waiting === null || !waiting.entry.isRenewed) return false;
    const { entry, roundMs, until, isDormant } = waiting;
    const isIdle = this.#open.size === 1 && this.#inFlight.length === 0 && entry.request.epochs?.length === 0;
    if (!isDormant && now < entry.dueAt) return isIdle;
    const worker = this.#options.table.worker(this.worker);
    // A keep-alive for an older request would repeat an outdated `draining`.
    const isNewest = entry.sequence === this.#sequence;
    const isUnneeded = worker?.leaseCount === 0 && !this.#options.isWanted(worker);
    const waitsOn = isIdle && isNewest && isUnneeded && now < until;
    if (waitsOn && now < entry.dueAt) return true;
    entry.dueAt = waitsOn ? now + roundMs : 0;
    waiting.isDormant ||= waitsOn;
    // The runner is not silent: it waits for this answer.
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
   * Releases at-most-once leases that no process holds. The release goes the way of reports, and says that all points may have
   * begun which are claimed when it is sent. So no claim may be sent with it.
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
    // Two waiting claims of one session could be answered with the same task.
    const former = this.#waiting?.entry;
    if (former !== undefined) former.dueAt = 0;
    const { table, clock, pace } = this.#options;
    const worker = table.worker(this.worker);
    assert(worker?.incarnation === this.session, 'the session exists in the replicated state');
    const leasesMax = Math.min(worker.slots, worker.leaseCount + tasksMax);
    // The session of a runner that is gone lasts that much longer.
    const until = clock.now() + Math.min(waitMs, pace.enforcedTtlMs);
    this.#waiting = { entry, leasesMax, roundMs: this.#roundMs(claim), until, isDormant: false };
    if (former !== undefined) this.#settle(former, 0);
  }

  #sendKeepAlive({ draining }: RunnerClaim | RunnerReport): void {
    this.#awaitsKeepAlive = null;
    // Names all leases, so that the leader sends no orders: each answer has those that its request lacks.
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

  /** A leader that was about to end the session ignores reports, and may then not have ended it. */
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

  /** The outputs cannot be stored: the lease lives, but its task must end. */
  #refusedOutputs({ epoch, outputs }: RunnerReport): PolarisError {
    const [, job] = this.#leaseOf(epoch);
    const schemas = new Set(outputs.map(({ handle }) => handle.schema));
    if (job?.schema) schemas.add(job.schema.schema);
    const code = schemas.size > 1 ? 'SCHEMA_CONFLICT' : 'BLOB_CONDEMNED';
    return new PolarisError(code, `the outputs of epoch ${epoch} cannot be stored: end its task`);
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
      // A runner may ignore the tasks in the answer to a report, so the only order goes to a claim.
      if (isAtMostOnce(job) && (kind !== 'claim' || this.#singleOrders.wasSent(epoch))) continue;
      // Runners of all builds ask for rows if there is a handle, and name them by their points.
      const input = job.spec.input ?? streamRowsFor(this.#options.table, job, task)?.slices?.[0]?.handle ?? null;
      const order = this.#options.pace.paced(orderOf(job, task, null));
      orders.push({ ...order, ...kindsIn(this.#options.table), ...this.#options.gapOf(task), input });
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

/** Why a report is refused; null when it is not. */
function refusalOf({ epoch, ending }: RunnerReport, { state }: ReportResult): PolarisError | null {
  if (state === 'stale') return staleEpoch(epoch);
  if (ending === null || state === 'ended') return null;
  return new PolarisError('OVERLOADED', `the log could not take the end of epoch ${epoch}; send it again`);
}

/** The first point that the runner of a task may not begin. A pipeline begins all at once. */
export function limitOf(table: StateView, task: Task, { spec }: JobView): Point {
  return offersPipeline(table.worker(task.worker), spec.name) ? task.end : windowEnd(task, spec.options);
}
