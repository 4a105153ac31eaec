/**
 * A model of Polaris as a fenced sink sees it, with workers that crash, pause and continue after they lost their lease.
 *
 * It grants ranges with growing epochs, with arbitrary bounds within the pending points, and ends leases while their
 * workers continue. It also shrinks and releases leases and commits late. Workers open ranges, push points, and repeat
 * pushes whose answer was lost. A worker with a live lease must never be rejected, and in the end every point must have
 * taken effect exactly once.
 */
import * as fc from 'fast-check';
import { PolarisError } from '../../../src/base/errors.ts';
import type { Epoch, Point, Range } from '../../../src/base/types.ts';
import type { FencedSink, FencedTask } from '../../../src/jobtype/sinks/types.ts';

export const POINTS = 24;
/** Maximum number of points per push. */
const BATCH_MAX = 5;

export interface SinkUnderTest {
  readonly sink: FencedSink<string> & { contents?(): Promise<unknown> };
  /** The stored values in any order. Each value is the text of its point. */
  effects(): Promise<readonly string[]>;
  /** Number of stored segments. */
  segments(): Promise<number>;
  /** Maximum number of segments when all points are done. */
  readonly finishedSegmentsMax: number;
  /** Whether it supports `drop`. Default: true. */
  readonly canDrop?: boolean;
}

type Kind = 'grant' | 'work' | 'batch' | 'again' | 'commit' | 'expire' | 'release' | 'shrink';

interface Step {
  readonly kind: Kind;
  readonly one: number;
  readonly two: number;
}

export interface Schedule {
  readonly origin: Point;
  readonly epochBase: Epoch;
  readonly steps: readonly Step[];
}

const choice = fc.nat({ max: 999 });

function stepOf(kind: Kind, weight: number) {
  return { weight, arbitrary: fc.record({ kind: fc.constant(kind), one: choice, two: choice }) };
}

export const schedules: fc.Arbitrary<Schedule> = fc.record({
  // Extreme points and epochs: negative ones, and ones with 16 digits.
  origin: fc.constantFrom(0, -POINTS / 2, Number.MAX_SAFE_INTEGER - POINTS, Number.MIN_SAFE_INTEGER),
  epochBase: fc.constantFrom(1, Number.MAX_SAFE_INTEGER - 10_000),
  steps: fc.array(
    fc.oneof(
      stepOf('grant', 6),
      stepOf('work', 12),
      stepOf('batch', 4),
      stepOf('again', 2),
      stepOf('commit', 3),
      stepOf('expire', 3),
      stepOf('release', 1),
      stepOf('shrink', 2),
    ),
    { minLength: 10, maxLength: 80 },
  ),
});

interface Worker {
  readonly epoch: Epoch;
  readonly range: Range;
  fenced: FencedTask<string> | null;
  /** Current end of its lease. */
  end: Point;
  /** The next point to push. */
  at: Point;
  /** The cursor that Polaris has committed. */
  committed: Point;
  alive: boolean;
  /** The lease was shrunk before the worker opened its original range. */
  shrunkUnopened: boolean;
  lastPush: readonly [Point, readonly string[]] | null;
}

/** @throws Error with the violated rule. */
export async function checkSchedule(subject: SinkUnderTest, { origin, epochBase, steps }: Schedule): Promise<void> {
  const model = new LeaseModel(subject, { start: origin, end: origin + POINTS }, epochBase);
  for (const step of steps) await model.step(step);
  await model.finish();
}

class LeaseModel {
  readonly #subject: SinkUnderTest;
  readonly #range: Range;
  #epoch: Epoch;
  #pending: Range[];
  readonly #workers: Worker[] = [];
  /** Successfully opened ranges. */
  readonly #opened: (Range & { readonly epoch: Epoch })[] = [];

  constructor(subject: SinkUnderTest, range: Range, epochBase: Epoch) {
    this.#subject = subject;
    this.#range = range;
    this.#epoch = epochBase;
    this.#pending = [range];
  }

  async step({ kind, one, two }: Step): Promise<void> {
    const live = this.#workers.filter((worker) => worker.alive);
    const worker = live[one % Math.max(live.length, 1)];
    if (kind === 'grant') this.#grant(one, two);
    else if (kind === 'work' || kind === 'batch' || kind === 'again') await this.#act(kind, one, two);
    else if (worker === undefined) return;
    else if (kind === 'commit') worker.committed = worker.at;
    else if (kind === 'shrink') this.#shrink(worker);
    else this.#end(worker, kind === 'release');
  }

  #grant(one: number, two: number): void {
    const at = one % Math.max(this.#pending.length, 1);
    const range = this.#pending[at];
    if (range === undefined) return;
    // Taken from either end, so that both starts and ends differ from those of earlier tasks.
    const size = (two % (range.end - range.start)) + 1;
    const middle = two % 2 === 0 ? range.start + size : range.end - size;
    const [granted, rest] =
      two % 2 === 0
        ? [
            { start: range.start, end: middle },
            { start: middle, end: range.end },
          ]
        : [
            { start: middle, end: range.end },
            { start: range.start, end: middle },
          ];
    this.#pending.splice(at, 1, ...(rest.start < rest.end ? [rest] : []));
    this.#addWorker(granted);
  }

  #addWorker(range: Range): Worker {
    this.#epoch += 1;
    const { start, end } = range;
    const worker = { epoch: this.#epoch, range, end, at: start, committed: start };
    const added: Worker = { ...worker, fenced: null, alive: true, shrunkUnopened: false, lastPush: null };
    this.#workers.push(added);
    return added;
  }

