/**
 * Ranges of ids with holes: the leader with workers that skip a hole at once, while a row takes some time.
 */
import { describe, expect, test } from 'vitest';
import { must } from '../../src/base/assert.ts';
import type { JobPace } from '../../src/protocol/interfaces/node-api.ts';
import type { TaskReport } from '../../src/protocol/wire/messages.ts';
import type { Task } from '../../src/state/model/views.ts';
import type { SpecChanges } from '../state/fixtures.ts';
import { LeaderBench } from './leader-bench.ts';

const STEP_MS = 20;
const WORKERS = ['w1', 'w2', 'w3', 'w4'];
const SLOTS = 2;
const LOOK_UP_US = 1_000;
const IDS = 1e9;

/** The ids that exist. */
interface Rows {
  readonly start: number;
  readonly end: number;
  readonly rowMs: number;
}

/** A task as its worker knows it. */
interface Attempt {
  position: number;
  skipped: number;
  worked: number;
  workedUs: number;
  readonly pointsMax: number;
}

/** Workers that report at each step, split their tasks when they are asked, and keep to their budgets. */
class SparseCluster {
  readonly bench = new LeaderBench();
  /** Ascending. */
  readonly rows: readonly Rows[];
  /** By worker: number of rows that it worked. */
  readonly worked = new Map<string, number>();
  /** By second: number of rows that all workers worked. */
  readonly rates = new Map<number, number>();
  readonly #attempts = new Map<number, Attempt>();
  #sequence = 0;

  constructor(rows: Rows | readonly Rows[], job: SpecChanges) {
    this.rows = [rows].flat();
    this.bench.lead(WORKERS);
    for (const worker of WORKERS) {
      this.bench.join(1, { worker, slots: SLOTS });
      this.bench.run();
      this.bench.beat(0, { worker });
    }
    this.bench.submit(job);
    this.bench.run();
  }

  get taskCount(): number {
    return this.#attempts.size;
  }

  /** Returns the time until the job is done, in milliseconds. */
  runToEnd(msMax: number, look = (): void => {}): number {
    const { bench } = this;
    for (let ms = 0; ms < msMax; ms += STEP_MS) {
      if (bench.pen.job().state === 'done') return ms;
      this.#sequence += 1;
      this.#receive();
      for (const task of bench.pen.job().tasks) this.#work(task, ms);
      bench.run();
      for (const { id, epochs } of bench.pen.table.workers()) bench.beat(this.#sequence, { worker: id, epochs });
      look();
      bench.pass(STEP_MS);
      bench.run();
    }
    throw new Error(`the job is not done after ${msMax} ms`);
  }

  #receive(): void {
    for (const { orders, shrink } of this.bench.take('leases')) {
      for (const { epoch, cursor, pointsMax } of orders) {
        if (this.#attempts.has(epoch)) continue;
        const budget = pointsMax ?? Number.POSITIVE_INFINITY;
        this.#attempts.set(epoch, { position: cursor, skipped: 0, worked: 0, workedUs: 0, pointsMax: budget });
      }
      for (const epoch of shrink) this.#split(epoch);
    }
    this.bench.run();
  }

  #split(epoch: number): void {
    const task = this.bench.pen.table.task(epoch);
    const attempt = this.#attempts.get(epoch);
    if (task === undefined || attempt === undefined) return;
    const begun = Math.ceil(attempt.position);
    this.bench.keep(epoch, begun + Math.ceil((task.end - begun) / 2), task.worker);
  }

  #work({ epoch, end, worker }: Task, ms: number): void {
    const attempt = this.#attempts.get(epoch);
    if (attempt === undefined) return;
    const rowsAhead = (): Rows =>
      this.rows.find((rows) => rows.end > attempt.position) ?? { start: end, end, rowMs: 1 };
    const rows = rowsAhead();
    this.#skip(attempt, Math.min(end, Math.max(attempt.position, rows.start)));
    const left = Math.min(Math.min(end, rows.end) - attempt.position, attempt.pointsMax - attempt.worked);
    const worked = Math.max(0, Math.min(left, STEP_MS / rows.rowMs));
    attempt.position += worked;
    attempt.worked += worked;
    attempt.workedUs += Math.round(LOOK_UP_US + 1_000 * worked * rows.rowMs);
    this.worked.set(worker, (this.worked.get(worker) ?? 0) + worked);
    const second = Math.floor(ms / 1_000);
    this.rates.set(second, (this.rates.get(second) ?? 0) + worked);
    if (attempt.position >= rows.end) this.#skip(attempt, Math.min(end, rowsAhead().start));
    const report = {
      epoch,
      cursor: Math.floor(attempt.position),
      skipped: attempt.skipped,
      workedUs: attempt.workedUs,
    };
    this.bench.report({ ...report, ending: endingOf(attempt, end) }, { worker, sequence: this.#sequence });
  }

  #skip(attempt: Attempt, to: number): void {
    attempt.skipped += to - attempt.position;
    attempt.position = to;
  }
}

