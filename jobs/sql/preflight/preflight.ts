/**
 * The preflight of a backfill: what is checked before the first write, at the submit and when a job starts later.
 *
 * It refuses only what would give a wrong result or do harm. The catalog and the text of the statements come first;
 * only if all written tables have transactions are the statements tried.
 *
 * Invariants: it commits nothing; it ends within PREFLIGHT_MS; no bad or locked row makes it refuse a job.
 */
import { errorText, PolarisError } from '../../../src/base/errors.ts';
import type { StartingJob } from '../../../src/jobtype/master.ts';
import { checkFixedCost, openRows, type Rows } from '../compute/preflight.ts';
import { connect } from '../connection/connect.ts';
import { codeOf, databaseAway, reading, type Session } from '../connection/session.ts';
import { within } from '../connection/watchdog.ts';
import { Guards } from '../guards/guards.ts';
import { findTable, MissingName } from '../keys/table.ts';
import { readSettings, type Settings, type SqlMetadata } from '../settings.ts';
import { cutMistake } from '../syntax/range.ts';
import { checkDurability, checkFence } from './fence.ts';
import { checkNullKeys, checkPaddedKeys, checkRepeatedKeys } from './keys.ts';
import { continuesText, otherMeaning } from './meaning.ts';
import { warnOfUpserts } from './own-rows.ts';
import { tableToPlan } from './range-key.ts';
import { checkProcedures } from './routines.ts';
import { checkEmptyRange, checkRowSecurity, checkSyntax, checkTexts, checkTransactions } from './statements.ts';
import { type Subject, subjectOf } from './subject.ts';
import { tryStatements } from './test-batches.ts';

interface CheckedJob extends StartingJob<SqlMetadata> {
  /**
   * True if these statements have already changed rows. Refusing them for their meaning would only leave the job half
   * done.
   */
  readonly hasBegun?: boolean;
  /** An earlier round has passed the test batches, and has changed the rows that they would use. */
  readonly isTried?: boolean;
}

/** Preflight timeout. It is shorter than that of a Master call, so that the error names the real cause. */
const PREFLIGHT_MS = 19_000;

/** @throws Error with the cause and the fix; PolarisError SERVICE_UNAVAILABLE if the database cannot answer now */
export async function preflight(job: CheckedJob): Promise<void> {
  checkNoColumns(job.metadata);
  const settings = readSettings(job.metadata);
  if (settings.statements.length === 0 && job.delivery === 'exactly-once') {
    const [does, fix] = settings.select === null ? ['checks', 'add'] : ['reads', 'its result has each row once with'];
    throw new Error(
      `a job without "statement" only ${does}, and keeps no progress in the database; ${fix} --delivery at-least-once`,
    );
  }
  if (job.range !== null && (job.metadata.planned?.points ?? 'plain') !== 'plain') {
    throw new Error('with "planned" of another job, --start and --end would not be values of the key; remove it');
  }
  const deadline = performance.now() + PREFLIGHT_MS;
  const warnings = new Set<string>();
  const warn = (text: string) => {
    if (!warnings.has(text)) job.warn(text);
    warnings.add(text);
  };
  const attempt = () => inspectUntil(deadline, settings, { ...job, warn });
  // Retry once on a lost connection, since the address works again right after a failover.
  const lost = (await attempt()) === null ? null : await attempt();
  if (lost !== null) throw lost;
}

/**
 * Refuses the `{row.…}` placeholders of other job types. In quotes they are valid SQL, and would be written to every
 * row verbatim.
 */
function checkNoColumns({ select = '', statement = '', check = '' }: SqlMetadata): void {
  for (const source of [select, statement, check].flat()) {
    const [placeholder] = /\{row\.[^{}]{1,256}\}/.exec(source) ?? [];
    if (placeholder === undefined) continue;
    throw new Error(
      `${placeholder} is not replaced in SQL, which has only :start and :end; load the values into a table and join it. ` +
        `For the text itself, write concat('{', 'row.…}')`,
    );
  }
}

