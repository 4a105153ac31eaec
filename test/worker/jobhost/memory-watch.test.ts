import { expect, onTestFinished, test, vi } from 'vitest';
import { watchMemory } from '../../../src/worker/jobhost/protocol/memory-watch.ts';

function useVirtualTime() {
  vi.useFakeTimers({ now: 0 });
  onTestFinished(() => void vi.useRealTimers());
}

test('a process is measured more often as it nears its limit', () => {
  useVirtualTime();
  const leftMb = [4_000, 300, 20, -5];
  const times: number[] = [];
  const end = watchMemory(() => leftMb[times.push(Date.now()) - 1] ?? 0);
  vi.advanceTimersByTime(1_100);
  end();
  expect(times).toEqual([100, 600, 900, 1_000, 1_100]);
  expect(vi.getTimerCount()).toBe(0);
});

test('a check that ends its watch leaves no timer', () => {
  useVirtualTime();
  const end = watchMemory(() => {
    end();
    return 0;
  });
  vi.advanceTimersByTime(100);
  expect(vi.getTimerCount()).toBe(0);
});
