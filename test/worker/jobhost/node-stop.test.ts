/** The verdict on a program that has just exited with 0, in virtual time. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { NodeStop, type StopStep } from '../../../src/worker/jobhost/protocol/node-stop.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** Each step comes so many milliseconds after the exit of a program that took no time. */
async function verdictOf(stop: NodeStop, steps: readonly [StopStep, number][], hurry?: AbortSignal) {
  const endedAt = performance.now();
  const verdict = stop.wasCutOff(endedAt, false, hurry).then((isCutOff) => [isCutOff, performance.now() - endedAt]);
  for (const [step, afterMs] of steps) setTimeout(() => stop.advance(step), afterMs);
  await vi.runAllTimersAsync();
  return verdict;
}

test('a call without a slot is cut off by a later signal of its host or its run', async () => {
  const { signal } = new AbortController();
  for (const step of ['signalled', 'terminated'] as const) {
    const steps: [StopStep, number][] = [
      [step, 40],
      ['stopping', 500],
    ];
    expect(await verdictOf(new NodeStop(), steps, signal), step).toEqual([true, expect.any(Number)]);
  }
});

test('a slot waits only for the answer of its local run, which passes its SIGTERM on first', async () => {
  const stop = new NodeStop();
  stop.pingNode = () => {};
  const [isCutOff, afterMs] = await verdictOf(stop, [['pong', 1]]);
  expect(isCutOff).toBe(false);
  expect(afterMs).toBeLessThan(10);
  const steps = (['terminated', 'pong', 'stopping'] as const).map((step): [StopStep, number] => [step, 100]);
  expect(await verdictOf(stop, steps)).toEqual([true, expect.any(Number)]);
});

test('a call is done if its node only drains, or if it ends long after the SIGTERM of its run', async () => {
  const stop = new NodeStop();
  expect(await verdictOf(stop, [['stopping', 0]])).toEqual([false, expect.any(Number)]);
  stop.advance('terminated');
  vi.advanceTimersByTime(1_000);
  expect(await verdictOf(stop, [])).toEqual([false, expect.any(Number)]);
});
