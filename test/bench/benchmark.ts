/** What a row of `npm run bench` consists of. One file of `test/bench/rows/` per row, listed in topics.ts. */

/** One side of a comparison, started and ready to be measured. */
export interface Session {
  /** One figure in the unit of the benchmark. The sides take turns. */
  readonly sample: () => Promise<number>;
  readonly close: () => Promise<void>;
}

export interface Contender {
  readonly name: string;
  /** Why it cannot run on this machine, such as "redis-server is not installed"; null if it can. */
  readonly missing: () => Promise<string | null>;
  /** @param dir an empty directory of its own, which is deleted afterwards */
  readonly open: (dir: string) => Promise<Session>;
}

export interface Benchmark {
  readonly title: string;
  readonly unit: string;
  /**
   * What Polaris has to reach: a ratio to the peer, or a figure in the unit when there is no peer or with `figure`.
   * `at-least` for throughput, `at-most` for time, CPU and memory. Null if the peer does less, and only gives a
   * measure.
   */
  readonly goal: readonly ['at-least' | 'at-most', number, 'figure'?] | null;
  /** A figure takes some 20 seconds or more, so the row has `--long-runs` samples. Absent: no. */
  readonly isLong?: boolean;
  /** The row has at most so many samples, even if the options ask for more. */
  readonly samples?: number;
  readonly polaris: Contender;
  readonly peer: Contender | null;
  /** Further peers, which take their turns after the first. The ratio and the goal ignore them. */
  readonly baselines?: readonly Contender[];
  /** What else the samples of Polaris have shown. */
  readonly remark?: () => string;
}

export const always = async (): Promise<null> => null;

export function median(figures: readonly number[]): number {
  const sorted = figures.toSorted((one, other) => one - other);
  const middle = sorted.length >> 1;
  const [low = Number.NaN, high = Number.NaN] = [sorted[sorted.length % 2 === 0 ? middle - 1 : middle], sorted[middle]];
  return (low + high) / 2;
}

/** Milliseconds that the work takes. */
export async function timed(work: () => Promise<unknown>): Promise<number> {
  const begun = performance.now();
  await work();
  return performance.now() - begun;
}
