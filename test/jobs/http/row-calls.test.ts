/** Calls for rows that are no points, as a backfill makes them. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import fc from 'fast-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { InputRow } from '../../../jobs/http/calls.ts';
import { membersOf } from '../../../jobs/http/json-slices.ts';
import type { HttpMetadata } from '../../../jobs/http/metadata.ts';
import { type AnswerReceiver, RowCalls } from '../../../jobs/http/row-calls.ts';
import { waitReason } from '../../../src/base/errors.ts';
import { readPause } from '../../../src/base/failures/task-pause.ts';
import { SharedProgress } from '../../../src/worker/jobhost/protocol/shared-progress.ts';
import { openTask } from '../../worker/jobhost/open-task.ts';

// The pauses between the sends of a request.
vi.mock('node:timers/promises', () => ({ setTimeout: async () => {} }));

type Reply = { readonly status?: number; readonly headers?: Record<string, string>; readonly body?: string };

const upper = (texts: readonly string[]): Reply => ({
  body: JSON.stringify({ data: texts.map((text, index) => ({ index, text: text.toUpperCase() })) }),
});
const rowsOf = (...texts: string[]): InputRow[] =>
  texts.map((text) => ({ value: () => JSON.stringify(text), object: () => JSON.stringify({ text }) }));
const done = (...texts: string[]) => texts.map((text) => ({ kind: 'done', values: [text] }));

const RETRIES = { status: { '5xx': 'retry' } } as const;

async function started(reply: (texts: string[]) => Reply, metadata: Partial<HttpMetadata> = {}, attempts = 0) {
  const seen: string[] = [];
  const keys: unknown[] = [];
  const server = createServer(async (request, response) => {
    const texts = (await json(request)) as string[];
    seen.push(texts.join(''));
    keys.push(request.headers['idempotency-key']);
    const { status = 200, headers, body } = reply(texts);
    response.writeHead(status, headers).end(body);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  const { task, running } = openTask({
    order: {
      ...{ epoch: 1, job: 'job', start: 0, end: 1, cursor: 0, attempts, metadata: '{}' },
      options: { delivery: 'exactly-once', commitEvery: 1 },
    },
    ...{ progress: SharedProgress.create(0, 1, 1, Number.POSITIVE_INFINITY), worker: 'w1', codeHash: 'code' },
    ...{ isWhole: false, nudge: () => {}, log: () => {}, data: null },
  });
  const whole = { url, chunk: 4, body: '{rows.text}', each: 'data', result: { text: 'text' }, ...metadata };
  return { task, running, seen, keys, calls: recording(new RowCalls(task, whole, {})) };
}

/** A row without an outcome has null. */
function recording(calls: RowCalls) {
  const call = async (rows: readonly InputRow[]) => {
    const outcomes: unknown[] = rows.map(() => null);
    const receiver: AnswerReceiver = {
      answered(at, [answer]) {
        outcomes[at] = answer === undefined ? { kind: 'empty' } : { kind: 'done', values: Object.values(answer) };
      },
      failed(at, { how, error }) {
        outcomes[at] = { kind: 'failed', isFinal: how === 'reject', error };
      },
    };
    const interruption = await calls.call(rows, receiver).then(
      () => null,
      (thrown: unknown) => ({ thrown }),
    );
    return { outcomes, interruption };
  };
  return { call };
}

test('each row gets its item, and the same rows get the same key', async () => {
  const { calls, seen, keys } = await started(upper, { concurrency: 2 });
  expect(await calls.call(rowsOf(...'abcdef'))).toEqual({ outcomes: done(...'ABCDEF'), interruption: null });
  await calls.call(rowsOf(...'ef'));
  expect(keys[2]).toBe(keys[seen.indexOf('ef')]);
  expect([seen.toSorted(), new Set(keys).size]).toEqual([['abcd', 'ef', 'ef'], 2]);
});

