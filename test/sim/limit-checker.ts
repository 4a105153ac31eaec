/**
 * Limit checker: named limits and budgets, compared with the calls that job code really begins (task-calls.ts).
 * Requests are counted, since their estimates are exact.
 *
 * Checked: the calls that were requested and begun within any period keep to the rate · the jobs of a limit have no
 * more tasks than it allows · a job exceeds its budget only by calls that were under way when the leader changed · an
 * ended task of a job with a budget is charged at least what it has spent, also if its worker was lost.
 */
import { amountOf, perSecond } from '../../src/base/services/spending.ts';
import type { Epoch, JobId } from '../../src/base/types.ts';
import { LIMIT_BURST_MS } from '../../src/leader/dispatch/limit-meter.ts';
import type { TaskOrder } from '../../src/protocol/wire/messages.ts';
import type { JobView, StateView } from '../../src/state/model/views.ts';
import type { AppliedCommand, Auditor } from './auditor.ts';
import type { Trace } from './trace.ts';
import { expectThat } from './violation.ts';

/** A period begins so often, and so many are followed. */
const PERIOD_EVERY_MS = 1_000;
const PERIODS_MAX = 20;
/** The fastest clock of a host. */
const CLOCK_RATE_MAX = 1.06;

export interface Call {
  readonly job: JobId;
  readonly epoch: Epoch;
  readonly tokens: number;
  readonly isMetered: boolean;
  readonly requestedAt: number;
}

export interface BegunCall extends Call {
  readonly at: number;
}

/** From a moment until now. */
interface Period {
  readonly from: number;
  calls: number;
  /** Calls that it may have beyond its rate. */
  spare: number;
}

interface Account {
  calls: number;
  /** The number of calls made by leases that have ended. */
  ended: number;
  /** What it may have beyond its budget. */
  spare: number;
  /** The highest budget so far. */
  budget: number;
  /** The job has had a task while it had no budget. */
  wasFree: boolean;
}

interface Surroundings {
  readonly now: number;
  readonly models: ReadonlyMap<JobId, { readonly calls?: { readonly width: number } }>;
  check(run: () => void): void;
}

export class LimitChecker {
  readonly begun: BegunCall[] = [];
  /** The answer of the service: null, or a refusal that asks to wait for so many seconds. */
  answer: (call: BegunCall) => number | null = () => null;
  readonly #table: StateView;
  readonly #trace: Trace;
  readonly #world: Surroundings;
  readonly #periods = new Map<string, Period[]>();
  readonly #accounts = new Map<JobId, Account>();
  readonly #callsOfLease = new Map<Epoch, number>();

