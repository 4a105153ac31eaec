/**
 * Retries for blobs: repeats a step with exponential backoff until it succeeds, fails permanently, or its signal
 * aborts.
 *
 * An unreachable node is not an error of the task that needs the blob, so it must not consume the task's attempts.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { PolarisError } from '../../base/errors.ts';
import type { BlobHash } from '../../base/handle.ts';
import type { OpenBlob, ReplicatedBlobStore } from './replicated-blob-store.ts';
import type { ByteRange } from './store/blob-store.ts';

/** Wait before the first retry. It doubles with each one, up to BLOB_RETRY_MS_MAX. */
export const BLOB_RETRY_MS_MIN = 100;
export const BLOB_RETRY_MS_MAX = 5_000;

/** @throws errors that are not retryable, and the signal's reason. */
export async function withRetry<T>(signal: AbortSignal, step: () => Promise<T>): Promise<T> {
  for (let waitMs = BLOB_RETRY_MS_MIN; ; waitMs = Math.min(2 * waitMs, BLOB_RETRY_MS_MAX)) {
    try {
      return await step();
    } catch (thrown) {
      if (signal.aborted || !(thrown instanceof PolarisError && thrown.row.retry)) throw thrown;
    }
    await sleep(waitMs, undefined, { signal });
  }
}

/** Opens a blob whose reads resume at the position where they failed. */
export async function openWithRetry(
  blobStore: Pick<ReplicatedBlobStore, 'open'>,
  hash: BlobHash,
  signal: AbortSignal,
  size?: number,
): Promise<OpenBlob> {
  const blob = await withRetry(signal, () => blobStore.open(hash, size));
  return {
    bytes: blob.bytes,
    read: (range = { start: 0, end: blob.bytes }, lends) => readWithRetry(blob, range, signal, lends),
  };
}

async function* readWithRetry(
  blob: OpenBlob,
  { start, end }: ByteRange,
  signal: AbortSignal,
  lends?: boolean,
): AsyncGenerator<Uint8Array> {
  let position = start;
  let source: AsyncIterator<Uint8Array> | null = null;
  const step = async (): Promise<IteratorResult<Uint8Array>> => {
    source ??= blob.read({ start: position, end }, lends)[Symbol.asyncIterator]();
    try {
      return await source.next();
    } catch (thrown) {
      source = null;
      throw thrown;
    }
  };
  try {
    for (;;) {
      const { value, done } = await withRetry(signal, step);
      if (done === true) return;
      position += value.length;
      yield value;
    }
  } finally {
    await (source as AsyncIterator<Uint8Array> | null)?.return?.();
  }
}
