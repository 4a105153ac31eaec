/**
 * Stores Arrow tables as datasets. apache-arrow is loaded by the first call.
 */

import type { RecordBatch } from 'apache-arrow';
import { PolarisError } from '../base/errors.ts';
import { TABLES_PER_REQUEST_MAX } from '../base/limits.ts';
import type { DatasetJson } from '../protocol/api/datasets.ts';
import { MEDIA_TYPES } from '../protocol/api/media-types.ts';
import type { Datasets, KeepOptions } from './datasets.ts';
import { type SizedTable, sendTables } from './table-batch.ts';
import type { TableLike } from './table-like.ts';
import { asPolarisError } from './transport/answers.ts';
import type { Retries } from './transport/retries.ts';

export interface StoreOptions extends KeepOptions {
  /** Name of the dataset. By default a random UUID, so that two programs that store equal tables do not share a name. */
  readonly name?: string;
}

/** At least one of many tables was not stored. `code` is that of the first failure. */
export class StoreBatchError extends PolarisError {
  /** The stored datasets by name. */
  readonly stored: ReadonlyMap<string, DatasetJson>;
  /** The errors of the others by name. */
  readonly failed: ReadonlyMap<string, PolarisError>;

  constructor(stored: ReadonlyMap<string, DatasetJson>, failed: ReadonlyMap<string, PolarisError>) {
    const [first] = failed.values();
    const names = [...failed.keys()].join(', ');
    super(first?.code ?? 'INTERNAL', `${names} not stored; ${first?.detail ?? ''}`, { cause: first });
    this.stored = stored;
    this.failed = failed;
  }
}

export async function storeTable(
  datasets: Datasets,
  table: TableLike,
  { name = crypto.randomUUID(), ...options }: StoreOptions,
): Promise<DatasetJson> {
  return datasets.put(name, await streamOf(table), {
    ...options,
    contentType: MEDIA_TYPES.arrow,
  });
}

export async function storeTables(
  retries: Retries,
  tables: ReadonlyMap<string, TableLike> | { readonly [name: string]: TableLike },
  options: KeepOptions,
): Promise<ReadonlyMap<string, DatasetJson>> {
  const entries: [string, TableLike][] = tables instanceof Map ? [...tables] : Object.entries(tables);
  const outcome = { stored: new Map<string, DatasetJson>(), failed: new Map<string, PolarisError>() };
  const sized: SizedTable[] = [];
  for (const [name, table] of entries) {
    try {
      sized.push(await sizedTable(name, table));
    } catch (thrown) {
      outcome.failed.set(name, asPolarisError(thrown));
    }
  }
  for (let at = 0; at < sized.length; at += TABLES_PER_REQUEST_MAX) {
    await sendTables(retries, sized.slice(at, at + TABLES_PER_REQUEST_MAX), options, outcome);
  }
  if (outcome.failed.size > 0) throw new StoreBatchError(outcome.stored, outcome.failed);
  return outcome.stored;
}

/** Returns a function that encodes the table as an Arrow IPC stream. @throws PolarisError BAD_DATA */
async function streamOf(given: TableLike): Promise<() => AsyncIterable<Uint8Array>> {
  const [{ tableOf }, { writeArrowStream }, { plainSchema }, { nullableIn, plainBatch }] = await Promise.all([
    import('./plain-table.ts'),
    import('../data/arrow/arrow-stream.ts'),
    import('../data/arrow/table-schema.ts'),
    import('../data/arrow/plain-columns.ts'),
  ]);
  const table = tableOf(given);
  const schema = nullableIn(table.batches)(table.schema);
  async function* batches(): AsyncGenerator<RecordBatch> {
    // An empty batch of apache-arrow may lack its columns; the schema is written in any case.
    for (const batch of table.batches) if (batch.numRows > 0) yield plainBatch(batch, schema);
  }
  return () => writeArrowStream(batches(), plainSchema(schema));
}

/** The length precedes each table in the request. The table is encoded twice for that, because buffering it would double the memory. */
async function sizedTable(name: string, table: TableLike): Promise<SizedTable> {
  const open = await streamOf(table);
  let bytes = 0;
  for await (const chunk of open()) bytes += chunk.length;
  return { name, bytes, open };
}
