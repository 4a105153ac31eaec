/**
 * RunnerGateway: serves runners, the workers outside the cluster, on the leader.
 *
 * Each request becomes the messages that a node would send, so sessions, epochs, windows and claims are those of the
 * leader and its state, and runners get the same guarantees as nodes. The gateway stores nothing that must survive the
 * leader: the next one starts with an empty gateway, and runners continue with their leases.
 *
 * A node can be granted tasks at any time during its session. A runner cannot be notified, so it is granted tasks only
 * while it has a *claim* open, which is a long poll for work.
 *
 * Invariants:
 * - A request needs the instance id of its session, and a token for all its job types.
 * - A join replaces a session only if it names that session, because proxies may deliver an old request again.
 * - A leader that may have been deposed does not answer.
 * - A runner holds no more leases than it has asked for.
 */

import { must, unreachable } from '../base/assert.ts';
import { setBounded } from '../base/collections/maps.ts';
import { Pool } from '../base/collections/pool.ts';
import { PolarisError } from '../base/errors.ts';
import { isRunner, MAY_HAVE_DIED } from '../base/ids/runner-id.ts';
import { WORKERS_MAX } from '../base/limits.ts';
import { rangeText } from '../base/text/range-text.ts';
import type { Epoch, Incarnation, InstanceId, JobId, LogIndex, NodeId, Range } from '../base/types.ts';
import type { RunnerAnswer, RunnerClaim, RunnerJoin, RunnerReport, RunnerRequest } from '../protocol/api/runner-api.ts';
import type { LeaderContext } from '../protocol/interfaces/leader-context.ts';
import type { Done, Result, RunnerDemand } from '../protocol/interfaces/node-api.ts';
import type { LeaderMessage, ReportResult } from '../protocol/wire/messages.ts';
import { DOUBT_LENGTH_MAX } from '../state/model/doubts.ts';
import type { JobSpec } from '../state/model/job-types.ts';
import { offersPipeline } from '../state/model/pipelines.ts';
import { partsOfReason } from '../state/model/reasons.ts';
import { clipText } from '../state/model/text.ts';
import type { WorkerView } from '../state/model/views.ts';
import { refusalOfWork } from '../state/model/worker-rights.ts';
import { namespaceOfWorker } from '../state/namespaces/namespace.ts';
import { NameConflicts } from './name-conflicts.ts';
import { RUNNERS_PER_TURN, RunnerQueue, type RunnerQueueOptions } from './runner-queue.ts';
import { limitOf, RunnerSession, type RunnerSessionOptions } from './runner-session.ts';
import { WantedTypes } from './wanted-types.ts';

/** The limit on runners per namespace. */
export const RUNNERS_MAX = WORKERS_MAX / 2;
/**
 * The limit on runners across all namespaces. It leaves room for nodes, so that runners cannot prevent them from
 * joining.
 */
export const RUNNERS_TOTAL_MAX = WORKERS_MAX - 1_000;
/** The number of ended tasks that are remembered, so that a repeated final report gets the same answer. */
export const ENDED_EPOCHS_REMEMBERED = 10_000;

export interface RunnerGatewayOptions
  extends LeaderContext<'prng' | 'fresh' | 'wake'>,
    Omit<RunnerSessionOptions, 'isWanted' | 'ended'>,
    Pick<RunnerQueueOptions, 'timers' | 'acceptedCount'> {
  /** Called when a valid request of the worker arrives, even if it has to queue. */
  readonly arrived: (worker: NodeId) => void;
  /** Asks the leader to answer the worker's last keep-alive, if it could not do so earlier. */
  readonly retryAnswer: (worker: NodeId) => void;
  /** Called when the worker is ready to be granted a task. */
  readonly available: (worker: NodeId) => void;
}

/** A join whose entry is not applied yet, and the requests that wait for it. */
interface Joining {
  readonly nonce: number;
  readonly instanceId: InstanceId;
  /** The applied index when the join arrived. The new session's incarnation, which is a log index, will be higher. */
  readonly after: LogIndex;
  readonly waiting: Set<Done<RunnerAnswer>>;
}

/** A task's final report, and the result that it got. */
type Ended = Pick<RunnerReport, 'worker' | 'session' | 'ending' | 'cursor'> & { readonly result: ReportResult };