  constructor(auditor: Auditor, trace: Trace, world: Surroundings) {
    this.#table = auditor.table;
    this.#trace = trace;
    this.#world = world;
    auditor.onApplied((applied) => this.#applied(applied));
  }

  requested({ job, epoch, metered = false }: TaskOrder, tokens: number): Call {
    return { job, epoch, tokens, isMetered: metered, requestedAt: this.#world.now };
  }

  /** If it was admitted, the leader may give its request to another call. */
  dropped(call: Call): void {
    for (const periods of this.#periods.values()) {
      for (const period of periods) if (call.requestedAt < period.from) period.spare++;
    }
  }

  /** Returns the answer of the service. */
  began(call: Call): number | null {
    const begun = { ...call, at: this.#world.now };
    this.begun.push(begun);
    const job = this.#table.job(call.job);
    if (job !== undefined && call.isMetered) this.#world.check(() => this.#judge(job, call));
    const answer = this.answer(begun);
    this.#trace.count(answer === null ? 'limits: a call begins' : 'limits: a call is refused');
    return answer;
  }

  #judge(job: JobView, call: Call): void {
    for (const name of job.controls.limits) this.#isWithinRate(name, call);
    const account = this.#accountOf(job);
    account.calls++;
    this.#callsOfLease.set(call.epoch, (this.#callsOfLease.get(call.epoch) ?? 0) + 1);
    const { calls, budget, spare, wasFree } = account;
    expectThat(
      wasFree || calls <= budget + spare,
      () => `job ${call.job} begins call ${calls} with a budget of ${budget}`,
    );
  }

  #isWithinRate(name: string, { requestedAt }: Call): void {
    const rate = this.#table.namedLimit(name)?.rates.requests;
    if (rate === undefined) return;
    const now = this.#world.now;
    const periods = this.#periods.get(name) ?? [];
    for (const period of periods.filter(({ from }) => from <= requestedAt)) {
      const ms = now - period.from;
      const allowed = (perSecond(rate) * (ms * CLOCK_RATE_MAX + LIMIT_BURST_MS)) / 1_000 + 1 + period.spare;
      period.calls++;
      expectThat(
        period.calls <= allowed,
        () => `limit ${name} has let ${period.calls} calls begin in ${ms.toFixed(0)} ms`,
      );
    }
    if (now - (periods.at(-1)?.from ?? Number.NEGATIVE_INFINITY) < PERIOD_EVERY_MS) return;
    this.#periods.set(name, [...periods, { from: now, calls: 0, spare: 0 }].slice(-PERIODS_MAX));
  }

  #accountOf({ spec, controls }: JobView): Account {
    const account = this.#accounts.get(spec.id) ?? { calls: 0, ended: 0, spare: 0, budget: 0, wasFree: false };
    const budget = controls.budget?.requests;
    account.budget = Math.max(account.budget, budget ?? 0);
    account.wasFree ||= budget === undefined;
    this.#accounts.set(spec.id, account);
    return account;
  }

  #applied({ command, events }: AppliedCommand): void {
    if (command === null) this.#leaderChanged();
    for (const event of events) {
      // The rate of each period is that of one definition.
      if (event.kind === 'limit-changed') this.#periods.delete(event.name);
      const job = 'job' in event ? this.#table.job(event.job) : undefined;
      if (job === undefined) continue;
      if (event.kind === 'task-granted') this.#granted(job);
      if (event.kind === 'task-ended') this.#ended(job, event.epoch, event.how === 'expired');
      if (event.kind === 'job-state' && event.reason?.includes('of its budget'))
        this.#trace.count('limits: pause at the budget');
    }
  }

  /** The next leader may take calls that the former one has admitted for calls that wait. */
  #leaderChanged(): void {
    for (const [id, account] of this.#accounts) {
      account.spare += (this.#table.job(id)?.taskCount ?? 0) * (this.#world.models.get(id)?.calls?.width ?? 0);
    }
    for (const periods of this.#periods.values()) for (const period of periods) period.spare++;
  }

  #granted(job: JobView): void {
    if (this.#world.models.get(job.spec.id)?.calls !== undefined) this.#accountOf(job);
    for (const name of job.controls.limits) {
      const limit = this.#table.namedLimit(name);
      const jobs = [...this.#table.jobs()].filter(({ controls }) => controls.limits.includes(name));
      const tasks = jobs.reduce((sum, { taskCount }) => sum + taskCount, 0);
      const allowed = limit === undefined ? 0 : (limit.tasks ?? Number.POSITIVE_INFINITY);
      expectThat(tasks <= allowed, () => `limit ${name} allows ${allowed} tasks, and its jobs have ${tasks}`);
      if (tasks === allowed) this.#trace.count('limits: the last task that a limit allows');
    }
  }

  #ended(job: JobView, epoch: Epoch, isLost: boolean): void {
    const account = this.#accounts.get(job.spec.id);
    if (account === undefined) return;
    const calls = this.#callsOfLease.get(epoch) ?? 0;
    account.ended += calls;
    if (account.wasFree) return;
    if (isLost && calls > 0) this.#trace.count('limits: a lost task is charged');
    const charged = amountOf(job.spentByEnded, 'requests');
    expectThat(charged >= account.ended, () => `job ${job.spec.id} is charged ${charged} of ${account.ended} calls`);
  }
}
