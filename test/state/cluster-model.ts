/**
 * A model of workers that run points one by one and report late, or not at all. For each point it counts the actual
 * runs, and for each lease the progress. Workers follow two rules (no point beyond the window, none after the lease);
 * all else is random. After each step the state must agree with the model.
 */

import { isDeepStrictEqual } from 'node:util';
import { expect } from 'vitest';
import { assert, must } from '../../src/base/assert.ts';
import { PROTOCOL } from '../../src/base/protocol.ts';
import type { Command } from '../../src/state/commands/table.ts';
import { encodeCommand } from '../../src/state/commands/table.ts';
import { windowEnd } from '../../src/state/job/lease.ts';
import { epochOf } from '../../src/state/model/epochs.ts';
import type { Ending, TaskEnding } from '../../src/state/model/lease-types.ts';
import type { Outcome } from '../../src/state/model/outcomes.ts';
import { encodeRuns, type JobPoints, pointsOf } from '../../src/state/model/selection.ts';
import type { JobView, Task } from '../../src/state/model/views.ts';
import { checkInvariants } from '../../src/state/state-invariants.ts';
import { StateMachine } from '../../src/state/state-machine.ts';
import { jobId, specOf } from './fixtures.ts';

export interface Move {
  readonly kind:
    | 'submit'
    | 'control'
    | 'join'
    | 'expire'
    | 'suspect'
    | 'grant'
    | 'retry'
    | 'again'
    | 'run'
    | 'progress'
    | 'complete'
    | 'fail'
    | 'release'
    | 'late'
    | 'grants'
    | 'endings'
    | 'upgrade'
    | 'restore';
  /** Two random numbers, reduced to the available choices. */
  readonly one: number;
  readonly two: number;
}

const WORKERS = ['w1', 'w2', 'w3'];
const JOBS = 3;
export const POINTS = 40;
const COMMIT_EVERY = 4;
/** The point list that some jobs use. It has both gaps and adjacent runs. */
const LISTED = encodeRuns([
  { start: 0, end: 3, step: 1 },
  { start: 7, end: 20, step: 3 },
  { start: 20, end: 26, step: 1 },
  { start: 30, end: 31, step: 1 },
  { start: 39, end: 40, step: 1 },
]);

export class ClusterModel {
  readonly table = new StateMachine();
  /** Another replica with the same log. */
  readonly twin = new StateMachine();
  /** A replica that is sometimes replaced by its own snapshot. */
  restored = new StateMachine();
  /** By job and point: number of runs. */
  readonly runs = new Map<string, number[]>();
  /** By live lease: first point that has not run. */
  readonly ran = new Map<number, number>();
  readonly ended: number[] = [];
  /** The last epoch that was granted. */
  newest = 0;
  /** By job: number of points that ended leases may have started without an acknowledgement. */
  readonly exposed = new Map<string, number>();

  move({ kind, one, two }: Move): void {
    switch (kind) {
      case 'submit':
        return this.#submit(one % JOBS, two);
      case 'control':
        this.apply({
          kind: 'control-job',
          at: 1,
          id: jobId(one % JOBS),
          action: pick(['pause', 'resume', 'cancel'], two),
        });
        return;
      case 'join':
        return this.#join(pick(WORKERS, one), two % 5 === 0);
      case 'expire':
        return this.#expire(pick(WORKERS, one), two % 4 === 0);
      case 'suspect':
        return this.#suspect(pick(WORKERS, one), two);
      case 'grant':
        return this.grant(jobId(one % JOBS), pick(WORKERS, two), 1 + (one % 13), null, two % 2 === 0);
      case 'retry':
        return this.#retry(jobId(one % JOBS), pick(WORKERS, two));
      case 'again':
        return this.#again(jobId(one % JOBS), two);
      case 'late':
        return this.#late(one, two);
      case 'restore':
        return this.#restore();
      case 'grants':
        return this.#grants(one, two);
      case 'endings':
        return this.#endings(one, two);
      case 'upgrade':
        this.apply({ kind: 'set-protocol', protocol: PROTOCOL });
        // Later than any other command, so that none changes the state by its time alone.
        this.apply({ kind: 'correct-clock', at: 9, byMs: 0 });
        return;
      default:
        return this.#work(kind, one, two);
    }
  }

