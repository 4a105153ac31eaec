/**
 * Decides about a command whose last job a cluster has evicted, or a user has deleted. Only its end state is known. If
 * the run is over and has no effects, the command runs anew. Otherwise it would repeat rows, or print an older result.
 */

import { PolarisError } from '../../base/errors.ts';
import { seriesOfAnyInput, seriesOfRun } from '../../protocol/api/deletion-marks.ts';
import { hasEffects } from '../../protocol/api/reuse.ts';
import { deletionMarks, wasLatestDeleted } from '../../rerun/deleted-job.ts';
import type { Facts } from '../../rerun/facts.ts';
import { keepsAnswers } from '../../rerun/planner.ts';
import { newestFirst } from '../../rerun/previous-job.ts';
import type { BackfillStatus } from '../backfill/backfill-start.ts';
import type { Invocation } from '../model/backend.ts';
import type { RunJob } from '../model/previous.ts';
import { runJob } from '../previous/changes.ts';

/** Returns the facts with what is left of the command's last job. @throws PolarisError RUN_REMOVED */
export async function withDeletedJob(
  invocation: Invocation,
  { newest, answer }: BackfillStatus,
  facts: Facts<RunJob>,
): Promise<Facts<RunJob>> {
  const { backend, work } = invocation;
  const { client } = invocation.engine;
  const { own, otherRows, isNamed } = facts;
  const { key, request, source, isAgain, isReuse } = work;
  // A backfill has one job for each database, and the deleted one may have been that of another database.
  const isConfirmed = newest !== undefined && newest.deleted !== true && answer?.own?.job === newest.id;
  if (isAgain || isConfirmed) return facts;
  const { name, metadata = {} } = request;
  const latest = otherRows.find(({ isLatest }) => isLatest)?.json ?? newest;
  const lacksRows = async (): Promise<boolean> => {
    if (!isReuse || isNamed || source === null || backend.scope === null) return false;
    if (await wasLatestDeleted(client, seriesOfRun(name, metadata, source), latest)) return true;
    const [other] = otherRows.map(({ json }) => json).sort(newestFirst);
    const needsRows = newest === undefined || otherRows.some(({ isLatest }) => isLatest);
    return needsRows && wasLatestDeleted(client, seriesOfAnyInput(name, metadata, other?.id));
  };
  const [mark] = backend.scope === null ? [] : await deletionMarks(client, [key], newest);
  const gone = mark ?? (own?.state === 'deleted' ? own.json : undefined);
  const job = gone && {
    ...runJob({ job: gone, run: null, isSameSource: true }, []),
    hasEffects: own?.hasEffects === true || (await asksForEffects(invocation)),
  };
  const runsAnew = job?.isOver === true && !job.hasEffects && !keepsAnswers(facts);
  if ((mark !== undefined && !runsAnew) || (await lacksRows())) {
    throw new PolarisError('RUN_REMOVED', 'this command has run before, and its last job was deleted; nothing ran');
  }
  return job === undefined ? facts : { ...facts, own: job };
}

/** Whether a job of the command would have effects. Its type may allow no other delivery than one with effects. */
export async function asksForEffects({ engine, work: { request } }: Invocation): Promise<boolean> {
  if (hasEffects(request)) return true;
  const type =
    request.code?.manifest.description ?? (await engine.client.jobTypes()).find(({ name }) => name === request.name);
  return type?.deliveries?.includes('at-least-once') === false;
}
