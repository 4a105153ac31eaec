/**
 * SharedLimits: for each named limit, the unfinished jobs that name it, their live tasks, and its meter.
 *
 * All of it follows from the state, except the meters, and the waits that services have asked of metered jobs. A limit that a job names may be missing, if it was removed before a retry:
 * the job then gets no task.
 */

import { ROWS_BEGUN, type Units } from '../../base/spending.ts';
import type { JobId } from '../../base/types.ts';
import type { StateEvent } from '../../state/model/events.ts';
import { rowRateOf } from '../../state/model/metering.ts';
import { missingLimitText, NO_LIMITS } from '../../state/model/named-limits.ts';
import type { JobView, StateView } from '../../state/model/views.ts';
import { partsOf, qualified } from '../../state/namespaces/namespace.ts';
import { LimitMeter } from './limit-meter.ts';

/** What a job was last counted with. */
interface Member {
  /** With their namespace. */
  readonly limits: readonly string[];
  readonly tasks: number;
}

interface Members {
  readonly jobs: Set<JobId>;
  tasks: number;
}

export class SharedLimits {
  readonly #table: StateView;
  readonly #stamp: () => number;
  readonly #members = new Map<JobId, Member>();
  /** Without limits that no job names. */
  readonly #ofLimit = new Map<string, Members>();
  readonly #meters = new Map<string, LimitMeter>();
  /** A job with a rate in rows has a meter of its own, which begins empty under each leader. */
  readonly #rowMeters = new Map<JobId, { readonly rate: string | null; readonly meter: LimitMeter }>();
  /** By running job, the monotonic time from which its calls may begin. */
  readonly #heldUntil = new Map<JobId, number>();

  /** @param stamp the time of the cluster */
  constructor(table: StateView, now: number, stamp: () => number) {
    this.#table = table;
    this.#stamp = stamp;
    for (const limit of table.namedLimits()) {
      const meter = new LimitMeter(limit, now);
      meter.inherit(limit, now, stamp());
      this.#meters.set(limit.name, meter);
    }
  }

  applied(event: StateEvent, now: number): void {
    // The job tries its service again at once, as after a pause.
    if (event.kind === 'metadata-set' || event.kind === 'code-set') this.#heldUntil.delete(event.job);
    if (event.kind === 'limit-changed') this.#changed(event.name, now);
    else if (event.kind === 'clock-corrected') this.#inheritAgain(now);
    else if ('job' in event && event.kind !== 'task-progressed') this.follow(event.job);
  }

  /** Recounts the job's tasks in its limits. A new leader calls this for each existing job. */
  follow(id: JobId): void {
    const job = this.#table.job(id);
    const before = this.#members.get(id);
    if (job?.state !== 'running') this.#heldUntil.delete(id);
    if (job?.finishedAt !== null) this.#rowMeters.delete(id);
    const named = job === undefined || job.finishedAt !== null ? NO_LIMITS : job.controls.limits;
    if (before === undefined && named.length === 0) return;
    const limits = named.map((name) => qualified(job?.spec.namespace ?? '', name));
    const tasks = job?.taskCount ?? 0;
    for (const name of limits) {
      const members = this.#ofLimit.get(name) ?? { jobs: new Set(), tasks: 0 };
      members.jobs.add(id);
      members.tasks += tasks;
      this.#ofLimit.set(name, members);
    }
    for (const name of before?.limits ?? NO_LIMITS) this.#uncount(id, name, before?.tasks ?? 0, limits.includes(name));
    if (limits.length === 0) this.#members.delete(id);
    else this.#members.set(id, { limits, tasks });
  }

