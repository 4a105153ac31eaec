/**
 * Arrow streams: a schema followed by batches. The format between nodes and over HTTP.
 *
 * The reader checks limits before it allocates memory and holds one batch; `arrow-batch.ts` says why apache-arrow's
 * reader is not used. The writer produces one chunk per batch, unless that takes a large copy.
 *
 * Invariant: a reader gets all batches that were written, or a prefix followed by an error. A stream without its end
 * marker is an error, because a broken connection looks the same.
 */
import type { RecordBatch, Schema } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import { BATCH_BYTES_MAX, BLOB_BYTES_MAX, WHOLE_BATCH_BYTES_MAX } from '../../base/limits.ts';
import { MIB } from '../../base/units.ts';
import { BatchReader } from './arrow-batch.ts';
import { type ArrowMessage, CONTINUATION, readMessage, requireMetadataBytes } from './arrow-message.ts';
import { readSchema } from './arrow-schema.ts';
import { ArrowEncoder, joinSmall } from './arrow-writer.ts';
import { batchBytes, cutBatch } from './batch-cutter.ts';
import { plainBytesOf } from './batch-parts.ts';
import { BorrowedBuffer } from './buffer-pool.ts';
import { emptyBatch } from './column-builder.ts';
import { readLargeBatch } from './large-batches.ts';
import { plainBatch } from './plain-columns.ts';
import {
  type BatchSource,
  ByteReader,
  type ByteSource,
  joinInto,
  type RangeRead,
  readRange,
  sizeOf,
} from './sources.ts';
import { requireSameSchema } from './table-schema.ts';

/** Batches up to this size are copied into one chunk. Larger ones are written as views of their buffers. */
const COPIED_BATCH_BYTES = MIB;

interface StreamOptions {
  /** Keep empty batches, which followers of a result receive as heartbeats. Default: false. */
  readonly keepsEmpty?: boolean;
  /** Each batch of a reader, or chunk of a writer, is valid only until the next one is requested. Default: false. */
  readonly lends?: boolean | undefined;
  /**
   * Writes the body of a batch above WHOLE_BATCH_BYTES_MAX to a file. Without it, a batch has at most BATCH_BYTES_MAX.
   */
  readonly spool?: (body: ByteSource) => Promise<SpooledBody>;
}

interface WriteOptions extends Pick<StreamOptions, 'keepsEmpty' | 'lends'> {
  /** Even a large batch is copied into one chunk. Default: false. */
  readonly keepsWhole?: boolean;
}

interface SpooledBody extends AsyncDisposable {
  readonly bytes: number;
  readonly read: RangeRead;
}

/** Yields batches of at most BATCH_ROWS rows, and one empty batch for a table without rows. */
export async function* readArrowStream(
  source: ByteSource,
  { keepsEmpty = false, lends, spool }: StreamOptions = {},
): BatchSource {
  const bytes = new ByteReader(source);
  try {
    const first = await nextMessage(bytes, 'The first message');
    if (first?.kind !== 'schema')
      throw new PolarisError('BAD_ARROW', 'An Arrow stream must begin with a schema; this one does not.');
    await takeAll(bytes, first.bodyBytes, bodyOf(first.what));
    const reader = new BatchReader(readSchema(first.header));
    let hasYielded = false;
    for (let number = 2; ; number++) {
      const what = `Message ${number} at byte ${bytes.position}`;
      const message = await nextMessage(bytes, what, spool === undefined ? BATCH_BYTES_MAX : BLOB_BYTES_MAX);
      if (message === null) break;
      if (message.bodyBytes > WHOLE_BATCH_BYTES_MAX && spool !== undefined) {
        hasYielded = true;
        yield* readSpooled(reader, message, bytes, spool);
        continue;
      }
      // Only batches use borrowed memory, because the reader retains dictionaries.
      using memory = lends && message.kind === 'batch' ? new BorrowedBuffer(message.bodyBytes) : null;
      const body = await takeAll(bytes, message.bodyBytes, bodyOf(what), memory?.bytes);
      if (message.kind === 'schema')
        throw message.header.buffer.error('it is a second schema; a stream may have only one');
      if (message.kind === 'dictionary') {
        reader.readDictionary(message, body);
        continue;
      }
      if (plainBytesOf(message.header, body) > WHOLE_BATCH_BYTES_MAX) {
        hasYielded = true;
        const read = async (start: number, end: number) => body.subarray(start, end);
        yield* readLargeBatch(reader, message, { bytes: body.byteLength, read });
        continue;
      }
      const batch = reader.readBatch(message, body);
      if (batch.numRows === 0 && !keepsEmpty) continue;
      hasYielded = true;
      yield* cutBatch(batch);
    }
    // Data after the end would otherwise be dropped silently.
    if ((await bytes.take(1)).byteLength > 0) {
      throw new PolarisError(
        'BAD_ARROW',
        `There is data after the end of the stream, at byte ${bytes.position - 1}; send one stream per body.`,
      );
    }
    if (!hasYielded) yield emptyBatch(reader.wire.schema);
  } finally {
    await bytes.close();
  }
}

