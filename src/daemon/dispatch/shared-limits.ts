/**
 * SharedLimits: for each named limit, the unfinished jobs that name it, their live tasks, and its meter.
 *
 * All of it follows from the state, except the meters. A limit that a job names may be missing, if it was removed before a retry:
 * the job then gets no task.
 */

import type { JobId } from '../../base/types.ts';
import type { StateEvent } from '../../state/model/events.ts';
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
  readonly #members = new Map<JobId, Member>();
  /** Without limits that no job names. */
  readonly #ofLimit = new Map<string, Members>();
  readonly #meters = new Map<string, LimitMeter>();

  constructor(table: StateView) {
    this.#table = table;
  }

  /** To be called for each job that existed before this leader. */
  adopt(job: JobView, now: number): void {
    this.#follow(job.spec.id);
    if (job.startedAt !== null) for (const name of this.namesOf(job.spec.id)) this.#meter(name, now, true);
  }

  applied(event: StateEvent, now: number): void {
    if (event.kind === 'limit-changed') this.#changed(event.name, now);
    else if ('job' in event && event.kind !== 'task-progressed') this.#follow(event.job);
  }

  #follow(id: JobId): void {
    const job = this.#table.job(id);
    const before = this.#members.get(id);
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
    if (limit === undefined) this.#meters.delete(name);
    else this.#meters.get(name)?.define(limit, now);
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
  meter(name: string, now: number): LimitMeter | null {
    return this.#meter(name, now, false);
  }

  metersOf(job: JobId, now: number): LimitMeter[] {
    return this.namesOf(job).flatMap((name) => this.meter(name, now) ?? []);
  }

  /** Why a job gets no task or no call because of a limit, other than to keep its rates; null if nothing holds it. */
  blockedReason({ spec, taskCount }: JobView, now: number): string | null {
    for (const known of this.namesOf(spec.id)) {
      const { name } = partsOf(known);
      const meter = this.meter(known, now);
      if (meter === null) return missingLimitText(name);
      const { heldMs } = meter.use(now);
      if (heldMs > 0)
        return `the service of the limit ${name} has asked to wait for ${Math.ceil(heldMs / 1_000)} s more`;
      if (taskCount === 0 && this.roomOf(known) <= 0) return `other jobs have all tasks of the limit ${name}`;
    }
    return null;
  }

  #meter(name: string, now: number, isInherited: boolean): LimitMeter | null {
    const known = this.#meters.get(name);
    if (known !== undefined) return known;
    const limit = this.#table.namedLimit(name);
    if (limit === undefined) return null;
    const meter = new LimitMeter(limit, now, isInherited);
    this.#meters.set(name, meter);
    return meter;
  }
}
