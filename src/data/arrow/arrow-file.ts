/**
 * Arrow files: batches in one blob, of which any range of rows can be read without the rest.
 *
 * The footer stores the position of each batch but not its number of rows, so finding a row would require reading the
 * header of every batch before it. Files written here also store the row counts, in the metadata of the schema, which
 * other readers ignore. For other files the headers are read when the file is opened.
 *
 * Invariants: `batches(from, to)` yields exactly the rows `[from, to)`, and reads only batches that contain some of
 * them · blocks do not overlap, so a file cannot expand to more than its size · a batch whose number of rows differs
 * from the index is an error.
 */

import { Schema } from 'apache-arrow';
import { assert } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import { WHOLE_BATCH_BYTES_MAX } from '../../base/limits.ts';
import { ORIGINS_KEY, ORIGINS_LENGTH_MAX } from '../../base/row-origins.ts';
import { firstIndex } from '../../base/search.ts';
import { MIB } from '../../base/units.ts';
import { BatchReader } from './arrow-batch.ts';
import { type ArrowMessage, CONTINUATION, readMessage, requireMetadataBytes } from './arrow-message.ts';
import { readSchema } from './arrow-schema.ts';
import { ArrowEncoder, joinSmall, parseRowCounts, ROW_COUNTS_KEY } from './arrow-writer.ts';
import { cutBatch, sliceRows } from './batch-cutter.ts';
import { rowsOf } from './batch-parts.ts';
import { emptyBatch } from './column-builder.ts';
import { FlatBuffer } from './flatbuffer.ts';
import { readLargeBatch } from './large-batches.ts';
import { plainBatch } from './plain-columns.ts';
import { type BatchSource, type ByteSource, type RangeRead, readRange } from './sources.ts';
import { requireSameSchema } from './table-schema.ts';

/** 24 bytes per batch, so more than a million batches. */
export const ARROW_FOOTER_BYTES_MAX = 32 * MIB;

export interface ArrowFile {
  readonly schema: Schema;
  readonly rows: number;
  /** Number of rows of each batch. */
  readonly rowsOfBatches: readonly number[];
  /** Of an output: which points emitted its rows, as unchecked text (row-origins.ts); null if it does not say. */
  readonly origins: string | null;
  /** Yields the rows `[from, to)`; all by default. */
  batches(from?: number, to?: number): BatchSource;
}

export interface ArrowFileInfo {
  readonly schema: Schema;
  readonly rows: number;
  readonly bytes: number;
}

/** The bytes of a file. `result` may be called after the last one was read. */
export interface ArrowFileSource extends ByteSource {
  result(): ArrowFileInfo;
}

/** Holds one batch in memory. Large buffers are yielded as views of the batch. `origins` is called after the last one. */
export function writeArrowFile(batches: BatchSource, origins?: () => string | null): ArrowFileSource {
  let written: ArrowFileInfo | null = null;
  async function* write(): ByteSource {
    let encoder: ArrowEncoder | null = null;
    let schema = new Schema([]);
    let [rows, bytes] = [0, 0];
    const count = function* (chunks: readonly Uint8Array[]): Generator<Uint8Array> {
      for (const chunk of chunks) bytes += chunk.byteLength;
      yield* joinSmall(chunks);
    };
    for await (const given of batches) {
      const batch = plainBatch(given);
      if (encoder === null) {
        schema = withoutIndexes(batch.schema);
        encoder = ArrowEncoder.file(schema);
        yield* count(encoder.start());
      } else requireSameSchema(schema, batch.schema);
      if (batch.numRows === 0) continue;
      rows += batch.numRows;
      for (const part of cutBatch(batch)) yield* count(encoder.batch(part));
    }
    if (encoder === null) throw new PolarisError('BAD_SCHEMA', 'There is no batch, so the columns are unknown.');
    yield* count(encoder.end(origins?.()));
    written = { schema, rows, bytes };
  }
  return {
    [Symbol.asyncIterator]: () => write()[Symbol.asyncIterator](),
    result: () => {
      assert(written !== null, 'the result is known once the file is complete');
      return written;
    },
  };
}

/** Row counts and origins in the metadata of an input schema belong to the file it came from. */
function withoutIndexes(schema: Schema): Schema {
  if (!schema.metadata.has(ROW_COUNTS_KEY) && !schema.metadata.has(ORIGINS_KEY)) return schema;
  const metadata = new Map(schema.metadata);
  metadata.delete(ROW_COUNTS_KEY);
  metadata.delete(ORIGINS_KEY);
  return new Schema(schema.fields, metadata);
}

const MAGIC = 'ARROW1';
/** Length of the footer and the magic bytes. */
const TRAILER_BYTES = 4 + MAGIC.length;
/** The magic bytes, padded to eight. */
const START_BYTES = 8;
/** The first read, at the end of the file. It contains the footer of all but very long files. */
const FIRST_READ_BYTES = 64 * 1024;
const FOOTER = { schema: 1, dictionaries: 2, batches: 3 } as const;
const BLOCK_BYTES = 24;