test('a rule makes rows wait, or pauses the job without failing them', async () => {
  const replies = [{ body: '{"code": "slow"}' }, upper(['a']), { status: 429, body: '{"code": "no_credit"}' }];
  const when = [
    { path: 'code', is: 'slow', then: 'wait' },
    { path: 'code', is: 'no_credit', then: 'pause' },
  ] as const;
  const { calls } = await started(() => replies.shift()!, { chunk: 1, when });
  const { outcomes, interruption } = await calls.call(rowsOf(...'abc'));
  expect(outcomes).toEqual([...done('A'), null, null]);
  expect(readPause(waitReason(interruption?.thrown) ?? '')).toContain('no_credit');
});

test.each<[string, Reply, string]>([
  ['cannot be decoded', { headers: { 'content-encoding': 'gzip' }, body: 'plain' }, 'chunkBytes='],
  ['is streamed', { headers: { 'content-type': 'text/event-stream' }, body: 'data: {}\n\n' }, 'body.stream=false'],
  ['has no list', { body: '{"items": []}' }, 'correct "each"'],
])('an answer that %s pauses the job with its cure, and no further chunk is sent', async (_, reply, cure) => {
  const { calls, seen } = await started(() => reply, { chunk: 2 });
  const { outcomes, interruption } = await calls.call(rowsOf(...'abcdef'));
  expect([seen, outcomes.map((outcome) => outcome !== null)]).toEqual([
    ['ab'],
    [true, true, false, false, false, false],
  ]);
  expect(readPause(waitReason(interruption?.thrown) ?? '')).toContain(cure);
});

test('rows whose refusal is replayed get a new key on request', async () => {
  const replies = [{ status: 402, headers: { 'idempotent-replayed': 'true' } }, upper(['a', 'b'])];
  const { calls, keys } = await started(() => replies.shift()!, { newKeys: true });
  expect((await calls.call(rowsOf('a', 'b'))).outcomes).toEqual(done('A', 'B'));
  expect(keys[1]).toBe(`${keys[0]}/try-2`);
});

test('only a field that is null gives null', async () => {
  const body = '{"data": [{"a": {"b": null}}, {"a": null}, null]}';
  const { calls } = await started(() => ({ body }), { result: { text: 'a.b' } });
  expect((await calls.call(rowsOf(...'abc'))).outcomes).toEqual([
    { kind: 'done', values: [null] },
    { kind: 'failed', error: expect.stringContaining('a is null'), isFinal: true },
    { kind: 'empty' },
  ]);
  const absent = await started(() => ({ status: 404 }), { status: { 404: 'done' } });
  expect((await absent.calls.call(rowsOf('a'))).outcomes).toEqual([{ kind: 'empty' }]);
});

test('items that are numbered are matched by their index', async () => {
  const body = '{"data": [{"index": 1, "text": "B"}, {"index": 0, "text": "A"}]}';
  const { calls } = await started(() => ({ body }));
  expect((await calls.call(rowsOf('a', 'b'))).outcomes).toEqual(done('A', 'B'));
});

const echoing = (texts: readonly string[]): Reply => ({
  body: JSON.stringify({ ok: true, data: texts.map((id) => ({ id, text: id.toUpperCase(), isBad: id === 'c' })) }),
});

test('items that echo their rows in another order fail the request, which is not halved', async () => {
  const { calls, seen } = await started((texts) => echoing(texts.toReversed()));
  const failed = { kind: 'failed', isFinal: true, error: expect.stringContaining('match.row=text match.answer=id') };
  expect([(await calls.call(rowsOf(...'abcd'))).outcomes, seen]).toEqual([Array(4).fill(failed), ['abcd']]);
});

test.each([[{ ok: true, 'data.*.isBad': false }], [{ ok: true, data: { '*': { isBad: false } } }]])(
  'with match and the expectation %j, each item is judged for its own row',
  async (expectation) => {
    const match = { row: 'text', answer: 'id', missing: 'empty' } as const;
    const { calls, seen } = await started(() => echoing([...'dca']), { match, expect: expectation });
    const failed = { kind: 'failed', isFinal: true, error: expect.stringContaining('"isBad" is not false') };
    const { outcomes } = await calls.call(rowsOf(...'abcd'));
    expect([outcomes, seen]).toEqual([[...done('A'), { kind: 'empty' }, failed, ...done('D')], ['abcd']]);
  },
);

