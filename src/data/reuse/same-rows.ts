/**
 * Compares two stored tables row by row, however the rows are divided into batches.
 */
import { createHash, randomFillSync } from 'node:crypto';
import type { Handle } from '../../base/tables/handle.ts';
import { arrowFileOf } from '../blobs/stored-table.ts';
import type { Readable } from './match-tables.ts';
import { DIGEST_WORDS, RowDigester } from './row-digests.ts';

/** Both tables must have the same schema. @throws PolarisError BLOB_MISSING */
export async function haveSameRows(blobStore: Readable, one: Handle, other: Handle): Promise<boolean> {
  const key = randomFillSync(new Int32Array(DIGEST_WORDS));
  return (await digestOf(blobStore, one, key)) === (await digestOf(blobStore, other, key));
}

async function digestOf(blobStore: Readable, { hash, bytes }: Handle, key: Int32Array): Promise<string> {
  const file = await arrowFileOf(await blobStore.open(hash, bytes));
  const digester = new RowDigester([file.schema, file.schema], key, null, true);
  const digest = createHash('sha256');
  for await (const batch of file.batches())
    digest.update(digester.digests({ batch, files: null }, new Uint8Array(batch.numRows)));
  return digest.digest('hex');
}
