import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { must } from '../../src/base/assert.ts';
import { PolarisError } from '../../src/base/errors.ts';
import { FORWARD_WAIT_MS } from '../../src/base/limits.ts';
import { SILENT } from '../../src/base/logging/logger.ts';
import { createPrng } from '../../src/base/prng.ts';
import type { DataPlane } from '../../src/http/request/context.ts';
import { createHttpServer } from '../../src/http/server.ts';
import type { MadePlan } from '../../src/worker/jobhost/masters/master-answers.ts';
import type { Planner, PlanRequest } from '../../src/worker/jobhost/masters/master-planner.ts';
import { MAIL, Pen } from '../state/fixtures.ts';
import { FakeNode, ID_1, ID_2, listen } from './fake-node.ts';

/** Datasets exist only in the replicated state; there are no bytes. */
const data = {} as DataPlane;

/** A node whose Masters return the plan of the test. */
class PlanningNode extends FakeNode implements Planner {
  readonly app = createHttpServer({ api: this, log: SILENT, prng: createPrng(1), planner: this, data });
  readonly requests: PlanRequest[] = [];
  make: (request: PlanRequest) => Promise<MadePlan> | MadePlan = () => ({ input: 'books', start: null, end: null });
  url = '';
  readonly withTables: Planner['withTables'] = (_job, use) => use([], {});

  constructor(id: string, pen: Pen, plans = true) {
    super(id, pen);
    this.types = this.types.map((type) => ({ ...type, overseen: true, plans, collects: 'as-committed' as const }));
  }

  async plan(request: PlanRequest): Promise<MadePlan> {
    this.requests.push(request);
    return this.make(request);
  }

  async preflight(): Promise<{ warnings: string[] }> {
    return { warnings: [] };
  }

  async validate(): Promise<void> {}

  async placePause(): Promise<null> {
    return null;
  }

  async ask(body: object = {}): Promise<{ readonly status: number; readonly body: Record<string, unknown> }> {
    const headers = { 'content-type': 'application/json' };
    const request = { method: 'POST', headers, body: JSON.stringify({ name: MAIL, ...body }) };
    const response = await fetch(`http://${this.url}/v1/jobs`, request);
    return { status: response.status, body: (await response.json()) as Record<string, unknown> };
  }
}

let pen: Pen;
let leader: PlanningNode;
let follower: PlanningNode;

beforeEach(async () => {
  pen = new Pen();
  [leader, follower] = [new PlanningNode('n1', pen), new PlanningNode('n2', pen)];
  for (const node of [leader, follower]) node.url = await listen(node.app);
  follower.leading = false;
  follower.leader = leader.url;
});

afterEach(async () => {
  await Promise.all([leader.app.close(), follower.app.close()]);
});

function put(name: string, rows: number): void {
  const handle = { hash: `${rows}`.padStart(64, '0'), bytes: rows, rows, schema: '0'.repeat(16) };
  const put = { kind: 'put-dataset', name, handle, stamp: 1_000, expected: null, ttlMs: null, pinned: false } as const;
  expect(pen.apply(put).kind).toBe('put');
}

function specOf(id: string) {
  return must(pen.table.job(id), 'the job was submitted').spec;
}

test('a job without a range gets the plan of its Master, through any node', async () => {
  put('books', 40);
  for (const [node, id] of [
    [leader, ID_1],
    [follower, ID_2],
  ] as const) {
    expect(await node.ask({ id, metadata: { shelf: 3 } })).toMatchObject({ status: 201, body: { start: 0, end: 40 } });
    expect(node.requests).toMatchObject([{ job: id, name: MAIL, metadata: '{"shelf":3}' }]);
    expect(specOf(id)).toMatchObject({ inputName: 'books', input: { rows: 40 }, collects: true });
  }
});

test('a Master plans rows of an input, or a range without input', async () => {
  put('books', 40);
  leader.make = () => ({ input: 'books', start: 7, end: null });
  await leader.ask({ id: ID_1 });
  expect(specOf(ID_1)).toMatchObject({ start: 7, end: 40, input: { rows: 40 } });
  leader.make = () => ({ input: null, start: -5, end: 5 });
  await leader.ask({ id: ID_2 });
  expect(specOf(ID_2)).toMatchObject({ start: -5, end: 5, input: null, inputName: null });
});

test('the same submit is the same job even if the dataset has changed', async () => {
  put('books', 40);
  expect(await follower.ask({ id: ID_1 })).toMatchObject({ status: 201 });
  put('books', 50);
  for (const node of [follower, leader]) {
    expect(await node.ask({ id: ID_1 })).toMatchObject({ status: 200, body: { end: 40 } });
  }
  expect(follower.requests).toHaveLength(1);
  expect(leader.requests).toHaveLength(0);
  const other = await follower.ask({ id: ID_1, metadata: { other: 1 } });
  expect(other).toMatchObject({ status: 409, body: { code: 'SPEC_CONFLICT' } });
});

test('of two submits of one job that are planned concurrently, the first plan wins', async () => {
  put('books', 40);
  follower.make = async () => {
    // A duplicate submit through another node finishes first.
    leader.make = () => ({ input: 'books', start: 0, end: 3 });
    expect(await leader.ask({ id: ID_1 })).toMatchObject({ status: 201 });
    return { input: 'books', start: 0, end: 9 };
  };
  expect(await follower.ask({ id: ID_1 })).toMatchObject({ status: 200, body: { end: 3 } });
});