test('ids beyond 2^53 keep their digits, as numbers and as texts', async () => {
  const body = '{"data": [{"id": 9007199254740993, "text": "odd"}, {"id": 9007199254740992, "text": "even"}]}';
  const { calls } = await started(() => ({ body }), { match: { row: 'text', answer: 'id' } });
  expect((await calls.call(rowsOf('9007199254740992', '9007199254740993'))).outcomes).toEqual(done('even', 'odd'));
});

test('a bad row fails alone, and no answer is asked for twice', async () => {
  const { calls, seen } = await started((texts) => (texts.includes('c') ? { status: 400, body: 'no' } : upper(texts)));
  const failed = { kind: 'failed', isFinal: true, error: expect.stringMatching(/400 Bad Request: no$/) };
  expect((await calls.call(rowsOf(...'abcde'))).outcomes).toEqual([...done('A', 'B'), failed, ...done('D', 'E')]);
  expect(seen).toEqual(['abcd', 'ab', 'cd', 'c', 'd', 'e']);
});

test.each([
  [0, {}, 'abcd', ['abcd', 'e']],
  [1, {}, 'c', ['abcd', 'ab', 'cd', 'c', 'd', 'e']],
  [1, { chunk: 5, chunkBytes: '["a","b","c"]'.length }, 'c', ['abc', 'a', 'bc', 'b', 'c', 'de']],
])('after %i attempts with %j, a row that gets a 500 fails the rows %s', async (attempts, metadata, failed, sent) => {
  const reply = (texts: string[]) => (texts.includes('c') ? { status: 500 } : upper(texts));
  const { calls, seen } = await started(reply, { ...metadata, ...RETRIES }, attempts);
  const { outcomes } = await calls.call(rowsOf(...'abcde'));
  const expected = (text: string) =>
    failed.includes(text) ? { kind: 'failed', isFinal: false } : done(text.toUpperCase())[0];
  expect(outcomes).toMatchObject([...'abcde'].map(expected));
  expect([...new Set(seen)]).toEqual(sent);
});

test('without retries, a chunk that gets a 500 is sent once, and its rows fail for good', async () => {
  const { calls, seen } = await started((texts) => (texts.includes('c') ? { status: 500 } : upper(texts)), {}, 1);
  const { outcomes } = await calls.call(rowsOf(...'abcde'));
  expect(outcomes).toMatchObject([...Array(4).fill({ kind: 'failed', isFinal: true }), ...done('E')]);
  expect(seen).toEqual(['abcd', 'e']);
});

test('a key that all calls would share is refused', () => {
  const check = (key: string) => RowCalls.check({ url: 'http://crm/', body: 'x', headers: { 'Idempotency-Key': key } });
  expect(() => check('{job}')).toThrow('is the same in all calls');
  expect(check('{job}/{row.id}').warnings).toEqual([]);
});

test('a service that fails every request gets the first row alone, and not each', async () => {
  const { calls, seen } = await started(() => ({ status: 500 }), { chunk: 64, ...RETRIES }, 1);
  const { outcomes } = await calls.call(rowsOf(...Array.from({ length: 64 }, (_, at) => `${at},`)));
  expect(outcomes).toMatchObject(Array(64).fill({ kind: 'failed', isFinal: false }));
  expect([seen.includes('0,'), new Set(seen).size]).toEqual([true, 25]);
});

test('a secret that is missing pauses the job, unless the row names the host', async () => {
  const headers = { authorization: 'Bearer {secret.models}' };
  const why = expect.stringContaining('there is no secret "models"');
  const { calls, task, seen } = await started(upper, { headers });
  const { outcomes, interruption } = await calls.call(rowsOf('a'));
  expect([outcomes, seen, readPause(waitReason(interruption?.thrown) ?? '')]).toEqual([[null], [], why]);
  const byRow = recording(new RowCalls(task, { url: 'http://{row.text}/', headers }, {}));
  expect(await byRow.call(rowsOf('localhost'))).toEqual({
    outcomes: [{ kind: 'failed', isFinal: false, error: why }],
    interruption: null,
  });
});