  /** Applies the command on all replicas and compares them. */
  apply(command: Command): Outcome {
    const payload = encodeCommand(command);
    const index = this.table.appliedIndex + 1;
    const before = this.#tasks();
    const result = this.table.apply(index, payload);
    for (const replica of [this.twin, this.restored]) {
      const same = isDeepStrictEqual(replica.apply(index, payload), result);
      assert(same, 'replicas give the same outcome and the same events');
    }
    this.#settle(before, command);
    this.#compare();
    return result.outcome;
  }

  grant(job: string, worker: string, size: number, retry: number | null, overGaps = false): void {
    const incarnation = this.table.worker(worker)?.incarnation ?? 0;
    const outcome = this.apply({ kind: 'grant', at: 2, job, worker, incarnation, size, retry, overGaps });
    if (outcome.kind === 'nothing') return;
    const epoch = epochOf(this.table.appliedIndex, 0, this.table.protocol);
    expect(outcome).toEqual({ kind: 'granted', epoch });
    this.#granted(epoch, size, retry, overGaps);
  }

  #granted(epoch: number, size: number, retry: number | null, overGaps: boolean): void {
    const task = must(this.table.task(epoch), 'a granted task is live');
    assert(epoch > this.newest, 'epochs only grow');
    this.newest = epoch;
    const points = this.#points(task.job).count(task.start, task.end);
    if (retry === null) expect(points).toBeLessThanOrEqual(size);
    if (!overGaps) expect(points).toBe(task.end - task.start);
    this.ran.set(epoch, task.start);
  }

  /** Several grants in one entry, of one job or of several. */
  #grants(one: number, two: number): void {
    if (this.table.protocol < 2) return;
    const grants = Array.from({ length: 1 + (one % 4) }, (_, at) => {
      const worker = pick(WORKERS, two + at);
      const incarnation = this.table.worker(worker)?.incarnation ?? 0;
      return {
        job: jobId((one + (two % 2) * at) % JOBS),
        worker,
        incarnation,
        size: 1 + ((one + at) % 13),
        retry: null,
        overGaps: at % 2 === 0,
      };
    });
    const outcome = this.apply({ kind: 'grants', at: 2, grants });
    const epochs = outcome.kind === 'granted-many' ? outcome.epochs : [];
    expect(epochs).toHaveLength(grants.length);
    grants.forEach(({ size }, at) => {
      const epoch = epochs[at];
      if (epoch !== null && epoch !== undefined) this.#granted(epoch, size, null, at % 2 === 0);
    });
  }

  /** Several tasks end in one entry, and one of them twice. */
  #endings(one: number, two: number): void {
    const tasks = [...this.#tasks().values()].slice(0, 1 + (one % 4));
    if (this.table.protocol < 2 || tasks.length === 0) return;
    const endings = [...tasks, ...tasks.slice(0, 1)].map((task, at): TaskEnding => {
      const { epoch, cursor: from } = task;
      const begun = this.#begun(task);
      const how = pick(['complete', 'fail', 'release'] as const, two + at);
      const cursor = from + (two % (begun - from + 1));
      return { how, epoch, cursor, begun, outputs: [], error: how === 'fail' ? 'error' : '' };
    });
    const outcome = this.apply({ kind: 'endings', at: 3, endings });
    const kinds = outcome.kind === 'ended-many' ? outcome.outcomes.map(({ kind }) => kind) : [];
    expect(kinds).toEqual([...tasks.map(() => 'ok'), 'refused']);
  }

  /** Runs points up to the limit before the next commit. */
  run(task: Task, count: number): void {
    const { exposure, options } = this.view(task.job).spec;
    const beginsAll = exposure === 'task' && options.delivery !== 'at-most-once';
    const points = this.#points(task.job);
    const limit = beginsAll ? task.end : windowEnd(task, options, points);
    const from = this.#begun(task);
    const to = Math.min(limit, from + count);
    const runs = must(this.runs.get(task.job), 'a job is known');
    for (let point = from; point < to; point++) runs[point]! += points.count(point, point + 1);
    this.ran.set(task.epoch, Math.max(from, to));
  }

  complete(epoch: number): void {
    for (;;) {
      const task = must(this.table.task(epoch), 'a task to complete is live');
      this.run(task, POINTS);
      const cursor = this.#begun(task);
      if (cursor === task.end) break;
      const claimed = Math.min(task.end, cursor + COMMIT_EVERY);
      this.apply({ kind: 'progress', at: 3, cursors: [{ epoch, cursor, claimed, outputs: [] }] });
    }
    const { end } = must(this.table.task(epoch), 'a task to complete is live');
    expect(this.apply({ kind: 'complete', outputs: [], at: 3, epoch, cursor: end, begun: end })).toEqual({
      kind: 'ok',
    });
  }

  view(id: string): JobView {
    return must(this.table.job(id), 'a job is known');
  }

  #points(job: string): JobPoints {
    return pointsOf(this.view(job).spec);
  }

  /** First point that has not run. A cursor that was reported in a gap is after it. */
  #begun({ epoch, cursor }: Task): number {
    return Math.max(cursor, must(this.ran.get(epoch), 'a live task is known'));
  }

  #tasks(): Map<number, Task> {
    const tasks = new Map<number, Task>();
    for (const job of this.table.jobs()) for (const task of job.tasks) tasks.set(task.epoch, task);
    return tasks;
  }

  #submit(number: number, choice: number): void {
    const id = jobId(number);
    const exposure = choice % 3 === 0 ? 'task' : 'window';
    const listed = this.table.protocol >= 4 && choice % 3 !== 0 && { points: LISTED };
    const delivery = choice % 4 === 1 ? 'at-most-once' : 'at-least-once';
    const options = { commitEvery: COMMIT_EVERY, maxAttempts: 2, delivery };
    const fresh = Array.from({ length: POINTS }, () => 0);
    if (!this.runs.has(id)) this.runs.set(id, fresh);
    this.apply({
      kind: 'submit-job',
      stamp: null,
      at: 1,
      spec: { ...specOf({ id, end: POINTS, exposure, options }), ...listed },
    });
  }

  #join(worker: string, isOther: boolean): void {
    const instanceId = isOther ? 'other' : `i-${worker}`;
    const known = this.table.worker(worker);
    const offers = [{ name: 'mail', hash: 'h' }];
    const outcome = this.apply({ kind: 'worker-join', at: 1, worker, instanceId, address: 'h:1', slots: 4, offers });
    const isAccepted = known === undefined || known.instanceId === instanceId;
    expect(outcome.kind).toBe(isAccepted ? 'joined' : 'refused');
  }

  #expire(worker: string, late: boolean): void {
    const incarnation = (this.table.worker(worker)?.incarnation ?? 0) - (late ? 1 : 0);
    if (incarnation < 0) return;
    const outcome = this.apply({ kind: 'worker-expire', at: 4, worker, incarnation, reason: 'silence' });
    expect(outcome.kind).toBe(late || incarnation === 0 ? 'nothing' : 'ok');
  }

  #suspect(worker: string, quarters: number): void {
    const incarnation = this.table.worker(worker)?.incarnation ?? 0;
    if (quarters % 2 === 0) this.apply({ kind: 'worker-heard', worker, incarnation });
    else this.apply({ kind: 'worker-suspect', worker, incarnation, quarters: quarters % 5 });
  }

  #retry(job: string, worker: string): void {
    const tried = this.table.job(job)?.returned.find((range) => range.attempts > 0);
    if (tried !== undefined) this.grant(job, worker, 1, tried.start);
  }

  #work(kind: 'run' | 'progress' | 'complete' | 'fail' | 'release', one: number, two: number): void {
    const tasks = [...this.#tasks().values()];
    if (tasks.length === 0) return;
    const task = pick(tasks, one);
    const { epoch } = task;
    if (kind === 'run') return this.run(task, 1 + (two % 5));
    if (kind === 'complete') return this.complete(epoch);
    const begun = this.#begun(task);
    const cursor = task.cursor + (two % (begun - task.cursor + 1));
    const claimed = Math.min(task.end, cursor + (two % (COMMIT_EVERY + 1)));
    if (kind === 'progress') this.apply({ kind, at: 3, cursors: [{ epoch, cursor, claimed, outputs: [] }] });
    else if (kind === 'release') this.apply({ kind, at: 3, epoch, cursor, begun, outputs: [] });
    else this.apply({ kind, at: 3, epoch, cursor, begun, outputs: [], error: `error ${two % 2}` });
  }

  /** Retries failed points, everywhere or in a range. */
  #again(job: string, choice: number): void {
    const before = this.table.job(job);
    if (before === undefined) return;
    const { failedPoints, uncertainPoints, run, finishedAt } = before;
    const start = choice % POINTS;
    const range = choice % 3 === 0 ? null : { start, end: start + 1 + (choice % 17) };
    const outcome = this.apply({ kind: 'retry-job', at: 6, id: job, range, uncertain: choice % 2 === 0 });
    if (outcome.kind !== 'ok') return;
    const after = this.view(job);
    const back = failedPoints - after.failedPoints + uncertainPoints - after.uncertainPoints;
    expect(back).toBeGreaterThan(0);
    expect(after.run).toBe(finishedAt === null ? run : run + 1);
    this.exposed.set(job, (this.exposed.get(job) ?? 0) + back);
  }

  /** A paused worker resumes and reports on a lease that it has lost. */
  #late(one: number, two: number): void {
    if (this.ended.length === 0) return;
    const epoch = pick(this.ended, one);
    const before = this.table.snapshot();
    if (two % 2 === 0) {
      const outcome = this.apply({
        kind: 'progress',
        at: 5,
        cursors: [{ epoch, cursor: two % POINTS, claimed: two % POINTS, outputs: [] }],
      });
      expect(outcome).toEqual({ kind: 'progressed', stale: [epoch] });
    } else {
      const outcome = this.apply({ kind: 'complete', outputs: [], at: 5, epoch, cursor: two % POINTS, begun: POINTS });
      expect(outcome).toMatchObject({ kind: 'refused', code: 'STALE_EPOCH' });
    }
    assert(sameBytes(this.table.snapshot(), before), 'a late report changes nothing');
  }

  #restore(): void {
    const bytes = this.restored.snapshot();
    const copy = new StateMachine();
    copy.restore(this.restored.appliedIndex, bytes);
    assert(sameBytes(copy.snapshot(), bytes), 'a restored state has the same snapshot');
    this.restored = copy;
  }

  /** Records the leases that ended with the command, and the points they may have started. */
  #settle(before: ReadonlyMap<number, Task>, command: Command): void {
    for (const task of before.values()) {
      if (this.table.task(task.epoch) !== undefined) continue;
      const { spec } = this.view(task.job);
      const report = reportOf(command, task.epoch);
      const cursor = Math.max(task.cursor, report?.cursor ?? task.cursor);
      const window = spec.exposure === 'task' ? task.end : pointsOf(spec).cut(cursor, task.end, COMMIT_EVERY);
      const claims = spec.options.delivery === 'at-most-once';
      const touched = claims ? cursor : (report?.begun ?? window);
      this.exposed.set(task.job, (this.exposed.get(task.job) ?? 0) + Math.max(0, touched - cursor));
      this.ended.push(task.epoch);
      this.ran.delete(task.epoch);
    }
  }

  #compare(): void {
    checkInvariants(this.table);
    const bytes = this.table.snapshot();
    assert(sameBytes(bytes, this.twin.snapshot()), 'two tables of the same log have the same bytes');
    assert(sameBytes(bytes, this.restored.snapshot()), 'a restored replica stays equal to the others');
    const alive = this.ended.find((epoch) => this.table.task(epoch) !== undefined);
    assert(alive === undefined, 'no epoch lives again');
    for (const job of this.table.jobs()) this.#compareJob(job);
  }

  #compareJob(job: JobView): void {
    const runs = must(this.runs.get(job.spec.id), 'a job is known');
    const times: number[] = Array.from({ length: POINTS }, () => 0);
    for (const range of job.reexecuted) times.fill(range.times, range.start, range.end);
    assert(
      runs.every((count, point) => count - 1 <= times[point]!),
      'no point was repeated more often than recorded',
    );
    const points = pointsOf(job.spec);
    const isUncertain = (point: number) => job.uncertain.some(({ start, end }) => start <= point && point < end);
    const ranAll = job.covered.every(({ start, end }) =>
      runs
        .slice(start, end)
        .every((count, at) => count > 0 || isUncertain(start + at) || points.count(start + at, start + at + 1) === 0),
    );
    assert(ranAll, 'every covered point ran, or is uncertain');
    const exposed = this.exposed.get(job.spec.id) ?? 0;
    assert(job.reexecutedPoints <= exposed, 'no more is recorded than ended leases may have left begun');
  }
}

/** What the command says about the end of a task. */
function reportOf(command: Command, epoch: number): Ending | undefined {
  if (command.kind === 'endings') return command.endings.find((ending) => ending.epoch === epoch);
  const isReport = command.kind === 'fail' || command.kind === 'release' || command.kind === 'complete';
  return isReport ? command : undefined;
}

function sameBytes(left: Uint8Array, right: Uint8Array): boolean {
  return Buffer.compare(left, right) === 0;
}

function pick<T>(choices: readonly T[], choice: number): T {
  return choices[choice % choices.length]!;
}
