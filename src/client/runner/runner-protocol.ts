/**
 * RunnerProtocol: a runner's side of the HTTP protocol (docs/extend/clients.md#runners), as a pure state machine.
 *
 * Its `leases` decide which tasks run; this part turns what they need into requests, and answers into instructions. The
 * driver sends `takeCalls()`, calls `answered` or `failed` of each one once, and `tick()` after `nextTickMs()`. After
 * an error that may be retried it first waits for `retryPauseMs()`, since the next request follows at once.
 *
 * Invariants:
 * - At most one claim, one renewal, and one report per task are in flight.
 * - A session begins only when no task of the previous session is running.
 */

import type { PolarisError } from '../../base/errors.ts';
import {
  CLAIM_WAIT_MS_MAX,
  CLIENT_RETRY_MS_MIN,
  CLIENT_TRY_MS,
  ERROR_TEXT_MAX,
  KEEP_ALIVES_PER_TTL,
  SESSION_TTL_MS,
} from '../../base/limits.ts';
import type { Epoch, Incarnation, Point } from '../../base/types.ts';
import type { RunnerJson, TaskJson } from '../../protocol/api/tasks.ts';
import type { Demand, TaskReport } from '../../protocol/wire/messages.ts';
import type { Delivery, JobOptions } from '../../state/model/job-types.ts';
import { clipText } from '../../state/model/text.ts';
import { LeaseHolder, type LeaseOrder } from '../../worker/core/lease-holder.ts';

/** A request times out after a quarter of the TTL, so that if two nodes hang, the third still answers in time. */
const RUNNER_TRIES_PER_TTL = 4;

/**
 * A request's timeout is extended by this multiple of the last latency. Giving up on a slow leader would add a new
 * connection, a forward and a retry to its load.
 */
const LATENCIES_AWAITED = 2;

/** An idle runner's claim long-polls for this fraction of the TTL, which leaves time to fail over if its node hangs. */
const IDLE_WAIT_TTL = 3 / 5;
/**
 * The longest timeout, as a fraction of the TTL, is that of an idle claim. A slow leader may die, and its successor
 * gives each session only one TTL.
 */
const LONGEST_TRY_TTL = IDLE_WAIT_TTL + 1 / RUNNER_TRIES_PER_TTL;
/**
 * A report replaces renewals for this fraction of the TTL. Even with timeouts at two hanging nodes, the total stays
 * below the ⅔ after which tasks stop.
 */
const REPORT_RENEWS_TTL = 1 / 8;
/** Like REPORT_RENEWS_TTL, but in multiples of the report interval that the leader has set. */
const REPORT_RENEWS_PACES = 1.25;

/** Minimum jitter of the pause before a retry. */
const RETRY_SPREAD_MS_MIN = 100;

interface RunnerProtocolOptions {
  readonly worker: string;
  /** A UUIDv4 of this process. */
  readonly instance: string;
  /** Names of job types. */
  readonly types: readonly string[];
  /** The names in `types` that are pipelines. */
  readonly pipelines?: readonly string[];
  readonly slots: number;
  /** Maximum number of tasks to start in total. */
  readonly tasksMax: number;
  readonly labels?: readonly string[];
  /** Whether reports would take CPU time from the points. False by default. */
  readonly isCpuShort?: () => boolean;
}

export type RunnerOrder = LeaseOrder & {
  readonly options: Pick<JobOptions, 'commitIntervalMs' | 'taskTimeoutMs' | 'pointsPerSecond' | 'checkpoints'> &
    Partial<Pick<JobOptions, 'maxAttempts'>>;
};

/** 'leave' is the last request of a runner: it releases what was granted in the last moment. */
type CallKind = 'join' | 'claim' | 'renew' | 'report' | 'leave';

/** The response to a request within a session. For a batched report, it has neither the session nor the pace. */
export type TaskAnswer = Omit<RunnerJson, 'worker' | 'session' | 'sessionTtlMs'> & Partial<Pick<RunnerJson, 'session'>>;

export type RunnerCall = Call<'join', RunnerJson> | Call<Question['kind'], TaskAnswer>;

interface Call<Kind, Answer> {
  readonly kind: Kind;
  /** The path, relative to /v1/tasks/. */
  readonly path: string;
  readonly body: object;
  readonly timeoutMs: number;
  readonly answered: (answer: Answer, now: number) => void;
  readonly failed: (error: PolarisError) => void;
}

interface Question {
  readonly kind: Exclude<CallKind, 'join'>;
  readonly fields: object;
  readonly waitMs?: number;
  /** The task's epoch, if the request is a report. */
  readonly epoch?: Epoch;
  readonly path?: string;
  readonly answered?: (answer: TaskAnswer, now: number) => void;
}

