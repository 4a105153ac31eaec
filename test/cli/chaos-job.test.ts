// @module-tag process
/** How `polaris chaos NAME` copies the user's data into its test cluster. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { tableFromArrays, tableFromIPC } from 'apache-arrow';
import { expect, onTestFinished, test } from 'vitest';
import { PolarisError } from '../../src/base/errors.ts';
import { openJob } from '../../src/cli/chaos-job.ts';
import type { CliIo } from '../../src/cli/terminal/io.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { namespacePerTest } from '../cluster/namespaces.ts';

const NO_LEADER = { type: 'urn:polaris:error:NO_LEADER', code: 'NO_LEADER', status: 503, detail: 'no leader' };
const usersCluster = namespacePerTest();

/** A test cluster that is between two leaders during the first upload. */
async function electingCluster() {
  const uploads: Buffer[] = [];
  const server = createServer(async (request, response) => {
    const body = await buffer(request).catch(() => null);
    if (body === null) return;
    uploads.push(body);
    const isElecting = uploads.length === 1;
    response.writeHead(isElecting ? 503 : 200, { 'content-type': 'application/json' });
    response.end(JSON.stringify(isElecting ? NO_LEADER : {}));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const { datasets } = new PolarisClient({ urls: [`http://127.0.0.1:${(server.address() as AddressInfo).port}`] });
  const submit = async () => {
    if (uploads.length < 2) throw new PolarisError('NOT_FOUND', 'there is no dataset "book"');
    return {};
  };
  return { uploads, client: { datasets, submit } as unknown as PolarisClient };
}

async function submitTo(testCluster: PolarisClient) {
  const { client, env } = usersCluster();
  const io = { environment: env, connect: async () => client, now: Date.now } as unknown as CliIo;
  await using job = await openJob(io, { name: 'wordcount', input: 'book' });
  await job.submit(testCluster, crypto.randomUUID(), {});
}

test('a dataset is copied although the test cluster elects a leader meanwhile', async () => {
  await usersCluster().client.store('book', tableFromArrays({ line: ['to be', 'or not'] }));
  const { client, uploads } = await electingCluster();
  await submitTo(client);
  expect([...tableFromIPC(uploads[1]).getChild('line')!]).toEqual(['to be', 'or not']);
});

test('a dataset that the cluster of the user lacks is named', async () => {
  const { client } = await electingCluster();
  await expect(submitTo(client)).rejects.toThrow('the dataset "book" cannot be copied from your cluster');
});