async function* readSpooled(
  reader: BatchReader,
  message: ArrowMessage,
  bytes: ByteReader,
  spool: NonNullable<StreamOptions['spool']>,
): BatchSource {
  const { bodyBytes, what, kind } = message;
  if (kind !== 'batch')
    throw new PolarisError('BATCH_TOO_LARGE', `${what} has ${bodyBytes} bytes; only batches may have so many.`);
  const start = bytes.position;
  async function* body(): ByteSource {
    while (bytes.position < start + bodyBytes) {
      const piece = await bytes.takePiece(start + bodyBytes - bytes.position);
      if (piece === null) return;
      yield piece;
    }
  }
  await using file = await spool(body());
  const missing = (found: number) => truncated(bodyOf(what), found, bodyBytes, start);
  if (file.bytes < bodyBytes) throw missing(file.bytes);
  const read = (from: number, to: number) => readRange(file.read, from, to, missing);
  yield* readLargeBatch(reader, message, { bytes: bodyBytes, read });
}

/** Null at the end marker. */
async function nextMessage(bytes: ByteReader, what: string, bodyBytesMax?: number): Promise<ArrowMessage | null> {
  let length = await takeLength(bytes, what);
  if (length === CONTINUATION) length = await takeLength(bytes, what);
  if (length === 0) return null;
  requireMetadataBytes(length, what);
  return readMessage(await takeAll(bytes, length, what), what, bodyBytesMax);
}

async function takeLength(bytes: ByteReader, what: string): Promise<number> {
  const prefix = await takeAll(bytes, 4, what);
  return new DataView(prefix.buffer, prefix.byteOffset, 4).getUint32(0, true);
}

function bodyOf(what: string): string {
  return `The body of ${what.charAt(0).toLowerCase()}${what.slice(1)}`;
}

async function takeAll(bytes: ByteReader, length: number, what: string, into?: Uint8Array): Promise<Uint8Array> {
  const start = bytes.position;
  const taken = await bytes.take(length, into);
  if (taken.byteLength === length) return taken;
  throw truncated(what, taken.byteLength, length, start);
}

function truncated(what: string, found: number, length: number, start: number): PolarisError {
  return new PolarisError('BAD_ARROW', `${what} is truncated: ${found} of ${length} bytes follow at byte ${start}.`);
}

/**
 * Yields one chunk for the schema, one per batch, and one for the end. A chunk is copied into one buffer, so that a
 * receiver over HTTP gets a complete batch at once. A large batch is not copied, and must not change while its chunks
 * are in use.
 */
export async function* writeArrowStream(
  batches: BatchSource,
  schema?: Schema,
  { keepsEmpty = false, keepsWhole = false, lends = false }: WriteOptions = {},
): ByteSource {
  let encoder: ArrowEncoder | null = null;
  let written: Schema | null = null;
  const begin = (first: Schema): ArrowEncoder => {
    written = first;
    encoder = ArrowEncoder.stream(first);
    return encoder;
  };
  if (schema !== undefined) yield Buffer.concat(begin(schema).start());
  for await (const given of batches) {
    const batch = plainBatch(given);
    if (encoder === null) yield Buffer.concat(begin(batch.schema).start());
    else requireSameSchema(written!, batch.schema);
    if (batch.numRows === 0 && !keepsEmpty) continue;
    for (const part of cutBatch(batch)) {
      const chunks = encoder!.batch(part);
      if (!keepsWhole && batchBytes(part) > COPIED_BATCH_BYTES) yield* joinSmall(chunks);
      else yield* lends ? lendJoined(chunks) : [Buffer.concat(chunks)];
    }
  }
  if (encoder === null) throw new PolarisError('BAD_SCHEMA', 'There is no batch, so the columns are unknown.');
  yield Buffer.concat((encoder as ArrowEncoder).end());
}

/** Returns a whole stream of one batch. Most parts are views of the batch's buffers. */
export function streamParts(given: RecordBatch): Uint8Array[] {
  const batch = plainBatch(given);
  const encoder = ArrowEncoder.stream(batch.schema);
  const parts = encoder.start();
  for (const part of batch.numRows === 0 ? [] : cutBatch(batch)) parts.push(...encoder.batch(part));
  return [...parts, ...encoder.end()];
}

function* lendJoined(chunks: readonly Uint8Array[]): Generator<Uint8Array> {
  using joined = new BorrowedBuffer(sizeOf(chunks));
  yield joinInto(joined.bytes, chunks);
}
