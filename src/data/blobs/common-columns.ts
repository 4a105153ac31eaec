/**
 * The columns of a result whose outputs were made of plain rows, and so may each have others (data/rows/row-shape.ts).
 *
 * Loaded on demand, because it needs Arrow.
 */

import type { Schema } from 'apache-arrow';
import type { BlobHash } from '../../base/handle.ts';
import { isInferred } from '../rows/row-batches.ts';
import { RowShape } from '../rows/row-shape.ts';
import { BLOB_SOCKETS_MAX } from './blob-peers.ts';
import type { BlobSource } from './replicated-blob-store.ts';
import { arrowFileOf } from './stored-table.ts';

interface Stored {
  readonly hash: BlobHash;
  readonly bytes?: number;
}

/** Thousands are read before the first row is sent, and each waits for a disk or another node: one for each connection to it. */
const FOOTERS_AT_ONCE = BLOB_SOCKETS_MAX;

/** Reads the footer of each output. Null if the first one says that all have its columns. @throws PolarisError BLOB_MISSING, BAD_SCHEMA */
export async function commonColumns(
  blobStore: BlobSource,
  outputs: Iterable<Stored>,
  keepsKinds = true,
): Promise<Schema | null> {
  let shape: RowShape | null = null;
  const all = [...outputs];
  for (let at = 0, count = 1; at < all.length; at += count, count = FOOTERS_AT_ONCE) {
    const files = all.slice(at, at + count).map(({ hash, bytes }) => blobStore.open(hash, bytes).then(arrowFileOf));
    for (const { schema } of await Promise.all(files)) {
      if (!isInferred(schema)) return null;
      shape ??= new RowShape();
      shape.addFields(schema.fields);
    }
  }
  return shape?.outputSchema(keepsKinds) ?? null;
}
