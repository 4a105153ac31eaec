/**
 * Compares the input of an earlier job with a new one, and takes over what that job has done.
 *
 * Memory: nine bytes for each row, and the buckets of one step. All else is in spool files.
 */

import { must } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import { partOf } from '../../protocol/api/job-fields.ts';
import type { RangeJson } from '../../protocol/api/jobs.ts';
import { type CompareRequest, type ComparisonJson, hasEffects } from '../../protocol/api/reuse.ts';
import { maySpanHoles } from '../../state/model/done-gaps.ts';
import { traitsOf } from '../../state/model/job-traits.ts';
import type { AbsentRows, JobSpec } from '../../state/model/job-types.ts';
import { hasRowsLeft } from '../../state/model/reuse.ts';
import type { JobView } from '../../state/model/views.ts';
import { digestAnswers } from './answer-digest.ts';
import { changeOfColumns, formerTextColumns, listed, unpairedColumns } from './column-changes.ts';
import { NO_ROW } from './match-rows.ts';
import {
  digesterFor,
  type JobTable,
  matchTables,
  type NewRows,
  type Readable,
  runSteps,
  type StoredTable,
} from './match-tables.ts';
import { type Calls, differenceOf, type Matched } from './reuse-plan.ts';
import { type Reused, reuseRows } from './reused-outputs.ts';
import type { RowDigester } from './row-digests.ts';
import { DONE, rowStates } from './row-states.ts';

/** A job as it was at one moment, and where its blobs are. */
export interface EarlierJob {
  readonly job: JobView;
  readonly blobStore: Readable;
}

export interface Taken extends Reused {
  readonly warnings: readonly string[];
  /** The run's rows that the new input lacks. Set only for the job of a named run. */
  readonly absent?: AbsentRows;
}

/** @throws PolarisError BAD_REQUEST, BLOB_MISSING, BLOB_STORE_FULL, and with `answersAt` as `digestAnswers` */
export async function compareRows(
  earlier: EarlierJob,
  rows: NewRows,
  answersAt?: CompareRequest['answersAt'],
): Promise<ComparisonJson> {
  const { job } = earlier;
  const digester = await digesterFor(storedTableOf(earlier), rows);
  const matched = await match(earlier, rows, digester);
  const { done, doneRanges, begun, begunRanges, equal, edit } = await runSteps(
    differenceOf(matched, job.coveredPoints - job.uncertainPoints),
    rows,
  );
  // Two inputs without a row in common are not related, unless a row must stay uncertain.
  const isRelated = equal > 0 || (edit === 'corrected' && job.uncertainPoints > 0);
  const isRepair = hasRowsLeft(job) && isRelated && edit !== 'other';
  const formerTexts = formerTextColumns(job.spec, digester.schemas);
  const answers = { outputs: job.outputs, pointColumns: traitsOf(job.spec).pointColumns, blobStore: earlier.blobStore };
  const optional = {
    ...(answersAt && { answersDigest: await digestAnswers(matched, answers, answersAt, rows.signal) }),
    ...(doneRanges && { doneRanges }),
    ...(job.uncertainPoints > 0 && begunRanges && { begunRanges }),
    ...(formerTexts.length > 0 && { formerTexts }),
  };
  return { rows: rows.input.rows, done, ...optional, begun, isRepair };
}

/**
 * @param rerunAt the new rows whose answers are not taken
 * @throws as `compareRows`; PolarisError WRONG_STATE, BAD_SCHEMA, TOO_FEW_COPIES
 */
export async function takeRows(earlier: EarlierJob, rows: NewRows, rerunAt: readonly RangeJson[] = []): Promise<Taken> {
  const { job } = earlier;
  const { id } = job.spec;
  const { pointColumns } = traitsOf(job.spec);
  const calling = callingOf(job.spec);
  const digester = await digesterFor(storedTableOf(earlier), rows);
  const change = changeOfColumns(job.spec, digester.schemas);
  if (change !== null && !hasRowsLeft(job) && !hasEffects(calling)) {
    const warnings = [`${change} since job ${id}, so no row is reused`];
    return { done: [], uncertain: [], keys: [], reexecuted: 0, outputs: [], warnings };
  }
  const matched = await match(earlier, rows, digester);
  const unpaired = unpairedColumns(digester.schemas);
  if (unpaired.length > 0 && hasEffects(calling) && matched.sources.every((source) => source === NO_ROW)) {
    throw new PolarisError(
      'BAD_SCHEMA',
      `only one of this input and that of job ${id} has ${listed(unpaired)}, so no row is equal, and all would take effect again. Nothing ran`,
    );
  }
  forgetDone(matched, rerunAt);
  const { spec, uncertain, returned, outputs } = job;
  const answers = { spec, uncertain, returned, outputs, pointColumns, blobStore: earlier.blobStore };
  const plan = await reuseRows(matched, answers, callsOf(spec), rows, maySpanHoles(spec));
  const isStale = change !== null && plan.done.length > 0;
  return { ...plan, warnings: isStale ? [`${change} since job ${id}, whose rows keep their answers`] : [] };
}

/** Makes the done rows at these positions count as new ones. Any other row keeps its state and its key. */
function forgetDone({ states, sources }: Matched, positions: readonly RangeJson[]): void {
  for (const [start, end] of positions) {
    for (let point = start; point < Math.min(end, sources.length); point++)
      if (states[sources[point]!] === DONE) sources[point] = NO_ROW;
  }
}

export function callingOf({ name, metadata, options }: JobSpec): Parameters<typeof hasEffects>[0] {
  return { name, options, metadata: JSON.parse(metadata) };
}

export function callsOf(spec: JobSpec): Calls {
  const { runsPrograms, sendsRequests } = traitsOf(spec);
  const calling = callingOf(spec);
  const hasKeys = !runsPrograms && (!sendsRequests || hasEffects(calling));
  const rowsPerKey = hasKeys && hasEffects(calling) ? Number(partOf(calling.metadata, ['chunk'])) || 1 : 1;
  return { hasKeys, rowsPerKey };
}

export function tableOf({ input, files, keepsKeyOrder }: JobSpec): JobTable {
  // Both came with format 14.
  const knowsKeys = keepsKeyOrder === true;
  return { input: must(input, 'only a job with an input is compared'), files: files ?? null, knowsKeys };
}

function storedTableOf({ job, blobStore }: EarlierJob): StoredTable {
  return { ...tableOf(job.spec), blobStore };
}

async function match(earlier: EarlierJob, rows: NewRows, digester: RowDigester): Promise<Matched> {
  const states = rowStates(earlier.job);
  return { states, sources: await matchTables(storedTableOf(earlier), rows, digester, { states }) };
}
