/**
 * Task blobs: connects job hosts to the blobs of the cluster.
 *
 * Job code is untrusted. A file that it wrote is validated batch by batch while its bytes are stored, so every blob
 * with a handle is a valid Arrow file. The Arrow modules are loaded on first use.
 */

import { constants, open } from 'node:fs/promises';
import { PolarisError } from '../../base/errors.ts';
import { BLOB_BYTES_MAX, INLINE_BYTES_MAX } from '../../base/limits.ts';
import type { Handle } from '../../base/tables/handle.ts';
import { rangeText } from '../../base/text/range-text.ts';
import type { Range } from '../../base/types.ts';
import type { BlobRows, TaskBlobs, TransferObserver } from '../../protocol/interfaces/env.ts';
import type { InlineOutput } from '../../state/model/inline-outputs.ts';
import type { ArrowFile } from '../arrow/arrow-file.ts';
import { type BatchSource, type ByteSource, bytesOf } from '../arrow/sources.ts';
import { reported } from '../spool.ts';
import { openWithRetry } from './blob-retry.ts';
import { LastBatches } from './last-batches.ts';
import type { BlobSource, ReplicatedBlobStore } from './replicated-blob-store.ts';
import type { BlobStore } from './store/blob-store.ts';
import { noteColumns } from './stored-columns.ts';
import { arrowFileOf } from './stored-table.ts';

type BlobSink = Pick<ReplicatedBlobStore, 'store'>;

/** Reads rows in a cheaper way than `fromBlob` where it can. */
interface RowReader {
  read(rows: BlobRows, fromBlob: (rows: BlobRows) => BatchSource, signal: AbortSignal): BatchSource;
}

type Stored = ReturnType<TaskBlobs['storeFile']>;

export function createTaskBlobs(
  blobStore: Pick<ReplicatedBlobStore, 'open' | 'store'> & Pick<BlobStore, 'link' | 'locate'>,
  mayInline = (): boolean => false,
  cuts: RowReader | null = null,
): TaskBlobs {
  const lastBatches = new LastBatches();
  const storeFor = (isForMaster = false, sent?: TransferObserver['sent']): BlobSink => ({
    store: (source, maxBytes) => blobStore.store(sent ? counted(source, sent) : source, maxBytes, isForMaster),
  });
  return {
    storeFile: (path, signal, isForMaster, sent) => storeFile(storeFor(isForMaster, sent), path, signal),
    storeBytes: async (content, isForMaster, sent) => {
      const { readArrowBytes } = await import('../arrow/arrow-file.ts');
      const file = await readArrowBytes(content);
      return storeTable(storeFor(isForMaster, sent), file.validatedBytes(), () => file);
    },
    inline: (content) => (content.length <= INLINE_BYTES_MAX && mayInline() ? inline(content) : null),
    readBytes: async ({ hash, bytes }, range) => bytesOf((await blobStore.open(hash, bytes)).read(range)),
    rows(parts, signal, observe) {
      const read = (part: BlobRows) =>
        lastBatches.read(part, (rest) => batchesOf(blobStore, { ...rest, lends: true, observe }, signal));
      return rows(parts, (part) =>
        cuts === null || lastBatches.has(part) ? read(part) : cuts.read(part, read, signal),
      );
    },
    link: async ({ hash }, path) => blobStore.link?.(hash, path) ?? false,
    locate: async ({ hash }) => blobStore.locate?.(hash) ?? null,
    async open(handle) {
      const { bytes, read } = await blobStore.open(handle.hash, handle.bytes);
      return { bytes, read: (lends) => read(undefined, lends) };
    },
  };
}

async function* counted(source: ByteSource, sent: TransferObserver['sent']): ByteSource {
  let bytes = 0;
  for await (const chunk of source) {
    bytes += chunk.length;
    yield chunk;
    sent(bytes);
  }
}

async function inline(content: Uint8Array): Promise<Omit<InlineOutput, keyof Range>> {
  const { describeInline } = await import('./inline-file.ts');
  return { ...(await describeInline(content)), stamp: 0, content };
}

