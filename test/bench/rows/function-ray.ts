/** A plain function with no option. Its peer stores nothing durably. */
import type { Benchmark } from '../benchmark.ts';
import { python, rayData, TITLE } from '../mapped-rows.ts';

export const benchmark: Benchmark = {
  title: `${TITLE} Python function, beside Ray Data`,
  unit: 'rows/s',
  goal: ['at-least', 1],
  isLong: true,
  polaris: python,
  peer: rayData,
};
