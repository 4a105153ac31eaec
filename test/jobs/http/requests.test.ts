import { tableFromArrays } from 'apache-arrow';
import { describe, expect, test } from 'vitest';
import { redirected } from '../../../jobs/http/caller.ts';
import { type Call, CallPlan } from '../../../jobs/http/calls.ts';
import { contentOf, Fields } from '../../../jobs/http/fields.ts';
import { type HttpMetadata, METADATA_SCHEMA } from '../../../jobs/http/metadata.ts';
import { resultBatch } from '../../../jobs/http/results.ts';
import { rowsOf } from '../../../jobs/http/rows.ts';
import { cut } from '../../../jobs/http/service.ts';
import { actionFor } from '../../../jobs/http/verdict.ts';
import { must } from '../../../src/base/assert.ts';
import { Rules } from '../../../src/base/secrets/rules.ts';
import { schemaViolation } from '../../../src/http/jobs/metadata-check.ts';
import { plainBatches } from '../../../src/worker/jobhost/thread/data/plain-batches.ts';
import { rowsIn } from '../memory-task.ts';

const ROW = { email: 'a b/ö?#&"@x.org', age: 17, id: 9007199254740993n, gone: null, dots: '..' };

function callOf(metadata: HttpMetadata, row: Record<string, unknown> = ROW, point = 7): Call {
  const columns = Object.entries(row).map(([name, value]) => [name, [value]]);
  const [batch] = plainBatches(tableFromArrays(Object.fromEntries(columns)));
  const plan = new CallPlan(metadata, { job: 'JOB', headers: {} });
  const end = point + (metadata.chunk ?? 1);
  return plan.call({ start: point, end }, rowsOf(must(batch, 'one batch')), (name, origin) => `${name} for ${origin}`);
}

const urlOf = (url: string, row?: Record<string, unknown>) => callOf({ url }, row).url.href;
const bodyOf = (metadata: Omit<HttpMetadata, 'url'>) =>
  callOf({ url: 'http://crm/', ...metadata }).body?.toString() ?? null;

describe('a URL', () => {
  test.each([
    ['http://crm:8080/customers/{point}', 'http://crm:8080/customers/7'],
    [
      'http://crm/{row.email}/x?to={row.email}&age={row.age}',
      'http://crm/a%20b%2F%C3%B6%3F%23%26%22%40x.org/x?to=a%20b%2F%C3%B6%3F%23%26%22%40x.org&age=17',
    ],
    ['http://crm/{row.id}?none={row.gone}', 'http://crm/9007199254740993?none='],
    ['http://crm-{point}.example.com/', 'http://crm-7.example.com/'],
  ])('has escaped values: %s', (template, url) => expect(urlOf(template)).toBe(url));

  test('can come from the data as a whole', () => {
    expect(urlOf('{row.url}/status', { url: 'https://a.example/x' })).toBe('https://a.example/x/status');
  });

  test.each([
    ['http://crm/customers/{row.gone}', /\{row\.gone\} is empty, and the path of the URL needs it/],
    ['http://crm/customers/{row.dots}', /a segment of dots/],
    ['http://{row.email}/', /no part of a host name/],
    ['http://crm/{pont}', /\{pont\}, which is no placeholder/],
    ['http://{secret.key}.crm/', /is "\*\*\*", which is no part of a host name/],
    ['http://crm/{row.mail}', /no column "mail"; there are email, age/],
    ['http://crm/{rows.id}', /needs "chunk"/],
  ])('that a value would change is an error: %s', (template, error) => {
    expect(() => urlOf(template)).toThrow(error);
  });

  test.each([
    ['file:///etc/passwd', /not an HTTP URL/],
    ['http://user:secret@crm/', /has a user or password/],
  ])('from the data is checked: %s', (url, error) => {
    expect(() => urlOf('{row.url}', { url })).toThrow(error);
  });
});

describe('metadata', () => {
  const violation = (metadata: object) => schemaViolation(METADATA_SCHEMA, 'http', metadata as never);

  test.each([
    'http://crm:8080/customers/{point}?a={row.first name}',
    'https://{row.host}:{row.port}',
    '{row.url}',
    'http://[::1]:80/x y',
  ])('may have the URL %s', (url) => expect(violation({ url })).toBeNull());

  test.each([
    'ftp://crm/',
    'http://me:secret@crm/',
    'http://crm/{pont}',
    'http://{secret.key}.crm/',
    'crm/{point}',
    'http://crm/{{point}}',
  ])('with the URL %s is refused at submit, in words', (url) =>
    expect(violation({ url })).toMatch(/^metadata\.url is malformed: an http or https URL without user and password/),
  );
});

