/**
 * The rows of `ID.result` and of a stream as one table. A job's input or broadcast table must be one blob, so the
 * leader copies the rows into a dataset that expires after an hour. The new job holds the blob, which thus outlives the
 * dataset and the source.
 *
 * The dataset's name is derived from the source's blobs, so a request that is repeated after a slow copy finds it.
 *
 * Loaded on demand, because it needs Arrow.
 */

import { createHash } from 'node:crypto';
import { Schema } from 'apache-arrow';
import type { Handle } from '../../base/tables/handle.ts';
import { joinBatches } from '../../data/arrow/batch-joiner.ts';
import { emptyBatch } from '../../data/arrow/column-builder.ts';
import type { BatchSource } from '../../data/arrow/sources.ts';
import { stdoutAsText } from '../../data/program-output.ts';
import { withExactColumnOf } from '../../data/rows/exact-rows.ts';
import { typedBatch, withMixedValues } from '../../data/rows/shown-columns.ts';
import type { ResultTableJson } from '../../protocol/api/datasets.ts';
import type { ColumnRule, Slice } from '../../state/model/stream-types.ts';
import { qualified } from '../../state/namespaces/namespace.ts';
import { WITH_KEY_LISTS } from '../../state/streams/column-rules.ts';
import type { DataContext, DataPlane } from '../request/context.ts';
import { change, readTable } from '../request/node-calls.ts';
import { commonReader, readPart, storeBatches } from './table-bytes.ts';

/** Lifetime of the dataset, which is much longer than a submit takes. */
const TTL_MS = 3_600_000;

/** The copies in progress on each node, by the qualified name of their dataset. */
const copiesOf = new WeakMap<DataPlane, Map<string, Promise<Handle>>>();

/**
 * Reads the rows of a result. Raw stdout is decoded as text, which is what programs, URLs and queries take.
 *
 * @param isExact the reader gets plain values, and so the rows as they were emitted
 * @throws PolarisError BAD_DATA, BLOB_MISSING
 */
export function resultBatches(
  blobStore: DataPlane['blobStore'],
  { handles, raw }: ResultTableJson,
  isExact = false,
): BatchSource {
  async function* stored(): BatchSource {
    if (handles.length === 0) return yield emptyBatch(new Schema([]));
    const read = await commonReader(blobStore, handles, withExactColumnOf);
    const convert = isExact ? withMixedValues : typedBatch;
    for (const handle of handles) for await (const batch of read({ ...handle, isExact })) yield convert(batch);
  }
  return joinBatches(raw && handles.length > 0 ? stdoutAsText(stored(), { isStrict: true }) : stored());
}

/**
 * Copies a result into one blob, and returns its handle. Runs on the leader.
 *
 * @param keepsMixedLists the job restores the type of each value in a mixed column or list. Other jobs get text.
 * @throws PolarisError BLOB_MISSING, BLOB_TOO_LARGE, TOO_FEW_COPIES, QUOTA_EXCEEDED
 */
export function copyResult(context: DataContext, result: ResultTableJson, keepsMixedLists: boolean): Promise<Handle> {
  const name = nameOf('result', JSON.stringify([result.job, result.handles]) + (keepsMixedLists ? 'mixed values' : ''));
  const read = () => resultBatches(context.data.blobStore, result, keepsMixedLists);
  return copyOnce(context, name, result.handles, read);
}

/** Like `copyResult`, for some rows of a stream. @param isExact the copy records the keys that a row lacks */
export function copyStream(
  context: DataContext,
  slices: readonly Slice[],
  changes: readonly ColumnRule[],
  isExact: boolean,
): Promise<Handle> {
  const columns = isExact ? [...changes, WITH_KEY_LISTS] : changes;
  async function* stored(): BatchSource {
    for (const { handle, offset, start, end } of slices) {
      const { hash, bytes } = handle;
      const rows = { from: offset, to: offset + end - start };
      yield* readPart(context.data.blobStore, { hash, bytes, ...rows, columns, isExact });
    }
  }
  const handles = slices.map(({ handle }) => handle);
  return copyOnce(context, nameOf('stream', JSON.stringify([slices, columns])), handles, () => joinBatches(stored()));
}

function nameOf(kind: 'result' | 'stream', source: string): string {
  return `${kind}-${createHash('sha256').update(source).digest('hex').slice(0, 32)}`;
}

function copyOnce(
  context: DataContext,
  name: string,
  sources: readonly Handle[],
  read: () => BatchSource,
): Promise<Handle> {
  const copies = copiesOf.get(context.data) ?? new Map<string, Promise<Handle>>();
  copiesOf.set(context.data, copies);
  const key = qualified(context.namespace, name);
  const copying = copies.get(key) ?? copy(context, name, sources, read).finally(() => copies.delete(key));
  copies.set(key, copying);
  return copying;
}

async function copy(
  { api, data }: DataContext,
  name: string,
  sources: readonly Handle[],
  read: () => BatchSource,
): Promise<Handle> {
  const known = await readTable(api, 'local', (table) => table.dataset(name));
  if (known !== undefined) return known.handle;
  const release = data.blobStore.retain(sources.map(({ hash }) => hash));
  const stored = await storeBatches(data, read()).finally(release);
  await change(api, { kind: 'put-dataset', name, ...stored, expected: null, ttlMs: TTL_MS, pinned: false });
  return stored.handle;
}
