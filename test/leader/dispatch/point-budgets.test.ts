import { expect, test } from 'vitest';
import { PointBudgets } from '../../../src/leader/dispatch/point-budgets.ts';

const TASK = {
  ...{ epoch: 1, job: 'j', worker: 'w', incarnation: 1, attempts: 0, checkpoint: null },
  ...{ start: 1_000, end: 1_100, cursor: 1_000, claimed: 1_000 },
};

test('skipped points are refunded once, and points that were not begun are not', () => {
  const budgets = new PointBudgets();
  budgets.granted(TASK, 100);
  expect(budgets.skipped(TASK, { begun: 1_010 })).toBe(0);
  budgets.granted(TASK, 100);
  expect(budgets.skipped(TASK, { begun: 1_060, skipped: 20 })).toBe(20);
  expect(budgets.skipped(TASK, { begun: 1_060, skipped: 20 })).toBe(0);
});

test('no more points are refunded than were charged', () => {
  const budgets = new PointBudgets();
  budgets.granted(TASK, 10);
  expect(budgets.skipped(TASK, { begun: 1_100, skipped: 96 })).toBe(6);
});

test('points that were granted and not begun are counted by job, until their task ends', () => {
  const budgets = new PointBudgets();
  budgets.granted(TASK, 50);
  budgets.granted({ ...TASK, epoch: 2 }, 100);
  expect(budgets.aheadOf('j')).toBe(150);
  expect(budgets.begun(1, 1_020)).toBe('j');
  expect(budgets.begun(1, 1_020)).toBeNull();
  expect(budgets.aheadOf('j')).toBe(130);
  expect(budgets.begun(1, 1_100)).toBe('j');
  budgets.forgetTask(2);
  expect(budgets.aheadOf('j')).toBe(0);
  expect(budgets.begun(2, 1_100)).toBeNull();
});
