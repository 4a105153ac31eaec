/** Queries that wait for others: in order of arrival, and not forever. */
import { expect, test } from 'vitest';
import { QueryLimiter } from '../../../src/http/query/query-limiter.ts';

const { signal } = new AbortController();

test('a query that waits too long is rejected, and the next one takes its place', async () => {
  const limiter = new QueryLimiter({ open: 9, running: 1, waitMs: 20 });
  let finish = (): void => {};
  const first = limiter.run(signal, () => new Promise<void>((resolve) => (finish = resolve)));
  await expect(limiter.run(signal, async () => 'late')).rejects.toMatchObject({ code: 'OVERLOADED' });
  const next = limiter.run(signal, async () => 'in time');
  finish();
  expect(await next).toBe('in time');
  await first;
});

test('a namespace with all its open queries leaves room for those of another', () => {
  const limiter = new QueryLimiter({ open: 2, running: 1, waitMs: 20 });
  const leave = limiter.enter('team-b');
  limiter.enter('team-b');
  expect(() => limiter.enter('team-b')).toThrow('OVERLOADED');
  limiter.enter('team-a')();
  leave();
  limiter.enter('team-b');
  expect(limiter.open).toBe(2);
});
