/**
 * The chaos figures of the manual: a run that broke a guarantee stays recorded, and is named and counted.
 */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { describe, expect, test } from 'vitest';
import { rowWith } from '../chaos/rows.ts';
import {
  IN_REAL_TIME,
  judged,
  type Measured,
  openTasks,
  pageWith,
  partsOf,
  SETTINGS_DEFAULT,
  summaryOf,
} from './chaos-page.ts';

const PARTS = partsOf(SETTINGS_DEFAULT);
const KILL = 'Kill -9, 1000 points';
const EMPTY = 'before\n<!-- measured: begin -->\nold\n<!-- measured: end -->\nafter\n';
const LOST = 'no point is missing: point 4';
const KEPT: Measured = {
  part: KILL,
  commit: 'abc1234',
  machine: '2 cores (slow), Node v20',
  seed: 1,
  compress: 10,
  rows: [rowWith()],
  skipped: [],
};
const BROKEN: Measured = { ...KEPT, seed: 2, rows: [rowWith({ missing: 1, broken: [LOST] })] };

function titlesOf(recorded: readonly Measured[], changes: Partial<Parameters<typeof openTasks>[0]> = {}): string[] {
  const tasks = openTasks({ parts: PARTS, recorded, seeds: 3, only: null, realTime: false, ...changes });
  return tasks.map(({ part, seed }) => `${part.title} ${seed}`);
}

describe('the runs that are still to be made', () => {
  test('leave out recorded seeds, even if the run broke a guarantee', () => {
    expect(titlesOf([KEPT, BROKEN], { only: KILL })).toEqual([`${KILL} 3`]);
    expect(titlesOf([KEPT, BROKEN])).toHaveLength(titlesOf([]).length - 2);
  });

  test('include the one in real time only on request, and once', () => {
    expect(titlesOf([]).filter((title) => title.startsWith(IN_REAL_TIME))).toEqual([]);
    expect(titlesOf([], { realTime: true })[0]).toBe(`${IN_REAL_TIME} 1`);
    expect(titlesOf([], { realTime: true, only: IN_REAL_TIME })).toHaveLength(1);
  });
});

describe('the goal for duplicates', () => {
  const half = { length: 50_000, duplicates: 250, strikes: 400 };
  const sentence = 'fewer than 0.5 % of 50,000 points are duplicates: 250 (0.50 %) are';
  const brokenOf = (row: Parameters<typeof rowWith>[0]) => judged({ ...KEPT, rows: [rowWith(row)] }).rows[0]?.broken;

  test('is missed at 0.5 % and met below', () => {
    expect(brokenOf(half)).toEqual([sentence]);
    expect(brokenOf({ ...half, duplicates: 249 })).toEqual([]);
    expect(brokenOf({ ...half, broken: [LOST] })).toEqual([LOST, sentence]);
  });

  test('applies only to kill -9 at this length with one commit per point', () => {
    for (const other of [
      { length: 10_000 },
      { mode: 'leader' },
      { delivery: 'exactly-once' },
      { commitEvery: 2 },
      { nemeses: ['pause'] },
    ] as const) {
      expect(brokenOf({ ...half, ...other }), JSON.stringify(other)).toEqual([]);
    }
  });
});

test('a run of nemeses without a strike misses its goal', () => {
  const brokenOf = (row: Parameters<typeof rowWith>[0]) => judged({ ...KEPT, rows: [rowWith(row)] }).rows[0]?.broken;
  const row = { mode: 'none', nemeses: ['all'], kills: 0, leaderKills: 0 } as const;
  expect(brokenOf({ ...row, strikes: 0 })).toEqual(['no fault was injected before the job was done']);
  expect(brokenOf({ ...row, strikes: 1 })).toEqual([]);
});

describe('the page', () => {
  test('says on which machine the runs were made, and that none broke a guarantee', () => {
    expect(summaryOf([KEPT])).toBe('none of 1 runs broke a guarantee');
    expect(pageWith(EMPTY, [KEPT])).toContain(
      'None of 1 runs broke a guarantee. The figures are for 2 cores (slow), Node v20.\n',
    );
  });

  test('names the runs that broke a guarantee', () => {
    const page = pageWith(EMPTY, [KEPT, BROKEN]);
    expect(page).toContain('1 of 2 runs broke a guarantee');
    expect(page).toContain(`\n\n- BROKEN in 1,000 kill at-least-once redis: ${LOST} (--seed 2)\n\n`);
  });

  test('has one row for all seeds, lengths and modes: the sums of the counts, and the worst share and times', () => {
    const rows = [rowWith({ length: 4_000, mode: 'leader', missing: 1, duplicates: 40, regrantMsP99: null })];
    const page = pageWith(EMPTY, [KEPT, { ...BROKEN, rows }]);
    expect(page.match(/^\| `--delivery.*$/gm)).toEqual([
      '| `--delivery at-least-once --commit-every 1 --compress 10` | 2 | 5,000 | 30 | 1 | 0 | 43 (0.86 %) | 1.00 % | 1.2 s | 0.6 s |',
    ]);
  });

  test('keeps the text around the measured part, and replaces that part', () => {
    const page = pageWith(EMPTY, [KEPT]);
    expect(page).toMatch(/^before\n<!-- measured: begin -->\n\n[\s\S]*\n<!-- measured: end -->\nafter\n$/);
    expect(page).not.toContain('old');
    expect(pageWith(page, [KEPT])).toBe(page);
    expect(() => pageWith('nothing', [KEPT])).toThrow('measured: begin');
  });

  test('has a row of its own for runs with another commitEvery', () => {
    const page = pageWith(EMPTY, [KEPT, { ...KEPT, rows: [rowWith({ commitEvery: 100 })] }]);
    expect(page.match(/--commit-every \d+/g)).toEqual(['--commit-every 1', '--commit-every 100']);
  });

  test('has runs of other lengths too', () => {
    const page = pageWith(EMPTY, [{ ...KEPT, part: 'Kill -9, 77 points', rows: [rowWith({ length: 77 })] }]);
    expect(page).toContain('| 1 | 77 |');
  });
});

describe('docs/internals/measurements.md', () => {
  const read = (name: string) => readFileSync(resolve(import.meta.dirname ?? '.', `../../docs/${name}`), 'utf8');
  const recorded = JSON.parse(read('chaos.json')) as Measured[];

  test('has the recorded runs', () => {
    const page = read('internals/measurements.md');
    expect(page).toBe(pageWith(page, recorded));
  });

  test('counts the goals that the recorded runs missed', () => {
    const goalsMissed = (one: Measured) => judged(one).rows.map(({ broken }) => new Set(broken).size);
    const listed = (one: Measured) => one.rows.map(({ broken }) => broken.length);
    for (const one of recorded) expect(goalsMissed(one), `${one.part}, seed ${one.seed}`).toEqual(listed(one));
  });
});
