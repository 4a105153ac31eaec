/** The time limit for requests ends when they have arrived: a response may take any time while it makes progress. */
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import { tableFromArrays, tableFromIPC, tableToIPC } from 'apache-arrow';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { must } from '../../src/base/assert.ts';
import { REQUEST_TIMEOUT_MS } from '../../src/http/request/client-timeouts.ts';
import { DataCluster } from '../data/blobs/cluster/cluster.ts';
import { gather } from '../data/blobs/store/content.ts';

const ROWS = 100_000;

let cluster: DataCluster;
beforeEach(async () => {
  cluster = await DataCluster.open(1);
});
afterEach(async () => {
  vi.useRealTimers();
  await cluster.close();
});

test('a download that takes longer than the time limit for requests is complete', async () => {
  const { address, blobStore } = cluster.node(0);
  const body = tableToIPC(tableFromArrays({ id: Int32Array.from({ length: ROWS }, (_, at) => at) }), 'stream');
  const headers = { 'content-type': 'application/vnd.apache.arrow.stream' };
  const put = await fetch(`http://${address}/v1/datasets/a`, { method: 'PUT', headers, body: new Uint8Array(body) });
  expect(put.status).toBe(200);

  // Every read after the first one is slow.
  let goOn = () => {};
  const held = new Promise<void>((resolve) => {
    goOn = resolve;
  });
  let reads = 0;
  const open = blobStore.open.bind(blobStore);
  blobStore.open = async (hash) => {
    const blob = await open(hash);
    return {
      bytes: blob.bytes,
      async *read(range) {
        reads += 1;
        if (reads > 2) await held;
        yield* blob.read(range);
      },
    };
  };
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const [answer] = (await once(get(`http://${address}/v1/datasets/a`), 'response')) as [IncomingMessage];
  vi.advanceTimersByTime(2 * REQUEST_TIMEOUT_MS);
  goOn();
  expect(answer.statusCode).toBe(200);
  expect(tableFromIPC(await gather(answer)).numRows).toBe(ROWS);
});

test('a closing server does not wait for connections without a request', async () => {
  const { address } = cluster.node(0);
  const app = must(cluster.node(0).app, 'it is up');
  let waitedFor = 0;
  app.server.on('connection', (socket) => socket.on('timeout', () => waitedFor++));
  const [host, port] = address.split(':');
  const silent = connect(Number(port), host);
  silent.resume();
  await Promise.all([once(silent, 'connect'), once(app.server, 'connection')]);
  await Promise.all([app.close(), once(silent, 'close')]);
  expect(waitedFor).toBe(0);
});
