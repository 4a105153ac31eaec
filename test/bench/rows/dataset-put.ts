/** A dataset onto two of three nodes, beside the same bytes over TCP into two synced files. */
import { once } from 'node:events';
import { type ClientRequest, type IncomingMessage, request } from 'node:http';
import { connect } from 'node:net';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import { MIB } from '../../../src/base/units.ts';
import { always, type Benchmark, type Session } from '../benchmark.ts';
import { largeTable } from '../large-table.ts';
import { startNodes } from '../nodes.ts';
import { startRaw, stopRaw } from '../raw-store.ts';

/** Sends the bytes, which differ each time, and waits for the answer. Resolves with MB/s. */
async function rateOf(table: Buffer, to: Writable, answer: () => Promise<unknown>): Promise<number> {
  table.writeDoubleLE(performance.now(), table.length >> 1);
  const begun = performance.now();
  const answered = answer();
  for (let at = 0; at < table.length; at += MIB) {
    if (!to.write(table.subarray(at, at + MIB))) await once(to, 'drain');
  }
  to.end();
  await answered;
  return table.length / 1_000 / (performance.now() - begun);
}

async function startPolaris(dir: string): Promise<Session> {
  const { cluster, url } = await startNodes(dir, 0);
  const table = await largeTable();
  const headers = { 'content-type': 'application/vnd.apache.arrow.stream' };
  return {
    sample: () => {
      const put: ClientRequest = request(`${url}/v1/datasets/table`, { method: 'PUT', headers });
      return rateOf(table, put, async () => {
        const [response] = (await once(put, 'response')) as [IncomingMessage];
        if (response.statusCode !== 200) throw new Error(`the node answered ${response.statusCode}`);
        response.resume();
      });
    },
    close: () => cluster.stop(),
  };
}

async function startPeer(dir: string): Promise<Session> {
  const table = await largeTable();
  const second = await startRaw('store', join(dir, 'second'));
  const first = await startRaw('store', join(dir, 'first'), String(second.port));
  return {
    sample: () => {
      const socket = connect({ port: first.port, host: '127.0.0.1', allowHalfOpen: true });
      return rateOf(table, socket, () => once(socket, 'data'));
    },
    close: async () => {
      await stopRaw(first);
      await stopRaw(second);
    },
  };
}

export const benchmark: Benchmark = {
  title: 'Put of a dataset of 270 MB, two synced copies',
  unit: 'MB/s',
  goal: null,
  polaris: { name: 'Polaris', missing: always, open: startPolaris },
  peer: { name: 'two files over TCP', missing: always, open: startPeer },
};
