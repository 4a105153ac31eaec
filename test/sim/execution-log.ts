/**
 * ExecutionLog: every execution of every point, recorded by the simulated job hosts, outside of all daemons.
 *
 * The checkers compare the guarantees of the cluster with it: no point is missing, none is repeated beyond the window,
 * none runs without a lease. Executions are recorded in blocks, but each point has its own count and time.
 */
import type { Epoch, JobId, NodeId, Point, Range } from '../../src/base/types.ts';
import { IntervalSet } from '../../src/state/model/interval-set.ts';

/** Points [from, to) of a job, begun one after the other: `from` at `firstAt`, each next one `pointMs` later. */
export interface Block {
  readonly job: JobId;
  readonly epoch: Epoch;
  readonly worker: NodeId;
  readonly from: Point;
  readonly to: Point;
  readonly firstAt: number;
  readonly pointMs: number;
}

export function begunAt(block: Block, point: Point): number {
  return block.firstAt + (point - block.from) * block.pointMs;
}

const CHUNK_POINTS = 4_096;
const NO_COUNTS = new Uint8Array(CHUNK_POINTS);

/** How often each point of one job was begun. Sparse, so that a job over 10^15 points costs only what was worked. */
class Counts {
  readonly #chunks = new Map<number, Uint8Array>();

  of(point: Point): number {
    return this.#chunks.get(Math.floor(point / CHUNK_POINTS))?.[this.#offset(point)] ?? 0;
  }

  add(point: Point): number {
    const key = Math.floor(point / CHUNK_POINTS);
    let chunk = this.#chunks.get(key);
    if (chunk === undefined) {
      chunk = new Uint8Array(CHUNK_POINTS);
      this.#chunks.set(key, chunk);
    }
    const offset = this.#offset(point);
    const count = (chunk[offset] ?? 0) + 1;
    chunk[offset] = count;
    return count;
  }

  /** Returns the first point of [from, to) that was begun, or the first that was not; `to` if there is none. */
  find(from: Point, to: Point, isBegun: boolean): Point {
    for (let point = from; point < to; ) {
      const chunk = this.#chunks.get(Math.floor(point / CHUNK_POINTS)) ?? NO_COUNTS;
      for (let offset = this.#offset(point); offset < CHUNK_POINTS && point < to; offset++, point++) {
        if ((chunk[offset] !== 0) === isBegun) return point;
      }
    }
    return to;
  }

  /** Counts the first execution of all these points. */
  addFirst(from: Point, to: Point): void {
    for (let point = from; point < to; point += CHUNK_POINTS - this.#offset(point)) {
      this.add(point);
      const offset = this.#offset(point);
      this.#chunks.get(Math.floor(point / CHUNK_POINTS))?.fill(1, offset, offset + (to - point));
    }
  }

  #offset(point: Point): number {
    return point - Math.floor(point / CHUNK_POINTS) * CHUNK_POINTS;
  }
}

/** Part of a block in which every point has now been begun the same number of times. */
export interface Repeat {
  readonly from: Point;
  readonly to: Point;
  readonly count: number;
}

export class ExecutionLog {
  readonly #jobs = new Map<JobId, Counts>();
  /** Points that do not exist, by job. */
  readonly #skipped = new Map<JobId, IntervalSet>();
  /** Points whose calls are in progress, or have ended without success. */
  readonly #unfinished = new Map<Epoch, IntervalSet>();
  /**
   * Points whose request had its effect and was sent again within the same call. The leader learns of that only
   * afterwards.
   */
  readonly #resent = new Map<JobId, Set<Point>>();
  /** Points that had more than one effect, in whichever way. */
  readonly #doubled = new Map<JobId, IntervalSet>();
  readonly #notified = new Set<string>();
  readonly #written: (block: Block, repeats: readonly Repeat[]) => void;
  executions = 0;
  repetitions = 0;
  /** Points were worked under this epoch, or skipped. */
  onEffect: (job: JobId, range: Range, epoch?: Epoch) => void = () => {};

  constructor(written: (block: Block, repeats: readonly Repeat[]) => void) {
    this.#written = written;
  }

  write(block: Block): void {
    let counts = this.#jobs.get(block.job);
    if (counts === undefined) {
      counts = new Counts();
      this.#jobs.set(block.job, counts);
    }
    const resent = this.#resent.get(block.job);
    const repeats: { from: Point; to: Point; count: number }[] = [];
    const firstEnd = resent === undefined ? counts.find(block.from, block.to, true) : block.from;
    counts.addFirst(block.from, firstEnd);
    for (let point = firstEnd; point < block.to; point++) {
      const count = counts.add(point);
      if (count === 1) {
        if (resent?.has(point)) this.#double(block.job, point, point + 1);
        continue;
      }
      this.repetitions += 1;
      const last = repeats.at(-1);
      if (last !== undefined && last.to === point && last.count === count) last.to = point + 1;
      else repeats.push({ from: point, to: point + 1, count });
    }
    for (const { from, to } of repeats) this.#double(block.job, from, to);
    this.executions += block.to - block.from;
    this.#written(block, repeats);
    this.onEffect(block.job, { start: block.from, end: block.to }, block.epoch);
  }

  /** Job code skipped points that do not exist. */
  skip(job: JobId, { start, end }: Range): void {
    const skipped = this.#skipped.get(job) ?? new IntervalSet();
    skipped.add(start, end);
    this.#skipped.set(job, skipped);
    this.onEffect(job, { start, end });
  }

  called(epoch: Epoch, { start, end }: Range): void {
    const unfinished = this.#unfinished.get(epoch) ?? new IntervalSet();
    unfinished.add(start, end);
    this.#unfinished.set(epoch, unfinished);
  }

  succeeded(epoch: Epoch, { start, end }: Range): void {
    this.#unfinished.get(epoch)?.subtract(start, end);
  }

  /** The first point of [from, to) that was called under this epoch and has not succeeded, or null. */
  unfinished(epoch: Epoch, from: Point, to: Point): Point | null {
    const range = this.#unfinished.get(epoch)?.ranges.find(({ start, end }) => start < to && from < end);
    return range === undefined ? null : Math.max(from, range.start);
  }

  resent(job: JobId, point: Point): void {
    const resent = this.#resent.get(job) ?? new Set();
    if (resent.has(point) || this.count(job, point) > 0) this.#double(job, point, point + 1);
    this.#resent.set(job, resent.add(point));
  }

  /** The points that had their effect more than once. */
  doubled(job: JobId): readonly Range[] {
    return this.#doubled.get(job)?.ranges ?? [];
  }

  #double(job: JobId, from: Point, to: Point): void {
    const doubled = this.#doubled.get(job) ?? new IntervalSet();
    doubled.add(from, to);
    this.#doubled.set(job, doubled);
  }

  /** A Master was notified of the end of a run. */
  notified(job: JobId, run: number): void {
    this.#notified.add(`${job}/${run}`);
  }

  wasNotified(job: JobId, run: number): boolean {
    return this.#notified.has(`${job}/${run}`);
  }

  count(job: JobId, point: Point): number {
    return this.#jobs.get(job)?.of(point) ?? 0;
  }

  /** The first point of [from, to) that exists and was never begun, or null. */
  missing(job: JobId, from: Point, to: Point): Point | null {
    const counts = this.#jobs.get(job);
    const skipped = this.#skipped.get(job);
    for (let point = counts?.find(from, to, false) ?? from; point < to; point++) {
      const isWorked = counts !== undefined && counts.of(point) > 0;
      if (!isWorked && skipped?.contains(point) !== true) return point;
    }
    return null;
  }
}
