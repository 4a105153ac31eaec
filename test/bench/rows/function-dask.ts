/** A plain function with no option. Its peer stores nothing durably and returns no answers, so the row has no goal. */
import type { Benchmark } from '../benchmark.ts';
import { dask, python, TITLE } from '../mapped-rows.ts';

export const benchmark: Benchmark = {
  title: `${TITLE} Python function`,
  unit: 'rows/s',
  goal: null,
  polaris: python,
  peer: dask,
};
