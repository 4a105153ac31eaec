/**
 * Resolves a name of rows: a dataset, a stream or `ID.result`. A job's `input`, its Master's `plan` and its broadcast
 * tables all use this resolver, on the leader.
 *
 * Invariant: a name is resolved only in the namespace of the context, so a Master reaches nothing that its job could
 * not have as input.
 */

import type { FastifyRequest } from 'fastify';
import { PolarisError } from '../../base/errors.ts';
import { hasCode, unless } from '../../base/failures/expected-errors.ts';
import { DATASET_NAME_LENGTH_MAX } from '../../base/limits.ts';
import { SINCE } from '../../base/protocol.ts';
import { headOf } from '../../base/text/cut-text.ts';
import type { DatasetJson, ResultTableJson } from '../../protocol/api/datasets.ts';
import { isResultName } from '../../protocol/api/job-tables.ts';
import { isDatasetName } from '../../state/model/dataset-registry.ts';
import type { StreamView } from '../../state/model/stream-types.ts';
import type { StateView } from '../../state/model/views.ts';
import { slicesOf } from '../../state/streams/slices.ts';
import type { NamedRows } from '../../worker/jobhost/masters/job-preparation.ts';
import { lookUp } from '../datasets/queried-tables.ts';
import { findResult } from '../datasets/result-table.ts';
import type { DataContext, HttpContext } from '../request/context.ts';
import { atLeader } from '../request/forward.ts';
import { readTable } from '../request/node-calls.ts';
import { streamAtLeader } from '../streams/stream-json.ts';

export type StreamRows = Pick<StreamView, 'id' | 'start' | 'end' | 'columnChanges'>;

/** A row count, and a version that differs if the count no longer holds for a job over these rows. */
interface RowCount {
  readonly rows: number;
  readonly version: number;
}

interface FoundRows extends NamedRows, RowCount {
  readonly stream: StreamRows | null;
}

/** @throws PolarisError NOT_FOUND, NO_LEADER, and the errors of `findResult` */
export async function findRows(context: HttpContext, name: string): Promise<FoundRows> {
  const find = () => readTable(context.api, 'linearizable', (table) => rowsIn(context, table, name));
  try {
    return await find();
  } catch (thrown) {
    if (!hasCode(thrown, 'JOB_NOT_FOUND') || (await context.importResult?.(name)) !== true) throw thrown;
    return find();
  }
}

/** Like `findRows`, but every unknown name is NOT_FOUND, which is the code that Masters catch. */
export function findForMaster(context: HttpContext, name: string): Promise<FoundRows> {
  return findRows(context, name).catch((thrown) => rejectForMaster(name, thrown));
}

/** Counts rows for a Master on any node. A node that does not lead asks the leader, with the request's token. */
export async function countForMaster(context: HttpContext, request: FastifyRequest, name: string): Promise<RowCount> {
  // Job code can pass any text, which must not become part of a path.
  if (!isDatasetName(name)) throw notFound(name, 'dataset');
  if (context.api.leads()) return findForMaster(context, name);
  const question = { request, method: 'GET', path: `/v1/datasets/${name}/info`, write: false };
  const found = await atLeader<DatasetJson | FoundRows>(context, question, () => findForMaster(context, name)).catch(
    unless('NOT_FOUND'),
  );
  if (found !== null) return 'stream' in found ? found : countOfDataset(found);
  const stream = await streamAtLeader(context, request, name).catch(unless('NOT_FOUND'));
  if (stream !== null) return countOfStream(stream);
  if (!isResultName(name)) throw notFound(name, 'dataset');
  const { results: [result] = [] } = await lookUp(context, request, [name]).catch((thrown) =>
    rejectForMaster(name, thrown),
  );
  if (result === undefined) throw notFound(name, 'dataset');
  return countOfResult(result);
}

function rowsIn(context: HttpContext, table: StateView, name: string): FoundRows {
  // Job code can pass any text, such as a name that is qualified with another namespace.
  if (!isDatasetName(name)) throw notFound(name);
  const dataset = table.dataset(name);
  if (dataset !== undefined) return { ...countOfDataset(dataset), stream: null, store: async () => dataset.handle };
  const stream = table.stream(name);
  if (stream !== undefined) return rowsOfStream(context, stream, name);
  const result = findResult(table, name);
  if (result === null) throw notFound(name);
  const store = async (keepsMixedLists: boolean) =>
    (await import('../datasets/copied-rows.ts')).copyResult(withData(context), result, keepsMixedLists);
  return { ...countOfResult(result), stream: null, store };
}

function rowsOfStream(context: HttpContext, view: StreamView, name: string): FoundRows {
  const { id, start, end, columnChanges, chunks } = view;
  const stream = { id, start, end, columnChanges };
  const slices = slicesOf(chunks, stream);
  const store = async (isExact: boolean) => {
    if (slices.length === 0) throw new PolarisError('WRONG_STATE', `stream "${name}" has no rows`);
    const listsKeys = isExact && context.api.refusalBefore(SINCE.markedValues) === null;
    const { copyStream } = await import('../datasets/copied-rows.ts');
    return copyStream(withData(context), slices, columnChanges, listsKeys);
  };
  return { ...countOfStream(stream), stream, store };
}

function countOfDataset({ version, handle }: Pick<DatasetJson, 'version' | 'handle'>): RowCount {
  return { rows: handle.rows, version };
}

/** A stream needs no version, since a job over it also gets the rows that are appended later. */
function countOfStream({ start, end }: Pick<StreamView, 'start' | 'end'>): RowCount {
  return { rows: end - start, version: 0 };
}

/** The row count serves as the version of a result. Its handles cannot, since they change when outputs are merged. */
function countOfResult({ handles }: ResultTableJson): RowCount {
  const rows = handles.reduce((sum, handle) => sum + handle.rows, 0);
  return { rows, version: rows };
}

function withData(context: HttpContext): DataContext {
  const { data } = context;
  if (data === undefined) throw new PolarisError('BAD_OPTION', 'this node has no blob store for batches');
  return { ...context, data };
}

function notFound(name: string, what = 'dataset or stream'): PolarisError {
  return new PolarisError('NOT_FOUND', `there is no ${what} "${headOf(name, DATASET_NAME_LENGTH_MAX)}"`);
}

function rejectForMaster(name: string, thrown: unknown): never {
  if (hasCode(thrown, 'NOT_FOUND')) throw notFound(name, 'dataset');
  if (!hasCode(thrown, 'JOB_NOT_FOUND')) throw thrown;
  throw new PolarisError('NOT_FOUND', `there is no dataset "${name}", and ${thrown.detail}`);
}