test('a job gets the dataset version whose rows the Master counted', async () => {
  put('books', 40);
  leader.make = async ({ rows }) => ({ input: 'books', start: 0, end: await rows('books') });
  await leader.ask({ id: ID_1 });
  expect(specOf(ID_1).end).toBe(40);
  leader.make = async ({ rows }) => {
    const end = await rows('books');
    put('books', 4);
    return { input: 'books', start: 0, end };
  };
  const answer = await leader.ask({ id: ID_2 });
  expect(answer).toMatchObject({ status: 412, body: { code: 'DATASET_CONFLICT' } });
});

test('a plan with an unknown dataset is rejected with its name', async () => {
  for (const node of [leader, follower]) {
    const answer = await node.ask();
    expect(answer).toMatchObject({ status: 404, body: { code: 'NOT_FOUND', detail: 'there is no dataset "books"' } });
  }
});

test('every node rejects a plan that takes a path for a dataset', async () => {
  for (const node of [leader, follower]) {
    node.make = async ({ rows }) => ({ input: null, start: 0, end: await rows('data/book.txt') });
    const refusal = { code: 'NOT_FOUND', detail: 'there is no dataset "data/book.txt"' };
    expect(await node.ask()).toMatchObject({ status: 404, body: refusal });
  }
});

test('a job is rejected with the error of its Master, and for a plan that ends before it starts', async () => {
  put('books', 40);
  leader.make = () => {
    throw new PolarisError('BAD_PLAN', 'the Master of "mail": it is Sunday');
  };
  const sunday = { code: 'BAD_PLAN', detail: 'the Master of "mail": it is Sunday' };
  expect(await leader.ask()).toMatchObject({ status: 400, body: sunday });
  leader.make = () => ({ input: null, start: 4, end: 3 });
  expect(await leader.ask()).toMatchObject({ status: 400, body: { code: 'BAD_PLAN' } });
  leader.make = () => ({ input: 'books', start: 0, end: 41 });
  expect(await leader.ask()).toMatchObject({ status: 400, body: { code: 'BAD_RANGE' } });
});

test('a node without the job type leaves the plan to the leader; without any Master a range is required', async () => {
  put('books', 40);
  follower.types = [];
  expect(await follower.ask({ id: ID_1 })).toMatchObject({ status: 201, body: { end: 40 } });
  expect(follower.requests).toHaveLength(0);
  leader.types = leader.types.map((type) => ({ ...type, plans: false }));
  expect(await leader.ask()).toMatchObject({ status: 400, body: { code: 'BAD_RANGE' } });
});

test('invalid metadata is not planned', async () => {
  follower.types = follower.types.map((type) => ({ ...type, metadataSchema: { required: ['shelf'] } }));
  expect(await follower.ask()).toMatchObject({ status: 400, body: { code: 'BAD_METADATA' } });
  expect(follower.requests).toHaveLength(0);
});

test('a job with a range or an input is not planned', async () => {
  put('books', 40);
  expect(await leader.ask({ id: ID_1, start: 0, end: 5 })).toMatchObject({ status: 201, body: { end: 5 } });
  expect(await leader.ask({ id: ID_2, input: 'books' })).toMatchObject({ status: 201, body: { end: 40 } });
  expect(leader.requests).toHaveLength(0);
});

test('a plan of the leader may take longer than other forwarded requests', async () => {
  follower.types = [];
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  try {
    let finish = (_plan: MadePlan): void => {};
    const planning = new Promise<void>((resolve) => {
      leader.make = () => {
        resolve();
        return new Promise((plan) => {
          finish = plan;
        });
      };
    });
    const answer = follower.ask();
    await planning;
    vi.advanceTimersByTime(2 * FORWARD_WAIT_MS);
    finish({ input: null, start: 0, end: 7 });
    expect(await answer).toMatchObject({ status: 201, body: { end: 7 } });
  } finally {
    vi.useRealTimers();
  }
});

test('fields of a plan must not break the schema of the job type', async () => {
  const schema = { type: 'object', additionalProperties: false, properties: { size: { type: 'integer' } } };
  leader.types = leader.types.map((type) => ({ ...type, metadataSchema: schema }));
  follower.make = () => ({ input: null, start: 0, end: 1, metadata: { key: 'id' } });
  expect((await follower.ask({ id: ID_1 })).body).toMatchObject({ metadata: { key: 'id' }, submittedMetadata: {} });
  const planned = { input: null, start: 0, end: 1, metadata: { size: 'large' } };
  expect((await leader.ask({ planned })).body).toMatchObject({ code: 'BAD_METADATA' });
});

test('a job that starts later is planned at its submit only if the leader lacks its Master', async () => {
  const options = { at: 4e12 };
  for (const node of [leader, follower]) node.make = () => ({ input: null, start: 0, end: 5 });
  expect((await follower.ask({ options })).body).toMatchObject({ end: 0, awaitsPlan: true });
  leader.types = leader.types.map((type) => ({ ...type, plans: false }));
  const warnings = [expect.stringContaining('planned now')];
  expect(await follower.ask({ options })).toMatchObject({ status: 201, body: { end: 5, warnings } });
});
