/** Many short rows and a tiny result, so most of the work is reading the input. */
import type { Benchmark } from '../benchmark.ts';
import { TEMPERATURES } from '../csv-files/inputs.ts';
import { filesBenchmark } from '../csv-files.ts';

export const benchmark: Benchmark = filesBenchmark({
  name: 'weather',
  description: 'minimum, maximum and sum for 413 weather stations',
  rows: 10_000_000,
  input: TEMPERATURES,
  isOrdered: false,
});
