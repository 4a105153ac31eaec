/** A node reports the progress of an upload to the clients that ask for it, and they wait for as long as it does. */

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer, request, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { promisify } from 'node:util';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { must } from '../../src/base/assert.ts';
import { PACKAGE_DIR } from '../../src/base/system/package.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { endpointsOf } from '../../src/client/transport/endpoint.ts';
import { Upload } from '../../src/client/transport/upload.ts';
import { PROGRESS_HEADERS } from '../../src/protocol/api/upload-progress.ts';
import { DataCluster } from '../data/blobs/cluster/cluster.ts';
import { needs } from '../support/needs.ts';

let cluster: DataCluster;
beforeAll(async () => {
  cluster = await DataCluster.open(1);
  // Load the modules of an append, since the reports during that time would hide a lack of later ones.
  await fetch(`http://${cluster.node(0).address}/v1/streams/first`, { method: 'POST', body: 'line\n' });
});
afterEach(() => vi.useRealTimers());
afterAll(() => cluster.close());

/** Sends rows until the node has read some, lets three reports fall due, and returns how many have arrived. */
async function reportCount(connection: string): Promise<number> {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  const headers = { 'content-type': 'text/plain', connection };
  const outgoing = request(`http://${cluster.node(0).address}/v1/datasets/lines`, { method: 'PUT', headers });
  let count = 0;
  outgoing.on('information', () => count++);
  const stored = vi.spyOn(cluster.node(0).blobStore, 'store');
  stored.mockImplementationOnce((file, bytesMax) => {
    async function* waiting(): AsyncGenerator<Uint8Array> {
      for await (const piece of file) {
        if (!outgoing.writableEnded) vi.advanceTimersByTime(3_000);
        outgoing.end();
        yield piece;
      }
    }
    return cluster.node(0).blobStore.store(waiting(), bytesMax);
  });
  outgoing.write('line\n'.repeat(10_000));
  const [response] = await once(outgoing, 'response');
  expect(response.resume().statusCode).toBe(200);
  stored.mockRestore();
  return count;
}

test('a node reports once for each advance, and only to a client that asks for it', async () => {
  expect(await reportCount('keep-alive, Polaris-Progress')).toBe(1);
  expect(await reportCount('keep-alive')).toBe(0);
});

test('a node does not report through a proxy that passes on Connection and drops TE', async () => {
  expect(await reportCount(PROGRESS_HEADERS.connection)).toBe(0);
});

test.each([
  ['PUT', '/v1/datasets/slow'],
  ['POST', '/v1/streams/slow'],
  ['PUT', `/v1/code/${'0'.repeat(64)}`],
])('a node reports the bytes of %s %s that arrive before a row is complete', async (method, path) => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  const headers = { 'content-type': 'text/plain', ...PROGRESS_HEADERS };
  const outgoing = request(`http://${cluster.node(0).address}${path}`, { method, headers }).on('error', () => {});
  let reports = 0;
  outgoing.on('information', () => reports++);
  for (let bytes = 0; reports < 3 && bytes < 2_000; bytes++) {
    await new Promise((resolve) => outgoing.write('a', () => setImmediate(resolve)));
    vi.advanceTimersByTime(1_000);
  }
  outgoing.destroy();
  expect(reports).toBeGreaterThanOrEqual(3);
});

// The upload lasts until the first report, so it may become large enough for a conversion thread.
test('the SDK tells how many rows the node has read', { tags: 'process' }, async () => {
  const client = new PolarisClient({ urls: [`http://${cluster.node(0).address}`] });
  let readRows = 0;
  async function* lines(): AsyncGenerator<Uint8Array> {
    while (readRows === 0)
      yield await new Promise((resolve) => setImmediate(resolve, Buffer.from('line\n'.repeat(50))));
  }
  const onRead = (rows: number): void => {
    readRows = rows;
  };
  const { handle } = await client.datasets.put('lines', lines(), { contentType: 'text/plain', onRead });
  expect(readRows).toBeGreaterThan(0);
  expect(readRows).toBeLessThanOrEqual(handle.rows);
});

/** A node that reports progress for twice as long as the clients wait, and then does `last`. */
async function slowNode(last: (response: ServerResponse) => void): Promise<string> {
  const server = createServer((incoming, response) => {
    let reportsLeft = incoming.resume().headers.connection?.includes('polaris-progress') === true ? 40 : 0;
    const timer = setInterval(() => {
      if (reportsLeft-- > 0) return response.writeProcessing();
      clearInterval(timer);
      last(response);
    }, 50);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test.each([
  ['gets the answer', (response: ServerResponse) => void response.end('{}'), { ok: true }],
  ['gives up when the reports end', () => {}, { ok: false, error: { code: 'TIMED_OUT' } }],
])('the SDK waits for a node that reports progress, and %s', async (_, last, outcome) => {
  const [node] = endpointsOf([await slowNode(last)], {});
  const onRead = vi.fn();
  const upload = new Upload(new Uint8Array(1), { path: '/v1/datasets/a', headers: {}, onRead });
  expect(await upload.send(must(node, 'a node'), 1_000)).toMatchObject(outcome);
  expect(onRead).toHaveBeenCalledTimes(40);
});

test('Python waits for a node that reports progress', needs('python3'), async () => {
  const url = await slowNode((response) => response.end('{"version": 7}'));
  const script = `import polarisd; print(polarisd.PolarisClient("${url}", timeout=1).store("a", [{"id": 1}]))`;
  const env = { ...process.env, PYTHONPATH: `${PACKAGE_DIR}/src/client/python`, PYTHONDONTWRITEBYTECODE: '1' };
  expect((await promisify(execFile)('python3', ['-c', script], { env })).stdout).toBe("{'version': 7}\n");
});
