/**
 * A run on a cluster. Ctrl-C pauses its job, as it would end a loop; a lost terminal or process leaves the job running.
 */

import { PolarisError } from '../../base/errors.ts';
import { unless } from '../../base/failures/expected-errors.ts';
import type { Settings } from '../../node/config.ts';
import { ADOPTED_LABEL, RUN_LABEL } from '../../protocol/api/deletion-marks.ts';
import { isInputName } from '../../protocol/api/input-files.ts';
import { wasDeleted } from '../../rerun/deleted-job.ts';
import { needsWork } from '../../rerun/previous-job.ts';
import { DEFAULT_NAMESPACE } from '../../state/namespaces/namespace.ts';
import type { Backend, Engine, KnownRuns } from '../model/backend.ts';
import type { RunClient, RunHost } from '../model/host.ts';
import { INPUT_LABEL } from '../model/previous.ts';
import { stoppedAtCredentials } from '../previous/changes.ts';
import { pauseIfPossible } from '../start/job-start.ts';

/**
 * A command is compared with this many of the newest jobs of its type, and of the unfinished ones. The state has an
 * index for both.
 */
const COMPARED_JOBS_MAX = 200;

export async function clusterBackend(host: RunHost, settings: Settings): Promise<Backend> {
  const client = await host.connectCluster(settings);
  const [url = ''] = settings.url ?? [];
  const namespace = settings.namespace ?? (await client.tokens.own())?.namespace;
  const engine: Engine = {
    client,
    cores: null,
    pageOf: (id) => `${new URL(client.currentUrl?.() ?? url).origin}/#/jobs/${id}`,
    startWork: () => {},
    async stop({ id }, cause) {
      if (cause === 'SIGHUP' || cause === 'timeout') return null;
      try {
        const job = await pauseIfPossible(client, await client.show(id));
        return needsWork(job) ? null : job;
      } catch (thrown) {
        if (!(thrown instanceof PolarisError)) throw thrown;
        host.warn(`the job cannot be paused: ${thrown.code}`);
        return null;
      }
    },
    withPrevious: (_, use) => use(client),
    finish: async () => {},
    close: async () => {},
  };
  return {
    scope: { client, namespace: namespace ?? DEFAULT_NAMESPACE },
    runs: runsOfCluster(client),
    async previousJobs({ request: { name }, source }) {
      const [named, recent] = await Promise.all([
        client.list({ name, labels: { [INPUT_LABEL]: source ?? '' }, limit: COMPARED_JOBS_MAX }),
        client.list({ name, limit: COMPARED_JOBS_MAX }),
      ]);
      // A stored job may lack the label.
      const others = recent.filter(({ labels, input }) => INPUT_LABEL in labels || isInputName(input?.dataset ?? ''));
      const jobs = new Map([...named, ...others].filter((job) => job.named === undefined).map((job) => [job.id, job]));
      return {
        jobs: Array.from(jobs.values(), (job) => ({
          job,
          run: null,
          isSameSource: job.labels[INPUT_LABEL] === source,
        })),
      };
    },
    backfills: () => client.list({ name: 'sql', limit: Number.POSITIVE_INFINITY }),
    open: async () => engine,
  };
}

function runsOfCluster(client: RunClient): KnownRuns {
  return {
    async has(key, id) {
      const [first, later] = await Promise.all([
        client.show(id ?? key).catch(unless('JOB_NOT_FOUND')),
        client.list({ labels: { [RUN_LABEL]: key }, limit: 1 }),
      ]);
      return later.length > 0 || (first !== null && id === undefined) || wasDeleted(client, [key]);
    },
    isRemoved: () => false,
    mayRunAnew: () => false,
    name: async () => {},
    lastJob: () => null,
    async candidates({ request: { name }, key }) {
      const lists = await Promise.all([
        client.list({ name, limit: COMPARED_JOBS_MAX }),
        client.list({ name, state: ['pending', 'running', 'paused', 'failed'], limit: COMPARED_JOBS_MAX }),
        client.list({ labels: { [ADOPTED_LABEL]: key }, limit: 1 }),
      ]);
      return lists.flat();
    },
    stoppedAtCredentials: (job) => stoppedAtCredentials(client, job),
    async adopt({ id }, key) {
      await client.label(id, { labels: { [ADOPTED_LABEL]: key } });
    },
  };
}
