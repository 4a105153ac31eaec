/**
 * Makes the existing job of a command go on: its failed points run again, with the settings and the code that the
 * command has now.
 */

import { availableCores } from '../../base/system/available-cores.ts';
import { defaultOptions } from '../../protocol/api/default-options.ts';
import type { Fields } from '../../protocol/api/job-fields.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { refuseRestored } from '../../protocol/api/restored-jobs.ts';
import { renderSettings } from '../../protocol/api/settings-text.ts';
import { nothingRan } from '../../rerun/driver.ts';
import { hasOtherCode } from '../../rerun/previous-job.ts';
import { applySettings, isAccepted } from '../../rerun/settings.ts';
import { DEFAULT_ATTEMPTS_LABEL } from '../../state/model/avoided-workers.ts';
import { isPausedFor } from '../../state/model/reasons.ts';
import type { Invocation, Start } from '../model/backend.ts';
import type { RunClient } from '../model/host.ts';
import type { RunJob } from '../model/previous.ts';
import type { Work } from '../model/work.ts';
import { type Adjustments, adjustmentsOf, pick } from './adjustments.ts';
import { changeFields } from './change-fields.ts';

export async function continueJob(invocation: Invocation, job: RunJob): Promise<Start> {
  const { json: found, failed: retried } = job;
  const {
    host,
    engine: { client },
    work: { request },
  } = invocation;
  const { id, state } = found;
  refuseRestored(found);
  const hasEnded = found.finishedAt !== null;
  const hasNewCode = takesCode(invocation.work, job);
  const code = hasNewCode && request.code ? { code: request.code, ...host.reportingCode(request.code) } : {};
  const isWaiting = (state === 'paused' || hasNewCode) && retried === 0 && (await waitsForOthers(client, found));
  if (isWaiting && hasNewCode) {
    throw nothingRan(
      `job ${id} waits for its start, and cannot take other code before it`,
      'Use --again to replace it',
    );
  }
  // A resume accepts the damaged state, which a repeated command must not do unasked.
  if (isPausedFor(found, 'lossyRestore') && !hasNewCode) {
    throw nothingRan(`job ${id} is paused, because ${found.reason}`, 'Use --again to start over');
  }
  const adjustments = adjustmentsOf(forAllMachines(invocation, found), found);
  const { controls, metadata } = adjustments;
  await changeFields(invocation, found);
  await changeSettings(invocation, found, adjustments);
  if (request.title !== undefined || request.labels !== undefined) {
    await client.label(id, { ...(request.title && { title: request.title }), labels: request.labels ?? {} });
  }
  if (request.options?.maxAttempts !== undefined && DEFAULT_ATTEMPTS_LABEL in found.labels) {
    await client.label(id, { labels: { [DEFAULT_ATTEMPTS_LABEL]: null } });
  }
  // No task should begin with the old settings. But the controls change only in an open job.
  const fields = isEmpty(metadata) ? undefined : metadata;
  if (hasEnded) {
    if (fields !== undefined) host.forwardWarnings(await client.set(id, {}, fields));
    await client.retry(id, code);
    if (!isEmpty(controls)) host.forwardWarnings(await client.set(id, controls));
    return { job: found, how: 'continued', retried };
  }
  if (!isEmpty(controls) || fields !== undefined) host.forwardWarnings(await client.set(id, controls, fields));
  if (retried > 0) await client.retry(id, code);
  else if ((state === 'paused' || hasNewCode) && !repeatsTrial(request, found) && !isWaiting) {
    await client.resume(id, code);
  }
  return { job: found, how: 'continued', retried };
}

/**
 * Whether the job gets the command's code. A job that has done rows with sent code keeps it, so that all rows see the
 * same files. But `--on` needs code that can be sent.
 */
export function takesCode({ request, machines }: Work, { json, changes }: RunJob): boolean {
  const mayChangeForm = machines !== undefined || json.progress.done === 0;
  return changes.some(({ kind }) => kind === 'code') || (mayChangeForm && hasOtherCode(json, request.code));
}

/** The job goes on even if it must keep some of its settings. A notice names them. */
async function changeSettings(
  { host, engine: { client }, work }: Invocation,
  job: JobJson,
  { optionalMetadata, kept }: Adjustments,
): Promise<void> {
  const keptSettings = await applySettings(client, job, work.request.options);
  const isSet = isEmpty(optionalMetadata) || (await isAccepted(client.set(job.id, {}, optionalMetadata)));
  const keptFields = isSet ? {} : pick(job.metadata as Fields, Object.keys(optionalMetadata));
  const settings = { ...kept, ...keptSettings, ...keptFields };
  if (!isEmpty(settings))
    host.warn(`the job keeps ${renderSettings(settings)}; only a new one, with --again, can differ`);
}

/**
 * Lifts the default `-j` of a job that began on one machine (its cores), which would leave the machines of `--on` idle.
 */
function forAllMachines({ host, work: { request, machines } }: Invocation, { controls }: JobJson): Work['request'] {
  if (machines === undefined || controls.parallel === null || request.options?.parallel !== undefined) return request;
  if (controls.parallel === defaultOptions(request, availableCores()).parallel)
    return { ...request, options: { ...request.options, parallel: null } };
  host.warn(`the job keeps -j ${controls.parallel} for all machines together; -j N changes that`);
  return request;
}

/** Whether this is the command that made the trial. Repeating it must not run the remaining rows. */
function repeatsTrial({ options }: Work['request'], { trial, controls }: JobJson): boolean {
  return trial !== undefined && options?.pauseAfter === controls.pauseAfter;
}

/** Whether the job waits for an approval or for another job. A resume would let it start too early. */
export async function waitsForOthers(
  client: RunClient,
  { options, startedAt, awaitsApproval }: JobJson,
): Promise<boolean> {
  if (awaitsApproval === true) return true;
  return options.after !== null && startedAt === null && (await client.show(options.after)).state !== 'done';
}

function isEmpty(fields: object): boolean {
  return Object.keys(fields).length === 0;
}
