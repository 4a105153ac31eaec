/**
 * Reads a previous job, and turns it into the facts that the planner needs.
 */

import { unless } from '../base/failures/expected-errors.ts';
import { type CodeIdentity, hasFingerprint } from '../jobtype/code/fingerprint.ts';
import { failuresToRetry } from '../protocol/api/job-actions.ts';
import type { JobJson } from '../protocol/api/jobs.ts';
import { hasEffects } from '../protocol/api/reuse.ts';
import type { Change, PreviousJob } from './facts.ts';
import { isOver } from './unread-result.ts';

/** A previous job with its full JSON, which the front end needs to execute and explain a decision. */
export interface KnownJob extends PreviousJob {
  readonly json: JobJson;
}

/** @param isLocal the job is in a folder, where no other process works on it */
export function knownJob(json: JobJson, changes: readonly Change[], isLocal = false): KnownJob {
  const { id, createdAt, progress, options, continuedBy } = json;
  return {
    json,
    id,
    createdAt,
    state: stateOf(json, isLocal),
    done: progress.done,
    // A job that its Master has ended has nothing to retry.
    failed: json.endedEarly === undefined ? failuresToRetry(json) : 0,
    uncertain: progress.uncertain,
    isOver: isOver(json),
    absentRows: json.named?.absentRows ?? 0,
    isAtLeastOnce: options.delivery === 'at-least-once',
    hasEffects: hasEffects(json),
    isHandedOver: continuedBy !== undefined,
    changes,
  };
}

function stateOf({ state, deleted }: JobJson, isLocal: boolean): PreviousJob['state'] {
  if (deleted === true) return 'deleted';
  if (state === 'pending' || state === 'running') return isLocal ? 'paused' : 'running';
  return state;
}

export function hasOtherCode(job: JobJson, code: CodeIdentity | undefined): boolean {
  if (job.code === undefined || [code?.version, code?.formerVersion].includes(job.code.version)) return false;
  return !hasFingerprint(job, code?.fingerprint);
}

export function needsWork({ state }: JobJson): boolean {
  return state === 'pending' || state === 'running';
}

export function newestFirst(left: JobJson, right: JobJson): number {
  return Date.parse(right.createdAt) - Date.parse(left.createdAt);
}

export interface JobReader {
  show(id: string): Promise<JobJson>;
}

/** Returns the job after a change, or as it is if its state no longer allows that change. */
export async function jobAfter(client: JobReader, id: string, change: Promise<JobJson>): Promise<JobJson> {
  return (await change.catch(unless('WRONG_STATE'))) ?? client.show(id);
}
