/**
 * Finds the jobs of a folder that have failures, for commands that are given no job id.
 */
import { join } from 'node:path';
import { hasFailures } from '../../protocol/api/job-findings.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import type { RunHost } from '../model/host.ts';
import { modifiedAt } from './clean-up.ts';
import { RunFolder } from './run-folder.ts';
import { RunJobs } from './run-jobs.ts';

/** Only the newest job of each run counts. The run that was used last comes first. @throws PolarisError FOLDER_UNUSABLE */
export async function jobsWithFailures(host: RunHost, folder = new RunFolder()): Promise<readonly JobJson[]> {
  const newest = new Map<string, JobJson>();
  for (const { run, job } of await new RunJobs(host, folder).all()) if (!newest.has(run)) newest.set(run, job);
  // A run that is in use has no such file.
  const usedAt = (run: string): number => modifiedAt(join(folder.dirOf(run), 'jobs.json')) ?? Number.MAX_SAFE_INTEGER;
  return [...newest]
    .filter(([, job]) => job.state !== 'cancelled' && hasFailures(job))
    .sort(([one], [other]) => usedAt(other) - usedAt(one))
    .map(([, job]) => job);
}
