/**
 * Finds the jobs of a command, and gives a new one an id by which the next command finds it.
 */
import { randomUUID } from 'node:crypto';
import { PolarisError } from '../../base/errors.ts';
import { unless } from '../../base/failures/expected-errors.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import type { RunClient } from '../model/host.ts';
import { RUN_LABEL } from '../model/identity.ts';
import type { Work } from '../model/work.ts';

/** Maximum jobs listed per command. A nightly command has many, and older ones are open only after a crash. */
const JOBS_SEEN = 20;
/** A backfill has a job for each of its databases. */
const BACKFILLS_SEEN = 1_000;
/**
 * The ids of the jobs of one command end alike, so a job to which the label was copied does not pass for one of them.
 */
const SHARED_DIGITS = 12;

/** Returns the jobs of the command, newest first. */
export async function jobsOf(client: RunClient, { key, request }: Work): Promise<readonly JobJson[]> {
  const [labelled, first] = await Promise.all([
    client.list({ labels: { [RUN_LABEL]: key }, limit: request.name === 'sql' ? BACKFILLS_SEEN : JOBS_SEEN }),
    client.show(request.id ?? key).catch(unless('JOB_NOT_FOUND')),
  ]);
  if (request.id !== undefined && first !== null && first.deleted !== true && first.labels[RUN_LABEL] !== key) {
    throw new PolarisError('SPEC_CONFLICT', `job ${first.id} belongs to another command`);
  }
  const later = labelled.filter(({ id }) => id !== key && id.endsWith(key.slice(-SHARED_DIGITS)));
  return first === null ? later : [...later, first];
}

export function laterId(key: string, id: string = randomUUID()): string {
  return id.slice(0, -SHARED_DIGITS) + key.slice(-SHARED_DIGITS);
}
