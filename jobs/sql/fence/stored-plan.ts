/**
 * Stores the plan of a backfill of `polaris run` beside its fence, and gives it to the job that takes the backfill
 * over.
 *
 * The first job may still be alive. So the fence has one owner, whose tasks alone may open ranges, and the epochs of a
 * takeover lie far above all earlier ones. A batch that is under way commits with its progress or not at all, as after
 * any lost lease.
 *
 * Invariant: all tasks that have opened the fence of a job have the same plan.
 */

import type { RecordBatch } from 'apache-arrow';
import type { JobId, Json, Range } from '../../../src/base/types.ts';
import type { Plan } from '../../../src/jobtype/master.ts';
import { fieldsHash, isSameDatabase, type RunMark, runMarkOf } from '../../../src/protocol/api/backfill-run.ts';
import { earlierProgressText } from '../../../src/protocol/api/sink-text.ts';
import { NOT_AWAY, nullOn } from '../connection/failures.ts';
import type { Session } from '../connection/session.ts';
import type { Planned } from '../keys/points.ts';
import type { Table } from '../keys/table.ts';
import { readSettings, type Settings, type SqlMetadata } from '../settings.ts';
import { noteFields } from '../upgrade/planless-jobs.ts';
import { fenceNames, locateFence, prepareFence } from './fence-tables.ts';
import { LIMITS, withSession } from './master-session.ts';
import { Fence } from './range-fence.ts';
import { emptiedTarget, writtenStorage } from './replaced-tables.ts';
import { databaseMark, type KeyList, type RunRecord, RunRecords, tableHash } from './run-records.ts';
import { storageOf } from './storage-marks.ts';
import { transaction } from './task-progress.ts';
import { changedRows, takeSample } from './undone-rows.ts';

interface Job {
  readonly id: JobId;
  readonly metadata: SqlMetadata;
}

interface StoredPlan extends Range {
  readonly planned: Planned | null;
  readonly list: KeyList | null;
}

/** Plans a job of `polaris run`. A takeover uses the stored plan; any other job calls `make`. */
export async function planOfRun(job: Job, run: RunMark, make: () => Promise<Plan>): Promise<Plan> {
  const made = run.isTakeover ? null : await collected(await make());
  const { start, end, planned, list } = made !== null && made.start === made.end ? made : await claim(job, run, made);
  const metadata = { planned: { points: 'plain', ...planned, run } as Json };
  if (list === null) return { start, end, metadata };
  return { inputRows: (await import('../keys/key-rows.ts')).batchesOf(list), metadata };
}

/** Like `planOfRun`, but for a job that was submitted with a range. */
export async function claimRange(job: Job, run: RunMark, { start, end }: Range): Promise<void> {
  if (start < end) await claim(job, run, run.isTakeover ? null : { start, end, planned: null, list: null });
}

async function collected({ start = 0, end = 0, inputRows, metadata }: Plan): Promise<StoredPlan> {
  const planned = (metadata?.['planned'] ?? null) as Planned | null;
  if (inputRows === undefined) return { start, end, planned, list: null };
  const list = await (await import('../keys/key-rows.ts')).listOf(inputRows as AsyncIterable<RecordBatch>);
  return { start: 0, end: list.reduce((points, cuts) => points + cuts.length - 1, 0), planned, list };
}

/** Makes the job the owner of its fence. @param made null for a takeover @returns the plan that counts */
async function claim({ id, metadata }: Job, run: RunMark, made: StoredPlan | null): Promise<StoredPlan> {
  if (made !== null && !run.isFenced) return made;
  const settings = readSettings(metadata);
  return withSession(settings, async (session) => {
    const place = await locateFence(session, settings, id);
    await prepareFence(session, place);
    const [records, fence] = [await RunRecords.open(session, place), new Fence(place, id, false)];
    if (records === null) return made ?? lost(id);
    const table = await tableHash(session, settings.table);
    const coversTable = made?.planned != null && run.after === undefined;
    const sample = coversTable ? await takeSample(session, settings) : null;
    return transaction(session, LIMITS, async () => {
      await fence.setOwner(session, run.owner);
      const record = await records.ofJob(id);
      // A client repeats a slow submit, and either attempt may become the job.
      if (made === null || (record?.origin === run.origin && record.owner === run.owner)) {
        if (record?.origin !== run.origin) return lost(id);
        if (record.owner > run.owner) throw new Error(`another process has just taken over the job ${id}`);
        // Only a name has another range mark than the job that it takes over.
        const adoptedBy = { key: run.key, range: run.range };
        const shared = record.range === run.range ? ({ isShared: true } as const) : { adoptedBy };
        await records.update({ ...record, owner: run.owner, ...(record.key !== run.key && shared) });
        return { ...record, list: record.hasList ? ((await records.listOf(id)) ?? lost(id)) : null };
      }
      if ((await fence.newestEpoch(session)) !== null) {
        throw new Error(earlierProgressText(fenceNames(place).segment, id));
      }
      const { key, range, code, origin, owner } = run;
      const { list, ...plan } = made;
      const storage = await storageOf(session, place, settings.table);
      const written = await writtenStorage(session, place, settings);
      const command = { key, range, code, fields: fieldsHash(metadata) };
      const marks = { storage, written, ...(sample !== null && { sample }) };
      await records.add({ job: id, table, origin, owner, ...command, ...plan, hasList: list !== null, ...marks }, list);
      return made;
    });
  });
}

