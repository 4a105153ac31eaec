/** Stands in for the lane of a Python process. */
import { THREAD_HEAP_MB } from '../../../../src/base/limits.ts';
import type { Surroundings } from '../../../../src/worker/jobhost/function/python-callee.ts';
import { nodeStop } from '../../../../src/worker/jobhost/protocol/node-stop.ts';

export const SURROUNDINGS: Surroundings = {
  memoryMb: THREAD_HEAP_MB,
  output: (source, bytes) => void process[source].write(bytes),
  keep: (kept) => nodeStop.keep(kept),
};
