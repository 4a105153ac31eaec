/**
 * Answers a request from `polaris run`: which database this is, and which jobs of the command and of the table its
 * fence has.
 *
 * Invariant: it writes nothing.
 */
import {
  type DatabaseMark,
  type FenceAnswer,
  type FenceQuestion,
  isSameDatabase,
  OLDER_JOBS_MAX,
  type RecordedJob,
  type RunMark,
} from '../../../src/protocol/api/backfill-run.ts';
import { readAddress } from '../connection/read-address.ts';
import { codeOf, type Session } from '../connection/session.ts';
import type { SqlMetadata } from '../settings.ts';
import { jobWithFields, unfinishedOlderJobs } from '../upgrade/planless-jobs.ts';
import { type FencePlace, fenceState, locateFence, mustCreate, otherFences, parseFenceSchema } from './fence-tables.ts';
import { hiddenFence } from './hidden-fence.ts';
import { LIMITS, withSession } from './master-session.ts';
import { Fence } from './range-fence.ts';
import { databaseMark, type RunRecord, RunRecords, tableHash } from './run-records.ts';
import { isTableReplaced, type Storage, storageOf } from './storage-marks.ts';
import { transaction } from './task-progress.ts';

interface PlacedRecord extends RunRecord {
  /** The fence that has the record. */
  readonly place: FencePlace;
  readonly storageNow: Storage;
}

interface Asked {
  readonly session: Session;
  readonly place: FencePlace;
  readonly question: FenceQuestion;
}

/** @throws PolarisError SERVICE_UNAVAILABLE; Error if the database refuses the user */
export function answerQuestion(metadata: SqlMetadata, question: FenceQuestion): Promise<FenceAnswer> {
  const address = readAddress(metadata);
  const schema = metadata.fenceSchema;
  const place = { address, fenceSchema: schema === undefined ? null : parseFenceSchema(schema, address.dialect) };
  return withSession(place, async (session) => {
    const table = await tableHash(session, metadata.table);
    const database = await databaseMark(session, address, metadata.table);
    const nothing = { database, held: null, own: null, other: null, planless: null, ownerMax: 0, epochMax: 0 };
    const asked = { session, place, question };
    const read = async (): Promise<FenceAnswer> => {
      const answer = {
        database,
        held: await firstHeld(asked, table, database),
        planless: await planless(asked, table),
        ...(await recorded(asked, table, metadata.table)),
      };
      const isKnown = (answer.held ?? answer.own ?? answer.twin) != null;
      return isKnown ? answer : { ...answer, ...(await unknownProgress(asked, metadata.table)) };
    };
    return transaction(session, LIMITS, read).catch((thrown) => {
      // The preflight of a new job names the rights that this user lacks.
      if ((question.jobs.length === 0 || !question.isFenced) && isDenied(thrown)) return nothing;
      throw thrown;
    });
  });
}

/** @throws Error unless the metadata leads to the database of that job, or to one that has its fence */
export async function checkDatabaseOf(metadata: SqlMetadata, run: RunMark): Promise<void> {
  const { database, held } = await answerQuestion(metadata, {
    ...run,
    otherKeys: [],
    fields: '',
    jobs: [{ id: run.job, run }],
  });
  if (held !== null || isSameDatabase(database, run.database)) return;
  throw new Error(
    `the url now leads to another database than that of job ${run.job}; set the variables that it ran with`,
  );
}

function isDenied(thrown: unknown): boolean {
  return /^42501$|ACCESS_DENIED/.test(String(codeOf(thrown)));
}

async function firstHeld({ session, place, question }: Asked, table: string, database: DatabaseMark) {
  for (const { id, run } of question.jobs) {
    const found = await locateFence(session, place, id);
    const progress = await progressOf(session, found, id);
    if (progress === null) continue;
    const record = await (await RunRecords.open(session, found))?.ofJob(id);
    // The same command has the same id in every folder, so the id alone may be that of a job with another plan.
    const isSame = record
      ? record.origin === run?.origin && record.table === table
      : run === null || isSameDatabase(run.database, database);
    if (isSame) return { job: id, done: progress.done };
  }
  return null;
}

function keysOf({ key, otherKeys }: FenceQuestion): readonly string[] {
  return [...new Set([key, ...otherKeys])];
}

async function planless({ session, place, question }: Asked, table: string): Promise<string | null> {
  for (const id of keysOf(question)) {
    const found = await locateFence(session, place, id);
    if ((await progressOf(session, found, id)) === null) continue;
    if (!(await (await RunRecords.open(session, found))?.ofJob(id))) return id;
  }
  return jobWithFields(session, place, { table, fields: question.fields });
}

