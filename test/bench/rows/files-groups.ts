/** A group-by whose state and result grow with the input. */
import type { Benchmark } from '../benchmark.ts';
import { GROUPS } from '../csv-files/inputs.ts';
import { filesBenchmark } from '../csv-files.ts';

export const benchmark: Benchmark = filesBenchmark({
  name: 'groups',
  description: 'sum and count for nearly half as many groups',
  rows: 3_000_000,
  input: GROUPS,
  isOrdered: false,
});