interface Block {
  readonly start: number;
  readonly metadataBytes: number;
  readonly bodyBytes: number;
}

export async function readArrowFile(read: RangeRead, bytes: number): Promise<ArrowFile> {
  const { footer, end } = await readFooter(read, bytes);
  const { root } = footer;
  const schemaTable = root.table(FOOTER.schema);
  if (schemaTable === null) throw footer.error('it has no schema');
  const wire = readSchema(schemaTable);
  const schema = withoutIndexes(wire.schema);
  const reader = new BatchReader({ schema, columns: wire.columns });
  for (const block of readBlocks(footer, FOOTER.dictionaries, end)) {
    const { message, body } = await readBlock(read, block);
    if (message.kind !== 'dictionary') throw message.header.buffer.error('it is not a dictionary');
    reader.readDictionary(message, body);
  }
  const blocks = readBlocks(footer, FOOTER.batches, end);
  const index = wire.schema.metadata.get(ROW_COUNTS_KEY) ?? '-';
  const rowsOfBatches = parseRowCounts(index, blocks.length) ?? (await readRowCounts(read, blocks));
  const text = wire.schema.metadata.get(ORIGINS_KEY);
  const origins = text === undefined || text.length > ORIGINS_LENGTH_MAX ? null : text;
  return new OpenFile({ read, reader, blocks, rowsOfBatches, origins });
}

interface Opened {
  readonly read: RangeRead;
  readonly reader: BatchReader;
  readonly blocks: readonly Block[];
  readonly rowsOfBatches: readonly number[];
  readonly origins: string | null;
}

class OpenFile implements ArrowFile {
  readonly schema: Schema;
  readonly rows: number;
  readonly rowsOfBatches: readonly number[];
  readonly origins: string | null;
  readonly #opened: Opened;
  /** Index of the first row of each batch, followed by the total. */
  readonly #starts: Float64Array;

  constructor(opened: Opened) {
    this.#opened = opened;
    this.rowsOfBatches = opened.rowsOfBatches;
    this.origins = opened.origins;
    this.schema = opened.reader.wire.schema;
    this.#starts = new Float64Array(opened.blocks.length + 1);
    opened.rowsOfBatches.forEach((rows, at) => {
      this.#starts[at + 1] = this.#starts[at]! + rows;
    });
    this.rows = this.#starts.at(-1) ?? 0;
  }

  async *batches(from = 0, to = this.rows): BatchSource {
    assert(from >= 0 && from <= to && to <= this.rows, 'the requested rows are in the file');
    let hasYielded = false;
    const first = from < to ? this.#batchOf(from) : this.#opened.blocks.length;
    for (let at = first; at < this.#opened.blocks.length && this.#starts[at]! < to; at++) {
      const [start, rows] = [this.#starts[at]!, this.rowsOfBatches[at]!];
      for await (const batch of this.#readBatch(at, Math.max(from - start, 0), Math.min(to - start, rows))) {
        if (batch.numRows === 0) continue;
        hasYielded = true;
        yield batch;
      }
    }
    if (!hasYielded) yield emptyBatch(this.schema);
  }

  /** Index of the batch that contains this row. */
  #batchOf(row: number): number {
    return firstIndex(this.#opened.blocks.length, (at) => this.#starts[at + 1]! > row);
  }

  /** Yields the rows `[from, to)` of a batch. */
  async *#readBatch(at: number, from: number, to: number): BatchSource {
    const { read, reader, blocks, rowsOfBatches } = this.#opened;
    const block = blocks[at]!;
    const isLarge = block.bodyBytes > WHOLE_BATCH_BYTES_MAX;
    const { message, body } = await readBlock(read, isLarge ? { ...block, bodyBytes: 0 } : block, block.bodyBytes);
    if (message.kind !== 'batch') throw message.header.buffer.error('it is not a batch');
    const rows = rowsOf(message.header, block.bodyBytes);
    if (rows !== rowsOfBatches[at])
      throw message.header.buffer.error(`it has ${rows} rows, but the index says ${rowsOfBatches[at]}`);
    if (!isLarge) {
      yield* cutBatch(sliceRows(reader.readBatch(message, body), from, to));
      return;
    }
    const bodyStart = block.start + block.metadataBytes;
    const readBody = (start: number, end: number) =>
      readPart(read, bodyStart + start, bodyStart + end, `The message at byte ${block.start}`);
    yield* readLargeBatch(reader, message, { bytes: block.bodyBytes, read: readBody }, [from, to]);
  }
}

