/**
 * A namespace of a running node, for each test that neither kills nor configures its cluster. The test files of one
 * process share that node, whose code is compiled and whose job hosts are started by then.
 */

import { beforeEach } from 'vitest';
import { LocalCluster } from '../../chaos/cluster.ts';
import { must } from '../../src/base/assert.ts';
import { PROTOCOL } from '../../src/base/protocol.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { pooled } from '../support/pool.ts';
import { voters } from './harness.ts';

export interface TestNamespace {
  readonly url: string;
  readonly namespace: string;
  readonly client: PolarisClient;
  /** These variables lead the command and the Python package there. */
  readonly env: { readonly POLARIS_URL: string; readonly POLARIS_NAMESPACE: string };
}

let namespaceCount = 0;

/**
 * Gives each test of the file or suite an empty namespace. Jobs that a test leaves unfinished are cancelled, to free
 * the slots.
 */
export function namespacePerTest(): () => TestNamespace {
  let current: TestNamespace | null = null;
  beforeEach(async () => {
    const url = await pooled('node', startNode);
    const namespace = `test-${++namespaceCount}`;
    const client = new PolarisClient({ urls: [url], namespace, onWarning() {} });
    current = { url, namespace, client, env: { POLARIS_URL: url, POLARIS_NAMESPACE: namespace } };
    return async () => {
      for (const { id } of await client.list({ state: ['pending', 'running'] })) {
        await client.cancel(id).catch((thrown) => {
          // The job may have ended meanwhile.
          if (thrown.code !== 'WRONG_STATE') throw thrown;
        });
      }
    };
  });
  return () => must(current, 'a test is running');
}

async function startNode(dir: string, endWithRun: (pid: number) => void): Promise<string> {
  // A slow machine must not cost the worker its session.
  const cluster = await LocalCluster.create({ dir, nodes: voters(2, ['n1']), flags: ['--session-ttl-ms', '60000'] });
  cluster.start();
  endWithRun(cluster.pid('n1'));
  const url = cluster.url(await cluster.leader());
  // A new cluster refuses namespaces until it has raised its protocol version.
  const client = new PolarisClient({ urls: [url] });
  await cluster.until('the protocol version', async () => (await client.cluster()).protocol === PROTOCOL || null);
  return url;
}
