/**
 * Reads a stored table and a new input side by side, and pairs their equal rows.
 */

import { randomFillSync, randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { RecordBatch, Schema } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import { inTurns, type Steps } from '../../base/pacing/steps.ts';
import type { Handle } from '../../base/tables/handle.ts';
import type { Point } from '../../base/types.ts';
import type { RowTable } from '../../state/model/job-types.ts';
import { concatBatches } from '../arrow/row-copies.ts';
import { arrayOf, type BatchSource } from '../arrow/sources.ts';
import { openWithRetry } from '../blobs/blob-retry.ts';
import type { ReplicatedBlobStore } from '../blobs/replicated-blob-store.ts';
import { arrowFileOf } from '../blobs/stored-table.ts';
import { batchesOf } from '../blobs/task-blobs.ts';
import { type MatchOptions, matchRows, type Stretch } from './match-rows.ts';
import { DIGEST_WORDS, RowDigester, type Rows } from './row-digests.ts';

/** Maximum rows of each input. Comparing two inputs of this size takes 900 MB. */
export const COMPARED_ROWS_MAX = 100_000_000;
/** Rows that are read to see how a column writes its dates. */
const SAMPLE_ROWS = 1_000;

export type Readable = Pick<ReplicatedBlobStore, 'open'>;

export interface JobTable extends RowTable {
  /** True if the job's code could tell a null from a missing key. */
  readonly knowsKeys?: boolean;
}

export interface StoredTable extends JobTable {
  readonly blobStore: Readable;
}

type Input = Pick<StoredTable, 'blobStore' | 'input'>;

export interface NewRows {
  readonly input: Handle;
  /**
   * Identifies the contents of the files that each row names. If omitted, file contents are not compared, even if the
   * previous job has recorded them.
   */
  readonly files?: Handle | undefined;
  /** See `CompareRequest.loose`. */
  readonly loose?: boolean | undefined;
  readonly blobStore: Readable & Pick<ReplicatedBlobStore, 'store'>;
  readonly spoolDir: string;
  readonly signal: AbortSignal;
}

/** @throws PolarisError BAD_REQUEST */
export function checkRowCount(count: number): void {
  if (count <= COMPARED_ROWS_MAX) return;
  throw new PolarisError('BAD_REQUEST', `inputs of more than ${COMPARED_ROWS_MAX} rows cannot be compared`);
}

export async function digesterFor(earlier: StoredTable, rows: NewRows): Promise<RowDigester> {
  checkRowCount(Math.max(earlier.input.rows, rows.input.rows));
  const schemas = await Promise.all([schemaOf(earlier, rows.signal), schemaOf(rows, rows.signal)]);
  const key = randomFillSync(new Int32Array(DIGEST_WORDS));
  const samples =
    rows.loose === true ? await Promise.all([sampleOf(earlier, rows.signal), sampleOf(rows, rows.signal)]) : null;
  return new RowDigester(schemas, key, samples, earlier.knowsKeys);
}

async function sampleOf({ blobStore, input: handle }: Input, signal: AbortSignal): Promise<RecordBatch | undefined> {
  for await (const batch of batchesOf(blobStore, { handle, end: Math.min(handle.rows, SAMPLE_ROWS) }, signal))
    return batch;
  return undefined;
}

export async function schemaOf({ blobStore, input: handle }: Input, signal: AbortSignal): Promise<Schema> {
  return (await arrowFileOf(await openWithRetry(blobStore, handle.hash, signal, handle.bytes))).schema;
}

/** Returns, for each new row, the stored row that it equals, or NO_ROW. */
export async function matchTables(
  earlier: StoredTable,
  rows: NewRows,
  digester: RowDigester,
  options: Pick<MatchOptions, 'states' | 'excluded'>,
): Promise<Int32Array> {
  const { signal } = rows;
  async function withFiles(batch: RecordBatch, start: Point, blobStore: Readable, handle?: Handle): Promise<Rows> {
    if (handle === undefined) return { batch, files: null };
    const batches = await arrayOf(batchesOf(blobStore, { handle, start, end: start + batch.numRows }, signal));
    return { batch, files: concatBatches(batches).data.children[0]! };
  }
  const files = earlier.files ?? undefined;
  const [oldFiles, newFiles] = [rows.files && files, rows.loose === true ? files && rows.files : rows.files];
  async function* stretches(): AsyncGenerator<Stretch> {
    let start = 0;
    for await (const [old = null, now = null] of inStep(
      batchesOf(earlier.blobStore, { handle: earlier.input }, signal),
      batchesOf(rows.blobStore, { handle: rows.input }, signal),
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
  return matchRows(stretches(), { ...options, rows: rows.input.rows, spoolPath: spoolPath(rows), signal });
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

export function spoolPath({ spoolDir }: NewRows): string {
  return join(spoolDir, randomUUID());
}

export function runSteps<T>(steps: Steps<T>, { signal }: NewRows): Promise<T> {
  return inTurns(steps, () => nextTurn(undefined, { signal }));
}