describe('a body', () => {
  test('is JSON whose values keep their types', () => {
    const body = {
      id: '{point}',
      row: '{row.id}',
      age: ['{row.age}'],
      text: 'no {point}: {row.email}',
      none: '{row.gone}',
      x: '{y}',
    };
    expect(bodyOf({ body })).toBe(
      '{"id":7,"row":"9007199254740993","age":[17],"text":"no 7: a b/ö?#&\\"@x.org","none":null,"x":"{y}"}',
    );
  });

  test('of a chunk has its rows, or one of their columns', () => {
    expect(bodyOf({ chunk: 1, body: { from: '{start}', to: '{end}', ages: '{rows.age}' } })).toBe(
      '{"from":7,"to":8,"ages":[17]}',
    );
    const { body, headers } = callOf({ url: 'http://crm/', chunk: 1, body: '{rows}' }, { a: 1, b: 'x' });
    expect(body?.toString()).toBe('[{"a":1,"b":"x"}]');
    expect(headers).toMatchObject({ 'content-type': 'application/json', 'idempotency-key': 'JOB/points/7-8' });
  });

  test('is text, a form or JSON text by its content type', () => {
    const typed = (type: string) => ({ headers: { 'Content-Type': type } });
    expect(bodyOf({ body: 'to {row.email}' })).toBe('to a b/ö?#&"@x.org');
    expect(bodyOf({ body: '{"to":"{row.email}"}', ...typed('application/json') })).toBe('{"to":"a b/ö?#&\\"@x.org"}');
    expect(bodyOf({ body: { to: '{row.email}' }, ...typed('application/x-www-form-urlencoded') })).toBe(
      'to=a+b%2F%C3%B6%3F%23%26%22%40x.org',
    );
  });
});

test('the key of a call is the same in every attempt, unless the metadata has another one', () => {
  const { method, headers } = callOf({ url: 'http://crm/' });
  expect(method).toBe('GET');
  expect(headers['idempotency-key']).toBe('JOB/point/7');
  const own = callOf({ url: 'http://crm/', body: {}, headers: { 'Idempotency-Key': 'march/{point}' } });
  expect(own.method).toBe('POST');
  expect(own.headers['idempotency-key']).toBe('march/7');
});

test('a value cannot begin another header', () => {
  const withHeader = (value: string) =>
    callOf({ url: 'http://crm/', headers: { 'x-name': '{row.name}' } }, { name: value });
  expect(() => withHeader('Ada\r\nhost: evil')).toThrow(/x-name would have a line break/);
  expect(Buffer.from(withHeader('Zoë').headers['x-name'] ?? '', 'latin1').toString()).toBe('Zoë');
});

test('chunks end at multiples of their size', () => {
  expect([...cut({ start: -3, end: 25 }, 10)]).toEqual([
    { start: -3, end: 0 },
    { start: 0, end: 10 },
    { start: 10, end: 20 },
    { start: 20, end: 25 },
  ]);
});

