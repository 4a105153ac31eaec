/**
 * ArrowEncoder: encodes Arrow streams and files with apache-arrow, one batch at a time.
 *
 * apache-arrow's writer fills an unbounded queue. Here the output is taken after each batch, so at most one encoded
 * batch is in memory. Its chunks are small headers and views of the batch's own buffers.
 */
import {
  AsyncByteQueue,
  RecordBatch,
  RecordBatchFileWriter,
  RecordBatchStreamWriter,
  type RecordBatchWriter,
  Schema,
} from 'apache-arrow';
import { assert } from '../../base/assert.ts';
import { ORIGINS_KEY } from '../../base/tables/row-origins.ts';
import { KIB } from '../../base/units.ts';
import { encodeFilled, FILLED_KEY, filledCounts } from './filled-counts.ts';
import { type FlatMessage, flatMessage } from './flat-message.ts';
import { INFERRED_KEY } from './table-schema.ts';
import { encodeValued, VALUED_KEY, valuedIn } from './valued-columns.ts';

/** Metadata key for the number of rows of each batch in a file, which the format itself does not store. */
export const ROW_COUNTS_KEY = 'polaris.rows';

/** Metadata key for the number of rows of each batch that job code has emitted, if the file joins some of them. */
export const EMITTED_COUNTS_KEY = 'polaris.emitted';

/** Only outputs above this size get FILLED_KEY in their footer. Smaller ones are quick to read in full. */
const COUNTED_BYTES_MIN = 256 * KIB;

class ChunkList extends AsyncByteQueue<Uint8Array> {
  #chunks: Uint8Array[] = [];

  override write(chunk: Uint8Array): void {
    this.#chunks.push(chunk);
  }

  take(): Uint8Array[] {
    return this.#chunks.splice(0);
  }
}

/** A position between two batches of a file. */
export interface EncoderPosition {
  readonly position: number;
  readonly batches: number;
  readonly filled: readonly number[];
}

/** Adds ROW_COUNTS_KEY, EMITTED_COUNTS_KEY, ORIGINS_KEY, FILLED_KEY and VALUED_KEY to the schema in the footer. */
class IndexedFileWriter extends RecordBatchFileWriter {
  rowCounts: number[] = [];
  emittedCounts: string | null = null;
  origins: string | null = null;
  /** The number of cells with a value in each column. Empty unless the file has plain rows. */
  filled: readonly number[] = [];
  /** The index of the first batch with a value, by the path of the column. */
  readonly #valuedFrom = new Map<string, number>();

