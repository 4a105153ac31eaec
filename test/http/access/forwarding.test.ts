/** Tokens on nodes that do not lead: followers, and workers without a state. */
import type { FastifyInstance } from 'fastify';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { PolarisError } from '../../../src/base/errors.ts';
import type { Consistency, Done } from '../../../src/protocol/interfaces/node-api.ts';
import type { StateView } from '../../../src/state/model/views.ts';
import { FakeNode, listen, serverOf } from '../fake-node.ts';
import { bearer, putToken } from './fixtures.ts';

/** A node with the worker role. */
class WorkerNode extends FakeNode {
  override read<T>(_consistency: Consistency, _look: (table: StateView) => T, done: Done<T>): void {
    done({ ok: false, error: new PolarisError('NO_LEADER') });
  }
}

let leader: FakeNode;
let follower: FakeNode;
let worker: FakeNode;
let apps: FastifyInstance[];
beforeEach(async () => {
  leader = new FakeNode('n1');
  follower = new FakeNode('n2');
  worker = new WorkerNode('w1');
  apps = [leader, follower, worker].map(serverOf);
  const address = await listen(apps[0]!);
  for (const node of [follower, worker]) {
    node.leading = false;
    node.leader = address;
  }
});
afterEach(async () => {
  for (const app of apps) await app.close();
});

const JOB = { name: 'mail', start: 0, end: 10 };

async function submit(at: number, headers: Record<string, string>) {
  const answer = await apps[at]!.inject({ method: 'POST', url: '/v1/jobs', headers, payload: JOB });
  return [answer.statusCode, (answer.json() as { code?: string }).code];
}

test('a follower passes the token on to the leader, which checks it too', async () => {
  for (const node of [leader, follower]) putToken(node.pen, 'admin');
  expect(await submit(1, bearer('admin'))).toEqual([201, undefined]);
  expect([...leader.pen.table.jobs()]).toHaveLength(1);
  // Only the follower has this one, as if the leader had applied its revocation first.
  putToken(follower.pen, 'gone');
  expect(await submit(1, bearer('gone'))).toEqual([401, 'UNAUTHORIZED']);
});

test('a follower accepts a token that it does not know yet', async () => {
  for (const node of [leader, follower]) putToken(node.pen, 'admin');
  putToken(leader.pen, 'new', { role: 'submit', jobTypes: ['mail'] });
  expect(await submit(1, bearer('new'))).toEqual([201, undefined]);
  const local = await apps[1]!.inject({ url: '/v1/cluster', headers: bearer('new') });
  expect(local.statusCode).toBe(200);
  expect(await submit(1, bearer('guess'))).toEqual([401, 'UNAUTHORIZED']);
});

test('a worker asks the leader, also for what it answers itself', async () => {
  putToken(leader.pen, 'admin');
  putToken(leader.pen, 'read', { role: 'read' });
  const look = async (headers: Record<string, string>) => {
    return (await apps[2]!.inject({ url: '/v1/node', headers })).statusCode;
  };
  expect(await look({})).toBe(401);
  expect(await look(bearer('read'))).toBe(200);
  expect(await submit(2, bearer('read'))).toEqual([403, 'FORBIDDEN']);
  worker.leader = null;
  expect(await look({})).toBe(503);
});

test('a worker that has never had a leader answers as without tokens', async () => {
  worker.leader = null;
  expect((await apps[2]!.inject('/v1/node')).statusCode).toBe(200);
});

test('a node that has closed its state answers nothing, since that may have had tokens', async () => {
  worker.leader = null;
  worker.checks = [{ name: 'not-stopping', ok: false }];
  expect((await apps[2]!.inject('/v1/node')).json()).toMatchObject({ code: 'STOPPING' });
});