async function readFooter(read: RangeRead, bytes: number): Promise<{ footer: FlatBuffer; end: number }> {
  const tail = await readPart(read, Math.max(0, bytes - FIRST_READ_BYTES), bytes, 'The end of the file');
  const magic = Buffer.from(tail.buffer, tail.byteOffset, tail.byteLength).toString('latin1', tail.byteLength - 6);
  if (bytes < START_BYTES + TRAILER_BYTES || magic !== MAGIC) {
    throw new PolarisError('BAD_ARROW', `The file does not end with ${MAGIC}: it is truncated or not an Arrow file.`);
  }
  const length = new DataView(tail.buffer, tail.byteOffset).getInt32(tail.byteLength - TRAILER_BYTES, true);
  const end = bytes - TRAILER_BYTES - length;
  if (length <= 0 || length > ARROW_FOOTER_BYTES_MAX || end < START_BYTES) {
    throw new PolarisError('BAD_ARROW', `The footer of the file has an invalid length: ${length} of ${bytes} bytes.`);
  }
  const footerStart = tail.byteLength - TRAILER_BYTES - length;
  const footer =
    footerStart >= 0
      ? tail.subarray(footerStart, footerStart + length)
      : await readPart(read, end, end + length, 'The footer');
  return { footer: new FlatBuffer(footer, 'The footer of the file'), end };
}

/** Positions of the batches or dictionaries, which must be in ascending order, without overlap, before the footer. */
function readBlocks(footer: FlatBuffer, slot: number, end: number): Block[] {
  const { position, count } = footer.root.vector(slot, BLOCK_BYTES);
  let before = START_BYTES;
  return Array.from({ length: count }, (_, at) => {
    const block = position + at * BLOCK_BYTES;
    const start = footer.size(block);
    const metadataBytes = footer.view.getInt32(block + 8, true);
    const bodyBytes = footer.size(block + 16);
    requireMetadataBytes(metadataBytes, `Block ${at + 1} of the file`);
    if (slot === FOOTER.dictionaries && bodyBytes > WHOLE_BATCH_BYTES_MAX) {
      throw new PolarisError(
        'BATCH_TOO_LARGE',
        `Dictionary ${at + 1} of the file has ${bodyBytes} bytes; at most ${WHOLE_BATCH_BYTES_MAX} are allowed.`,
      );
    }
    if (start < before || start + metadataBytes + bodyBytes > end) {
      throw footer.error(
        `block ${at + 1} overlaps its neighbours: it begins at byte ${start} and has ${metadataBytes} + ${bodyBytes} bytes`,
      );
    }
    before = start + metadataBytes + bodyBytes;
    return { start, metadataBytes, bodyBytes };
  });
}

/** @param expected size of the body, of which the first `bodyBytes` are read */
async function readBlock(
  read: RangeRead,
  { start, metadataBytes, bodyBytes }: Block,
  expected: number = bodyBytes,
): Promise<{ message: ArrowMessage; body: Uint8Array }> {
  const what = `The message at byte ${start}`;
  const bytes = await readPart(read, start, start + metadataBytes + bodyBytes, what);
  const message = blockMessage(bytes.subarray(0, metadataBytes), what);
  if (message.bodyBytes !== expected)
    throw message.header.buffer.error('its body has another length than the footer says');
  return { message, body: bytes.subarray(metadataBytes) };
}

/** The metadata follows its length and, since Arrow 0.15, a continuation marker. */
function blockMessage(bytes: Uint8Array, what: string): ArrowMessage {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const prefix = bytes.byteLength >= 8 && view.getUint32(0, true) === CONTINUATION ? 8 : 4;
  const length = bytes.byteLength >= prefix ? view.getInt32(prefix - 4, true) : -1;
  if (length <= 0 || length > bytes.byteLength - prefix) {
    throw new PolarisError(
      'BAD_ARROW',
      `${what}: its metadata has an invalid length: ${length} of ${bytes.byteLength} bytes.`,
    );
  }
  return readMessage(bytes.subarray(prefix, prefix + length), what, Number.POSITIVE_INFINITY);
}

/** Reads the number of rows from the header of each batch, for files without row counts. */
async function readRowCounts(read: RangeRead, blocks: readonly Block[]): Promise<number[]> {
  const rows: number[] = [];
  for (const { start, metadataBytes, bodyBytes } of blocks) {
    const what = `The message at byte ${start}`;
    const { header, kind } = blockMessage(await readPart(read, start, start + metadataBytes, what), what);
    if (kind !== 'batch') throw header.buffer.error('it is not a batch');
    rows.push(rowsOf(header, bodyBytes));
  }
  return rows;
}

function readPart(read: RangeRead, start: number, end: number, what: string): Promise<Uint8Array> {
  return readRange(read, start, end, (bytesRead) => {
    const missing = `${bytesRead} of ${end - start} bytes could be read at byte ${start}`;
    return new PolarisError('BAD_ARROW', `${what} is truncated: ${missing}.`);
  });
}
