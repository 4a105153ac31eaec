/**
 * Services that refuse points: a real dispatcher and state machine in virtual time, with tasks that behave like those
 * of `http`.
 */

import { describe, expect, test } from 'vitest';
import { must } from '../../../src/base/assert.ts';
import { PROTOCOL } from '../../../src/base/protocol.ts';
import { BUCKET_EMPTY } from '../../../src/base/services/retry-after.ts';
import type { ServiceRefusal } from '../../../src/base/services/services.ts';
import { REFUSALS_MAX } from '../../../src/leader/dispatch/service-refusals.ts';
import { SharedLimits } from '../../../src/leader/dispatch/shared-limits.ts';
import { TaskDispatcher } from '../../../src/leader/dispatch/task-dispatcher.ts';
import type { Command } from '../../../src/state/commands/table.ts';
import type { TaskEnding } from '../../../src/state/model/lease-types.ts';
import { fillOptions } from '../../../src/state/model/options.ts';
import type { Outcome } from '../../../src/state/model/outcomes.ts';
import type { Task } from '../../../src/state/model/views.ts';
import { createFakes } from '../../node/core/fakes.ts';
import { jobId, Pen } from '../../state/fixtures.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;

/** `ok`, a failed attempt, or a refusal with the time that it asks to wait. */
type Answer = 'ok' | 'error' | { readonly waitMs: number | null; readonly outcome?: 'failed' };
const AWAY = { waitMs: null };

interface Setup {
  readonly points: number;
  /** Absent: the URL has one host. */
  readonly hostOf?: (point: number) => number;
  readonly answer: (call: Call) => Answer;
  /** The text of each refusal. */
  readonly reason?: string;
  readonly workers?: readonly string[];
  readonly options?: Readonly<Record<string, unknown>>;
}

interface Call {
  readonly point: number;
  readonly worker: string;
  /** Since the submit. */
  readonly at: number;
}

class Bench {
  readonly pen = new Pen();
  readonly calls: Call[] = [];
  readonly #fakes = createFakes();
  readonly #began = this.#fakes.time.now();
  readonly #setup: Setup;
  #proposed: (() => void)[] = [];
  dispatcher: TaskDispatcher;

  constructor(setup: Setup) {
    this.#setup = setup;
    this.pen.checkEvery = 25;
    this.pen.apply({ kind: 'set-protocol', protocol: PROTOCOL });
    for (const worker of setup.workers ?? ['w1']) this.pen.join(worker);
    this.pen.submit({ end: setup.points, options: setup.options ?? {} });
    this.dispatcher = this.newLeader();
  }

  get now(): number {
    return this.#fakes.time.now() - this.#began;
  }

  get failed(): readonly number[] {
    return this.pen
      .job()
      .failed.flatMap(({ start, end }) => Array.from({ length: end - start }, (_, at) => start + at));
  }

  timesOf(point: number): readonly number[] {
    return this.calls.filter((call) => call.point === point).map(({ at }) => at);
  }

  newLeader(): TaskDispatcher {
    this.dispatcher = new TaskDispatcher({
      env: this.#fakes.env,
      table: this.pen.table,
      limits: new SharedLimits(this.pen.table, 0, () => 0),
      leaseNotifier: { recall: () => {}, requestEnd: () => {} },
      stamp: () => this.#fakes.time.wall(),
      propose: (command, done) => this.#proposed.push(() => done({ ok: true, value: this.apply(command) })),
      ...{
        isCandidate: () => true,
        understands: () => true,
        keepsWidth: () => true,
        skipsGaps: () => false,
        isAvailable: () => true,
        keepsQueue: () => false,
      },
      ...{ leasesMax: () => 2, expectedRows: () => 0, isBehind: () => false, settled: () => {}, wake: () => {} },
    });
    for (const job of this.pen.table.jobs()) this.dispatcher.adopt(job);
    return this.dispatcher;
  }

  apply(command: Command): Outcome {
    const outcome = this.pen.apply(command);
    for (const event of this.pen.last) this.dispatcher.applied(event);
    return outcome;
  }

