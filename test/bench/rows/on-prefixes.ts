/** The waiting alone takes 30 s. */
import { prefixBenchmark } from '../prefixes.ts';

export const benchmark = prefixBenchmark('9,600 calls of 100 ms on 32 `--on` workers (in theory, 320 calls/s)', {
  prefixCount: 32,
  rowCount: 9_600,
  callMs: 100,
  delayMs: 0,
  figure: 'rate',
});