  /** One or, more often, two concurrent workers, with or without a lease. */
  async #act(kind: 'work' | 'batch' | 'again', one: number, two: number): Promise<void> {
    const count = Math.max(this.#workers.length, 1);
    const chosen = new Set([this.#workers[one % count], this.#workers[two % count]]);
    await Promise.all([...chosen].map(async (worker) => worker && this.#turn(worker, kind, (one + two) % BATCH_MAX)));
  }

  async #turn(worker: Worker, kind: 'work' | 'batch' | 'again', size: number): Promise<void> {
    const entitled = worker.alive && !worker.shrunkUnopened;
    try {
      if (worker.fenced === null) await this.#open(worker);
      else if (kind === 'again') await this.#repeatPush(worker, worker.fenced);
      else await this.#advance(worker, worker.fenced, kind === 'work' ? 1 : size + 1);
    } catch (thrown) {
      if (!(thrown instanceof PolarisError) || thrown.code !== 'STALE_EPOCH') throw thrown;
      if (entitled)
        throw new Error(`epoch ${worker.epoch} holds ${text(worker.range)} but was rejected`, { cause: thrown });
      // A worker whose lease was shrunk before it opened the range fails, and its lease ends.
      if (worker.alive) this.#end(worker, true);
    }
  }

  async #open(worker: Worker): Promise<void> {
    const { range, epoch } = worker;
    worker.fenced = await this.#subject.sink.open(range, epoch);
    this.#opened.push({ ...range, epoch });
  }

  async #advance(worker: Worker, fenced: FencedTask<string>, size: number): Promise<void> {
    // Single pushes skip done points, as job code does; in a batch the sink skips them.
    const done = size > 1 ? undefined : fenced.done.find(({ start, end }) => start <= worker.at && worker.at < end);
    if (done !== undefined) worker.at = Math.min(done.end, worker.end);
    const first = worker.at;
    const end = Math.min(first + size, worker.end);
    if (first >= end) return;
    worker.lastPush = [first, Array.from({ length: end - first }, (_, offset) => String(first + offset))];
    await this.#push(worker, fenced, worker.lastPush);
    worker.at = end;
  }

  async #repeatPush(worker: Worker, fenced: FencedTask<string>): Promise<void> {
    const { lastPush, at } = worker;
    if (lastPush !== null && lastPush[0] < at) await this.#push(worker, fenced, lastPush);
  }

  /** Once a newer lease has opened a range and read what is done, no older worker may add to it. */
  async #push(worker: Worker, fenced: FencedTask<string>, push: readonly [Point, readonly string[]]): Promise<void> {
    const [first, values] = push;
    const newer = this.#opened.find(({ start, end, epoch }) => {
      return epoch > worker.epoch && start <= first && first + values.length <= end;
    });
    const [only] = values;
    const single = values.length === 1 && only !== undefined;
    const count = single ? Number((await fenced.push(first, only)) === 'pushed') : await fenced.pushMany(first, values);
    if (newer !== undefined && count > 0) {
      throw new Error(`epoch ${worker.epoch} pushed point ${first}, which epoch ${newer.epoch} had opened`);
    }
  }

  #shrink(worker: Worker): void {
    const end = Math.ceil((worker.at + 1 + worker.end) / 2);
    if (end >= worker.end) return;
    this.#pending.push({ start: end, end: worker.end });
    worker.end = end;
    worker.shrunkUnopened = worker.fenced === null;
  }

  /** Ends a lease. A released worker reports its cursor; a lost one does not, and continues. */
  #end(worker: Worker, released: boolean): void {
    const reached = released ? worker.at : worker.committed;
    if (reached < worker.end) this.#pending.push({ start: reached, end: worker.end });
    worker.alive = false;
  }

  async finish(): Promise<void> {
    for (const worker of this.#workers) if (worker.alive) this.#end(worker, false);
    for (const range of this.#pending.splice(0)) {
      const worker = this.#addWorker(range);
      await this.#turn(worker, 'work', 0);
      await this.#continueLostWorkers();
      while (worker.at < worker.end) await this.#turn(worker, 'batch', BATCH_MAX - 1);
      worker.alive = false;
    }
    await this.#continueLostWorkers();
    await this.#expectExactlyOnce();
    const segments = await this.#subject.segments();
    if (segments > this.#subject.finishedSegmentsMax) throw new Error(`${segments} segments remain of a finished job`);
    if (this.#subject.canDrop === false) return;
    await this.#subject.sink.drop();
    if ((await this.#subject.segments()) !== 0) throw new Error('segments remain after the drop');
    await this.#continueLostWorkers();
    for (const worker of this.#workers) worker.fenced = null;
    await this.#continueLostWorkers();
    await this.#continueLostWorkers();
    await this.#expectExactlyOnce();
  }

  async #continueLostWorkers(): Promise<void> {
    for (const worker of this.#workers) if (!worker.alive) await this.#turn(worker, 'work', 0);
  }

  async #expectExactlyOnce(): Promise<void> {
    const effects = await this.#subject.effects();
    const counts = new Map<string, number>();
    for (const value of effects) counts.set(value, (counts.get(value) ?? 0) + 1);
    for (let point = this.#range.start; point < this.#range.end; point++) {
      const count = counts.get(String(point)) ?? 0;
      if (count !== 1) throw new Error(`point ${point} took effect ${count} times`);
    }
    if (counts.size !== POINTS) throw new Error(`${counts.size} different effects of ${POINTS} points`);
  }
}

function text({ start, end }: Range): string {
  return `[${start}, ${end})`;
}
