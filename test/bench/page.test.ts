/** docs/internals/measurements.md, its record and the lines on the terminal, from given figures. */
import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import {
  type Compared,
  isFailure,
  lineOf,
  type Measured,
  type Outcome,
  type Recorded,
  withOutcomes,
  withProof,
} from './figures.ts';
import { chartOf, FURTHER_ROWS, HEADLINES, pageWith, SYSTEM_ROWS, shownOf } from './page.ts';
import { CHART, PAGE, readRecord } from './record.ts';
import { ROWS } from './topics.ts';

const POINTS: Measured = {
  title: 'Points',
  unit: 'points/s',
  goal: ['at-least', 10],
  samples: 3,
  polaris: 12_345.6,
  remark: null,
  peer: { name: 'BullMQ', median: 2_000 },
  baselines: [],
};
const NOTHING: Recorded = { benchmarks: {}, proofs: {} };
const RUN = {
  command: 'npm run bench',
  versions: 'Redis 7.0',
  commit: 'abc1234',
  date: '2026-01-31',
  machine: '2 cores',
};
const TEXT = readFileSync(PAGE, 'utf8');

test('every file of rows/ is listed once, and the page shows only such rows, each once', () => {
  expect(ROWS.map((row) => `${row}.ts`).toSorted()).toEqual(readdirSync(new URL('./rows', import.meta.url)).toSorted());
  const shown = [...SYSTEM_ROWS, ...HEADLINES.map(({ row }) => row), ...FURTHER_ROWS];
  expect(shown.toSorted()).toEqual(ROWS.filter((row) => shown.includes(row)).toSorted());
});

test('the page and the chart show all recorded figures', () => {
  expect(readRecord()).toEqual(shownOf(readRecord()));
  expect(TEXT, 'run: npx tsx test/bench/record.ts').toBe(pageWith(TEXT, readRecord()));
  expect(readFileSync(CHART, 'utf8')).toBe(chartOf(readRecord()));
  expect(() => pageWith('nothing', NOTHING)).toThrow('systems: begin');
});

test('the page names the origin of each figure, has no goals, and keeps the rows around a failed one', () => {
  const outcomes = new Map<string, Outcome>([
    ['run-programs', { title: 'Broken', failure: 'no\nleader' }],
    ['small-tasks', POINTS],
  ]);
  const page = pageWith(TEXT, withOutcomes(NOTHING, outcomes, RUN, ROWS));
  expect(page).toContain(`
| Points | 12,346 points/s | BullMQ: 2,000 points/s | 3 | \`small-tasks\` | 2026-01-31, abc1234, M1 |
| Broken | not measured: no leader | – | 0 | \`run-programs\` | 2026-01-31, abc1234, M1 |
`);
  expect(page).toContain('- M1: 2 cores\n\nThe other programs were Redis 7.0.');
  expect(page).not.toContain('goal');
});

test('a comparison has one column per system and its own versions, and fails if one system does', () => {
  const systems = { Polaris: '9 s', Dask: 'lost' };
  const kill: Compared = { title: 'Kill', samples: 3, systems, versions: 'Dask 1.0', hasFailed: false };
  const outcomes = new Map<string, Outcome>([
    ['peers-rows', { title: 'Broken', failure: 'no memory' }],
    ['peers-kill-worker', kill],
  ]);
  expect(pageWith(TEXT, withOutcomes(NOTHING, outcomes, RUN, ROWS))).toContain(`
| what | Polaris | Dask | samples | name | origin |
| --- | --- | --- | --- | --- | --- |
| Broken | not measured: no memory | – | 0 | \`peers-rows\` | 2026-01-31, abc1234, M1 |
| Kill | 9 s | lost | 3 | \`peers-kill-worker\` | 2026-01-31, abc1234, M1 |

The peers were Dask 1.0.
`);
  expect(lineOf(kill)).toBe('| Kill | Polaris: 9 s | Dask: lost | 3 |');
  expect([kill, { ...kill, hasFailed: true }].map(isFailure)).toEqual([false, true]);
});

test('a renewed row gets its own origin, the others keep theirs, and a row that is no longer listed goes', () => {
  const renewed = (recorded: Recorded, commit: string, rows: readonly string[], listed: readonly string[]) =>
    withOutcomes(recorded, new Map(rows.map((row) => [row, POINTS])), { ...RUN, commit }, listed);
  const first = renewed(NOTHING, 'first', ['a', 'c', 'removed'], ['a', 'c', 'removed']);
  const { benchmarks } = renewed(first, 'second', ['b', 'a'], ['a', 'b', 'c']);
  expect(Object.entries(benchmarks).map(([row, { commit }]) => `${row} ${commit}`)).toEqual([
    'a second',
    'b second',
    'c first',
  ]);
});

test('a proof keeps the benchmarks, and is removed when it fails', () => {
  const figures = withOutcomes(NOTHING, new Map([['small-tasks', POINTS]]), RUN, ROWS);
  const proved = withProof(figures, 'Backfill', { ...RUN, description: 'It works.', result: 'exact' });
  expect(pageWith(TEXT, proved)).toContain(
    '| **Backfill.** It works. | exact | `npm run bench` | 2026-01-31, abc1234, M1 |',
  );
  expect(withProof(proved, 'Backfill', null)).toEqual(figures);
});

test('the chart shows a higher rate as faster, a longer time as slower, and no bar without a peer', () => {
  const outcomes = new Map<string, Outcome>([
    ['small-tasks', POINTS],
    ['run-programs', { ...POINTS, peer: { name: 'GNU parallel', median: 'not installed' } }],
    ['loop-pool', { ...POINTS, unit: 'times', polaris: 0.9, peer: null }],
    ['run-echo', { ...POINTS, unit: 'ms', polaris: 8_000 }],
  ]);
  expect(chartOf(withOutcomes(NOTHING, outcomes, RUN, ROWS)).match(/[\d.]+ ×/g)).toEqual(['6.2 ×', '0.9 ×', '0.25 ×']);
});

test('a baseline stands after the peer, even a missing one, and does not change the ratio', () => {
  const both: Measured = { ...POINTS, goal: null, baselines: [{ name: 'a loop', median: 50_000 }] };
  expect(lineOf(both)).toBe('| Points | 12,346 points/s | BullMQ: 2,000 points/s; a loop: 50,000 points/s | 6.2 | 3 |');
  expect(lineOf({ ...both, peer: { name: 'BullMQ', median: 'not installed' } })).toBe(
    '| Points | 12,346 points/s | BullMQ: not installed; a loop: 50,000 points/s | – | 3 |',
  );
});

test('a line on the terminal judges the ratio, or the figure of a row without a peer', () => {
  expect(lineOf(POINTS)).toContain('| goal ≥ 10: not met |');
  expect(lineOf({ ...POINTS, peer: null })).toContain('| goal ≥ 10 points/s: met |');
  expect(lineOf({ ...POINTS, peer: { name: 'BullMQ', median: 'not installed' } })).toBe(
    '| Points | 12,346 points/s | BullMQ: not installed | – | 3 |',
  );
});
