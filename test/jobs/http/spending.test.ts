/** What the requests of a thread learn of their cost, from one task to the next. */
import { expect, test } from 'vitest';
import type { Call } from '../../../jobs/http/calls.ts';
import { contentOf } from '../../../jobs/http/fields.ts';
import { Spending } from '../../../jobs/http/spending.ts';
import type { Answer } from '../../../src/base/outbound/exchange.ts';
import type { TaskContext } from '../../../src/jobtype/client.ts';

/** A task that makes one request. */
async function work(job: string, body: object): Promise<void> {
  const take = async () => ({ settle: () => {}, refused: () => {} });
  const task = { job, take, pauseJob: (reason: string) => new Error(reason) } as unknown as TaskContext<unknown>;
  const spend = { tokens: 'usage.total' };
  const spending = new Spending({ task, spend, contentOf: () => contentOf(JSON.stringify(body)), mask: String });
  const turn = await spending.take({ url: new URL('http://127.0.0.1/'), body: null } as Call);
  turn.end({ status: 200 } as Answer);
}

test('an answer without its cost pauses the job in the next task, also between those of another job, and once', async () => {
  await work('wrong', { usage: {} });
  await work('right', { usage: { total: 1 } });
  await expect(work('wrong', {})).rejects.toThrow('no amount at "usage.total"');
  await work('wrong', { usage: { total: 1 } });
  for (const _ of [1, 2]) await work('right', {});
});
