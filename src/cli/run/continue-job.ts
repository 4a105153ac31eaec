/**
 * Makes the existing job of a command go on: its failed points run again, with the settings that the command has now.
 */
import type { JobJson } from '../../api/jobs.ts';
import { PolarisError } from '../../base/errors.ts';
import type { CliClient } from '../terminal/io.ts';
import { renderSettings } from '../terminal/render.ts';
import { printWarnings } from '../terminal/warnings.ts';
import { adjustmentsOf } from './adjustments.ts';
import type { Call, Start } from './place.ts';
import type { Work } from './work.ts';

export async function continueJob({ io, engine: { client }, work: { request } }: Call, found: JobJson): Promise<Start> {
  const { id, state } = found;
  if (found.deleted === true) {
    const detail = `this command has run before: job ${id} ended as ${state}, and its result has been deleted since`;
    throw new PolarisError('JOB_NOT_FOUND', `${detail}. Add --again to start anew`);
  }
  // Uncertain points are not among them.
  const retried = state === 'cancelled' ? 0 : found.progress.failed + (found.partitions?.failed ?? 0);
  const hasEnded = found.finishedAt !== null;
  if (hasEnded && retried === 0) return { job: found, how: 'stored', retried };
  const { controls, metadata, kept } = adjustmentsOf(request, found);
  if (!isEmpty(kept)) {
    printWarnings(io, {
      warnings: [`the job keeps ${renderSettings(kept)}; only a new one, with --again, can differ`],
    });
  }
  if (request.title !== undefined || request.labels !== undefined) {
    await client.label(id, { ...(request.title && { title: request.title }), labels: request.labels ?? {} });
  }
  // Only an open job can be changed, and a paused one should not go on with its old settings.
  if (hasEnded) await client.retry(id);
  if (!isEmpty(controls) || !isEmpty(metadata)) {
    printWarnings(io, await client.set(id, controls, isEmpty(metadata) ? undefined : metadata));
  }
  if (!hasEnded && retried > 0) await client.retry(id);
  else if (state === 'paused' && !repeatsTrial(request, found) && !(await waitsForOthers(client, found))) {
    await client.resume(id);
  }
  return { job: found, how: 'continued', retried };
}

/** The command that has made a trial must not run the rest when it is repeated. */
function repeatsTrial({ options }: Work['request'], { trial, controls }: JobJson): boolean {
  return trial !== undefined && options?.pauseAfter === controls.pauseAfter;
}

/** A resume would let a job start before the one that it follows. */
export async function waitsForOthers(
  client: CliClient,
  { options, startedAt, awaitsApproval }: JobJson,
): Promise<boolean> {
  if (awaitsApproval === true) return true;
  return options.after !== null && startedAt === null && (await client.show(options.after)).state !== 'done';
}

function isEmpty(fields: object): boolean {
  return Object.keys(fields).length === 0;
}