export class RunnerProtocol {
  readonly leases: LeaseHolder<RunnerOrder>;
  /** Tasks that were completed. */
  completed = 0;
  /** An error that no retry can change, and that ended this runner. */
  error: PolarisError | null = null;
  readonly #options: RunnerProtocolOptions;
  #session: { readonly id: Incarnation; readonly ttlMs: number } | null = null;
  /** The longer TTL and the pace that the last answer has granted, in a large fleet. */
  #extension: TaskAnswer['extension'];
  /** The last session that ended. */
  #former: Incarnation | null = null;
  /** The requests in flight: reports by epoch, and others by kind. */
  readonly #underWay = new Set<CallKind | Epoch>();
  /** The new end of each split task, until the leader knows it. */
  readonly #keeps = new Map<Epoch, Point>();
  /** Why the outputs of tasks cannot be stored. */
  readonly #refusals = new Map<Epoch, PolarisError>();
  #isRenewalDue = false;
  /** Send times of the last report, and of the last answered report. */
  #reportSentAt = Number.NEGATIVE_INFINITY;
  #answeredReportSentAt = Number.NEGATIVE_INFINITY;
  /** The request interval that the leader has set, and the send time of the last answered claim or renewal. */
  #paceMs = 0;
  #claimSentAt = Number.NEGATIVE_INFINITY;
  /** Arrival time of the last response, and the last measured latency, excluding any long-poll wait. */
  #answeredAt = 0;
  #latencyMs = 0;
  #hasLeft = false;

  constructor(options: RunnerProtocolOptions) {
    this.#options = options;
    const { slots, tasksMax } = options;
    // The code runs in the same process, so its progress is known exactly.
    this.leases = new LeaseHolder({ slots, tasksMax, exposure: () => 'reported' });
  }

  /** No lease is held, and there will be no further one. */
  get isOver(): boolean {
    const { isFinishing, size } = this.leases;
    return isFinishing && size === 0 && (this.#session === null || this.#hasLeft);
  }

  get tickMs(): number {
    return this.#ttlMs / KEEP_ALIVES_PER_TTL;
  }

  get #ttlMs(): number {
    return this.#extension?.ttlMs ?? this.#session?.ttlMs ?? SESSION_TTL_MS;
  }

