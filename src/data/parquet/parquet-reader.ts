/**
 * Reads Parquet from untrusted sources, a few thousand rows at a time.
 *
 * Memory holds the current page of each column and one batch, however large the row groups are. Values are copied
 * between buffers.
 *
 * None of the three bundled libraries can replace this reader (docs/internals/measurements.md#parquet-readers).
 * parquet-wasm, even as a stream, and hyparquet take several times the size of a row group in memory. DuckDB needs
 * little memory, but refuses some valid files and silently rounds decimals of more than 38 digits.
 *
 * Invariant: row groups do not overlap, so the decompressed size is bounded by the size of the file.
 */
import type { DataType, RecordBatch } from 'apache-arrow';
import { type ColumnMetaData, type FileMetaData, parquetMetadata, type RowGroup } from 'hyparquet';
import { errorText, PolarisError } from '../../base/errors.ts';
import { BATCH_BYTES_MAX, BATCH_BYTES_TARGET, BATCH_ROWS } from '../../base/limits.ts';
import { MIB } from '../../base/units.ts';
import { cutBatch } from '../arrow/batch-cutter.ts';
import { batchOf, emptyBatch } from '../arrow/column-builder.ts';
import { type BatchSource, type RangeRead, readRange } from '../arrow/sources.ts';
import { arrowLeafTypes } from './arrow-types.ts';
import { ColumnCursor, type MeasuredRows } from './column-cursor.ts';
import { MAGIC, TRAILER_BYTES } from './file-joiner.ts';
import { assemble } from './parquet-levels.ts';
import { type LeafNode, type ParquetSchema, readParquetSchema } from './parquet-schema.ts';
import { int96Nanos } from './parquet-types.ts';
import { type MemoryBudget, parquetError } from './stored-values.ts';
import { checkThrift } from './thrift.ts';

/** Footer size, enough for 100 columns in about 500 row groups. Decoded it takes about ten times as much memory. */
export const PARQUET_FOOTER_BYTES_MAX = 8 * MIB;
/**
 * Memory for the open pages of all columns, which must suffice for the largest value. Most pages have 1 MiB, but
 * pyarrow puts 1,024 values of any size into one. So a row group may also take a multiple of its size in the file.
 */
export const PARQUET_MEMORY_BYTES_MAX = 1024 * MIB;
const MEMORY_PER_FILE_BYTE = 3;
/**
 * A batch that measures more than this gets fewer rows. The file's metadata is not enough to size batches, since it
 * only gives the average size of encoded values.
 */
const LARGE_BATCH_BYTES = 4 * BATCH_BYTES_TARGET;

/**
 * @param asWritten whether durations and time zones are restored. If not, the types match those of stored streams
 *   that were created from such files.
 */
export async function* readParquet(read: RangeRead, bytes: number, asWritten = false): BatchSource {
  const metadata = await readMetadata(read, bytes);
  const schema = await readSchema(read, metadata, asWritten ? arrowLeafTypes(metadata) : []);
  let hasYielded = false;
  let end = MAGIC.length;
  for (const group of metadata.row_groups) {
    if (Number(group.num_rows) === 0) continue;
    end = requireNoOverlap(group, end, bytes);
    for await (const batch of readGroup(read, schema, group)) {
      hasYielded = true;
      yield* cutBatch(batch);
    }
  }
  if (!hasYielded) yield emptyBatch(schema.schema);
}

/**
 * INT96 timestamps may be beyond the range of nanoseconds, so these columns are read once before their type is known.
 */
