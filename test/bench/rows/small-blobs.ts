/**
 * A blob of 8 KB on a majority of three nodes, as each small dataset, output or checkpoint needs it: the CPU time of
 * all nodes, without what they need when idle.
 */

import { randomBytes } from 'node:crypto';
import { Agent, type IncomingMessage, request } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { CLUSTER_HEADER } from '../../../src/data/peer-request.ts';
import { always, type Benchmark, type Session } from '../benchmark.ts';
import { cpuMs } from '../cpu-time.ts';
import { startNodes } from '../nodes.ts';

const BLOBS = 1_000;
const BLOB_BYTES = 8_000;
/** Blobs on their way at the same time, as from a few busy slots. */
const AT_A_TIME = 8;
/** For measuring what the nodes need without any blobs. */
const IDLE_MS = 4_000;

async function startPolaris(dir: string): Promise<Session> {
  const { cluster, leader, url } = await startNodes(dir, 0);
  const { id } = (await cluster.status(leader)) ?? {};
  const agent = new Agent({ keepAlive: true });
  const headers = { [CLUSTER_HEADER]: id ?? '', 'content-length': BLOB_BYTES };
  const store = () =>
    new Promise<void>((resolve, reject) => {
      const post = request(`${url}/data/blobs`, { method: 'POST', headers, agent });
      post.once('error', reject);
      post.once('response', (response: IncomingMessage) => {
        response.resume().once('end', resolve);
        if (response.statusCode !== 201) reject(new Error(`the node answered ${response.statusCode}`));
      });
      post.end(randomBytes(BLOB_BYTES));
    });
  const spent = () => cpuMs(cluster.ids.map((node) => cluster.pid(node)));
  const begun = spent();
  await sleep(IDLE_MS);
  const idleShare = (spent() - begun) / IDLE_MS;
  const sample = async (): Promise<number> => {
    const [before, at] = [spent(), performance.now()];
    const lane = async () => {
      for (let sent = 0; sent < BLOBS / AT_A_TIME; sent++) await store();
    };
    await Promise.all(Array.from({ length: AT_A_TIME }, lane));
    return (spent() - before - idleShare * (performance.now() - at)) / BLOBS;
  };
  // Code that runs for the first time is compiled.
  await sample();
  return {
    sample,
    close: async () => {
      agent.destroy();
      await cluster.stop();
    },
  };
}

export const benchmark: Benchmark = {
  title: 'Blob of 8 KB on a majority of three nodes',
  unit: 'ms of CPU',
  goal: ['at-most', 1.5],
  polaris: { name: 'Polaris', missing: always, open: startPolaris },
  peer: null,
};
