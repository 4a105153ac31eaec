/**
 * Mutants of the rule that points are done when `work` returns.
 */
import { builtTest, type Mutant, mutantsOf, type Rule } from './mutant.ts';

const THREAD = 'src/worker/jobhost/thread';
const TASK = `${THREAD}/task/running-task.ts`;
const BOUNDS = `${THREAD}/task/call-bounds.ts`;
const HEALTH = `${THREAD}/thread-health.ts`;
const calls = (test: string) => builtTest('test/worker/jobhost/work-calls.test.ts', test);
const failures = (test: string) => builtTest('test/worker/jobhost/failures.test.ts', test);
const TWICE = 'The result has rows twice.';

// biome-ignore format: one rule per line
const RULES: readonly Rule[] = [
  ['asking for a point acknowledges the last one', 'An error loses a flush.', TASK, 'const isOneCall = isBundled ||', 'const isOneCall = true ||', calls('a call acknowledges its points only when it returns')],
  ['a split takes points that a call has read', TWICE, 'src/worker/jobhost/protocol/shared-progress.ts', 'if (!this.#want(end)) return false;', 'if (end > this.end) return false;', calls('a split takes no point from a call that has read its end')],
  ['a stopped call keeps the rows of its whole range', TWICE, TASK, 'call.hasEmittedAfterStop ||', 'false ||', calls('rows for a whole range are discarded if a stop has cut its loop short')],
  ['two calls share an epoch', 'A file is overwritten.', TASK, 'bounds.isLast || ', '', calls('no two calls read the same epoch')],
  ['the good points of a call share its only attempt', 'Good points fail.', BOUNDS, 'maxAttempts === 1 ? 1 : ', '', calls('a call %s')],
  ['a failed range lists only the points of its loop', 'The proof omits repeated points.', TASK, 'this.#task.cursor.expose(end);', ';', calls('a call that has read its end and throws counts all its points as begun')],
  ['an output begins with its first row', 'A lost output is not made again whole.', `${THREAD}/task/work-call.ts`, ', since: acknowledged }', ' }', builtTest('test/worker/jobhost/emit.test.ts', 'an output begins with the call of work that has made its first rows')],
  ['a rejection during a wait of the loop ends the thread', 'A right job has a doubt.', `${THREAD}/task/piece-loop.ts`, 'return this.rejections.during(excluded);', 'return excluded;', failures('a rejection is not uncaught if the code awaits it after a loop that has waited for a claim')],
  ['a thread outlasts work of its failed call', 'Code runs without a lease.', HEALTH, 'return at >= 0 && idle.splice(at, 1).length > 0;', 'return true;', failures('a failed attempt ends only when none of its code runs any more')],
  ['a thread outlasts any number of errors', 'A broken connection fails all attempts.', HEALTH, '++this.#failures >= FAILURES_MAX', 'false', failures('a thread ends at its second error in a row, and a done point between them keeps it')],
];

export const WORK_CALLS: readonly Mutant[] = mutantsOf(1_500, RULES);
