/**
 * Compares the input of an earlier job with a new one, and takes over what that job has done.
 *
 * Memory: nine bytes for each row, and the buckets of one step. All else is in spool files.
 */

import { randomBytes, randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { RecordBatch } from 'apache-arrow';
import { must } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import type { Handle } from '../../base/handle.ts';
import { inTurns, type Steps } from '../../base/steps.ts';
import type { Point } from '../../base/types.ts';
import { partOf } from '../../protocol/api/job-fields.ts';
import { type ComparisonJson, hasEffects } from '../../protocol/api/reuse.ts';
import { traitsOf } from '../../state/model/job-traits.ts';
import type { JobSpec, StampedOutput } from '../../state/model/job-types.ts';
import { hasRowsLeft } from '../../state/model/reuse.ts';
import type { JobView } from '../../state/model/views.ts';
import type { ArrowFile } from '../arrow/arrow-file.ts';
import { concatBatches } from '../arrow/row-copies.ts';
import type { BatchSource } from '../arrow/sources.ts';
import type { ReplicatedBlobStore } from '../blobs/replicated-blob-store.ts';
import { batchesOf } from '../blobs/task-blobs.ts';
import { changeOfColumns, listed, unpairedColumns } from './column-changes.ts';
import { matchRows, NO_ROW, type Stretch } from './match-rows.ts';
import { differenceOf, type Matched, planReuse, type ReusePlan } from './reuse-plan.ts';
import { reusedOutputs } from './reused-outputs.ts';
import { DIGEST_WORDS, RowDigester, type Rows } from './row-digests.ts';
import { rowStates } from './row-states.ts';

/** Rows of each input. Their comparison then takes 900 MB. */
export const COMPARED_ROWS_MAX = 100_000_000;
/** Rows that are read to see how a column writes its dates. */
const SAMPLE_ROWS = 1_000;

type Readable = Pick<ReplicatedBlobStore, 'open'>;

/** A job as it was at one moment, and where its blobs are. */
export interface EarlierJob {
  readonly job: JobView;
  readonly blobStore: Readable;
}

export interface NewRows {
  readonly input: Handle;
  /** Without this handle, the content of files does not count, whatever the earlier job has. */
  readonly files?: Handle | undefined;
  /** This has the same meaning as in a `CompareRequest`. */
  readonly loose?: boolean | undefined;
  readonly blobStore: Readable & Pick<ReplicatedBlobStore, 'store'>;
  readonly spoolDir: string;
  readonly signal: AbortSignal;
}

export interface Taken extends Omit<ReusePlan, 'targets'> {
  readonly outputs: readonly StampedOutput[];
  readonly warnings: readonly string[];
}

/** @throws PolarisError BAD_REQUEST, BLOB_MISSING, BLOB_STORE_FULL */
export async function compareRows(earlier: EarlierJob, rows: NewRows): Promise<ComparisonJson> {
  const { job } = earlier;
  const matched = await match(earlier, rows, await digesterFor(earlier, rows));
  const { done, doneRanges, begun, equal, edit } = await run(
    differenceOf(matched, job.coveredPoints - job.uncertainPoints),
    rows,
  );
  // Two inputs without a row in common are not related, unless a row must stay uncertain.
  const isRelated = equal > 0 || (edit === 'corrected' && job.uncertainPoints > 0);
  const isRepair = hasRowsLeft(job) && isRelated && edit !== 'other';
  return { rows: rows.input.rows, done, ...(doneRanges && { doneRanges }), begun, isRepair };
}

/** @throws as `compareRows`; PolarisError WRONG_STATE, BAD_SCHEMA, TOO_FEW_COPIES */
export async function takeRows(earlier: EarlierJob, rows: NewRows): Promise<Taken> {
  const { job } = earlier;
  const { id } = job.spec;
  const { runsPrograms, sendsRequests, pointColumns } = traitsOf(job.spec);
  const calling = callingOf(job.spec);
  const digester = await digesterFor(earlier, rows);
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
  const hasKeys = !runsPrograms && (!sendsRequests || hasEffects(calling));
  const rowsPerKey = hasKeys && hasEffects(calling) ? Number(partOf(calling.metadata, ['chunk'])) || 1 : 1;
  const { targets, ...plan } = await run(planReuse(matched, job, { hasKeys, rowsPerKey }), rows);
  const answers = { blobStore: earlier.blobStore, outputs: job.outputs, pointColumns };
  const outputs = await reusedOutputs(answers, { targets, done: plan.done }, { ...rows, spoolPath: spoolPath(rows) });
  const isStale = change !== null && plan.done.length > 0;
  return { ...plan, outputs, warnings: isStale ? [`${change} since job ${id}, whose rows keep their answers`] : [] };
}

function callingOf({ name, metadata, options }: JobSpec): Parameters<typeof hasEffects>[0] {
  return { name, options, metadata: JSON.parse(metadata) };
}

function inputOf({ job }: EarlierJob): Handle {
  return must(job.spec.input, 'only a job with an input is compared');
}

async function digesterFor(earlier: EarlierJob, rows: NewRows): Promise<RowDigester> {
  if (Math.max(inputOf(earlier).rows, rows.input.rows) > COMPARED_ROWS_MAX) {
    throw new PolarisError('BAD_REQUEST', `inputs of more than ${COMPARED_ROWS_MAX} rows cannot be compared`);
  }
  const [before, after] = await Promise.all([
    footerOf(earlier.blobStore, inputOf(earlier), rows.signal),
    footerOf(rows.blobStore, rows.input, rows.signal),
  ]);
  const key = new Int32Array(Uint8Array.from(randomBytes(4 * DIGEST_WORDS)).buffer);
  const samples =
    rows.loose === true
      ? await Promise.all([
          sampleOf(earlier.blobStore, inputOf(earlier), rows.signal),
          sampleOf(rows.blobStore, rows.input, rows.signal),
        ])
      : null;
  return new RowDigester([before.schema, after.schema], key, samples);
}

async function sampleOf(blobStore: Readable, handle: Handle, signal: AbortSignal): Promise<RecordBatch | undefined> {
  for await (const batch of batchesOf(blobStore, { handle, start: 0, end: Math.min(handle.rows, SAMPLE_ROWS) }, signal))
    return batch;
  return undefined;
}

async function footerOf(blobStore: Readable, handle: Handle, signal: AbortSignal): Promise<ArrowFile> {
  let footer: ArrowFile | undefined;
  const opened = (file: ArrowFile): void => {
    footer = file;
  };
  for await (const _ of batchesOf(blobStore, { handle, start: 0, end: 0 }, signal, opened));
  return must(footer, 'a table that was read has a footer');
}

async function match(earlier: EarlierJob, rows: NewRows, digester: RowDigester): Promise<Matched> {
  const { signal } = rows;
  const read = (blobStore: Readable, handle: Handle, start = 0, end = handle.rows) =>
    batchesOf(blobStore, { handle, start, end }, signal);
  async function withFiles(batch: RecordBatch, start: Point, blobStore: Readable, handle?: Handle): Promise<Rows> {
    if (handle === undefined) return { batch, files: null };
    const batches = [];
    for await (const files of read(blobStore, handle, start, start + batch.numRows)) batches.push(files);
    return { batch, files: concatBatches(batches).data.children[0]! };
  }
  const { files } = earlier.job.spec;
  const [oldFiles, newFiles] = [rows.files && files, rows.loose === true ? files && rows.files : rows.files];
  async function* stretches(): AsyncGenerator<Stretch> {
    let start = 0;
    for await (const [old = null, now = null] of inStep(
      read(earlier.blobStore, inputOf(earlier)),
      read(rows.blobStore, rows.input),
    )) {
      const before = old && (await withFiles(old, start, earlier.blobStore, oldFiles));
      const after = now && (await withFiles(now, start, rows.blobStore, newFiles));
      const digestsOf = (side: Rows | null, skipped: Uint8Array) =>
        side === null ? new Int32Array(0) : digester.digests(side, skipped);
      yield {
        equalRows: () => (before && after ? digester.equalRows(before, after) : new Uint8Array(0)),
        digests: (skipped) => [digestsOf(before, skipped), digestsOf(after, skipped)],
      };
      start += (old ?? now)!.numRows;
    }
  }
  const states = rowStates(earlier.job);
  const options = { rows: rows.input.rows, states, spoolPath: spoolPath(rows), signal };
  return { states, sources: await matchRows(stretches(), options) };
}

/** The rows of two tables, in pairs of batches of the same length. Null stands for a table that has ended. */
async function* inStep(...tables: [BatchSource, BatchSource]): AsyncGenerator<(RecordBatch | null)[]> {
  const sources = tables.map((table) => table[Symbol.asyncIterator]());
  let rests: (RecordBatch | null | undefined)[] = [];
  try {
    for (;;) {
      const heads: (RecordBatch | null)[] = [];
      for (const [at, source] of sources.entries()) {
        let head = rests[at];
        while (head === undefined || head?.numRows === 0) head = (await source.next()).value ?? null;
        heads.push(head);
      }
      const count = Math.min(...heads.map((head) => head?.numRows ?? Number.POSITIVE_INFINITY));
      if (!Number.isFinite(count)) return;
      yield heads.map((head) => head?.slice(0, count) ?? null);
      rests = heads.map((head) => head?.slice(count) ?? null);
    }
  } finally {
    await Promise.all(sources.map((source) => source.return?.()));
  }
}

function spoolPath({ spoolDir }: NewRows): string {
  return join(spoolDir, randomUUID());
}

function run<T>(steps: Steps<T>, { signal }: NewRows): Promise<T> {
  return inTurns(steps, () => nextTurn(undefined, { signal }));
}
