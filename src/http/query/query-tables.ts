/**
 * The tables of a query, and how a node hands them to its engine: as Arrow files.
 *
 * Datasets are read through the blob store, which verifies their hashes.
 */
import { open } from 'node:fs/promises';
import type { Handle } from '../../base/tables/handle.ts';
import { GIB } from '../../base/units.ts';
import type { BatchSource, ByteSource } from '../../data/arrow/sources.ts';
import type { ReplicatedBlobStore } from '../../data/blobs/replicated-blob-store.ts';
import { arrowFileOf } from '../../data/blobs/stored-table.ts';
import { spool, writeAll } from '../../data/spool.ts';
import type { EngineTable } from './engine-messages.ts';

/** Bytes of all datasets of one query: they are written to the disk of the node. */
export const QUERY_INPUT_BYTES_MAX = 8 * GIB;

/** A table of the query: the dataset with this name, or all that match the pattern, in the order of their names. */
export interface QueryTable {
  readonly name: string;
  /** The datasets, in the versions that the query reads. */
  readonly datasets: readonly { readonly name: string; readonly handle: Handle }[];
  /** A job's keyed state, which is read instead of datasets. */
  readonly keys?: QueriedRows;
  /** A job's result, which is read instead of datasets. */
  readonly result?: QueriedRows;
}

/** The result of a job, or its keyed state with the columns `key` and `value`, which is JSON text. */
export interface QueriedRows {
  /** The size of its blobs. */
  readonly bytes: number;
  /** The signal aborts when the read has ended. */
  rows(ended: AbortSignal): BatchSource;
}

export type Blobs = Pick<ReplicatedBlobStore, 'open'>;

export function bytesOfTable({ datasets, keys, result }: QueryTable): number {
  return (keys ?? result)?.bytes ?? datasets.reduce((sum, { handle }) => sum + handle.bytes, 0);
}

export function withoutFiles({ name, datasets }: QueryTable): EngineTable {
  return { name, key: datasets.map(({ handle }) => handle.hash).join(' ') || null };
}

/** Writes files whose paths begin with `stem`. */
export async function writeTable(
  blobs: Blobs,
  table: QueryTable,
  stem: string,
  signal: AbortSignal,
): Promise<EngineTable> {
  const { writeArrowFile } = await import('../../data/arrow/arrow-file.ts');
  const { eachWithoutExact, hasExactColumn } = await import('../../data/rows/exact-rows.ts');
  const files = table.datasets.map(({ name }, at) => ({ dataset: name, path: `${stem}-${at}` }));
  for (const [at, { handle }] of table.datasets.entries()) {
    signal.throwIfAborted();
    const blob = await blobs.open(handle.hash);
    const file = await arrowFileOf(blob);
    const bytes = hasExactColumn(file.schema) ? writeArrowFile(eachWithoutExact(file.batches())) : blob.read();
    await writeFile(files[at]!.path, bytes, signal);
  }
  if (table.keys !== undefined) await writeKeys(stem, table.keys, signal);
  if (table.result !== undefined) await writeFile(stem, writeArrowFile(table.result.rows(signal)), signal);
  return { ...withoutFiles(table), files: files.length > 0 ? files : [{ dataset: table.name, path: stem }] };
}

/** Writes a file with the columns of a dataset, and no rows. */
export async function writeColumns(blobs: Blobs, { hash }: Handle, path: string, signal: AbortSignal): Promise<void> {
  const { writeArrowFile } = await import('../../data/arrow/arrow-file.ts');
  const { eachWithoutExact } = await import('../../data/rows/exact-rows.ts');
  const file = await arrowFileOf(await blobs.open(hash));
  await writeFile(path, writeArrowFile(eachWithoutExact(file.batches(0, 0))), signal);
}

async function writeFile(path: string, source: ByteSource, signal: AbortSignal): Promise<void> {
  await using file = await open(path, 'wx', 0o600);
  for await (const chunk of source) {
    signal.throwIfAborted();
    await writeAll(file, path, chunk);
  }
}

/** The keys are spooled first, since the type of their values is known only after the last one. */
async function writeKeys(path: string, keys: QueriedRows, signal: AbortSignal): Promise<void> {
  const { readArrowFile, writeArrowFile } = await import('../../data/arrow/arrow-file.ts');
  const { ValueColumn } = await import('../../data/keyed/value-column.ts');
  const values = new ValueColumn();
  const read = new AbortController();
  const rows = values.seen(keys.rows(AbortSignal.any([signal, read.signal])));
  await using spooled = await spool(writeArrowFile(rows), `${path}.text`, QUERY_INPUT_BYTES_MAX).finally(() =>
    read.abort(),
  );
  const texts = await readArrowFile(spooled.read, spooled.bytes);
  await writeFile(path, writeArrowFile(values.typed(texts.batches())), signal);
}
