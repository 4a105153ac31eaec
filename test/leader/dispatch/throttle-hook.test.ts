import { expect, test } from 'vitest';
import { askHook, blockedReason, type Hold, THROTTLE_REASON_MAX } from '../../../src/leader/dispatch/throttle-hook.ts';
import type { HookAnswer } from '../../../src/protocol/interfaces/hook-client.ts';
import type { Throttle } from '../../../src/state/model/job-types.ts';
import { answered, FakeHookClient } from '../../node/core/fakes.ts';

const JOB = { id: 'j', namespace: 'sales' };
const command: Throttle = { kind: 'command', command: ['check', '--fast'], intervalMs: 1_000 };
const url: Throttle = { kind: 'url', url: 'http://db/health', intervalMs: 1_000 };
const prometheus: Throttle = {
  kind: 'prometheus',
  url: 'http://prom:9090/',
  query: 'max(lag{db="a b"})',
  holdAbove: 10,
  intervalMs: 1_000,
};

function vector(...values: readonly string[]): HookAnswer {
  const result = values.map((value, at) => ({ metric: { n: String(at) }, value: [1_700_000_000, value] }));
  return answered(200, JSON.stringify({ status: 'success', data: { resultType: 'vector', result } }));
}

test('each kind of hook gets its own request, with the id of the job', () => {
  const hooks = new FakeHookClient();
  const holds: Hold[] = [];
  for (const hook of [command, url, prometheus]) askHook(hooks, JOB, hook, (hold) => void holds.push(hold));
  expect(hooks.asked.map(({ what }) => what)).toEqual([
    'POLARIS_JOB=j check --fast',
    'GET http://db/health',
    'GET http://prom:9090/api/v1/query?query=max(lag%7Bdb%3D%22a%20b%22%7D)',
  ]);
  expect(hooks.asked[1]?.request?.headers).toEqual({ 'polaris-job': 'j' });
  hooks.reply(answered(0));
  hooks.reply(answered(503));
  hooks.reply(vector('3'));
  expect(holds).toEqual([null, 'it answered 503', null]);
});

test('the URL may include the query endpoint', () => {
  const hooks = new FakeHookClient();
  askHook(hooks, JOB, { ...prometheus, url: 'http://prom/api/v1/query', query: 'up' }, () => {});
  expect(hooks.asked[0]?.what).toBe('GET http://prom/api/v1/query?query=up');
});

test('the URL of Prometheus may have a query, and the namespace and headers reach the client', () => {
  const hooks = new FakeHookClient();
  const headers = { a: '{secret.a}' };
  askHook(hooks, JOB, { ...prometheus, url: 'http://prom/?key={secret.b}', query: '{secret.c}', headers }, () => {});
  const url = 'http://prom/api/v1/query?key={secret.b}&query=%7Bsecret.c%7D';
  expect(hooks.asked[0]?.request).toMatchObject({ namespace: 'sales', url, headers });
});

test.each<[string, Throttle, HookAnswer, Hold]>([
  ['a command that exits with 0', command, answered(0, 'all well'), null],
  ['a command that exits with another code', command, answered(7), 'the command exited with 7'],
  ['a command with output', command, answered(1, '\n  lag is 30 s \nmore'), 'the command exited with 1: lag is 30 s'],
  ['a status of success', url, answered(204), null],
  ['a redirection', url, answered(302), 'it answered 302'],
  ['an error status', url, answered(429, 'busy'), 'it answered 429: busy'],
  ['an unreachable host', url, { kind: 'unreachable', why: 'ECONNREFUSED' }, 'it is unreachable: ECONNREFUSED'],
  ['values up to the limit', prometheus, vector('3', '10'), null],
  ['one value above it', prometheus, vector('3', '10.5', '4'), '10.5 is above 10'],
  ['an infinite value', prometheus, vector('+Inf'), 'Infinity is above 10'],
  ['no value', prometheus, vector(), 'the query has no value'],
  ['an invalid value', prometheus, vector('3', 'NaN', '1'), 'the query has no value: NaN'],
  [
    'an error of Prometheus',
    prometheus,
    answered(400, '{"error":"parse"}'),
    'Prometheus answered 400: {"error":"parse"}',
  ],
  ['another answer', prometheus, answered(200, '<html>'), 'Prometheus returned neither a vector nor a scalar'],
  [
    'an answer that was cut',
    prometheus,
    { kind: 'answered', status: 200, text: '{"status":"succ', isCut: true },
    'the answer of Prometheus has more than 4 MiB; let the query return fewer series, for example with max(…)',
  ],
  ['null', prometheus, answered(200, 'null'), 'Prometheus returned neither a vector nor a scalar'],
])('%s', (_what, hook, answer, hold) => {
  expect(blockedReason(hook, answer)).toBe(hold);
});

test('a scalar is treated like a vector with one value', () => {
  const text = (value: string) =>
    JSON.stringify({ status: 'success', data: { resultType: 'scalar', result: [1, value] } });
  expect(blockedReason(prometheus, answered(200, text('10')))).toBeNull();
  expect(blockedReason(prometheus, answered(200, text('11')))).toBe('11 is above 10');
});

test('a long reason is truncated', () => {
  const hold = blockedReason(url, answered(500, 'x'.repeat(10_000)));
  expect(hold).toHaveLength(THROTTLE_REASON_MAX);
});
