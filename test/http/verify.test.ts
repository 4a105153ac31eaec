/**
 * The coverage check uses ranges, not counters.
 */

import { expect, test } from 'vitest';
import type { Range } from '../../src/base/types.ts';
import { rangesJson, verifyJson } from '../../src/http/jobs/job-json.ts';
import { failureList, rangeList } from '../../src/state/codec/range-shapes.ts';
import { copyOfJob } from '../../src/state/job/job-fields.ts';
import type { JobView } from '../../src/state/model/views.ts';
import { Pen } from '../state/fixtures.ts';

function viewOf({ covered = [], failed = [], ...changes }: Partial<JobView>): JobView {
  const pen = new Pen();
  pen.submit({ start: 0, end: 100 });
  const lists = {
    coverage: rangeList(covered.toSorted((one, other) => one.start - other.start)),
    failures: failureList(failed),
  };
  // According to the counters all points are done.
  return { ...copyOfJob(pen.job()), frontier: 100, state: 'done', coveredPoints: 100, ...lists, ...changes };
}

function rangesOf(...pairs: readonly (readonly [number, number])[]): readonly Range[] {
  return pairs.map(([start, end]) => ({ start, end }));
}

test.each([
  ['nothing', [], [[0, 100]]],
  [
    'a gap in the middle',
    [
      [0, 40],
      [41, 100],
    ],
    [[40, 41]],
  ],
  ['a gap at the start', [[1, 100]], [[0, 1]]],
  ['a gap at the end', [[0, 99]], [[99, 100]]],
] as const)('%s is not covered, regardless of the counters', (_what, pairs, missing) => {
  expect(verifyJson(viewOf({ covered: rangesOf(...pairs) }))).toMatchObject({ covered: false, missing });
});

test.each([
  [
    'an overlap',
    [
      [0, 60],
      [50, 100],
    ],
  ],
  [
    'a range twice',
    [
      [0, 100],
      [0, 100],
    ],
  ],
  ['a range beyond the end', [[0, 101]]],
  ['a range before the start', [[-1, 100]]],
] as const)('%s is not an exact tiling, though nothing is missing', (_what, pairs) => {
  expect(verifyJson(viewOf({ covered: rangesOf(...pairs) }))).toMatchObject({ covered: false, missing: [] });
});

test('adjacent ranges tile the job, in any order', () => {
  const covered = rangesOf([50, 100], [0, 20], [20, 50]);
  expect(verifyJson(viewOf({ covered }))).toMatchObject({ covered: true, missing: [] });
});

test('pending has returned ranges and those never granted, with adjacent ones joined', () => {
  const back = { touched: 0, attempts: 0, error: '', checkpoint: null };
  const returned = [
    { ...back, start: 30, end: 40 },
    { ...back, start: 10, end: 20 },
    { ...back, start: 20, end: 25 },
  ];
  expect(rangesJson(viewOf({ returned, frontier: 40 })).pending).toEqual([
    [10, 25],
    [30, 100],
  ]);
});