async function recorded(
  asked: Asked,
  table: string,
  name: string,
): Promise<Omit<FenceAnswer, 'database' | 'held' | 'planless'>> {
  const { question } = asked;
  const records = await recordsOfTable(asked, table, name);
  const isTwin = ({ range, fields, adoptedBy }: RunRecord): boolean =>
    fields === question.fields && [range, adoptedBy?.range].includes(question.range);
  const isOwn = (record: RunRecord): boolean =>
    keysOf(question).includes(record.key) ||
    record.adoptedBy?.key === question.key ||
    (isTwin(record) && (record.isAmended ?? record.isShared ?? question.takesTwin) === true);
  const [own, twin, newest] = [
    await firstBegun(asked, records.filter(isOwn)),
    await firstBegun(asked, records.filter(isTwin)),
    await firstBegun(asked, records),
  ];
  const isInTheWay = newest !== null && newest.found.job !== own?.found.job && !newest.found.isDone;
  const isAsked = ({ job }: RunRecord): boolean => job === own?.found.job || question.jobs.some(({ id }) => id === job);
  const ofCommand = records.filter(isAsked);
  const isReplaced = own?.found.isUnchanged && !own.found.isDone && newest && newest.found.job !== own.found.job;
  return {
    ...(isReplaced && { replacedBy: newest.found.job }),
    own: own?.found ?? null,
    twin: twin?.found ?? null,
    outdated: ofCommand.filter(({ storage, storageNow }) => isTableReplaced(storage, storageNow)).map(({ job }) => job),
    other: isInTheWay ? newest.found : null,
    ownerMax: Math.max(0, ...records.map(({ owner }) => owner)),
    epochMax: own?.epoch ?? 0,
  };
}

/**
 * Returns the table's run records, newest first in each fence, beginning with the one that the key leads to. Another
 * role or search path leads to another fence.
 */
async function recordsOfTable({ session, place: given, question }: Asked, table: string, name: string) {
  const located = await locateFence(session, given, question.key);
  const others = await otherFences(session, given, `%:run-${table}`);
  const isLocated = ({ fenceSchema }: FencePlace): boolean => fenceSchema === located.fenceSchema;
  const records: PlacedRecord[] = [];
  for (const place of [...others.filter(isLocated), given, ...others.filter((other) => !isLocated(other))]) {
    const found = (await (await RunRecords.open(session, place))?.ofTable(table)) ?? [];
    if (found.length === 0) continue;
    const storageNow = await storageOf(session, place, name);
    records.push(...found.map((record) => ({ ...record, place, storageNow })));
  }
  return records;
}

/**
 * Looks for progress that has no record. Needed only if the command has no job in the database, and so looks like a
 * first run.
 */
async function unknownProgress({ session, place, question }: Asked, name: string): Promise<Partial<FenceAnswer>> {
  if (!question.isFenced) return {};
  const hidden = await hiddenFence(session, name, question.statements ?? []);
  return { ...(hidden && { hidden }), older: await unfinishedOlderJobs(session, place, OLDER_JOBS_MAX) };
}

/**
 * Returns the first recorded job that has begun. A submit that failed after planning leaves a record of a job that
 * never began.
 */
async function firstBegun({ session, place, question }: Asked, records: readonly PlacedRecord[]) {
  for (const record of records) {
    const progress = await progressOf(session, record.place, record.job);
    if (progress === null && record.doneAt === undefined) continue;
    const { done = 0, epoch = 0, hasSegments = false, changed = null } = progress ?? {};
    const total = record.end - record.start;
    const isElsewhere = place.fenceSchema !== null && record.place !== place;
    const obstacle = hasSegments ? (isElsewhere ? 'schema' : obstacleOf(record, question)) : 'deleted';
    const { job, origin, doneAt = null, isAmended = false } = record;
    const isDone = doneAt !== null || done === total;
    const adopted = record.adoptedBy && { isAdopted: true as const };
    const found: RecordedJob = { job, origin, done, total, isDone, doneAt, isAmended, obstacle, ...adopted };
    return { epoch, found: hasSegments && changed === 0 ? { ...found, isUnchanged: true as const } : found };
  }
  return null;
}

function obstacleOf({ fields, code }: RunRecord, question: FenceQuestion): RecordedJob['obstacle'] {
  if (fields !== question.fields) return 'amended';
  if (code !== question.code) return 'code';
  return question.isFenced ? null : 'delivery';
}

/** Null if no task of the job has opened the fence. */
async function progressOf(session: Session, place: FencePlace, job: string) {
  if (mustCreate(await fenceState(session, place))) return null;
  const fence = new Fence(place, job, false);
  const epoch = await fence.newestEpoch(session);
  if (epoch === null) return null;
  const { held, changed } = await fence.contents(session);
  const done = held.reduce((points, { start, end }) => points + end - start, 0);
  return { epoch, done, changed, hasSegments: await fence.hasSegments(session) };
}
