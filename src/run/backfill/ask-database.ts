/**
 * Asks the database of a job of `sql` what it knows of a command, through the Master of the node that would run it.
 */

import { PolarisError } from '../../base/errors.ts';
import { hasCode } from '../../base/failures/expected-errors.ts';
import { derivedId } from '../../base/ids/derived-id.ts';
import type { Json } from '../../base/types.ts';
import {
  type Acceptance,
  answerIn,
  type CommandMark,
  type FenceAnswer,
  type FenceQuestion,
  fieldsHash,
  runMarkOf,
} from '../../protocol/api/backfill-run.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import type { Invocation } from '../model/backend.ts';
import { keyOf } from '../model/identity.ts';
import { formerKeyOf } from '../upgrade/former-keys.ts';

/** The fields that lead to the table and its fence. */
const PLACE_FIELDS = ['url', 'session', 'table', 'fenceSchema'];
/**
 * Maximum jobs per request: an id and a mark take 200 of the metadata's 65,536 bytes. The database names its job for
 * the command even if that job is left out.
 */
const JOBS_ASKED_MAX = 100;
/**
 * The errors of a user's job type that has replaced `sql`, and so cannot be asked. If they have another cause, such as
 * a wrong field, the later submit reports it.
 */
const CANNOT_ASK = ['BAD_METADATA', 'BAD_OPTION', 'BAD_RANGE', 'BAD_REQUEST', 'UNKNOWN_JOB_TYPE'] as const;

/**
 * Returns the database's answer, or null if the cluster cannot ask it.
 * @param known the jobs of the command, newest first
 * @throws PolarisError BAD_PLAN if the database cannot be reached
 */
export async function askDatabase(
  invocation: Invocation,
  known: readonly JobJson[],
  accepts?: Acceptance,
): Promise<FenceAnswer | null> {
  const { backend, engine, work } = invocation;
  const fields = work.request.metadata ?? {};
  const jobs = known.slice(0, JOBS_ASKED_MAX).map((job) => {
    const run = runMarkOf(job);
    return { id: job.id, run: run && { origin: run.origin, database: run.database } };
  });
  const otherKeys = [
    work.key,
    formerKeyOf(work.request, work.content, backend.scope?.namespace),
    ...(work.formerKeys ?? []),
  ];
  const ask: FenceQuestion = {
    ...commandMarkOf(invocation),
    otherKeys: work.runName === undefined ? otherKeys : [],
    fields: fieldsHash(fields),
    statements: [fields['statement']].flat().filter((statement) => typeof statement === 'string'),
    takesTwin: work.isAmend || work.after !== undefined,
    jobs,
    ...(accepts && { accepts }),
  };
  const given = Object.fromEntries(Object.entries(fields).filter(([field]) => PLACE_FIELDS.includes(field)));
  const metadata = { ...given, planned: { points: 'plain', ask: ask as Json } };
  try {
    // The preflight of a dry run is never postponed, not even for an approval.
    await engine.client.submit({ name: 'sql', metadata, options: { dryRun: true } });
    return null;
  } catch (thrown) {
    if (!(thrown instanceof PolarisError)) throw thrown;
    const answer = answerIn(thrown.detail);
    if (answer !== null || hasCode(thrown, ...CANNOT_ASK)) return answer;
    throw thrown;
  }
}

export function commandMarkOf({ backend, work: { request, content, key, runName } }: Invocation): CommandMark {
  const { start = null, end = null, points = null, id = null, metadata = {}, options = {}, code } = request;
  return {
    key: runName === undefined ? keyOf(request, content, backend.scope?.namespace) : key,
    // The same backfill under another run name does not count as a duplicate (`twin`).
    range: derivedId(
      'range of a backfill',
      JSON.stringify([start, end, points, content, runName === undefined ? id : key]),
    ),
    code: code?.version ?? null,
    isFenced: metadata['statement'] !== undefined && (options.delivery ?? 'exactly-once') === 'exactly-once',
  };
}
