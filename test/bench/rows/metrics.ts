/**
 * What monitoring costs: the same submits to two clusters, while the metrics of all nodes of one are read each second.
 */
import { always, type Benchmark, type Session } from '../benchmark.ts';
import { startNodes } from '../nodes.ts';
import { openSubmits } from '../submits.ts';

/** More often than Prometheus reads them by default, which is once a minute. */
const SCRAPE_MS = 1_000;

async function start(dir: string, isScraped: boolean): Promise<Session> {
  const { cluster, url } = await startNodes(dir, 0);
  const { sample, close } = await openSubmits(url);
  const scrape = (): void => {
    for (const id of cluster.ids) void cluster.request(id, 'GET', '/metrics').catch(() => {});
  };
  return {
    sample: async () => {
      const timer = isScraped ? setInterval(scrape, SCRAPE_MS) : undefined;
      try {
        return await sample();
      } finally {
        clearInterval(timer);
      }
    },
    close: async () => {
      close();
      await cluster.stop();
    },
  };
}

export const benchmark: Benchmark = {
  title: 'Submits while metrics are read each second, 64 in flight',
  unit: 'jobs/s',
  goal: ['at-least', 0.97],
  polaris: { name: 'Polaris', missing: always, open: (dir) => start(dir, true) },
  peer: { name: 'Polaris whose metrics are not read', missing: always, open: (dir) => start(dir, false) },
};
