// @module-tag process
import { expect, test } from 'vitest';
import { namespacePerTest } from '../../cluster/namespaces.ts';
import { FIRST_MAP } from '../rights/ways.ts';

const cluster = namespacePerTest();

const FAILED_JOB = {
  ...{ id: 'a', state: 'failed', reason: null, createdAt: '2026-01-01T00:00:00.000Z', startedAt: null },
  ...{ labels: { map: 'items', 'map-call': 'call' }, options: { delivery: 'at-least-once' }, controls: {} },
  progress: { total: 2, done: 1, failed: 1, uncertain: 0 },
};

async function ask(json: object, changes: object = {}): Promise<[number, unknown]> {
  const sameItems = [{ json, hasCode: true, isSameCall: true, otherFields: [] }];
  const body = JSON.stringify({ ...FIRST_MAP, call: { ...FIRST_MAP.call, sameItems }, changes });
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(`${cluster().url}/v1/maps/plan`, { method: 'POST', headers, body });
  return [response.status, await response.json()];
}

test('a node asks how a job differs, and then continues it or refuses in the spelling of the client', async () => {
  expect(await ask(FAILED_JOB)).toEqual([200, { question: { field: 'changes', job: 'a' } }]);
  expect(await ask(FAILED_JOB, { a: [] })).toMatchObject([200, { plan: { action: 'continue', job: 'a' } }]);
  expect(await ask(FAILED_JOB, { a: [{ kind: 'code', text: 'K has changed' }] })).toMatchObject([
    409,
    { detail: expect.stringMatching(/K has changed; nothing ran.*amend=True.*again=True/) },
  ]);
});

test('a malformed job or an unknown kind of change is a bad request', async () => {
  const refused = [400, { code: 'BAD_REQUEST' }];
  expect(await ask({ ...FAILED_JOB, progress: null })).toMatchObject(refused);
  expect(await ask(FAILED_JOB, { a: [{ kind: 'unknown', text: '' }] })).toMatchObject(refused);
});