  #uncount(id: JobId, name: string, tasks: number, stays: boolean): void {
    const members = this.#ofLimit.get(name);
    if (members === undefined) return;
    members.tasks -= tasks;
    if (stays) return;
    members.jobs.delete(id);
    this.#meters.get(name)?.forget(id);
    if (members.jobs.size === 0) this.#ofLimit.delete(name);
  }

  #changed(name: string, now: number): void {
    const limit = this.#table.namedLimit(name);
    const meter = this.#meters.get(name);
    if (limit === undefined) this.#meters.delete(name);
    else if (meter === undefined) this.#meters.set(name, new LimitMeter(limit, now));
    else meter.define(limit, now);
  }

  /** After a restart of all nodes, only the corrected time shows how much of a debt has been paid meanwhile. */
  #inheritAgain(now: number): void {
    for (const limit of this.#table.namedLimits()) {
      const meter = this.#meters.get(limit.name);
      if (meter?.isAsInherited) meter.inherit(limit, now, this.#stamp());
    }
  }

  /** With their namespace. */
  namesOf(job: JobId): readonly string[] {
    return this.#members.get(job)?.limits ?? NO_LIMITS;
  }

  jobsOf(name: string): readonly JobId[] {
    return [...(this.#ofLimit.get(name)?.jobs ?? [])];
  }

  tasksOf(name: string): number {
    return this.#ofLimit.get(name)?.tasks ?? 0;
  }

  /** Further tasks that its jobs may get; negative after its `tasks` was lowered. */
  roomOf(name: string): number {
    const limit = this.#table.namedLimit(name);
    return limit === undefined ? 0 : (limit.tasks ?? Number.POSITIVE_INFINITY) - this.tasksOf(name);
  }

  isFull(job: JobId): boolean {
    return this.namesOf(job).some((name) => this.roomOf(name) <= 0);
  }

  /** Null for a limit that does not exist. */
  meter(name: string): LimitMeter | null {
    return this.#meters.get(name) ?? null;
  }

  /** The meters that admit the calls of a job. */
  metersOf(job: JobId, now: number): LimitMeter[] {
    const rate = this.#table.job(job)?.controls.rate ?? null;
    const rows = rowRateOf({ rate });
    if (rows === null) return this.namedMetersOf(job);
    const known = this.#rowMeters.get(job);
    const meter =
      known?.rate === rate ? known.meter : new LimitMeter({ rates: { [ROWS_BEGUN]: rows }, tasks: null }, now);
    this.#rowMeters.set(job, { rate, meter });
    return [...this.namedMetersOf(job), meter];
  }

  namedMetersOf(job: JobId): LimitMeter[] {
    return this.namesOf(job).flatMap((name) => this.meter(name) ?? []);
  }

  /**
   * A service has refused calls of the job. It waits, and so do the other jobs under its rates. A limit with only `tasks` is
   * usually about something else, such as a database.
   */
  refused(job: JobId, count: number, waitMs: number, now: number): void {
    const meters = this.namedMetersOf(job);
    if (!meters.some(({ hasRates }) => hasRates) && waitMs > this.heldMs(job, now))
      this.#heldUntil.set(job, now + waitMs);
    for (const meter of meters) {
      meter.refused(count, now);
      meter.hold(waitMs, now);
    }
  }

  /** Of a job under no rate. Any other is held by its meters. */
  heldMs(job: JobId, now: number): number {
    return Math.max(0, (this.#heldUntil.get(job) ?? now) - now);
  }

  /** What a limit owes; null if the log need not be told. */
  unrecordedDebt(name: string, now: number): Units | null {
    const limit = this.#table.namedLimit(name);
    return (limit && this.meter(name)?.unrecordedDebt(limit, now, this.#stamp())) ?? null;
  }

  /** Why a job gets no task or no call because of a limit, other than to keep its rates; null if nothing holds it. */
  blockedReason({ spec, taskCount }: JobView, now: number): string | null {
    for (const known of this.namesOf(spec.id)) {
      const { name } = partsOf(known);
      const meter = this.meter(known);
      if (meter === null) return missingLimitText(name);
      const { heldMs } = meter.use(now);
      if (heldMs > 0)
        return `the service of the limit ${name} has asked to wait for ${Math.ceil(heldMs / 1_000)} s more`;
      if (taskCount === 0 && this.roomOf(known) <= 0) return `other jobs have all tasks of the limit ${name}`;
    }
    const heldMs = this.heldMs(spec.id, now);
    return heldMs > 0 ? `its service has asked to wait for ${Math.ceil(heldMs / 1_000)} s more` : null;
  }
}
