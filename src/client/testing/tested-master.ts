/**
 * Runs the Master of a tested job: plans its range and collects its outputs, simulating a leader change after each.
 */

import { isDeepStrictEqual } from 'node:util';
import type { RecordBatch, Table } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import type { Mask } from '../../base/secrets/mask.ts';
import { droppedRowsOf } from '../../base/tables/dropped-rows.ts';
import type { Range } from '../../base/types.ts';
import { withCommonColumns } from '../../data/arrow/table-shape.ts';
import { tableRows } from '../../data/rows/original-rows.ts';
import { type ExportedType, hasPlainMaster } from '../../jobtype/exported-type.ts';
import type { Batches, CollectingJob, PlannedJob, StartingJob } from '../../jobtype/master.ts';
import { droppedText } from '../../protocol/api/dropped-text.ts';
import { plannedRange } from '../../state/model/planned-range.ts';
import type { Prepared } from '../../state/model/prepared-fields.ts';
import type { MetadataFields } from '../../state/model/spec-changes.ts';
import { type MasterExports, newMaster } from '../../worker/jobhost/masters/called-master.ts';
import { collectBatch } from '../../worker/jobhost/masters/collect-call.ts';
import { FieldGuard } from '../../worker/jobhost/masters/field-guard.ts';
import { checkedPlan } from '../../worker/jobhost/masters/master-answers.ts';
import { eachBatch } from '../../worker/jobhost/masters/master-batches.ts';
import { callFinish } from '../../worker/jobhost/masters/master-files.ts';
import { type StoredBatches, stateOf } from '../../worker/jobhost/masters/master-state.ts';
import { checkPlainMetadata } from '../../worker/jobhost/masters/plain-metadata.ts';
import { planWithoutSecrets } from '../../worker/jobhost/masters/plan-secrets.ts';
import { restoreChecked } from '../../worker/jobhost/masters/restore-check.ts';
import { arrayOf } from '../whole-reads.ts';
import type { Emitted } from './memory-data.ts';
import { NEW_JOB, type Row, rangeOf, rowsIn, TESTED, type TestedJob } from './tested-job.ts';
import { TestedPreparer } from './tested-preparer.ts';

/** The points of a job, and the rows that its code can read. */
interface TestedPlan extends Range {
  readonly input: Table | null;
  /** Fields that the plan adds to the metadata, if any. */
  readonly fields?: MetadataFields | undefined;
}

/** Runs the `preflight` of the Master, if there is one. Resolves with its warnings. */
export async function preflightOf(
  preparer: TestedPreparer,
  job: Omit<StartingJob, 'warn'>,
): Promise<readonly string[]> {
  const warnings: string[] = [];
  const warn = (text: string): void => void warnings.push(String(text));
  await preparer.call('preflight', async (master) => master.preflight?.({ ...job, warn }));
  return warnings;
}

/**
 * Returns the range and input that the test specifies, or else those that the Master plans.
 *
 * @throws PolarisError BAD_RANGE, BAD_PLAN, BAD_SCHEMA, NOT_FOUND
 */
export async function planOf(
  exported: ExportedType,
  job: TestedJob,
  {
    table,
    mask,
    ...context
  }: Pick<PlannedJob, 'id' | 'log' | 'secret'> & { readonly table: Table | null; readonly mask: Mask },
  preparer = new TestedPreparer(exported.master),
): Promise<TestedPlan> {
  if (job.end !== undefined || typeof exported.master?.prototype.plan !== 'function')
    return { ...rangeOf(job, table?.numRows ?? null), input: table };
  const dataset = async (name: string): Promise<Table> => {
    const found = (await datasetOf(job.datasets, name)) ?? table;
    if (found !== null) return found;
    throw new PolarisError(
      'NOT_FOUND',
      `the test has no dataset "${name}": name its rows as \`input\` or in \`datasets\``,
    );
  };
  const rows = async (name: string): Promise<number> => (await dataset(name)).numRows;
  const planning = { ...context, metadata: job.metadata ?? {}, datasets: { rows } };
  const made = (await preparer.call('plan', (master) => planWithoutSecrets(master, planning, mask))) ?? undefined;
  checkPlainMetadata(made?.metadata);
  const { inputRows, ...rest } = typeof made === 'object' && made !== null ? made : { inputRows: undefined };
  const planned = inputRows === undefined ? null : await storedRows(inputRows);
  const plan = checkedPlan(TESTED, { plan: inputRows === undefined ? made : rest, hasRows: planned !== null });
  const input = planned ?? (plan.input === null ? null : (table ?? (await dataset(plan.input))));
  const range = plannedRange(plan, input === null ? null : { name: plan.input ?? TESTED, rows: input.numRows });
  return { ...range, input, fields: plan.metadata };
}