  /** Until the job has ended, or up to this time. Idle time passes in steps of `idleMs`. */
  run(until: number, idleMs = 250): this {
    while (this.now < until && this.pen.job().finishedAt === null) {
      this.dispatcher.tick(this.#fakes.time.now());
      this.dispatcher.flush();
      for (const commit of this.#proposed.splice(0)) commit();
      const { tasks } = this.pen.job();
      const held = tasks.map((task) => must(this.dispatcher.servicesFor(this.pen.job(), task), 'it may defer').held);
      this.#fakes.time.stall(tasks.length === 0 ? idleMs : 10);
      for (const [at, task] of tasks.entries()) this.#work(task, held[at] ?? []);
    }
    return this;
  }

  #work(task: Task, held: readonly number[]): void {
    const { hostOf = () => 1, answer } = this.#setup;
    const { epoch, start, end, worker } = task;
    const reached = new Set<number>();
    let cursor = start;
    let answered: Answer | 'held' = 'ok';
    for (; cursor < end; cursor++) {
      const call = { point: cursor, worker, at: this.now };
      answered = held.includes(hostOf(cursor)) ? 'held' : answer(call);
      if (answered !== 'held') this.calls.push(call);
      if (answered !== 'ok') break;
      reached.add(hostOf(cursor));
    }
    const refusal: ServiceRefusal | null =
      answered === 'ok' || answered === 'error'
        ? null
        : {
            ...{ service: hostOf(cursor), isOnly: this.#setup.hostOf === undefined },
            ...(answered === 'held' ? { outcome: 'held', waitMs: null } : { outcome: 'refused', ...answered }),
            sentPoints: cursor - start + (answered === 'held' ? 0 : 1),
          };
    const how = answered === 'ok' ? 'complete' : answered === 'error' ? 'fail' : 'release';
    const error = how === 'complete' ? '' : (this.#setup.reason ?? 'refused');
    const position = { epoch, cursor, begun: Math.min(end, cursor + 1), error, outputs: [] };
    const services = { reached: [...reached], refusal };
    this.dispatcher.reported(worker, [{ ...position, claimed: cursor, ending: how, checkpoint: null, services }]);
    const deferred = refusal && this.dispatcher.serviceUnavailable({ ...task, cursor }, error, refusal);
    const ending: TaskEnding = { ...position, how, ...deferred };
    this.apply({ kind: 'endings', at: this.#fakes.time.wall(), endings: [ending] });
  }
}

test.each([
  ['refused', [3]],
  [`${BUCKET_EMPTY}refused`, []],
])('after many refusals with "%s" while others succeed, the points %j have failed', (reason, failed) => {
  let refusals = 0;
  const answer = ({ point }: Call) => (point === 3 && refusals++ < 3 * REFUSALS_MAX ? { waitMs: 2_000 } : 'ok');
  const bench = new Bench({ points: 50, reason, answer }).run(HOUR);
  expect([bench.failed, bench.pen.job().coveredPoints]).toEqual([failed, 50 - failed.length]);
});

describe('with several hosts', () => {
  test.each([0, 3, 49])('a dead one at point %i fails alone, after the others are done', (dead) => {
    const hostOf = (point: number) => (point === dead ? 2 : 1);
    const bench = new Bench({ points: 50, hostOf, answer: ({ point }) => (point === dead ? AWAY : 'ok') }).run(1_000);
    expect(bench.pen.job().coveredPoints).toBe(49);
    expect(bench.dispatcher.blockedReason(jobId(1))).toMatch(/^next retry at .*: refused$/);
    bench.run(3 * MINUTE);
    expect(bench.pen.job()).toMatchObject({ state: 'failed', failed: [{ start: dead, attempts: REFUSALS_MAX }] });
    expect(bench.now).toBeGreaterThan(MINUTE);
  });

  test('a dead one with most of the points is given up within minutes', () => {
    const hostOf = (point: number) => (point % 4 === 0 ? 1 : 2);
    const bench = new Bench({ points: 80, hostOf, answer: ({ point }) => (hostOf(point) === 2 ? AWAY : 'ok') });
    expect(bench.run(5 * MINUTE).pen.job()).toMatchObject({ state: 'failed', coveredPoints: 20, failedPoints: 60 });
    expect(bench.calls.length).toBeLessThan(20 + 60 + 2 * REFUSALS_MAX);
  });

  test('the count of refusals survives the leader, in the log and in a snapshot', () => {
    const bench = new Bench({
      points: 20,
      hostOf: (point) => point,
      answer: ({ point }) => (point === 3 ? AWAY : 'ok'),
    });
    bench.run(10_000).newLeader();
    expect(bench.pen.restored().job(jobId(1))?.returned).toEqual(bench.pen.job().returned);
    expect(bench.run(3 * MINUTE).failed).toEqual([3]);
    expect(bench.timesOf(3)).toHaveLength(REFUSALS_MAX);
  });

  test('one that asks to wait gets no request meanwhile, also under a new leader, and takes nothing of the rate', () => {
    const hostOf = (point: number) => point % 2;
    const answer = ({ point, at }: Call) => (hostOf(point) === 0 && at < 10 * MINUTE ? { waitMs: 10 * MINUTE } : 'ok');
    const bench = new Bench({ points: 100, hostOf, answer, options: { pointsPerSecond: 20 } }).run(4_000, 10);
    expect(bench.pen.job().coveredPoints).toBe(50);
    expect(bench.dispatcher.blockedReason(jobId(1))).toMatch(/^a host is held until /);
    bench.newLeader();
    expect(bench.run(11 * MINUTE).pen.job().state).toBe('done');
    // What is refunded was not sent: no call is earlier than the rate allows.
    expect(bench.calls.filter(({ at }, count) => count + 1 > (20 * at) / 1_000)).toEqual([]);
    expect(bench.calls.filter(({ point, at }) => hostOf(point) === 0 && at < 10 * MINUTE)).toHaveLength(1);
  });

  test('a worker that reaches none fails no point', () => {
    const answer = ({ worker }: Call) => (worker === 'w1' ? AWAY : 'ok');
    const bench = new Bench({ points: 300, hostOf: (point) => point % 7, answer, workers: ['w1', 'w2'] });
    expect(bench.run(MINUTE).pen.job().state).toBe('done');
  });
});

describe.each([
  ['in the URL', {}],
  ['in the data', { hostOf: () => 1 }],
])('with one host %s', (_where, host) => {
  test.each([0, 80])('an outage after %i calls fails no point, and is probed sparingly', (good) => {
    let calls = 0;
    const answer = ({ at }: Call) => (calls++ < good || at > HOUR / 2 ? 'ok' : AWAY);
    const bench = new Bench({ points: 100, ...host, answer }).run(HOUR, 1_000);
    expect(bench.pen.job().state).toBe('done');
    expect(bench.now).toBeLessThan(HOUR / 2 + MINUTE);
    expect(calls).toBeLessThan(100 + 300);
  });

  test.each([null, 1_000])('a quota far below the slots fails no point (Retry-After: %s)', (waitMs) => {
    let second = -1;
    const answer = ({ at }: Call) => {
      if (Math.floor(at / 1_000) === second) return { waitMs };
      second = Math.floor(at / 1_000);
      return 'ok';
    };
    const bench = new Bench({ points: 60, ...host, answer, workers: ['w1', 'w2', 'w3'] });
    expect(bench.run(HOUR).pen.job().state).toBe('done');
  });

  test.each([null, 2_000])(
    'points that it always refuses fail, and the others are done (Retry-After: %s)',
    (waitMs) => {
      const bad = [0, 1, 2, 30];
      const answer = ({ point }: Call) => (bad.includes(point) ? { waitMs } : 'ok');
      const bench = new Bench({ points: 60, ...host, answer, options: { maxConcurrency: 1 } }).run(10 * MINUTE);
      expect(bench.pen.job().state).toBe('failed');
      expect(bench.failed).toEqual(bad);
    },
  );
});

test('with at-most-once, a refused point waits and fails, and is never uncertain', () => {
  const answer = ({ point, at }: Call) => (point === 3 || (point === 5 && at < 1_000) ? AWAY : 'ok');
  const bench = new Bench({ points: 20, hostOf: (point) => point, answer, options: { delivery: 'at-most-once' } });
  expect(bench.run(3 * MINUTE).failed).toEqual([3]);
  expect(bench.pen.job()).toMatchObject({ state: 'failed', uncertainPoints: 0, reexecutedPoints: 0 });
});

test('with at-most-once, a point that certainly failed does so at once, and is not uncertain', () => {
  const answer = ({ point }: Call): Answer => (point === 3 ? { waitMs: null, outcome: 'failed' } : 'ok');
  const bench = new Bench({ points: 20, answer, options: { delivery: 'at-most-once' } }).run(1_000);
  expect(bench.pen.job()).toMatchObject({ state: 'failed', failedPoints: 1, uncertainPoints: 0 });
  expect(bench.timesOf(3)).toHaveLength(1);
});

test('ten bad points of one host fail as soon as one', () => {
  const bench = new Bench({ points: 200, answer: ({ point }) => (point % 20 === 3 ? AWAY : 'ok') });
  expect(bench.run(2.5 * MINUTE).failed).toHaveLength(10);
});

test('a bad point that is the last call waits, and the reason says what to do', () => {
  const answer = ({ point }: Call) => (point === 9 ? AWAY : 'ok');
  const bench = new Bench({ points: 10, answer, options: { maxConcurrency: 1 } });
  expect(bench.run(5 * MINUTE).failed).toEqual([]);
  expect(bench.dispatcher.blockedReason(jobId(1))).toMatch(/only refused points are left.*polaris job set/);
});

describe('the back-off of a job', () => {
  const options = { backoffMs: HOUR, backoffMaxMs: 3 * HOUR, maxAttempts: 4 };
  const setup: Setup = { points: 5, answer: ({ point }) => (point === 2 ? 'error' : 'ok'), options };

  test('doubles from backoffMs up to backoffMaxMs, while the other points continue', () => {
    const bench = new Bench(setup).run(1_000);
    expect(bench.pen.job().coveredPoints).toBe(4);
    expect(bench.dispatcher.blockedReason(jobId(1))).toMatch(/^next retry at /);
    expect(bench.dispatcher.isHeld(bench.pen.job())).toBe(true);
    const times = bench.run(10 * HOUR, MINUTE).timesOf(2);
    const hours = times.slice(1).map((time, at) => Math.floor((time - (times[at] ?? 0)) / HOUR));
    expect(hours).toEqual([1, 2, 3]);
  });

  test('ends when the job is paused and resumed', () => {
    const bench = new Bench(setup).run(1_000);
    for (const action of ['pause', 'resume'] as const)
      bench.apply({ kind: 'control-job', at: 1, id: jobId(1), action });
    expect(bench.run(2_000).timesOf(2)).toHaveLength(2);
  });

  test('cannot begin above its maximum', () => {
    expect(() => fillOptions({ backoffMs: 2_000, backoffMaxMs: 1_000 })).toThrow(/backoffMs \(2000\) must not be more/);
  });
});