/** @returns the error if the connection was lost */
async function inspectUntil(deadline: number, settings: Settings, job: CheckedJob): Promise<Error | null> {
  const connecting = connect(settings.address);
  const inspecting = connecting.then((session) => inspect(session, settings, job));
  const why = new Error(`the checks before the job did not end within ${PREFLIGHT_MS / 1_000} s`);
  try {
    return await within(Math.max(0, deadline - performance.now()), inspecting, () =>
      databaseAway(settings.address, why),
    );
  } finally {
    // Closing the session also rolls back a test batch that is still running.
    connecting.then((session) => session.close()).catch(() => {});
  }
}

/** What can be checked without the database, for `job set`. @throws Error with the cause */
export function checkChange(metadata: SqlMetadata): void {
  const { guards, select, statements, rowsMax } = readSettings(metadata);
  if (guards.problem !== null) throw new Error(guards.problem);
  if (metadata.allow?.includes('range')) return;
  for (const { terms } of select === null ? statements : [select, ...statements]) {
    const cut = cutMistake(terms, rowsMax);
    if (cut !== null) throw new Error(`with batchRows ${rowsMax}, ${cut}`);
  }
}

async function inspect(session: Session, settings: Settings, job: CheckedJob): Promise<Error | null> {
  try {
    const table = await reading(session, () =>
      job.range === null ? tableToPlan(session, settings, job.metadata) : findTable(session, settings),
    );
    const rows = await openRows(session, table, settings, job);
    // With an empty `:rows`, the statements can be explained and tried.
    const statements = rows?.relation?.statements([]) ?? settings.statements;
    await checkAll(subjectOf(session, { ...settings, statements }, table, job), rows, job);
    return null;
  } catch (thrown) {
    // With a range of its own, a job needs nothing of its table before it starts.
    if (job.startsLater === true && job.range !== null && isMissingName(thrown)) {
      job.warn(`${errorText(thrown)}; the job pauses if that is still so when it starts`);
      return null;
    }
    const failure = thrown instanceof PolarisError ? null : session.failureOf(thrown);
    if (failure === 'away') return databaseAway(settings.address, thrown);
    if (!/^(locked|slow|conflict)$/.test(failure ?? '')) throw thrown;
    throw new PolarisError('SERVICE_UNAVAILABLE', `a table of the job is locked or busy: ${errorText(thrown)}`, {
      cause: thrown,
    });
  }
}

function isMissingName(thrown: unknown): boolean {
  const code = thrown instanceof Error ? codeOf(thrown.cause) : undefined;
  return (
    thrown instanceof MissingName || /^(42P01|42703|42883|ER_NO_SUCH_TABLE|ER_BAD_FIELD_ERROR)$/.test(String(code))
  );
}

async function checkAll(subject: Subject, rows: Rows | null, { hasBegun, isTried }: CheckedJob): Promise<void> {
  const { session, settings, table } = subject;
  if (table.unindexed !== null) throw new Error(table.unindexed);
  const canRollBack = await reading(session, async () => {
    await checkRowSecurity(subject);
    await checkProcedures(subject);
    return checkTransactions(subject);
  });
  await checkSyntax(subject);
  await reading(session, () => checkTexts(subject));
  const why = subject.isOpen('range') ? await reading(session, () => otherMeaning(subject)) : null;
  if (why !== null && hasBegun === true) subject.warn(continuesText(why));
  else if (why !== null) subject.refuse('range', why);
  await checkEmptyRange(subject);
  const guards = new Guards(settings.guards);
  await guards.checkRights(session).finally(() => guards.close());
  await checkNullKeys(subject);
  await checkRepeatedKeys(subject);
  await checkPaddedKeys(subject);
  if (settings.statements.length === 0) return rows === null ? undefined : checkFixedCost(subject, rows, false);
  if (subject.isExactlyOnce) await checkFence(subject);
  if (canRollBack && isTried !== true) await tryStatements(subject);
  if (rows !== null && isTried !== true) await checkFixedCost(subject, rows, canRollBack);
  if (isTried === true) await warnOfUpserts(subject);
  await checkDurability(subject);
}
