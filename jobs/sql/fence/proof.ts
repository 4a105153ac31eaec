/**
 * What the Master reads from the fence: the points that the database holds, and the rows that they changed.
 *
 * Invariant: only a server that accepts writes answers, since a replica may lack what its primary has.
 */

import { errorText } from '../../../src/base/errors.ts';
import { abridged, headOf } from '../../../src/base/text/cut-text.ts';
import type { JobId } from '../../../src/base/types.ts';
import type { InspectedJob, SinkContents, StartingJob } from '../../../src/jobtype/master.ts';
import { earlierProgressText } from '../../../src/protocol/api/sink-text.ts';
import { IntervalSet } from '../../../src/state/model/interval-set.ts';
import { DETAILED_STATEMENTS_MAX, KEYS_LENGTH_MAX, type SinkDetails } from '../../../src/state/model/sink-types.ts';
import { nullOn } from '../connection/failures.ts';
import { databaseAway, reading, type Session } from '../connection/session.ts';
import { FIRST, keysOf } from '../keys/key-queries.ts';
import { keyText } from '../keys/keys.ts';
import { rowsBeyond } from '../keys/plan-edge.ts';
import { scaleOf } from '../keys/points.ts';
import { findTable } from '../keys/table.ts';
import { readSettings, type Settings, type SqlMetadata } from '../settings.ts';
import { forgetKeys } from '../upgrade/planned-keys.ts';
import { meaningOfBegun } from '../upgrade/unchecked-statements.ts';
import { fenceNames, fenceState, isMissingFence, locateFence } from './fence-tables.ts';
import { DETAIL_LIMITS, type Finished, lateRows } from './late-rows.ts';
import { LIMITS, withSession } from './master-session.ts';
import { Fence } from './range-fence.ts';
import { replacedTableProblem } from './replaced-tables.ts';
import { compactCounts, readCounts } from './statement-counts.ts';
import { recordEnd } from './stored-plan.ts';
import { transaction } from './task-progress.ts';

const IS_REPLICA = {
  postgres: "SELECT 1 WHERE pg_is_in_recovery() OR current_setting('transaction_read_only') = 'on'",
  mysql: "SELECT 1 FROM dual WHERE concat(@@read_only, '') NOT IN ('0', 'OFF')",
};

/** @throws PolarisError SERVICE_UNAVAILABLE; Error if the fence cannot tell */
export async function inspectFence(job: InspectedJob<SqlMetadata>): Promise<SinkContents> {
  const { id, metadata, isFinal, log } = job;
  const settings = readSettings(metadata);
  return withSession(settings, async (session) => {
    const fence = new Fence(await locateFence(session, settings, id), id, false);
    const read = async (): Promise<SinkContents> => {
      if ((await session.query(IS_REPLICA[session.dialect])).rows.length > 0) {
        throw databaseAway(settings.address, new Error('the server is read-only'));
      }
      const contents = await fence.contents(session);
      if (isFinal) await fence.touch(session);
      const unwritten = settings.select === null ? undefined : await fence.unwritten(session);
      const statements = settings.statements.length > 1 ? await readCounts(session, fence.place, id) : [];
      // Report per-statement counts only if they add up, since stored progress may have only the total.
      const addsUp = statements.length > 1 && statements.reduce((sum, count) => sum + count) === contents.changed;
      const details = {
        ...(addsUp && statements.length <= DETAILED_STATEMENTS_MAX && { statements }),
        ...(unwritten === null && { isUnwrittenUnknown: true }),
      };
      // The server reports no count for a procedure.
      const changed = settings.statements.some(({ verb }) => verb === 'CALL') ? null : (contents.changed ?? null);
      return { ...contents, changed, ...(unwritten !== undefined && { unwritten }), details };
    };
    const contents = await transaction(session, LIMITS, read).catch((thrown): SinkContents => {
      if (isMissingFence(thrown)) return { held: [], changed: 0 };
      throw thrown;
    });
    const unflushed = isFinal ? await session.flush() : null;
    // The details are optional: the fence confirms the job even if its table is locked or gone.
    const ofTable = await tableDetails(session, settings, job, contents).catch((thrown) => {
      if (isFinal) log(`the rows beyond the plan were not counted: ${errorText(thrown)}`);
    });
    const [open] = IntervalSet.from(contents.held).gaps(job.start, job.end);
    const ended = { counts: countsOf(settings, contents), isWhole: open === undefined };
    const findings = isFinal
      ? [
          ofTable?.warning,
          await replacedTables(session, settings, { id, fence }, ended),
          unflushed?.isPending && `the last commits are not yet on disk: ${unflushed.why}`,
          await otherResult(session, settings, metadata),
        ]
      : [];
    const warning = abridged(findings.filter(Boolean).join('; '), KEYS_LENGTH_MAX - 1);
    const details = { ...contents.details, ...ofTable, ...(warning !== '' && { warning }) };
    const { details: _, ...counts } = contents;
    return Object.keys(details).length === 0 ? counts : { ...counts, details };
  });
}

