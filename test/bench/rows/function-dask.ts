/** A plain function with no option. Its peer stores nothing durably. */
import type { Benchmark } from '../benchmark.ts';
import { dask, python, TITLE } from '../mapped-rows.ts';

export const benchmark: Benchmark = {
  title: `${TITLE} Python function, beside Dask`,
  unit: 'rows/s',
  goal: ['at-least', 1],
  polaris: python,
  peer: dask,
};
