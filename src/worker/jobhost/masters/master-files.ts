/**
 * Calls the methods of a Master with batches from files, and writes the batches that they return into files.
 *
 * Node and thread exchange outputs, states and results as Arrow files, which both read and write one batch at a time,
 * so that neither has to buffer for the other.
 */

import { statSync, unlinkSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { type RecordBatch, Schema } from 'apache-arrow';
import { type ArrowFile, readArrowBytes, readArrowHandle, withoutIndexes } from '../../../data/arrow/arrow-file.ts';
import { emptyBatch } from '../../../data/arrow/column-builder.ts';
import { emittedBatches } from '../../../data/arrow/emitted-batches.ts';
import type { BatchSource } from '../../../data/arrow/sources.ts';
import { sameSchema } from '../../../data/arrow/table-schema.ts';
import { groupingBehind } from '../../../jobtype/grouping.ts';
import type { Batches, CollectedTask, Master } from '../../../jobtype/master.ts';
import type { FetchedOutput } from '../protocol/host-messages.ts';
import { BatchFile } from '../thread/data/batch-file.ts';
import type { CalledMaster } from './called-master.ts';
import { collectBatch } from './collect-call.ts';
import { BYTES_MAX, type Conversion, checkSize, eachBatch, type Progressed } from './master-batches.ts';
import { stateInColumns, writeInPieces } from './master-state.ts';

type FinishedJob = Parameters<NonNullable<Master['finish']>>[0];

const NEEDS_STATE = 'the Master needs state() and restore(), because this job drops the outputs that were collected';

/** Reads the batches of a saved state, one at a time. */
export async function* readState({ master }: CalledMaster, path: string): AsyncGenerator<RecordBatch> {
  if (master.restore === undefined) throw new Error(NEEDS_STATE);
  await using handle = await open(path, 'r');
  yield* (await readArrowHandle(handle)).batches();
}

/** Calls `collect` for each batch that has rows, until the Master ends the job. Returns true if it has. */
export async function collectOutput(
  master: CalledMaster,
  { output, bytes, endRefusal }: Pick<FetchedOutput, 'output' | 'bytes'> & { readonly endRefusal?: string | undefined },
  task: Omit<CollectedTask, 'endJob'>,
  progressed: Progressed,
): Promise<boolean> {
  let hasEndedJob = false;
  const collect = async (file: ArrowFile): Promise<void> => {
    for await (const batch of batchesFor(master, file)) {
      hasEndedJob = batch.numRows > 0 && (await collectBatch(master, batch, task, endRefusal));
      if (hasEndedJob) return;
      progressed();
    }
  };
  if (typeof output === 'string') await withFile(output, collect, bytes);
  else await collect(await readArrowBytes(output));
  return hasEndedJob;
}

/** A Master of `groupBy` keeps no batch, and does not depend on how the rows were emitted. */
function batchesFor({ master }: CalledMaster, file: ArrowFile): BatchSource {
  return groupingBehind(master, 'collect') === undefined ? emittedBatches(file) : file.batches(0, file.rows, true);
}

/** Calls `state` and returns whether there is one. @throws PolarisError BLOB_TOO_LARGE, BAD_SCHEMA, BAD_DATA */
export async function saveState(called: CalledMaster, path: string, progressed: Progressed): Promise<boolean> {
  const { master, isPlain } = called;
  if (master.state === undefined) throw new Error(NEEDS_STATE);
  const state: unknown = await master.state();
  if (isPlain) {
    using file = new ReturnedFile(path, BYTES_MAX.state, progressed);
    if (writeInPieces(state, file)) return true;
  }
  return write(path, stateInColumns(state, isPlain), { use: 'state', isPlain }, progressed);
}

/** Calls `finish`. With plain values, `[]` is a result without rows, which another job can take. */
export async function callFinish({ master, isPlain }: CalledMaster, job: FinishedJob): Promise<Batches> {
  const result = await (groupingBehind(master, 'finish')?.stored(master) ?? master.finish?.(job));
  return isPlain && Array.isArray(result) && result.length === 0 ? emptyBatch(new Schema([])) : (result ?? []);
}

/**
 * Writes the rows of a plan or of a result, and returns whether there is any batch.
 * @throws PolarisError BAD_SCHEMA, BLOB_TOO_LARGE
 */
export async function writeRows(
  path: string,
  rows: Batches,
  progressed: Progressed,
  isPlain = false,
  isExact = false,
): Promise<boolean> {
  return write(path, rows, { isPlain, isExact }, progressed);
}

/** Like `writeRows`, for a broadcast table. */
export async function writeTable(
  path: string,
  rows: Batches,
  progressed: Progressed,
  isPlain = false,
): Promise<boolean> {
  return write(path, rows, { use: 'table', isPlain }, progressed);
}

async function withFile(path: string, use: (file: ArrowFile) => Promise<void>, bytes?: number): Promise<void> {
  await using handle = await open(path, 'r');
  await use(await readArrowHandle(handle, bytes));
}

/** Writes a new file and returns whether there was any batch. */
async function write(path: string, rows: unknown, conversion: Conversion, progressed: Progressed): Promise<boolean> {
  using file = new ReturnedFile(path, BYTES_MAX[conversion.use ?? 'result'], progressed);
  for await (const batch of eachBatch(rows, { ...conversion, spillPath: `${path}.rows`, progressed })) {
    file.add(batch);
    // Yield, since the writes are synchronous and other calls may be waiting for this thread.
    await nextTurn();
  }
  return file.end();
}

/** A new file of limited size, which is deleted unless it has ended. The node validates it before it stores it. */
class ReturnedFile {
  readonly #path: string;
  readonly #bytesMax: number;
  readonly #progressed: Progressed;
  #file: BatchFile | null = null;
  #schema: Schema | null = null;

  constructor(path: string, bytesMax: number, progressed: Progressed) {
    this.#path = path;
    this.#bytesMax = bytesMax;
    this.#progressed = progressed;
  }

  add(batch: RecordBatch): void {
    if (this.#schema === null || !sameSchema(this.#schema, batch.schema)) this.#schema = withoutIndexes(batch.schema);
    this.#file ??= new BatchFile(this.#path, this.#schema);
    if (batch.numRows > 0) this.#file.add(batch, this.#schema);
    checkSize(this.#file.bytes, this.#bytesMax);
    this.#progressed();
  }

  /** Returns whether there was any batch. */
  end(): boolean {
    if (this.#file === null) return false;
    this.#file.end();
    this.#file = null;
    // The footer counts too.
    const { size } = statSync(this.#path);
    if (size > this.#bytesMax) unlinkSync(this.#path);
    checkSize(size, this.#bytesMax);
    return true;
  }

  [Symbol.dispose](): void {
    this.#file?.discard();
  }
}