async function replacedTables(
  session: Session,
  settings: Settings,
  job: { readonly id: JobId; readonly fence: Fence },
  ended: Pick<Finished, 'counts' | 'isWhole'>,
): Promise<string | null> {
  const problem = await nullOn(['wrong', 'locked', 'slow'], replacedTableProblem(session, job, settings, ended));
  return problem && `${problem}; --again runs all rows, and --amend accepts that`;
}

/** Judges the statements again, since a job may have begun before the preflight refused them. */
async function otherResult(session: Session, settings: Settings, metadata: SqlMetadata): Promise<string | null> {
  const judge = async () => meaningOfBegun(session, await findTable(session, settings), metadata);
  // The table may be gone.
  const why = await reading(session, judge, DETAIL_LIMITS).catch(() => null);
  return why && `the result can be wrong: ${why.split('; ')[0]}`;
}

/** Returns the rows that each statement has changed, as far as they are known. */
function countsOf(
  { statements }: Settings,
  { changed, details }: SinkContents,
): readonly (number | null | undefined)[] {
  return statements.length === 1 ? [changed] : (details?.statements ?? []);
}

/** Returns the key that a running job has reached, or the rows that a finished one has left out. */
async function tableDetails(
  session: Session,
  settings: Settings,
  job: InspectedJob<SqlMetadata>,
  contents: SinkContents,
): Promise<SinkDetails> {
  const { planned } = job.metadata;
  const points = job.end - job.start;
  const read = <T>(body: () => Promise<T>) => reading(session, body, DETAIL_LIMITS);
  const table = await read(() => findTable(session, settings));
  if (job.isFinal && job.start === 0 && job.end === 0)
    return { beyond: await read(() => rowsBeyond(session, table)), gained: 0 };
  if (planned?.rows === undefined || (planned.rows.points ?? points) !== points) return {};
  const [open] = IntervalSet.from(contents.held).gaps(job.start, job.end);
  const kinds = table.columns.map(({ kind }) => kind);
  const scale = scaleOf(kinds, planned, job);
  if (job.isFinal) {
    const counts = countsOf(settings, contents);
    const first = scale?.boundsOf(job).start;
    return lateRows(session, { settings, table, planned, rows: planned.rows, first, counts, isWhole: !open });
  }
  const bounds = open && scale?.boundsOf({ start: open.start, end: job.end });
  const [[key] = []] = bounds === undefined ? [] : await read(() => keysOf(session, table, bounds, [FIRST]));
  return key === undefined ? {} : { nextKey: headOf(`${table.label} = ${keyText(key)}`, KEYS_LENGTH_MAX) };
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
      if (settings.statements.length < 2) return;
      await transaction(session, LIMITS, async () => {
        await new Fence(place, job, hasCount).touch(session);
        await compactCounts(session, place, job);
      });
    });
    return null;
  } catch (thrown) {
    return errorText(thrown);
  }
}
