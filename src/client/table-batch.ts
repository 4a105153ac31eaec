/**
 * Sends many tables in one request, with one result per table. A retry sends only the tables that are not stored and whose
 * error is retryable.
 */

import { PolarisError } from '../base/errors.ts';
import { CLIENT_SEND_TRIES_MIN } from '../base/limits.ts';
import type { DatasetJson, TableResult, TableResults } from '../protocol/api/datasets.ts';
import { TABLES_TYPE } from '../protocol/api/media-types.ts';
import type { KeepOptions } from './datasets.ts';
import { errorIn } from './transport/answers.ts';
import type { Retries } from './transport/retries.ts';
import { Upload } from './transport/upload.ts';

/** Time for the commit of each table's name, on a slow disk. */
const CLIENT_NAMING_MS = 500;

export interface SizedTable {
  readonly name: string;
  readonly bytes: number;
  /** Returns the same bytes from the start at each call. */
  readonly open: () => AsyncIterable<Uint8Array>;
}

/** By name of the table. */
interface BatchOutcome {
  readonly stored: Map<string, DatasetJson>;
  readonly failed: Map<string, PolarisError>;
}

/** Sends as many tables as one request may have, and adds each to `stored` or `failed`. @throws any error of a source */
export async function sendTables(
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
