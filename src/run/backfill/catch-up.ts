/**
 * `--catch-up`: after a backfill, further jobs work the rows that were inserted beyond its plan, until none is left.
 *
 * Each round is an ordinary backfill that begins at the edge of the one before, and whose id follows from that one's
 * id. So a repeated command walks the same chain from any folder, and the fence refuses a second job over the same
 * rows.
 */

import { PolarisError } from '../../base/errors.ts';
import { derivedId } from '../../base/ids/derived-id.ts';
import { plannedOf } from '../../protocol/api/backfill-run.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { countOf } from '../../protocol/api/point-names.ts';
import type { Backend } from '../model/backend.ts';
import { sameCommand } from '../model/change-text.ts';
import type { RunHost } from '../model/host.ts';
import { keyOf } from '../model/identity.ts';
import type { Work } from '../model/work.ts';
import { tableOf } from './backfills.ts';

/** Maximum rounds that one command runs. An application that never stops inserting would keep it going for ever. */
const WORKED_ROUNDS_MAX = 10;
/**
 * Maximum rounds of a backfill. A repeated command opens each earlier round, at about half a second each in a folder.
 */
const ROUNDS_MAX = 1_000;
const STILL_INSERTING = 'Incomplete: the application still inserts rows beyond the plan';
const BETWEEN_KEYS = '--catch-up does not reach rows that were inserted between the planned keys';

/** A job that has ended with its proof. */
export interface Round {
  readonly job: JobJson;
  readonly isStored: boolean;
}

/**
 * Returns whether the backfill has caught up.
 * @param run returns null if its job was stopped or is not proven.
 * @throws PolarisError USAGE, WRONG_STATE
 */
export async function catchUp(
  host: RunHost,
  backend: Backend,
  first: Work,
  run: (work: Work) => Promise<Round | null>,
): Promise<boolean> {
  const { start, end, points, options = {} } = first.request;
  if (tableOf(first.request) === null || (start ?? end ?? points) != null || options.delivery === 'at-least-once') {
    throw new PolarisError('USAGE', '--catch-up needs an exactly-once backfill without --start, --end and --points');
  }
  let work: Work = { ...first, catchUp: { isAgain: first.isAgain } };
  let worked = 0;
  const jobs: JobJson[] = [];
  for (let round = 0; round < ROUNDS_MAX && worked < WORKED_ROUNDS_MAX; round++) {
    const ended = await run(work);
    if (ended === null) return false;
    const { job, isStored } = ended;
    if (job.progress.total > 0) jobs.push(job);
    if (job.sink?.details?.beyond?.rows === 0 || (job.progress.total === 0 && !isStored)) return verdict(host, jobs);
    // The plan of an empty table has no edge, and its job has changed no row that a new one could repeat.
    work = job.progress.total === 0 ? { ...work, isAgain: true, isAmend: false } : roundAfter(job, work, backend);
    if (!isStored) worked++;
  }
  if (worked < WORKED_ROUNDS_MAX)
    host.notify(`${STILL_INSERTING}; the backfill has had ${ROUNDS_MAX} rounds, and gets no more`);
  else host.notify(`${STILL_INSERTING}; ${sameCommand({ work: first })} goes on with them`);
  return false;
}

/**
 * Returns false if rows were inserted between the planned keys, as with random keys or late commits. No round covers
 * such rows.
 */
function verdict(host: RunHost, jobs: readonly JobJson[]): boolean {
  const gained = jobs.reduce((sum, { sink }) => sum + (sink?.details?.gained ?? 0), 0);
  if (gained > 0)
    host.notify(`Incomplete: ${BETWEEN_KEYS}, and at least ${countOf(gained)} may lack the change; check the table`);
  return gained === 0;
}

function roundAfter(job: JobJson, { adopted: _, formerKeys: __, ...work }: Work, { scope }: Backend): Work {
  const { rows, key, warning } = plannedOf(job);
  const refuse = (why: string) => new PolarisError('WRONG_STATE', `--catch-up cannot follow job ${job.id}: ${why}`);
  if (rows === undefined || key === undefined) throw refuse('an earlier release planned it');
  if (job.sink?.details?.beyond === undefined) throw refuse('the rows beyond its plan could not be counted');
  if (warning !== undefined) throw refuse(`a row that has moved would be changed twice; ${plainText(warning)}`);
  const { at: _at, after: _after, pauseAfter: _pauseAfter, ...options } = work.request.options ?? {};
  const request = { ...work.request, options, id: derivedId('catch-up', job.id) };
  return {
    ...work,
    request,
    key: keyOf(request, null, scope?.namespace),
    after: { edge: rows.edge, key },
    isAgain: false,
    isAmend: false,
    isOutdated: false,
    runName: undefined,
    partOfRun: work.runName ?? work.partOfRun,
  };
}