const NOTHING = { task: null, orders: [], stop: [], release: [], shrink: [], drain: false } as const;
const NOT_WITHDRAWN = () => {};

export class RunnerGateway {
  readonly #options: RunnerGatewayOptions;
  readonly #sessions = new Map<NodeId, RunnerSession>();
  /** The sessions that have received reports in this turn. */
  readonly #reporting = new Set<RunnerSession>();
  /**
   * The pending joins. A worker has at most one, because a second entry would end the session that the first one opens.
   */
  readonly #joining = new Map<NodeId, Joining>();
  /** Counts the sessions and the pending joins of each namespace. */
  readonly #runners = new Pool(RUNNERS_MAX);
  /**
   * Recently ended tasks. Without them, a runner that repeats its final report would be told that it has lost the
   * lease.
   */
  readonly #ended = new Map<Epoch, Ended>();
  readonly #conflicts = new NameConflicts();
  readonly #wantedTypes = new WantedTypes();
  /** Set when a job type gets its first active job, so that dormant claims are re-examined at the next flush. */
  #hasNewWork = false;
  readonly #queue: RunnerQueue;
  /**
   * The sessions that the current tick has yet to visit, since a tick may span several turns; null when it is complete.
   */
  #unticked: Iterator<RunnerSession> | null = null;

