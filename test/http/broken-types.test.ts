/**
 * Job types that nodes have and cannot load: in the list of workers, in the answer to a submit, and in the reason of a
 * job.
 */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { CANDIDATES_MAX } from '../../src/base/limits.ts';
import { FakeNode, serverOf } from './fake-node.ts';

const JOB = { name: 'mail', start: 0, end: 10 };
const MISSING = "Cannot find package 'nodemailer'";

let node: FakeNode;
let app: ReturnType<typeof serverOf>;
beforeEach(() => {
  node = new FakeNode();
  app = serverOf(node);
  node.types = [];
});
afterEach(() => app.close());

const submit = async () => (await app.inject({ method: 'POST', url: '/v1/jobs', payload: JOB })).json();

function breakOn(id: string, reason = MISSING): void {
  node.pen.join(id, ['exec']);
  node.workerTypes.set(id, { broken: [{ name: 'mail', reason }], overseen: [] });
}

test('a worker is listed with the types that it cannot load', async () => {
  breakOn('w1');
  node.pen.join('w2', ['mail']);
  expect((await app.inject('/v1/workers')).json().workers).toMatchObject([
    { id: 'w1', jobTypes: ['exec'], brokenTypes: [{ name: 'mail', reason: MISSING }] },
    { id: 'w2', jobTypes: ['mail'], brokenTypes: null },
  ]);
});

test('the answer to a submit names the workers with each reason', async () => {
  for (const id of ['w1', 'w2']) breakOn(id);
  breakOn('w3', 'no database');
  const detail = `no worker has offered the job type "mail"; w1, w2 cannot load it: ${MISSING}; w3 cannot load it: no database`;
  expect(await submit()).toMatchObject({ code: 'UNKNOWN_JOB_TYPE', detail });
});

test('a leader without slots names itself', async () => {
  node.brokenTypes = [{ name: 'mail', reason: MISSING }];
  expect((await submit()).detail).toContain(`n1 cannot load it: ${MISSING}`);
});

test('of many workers and long reasons the first are named', async () => {
  for (let at = 0; at <= CANDIDATES_MAX; at++) breakOn(`w${at + 10}`, 'x'.repeat(10_000));
  const { detail } = await submit();
  expect(detail).toContain('w19 and 1 more cannot load it: xxx');
  expect(detail.length).toBeLessThan(500);
});

test('a job whose type was offered before waits, and says why', async () => {
  node.pen.join('w1', ['mail']);
  node.pen.expire('w1');
  breakOn('w1');
  expect(await submit()).toMatchObject({
    state: 'pending',
    reason: `no worker offers "mail"; w1 cannot load it: ${MISSING}`,
  });
});

test('a leader that cannot load the type accepts its jobs for other workers, unless it has a Master', async () => {
  node.brokenTypes = [{ name: 'mail', reason: MISSING }];
  node.pen.join('w2', ['mail']);
  node.workerTypes.set('w2', { broken: [], overseen: [] });
  expect(await submit()).toMatchObject({ state: 'pending', reason: null });
  node.workerTypes.set('w2', { broken: [], overseen: ['mail'] });
  const detail = `the job type "mail" has a Master, which the leader n1 cannot load: ${MISSING}`;
  expect(await submit()).toMatchObject({ code: 'UNKNOWN_JOB_TYPE', detail });
});
