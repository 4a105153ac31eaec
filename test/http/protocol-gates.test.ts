/** Features and routes that wait for their protocol version, and jobs that an earlier version has stored. */

import { expect, onTestFinished, test } from 'vitest';
import { must } from '../../src/base/assert.ts';
import { PolarisError } from '../../src/base/errors.ts';
import { PROTOCOL } from '../../src/base/protocol.ts';
import { rulesOf } from '../../src/http/jobs/bundled/bundled-rules.ts';
import type { Rules } from '../../src/http/jobs/bundled/rules.ts';
import { ROUTES } from '../../src/http/routes.ts';
import { EDITION } from '../../src/state/model/edition.ts';
import { ROUTING_LENGTH } from '../../src/state/model/partition-types.ts';
import { FakeNode, ID_1, serverOf } from './fake-node.ts';

/** Sets fields of a constant for the duration of one test. */
function override<T extends object>(target: T, fields: Partial<T>): void {
  const before = { ...target };
  Object.assign(target, fields);
  onTestFinished(() => {
    for (const key of Object.keys(fields)) Reflect.deleteProperty(target, key);
    Object.assign(target, before);
  });
}

function serve(node: FakeNode) {
  const app = serverOf(node);
  onTestFinished(() => app.close());
  return async (method: 'GET' | 'POST' | 'PUT' | 'PATCH', url: string, payload?: object) => {
    const answer = await app.inject({ method, url, ...(payload && { payload }) });
    return { ...answer.json<object>(), status: answer.statusCode };
  };
}

function beforeNewestVersion(node: FakeNode): void {
  node.refusalBefore = (version) => (version < PROTOCOL ? null : new PolarisError('NOT_UNDERSTOOD', 'upgrade n3'));
}

test('a new field waits for its version at a submit, in a schedule and at a change, and then selects workers', async () => {
  const node = new FakeNode();
  const type = { ...node.types[0]!, name: 'exec', isBundled: true, metadataSchema: null, settable: ['fresh'] };
  node.types = [type];
  override<Rules>(rulesOf(type), {
    features: ({ fresh }) => (fresh === undefined ? [] : [{ what: 'metadata.fresh', since: PROTOCOL }]),
  });
  const ask = serve(node);
  const plain = { name: 'exec', start: 0, end: 1, metadata: { command: ['wc'] } };
  const job = { ...plain, metadata: { ...plain.metadata, fresh: true } };
  const answers = async () => [
    await ask('POST', '/v1/jobs', job),
    await ask('PUT', '/v1/schedules/nightly', { cron: '@daily', job }),
    await ask('PATCH', `/v1/jobs/${ID_1}`, { metadata: { fresh: true } }),
  ];

  beforeNewestVersion(node);
  expect(await ask('POST', '/v1/jobs', { ...plain, id: ID_1 })).toMatchObject({ status: 201 });
  const refusal = { code: 'NOT_UNDERSTOOD', detail: expect.stringMatching(/metadata\.fresh.*upgrade n3/) };
  expect(await answers()).toMatchObject([refusal, refusal, refusal]);

  node.refusalBefore = () => null;
  expect(await answers()).toMatchObject([{ status: 201 }, { status: 201 }, { status: 200 }]);
  const specs = [...node.pen.table.jobs(), ...node.pen.table.schedules()].map(({ spec }) => spec);
  expect(specs.map(({ workerProtocol }) => workerProtocol)).toEqual([PROTOCOL, PROTOCOL, PROTOCOL]);
});

test('a job type that would get Arrow without asking for it is refused during a roll', async () => {
  const node = new FakeNode();
  const type = { ...node.types[0]!, metadataSchema: null, overseen: true, collects: 'in-order' } as const;
  node.types = [
    { ...type, name: 'default' },
    { ...type, name: 'arrow', arrowValues: true },
    { ...type, name: 'points', collects: null },
  ];
  const ask = serve(node);
  const submitAll = async () => {
    const ends = [];
    for (const { name } of node.types) {
      const id = crypto.randomUUID();
      const answer = await ask('POST', '/v1/jobs', { id, name, start: 0, end: 1 });
      const spec = node.pen.table.job(id)?.spec;
      ends.push(spec === undefined ? answer : [spec.edition, spec.workerProtocol]);
    }
    return ends;
  };

  beforeNewestVersion(node);
  const refusal = { code: 'NOT_UNDERSTOOD', detail: expect.stringMatching(/arrowValues.*upgrade n3/) };
  expect(await submitAll()).toMatchObject([refusal, [undefined, undefined], [undefined, undefined]]);

  node.refusalBefore = () => null;
  expect(await submitAll()).toEqual([
    [EDITION, EDITION],
    [EDITION, undefined],
    [EDITION, EDITION],
  ]);
});

test('keys are sorted during a roll and keep their order after it, and a repeated submit ignores their order', async () => {
  const node = new FakeNode();
  node.types = [{ ...node.types[0]!, name: 'rules', metadataSchema: null }];
  const ask = serve(node);
  const submit = async (id: string, rules: object) => {
    const { status } = await ask('POST', '/v1/jobs', { id, name: 'rules', start: 0, end: 1, metadata: { rules } });
    return [status, node.pen.table.job(id)?.spec.metadata];
  };
  const [during, after] = [crypto.randomUUID(), crypto.randomUUID()];
  const [sorted, given] = ['{"rules":{"a":2,"b":1}}', '{"rules":{"b":1,"a":2}}'];

  beforeNewestVersion(node);
  expect(await submit(during, { b: 1, a: 2 })).toEqual([201, sorted]);

  node.refusalBefore = () => null;
  expect(await submit(during, { b: 1, a: 2 })).toEqual([200, sorted]);
  expect(await submit(after, { b: 1, a: 2 })).toEqual([201, given]);
  expect(await submit(after, { a: 2, b: 1 })).toEqual([200, given]);
  expect(await submit(after, { a: 1, b: 2 })).toEqual([409, given]);
});

test('a new route waits for its version', async () => {
  const route = ROUTES.find(({ method, url }) => method === 'GET' && url === '/v1/schedules');
  override(must(route, 'schedules are listed'), { since: PROTOCOL });
  const node = new FakeNode();
  const ask = serve(node);
  expect(await ask('GET', '/v1/schedules')).toMatchObject({ status: 200 });
  beforeNewestVersion(node);
  expect(await ask('GET', '/v1/schedules')).toMatchObject({ code: 'NOT_UNDERSTOOD', detail: 'upgrade n3' });
});

test.each([
  ['a version for its workers', {}, { workerProtocol: 1 }],
  ['no confirmation by its sink', { inspectsSink: true }, {}],
  ['no routing', { partitions: 2, routing: '0'.repeat(ROUTING_LENGTH) }, { partitions: 2 }],
] as const)('a repeated submit finds a stored job with %s', async (_, ofType, stored) => {
  const node = new FakeNode();
  node.types = [{ ...node.types[0]!, metadataSchema: null, deliveries: ['exactly-once'], ...ofType }];
  const options = { delivery: 'exactly-once', commitEvery: 10 } as const;
  node.pen.submit({ id: ID_1, start: 0, end: 1, metadata: '{}', options, ...stored });
  const job = { id: ID_1, name: 'mail', start: 0, end: 1, options };
  expect(await serve(node)('POST', '/v1/jobs', job)).toMatchObject({ status: 200, id: ID_1 });
});
