/** The limits of a cluster that an administrator can change. */

import { afterEach, beforeEach, expect, test } from 'vitest';
import { DEFAULT_LIMITS } from '../../src/state/model/cluster-limits.ts';
import { StateMachine } from '../../src/state/state-machine.ts';
import { jobId } from '../state/fixtures.ts';
import { FakeNode, serverOf } from './fake-node.ts';

let node: FakeNode;
let app: ReturnType<typeof serverOf>;
beforeEach(() => {
  node = new FakeNode();
  app = serverOf(node);
});
afterEach(() => app.close());

const url = '/v1/cluster/limits';

async function change(payload: object) {
  const response = await app.inject({ method: 'PATCH', url, payload });
  return [response.statusCode, response.json()];
}

test('each limit changes alone, and a snapshot has them', async () => {
  expect((await app.inject(url)).json()).toEqual(DEFAULT_LIMITS);
  expect(await change({ finishedJobs: 5_000 })).toEqual([200, { ...DEFAULT_LIMITS, finishedJobs: 5_000 }]);
  expect(await change({ openJobs: 2, finishedDays: 90 })).toEqual([
    200,
    { openJobs: 2, finishedJobs: 5_000, finishedDays: 90 },
  ]);
  const { table } = node.pen;
  const copy = new StateMachine();
  copy.restore(table.appliedIndex, table.snapshot());
  expect(copy.limits).toEqual(table.limits);
  expect((await app.inject(url)).json()).toEqual(table.limits);
});

test('above openJobs a submit is refused, until a job has finished', async () => {
  await change({ openJobs: 2 });
  for (const number of [1, 2]) node.pen.submit({ id: jobId(number) });
  const submit = { method: 'POST', url: '/v1/jobs', payload: { name: 'mail', start: 0, end: 9 } } as const;
  expect((await app.inject(submit)).json()).toMatchObject({ code: 'TOO_MANY_JOBS', detail: '2 jobs are not finished' });
  node.pen.apply({ kind: 'control-job', id: jobId(1), action: 'cancel' });
  expect((await app.inject(submit)).statusCode).toBe(201);
});

test('a lower finishedJobs deletes the oldest records at once', async () => {
  for (const number of [1, 2, 3]) {
    node.pen.submit({ id: jobId(number) });
    node.pen.apply({ kind: 'control-job', id: jobId(number), action: 'cancel' });
  }
  await change({ finishedJobs: 1 });
  expect([...node.pen.table.jobs()].map(({ spec }) => spec.id)).toEqual([jobId(3)]);
});

test.each([
  [{}, 'the body has none of openJobs, finishedJobs, finishedDays'],
  [{ openJobs: 0 }, 'openJobs must be an integer from 1 to 100000'],
  [{ finishedJobs: 50_001 }, 'finishedJobs must be an integer from 1 to 50000'],
  [{ finishedDays: '90' }, 'finishedDays must be an integer from 1 to 3650'],
  [{ jobs: 5 }, 'jobs'],
])('%j is refused with the reason', async (payload, reason) => {
  expect(await change(payload)).toEqual([
    400,
    expect.objectContaining({ code: 'BAD_REQUEST', detail: expect.stringContaining(reason) }),
  ]);
});
