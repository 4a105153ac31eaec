/** One output row per input row, in the order of the input. */
import type { Benchmark } from '../benchmark.ts';
import { ORDERS } from '../csv-files/inputs.ts';
import { filesBenchmark } from '../csv-files.ts';

export const benchmark: Benchmark = filesBenchmark({
  name: 'etl',
  description: 'one cleaned row per order',
  rows: 2_000_000,
  input: ORDERS,
  isOrdered: true,
});