function endingOf({ position, worked, pointsMax }: Attempt, end: number): TaskReport['ending'] {
  if (position === end) return 'complete';
  return worked >= pointsMax ? 'release' : null;
}

describe('1,000 rows side by side in 10^9 ids', () => {
  const rows = { start: 4e8, end: 4e8 + 1_000, rowMs: 200 };

  test('are worked by all workers, in little more than the least time', () => {
    const cluster = new SparseCluster(rows, { end: IDS });
    // Eight slots need 25 seconds.
    expect(cluster.runToEnd(300_000)).toBeLessThan(35_000);
    for (const worker of WORKERS) expect(cluster.worked.get(worker)).toBeGreaterThan(125);
    expect(cluster.bench.pen.job().reexecuted).toEqual([]);
  });

  test('are limited by the rate of their job', () => {
    const cluster = new SparseCluster({ ...rows, rowMs: 1 }, { end: IDS, options: { pointsPerSecond: 100 } });
    expect(cluster.runToEnd(60_000)).toBeGreaterThan(8_000);
    // One second's worth in reserve.
    expect(Math.max(...cluster.rates.values())).toBeLessThanOrEqual(200);
  });
});

test('ids that do not exist do not count for the rate of a job', () => {
  const rows = { start: 7e8, end: 7e8 + 10, rowMs: 20 };
  const cluster = new SparseCluster(rows, { end: IDS, options: { pointsPerSecond: 10 } });
  expect(cluster.runToEnd(60_000)).toBeLessThan(20_000);
});

describe('holes of up to 2^53 ids', () => {
  const end = Number.MAX_SAFE_INTEGER;
  const islands = (starts: readonly number[], count: number, rowMs: number): Rows[] =>
    starts.map((start) => ({ start, end: start + count, rowMs }));
  const total = ({ worked }: SparseCluster): number => [...worked.values()].reduce((sum, rows) => sum + rows, 0);

  test.each([
    ['without a rate', {}],
    ['with a rate', { pointsPerSecond: 1_000 }],
  ])('cost as many tasks as small ones, %s', (_, options) => {
    const [small, large] = [1e7, 2e15].map((hole) => {
      const cluster = new SparseCluster(islands([0, hole, 2 * hole, 3 * hole], 100, 1), { end: 4 * hole, options });
      expect(cluster.runToEnd(10_000)).toBeLessThan(3_000);
      expect(total(cluster)).toBe(400);
      return cluster.taskCount;
    });
    // Four holes, and at each at most one empty task per slot.
    expect(large).toBeLessThanOrEqual(5 * WORKERS.length * SLOTS);
    expect(large).toBe(small);
  });

  test('leave the rows behind them to all workers, with a rate and a remaining time of these rows', () => {
    const cluster = new SparseCluster(islands([end - 1_000], 1_000, 20), { end });
    const paces: JobPace[] = [];
    const ms = cluster.runToEnd(60_000, () => paces.push(cluster.bench.leader.jobPace(cluster.bench.pen.job())));
    // Eight slots need 2.5 seconds.
    expect(ms).toBeLessThan(4_500);
    for (const worker of WORKERS) expect(cluster.worked.get(worker)).toBeGreaterThan(125);
    const { pointsPerSecond, etaSeconds } = must(paces[Math.floor(paces.length / 2)], 'the job ran');
    expect(pointsPerSecond).toBeLessThan(1_000);
    expect(etaSeconds).toBeGreaterThan(0.5);
  });

  test('between all rows lead to tasks with many rows, on all workers', () => {
    const starts = Array.from({ length: 1_000 }, (_, row) => row * 4e12);
    const cluster = new SparseCluster(islands(starts, 1, 20), { end });
    // Eight slots need 2.5 seconds.
    expect(cluster.runToEnd(60_000)).toBeLessThan(5_000);
    expect(cluster.taskCount).toBeLessThan(400);
    for (const worker of WORKERS) expect(cluster.worked.get(worker)).toBeGreaterThan(125);
    expect(total(cluster)).toBe(1_000);
  });
});
