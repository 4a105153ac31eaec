/**
 * Finds what has changed on this machine for the done rows of a local job: its sources, its scratch folders, and the
 * files that its answers name.
 */
import type { Change } from '../../rerun/facts.ts';
import type { Start } from '../model/backend.ts';
import type { RunJob } from '../model/previous.ts';
import { overwrittenAnswerFiles } from './answer-files.ts';
import { type LocalRun, type NodeOpener, recordSources, sourceChanges } from './check-sources.ts';
import { acceptScratch, lostScratchOf, restagedScratchOf } from './job-scratch.ts';

/** @throws PolarisError FOLDER_UNUSABLE */
export async function localChanges(
  run: LocalRun,
  previous: RunJob & { readonly isOwn: boolean },
  withNode: NodeOpener,
): Promise<Change[]> {
  const { folder, environment } = run;
  const { json: job, isOver } = previous;
  const runId = previous.run ?? run.id;
  const changes = await sourceChanges(run, previous, withNode);
  // A run that is over has delivered its outputs, so a command with other rows does not miss them.
  if (isOver && !previous.isOwn) return changes;
  const place = { folder, runId, environment };
  const lost = lostScratchOf(place, job).flatMap(({ variable, isChange }) => (isChange ? `$${variable}` : []));
  const outputs = [...lost, ...overwrittenAnswerFiles(folder, runId, job.id)];
  const inputs = restagedScratchOf(place, job).map((variable) => `the input in $${variable}`);
  if (outputs.length > 0) changes.push({ kind: 'lost-files', names: outputs });
  if (inputs.length > 0) changes.push({ kind: 'argument-files', names: inputs });
  return changes;
}

/** Records the files with which a job goes on, after the planner has accepted their changes. */
export async function acceptLocalChanges(run: LocalRun, start: Start): Promise<void> {
  const { folder, id, environment, work } = run;
  await recordSources(run, start);
  if (start.how === 'stored' && !work.isAmend) return;
  acceptScratch({ folder, runId: id, environment }, start.job);
  // The rows that are left may write these files.
  folder.remove(id, 'answer-files.json');
}