function lost(id: JobId): never {
  throw new Error(`the database no longer has the plan of the job ${id}; --again runs the backfill over all rows`);
}

/** Marks the record as done and deletes the key list, which can take megabytes and which no task needs any more. */
export async function recordEnd(session: Session, settings: Settings, job: Job): Promise<void> {
  await changeRecord(session, settings, job, async (records, record) => {
    await records.update({ doneAt: new Date().toISOString(), ...record, hasList: false });
    await records.removeList(job.id);
  });
}

/**
 * Before a task writes: records that a table which the job has filled is empty, since later batches would hide that.
 */
export async function recordEmptied(session: Session, settings: Settings, job: Job, fence: Fence): Promise<void> {
  const emptied = runMarkOf(job) && (await nullOn(NOT_AWAY, emptiedTarget(session, settings, fence)));
  if (emptied === null) return;
  await changeRecord(session, settings, job, (records, record) => records.update({ ...record, emptied }));
}

/** After a task has written: records which rows of the sample have changed, unless that is known. */
export async function recordSample(session: Session, table: Table, settings: Settings, job: Job): Promise<void> {
  const narrow = async (records: RunRecords, record: RunRecord): Promise<void> => {
    if (record.sample === undefined || record.sample.hasChanged) return;
    const sample = await changedRows(session, table, record.sample);
    if (sample !== null) await records.update({ ...record, sample });
  };
  await nullOn(NOT_AWAY, changeRecord(session, settings, job, narrow));
}

/**
 * Lets the command with the new fields continue the job.
 * @throws Error if the session leads to another database than the job's
 */
export async function recordChange(session: Session, settings: Settings, job: Job, isAmended: boolean): Promise<void> {
  const run = runMarkOf(job);
  if (run === null) return notePlanless(session, settings, job);
  const isRecorded = await changeRecord(session, settings, job, async (records, record) => {
    if (isAmended) await records.update({ ...record, fields: fieldsHash(job.metadata), isAmended });
  });
  if (isRecorded) return;
  const mark = await databaseMark(session, settings.address, settings.table);
  if (!isSameDatabase(mark, run.database))
    throw new Error('the url now leads to another database than that of the job');
}

async function notePlanless(session: Session, settings: Settings, { id, metadata }: Job): Promise<void> {
  const place = await locateFence(session, settings, id);
  const records = await RunRecords.open(session, place);
  if (records === null || (await new Fence(place, id, false).newestEpoch(session)) === null) return;
  const table = await tableHash(session, settings.table);
  await transaction(session, LIMITS, () => noteFields(session, place, id, { table, fields: fieldsHash(metadata) }));
}

/** @returns false if the database has no record of the job */
async function changeRecord(
  session: Session,
  settings: Settings,
  job: Job,
  change: (records: RunRecords, record: RunRecord) => Promise<void>,
): Promise<boolean> {
  const run = runMarkOf(job);
  if (run === null || !run.isFenced) return false;
  const place = await locateFence(session, settings, job.id);
  const records = await RunRecords.open(session, place);
  if (records === null) return false;
  return transaction(session, LIMITS, async () => {
    await new Fence(place, job.id, false).lockOwner(session);
    const record = await records.ofJob(job.id);
    if (record?.origin !== run.origin) return false;
    await change(records, record);
    return true;
  });
}
