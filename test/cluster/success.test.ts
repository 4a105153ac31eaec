// @module-tag process
/** Every interface agrees on whether a job has succeeded. */

import { expect, test } from 'vitest';
import { polarisIn } from '../run/in-process.ts';
import { testDirectory } from '../support/test-directory.ts';
import { namespacePerTest } from './namespaces.ts';

const current = namespacePerTest();

/** Runs a program that prints its point, and fails for the point `bad`. */
async function ended(bad: number, delivery: 'at-least-once' | 'at-most-once') {
  const { client } = current();
  const command = ['sh', '-c', 'echo "$0"; test "$0" != "$1"', '{point}', String(bad)];
  const options = { delivery, maxAttempts: 1 };
  const { id } = await client.submit({
    name: 'exec',
    start: 0,
    end: 3,
    metadata: { command, stdout: 'bytes', perPoint: true },
    options,
  });
  return client.wait(id);
}

async function statusOf(id: string, query = ''): Promise<readonly [number, string | null]> {
  const { url, namespace } = current();
  const headers = { accept: 'text/csv' };
  const response = await fetch(`${url}/v1/jobs/${id}/result?namespace=${namespace}${query}`, { headers });
  await response.arrayBuffer();
  return [response.status, response.headers.get('polaris-complete')];
}

async function exitsOf(id: string): Promise<readonly (number | null)[]> {
  const { url, namespace } = current();
  const run = (verb: string) => polarisIn(testDirectory(), ['job', verb, id, '--url', url, '--namespace', namespace]);
  return [(await run('wait')).exit, (await run('verify')).exit, (await run('result')).exit];
}

test('a job without a flaw succeeds everywhere', async () => {
  const job = await ended(-1, 'at-most-once');
  expect(job.succeeded).toBe(true);
  expect(job).not.toHaveProperty('flaws');
  expect(await exitsOf(job.id)).toEqual([0, 0, 0]);
  expect(await statusOf(job.id)).toEqual([200, 'true']);
});

test.each([
  ['failed', 'at-least-once', { state: 'failed' }],
  ['uncertain', 'at-most-once', { state: 'done', flaws: ['1 point is uncertain'] }],
] as const)(
  'a job with a point that is %s succeeds nowhere, and gives its rows on request',
  async (_, delivery, end) => {
    const { client } = current();
    const job = await ended(2, delivery);
    expect(job).toMatchObject({ ...end, succeeded: false });
    expect(await exitsOf(job.id)).toEqual([3, 3, 3]);
    expect(await statusOf(job.id)).toEqual([409, null]);
    expect(await statusOf(job.id, '&partial')).toEqual([200, 'false']);
    expect(await statusOf(job.id, '&range=0:2')).toEqual([200, 'true']);
    await expect(client.results.get(job.id)).rejects.toMatchObject({ code: 'WRONG_STATE' });
    await expect(client.results.load(job.id, { follow: true })).rejects.toMatchObject({ code: 'FAILED_RANGES' });
    expect((await client.results.load(job.id, { partial: true })).numRows).toBe(2);

    const next = { name: 'exec', metadata: { command: ['true'] } };
    await expect(client.submit({ ...next, input: `${job.id}.result` })).rejects.toMatchObject({ code: 'WRONG_STATE' });
    const { id } = await client.submit({ ...next, start: 0, end: 1, options: { after: job.id } });
    expect(await client.show(id)).toMatchObject({
      state: 'paused',
      reason: expect.stringContaining('which it waits for'),
    });
  },
);
