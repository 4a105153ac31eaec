/**
 * Control checker: schedules, chains of jobs and notices, compared with the log.
 *
 * Checked: a job starts only when its predecessor is done, or when an operator resumes it, and is paused with a reason
 * when the predecessor ends otherwise · no task is granted before the start time of its job · the jobs of one schedule
 * do not overlap, and each due time creates a job or is counted as skipped · a notice is about a run that has ended,
 * with the idempotency key of that run, or about a pause that no user asked for, with a key of its own · a notice
 * counts as delivered only when its receiver accepted it · in the end all notices are delivered.
 *
 * The checker keeps its own records, and does not read the fields of the state machine that have the same purpose.
 */

import { must } from '../../src/base/assert.ts';
import type { JobId } from '../../src/base/types.ts';
import type { Command } from '../../src/state/commands/table.ts';
import { isFinished } from '../../src/state/job/job-lifecycle.ts';
import type { StateEvent } from '../../src/state/model/events.ts';
import type { JobState } from '../../src/state/model/job-types.ts';
import { REASONS } from '../../src/state/model/reasons.ts';
import type { JobView, StateView } from '../../src/state/model/views.ts';
import { supports } from '../../src/state/upgrade/replay-rules.ts';
import type { AppliedCommand, Auditor } from './auditor.ts';
import type { HookServices, Notice } from './hook-services.ts';
import type { Trace } from './trace.ts';
import { expectThat } from './violation.ts';

type CommandOf<K extends Command['kind']> = Extract<Command, { readonly kind: K }>;

interface ScheduleRecord {
  lastJob: JobId | null;
  skipped: number;
  /** The last due time that has passed. */
  passed: number;
}

export class ControlChecker {
  readonly #table: StateView;
  readonly #trace: Trace;
  readonly #hookServices: Pick<HookServices, 'hasAccepted'>;
  readonly #states = new Map<JobId, JobState>();
  /** The predecessor of these jobs was done while they followed it. Its sink may have lost points since. */
  readonly #freed = new Set<JobId>();
  /** Jobs that an operator resumed. */
  readonly #resumed = new Set<JobId>();
  readonly #finishedRuns = new Map<JobId, number>();
  /** How often a job has paused itself. */
  readonly #pauses = new Map<JobId, number>();
  readonly #followers = new Map<JobId, JobId[]>();
  readonly #schedules = new Map<string, ScheduleRecord>();

