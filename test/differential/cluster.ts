/**
 * The node on which the jobs of `PolarisClient.map` run. It outlives the commands of its story, and so do their jobs.
 */
import { LocalCluster } from '../../chaos/cluster.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { programOf, startRelease } from '../proof/release.ts';

const NODE = 'n1';
/** So long that a busy machine costs the worker no session, which would fail the only attempt of a row. */
const SESSION_TTL_MS = 60_000;

export interface StoryCluster {
  readonly url: string;
  /** Starts the node with the build of this tree. A node that runs is stopped first. */
  start(tree: string): Promise<void>;
  /** Waits until no job makes calls. */
  settle(): Promise<void>;
  cancelRunning(): Promise<void>;
  remove(which: 'succeeded or cancelled' | 'all'): Promise<void>;
  close(): Promise<void>;
}

export async function createCluster(dir: string, environment: NodeJS.ProcessEnv): Promise<StoryCluster> {
  const nodes = [{ id: NODE, role: 'voter', slots: 4 }] as const;
  const cluster = await LocalCluster.create({
    dir,
    nodes,
    environment,
    flags: ['--session-ttl-ms', `${SESSION_TTL_MS}`],
  });
  const client = new PolarisClient({ urls: [cluster.url(NODE)] });
  return {
    url: cluster.url(NODE),
    async start(tree) {
      await cluster.stop('SIGTERM');
      startRelease(cluster, NODE, programOf(tree));
      await cluster.leader();
    },
    async settle() {
      for (const { id } of await client.list({ state: 'running' })) await client.wait(id, { untilStalled: true });
    },
    async cancelRunning() {
      for (const { id } of await client.list({ state: 'running' })) await client.cancel(id);
    },
    async remove(which) {
      for (const { id, state, succeeded } of await client.list()) {
        if (which !== 'all' && !succeeded && state !== 'cancelled') continue;
        if (state === 'paused') await client.cancel(id);
        await client.deleteJob(id);
      }
    },
    close: () => cluster.stop(),
  };
}