  /**
   * Returns the pause after a failed request. A large fleet spreads its retries, since all its runners lose the leader
   * at once.
   *
   * @param random from 0 to 1
   */
  retryPauseMs(random: number): number {
    return CLIENT_RETRY_MS_MIN + random * Math.max(RETRY_SPREAD_MS_MIN, (this.#extension?.paceMs ?? 0) / 2);
  }

  /** Returns the delay until the next `tick`, which is at most `tickMs`. */
  nextTickMs(now: number): number {
    const leftMs = Math.ceil(this.#renewedUntil - now);
    return leftMs > 0 ? Math.min(leftMs, this.tickMs) : this.tickMs;
  }

  tick(now: number): void {
    this.leases.fence(now);
    this.leases.repeat();
    const pacedUntil = this.#claimSentAt + this.#paceMs;
    this.#isRenewalDue = this.leases.size > 0 && now >= Math.max(this.#renewedUntil, pacedUntil);
  }

  /**
   * The time until which reports make a renewal unnecessary. Repeating an unanswered report does not keep extending it.
   * With several tasks, reports do not count: they may be batched, and a batch's response omits the ended leases.
   */
  get #renewedUntil(): number {
    if (this.#session === null || this.leases.size > 1) return Number.NEGATIVE_INFINITY;
    const spanMs = Math.max(REPORT_RENEWS_TTL * this.#ttlMs, REPORT_RENEWS_PACES * this.#paceMs);
    const isAwaited = this.leases.all.some((epoch) => this.#underWay.has(epoch));
    const slackMs = isAwaited ? LATENCIES_AWAITED * this.#latencyMs : 0;
    return Math.min(this.#reportSentAt, this.#answeredReportSentAt + spanMs) + spanMs + slackMs;
  }

  /**
   * Returns a request's timeout. It also grows after a whole TTL without a response, since by then only an overloaded
   * leader can still have the session.
   */
  #timeoutMs(waitMs: number, now: number): number {
    const ttlMs = this.#ttlMs;
    const extraMs = Math.max(LATENCIES_AWAITED * this.#latencyMs, now - this.#answeredAt - ttlMs);
    return Math.min(LONGEST_TRY_TTL * ttlMs, waitMs + ttlMs / RUNNER_TRIES_PER_TTL + Math.floor(extraMs));
  }

  /** A split task begins no point at or beyond `end`. */
  kept(epoch: Epoch, end: Point): void {
    const kept = this.leases.kept(epoch, end);
    if (kept === null) return;
    this.#keeps.set(epoch, kept);
    this.leases.repeat();
  }

  /** Stops all tasks without a report. The next session replaces this one, so the cluster counts it as lost. */
  endSession(): void {
    this.#former = this.#session?.id ?? this.#former;
    this.#session = null;
    this.leases.close();
  }

  fail(error: PolarisError): void {
    this.error ??= error;
    this.leases.close();
  }

  // ---- requests -----------------------------------------------------------------------------------------------------

  /** Returns the requests to send now. */
  takeCalls(now: number): RunnerCall[] {
    if (this.error !== null) return [];
    const { leases } = this;
    if (this.#session === null) {
      const mayJoin = leases.size === 0 && !leases.isFinishing && !this.#underWay.has('join');
      return mayJoin ? [this.#join(now)] : [];
    }
    const calls: RunnerCall[] = [];
    for (const epoch of leases.due) {
      if (this.#underWay.has(epoch)) continue;
      const report = leases.report(epoch, 0, Infinity, {
        now,
        isBusy: this.#options.isCpuShort?.() === true,
      });
      if (report !== null || this.#keeps.has(epoch)) calls.push(this.#report(epoch, report, now));
    }
    // A drained runner also sends claims, to learn when the drain ends.
    const isWaiting = leases.vacancies > 0 || (leases.isDraining && !leases.isFinishing);
    if (isWaiting && !this.#underWay.has('claim')) {
      const part = leases.size === 0 && !leases.isDraining ? IDLE_WAIT_TTL : 1 / RUNNER_TRIES_PER_TTL;
      const waitMs = Math.min(part * this.#ttlMs, CLAIM_WAIT_MS_MAX);
      const fields = { max: leases.vacancies, waitMs, movingWindows: true };
      calls.push(this.#call({ kind: 'claim', fields, waitMs }, now));
    }
    if (this.#isRenewalDue && !this.#underWay.has('renew')) {
      calls.push(this.#call({ kind: 'renew', fields: { max: 0 } }, now));
    }
    this.#isRenewalDue = false;
    const isIdle = leases.size === 0 && !this.#underWay.has('claim') && !this.#underWay.has('leave');
    if (leases.isFinishing && isIdle && !this.#hasLeft) {
      leases.leave();
      calls.push(this.#call({ kind: 'leave', fields: { max: 0 } }, now));
    }
    return calls;
  }

  /** The request for a demand, which does not renew the session. Null if the lease is over. */
  demand({ epoch, ...demand }: Demand): Pick<RunnerCall, 'path' | 'body' | 'timeoutMs'> | null {
    if (this.#session === null || !this.leases.live.includes(epoch)) return null;
    const { worker, instance } = this.#options;
    const tryMs = this.#ttlMs / RUNNER_TRIES_PER_TTL;
    const waitMs = Math.min(tryMs, CLAIM_WAIT_MS_MAX);
    const body = { worker, instance, session: this.#session.id, ...demand, waitMs };
    return { path: `${epoch}/demand`, body, timeoutMs: waitMs + tryMs };
  }

  #join(sentAt: number): RunnerCall {
    const { worker, instance, slots, types, pipelines = [], labels = [] } = this.#options;
    const offers = types.map((name) => ({ name, ...(pipelines.includes(name) && { pipeline: true }) }));
    const replaces = this.#former === null ? {} : { replaces: this.#former };
    this.#underWay.add('join');
    return {
      kind: 'join',
      path: 'claim',
      body: { worker, instance, slots, offers, labels, ...replaces },
      timeoutMs: CLIENT_TRY_MS,
      answered: ({ session, sessionTtlMs, extension }, now) => {
        this.#underWay.delete('join');
        this.#session = { id: session, ttlMs: sessionTtlMs };
        this.#extension = extension;
        this.#answeredAt = now;
        this.#latencyMs = now - sentAt;
        this.leases.open(sessionTtlMs, sentAt, now);
      },
      failed: (error) => {
        this.#underWay.delete('join');
        if (!error.row.retry) this.fail(error);
      },
    };
  }

  /** Builds a report request. If `report` is null, it only sends the new end of a split task. */
  #report(epoch: Epoch, report: TaskReport | null, now: number): RunnerCall {
    const refusal = this.#refusals.get(epoch);
    const isConflict = report !== null && refusal?.code === 'SCHEMA_CONFLICT';
    const ending = isConflict ? 'fail' : (report?.ending ?? null);
    const keep = this.#keeps.get(epoch);
    // If outputs were refused, report no progress beyond the committed cursor.
    const isStill = report === null || refusal !== undefined;
    const checkpoint = isStill || ending !== null ? null : report.checkpoint;
    const cursor = isStill ? this.leases.committed(epoch) : report.cursor;
    // Without `claimed`, the leader claims a whole window.
    const claims = ending === null && this.leases.orderOf(epoch)?.reportGapMs !== undefined;
    const fields = {
      cursor,
      ...(claims && { claimed: isStill ? cursor : report.claimed }),
      outputs: isStill ? [] : report.outputs,
      ...(checkpoint !== null && { checkpoint }),
      ...(ending === null && keep !== undefined ? { keep } : {}),
      ...(ending === 'release' || ending === 'fail' ? { begun: report?.begun } : {}),
      ...(ending === 'fail' ? { error: clipText(refusal?.message ?? report?.error ?? '', ERROR_TEXT_MAX) } : {}),
      ...(ending === 'release' && report?.error ? { error: clipText(report.error, ERROR_TEXT_MAX) } : {}),
      ...(report?.spent !== undefined ? { spent: report.spent } : {}),
      ...(ending === 'fail' && report?.nonRetryable ? { nonRetryable: true } : {}),
    };
    this.#reportSentAt = now;
    const answered = ({ task }: TaskAnswer, at: number) => {
      this.#answeredReportSentAt = now;
      if (ending !== null || this.#keeps.get(epoch) === keep) this.#keeps.delete(epoch);
      if (ending !== null) this.#refusals.delete(epoch);
      if (ending === 'complete') this.completed++;
      if (task === null) return;
      // The answer to another report may name a checkpoint of other code.
      const stage = checkpoint === null ? null : (task.checkpoint ?? null);
      // For a task that claims its points ahead, the returned limit is its claim.
      this.leases.reported({ ...task, claimed: task.limit, checkpoint: stage }, at);
    };
    return this.#call({ kind: 'report', epoch, path: `${epoch}/${ending ?? 'progress'}`, fields, answered }, now);
  }

  /** Any request within a session also renews it. */
  #call({ kind, epoch, path = 'claim', fields, waitMs = 0, answered }: Question, sentAt: number): RunnerCall {
    const { worker, instance } = this.#options;
    const { live, isDraining } = this.leases;
    const session = this.#session;
    const key = epoch ?? kind;
    this.#underWay.add(key);
    return {
      kind,
      path,
      body: { worker, instance, session: session?.id, epochs: live, draining: isDraining, ...fields },
      timeoutMs: this.#timeoutMs(waitMs, sentAt),
      answered: (answer, now) => {
        this.#underWay.delete(key);
        if (this.#session !== session) return;
        if (kind === 'leave') this.#hasLeft = true;
        this.#answeredAt = now;
        if (now - sentAt >= waitMs) this.#latencyMs = now - sentAt - waitMs;
        this.leases.prove(sentAt, now, answer.extension?.ttlMs);
        if (kind !== 'report') this.#claimSentAt = Math.max(this.#claimSentAt, sentAt);
        if (answer.session !== undefined) this.#followPace(answer);
        answered?.(answer, now);
        // Do not split a task again until the leader knows of the previous split.
        const shrink = answer.shrink.filter((one) => !this.#keeps.has(one));
        this.leases.follow({ ...answer, shrink, orders: answer.tasks.map(orderOf) }, isDraining, now);
      },
      failed: (error) => {
        this.#underWay.delete(key);
        if (this.#session !== session) return;
        if (kind === 'leave') this.#hasLeft = true;
        else this.#failed(error, epoch);
      },
    };
  }

  #followPace({ extension, paceMs = 0 }: TaskAnswer): void {
    this.#extension = extension;
    this.#paceMs = extension?.paceMs ?? paceMs;
  }

  #failed(error: PolarisError, epoch: Epoch | undefined): void {
    const isRefusal = ['SCHEMA_CONFLICT', 'BLOB_CONDEMNED', 'BLOB_MISSING'].includes(error.code);
    if (error.code === 'SESSION_ENDED') this.endSession();
    else if (epoch !== undefined && error.code === 'STALE_EPOCH') this.leases.lose(epoch);
    else if (epoch !== undefined && isRefusal) {
      this.#refusals.set(epoch, error);
      this.leases.refuse(epoch);
    } else if (error.row.retry) this.leases.repeat();
    else this.fail(error);
  }
}

function orderOf(answered: TaskJson): RunnerOrder {
  const {
    delivery,
    commitEvery,
    commitIntervalMs,
    taskTimeoutMs,
    pointsPerSecond,
    checkpoints = null,
    maxAttempts,
    limit,
    ...task
  } = answered;
  return {
    ...task,
    claimed: limit,
    ...(task.reportGapMs !== undefined && delivery === 'at-least-once' && { isClaiming: true }),
    metadata: JSON.stringify(task.metadata),
    options: {
      delivery: delivery as Delivery,
      commitEvery,
      commitIntervalMs,
      taskTimeoutMs,
      pointsPerSecond,
      checkpoints,
      ...(maxAttempts !== undefined && { maxAttempts }),
    },
    checkpoint: task.checkpoint ?? null,
  };
}