describe('a secret', () => {
  const text = JSON.stringify({
    secrets: { crm: { env: 'TOKEN', for: ['https://crm.example.com', 'http://crm:8080/'] } },
  });
  const rules = new Rules(text, 'rules.json', { TOKEN: 's3cret' });

  test('is only for the services that the operator names', () => {
    expect(rules.secret('crm', 'https://crm.example.com')).toBe('s3cret');
    expect(rules.secret('crm', 'http://crm:8080')).toBe('s3cret');
    for (const origin of ['http://crm.example.com', 'https://crm.example.com:444', 'https://evil.example']) {
      expect(() => rules.secret('crm', origin)).toThrow(`rules.json: the secret "crm" is not for ${origin}`);
    }
    expect(() => rules.secret('other', 'http://crm:8080')).toThrow(/no secret "other" on this node/);
  });

  test('does not follow a redirect to another service', () => {
    const call = callOf({
      url: 'http://crm/',
      headers: { 'X-Key': '{secret.key}', Authorization: 'Basic x', 'X-Name': 'n' },
    });
    expect(call.headers['x-key']).toBe('key for http://crm');
    const to = (location: string) => {
      const answer = { status: 307, statusText: '', headers: { location }, body: Buffer.alloc(0), broken: null };
      return Object.keys(redirected(call, call, answer)?.headers ?? {});
    };
    expect(to('/there')).toEqual(expect.arrayContaining(['x-key', 'authorization', 'x-name']));
    expect(to('https://crm/there')).toEqual(expect.not.arrayContaining(['x-key', 'authorization']));
    expect(to('https://crm/there')).toContain('x-name');
  });

  test('that is written in clear stays with its service too, and other headers follow', () => {
    const names = ['x-api-key', 'private-token', 'x-auth', 'x-secret-key', 'ocp-apim-subscription-key', 'cookie'];
    const credentials = {
      ...Object.fromEntries(names.map((name) => [name, 'x'])),
      'x-user': 'Bearer 0123456789abcdef',
    };
    const others = { accept: 'text/csv', 'x-page-token': 'a1', 'x-idempotency-token': 'b{point}', 'x-cache-key': 'c' };
    const call = callOf({ url: 'http://crm/', headers: { ...credentials, ...others } });
    const to = (location: string) => {
      const answer = { status: 307, statusText: '', headers: { location }, body: Buffer.alloc(0), broken: null };
      return Object.keys(redirected(call, call, answer)?.headers ?? {});
    };
    expect(to('/there')).toEqual(Object.keys(call.headers));
    expect(to('http://crm:81/')).toEqual(Object.keys(call.headers).filter((name) => !(name in credentials)));
  });

  test.each([
    ['{', /rules\.json/],
    ['{"secret":{}}', /there is no "secret"/],
    ['{"secrets":{"a":{"env":"A"}}}', /secrets\.a must have "for"/],
    ['{"secrets":{"a":{"env":"A","for":["crm"]}}}', /secrets\.a must have "for"/],
    ['{"allow":["crm"]}', /"crm" is neither an IP address nor a network/],
  ])('file with a mistake is refused with its place: %s', (wrong, error) => {
    expect(() => new Rules(wrong, 'rules.json', {})).toThrow(error);
  });
});

describe('an answer', () => {
  test.each([
    [200, 'done'],
    [404, 'fail'],
    [302, 'fail'],
    [409, 'retry'],
    [500, 'retry'],
    [429, 'wait'],
    [503, 'wait'],
  ])('%i means: %s', (status, action) => expect(actionFor(status)).toBe(action));

  test('means what the metadata says, a status before its class', () => {
    const actions = { '409': 'done', '4xx': 'retry', '503': 'fail' } as const;
    expect([409, 429, 404, 503, 500].map((status) => actionFor(status, actions))).toEqual([
      'done',
      'retry',
      'retry',
      'fail',
      'retry',
    ]);
  });

  test('gives the chosen fields of its body', () => {
    const text = '{"data":{"id":9007199254740993,"tags":["a","b"]},"ok":true}';
    const result = { id: 'data.id', tag: 'data.tags.1', tags: 'data.tags', ok: 'ok', none: 'data.none.x' };
    const fields = new Fields(result, String);
    const rows = [
      { start: 1, end: 2, status: 200, ...fields.of(contentOf(text), String) },
      { start: 2, end: 3, status: 409, ...fields.of(contentOf('not JSON'), String) },
    ];
    expect(rowsIn([resultBatch(rows, { result })])).toEqual([
      { point: 1n, status: 200, id: '9007199254740993', tag: 'b', tags: '["a","b"]', ok: 'true', none: null },
      { point: 2n, status: 409, id: null, tag: null, tags: null, ok: null, none: null },
    ]);
  });
});

test.each(['items[0].error', '$.error', '.error', '/error', 'items.*.error', 'items[].error'])(
  'the path %s of an expectation is refused, since null would always match it',
  (path) => {
    for (const wanted of [{ [path]: null }, { data: { [path]: null } }])
      expect(() => callOf({ url: 'http://crm/', expect: wanted })).toThrow(`"${path}" in "expect" is not a path`);
  },
);

test('an expectation may have unusual names, but no placeholder', () => {
  const url = 'http://crm/';
  expect(callOf({ url, expect: { $id: 1, '@odata.id': 'a', 'user[email]': null } }).url.href).toBe(url);
  expect(() => callOf({ url, expect: { id: '{point}' } })).toThrow('{point} cannot stand in "expect"');
});