  count(batch: RecordBatch, { metadata }: Schema): void {
    for (const { path } of metadata.has(VALUED_KEY) ? valuedIn(batch) : [])
      if (!this.#valuedFrom.has(path)) this.#valuedFrom.set(path, this.rowCounts.length);
    this.rowCounts.push(batch.numRows);
    if (metadata.has(INFERRED_KEY))
      this.filled = filledCounts(batch).map((count, at) => count + (this.filled[at] ?? 0));
  }

  /** Lists a message in the footer, which the caller writes itself. */
  addBlock({ metadataBytes, bodyBytes }: FlatMessage): void {
    this._recordBatchBlocks.push({ offset: this._position, metaDataLength: metadataBytes, bodyLength: bodyBytes });
    this._position += metadataBytes + bodyBytes;
  }

  position(): EncoderPosition {
    return { position: this._position, batches: this.rowCounts.length, filled: this.filled };
  }

  rewind({ position, batches, filled }: EncoderPosition): void {
    this.filled = filled;
    this._position = position;
    this._recordBatchBlocks.length = batches;
    this.rowCounts.length = batches;
    for (const [path, from] of this.#valuedFrom) if (from >= batches) this.#valuedFrom.delete(path);
  }

  protected override _writeFooter(schema: Schema): this {
    const metadata = new Map(schema.metadata).set(ROW_COUNTS_KEY, encodeRowCounts(this.rowCounts));
    if (this.emittedCounts !== null) metadata.set(EMITTED_COUNTS_KEY, this.emittedCounts);
    if (this.origins !== null) metadata.set(ORIGINS_KEY, this.origins);
    const rows = this.rowCounts.reduce((sum, count) => sum + count, 0);
    if (this.filled.length > 0 && this._position > COUNTED_BYTES_MIN)
      metadata.set(FILLED_KEY, encodeFilled(rows, this.filled));
    const isValued = (path: string): boolean => this.#valuedFrom.has(path);
    if (metadata.has(VALUED_KEY)) metadata.set(VALUED_KEY, encodeValued(rows, schema, isValued));
    return super._writeFooter(new Schema(schema.fields, metadata));
  }
}

export class ArrowEncoder {
  readonly #chunks = new ChunkList();
  readonly #writer: RecordBatchWriter;
  readonly #schema: Schema;

  constructor(writer: RecordBatchWriter, schema: Schema) {
    this.#writer = writer;
    this.#schema = schema;
    this.#writer.reset(this.#chunks, schema);
  }

  static stream(schema: Schema): ArrowEncoder {
    return new ArrowEncoder(new RecordBatchStreamWriter(), schema);
  }

  static file(schema: Schema): ArrowEncoder {
    return new ArrowEncoder(new IndexedFileWriter(), schema);
  }

  /** Returns the bytes before the first batch. */
  start(): Uint8Array[] {
    return this.#chunks.take();
  }

  /** The batch must have the columns of the schema. Metadata and names of list elements may differ. */
  batch(batch: RecordBatch): Uint8Array[] {
    const file = this.#writer instanceof IndexedFileWriter ? this.#writer : null;
    file?.count(batch, this.#schema);
    const flat = flatMessage(batch);
    if (flat !== null) {
      file?.addBlock(flat);
      return [...this.#chunks.take(), ...flat.chunks];
    }
    // For a different schema object apache-arrow would end this stream and begin another.
    this.#writer.write(batch.schema === this.#schema ? batch : new RecordBatch(this.#schema, batch.data));
    return this.#chunks.take();
  }

  /** The current position in a file, for `rewind`. */
  mark(): EncoderPosition {
    return this.#file.position();
  }

  /** Drops the batches after this position. The caller has truncated the file. */
  rewind(mark: EncoderPosition): void {
    this.#file.rewind(mark);
  }

  get #file(): IndexedFileWriter {
    assert(this.#writer instanceof IndexedFileWriter, 'only a file can be rewound');
    return this.#writer;
  }

  /** @param origins the row origins, if the file is an output (row-origins.ts) */
  end(origins: string | null = null, emittedCounts: string | null = null): Uint8Array[] {
    if (this.#writer instanceof IndexedFileWriter) {
      this.#writer.origins = origins;
      this.#writer.emittedCounts = emittedCounts;
    }
    this.#writer.finish();
    return this.#chunks.take();
  }
}

/** Run-length encoded: `8192*1000 77` is 1,000 batches of 8,192 rows and one of 77. */
export function encodeRowCounts(counts: readonly number[]): string {
  const runs: { rows: number; times: number }[] = [];
  for (const rows of counts) {
    const last = runs.at(-1);
    if (last?.rows === rows) last.times++;
    else runs.push({ rows, times: 1 });
  }
  return runs.map(({ rows, times }) => (times === 1 ? `${rows}` : `${rows}*${times}`)).join(' ');
}

/** Null when the text is invalid or does not describe exactly `batches` batches. */
export function parseRowCounts(text: string, batches: number): number[] | null {
  const counts: number[] = [];
  for (const run of text === '' ? [] : text.split(' ')) {
    const match = /^(\d{1,9})(?:\*(\d{1,9}))?$/.exec(run);
    const times = Number(match?.[2] ?? 1);
    if (match === null || counts.length + times > batches) return null;
    for (let at = 0; at < times; at++) counts.push(Number(match[1]));
  }
  return counts.length === batches ? counts : null;
}

/** Chunks up to this size are joined, since copying them costs less than separate packets. */
const JOIN_BYTES_MAX = 16 * 1024;

/** Joins adjacent small chunks, and yields large ones without a copy. */
export function* joinSmall(chunks: readonly Uint8Array[]): Generator<Uint8Array> {
  let small: Uint8Array[] = [];
  for (const chunk of chunks) {
    if (chunk.byteLength <= JOIN_BYTES_MAX) {
      small.push(chunk);
      continue;
    }
    if (small.length > 0) yield Buffer.concat(small);
    small = [];
    yield chunk;
  }
  if (small.length > 0) yield Buffer.concat(small);
}
