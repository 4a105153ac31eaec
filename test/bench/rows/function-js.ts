/** A plain function with no option. Its peer stores nothing durably. */
import type { Benchmark } from '../benchmark.ts';
import { javascript, pool, TITLE } from '../mapped-rows.ts';

export const benchmark: Benchmark = {
  title: `${TITLE} JavaScript function`,
  unit: 'rows/s',
  goal: ['at-least', 0.5],
  polaris: javascript,
  peer: pool,
};