test.each([
  [{ status: 404 }, '404'],
  [upper(['a']), 'the number of items at "data" is 1, and of rows 2'],
  [{ body: '{"items": []}' }, '"each" finds no list at "data": the answer has the fields items'],
  [{ body: '{"data": [{"index": 0}, {"index": 0}]}' }, 'does not number them'],
  [{ body: '{"data": [{"index": 1}, {}]}' }, 'only some items'],
  [{ body: '{"data": [{"txt": 1}, {"txt": 2}]}' }, 'lacks "text" for "result.text": the answer has the fields txt'],
  [{ body: '<p>' }, 'the answer is not JSON'],
])('the answer %j fails all rows of its request', async (reply, error) => {
  const { calls, seen } = await started(() => reply);
  const failed = { kind: 'failed', isFinal: true, error: expect.stringContaining(error) };
  expect([(await calls.call(rowsOf('a', 'b'))).outcomes, seen]).toEqual([[failed, failed], ['ab']]);
});

test('chunkBytes bounds a request, and a larger row is sent alone', async () => {
  const { calls, seen } = await started(upper, { chunk: 100, chunkBytes: '["a","b","c"]'.length });
  const texts = [...'abcd', 'a row that is too long', ...'ef'];
  expect((await calls.call(rowsOf(...texts))).outcomes).toEqual(done(...texts.map((text) => text.toUpperCase())));
  expect(seen).toEqual(['abc', 'd', 'a row that is too long', 'ef']);
});

test('an answer with items may have more than 1 MiB', async () => {
  const text = 'a'.repeat(2 ** 21);
  const { calls } = await started(() => upper([text]));
  expect((await calls.call(rowsOf('a'))).outcomes).toMatchObject([{ kind: 'done' }]);
});

test('a short wait is made in place, and a long one keeps the answers and holds the job', async () => {
  const waits = [null, '1', null, '3600000'];
  const { calls } = await started(
    (texts) => {
      const wait = waits.shift();
      return wait ? { status: 429, headers: { 'retry-after-ms': wait } } : upper(texts);
    },
    { chunk: 1 },
  );
  expect(await calls.call(rowsOf(...'abcd'))).toMatchObject({
    outcomes: [...done('A', 'B'), null, null],
    interruption: { thrown: { code: 'SERVICE_UNAVAILABLE', message: expect.stringContaining('retry after 3600 s') } },
  });
});

test('after a stop, the call under way ends and no other begins', async () => {
  const { calls, task, running } = await started(
    (texts) => {
      running.stop();
      return upper(texts);
    },
    { chunk: 1 },
  );
  expect(await calls.call(rowsOf('a', 'b'))).toEqual({
    outcomes: [...done('A'), null],
    interruption: { thrown: task.signal.reason },
  });
});

test.each([
  [{ url: 'http://crm/{point}' }, '{point} has no value for selected rows'],
  [{ chunk: 2, result: 'body' }, '"result" with "chunk" needs "each"'],
  [{ each: 'data' }, '"each" needs "chunk"'],
  [{ chunk: 2, each: 'data[*]' }, 'is not a path'],
  [{ chunk: 2, match: 'id' }, '"match" needs "each"'],
  [{ chunk: 2, each: 'data', expect: { 'items.*.ok': true } }, '* can only follow the path of "each"'],
  [{ chunk: 2, chunkBytes: 10 }, 'bounds the body'],
  [{ chunk: 2, each: 'data', result: { ids: '{rows.id}' } }, 'use {row.COLUMN}'],
] as const)('the metadata %j is refused', (metadata, error) => {
  expect(() => RowCalls.check({ url: 'http://crm/', ...metadata })).toThrow(error);
});

test('the members of any JSON are cut as they are written', () => {
  const container = fc.oneof(fc.array(fc.jsonValue()), fc.dictionary(fc.string(), fc.jsonValue()));
  const property = fc.property(container, fc.constantFrom(0, 2), (value, indent) => {
    const members = membersOf(JSON.stringify(value, null, indent));
    expect(members.map(({ key, text }) => [key, JSON.stringify(JSON.parse(text))])).toEqual(
      Object.entries(value).map(([key, member]) => [key, JSON.stringify(member)]),
    );
  });
  fc.assert(property, { seed: 1 });
});
