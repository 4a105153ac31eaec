/**
 * What the Master reads from the fence: the points that the database holds, and the rows that they changed.
 *
 * Invariant: only a server that accepts writes answers, since a replica may lack what its primary has.
 */
import { earlierProgressText } from '../../../src/api/sink-text.ts';
import { errorText } from '../../../src/base/errors.ts';
import type { JobId } from '../../../src/base/types.ts';
import type { InspectedJob, SinkContents, StartingJob } from '../../../src/jobtype/master.ts';
import { databaseAway } from '../connection/session.ts';
import { forgetKeys } from '../keys/planned-keys.ts';
import { readSettings, type SqlMetadata } from '../settings.ts';
import { fenceNames, fenceState, isMissingFence, locateFence } from './fence-tables.ts';
import { LIMITS, withSession } from './master-session.ts';
import { Fence } from './range-fence.ts';
import { recordEnd } from './stored-plan.ts';
import { transaction } from './task-progress.ts';

const IS_REPLICA = {
  postgres: "SELECT 1 WHERE pg_is_in_recovery() OR current_setting('transaction_read_only') = 'on'",
  mysql: "SELECT 1 FROM dual WHERE concat(@@read_only, '') NOT IN ('0', 'OFF')",
};

/** @throws PolarisError SERVICE_UNAVAILABLE; Error if the fence cannot tell */
export async function inspectFence({ id, metadata, isFinal, log }: InspectedJob<SqlMetadata>): Promise<SinkContents> {
  const settings = readSettings(metadata);
  return withSession(settings, async (session) => {
    const fence = new Fence(await locateFence(session, settings, id), id, false);
    const read = async () => {
      if ((await session.query(IS_REPLICA[session.dialect])).rows.length > 0) {
        throw databaseAway(settings.address, new Error('the server is read-only'));
      }
      const contents = await fence.contents(session);
      if (isFinal) await fence.touch(session);
      return settings.select === null ? contents : { ...contents, unwritten: await fence.unwritten(session) };
    };
    const contents = await transaction(session, LIMITS, read).catch((thrown) => {
      if (isMissingFence(thrown)) return { held: [], changed: 0 };
      throw thrown;
    });
    const why = isFinal ? await session.flush() : null;
    if (why !== null) log(`a crash of the database server may still undo the last commits: ${why}`);
    return contents;
  });
}

/**
 * The fence outlives the job in the cluster, and an idempotency key always gives the same id.
 *
 * @throws Error if the fence has the progress of an earlier job with this id, which would count as that of the new one
 */
export async function checkUnused({ id, metadata, delivery }: StartingJob<SqlMetadata>): Promise<void> {
  if (delivery !== 'exactly-once') return;
  const settings = readSettings(metadata);
  await withSession(settings, async (session) => {
    const place = await locateFence(session, settings, id);
    if ((await fenceState(session, place)).missing.includes('job')) return;
    if ((await new Fence(place, id, false).newestEpoch(session)) === null) return;
    throw new Error(earlierProgressText(fenceNames(place).segment, id));
  });
}

/** Merges the segments of a job that is done into one. @returns why it could not, or null */
export async function compactFence(metadata: SqlMetadata, job: JobId): Promise<string | null> {
  try {
    const settings = readSettings(metadata);
    await withSession(settings, async (session) => {
      const place = await locateFence(session, settings, job);
      const { missing, hasCount } = await fenceState(session, place);
      if (missing.includes('segment')) return;
      await transaction(session, LIMITS, () => new Fence(place, job, hasCount).compact(session));
      if (place.fenceSchema === null && !missing.includes('key')) await forgetKeys(session, job);
      await recordEnd(session, settings, { id: job, metadata });
    });
    return null;
  } catch (thrown) {
    return errorText(thrown);
  }
}