  constructor(auditor: Auditor, trace: Trace, hookServices: Pick<HookServices, 'hasAccepted'>) {
    this.#table = auditor.table;
    this.#trace = trace;
    this.#hookServices = hookServices;
    auditor.onApplied((applied) => this.#applied(applied));
  }

  /** Open jobs that cannot start yet: their predecessor is paused, or their start time is far ahead. */
  isExcused({ spec, waitsFor, createdAt, tasks }: JobView, farMs: number): boolean {
    if (tasks.length > 0) return false;
    const { shiftMs, elapsedMs } = this.#table.clock;
    // The clock may have been set back since the job was created.
    const now = elapsedMs > 0 ? shiftMs + elapsedMs : createdAt;
    if ((spec.options.at ?? 0) > now + farMs) return true;
    if (waitsFor === null) return false;
    const before = this.#table.job(waitsFor);
    return before !== undefined && (before.state === 'paused' || this.isExcused(before, farMs));
  }

  /** Jobs with undelivered notices. */
  get untold(): readonly JobId[] {
    return [...this.#table.jobs()]
      .filter((job) => job.untold.length > 0 || this.#isPauseUntold(job))
      .map(({ spec }) => spec.id);
  }

  #isPauseUntold({ spec, state, reason }: JobView): boolean {
    if (spec.options.notifyPauses !== true || spec.options.onDone === null || !isOwnPause(state, reason)) return false;
    return !this.#hookServices.hasAccepted(`${spec.id}/pause/${this.#pauses.get(spec.id)}`);
  }

  noticed({ job, run, state, key }: Notice): void {
    if (state === 'paused') {
      const pause = Number(key.replace(`${job}/pause/`, ''));
      const isWanted = this.#table.job(job)?.spec.options.notifyPauses === true;
      const isTrue = isWanted && pause >= 1 && pause <= (this.#pauses.get(job) ?? 0);
      return expectThat(isTrue, () => `a pause of job ${job} is announced with the key ${key}`);
    }
    expectThat(key === `${job}/${run}`, () => `the end of run ${run} of job ${job} is announced with the key ${key}`);
    const ended = this.#finishedRuns.get(job) ?? 0;
    expectThat(
      run <= ended,
      () => `the end of run ${run} of job ${job} is announced, but only ${ended} runs have ended`,
    );
  }

  checkAll(): void {
    for (const { spec, state, run, untold } of this.#table.jobs()) {
      if (spec.options.onDone === null || !isFinished(state)) continue;
      // The notice of a job that finished last may still be pending.
      const isTold = this.#hookServices.hasAccepted(`${spec.id}/${run}`) || untold.some((end) => end.run === run);
      expectThat(isTold, () => `the end of run ${run} of job ${spec.id} was not announced`);
    }
  }

  #applied({ command, outcome, events }: AppliedCommand): void {
    if (command === null) return;
    const isDone = outcome.kind === 'ok';
    if (command.kind === 'control-job' && command.action === 'resume' && isDone) {
      if (this.#states.get(command.id) === 'paused') this.#resumed.add(command.id);
    }
    for (const event of events) this.#event(event, command);
    switch (command.kind) {
      case 'retry-job':
        if (isDone) this.#retried(command.id);
        return;
      case 'put-schedule':
        return this.#put(command, isDone);
      case 'drop-schedule':
        this.#schedules.delete(command.key);
        return;
      case 'retime-schedule': {
        const record = this.#schedules.get(command.key);
        this.#trace.count('schedule: continued after the clock was set back');
        // Due times are repeated from here on.
        if (isDone && record !== undefined && command.nextAt !== null) record.passed = command.nextAt - 1;
        return;
      }
      case 'fire-schedule':
        return this.#fired(command, outcome.kind === 'created');
      case 'pause-notified':
        return expectThat(
          this.#hookServices.hasAccepted(`${command.id}/pause/${command.pause}`),
          () => `pause ${command.pause} of job ${command.id} counts as announced, but no receiver accepted it`,
        );
      case 'job-notified': {
        const job = this.#table.job(command.id);
        // Notices to Masters are checked in auditor.ts.
        if (!isDone || job === undefined || job.spec.options.onDone === null) return;
        const isTaken = this.#hookServices.hasAccepted(`${command.id}/${command.run}`);
        expectThat(
          isTaken,
          () => `run ${command.run} of job ${command.id} counts as announced, but no receiver accepted it`,
        );
        return;
      }
      default:
    }
  }

  #event(event: StateEvent, command: Command): void {
    switch (event.kind) {
      case 'job-submitted':
        this.#states.set(event.job, 'pending');
        return this.#submitted(event.job);
      case 'job-state':
        this.#states.set(event.job, event.state);
        if (isOwnPause(event.state, event.reason)) this.#pauses.set(event.job, (this.#pauses.get(event.job) ?? 0) + 1);
        // A job without points starts without a grant.
        if (event.state === 'running') this.#mayBegin(event.job);
        return;
      case 'task-granted':
        return this.#granted(event.job, command);
      case 'job-finished':
        this.#finishedRuns.set(event.job, event.run);
        for (const follower of this.#followers.get(event.job) ?? [])
          this.#followed(follower, event.job, event.state === 'done' && !this.#isUnverified(event.job));
        return;
      default:
    }
  }

  #submitted(id: JobId): void {
    const { after } = must(this.#table.job(id), 'a job that was submitted').spec.options;
    if (after === null) return;
    this.#followers.set(after, [...(this.#followers.get(after) ?? []), id]);
    const before = this.#table.job(after);
    if (before !== undefined && isFinished(before.state))
      this.#followed(id, after, before.state === 'done' && !this.#isUnverified(after));
  }

  #isUnverified(id: JobId): boolean {
    const job = this.#table.job(id);
    if (job === undefined || !supports(this.#table.protocol, 'unverifiedEnds')) return false;
    const hasDoubt = job.doubts.some(({ kind }) => kind !== 'join');
    return (
      job.uncertainPoints > 0 ||
      hasDoubt ||
      job.sink?.details?.warning !== undefined ||
      (job.partitions?.skipped.length ?? 0) > 0
    );
  }

  /** The predecessor of this job is finished. */
  #followed(id: JobId, after: JobId, isDone: boolean): void {
    if (isDone) this.#freed.add(id);
    const job = this.#table.job(id);
    if (job === undefined || job.startedAt !== null || isFinished(job.state) || this.#resumed.has(id)) return;
    if (this.#freed.has(id)) {
      this.#trace.count('chain: the next job may begin');
      return expectThat(job.waitsFor === null, () => `job ${id} waits for job ${after}, which is done`);
    }
    this.#trace.count('chain: the next job is paused');
    const says = job.state === 'paused' && job.reason !== null;
    expectThat(says, () => `job ${id} is ${job.state} (${job.reason}), though its predecessor ${after} is not done`);
  }

  #granted(id: JobId, command: Command): void {
    this.#mayBegin(id);
    const { spec, createdAt } = must(this.#table.job(id), 'a job with a lease');
    const { at } = spec.options;
    if (at === null) return;
    const stamp = 'at' in command ? command.at : 0;
    expectThat(stamp >= at, () => `job ${id} is granted at ${stamp}, before its time ${at}`);
    if (at > createdAt) this.#trace.count('a job waited for its time');
  }

  /** No job stays paused because of one that runs again. */
  #retried(id: JobId): void {
    for (const follower of this.#followers.get(id) ?? []) {
      const job = this.#table.job(follower);
      const isStuck = job?.state === 'paused' && job.reason?.includes(id) === true;
      expectThat(!isStuck, () => `job ${follower} stays paused (${job?.reason}), though job ${id} runs again`);
      this.#trace.count('chain: the first job is retried');
    }
  }

  #mayBegin(id: JobId): void {
    const { after } = must(this.#table.job(id), 'a job that starts').spec.options;
    const mayBegin = after === null || this.#freed.has(id) || this.#resumed.has(id);
    expectThat(mayBegin, () => `job ${id} starts though its predecessor ${after} is not done`);
  }

  #put({ schedule: { key }, nextAt }: CommandOf<'put-schedule'>, isDone: boolean): void {
    if (!isDone) return;
    const lastJob = this.#schedules.get(key)?.lastJob ?? null;
    this.#schedules.set(key, { lastJob, skipped: 0, passed: (nextAt ?? 0) - 1 });
  }

  #fired({ key, due, missed, id }: CommandOf<'fire-schedule'>, isMade: boolean): void {
    const record = this.#schedules.get(key);
    if (record === undefined || due <= record.passed) {
      return expectThat(!isMade, () => `schedule ${key} created job ${id} for ${due}, which is not due`);
    }
    record.passed = due;
    const last = record.lastJob === null ? undefined : this.#table.job(record.lastJob);
    const isBusy = last !== undefined && !isFinished(last.state);
    this.#trace.count(`schedule: ${isMade ? 'created a job' : 'skipped'}`);
    expectThat(
      !isMade || !isBusy,
      () => `schedule ${key} overlaps: it created job ${id} before job ${record.lastJob} ended`,
    );
    record.skipped += missed + (isMade ? 0 : 1);
    if (isMade) record.lastJob = id;
    const reported = this.#table.schedule(key)?.skipped;
    expectThat(
      reported === record.skipped,
      () => `schedule ${key} skipped ${record.skipped} times, but reports ${reported}`,
    );
  }
}

function isOwnPause(state: JobState, reason: string | null): boolean {
  return state === 'paused' && reason !== REASONS.request && reason !== REASONS.approval;
}
