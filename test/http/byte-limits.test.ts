/**
 * Size limits, each tested one byte below, exactly at and one byte above: a job, a dataset by its handle, and the
 * output of a runner, whose limit is lowered here because the real one is a GiB.
 */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { must } from '../../src/base/assert.ts';
import { BODY_BYTES_MAX, RUNNER_OUTPUT_BYTES_MAX } from '../../src/base/limits.ts';
import type { Handle } from '../../src/base/tables/handle.ts';
import type { OutputTicket } from '../../src/protocol/api/tasks.ts';
import { DataCluster } from '../data/blobs/cluster/cluster.ts';
import { MAIL } from '../state/fixtures.ts';

vi.mock('../../src/base/limits.ts', async (original) => ({
  ...(await original()),
  // An Arrow file has a multiple of eight bytes and two more: ten of them end it.
  RUNNER_OUTPUT_BYTES_MAX: 64 * 1024 + 2,
}));

let cluster: DataCluster;
beforeEach(async () => {
  cluster = await DataCluster.open(3);
});
afterEach(() => cluster.close());

function send(method: string, path: string, body: string, type = 'application/json'): Promise<Response> {
  return fetch(`http://${cluster.node(1).address}/v1/${path}`, { method, body, headers: { 'content-type': type } });
}

async function codeOf(answer: Response): Promise<unknown[]> {
  return [answer.status, ((await answer.json()) as { code?: string }).code];
}

const padded = (content: object, bytes: number) => JSON.stringify(content).padEnd(bytes);

test('the JSON of a job', async () => {
  const job = (bytes: number) => send('POST', 'jobs', padded({ name: MAIL, start: 0, end: 10 }, bytes));
  for (const bytes of [BODY_BYTES_MAX - 1, BODY_BYTES_MAX]) expect((await job(bytes)).status).toBe(201);
  expect(await codeOf(await job(BODY_BYTES_MAX + 1))).toEqual([413, 'BODY_TOO_LARGE']);
});

test('the JSON that names a dataset by its handle', async () => {
  const stored = await send('PUT', 'datasets/lines', 'a\nb\n', 'text/plain');
  const { handle } = (await stored.json()) as { handle: Handle };
  const name = (bytes: number) => send('PUT', 'datasets/again', padded({ handle }, bytes));
  for (const bytes of [BODY_BYTES_MAX - 1, BODY_BYTES_MAX]) expect((await name(bytes)).status).toBe(200);
  expect(await codeOf(await name(BODY_BYTES_MAX + 1))).toEqual([413, 'BODY_TOO_LARGE']);
});

test('the stored output of a runner', async () => {
  await send('POST', 'jobs', JSON.stringify({ name: MAIL, start: 0, end: 100 }));
  cluster.pen.join('@py', [MAIL]);
  const [job] = [...cluster.pen.table.jobs()];
  const epoch = cluster.pen.grant(40, { worker: '@py', job: must(job, 'a job').spec.id });
  const leave = (characters: number) =>
    send('POST', `tasks/${epoch}/output?start=0&end=1`, 'x'.repeat(characters), 'text/plain');
  const bytesOf = async (answer: Response) => [answer.status, ((await answer.json()) as OutputTicket).handle.bytes];

  const [, measured] = await bytesOf(await leave(32_768));
  // The size of header and footer does not depend on the number of rows.
  const fills = RUNNER_OUTPUT_BYTES_MAX - (Number(measured) - 32_768);
  expect(await bytesOf(await leave(fills - 8))).toEqual([201, RUNNER_OUTPUT_BYTES_MAX - 8]);
  expect(await bytesOf(await leave(fills))).toEqual([201, RUNNER_OUTPUT_BYTES_MAX]);
  expect(await codeOf(await leave(fills + 8))).toEqual([413, 'BLOB_TOO_LARGE']);
});
