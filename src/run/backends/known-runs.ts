/**
 * KnownRuns: the earlier runs of a folder or a cluster, as far as a command needs them to find its job.
 */

import { PolarisError } from '../../base/errors.ts';
import { unless } from '../../base/expected-errors.ts';
import { wasDeleted } from '../../client/rerun/deleted-job.ts';
import { ADOPTED_LABEL } from '../../protocol/api/deletion-marks.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { tableOf } from '../backfill/backfills.ts';
import type { RunFolder } from '../folder/run-folder.ts';
import { jobsOfRun, Visit } from '../folder/visit-run.ts';
import type { KnownRuns } from '../model/backend.ts';
import type { RunClient, RunHost } from '../model/host.ts';
import { keyOf, keyOfJob, RUN_LABEL } from '../model/identity.ts';
import type { Work } from '../model/work.ts';
import { stoppedAtCredentials } from '../previous/refused-token.ts';

/** Of the newest jobs of the type, and of its newest unfinished ones. The state has an index for both, and a page takes milliseconds. */
export const COMPARED_JOBS_MAX = 200;

export function runsOfCluster(client: RunClient): KnownRuns {
  return {
    async has(key, id) {
      const [first, later] = await Promise.all([
        client.show(id ?? key).catch(unless('JOB_NOT_FOUND')),
        client.list({ labels: { [RUN_LABEL]: key }, limit: 1 }),
      ]);
      return later.length > 0 || (first !== null && id === undefined) || wasDeleted(client, [key]);
    },
    isRemoved: () => false,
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

export function runsOfFolder(host: RunHost, folder: RunFolder): KnownRuns {
  /** A damaged run must not keep another one from starting. */
  const jobsOf = (run: string): Promise<readonly JobJson[]> =>
    jobsOfRun(host, folder, run).catch((thrown: unknown) => {
      if (!(thrown instanceof PolarisError)) throw thrown;
      host.warn(`the run ${run} may be over the same rows, and cannot be read (${thrown.code})`);
      return [];
    });
  return {
    async has(key, id) {
      if (id === undefined) return folder.ids().includes(key);
      return folder.ids().includes(id) && (await jobsOf(id)).some((job) => keyOfJob(job) === key);
    },
    isRemoved: (key) => folder.tombstoneOf(key) !== null,
    lastJob: (key) => folder.read(key, 'jobs.json')?.jobs[0] ?? null,
    async candidates(work) {
      const note = noteOf(work);
      const jobs: JobJson[] = [];
      for (const run of folder.list()) {
        // Runs of earlier releases have a note only for a backfill. A live one is not asked without need, since it may be suspended.
        if (run.note !== note && (run.note !== null || run.isLive)) continue;
        const stored = folder.read(run.id, 'run.json');
        if (stored === null || stored.isTemporary === true) continue;
        const [newest] = await jobsOf(run.id);
        if (newest !== undefined) jobs.push(newest);
      }
      return jobs;
    },
    stoppedAtCredentials: (job, run) =>
      new Visit(host, folder, run ?? job.id).during((client) => stoppedAtCredentials(client, job)),
    adopt: async () => {},
  };
}

/** Equal for runs that may differ only in their fields: the table of a backfill, or else the job type with its input or range. */
export function noteOf({ request, content, runName }: Work): string {
  if (runName !== undefined) return tableOf(request) ?? 'named';
  return tableOf(request) ?? `rows ${keyOf({ ...request, metadata: {} }, content)}`;
}