async function readSchema(
  read: RangeRead,
  metadata: FileMetaData,
  originals: readonly DataType[],
): Promise<ParquetSchema> {
  const schema = withFileErrors(() => readParquetSchema(metadata, originals));
  const isFar = (nanos: bigint) => nanos !== BigInt.asIntN(64, nanos);
  for (const leaf of schema.leaves.filter(({ element }) => element.type === 'INT96')) {
    for (const group of metadata.row_groups) {
      const column = openColumn(read, { group, leaf, budget: { bytes: PARQUET_MEMORY_BYTES_MAX } });
      while (!column.isAtEnd) {
        const { values } = column.take((await measure([column], BATCH_ROWS)).columns[0]!);
        if (int96Nanos(values).some(isFar)) return withFileErrors(() => readParquetSchema(metadata, originals, 'us'));
      }
    }
  }
  return schema;
}

/** Converts errors of hyparquet, which are caused by the file, to BAD_DATA. */
function withFileErrors<T>(work: () => T): T {
  try {
    return work();
  } catch (error) {
    throw fileError(error);
  }
}

function fileError(error: unknown): unknown {
  if (error instanceof PolarisError) return error;
  return new PolarisError('BAD_DATA', `Parquet: the file is damaged or invalid (${errorText(error)}).`, {
    cause: error,
  });
}

async function readMetadata(read: RangeRead, bytes: number): Promise<FileMetaData> {
  const smallest = MAGIC.length + TRAILER_BYTES;
  if (bytes < smallest) throw parquetError(`a file of ${bytes} bytes is too short`);
  const trailer = await readPart(read, bytes - TRAILER_BYTES, bytes);
  const view = new DataView(trailer.buffer, trailer.byteOffset, trailer.byteLength);
  const magic = Buffer.from(trailer.subarray(4)).toString('latin1');
  if (magic === 'PARE') throw parquetError('the file is encrypted, which is not supported');
  if (magic !== MAGIC) throw parquetError(`the file does not end with ${MAGIC}: it is truncated or not a Parquet file`);
  const length = view.getUint32(0, true);
  if (length > PARQUET_FOOTER_BYTES_MAX || length > bytes - smallest) {
    throw parquetError(
      `the footer has an invalid length of ${length} bytes; at most ${PARQUET_FOOTER_BYTES_MAX} are allowed`,
    );
  }
  const footer = await readPart(read, bytes - TRAILER_BYTES - length, bytes);
  checkThrift(footer.subarray(0, length));
  return withFileErrors(() => parquetMetadata(footer, { geoparquet: false }));
}

function readPart(read: RangeRead, start: number, end: number): Promise<Uint8Array> {
  return readRange(read, start, end, () => parquetError(`the file ends before byte ${end}`));
}

interface Span {
  readonly start: number;
  readonly end: number;
}

function spanOf(meta: ColumnMetaData): Span {
  const data = Number(meta.data_page_offset);
  const dictionary = Number(meta.dictionary_page_offset ?? data);
  // Some writers store 0 for a missing dictionary.
  const start = dictionary > 0 ? Math.min(data, dictionary) : data;
  return { start, end: start + Number(meta.total_compressed_size) };
}

function metaOf(column: RowGroup['columns'][number]): ColumnMetaData {
  if (column.file_path) throw parquetError('its columns are in other files, which is not supported');
  if (column.meta_data === undefined) throw parquetError('a column has no metadata or is encrypted');
  return column.meta_data;
}

/** Checks the byte ranges of a row group. @returns the position where the next one may begin. */
function requireNoOverlap(group: RowGroup, before: number, bytes: number): number {
  let [first, last] = [bytes, before];
  for (const column of group.columns) {
    const { start, end } = spanOf(metaOf(column));
    if (!(start >= MAGIC.length && end >= start && end <= bytes))
      throw parquetError(`a column has an invalid byte range: ${start} to ${end}`);
    [first, last] = [Math.min(first, start), Math.max(last, end)];
  }
  if (group.columns.length > 0 && first < before) throw parquetError('its row groups overlap');
  return last;
}

