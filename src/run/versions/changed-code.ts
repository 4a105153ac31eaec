/**
 * A command whose code is not that of its last job. It starts anew where that is what a script would do, and loses nothing.
 * Otherwise the user chooses: neither are done points repeated in silence, nor does one result get rows of two versions.
 */

import { PolarisError } from '../../base/errors.ts';
import { shortVersion } from '../../protocol/api/code.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { pointsOf } from '../../protocol/api/message-text.ts';
import { countOf } from '../../protocol/api/point-names.ts';
import type { RunFolder } from '../folder/run-folder.ts';
import type { CodePaths, Submission } from '../model/submission.ts';
import { codeOptionText } from '../model/submission.ts';

export function hasOtherCode({ code }: JobJson, request: Submission): boolean {
  return code !== undefined && code.version !== request.code?.version;
}

/** Whether other code replaces this job without `--again`. @param isLocal no other command can be working on it */
export function isReplaceable({ state, options, progress }: JobJson, isLocal: boolean): boolean {
  // An edited comment must not send a mailing again.
  if (options.delivery !== 'at-least-once') return false;
  if (state === 'done' || state === 'cancelled') return true;
  return progress.done === 0 && (isLocal || state === 'paused' || state === 'failed');
}

/** As far as a run of the folder tells without its node. */
export function replacesLastJob(folder: RunFolder, run: string, request: Submission): boolean {
  const [last] = folder.read(run, 'jobs.json')?.jobs ?? [];
  return last !== undefined && hasOtherCode(last, request) && isReplaceable(last, true);
}

export function changedCodeError(job: JobJson, request: Submission, codePaths: CodePaths | null): PolarisError {
  const { id, progress, options } = job;
  const [before, now] = [job.code?.version ?? '', request.code?.version ?? ''].map(shortVersion);
  const subject = options.delivery === 'at-least-once' ? 'job' : `the ${options.delivery} job`;
  const status = `${subject} ${id} has ${countOf(progress.done)} of ${pointsOf(progress.total)} done`;
  const command = changeCommand(job);
  const ways =
    command === null
      ? 'Add --again to run all points once more'
      : `Add --again to run all points anew. To go on with the new code instead, repeat this command after: ${command} ${codeOptionText(job, codePaths)}`;
  return new PolarisError(
    'WRONG_STATE',
    `the code has changed from ${before} to ${now}, and ${status}; nothing ran. ${ways}`,
  );
}

/** Null if the job has no point left that other code could run. */
function changeCommand({ id, state, progress, partitions, finishedAt }: JobJson): string | null {
  if (state === 'cancelled') return null;
  if (progress.failed + (partitions?.failed ?? 0) > 0) return `polaris job retry ${id}`;
  if (finishedAt === null) return `polaris job resume ${id}`;
  return progress.uncertain > 0 ? `polaris job retry ${id} --uncertain` : null;
}
