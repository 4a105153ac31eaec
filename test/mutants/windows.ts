/**
 * Mutants of moving windows: the claims of at-least-once leases.
 */
import { type Mutant, mutantsOf, type Rule, test } from './mutant.ts';

const SIM = 'test/sim/moving-windows.test.ts';
const CRASH = test(SIM, 'a crash repeats little, and the proof counts little more');
const UNDERSTATED = 'The proof hides points that ran twice.';

// biome-ignore format: one rule per line
const RULES: readonly Rule[] = [
  ['a task begins points that it has not claimed', UNDERSTATED, 'src/worker/core/lease-holder.ts', 'if (order.isClaiming) return Math.min(claimed, end);', '', test(SIM, 'without a leader, a task stops at its claim')],
  ['a lost lease counts none of its claimed points', UNDERSTATED, 'src/state/job/lease.ts', "if (lease.isClaiming || spec.options", "if (lease.isClaiming) return lease.cursor;\n  if (spec.options", CRASH],
  ['a worker of the last release gets a moving window', UNDERSTATED, 'src/leader/leader.ts', 'Math.min(table.protocol, protocolOf(worker) ?? 0) < SINCE.movingWindows', 'table.protocol < SINCE.movingWindows', test(SIM, 'a worker of the last release counts with commitEvery')],
  ['the window ignores the rate', 'Cheap points wait for a commit each.', 'src/worker/core/moving-window.ts', 'const MARGIN = 2;', 'const MARGIN = 0;', test(SIM, 'points wait no longer for claims than for a window of commitEvery')],
  ['claimed points cannot be split off', 'Slots are idle at the end of a job.', 'src/state/job/lease.ts', 'return isClaiming ? cursor : claimed;', 'return claimed;', test(SIM, 'a task is split within its claim')],
];

export const WINDOWS: readonly Mutant[] = mutantsOf(440, RULES);
