/**
 * Stores Arrow tables as datasets. apache-arrow is loaded by the first call.
 */

import type { RecordBatch, Table } from 'apache-arrow';
import { PolarisError } from '../base/errors.ts';
import { CLIENT_SEND_TRIES_MIN, TABLES_PER_REQUEST_MAX } from '../base/limits.ts';
import type { DatasetJson, TableResult, TableResults } from '../protocol/api/datasets.ts';
import { MEDIA_TYPES, TABLES_TYPE } from '../protocol/api/media-types.ts';
import type { Datasets, KeepOptions } from './datasets.ts';
import { type Columns, copyOfColumns, type TableLike } from './table-like.ts';
import { asPolarisError, errorIn } from './transport/answers.ts';
import type { Retries } from './transport/retries.ts';
import { Upload } from './transport/upload.ts';

export interface StoreOptions extends KeepOptions {
  /**
   * Name of the dataset. By default a random UUID, so that two programs that store equal tables do not share a name.
   */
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
  return datasets.put(name, await streamOf(copyOfColumns(table)), {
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
  // All tables are copied before the first wait, since the caller may change them afterwards.
  const copies = new Map<string, Table | Columns>();
  for (const [name, table] of entries) {
    try {
      copies.set(name, copyOfColumns(table));
    } catch (thrown) {
      outcome.failed.set(name, asPolarisError(thrown));
    }
  }
  const sized: SizedTable[] = [];
  for (const [name, table] of copies) {
    copies.delete(name);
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
async function streamOf(given: Table | Columns): Promise<() => AsyncIterable<Uint8Array>> {
  const [{ tableWithKeys }, { writeArrowStream }, { plainSchema }, { nullableIn, plainBatch }] = await Promise.all([
    import('./given-keys.ts'),
    import('../data/arrow/arrow-stream.ts'),
    import('../data/arrow/table-schema.ts'),
    import('../data/arrow/plain-columns.ts'),
  ]);
  const table = tableWithKeys(given);
  const schema = nullableIn(table.batches)(table.schema);
  async function* batches(): AsyncGenerator<RecordBatch> {
    // An empty batch of apache-arrow may lack its columns; the schema is written in any case.
    for (const batch of table.batches) if (batch.numRows > 0) yield plainBatch(batch, schema);
  }
  return () => writeArrowStream(batches(), plainSchema(schema));
}

/**
 * The length precedes each table in the request. The table is encoded twice for that, because buffering it would double
 * the memory.
 */
async function sizedTable(name: string, table: Table | Columns): Promise<SizedTable> {
  const open = await streamOf(table);
  let bytes = 0;
  for await (const chunk of open()) bytes += chunk.length;
  return { name, bytes, open };
}

/** Time for the commit of each table's name, on a slow disk. */
const CLIENT_NAMING_MS = 500;

interface SizedTable {
  readonly name: string;
  readonly bytes: number;
  /** Returns the same bytes from the start at each call. */
  readonly open: () => AsyncIterable<Uint8Array>;
}

/** The stored and the failed tables, by name. */
interface BatchOutcome {
  readonly stored: Map<string, DatasetJson>;
  readonly failed: Map<string, PolarisError>;
}

/**
 * Sends as many tables as one request may have, and adds each to `stored` or `failed`. A retry sends only the tables
 * that are not stored and whose error is retryable.
 *
 * @throws any error of a source
 */
async function sendTables(
  retries: Retries,
  tables: readonly SizedTable[],
  options: KeepOptions,
  { stored, failed }: BatchOutcome,
): Promise<void> {
  const waiting = new Map(tables.map((table) => [table.name, table]));
  const unsure = { outcome: false };
  const settle = (result: TableResult, url: string): PolarisError | null => {
    const { name, dataset, problem } = result;
    if (name === null || !waiting.has(name)) return null;
    if (dataset !== null) {
      waiting.delete(name);
      stored.set(name, dataset);
      return null;
    }
    const error = conflictError(errorIn(problem, problem?.status ?? 0, url), unsure.outcome);
    failed.set(name, error);
    if (error.row.retry && error.code !== 'OUTCOME_UNKNOWN') return error;
    waiting.delete(name);
    return null;
  };
  try {
    await retries.run({ triesMin: CLIENT_SEND_TRIES_MIN, unsure }, async (node, tryMs) => {
      const sent = [...waiting.values()];
      const answerMs = sent.length * CLIENT_NAMING_MS;
      const headers = { 'content-type': TABLES_TYPE };
      const how = { method: 'POST', path: '/v1/datasets', headers, answerMs } as const;
      const tried = await new Upload(() => framesOf(sent, options), how).send<TableResults>(node, tryMs);
      if (!tried.ok) return tried;
      const again = tried.value.results.map((result) => settle(result, node.url)).find((error) => error !== null);
      return again === undefined ? { ok: true, value: null } : { ok: false, error: again };
    });
  } catch (thrown) {
    if (!(thrown instanceof PolarisError)) throw thrown;
    for (const name of waiting.keys()) failed.set(name, failed.get(name) ?? thrown);
  }
  for (const name of stored.keys()) failed.delete(name);
}

/** A conflict after an attempt without a response may be the effect of that attempt. */
function conflictError(error: PolarisError, unsure: boolean): PolarisError {
  if (error.code !== 'DATASET_CONFLICT' || !unsure) return error;
  const detail = `perhaps from an earlier attempt without a response: ${error.detail}`;
  return new PolarisError('OUTCOME_UNKNOWN', detail, { cause: error });
}

async function* framesOf(
  tables: readonly SizedTable[],
  { ttlMs, pinned = false, ifVersion }: KeepOptions,
): AsyncGenerator<Uint8Array> {
  const expected = ifVersion === 'none' ? 0 : (ifVersion ?? null);
  for (const { name, bytes, open } of tables) {
    yield Buffer.from(`${JSON.stringify({ name, bytes, ttlMs: ttlMs ?? null, pinned, expected })}\n`);
    yield* open();
  }
}