  constructor(options: RunnerGatewayOptions) {
    this.#options = options;
    for (const { id } of options.table.workers()) this.count(id, 1);
    this.#queue = new RunnerQueue({
      ...options,
      ttlMs: () => options.pace.enforcedTtlMs,
      serve: (request, done) => this.#admit(request, done),
    });
  }

  // ---- from runners ---------------------------------------------------------------------------------------------

  /** Calls `done` once, unless the request is withdrawn with the returned function. */
  ask(request: RunnerRequest, done: Done<RunnerAnswer>): () => void {
    if (request.kind !== 'join' && this.#faultOf(request) === null) {
      this.#options.arrived(request.worker);
      this.#conflicts.heard(request.worker, this.#options.clock.now());
    }
    return this.#queue.add(request, done);
  }

  #admit(request: RunnerRequest, done: Done<RunnerAnswer>): () => void {
    const refusal = this.refusalOf(request);
    if (refusal !== null) {
      done({ ok: false, error: refusal });
      return NOT_WITHDRAWN;
    }
    return request.kind === 'join' ? this.#join(request, done) : this.#serve(request, done);
  }

  /** Returns how many leases a worker may hold. A runner gets only as many as its open claim asks for. */
  leasesMax(worker: WorkerView): number {
    return isRunner(worker.id) ? (this.#sessionOf(worker)?.leasesMax ?? 0) : worker.slots;
  }

  /**
   * Whether the runner has asked for moving windows and can use one for this job. A pipeline cannot, as it begins all
   * its points at once.
   */
  movesWindow(runner: NodeId, { name }: JobSpec): boolean {
    const worker = this.#options.table.worker(runner);
    return worker !== undefined && this.#sessionOf(worker)?.movesWindows === true && !offersPipeline(worker, name);
  }

  /** Whether a runner of this job type has claimed without asking for moving windows. */
  hasFixedWindows(name: string): boolean {
    return [...this.#options.table.workers()].some(
      (worker) => this.#sessionOf(worker)?.movesWindows === false && worker.offers.some((offer) => offer.name === name),
    );
  }

  /** Returns the error with which a request must be refused; null if it is allowed. */
  refusalOf(request: RunnerRequest | (RunnerDemand & { readonly kind: 'demand' })): PolarisError | null {
    return this.#options.fresh() ? this.#faultOf(request) : new PolarisError('NO_LEADER');
  }

  #faultOf(request: RunnerRequest | (RunnerDemand & { readonly kind: 'demand' })): PolarisError | null {
    const { table } = this.#options;
    const worker = table.worker(request.worker);
    if (worker !== undefined && worker.instanceId !== request.instanceId) {
      const isAlive = this.#conflicts.refuse(worker.id, request.instanceId, this.#options.clock.now());
      return this.#otherInstance(worker.id, isAlive);
    }
    // Check the token on every request, because the session may have been opened with another token or with other
    // rights.
    const offers = request.kind === 'join' ? request.offers : (worker?.offers ?? []);
    const forbidden = refusalOfWork(request.token, offers);
    if (forbidden !== null) return forbidden;
    if (request.kind === 'join') return worker === undefined ? this.#lackOfRoom(request.worker) : null;
    if (worker?.incarnation !== request.session) return sessionEnded(request.session);
    return request.kind === 'report' ? this.#beyondWindow(request) : null;
  }

  #otherInstance(worker: NodeId, isAlive = false): PolarisError {
    const status = isAlive
      ? 'is alive: stop it, or take another name'
      : `${MAY_HAVE_DIED}: the name is free once that session has been silent for ${this.#options.pace.enforcedTtlMs} ms`;
    return new PolarisError('INSTANCE_MISMATCH', `another instance has a session as ${worker}, and ${status}`);
  }

  #lackOfRoom(joining: NodeId): PolarisError | null {
    const runners = this.#runners;
    const full =
      runners.total < RUNNERS_TOTAL_MAX
        ? runners.refusal(must(namespaceOfWorker(joining), 'a runner has a namespace'), 'runners')
        : `there are ${RUNNERS_TOTAL_MAX} runners`;
    return full === null ? null : new PolarisError('OVERLOADED', `${full}; let some end, or give each more slots`);
  }

  /**
   * Validates a report against its lease. Returns null if it is valid, or if the lease is not this session's, which is
   * handled later.
   */
  #beyondWindow(report: RunnerReport): PolarisError | null {
    const { worker, session, epoch, cursor, begun, claimed, keep, outputs, checkpoint } = report;
    const { table } = this.#options;
    const task = table.task(epoch);
    const job = task && table.job(task.job);
    if (task === undefined || job === undefined || task.worker !== worker || task.incarnation !== session) return null;
    const { start, end } = task;
    const limit = limitOf(table, task, job);
    const bad = (what: string) => new PolarisError('BAD_REQUEST', `${what} (epoch ${epoch})`);
    if (cursor < start || cursor > end) return bad(`cursor ${cursor} is outside of the task ${rangeText(start, end)}`);
    if (checkpoint !== undefined && !offersPipeline(table.worker(worker), job.spec.name)) {
      return bad('only a job type that is offered as a pipeline has checkpoints');
    }
    const reached = begun ?? cursor;
    if (reached < cursor) return bad(`begun ${reached} is before the cursor ${cursor}`);
    if (reached > limit) {
      return bad(
        `points from ${limit} on may not be begun yet: report progress up to that point, and wait for the next limit`,
      );
    }
    if (claimed !== null && (claimed < cursor || claimed > end)) {
      return bad(`claimed ${claimed} must be between the cursor ${cursor} and the end ${end}`);
    }
    if (!areInOrder(outputs, { start, end: cursor })) {
      return bad(
        `outputs must ascend, not overlap, and be within ${rangeText(start, cursor)}, the task up to the cursor`,
      );
    }
    if (keep !== null && (keep < reached || keep > end)) {
      return bad(`keep ${keep} must be between the begun points and the end ${end}`);
    }
    return null;
  }

  #join(request: RunnerJoin, done: Done<RunnerAnswer>): () => void {
    const { table, prng, send } = this.#options;
    const { worker, instanceId, slots, offers, labels, replaces } = request;
    const pending = this.#joining.get(worker);
    if (pending !== undefined) return this.#joinPending(pending, request, done);
    const current = table.worker(worker);
    if (current !== undefined && current.incarnation !== replaces) {
      done({ ok: true, value: this.#welcome(worker, current.incarnation) });
      return NOT_WITHDRAWN;
    }
    const nonce = prng.integer(1, 2 ** 31);
    const waiting = new Set([done]);
    this.#joining.set(worker, { nonce, instanceId, after: table.appliedIndex, waiting });
    this.count(worker, 1);
    send(worker, { type: 'join', nonce, instanceId, address: 'http', slots, offers, ...(labels && { labels }) });
    return () => waiting.delete(done);
  }

  #joinPending({ instanceId, waiting }: Joining, request: RunnerJoin, done: Done<RunnerAnswer>): () => void {
    if (instanceId !== request.instanceId) {
      done({ ok: false, error: this.#otherInstance(request.worker) });
      return NOT_WITHDRAWN;
    }
    waiting.add(done);
    return () => waiting.delete(done);
  }

  #welcome(worker: NodeId, session: Incarnation): RunnerAnswer {
    return { worker, session, sessionTtlMs: this.#options.sessionTtlMs, ...NOTHING, ...this.#options.pace.fields };
  }

  #serve(request: RunnerClaim | RunnerReport, done: Done<RunnerAnswer>): () => void {
    const runner = this.#openSession(request);
    const settled = request.kind === 'report' ? this.#settledBefore(request) : null;
    if (request.kind === 'report') this.#passDoubt(request);
    const withdraw = runner.ask(request, settled, done);
    if (request.kind === 'report') this.#reporting.add(runner);
    if (runner.leasesMax > 0) this.#options.available(request.worker);
    return withdraw;
  }

  /** Passes a doubt on before its report. If the leader changes in between, the runner repeats that report. */
  #passDoubt({ worker, session, epoch, error }: RunnerReport): void {
    const [text] = partsOfReason(error ?? null, 'doubt') ?? [];
    const task = text ? this.#options.table.task(epoch) : undefined;
    if (!text || task?.worker !== worker || task.incarnation !== session) return;
    const doubt = { kind: 'error', text: clipText(text, DOUBT_LENGTH_MAX) } as const;
    this.#options.send(worker, { type: 'doubted', incarnation: session, job: task.job, doubt });
  }

  /** Returns the earlier result if this report repeats a final report that was already answered. */
  #settledBefore({ worker, session, epoch, ending, cursor }: RunnerReport): ReportResult | null {
    const ended = this.#ended.get(epoch);
    if (ended === undefined) return null;
    const isSame = ended.worker === worker && ended.session === session && ended.ending === ending;
    return isSame && ended.cursor === cursor ? ended.result : null;
  }

  // ---- from the leader ------------------------------------------------------------------------------------------

  receive(worker: NodeId, message: LeaderMessage): void {
    switch (message.type) {
      case 'joined':
        return this.#answerJoin(worker, { ok: true, value: this.#welcome(worker, message.incarnation) });
      case 'join-refused':
        return this.joinLost(worker, message.nonce, this.#joinError(worker, message.code, message.detail));
      case 'leases':
        return this.#session(worker, message.incarnation)?.leases(message);
      case 'reported':
        return this.#session(worker, message.incarnation)?.reported(message.sequence, message.results);
      case 'ended':
        return this.#closeSession(worker, message.incarnation);
      case 'leader':
      case 'doubt-recorded':
        return;
      // Runners own no partitions.
      case 'load-partitions':
      case 'step-partitions':
      case 'keep-partitions':
        return;
      default:
        return unreachable(message);
    }
  }

  /** Counts a worker that has joined (1) or left (-1). */
  count(worker: NodeId, change: 1 | -1): void {
    const namespace = namespaceOfWorker(worker);
    if (namespace !== null) this.#runners.add(namespace, change);
  }

  /** Updates the wanted job types after a job was submitted or has changed its state. */
  jobChanged(id: JobId): void {
    if (this.#wantedTypes.follow(id, this.#options.table.job(id))) this.#hasNewWork = true;
  }

  /** Fails the requests that wait for a join, after it was refused or its proposal has failed. */
  joinLost(worker: NodeId, nonce: number, error: PolarisError): void {
    if (this.#joining.get(worker)?.nonce === nonce) this.#answerJoin(worker, { ok: false, error });
  }

  /**
   * Answers claims that have waited long enough, and retries answers that were not possible before. Call it regularly.
   */
  tick(): void {
    if (this.#joining.size > 0 && this.#options.fresh()) this.#lookForJoined();
    this.#queue.tick();
    this.#unticked ??= this.#sessions.values();
    this.#tickSessions();
  }

  /**
   * Serves queued requests and passes this turn's reports to the leader. The leader calls this at the end of a turn.
   */
  flush(): void {
    this.#queue.flush();
    for (const runner of this.#reporting) runner.flush();
    this.#reporting.clear();
    if (this.#hasNewWork) this.#unticked = this.#sessions.values();
    this.#hasNewWork = false;
    this.#tickSessions();
    if (this.#unticked !== null) this.#options.wake();
  }

  /**
   * Continues the tick, but answers at most RUNNERS_PER_TURN runners, since a new job can make thousands of claims due
   * at once.
   */
  #tickSessions(): void {
    const now = this.#options.clock.now();
    for (let answered = 0; this.#unticked !== null && answered < RUNNERS_PER_TURN; ) {
      const { done, value: runner } = this.#unticked.next();
      if (done === true) this.#unticked = null;
      else if (runner.hasRequests) {
        this.#tickSession(runner, now);
        if (!runner.hasRequests) answered++;
      }
    }
  }

  #tickSession(runner: RunnerSession, now: number): void {
    if (!runner.tick(now)) return;
    this.#options.retryAnswer(runner.worker);
    if (runner.leasesMax > 0) this.#options.available(runner.worker);
  }

  /** Fails all open requests when the leadership ends. The outcome of those already passed to the leader is unknown. */
  close(): void {
    const error = new PolarisError('OUTCOME_UNKNOWN', 'the leader changed meanwhile; send it again');
    for (const worker of [...this.#joining.keys()]) this.#answerJoin(worker, { ok: false, error });
    for (const runner of this.#sessions.values()) runner.close(error);
    for (const { done } of this.#queue.takeAll()) done({ ok: false, error: new PolarisError('NO_LEADER') });
    this.#sessions.clear();
    this.#reporting.clear();
  }

  #answerJoin(worker: NodeId, result: Result<RunnerAnswer>): void {
    const waiting = this.#joining.get(worker)?.waiting ?? [];
    if (this.#joining.delete(worker)) this.count(worker, -1);
    for (const done of [...waiting]) done(result);
  }

  /** Answers joins that were applied while this leader had no quorum. */
  #lookForJoined(): void {
    for (const [worker, { instanceId, after }] of [...this.#joining]) {
      const current = this.#options.table.worker(worker);
      if (current?.instanceId !== instanceId || current.incarnation <= after) continue;
      this.#answerJoin(worker, { ok: true, value: this.#welcome(worker, current.incarnation) });
    }
  }

  #joinError(worker: NodeId, code: string, detail: string): PolarisError {
    return code === 'INSTANCE_MISMATCH' ? this.#otherInstance(worker) : new PolarisError('OVERLOADED', detail);
  }

  #openSession({ worker, session }: RunnerClaim | RunnerReport): RunnerSession {
    const known = this.#sessions.get(worker);
    if (known?.session === session) return known;
    const runner = new RunnerSession(worker, session, {
      ...this.#options,
      isWanted: (view) => this.#wantedTypes.concern(view),
      ended: (...end) => this.#remember(...end),
    });
    known?.close(sessionEnded(known.session));
    this.#sessions.set(worker, runner);
    return runner;
  }

  #closeSession(worker: NodeId, session: number): void {
    const runner = this.#session(worker, session);
    if (runner === undefined) return;
    this.#sessions.delete(worker);
    runner.close(sessionEnded(session));
  }

  #session(worker: NodeId, session: number): RunnerSession | undefined {
    const runner = this.#sessions.get(worker);
    return runner?.session === session ? runner : undefined;
  }

  #sessionOf({ id, incarnation }: WorkerView): RunnerSession | undefined {
    return this.#session(id, incarnation);
  }

  #remember({ worker, session, epoch, ending, cursor }: RunnerReport, result: ReportResult): void {
    setBounded(this.#ended, epoch, { worker, session, ending, cursor, result }, ENDED_EPOCHS_REMEMBERED);
  }
}

function sessionEnded(session: number): PolarisError {
  return new PolarisError(
    'SESSION_ENDED',
    `session ${session} has ended, and every lease with it: stop its tasks, and claim without a session`,
  );
}

/** Whether the outputs ascend, do not overlap, and are within the range. */
function areInOrder(outputs: readonly Range[], { start, end }: Range): boolean {
  let before = start;
  for (const output of outputs) {
    if (output.start < before || output.end <= output.start) return false;
    before = output.end;
  }
  return before <= end;
}