async function storeFile(blobStore: BlobSink, path: string, signal: AbortSignal): Stored {
  const { readArrowHandle } = await import('../arrow/arrow-file.ts');
  // Job code could have put a symbolic link there; it is not followed.
  await using handle = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW);
  const before = await handle.stat();
  if (!before.isFile()) throw new PolarisError('BAD_ARROW', 'The output of the task is not a regular file.');
  const file = await readArrowHandle(handle);
  async function* unchanged(): ByteSource {
    yield* reported(file.validatedBytes(), () => signal.throwIfAborted());
    if ((await handle.stat()).mtimeMs !== before.mtimeMs)
      throw new PolarisError('BAD_ARROW', 'The output of the task changed while it was stored.');
  }
  const stored = await storeTable(blobStore, unchanged(), () => file);
  noteColumns(stored.handle.hash, file);
  return stored;
}

interface StoreRowsOptions {
  readonly maxBytes?: number | undefined;
  readonly emittedCounts?: (() => string | null) | undefined;
}

/** Stores batches as one Arrow file, on enough voters. */
export async function storeRows(
  blobStore: BlobSink,
  batches: BatchSource,
  origins?: () => string | null,
  { maxBytes, emittedCounts }: StoreRowsOptions = {},
): Stored {
  const { writeArrowFile } = await import('../arrow/arrow-file.ts');
  const file = writeArrowFile(batches, origins, emittedCounts);
  return storeTable(blobStore, file, file.result, maxBytes);
}

/** @param describe is called after the last byte */
async function storeTable(
  blobStore: BlobSink,
  file: ByteSource,
  describe: () => Pick<ArrowFile, 'schema' | 'rows'> & Partial<Pick<ArrowFile, 'valued'>>,
  maxBytes = BLOB_BYTES_MAX,
): Stored {
  const { schemaHash } = await import('../arrow/table-schema.ts');
  const { reportedColumns } = await import('../arrow/valued-columns.ts');
  const { hash, bytes, stamp } = await blobStore.store(file, maxBytes);
  const { schema, rows: count, valued = null } = describe();
  return { handle: { hash, bytes, rows: count, schema: schemaHash(schema) }, stamp, ...reportedColumns(valued) };
}

async function* rows(parts: readonly BlobRows[], read: (part: BlobRows) => BatchSource): AsyncGenerator<Uint8Array> {
  const [{ writeArrowStream }, { joinBatches }, { withColumnRules }] = await Promise.all([
    import('../arrow/arrow-stream.ts'),
    import('../arrow/batch-joiner.ts'),
    import('../changed-columns.ts'),
  ]);
  const batches = async function* (): BatchSource {
    for (const part of parts) yield* withColumnRules(read(part), part.columns);
  };
  // The parts of a stream may have one row each.
  const joined = parts.length > 1 ? joinBatches(batches()) : batches();
  // A job host would copy a batch that spans two pieces, and its memory is limited.
  yield* writeArrowStream(joined, undefined, { keepsWhole: true, lends: true });
}

/** Reads all rows by default. @throws PolarisError BAD_DATA for rows beyond the end of the blob. */
export async function* batchesOf(
  blobStore: BlobSource,
  {
    handle,
    start = 0,
    end = handle.rows,
    lends,
    observe,
  }: Partial<Range> & {
    readonly handle: Handle;
    readonly lends?: boolean;
    readonly observe?: (() => TransferObserver) | undefined;
  },
  signal: AbortSignal,
  opened?: (file: ArrowFile) => void,
): BatchSource {
  const file = await arrowFileOf(await openWithRetry(blobStore, handle.hash, signal, handle.bytes, observe));
  if (start < 0 || end < start || end > file.rows) {
    throw new PolarisError(
      'BAD_DATA',
      `rows ${rangeText(start, end)} were requested, but the blob has ${file.rows} rows`,
    );
  }
  opened?.(file);
  yield* file.batches(start, end, lends);
}
