/**
 * A run on a cluster. Ctrl-C pauses its job, as it would end a loop; a lost terminal or process leaves the job running.
 */
import { PolarisError } from '../../base/errors.ts';
import { DEFAULT_NAMESPACE } from '../../state/namespaces/namespace.ts';
import { connect } from '../terminal/command.ts';
import type { Settings } from '../terminal/config.ts';
import type { CliIo } from '../terminal/io.ts';
import { pauseIfPossible } from './job-start.ts';
import { runsOfCluster } from './known-runs.ts';
import type { Engine, Place } from './place.ts';

export async function clusterPlace(io: CliIo, settings: Settings): Promise<Place> {
  const client = await connect(io, settings);
  const [url = ''] = settings.url as readonly string[];
  const namespace = (settings.namespace as string | undefined) ?? (await client.tokens.own())?.namespace;
  const engine: Engine = {
    client,
    cores: null,
    pageOf: (id) => `${new URL(url).origin}/#/jobs/${id}`,
    startWork: () => {},
    async stop({ id }, cause) {
      if (cause === 'SIGHUP' || cause === 'timeout') return null;
      try {
        const job = await pauseIfPossible(client, await client.show(id));
        return job.state === 'pending' || job.state === 'running' ? null : job;
      } catch (thrown) {
        if (!(thrown instanceof PolarisError)) throw thrown;
        io.stderr.write(`polaris: warning: the job cannot be paused: ${thrown.code}\n`);
        return null;
      }
    },
    finish: async () => {},
    close: async () => {},
  };
  return {
    scope: { client, namespace: namespace ?? DEFAULT_NAMESPACE },
    runs: runsOfCluster(client),
    warningsFor: async () => [],
    backfills: () => client.list({ name: 'sql', limit: Number.POSITIVE_INFINITY }),
    open: async () => engine,
  };
}
