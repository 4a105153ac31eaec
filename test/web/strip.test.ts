/** The bar of a job: what its places stand for, and the same as a table. */
import { expect, test } from 'vitest';
import type { JobMapJson } from '../../src/protocol/api/job-map.ts';
import { groupFailures } from '../../src/web/data/failures.ts';
import { parsePlace, placeHref } from '../../src/web/data/location.ts';
import { bucketStart, fitted, isWhole, moved, pointAt, zoomed } from '../../src/web/strip/geometry.ts';
import { partsOf } from '../../src/web/strip/parts-of-map.ts';

const whole = { from: -10, to: 1_000_000_000 };

test('zooming stays inside the range and never below one point', () => {
  expect(zoomed(whole, whole, 4)).toEqual(whole);
  expect(isWhole(zoomed({ from: 0, to: 100 }, whole, 1e9), whole)).toBe(true);
  expect(zoomed({ from: 5, to: 6 }, whole, 0.25)).toEqual({ from: 5, to: 6 });
  expect(moved({ from: 0, to: 100 }, whole, -0.5)).toEqual({ from: -10, to: 90 });
  expect(fitted({ from: 1e9 - 1, to: 1e9 + 9 }, whole)).toEqual({ from: 1e9 - 10, to: 1e9 });
});

test('the ends of the bar are the first and the last point', () => {
  expect([pointAt(0, whole), pointAt(1, whole)]).toEqual([-10, 999_999_999]);
});

const map: JobMapJson = {
  ...{ run: 1, start: 0, end: 10, buckets: 4 },
  done: [2, 3, 0, 0],
  leased: [0, 0, 1, 0],
  failed: [0, 0, 1, 0],
  uncertain: [0, 0, 0, 0],
  workers: ['n1', 'n2'],
  worker: [0, 1, 1, -1],
  secondsPerPoint: [1, 3, null, null],
  ...{ taskCount: 0, tasks: [], failureCount: 0, failures: [] },
};

test('a table has all points of the bar', () => {
  expect(Array.from({ length: 5 }, (_, at) => bucketStart(map, at))).toEqual([0, 2, 5, 7, 10]);
  const [first, second] = partsOf(map, 2);
  expect(first).toMatchObject({ start: 0, end: 5, done: 5, pending: 0, workers: ['n1', 'n2'], secondsPerPoint: 2 });
  expect(second).toMatchObject({ start: 5, end: 10, leased: 1, failed: 1, pending: 3, secondsPerPoint: null });
  expect(partsOf(map, 100)).toHaveLength(4);
});

test('errors that differ only in numbers are one problem, and the most frequent comes first', () => {
  const failure = (start: number, error: string) => ({
    start,
    end: start + 1,
    error,
    attempts: 3,
    worker: 'n1',
    at: '',
  });
  const groups = groupFailures([failure(1, 'bad row 1'), failure(2, 'no route'), failure(3, 'bad row 3')]);
  expect(groups.map(({ error, failures }) => [error, failures.length])).toEqual([
    ['bad row 1', 2],
    ['no route', 1],
  ]);
});

test('places survive the address bar', () => {
  const href = placeHref(['jobs', 'a/b'], { search: 'x&y=1', state: '', label: null });
  expect(href).toBe('#/jobs/a%2Fb?search=x%26y%3D1');
  expect(parsePlace(href)).toEqual({ path: ['jobs', 'a/b'], query: { search: 'x&y=1' } });
  expect(parsePlace('#/jobs/100%')).toEqual({ path: ['jobs', '100%'], query: {} });
  expect(parsePlace('')).toEqual({ path: [], query: {} });
});
