/**
 * Reads Parquet from untrusted sources, some thousand rows at a time.
 *
 * Memory holds the current page of each column and one batch, however large the row groups are. hyparquet decodes
 * Thrift and the encodings. Validation and the conversion to columns are done here (see `parquet-pages.ts`).
 *
 * Invariant: row groups do not overlap, so the decompressed size is bounded by the size of the file.
 */
import type { Data, DataType } from 'apache-arrow';
import { type ColumnMetaData, type FileMetaData, parquetMetadata, type RowGroup } from 'hyparquet';
import { errorText, PolarisError } from '../../base/errors.ts';
import { BATCH_BYTES_TARGET, BATCH_ROWS } from '../../base/limits.ts';
import { MIB } from '../../base/units.ts';
import { cutBatch } from '../arrow/batch-cutter.ts';
import { batchOf, emptyBatch } from '../arrow/column-builder.ts';
import { type BatchSource, type RangeRead, readRange } from '../arrow/sources.ts';
import { arrowLeafTypes } from './arrow-types.ts';
import { ColumnCursor } from './column-cursor.ts';
import { assemble } from './parquet-levels.ts';
import { type ColumnPages, type MemoryBudget, parquetError } from './parquet-pages.ts';
import { type LeafNode, type ParquetNode, type ParquetSchema, readParquetSchema } from './parquet-schema.ts';
import { int96Nanos, type StoredValue } from './parquet-types.ts';
import { checkThrift } from './thrift-check.ts';

/** Footer size, enough for 100 columns in about 500 row groups. Decoded it takes about ten times as much memory. */
export const PARQUET_FOOTER_BYTES_MAX = 8 * MIB;
/** Memory for the pages of all columns that are open, and one batch. Pages of common writers have 1 MiB. */
export const PARQUET_MEMORY_BYTES_MAX = 256 * MIB;

const MAGIC = 'PAR1';
/** Length of the footer and the magic bytes. */
const TRAILER_BYTES = 8;

/** @param asWritten whether durations and time zones are restored. Without it, a file fits the streams that earlier releases made of its kind. */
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

/** INT96 timestamps may be beyond the range of nanoseconds, so these columns are read once before their type is known. */
async function readSchema(
  read: RangeRead,
  metadata: FileMetaData,
  originals: readonly DataType[],
): Promise<ParquetSchema> {
  const schema = withFileErrors(() => readParquetSchema(metadata, originals));
  const isFar = (stored: StoredValue) => {
    const nanos = int96Nanos(stored as bigint);
    return nanos !== BigInt.asIntN(64, nanos);
  };
  for (const leaf of schema.leaves.filter(({ element }) => element.type === 'INT96')) {
    for (const group of metadata.row_groups) {
      const column = openColumn(read, { group, leaf, budget: { bytes: PARQUET_MEMORY_BYTES_MAX } });
      while (!column.isAtEnd) {
        const { values } = await takeRows(column, BATCH_ROWS);
        if (Array.from(values).some(isFar)) return withFileErrors(() => readParquetSchema(metadata, originals, 'us'));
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
  const budget: MemoryBudget = { bytes: PARQUET_MEMORY_BYTES_MAX };
  const cursors = new Map(schema.leaves.map((leaf) => [leaf, openColumn(read, { group, leaf, budget })]));
  const step = batchRowsOf(group, rows);
  for (let start = 0; start < rows; start += step) {
    const count = Math.min(step, rows - start);
    const columns: Data[] = [];
    const batchBudget = { bytes: budget.bytes };
    for (const node of schema.columns) {
      const pages = new Map<LeafNode, ColumnPages>();
      for (const leaf of leavesOf(node)) pages.set(leaf, await takeRows(cursors.get(leaf)!, count));
      const column = withFileErrors(() => assemble(node, (leaf) => pages.get(leaf)!, batchBudget));
      if (column.length !== count)
        throw parquetError(`a column has ${start + column.length} rows, but its row group has ${rows}`);
      columns.push(column);
    }
    yield batchOf(schema.schema, columns, count);
  }
  if ([...cursors.values()].some((cursor) => !cursor.isAtEnd))
    throw parquetError(`a column has more rows than its row group, which has ${rows}`);
}

/** Rows of a batch of about BATCH_BYTES_TARGET, by the sizes that the file states. */
function batchRowsOf(group: RowGroup, rows: number): number {
  const bytes = group.columns.reduce((sum, column) => sum + Number(metaOf(column).total_uncompressed_size), 0);
  return Math.max(1, Math.min(BATCH_ROWS, Math.floor((rows * BATCH_BYTES_TARGET) / Math.max(bytes, 1))));
}

function leavesOf(node: ParquetNode): LeafNode[] {
  switch (node.kind) {
    case 'leaf':
      return [node];
    case 'struct':
      return node.children.flatMap(leavesOf);
    case 'list':
      return leavesOf(node.child);
  }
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

async function takeRows(column: ColumnCursor, rows: number): Promise<ColumnPages> {
  try {
    return await column.take(rows);
  } catch (error) {
    throw fileError(error);
  }
}
