/** A join with a large table, which Polaris broadcasts to its workers. */
import type { Benchmark } from '../benchmark.ts';
import { CUSTOMERS, ORDERS } from '../csv-files/inputs.ts';
import { filesBenchmark } from '../csv-files.ts';

export const benchmark: Benchmark = filesBenchmark({
  name: 'join',
  description: 'orders joined with half as many customers',
  rows: 2_000_000,
  input: ORDERS,
  table: CUSTOMERS,
  isOrdered: false,
});