async function datasetOf(datasets: TestedJob['datasets'] = {}, name: string): Promise<Table | null> {
  return Object.hasOwn(datasets, name) ? storedRows(datasets[name] ?? []) : null;
}

/** The rows of a plan as the dataset that the cluster makes of them; null without a batch. */
async function storedRows(rows: Batches): Promise<Table | null> {
  const batches = await storedBatches(eachBatch(rows));
  if (batches.length === 0) return null;
  const [{ tableFromIPC }, { writeArrowFile }] = await Promise.all([
    import('apache-arrow'),
    import('../../data/arrow/arrow-file.ts'),
  ]);
  return tableFromIPC(Buffer.concat(await arrayOf(writeArrowFile(eachBatch(batches)))));
}

async function storedBatches(batches: StoredBatches): Promise<RecordBatch[]> {
  return withCommonColumns(await arrayOf(batches));
}

interface Collection extends Prepared {
  /** The error of `endJob`, if this job cannot end early. */
  readonly endRefusal?: string | null;
}

/** The result of the job; null when the Master collects nothing. */
export async function resultOf(
  exported: ExportedType,
  emitted: readonly Emitted[],
  job: CollectingJob,
  warn: (text: string) => void,
  collection: Collection = {},
): Promise<Row[] | null> {
  const { declared, master } = exported;
  if (master === null || typeof master.prototype.collect !== 'function') return null;
  const differences: string[] = [];
  const differs = (text: string): void => void differences.push(text);
  const result = await collectAll({ declared, master }, emitted, job, warn, differs, collection);
  if (differences.length > 0) {
    const uncrashed = await collectAll({ declared, master }, emitted, job, () => {}, null, collection);
    if (!isDeepStrictEqual(result.flatMap(tableRows), uncrashed.flatMap(tableRows)))
      throw new PolarisError('BAD_OPTION', `a crash changes the result: ${differences[0]}`);
    warn(`a crash would pause the job: ${differences[0]}`);
  }
  // A job that reads this result would get these values.
  return hasPlainMaster(exported, NEW_JOB) ? (result.flatMap(tableRows) as Row[]) : rowsIn(result);
}

/**
 * Returns what `finish` returns.
 * @param differs gets what `restore` has changed. Unless it is null, a new instance continues from the saved state after
 *   each output.
 */
export async function collectAll(
  type: MasterExports,
  emitted: readonly Emitted[],
  job: CollectingJob,
  warn: (text: string) => void,
  differs: ((text: string) => void) | null,
  { endRefusal = null, preparedFields }: Collection = {},
): Promise<RecordBatch[]> {
  let called = newMaster(type, NEW_JOB);
  let guard = new FieldGuard(called.master, preparedFields);
  let hasEndedJob = false;
  for (const { start, end, batch } of emitted) {
    if (hasEndedJob) break;
    if (batch.numRows === 0) continue;
    hasEndedJob = await guard.during('collect', () => collectBatch(called, batch, { ...job, start, end }, endRefusal));
    if (differs === null || called.master.state === undefined) continue;
    const state = await storedBatches(await stateOf(called));
    called = newMaster(type, NEW_JOB);
    guard = new FieldGuard(called.master, preparedFields);
    const difference = state.length > 0 ? await restoreChecked(called, state) : null;
    guard.restored();
    if (difference !== null) differs(difference);
  }
  const { master, isPlain } = called;
  const finish = async () => storedBatches(eachBatch(await callFinish(called, job), { isPlain, isExact: true }));
  const result = await guard.during('finish', finish);
  const dropped = droppedRowsOf(master);
  if (dropped !== undefined) warn(droppedText(dropped));
  return result;
}
