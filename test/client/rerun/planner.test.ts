import { expect, test } from 'vitest';
import type { Facts } from '../../../src/rerun/facts.ts';
import { plan } from '../../../src/rerun/planner.ts';
import { CASES, outcomeOf } from './cases.ts';

const isOver = ({ own, otherRows }: Facts): boolean => own?.isOver === true || otherRows[0]?.isOver === true;

test('the planner decides each case as the table says', () => {
  const decided = CASES.map(({ title, facts }) => `${title}: ${outcomeOf(plan(facts))}`);
  expect(decided).toEqual(CASES.map(({ title, outcome }) => `${title}: ${outcome}`));
});

test('with amend, no change starts a job with done rows over, unless its run is over', () => {
  const withRows = CASES.filter(({ facts }) => !facts.again && (facts.own?.done ?? 0) > 0 && !isOver(facts));
  const restarted = withRows.filter(({ facts }) => plan({ ...facts, amend: true }).action === 'start-over');
  expect(withRows.length).toBeGreaterThan(30);
  expect(restarted.map(({ title }) => title)).toEqual([]);
});

test('under a name, only again starts a run with done rows over', () => {
  const withRows = CASES.filter(({ facts }) => [facts.own, ...facts.otherRows].some((job) => job?.done));
  const restarted = withRows.filter(
    ({ facts }) => plan({ ...facts, isNamed: true, again: false }).action === 'start-over',
  );
  expect(withRows.length).toBeGreaterThan(30);
  expect(restarted.map(({ title }) => title)).toEqual([]);
});
