/** A plain function with no option. Its peer stores nothing durably. */
import type { Benchmark } from '../benchmark.ts';
import { pool, python, TITLE } from '../mapped-rows.ts';

export const benchmark: Benchmark = {
  title: `${TITLE} Python function`,
  unit: 'rows/s',
  goal: ['at-least', 0.25],
  polaris: python,
  peer: pool,
};
