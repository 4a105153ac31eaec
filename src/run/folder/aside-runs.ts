/**
 * Finds the runs that are set aside: they are unfinished, and their command has been started with other rows since.
 */

import { orNull } from '../../base/failures/or-null.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { isContinuable } from '../../protocol/api/reuse.ts';
import { areSpotChecks } from '../../rerun/set-aside.ts';
import type { RunFolder } from './run-folder.ts';

/** Returns the ids for each command, the newest first. Runs that are open or cannot be read are left out. */
export function asideRuns(folder: RunFolder): readonly (readonly string[])[] {
  const runs = folder.ids().map((id) => ({ createdAt: 0, ...orNull(() => folder.read(id, 'run.json')), id }));
  const byCommand = new Map<string, string[]>();
  for (const { id, command } of runs.sort((one, other) => other.createdAt - one.createdAt)) {
    if (command !== undefined) byCommand.set(command, [...(byCommand.get(command) ?? []), id]);
  }
  return Array.from(byCommand.values(), (ids) =>
    ids.filter((id, at) => at > 0 && hasRowsLeft(folder, id, ids.slice(0, at))),
  );
}

/** A spot check that has taken a job over lacks most of its rows, so the job is still needed. */
function hasRowsLeft(folder: RunFolder, id: string, laterRuns: readonly string[]): boolean {
  const jobsOf = (run: string): readonly JobJson[] => orNull(() => folder.storedJobs(run)) ?? [];
  const [job] = jobsOf(id);
  if (job?.continuedBy === undefined) return job !== undefined && isContinuable(job);
  const lacksRows = (other: JobJson): boolean => (other.reused?.points ?? 0) < job.progress.done;
  return laterRuns.every((run) => areSpotChecks(jobsOf(run), job) && jobsOf(run).some(lacksRows));
}
