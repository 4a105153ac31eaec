/**
 * The output of the job type `append`: one line per execution of a point. Tests compare what Polaris reports with it.
 */
import { readFileSync } from 'node:fs';
import { expect } from 'vitest';
import type { VerifyJson } from '../../src/protocol/api/jobs.ts';

export interface Line {
  /** Epoch ms. */
  readonly at: number;
  readonly point: number;
  readonly epoch: number;
  readonly worker: string;
}

/** All complete lines, in the order in which they were written. */
export function readLines(path: string): Line[] {
  let text: string;
  try {
    text = readFileSync(path, 'utf8');
  } catch {
    return [];
  }
  const rows = text.split('\n').slice(0, -1);
  return rows.map((row) => {
    const [at, point, epoch, worker = ''] = row.split('\t');
    return { at: Number(at), point: Number(point), epoch: Number(epoch), worker };
  });
}

export function byPoint(lines: readonly Line[]): Map<number, Line[]> {
  const points = new Map<number, Line[]>();
  for (const line of lines) points.set(line.point, [...(points.get(line.point) ?? []), line]);
  return points;
}

/** Points of [0, end) without a line, and points outside of it with one. */
export function missingAndForeign(lines: readonly Line[], end: number): number[] {
  const points = byPoint(lines);
  const missing = Array.from({ length: end }, (_, point) => point).filter((point) => !points.has(point));
  return [...missing, ...[...points.keys()].filter((point) => !(point >= 0 && point < end))];
}

/** Lines whose point was executed again later. */
export function repeated(lines: readonly Line[]): Line[] {
  return [...byPoint(lines).values()].flatMap((all) => all.slice(0, -1));
}

/** Each point has exactly one line. */
export function expectExactlyOnce(lines: readonly Line[], end: number): void {
  expect(missingAndForeign(lines, end)).toEqual([]);
  expect(repeated(lines)).toEqual([]);
}

/**
 * No point is missing. Repeated points belong to lost leases, are reported by `verify`, and are at most `commitEvery`
 * per lost lease.
 */
export function expectBoundedRepeats(
  lines: readonly Line[],
  expected: {
    readonly end: number;
    readonly verify: VerifyJson;
    readonly lost: readonly number[];
    readonly commitEvery: number;
  },
): void {
  const { end, verify, lost, commitEvery } = expected;
  expect(missingAndForeign(lines, end)).toEqual([]);
  const again = repeated(lines);
  expect(again.filter((line) => !lost.includes(line.epoch))).toEqual([]);
  for (const [point, all] of byPoint(again)) {
    const reported = verify.reexecuted
      .filter((range) => point >= range.start && point < range.end)
      .reduce((times, range) => times + range.times, 0);
    expect(all.length, `point ${point} was repeated no more often than verify reports`).toBeLessThanOrEqual(reported);
  }
  for (const epoch of lost) {
    const count = again.filter((line) => line.epoch === epoch).length;
    expect(count, `points of epoch ${epoch} that were repeated`).toBeLessThanOrEqual(commitEvery);
  }
}
