/**
 * A run on a cluster. Ctrl-C pauses its job, as it would end a loop; a lost terminal or process leaves the job running.
 */

import { isInputName } from '../../api/input-files.ts';
import { PolarisError } from '../../base/errors.ts';
import { DEFAULT_NAMESPACE } from '../../state/namespaces/namespace.ts';
import { connect } from '../terminal/command.ts';
import type { Settings } from '../terminal/config.ts';
import type { CliIo } from '../terminal/io.ts';
import { INPUT_LABEL } from './earlier.ts';
import { pauseIfPossible } from './job-start.ts';
import { COMPARED_JOBS_MAX, runsOfCluster } from './known-runs.ts';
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
    withEarlier: (_, use) => use(client),
    finish: async () => {},
    close: async () => {},
  };
  return {
    scope: { client, namespace: namespace ?? DEFAULT_NAMESPACE },
    runs: runsOfCluster(client),
    async earlierJobs({ request: { name }, source }) {
      const [named, recent] = await Promise.all([
        client.list({ name, labels: { [INPUT_LABEL]: source ?? '' }, limit: COMPARED_JOBS_MAX }),
        client.list({ name, limit: COMPARED_JOBS_MAX }),
      ]);
      // The jobs of earlier releases have no label.
      const others = recent.filter(({ labels, input }) => INPUT_LABEL in labels || isInputName(input?.dataset ?? ''));
      const jobs = new Map([...named, ...others].map((job) => [job.id, job]));
      return {
        jobs: Array.from(jobs.values(), (job) => ({
          job,
          run: null,
          isSameSource: job.labels[INPUT_LABEL] === source,
        })),
      };
    },
    otherCode: async () => null,
    backfills: () => client.list({ name: 'sql', limit: Number.POSITIVE_INFINITY }),
    open: async () => engine,
  };
}