async function* readGroup(read: RangeRead, schema: ParquetSchema, group: RowGroup): BatchSource {
  const rows = Number(group.num_rows);
  if (!(rows >= 0)) throw parquetError(`a row group has ${rows} rows`);
  if (schema.leaves.length === 0) throw parquetError('it has rows but no columns');
  if (group.columns.length !== schema.leaves.length) throw parquetError('a row group has too few or too many columns');
  const spans = group.columns.map((column) => spanOf(metaOf(column)));
  const fileBytes = Math.max(...spans.map(({ end }) => end)) - Math.min(...spans.map(({ start }) => start));
  const budget: MemoryBudget = { bytes: PARQUET_MEMORY_BYTES_MAX + MEMORY_PER_FILE_BYTE * fileBytes };
  const cursors = schema.leaves.map((leaf) => openColumn(read, { group, leaf, budget }));
  const step = batchRowsOf(group, rows);
  for (let start = 0, count = step; start < rows; start += count) {
    const measured = await measure(cursors, Math.min(step, 2 * count, rows - start));
    count = measured.rows;
    const batch = withFileErrors(() => takeBatch(schema, cursors, measured));
    if (batch === null) throw parquetError(`a column has fewer rows than its row group, which has ${rows}`);
    yield batch;
  }
  if (cursors.some((cursor) => !cursor.isAtEnd))
    throw parquetError(`a column has more rows than its row group, which has ${rows}`);
}

interface MeasuredBatch {
  readonly rows: number;
  readonly columns: readonly MeasuredRows[];
}

/** Halves the number of rows until they fit into LARGE_BATCH_BYTES, or only one row is left. */
async function measure(cursors: readonly ColumnCursor[], rowsMax: number): Promise<MeasuredBatch> {
  for (let rows = rowsMax; ; rows = Math.ceil(rows / 2)) {
    const columns: MeasuredRows[] = [];
    let bytesLeft = rows > 1 ? LARGE_BATCH_BYTES : BATCH_BYTES_MAX;
    for (const cursor of cursors) {
      const column = await cursor.measure(rows, bytesLeft).catch((error) => Promise.reject(fileError(error)));
      if (column === null) break;
      columns.push(column);
      bytesLeft -= column.bytes;
    }
    if (columns.length === cursors.length) return { rows, columns };
    if (rows > 1) continue;
    const detail = `A row has more than ${BATCH_BYTES_MAX} bytes; split it, or store its large values as files.`;
    throw new PolarisError('BATCH_TOO_LARGE', detail);
  }
}

/** Null if a column has fewer rows than were measured. */
function takeBatch(
  schema: ParquetSchema,
  cursors: readonly ColumnCursor[],
  measured: MeasuredBatch,
): RecordBatch | null {
  const leaves = cursors.map((cursor, at) => cursor.take(measured.columns[at]!));
  const columns = schema.columns.map((node) => assemble(node, ({ index }) => leaves[index]!));
  return columns.every(({ length }) => length === measured.rows) ? batchOf(schema.schema, columns) : null;
}

/** Rows of a batch of about BATCH_BYTES_TARGET, by the sizes that the file states. */
function batchRowsOf(group: RowGroup, rows: number): number {
  const bytes = group.columns.reduce((sum, column) => sum + Number(metaOf(column).total_uncompressed_size), 0);
  return Math.max(1, Math.min(BATCH_ROWS, Math.floor((rows * BATCH_BYTES_TARGET) / Math.max(bytes, 1))));
}

interface ColumnChunk {
  readonly group: RowGroup;
  readonly leaf: LeafNode;
  readonly budget: MemoryBudget;
}

function openColumn(read: RangeRead, { group, leaf, budget }: ColumnChunk): ColumnCursor {
  const meta = metaOf(group.columns[leaf.index]!);
  if (meta.type !== leaf.element.type)
    throw parquetError(`column ${leaf.element.name} is stored as ${meta.type} instead of ${leaf.element.type}`);
  return new ColumnCursor({ ...spanOf(meta), meta, leaf, budget, read: (start, end) => readPart(read, start, end) });
}
