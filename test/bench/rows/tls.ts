/** What TLS costs: the same submits to the leaders of two clusters, whose clients and nodes use it in one of them. */
import { Certificates } from '../../base/tls/certificates.ts';
import { always, type Benchmark, type Session } from '../benchmark.ts';
import { startNodes } from '../nodes.ts';
import { openSubmits } from '../submits.ts';

async function startPlain(dir: string): Promise<Session> {
  const { cluster, url } = await startNodes(dir, 0);
  const { sample, close } = await openSubmits(url);
  return {
    sample,
    close: async () => {
      close();
      await cluster.stop();
    },
  };
}

async function startEncrypted(dir: string): Promise<Session> {
  const certificates = new Certificates();
  certificates.make('node');
  const files = ['--tls-cert', certificates.path('node.crt'), '--tls-key', certificates.path('node.key')];
  // While TLS is optional the nodes use it with each other, and `LocalCluster` needs none.
  const flags = [...files, '--tls-ca', certificates.path('ca.crt'), '--tls-optional'];
  const { cluster, url } = await startNodes(dir, 0, { flags });
  const { sample, close } = await openSubmits(url, certificates.text('ca.crt'));
  return {
    sample,
    close: async () => {
      close();
      await cluster.stop();
      certificates.remove();
    },
  };
}

export const benchmark: Benchmark = {
  title: 'Submits with TLS, 64 in flight',
  unit: 'jobs/s',
  goal: ['at-least', 0.8],
  polaris: { name: 'Polaris', missing: always, open: startEncrypted },
  peer: { name: 'Polaris without TLS', missing: always, open: startPlain },
};
