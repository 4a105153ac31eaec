/**
 * Converts between the formats of clients and the stored Arrow files, for datasets, results, inputs and outputs.
 *
 * Loaded on demand: Arrow would cost every start of a node more time than all of Raft.
 */
import { randomUUID } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { join } from 'node:path';
import type { Schema } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import type { BlobHash, Handle } from '../../base/handle.ts';
import type { LogIndex } from '../../base/types.ts';
import { type ArrowFile, readArrowFile, writeArrowFile } from '../../data/arrow/arrow-file.ts';
import { writeArrowStream } from '../../data/arrow/arrow-stream.ts';
import { emptyBatch } from '../../data/arrow/column-builder.ts';
import { typeText } from '../../data/arrow/column-type.ts';
import type { BatchSource, ByteSource } from '../../data/arrow/sources.ts';
import { schemaHash } from '../../data/arrow/table-schema.ts';
import { AdjacentReads } from '../../data/blobs/adjacent-reads.ts';
import { commonColumns } from '../../data/blobs/common-columns.ts';
import { schemaWithRules, withColumnRules } from '../../data/changed-columns.ts';
import { charsetOf, type Format, formatFor, formatNamed, formatOf, requireSheets } from '../../data/formats.ts';
import { decodeBody } from '../../data/gunzip.ts';
import { readWarnings } from '../../data/read-warnings.ts';
import { asOrdinary, fitted, isInferred, widenedFor } from '../../data/rows/row-batches.ts';
import { shownAs } from '../../data/rows/shown-columns.ts';
import { storeTable } from '../../data/store-table.ts';
import { ANY_TABLE, type TableLimits, withinLimits } from '../../data/table-limits.ts';
import type { Reading } from '../../data/text/as-written.ts';
import type { JsonShapes } from '../../data/text/json-reader.ts';
import { shapesOfFields } from '../../data/text/json-shapes.ts';
import { parseTypes } from '../../data/text/parse-types.ts';
import type { GivenTypes } from '../../data/text/text-cells.ts';
import type { ColumnJson } from '../../protocol/api/datasets.ts';
import type { TableReading } from '../../protocol/api/table-reading.ts';
import type { ColumnRule } from '../../state/model/stream-types.ts';
import type { DataPlane } from '../request/context.ts';
import { type OpenTable, storedStream } from './stored-stream.ts';

/** Data that is on enough disks to be committed. */
export interface TakenIn {
  readonly handle: Handle;
  readonly stamp: LogIndex;
}

export type BlobOpener = Pick<DataPlane['blobStore'], 'open'>;

/** Rows `[from, to)` of a blob; all of them by default. */
export interface Part {
  readonly hash: BlobHash;
  /** Of the blob, where its handle is at hand. */
  readonly bytes?: number;
  readonly from?: number;
  readonly to?: number;
  /** For rows of a stream whose columns have changed. */
  readonly columns?: readonly ColumnRule[] | undefined;
}

/** Parts of one table. All have the columns of the first, unless they were made of plain rows. */
interface TableParts {
  readonly first: Part;
  /** Null is a pause. */
  readonly rest?: Iterable<Part> | AsyncIterable<Part | null>;
  /** All parts that exist so far, if further ones than `rest` are to come. */
  readonly known?: readonly Part[] | undefined;
  /** Send a heartbeat in each pause, if the format has one. */
  readonly beats?: boolean;
}

/** A table in the format that the client accepts. */
export interface GivenOut {
  readonly contentType: string;
  /** With `lends`, a chunk is valid only until the next one is requested. */
  open(lends?: boolean): Promise<ByteSource>;
}

interface TakeOptions extends TableReading, Pick<Reading, 'asWritten' | 'suggestsDetect'> {
  readonly limits?: TableLimits | undefined;
  /** A table with whose columns JSON is read, if it fits them. */
  readonly continues?: Part | undefined;
  /** Of an output. */
  readonly origins?: string | undefined;
}

/** Converts and stores a table. @throws PolarisError UNSUPPORTED_MEDIA_TYPE, BAD_ARROW, BAD_DATA, BAD_SCHEMA, TOO_FEW_COPIES */
export async function takeIn(
  { blobStore, spoolDir }: Pick<DataPlane, 'blobStore' | 'spoolDir'>,
  headers: IncomingHttpHeaders,
  body: ByteSource,
  { types, limits = ANY_TABLE, continues, origins, ...reading }: TakeOptions,
): Promise<Warned<TakenIn & { readonly columns: readonly ColumnJson[] }>> {
  const format = formatOf(headers['content-type']);
  const earlier = format.name === 'jsonl' && continues !== undefined ? await openFile(blobStore, continues) : null;
  const expected = earlier === null ? undefined : shapesOfFields(earlier.schema.fields);
  const options = { ...reading, format, types: parseTypes(types ?? null), expected, spoolDir, limits };
  return readBody(headers, body, options, async (batches) => {
    const { schema, ...taken } = await storeFile(blobStore, batches, limits, origins ?? null);
    return { ...taken, columns: schema.fields.map(({ name, type }) => ({ name, type: typeText(type) })) };
  });
}

interface BodyOptions extends Pick<DataPlane, 'spoolDir'>, Reading {
  readonly format: Format;
  readonly types: GivenTypes;
  readonly limits: TableLimits;
  /** The types in the request, where `types` are those of a stream. */
  readonly asked?: GivenTypes;
  readonly expected?: JsonShapes | undefined;
}

type Warned<T> = T & { readonly warnings?: readonly string[] };

/** Converts the body of a request. `store` may be called a second time, as by `storeTable`. */
export async function readBody<T extends object>(
  headers: IncomingHttpHeaders,
  body: ByteSource,
  { format, types, asked = types, spoolDir, limits: { bytes: bytesMax }, ...reading }: BodyOptions,
  store: (batches: BatchSource) => Promise<T>,
): Promise<Warned<T>> {
  requireSheets(format, reading);
  const source = decodeBody(body, headers['content-encoding'], bytesMax);
  const spoolPath = join(spoolDir, randomUUID());
  const charset = charsetOf(headers['content-type']);
  const { listeners, all } = readWarnings(asked, asked !== types);
  const options = { ...reading, ...listeners, types, asked, charset, spoolPath, spoolBytesMax: bytesMax };
  const stored = await storeTable(format, source, options, store);
  const warnings = all();
  return warnings.length === 0 ? stored : { ...stored, warnings };
}

/** Stores a table. @throws PolarisError BAD_SCHEMA, BLOB_TOO_LARGE, TOO_FEW_COPIES */
export async function storeBatches(
  { blobStore, tableLimits: limits = ANY_TABLE }: Pick<DataPlane, 'blobStore' | 'tableLimits'>,
  batches: BatchSource,
  origins: string | null = null,
): Promise<TakenIn> {
  const { handle, stamp } = await storeFile(blobStore, batches, limits, origins);
  return { handle, stamp };
}

async function storeFile(
  blobStore: DataPlane['blobStore'],
  batches: BatchSource,
  limits: TableLimits,
  origins: string | null,
): Promise<TakenIn & { readonly schema: Schema }> {
  const file = writeArrowFile(withinLimits(batches, limits), () => origins);
  const { hash, stamp } = await blobStore.store(file, limits.bytes);
  const { schema, rows, bytes } = file.result();
  return { handle: { hash, bytes, rows, schema: schemaHash(schema) }, stamp, schema };
}

/** @throws PolarisError NOT_ACCEPTABLE */
export function giveOut(
  { blobStore }: Pick<DataPlane, 'blobStore'>,
  wanted: TableParts,
  accept: string | undefined,
): GivenOut {
  const { first, rest = [], beats = false } = wanted;
  const { name, contentType, write } = writerFor(accept, beats);
  return {
    contentType,
    async open(lends = false) {
      // Opened before the response begins, so that missing data is an error response and not a broken one.
      const table = await openTable(blobStore, first);
      if (isInferred(table.file.schema)) {
        await table.reads.close();
        const known = wanted.known ?? (Symbol.iterator in rest ? rest : []);
        const common = await commonColumns(blobStore, [first, ...known]);
        return write(
          fittedBatches(blobStore, [[first], rest], asOrdinary(common ?? table.file.schema), name === 'jsonl'),
        );
      }
      if (isWhole(wanted, table)) {
        if (name === 'arrow') return storedStream(table, lends);
        if (name === 'arrow-file') return closing(table, table.blob.read(undefined, lends));
      }
      return write(batchesOf(blobStore, { table, ...first }, rest));
    },
  };
}

interface TableWriter extends Pick<Format, 'name'> {
  readonly contentType: string;
  readonly write: (batches: BatchSource) => ByteSource;
}

/** With `beats`, empty batches are heartbeats, if the format has them. @throws PolarisError NOT_ACCEPTABLE */
export function writerFor(accept: string | undefined, beats = false): TableWriter {
  const format = formatFor(accept);
  const { name, write, mediaTypes } = format;
  const [contentType] = mediaTypes;
  if (write === null || contentType === undefined) {
    throw new PolarisError('NOT_ACCEPTABLE', `${name} can be read but not written`);
  }
  if (name !== 'arrow') return { name, contentType, write: (batches) => write(shownAs(format, batches)) };
  // A client that follows a result gets Arrow, and names the format that it writes.
  const final = formatNamed(/;\s*shown-as=([\w-]+)/.exec(accept ?? '')?.[1] ?? name) ?? format;
  return {
    name,
    contentType,
    write: (batches) => writeArrowStream(shownAs(final, batches), undefined, { keepsEmpty: beats }),
  };
}

/** Whether a response is one complete blob, which need not be decoded. */
function isWhole({ first: { from = 0, to, columns = [] }, rest }: TableParts, { file }: OpenTable): boolean {
  return rest === undefined && columns.length === 0 && from === 0 && (to ?? file.rows) === file.rows;
}

async function* batchesOf(
  blobStore: BlobOpener,
  { table, from, to, columns = [] }: Part & { readonly table: OpenTable },
  rest: NonNullable<TableParts['rest']>,
): BatchSource {
  yield* withColumnRules(closing(table, table.file.batches(from, to)), columns);
  for await (const part of rest) {
    if (part === null)
      yield emptyBatch(columns.length === 0 ? table.file.schema : schemaWithRules(table.file.schema, columns));
    else yield* readPart(blobStore, part);
  }
}

/** Returns a function that reads a part with the columns of all of these, which may differ if they were made of plain rows. */
export async function commonReader(
  blobStore: BlobOpener,
  parts: Iterable<Part>,
  extended = (columns: Schema): Schema => columns,
): Promise<(part: Part) => BatchSource> {
  const common = await commonColumns(blobStore, parts);
  const columns = common && extended(asOrdinary(common));
  return (part) => (columns === null ? readPart(blobStore, part) : fittedBatches(blobStore, [[part]], columns));
}

/**
 * @param mayWiden each row of the format names its columns
 * @throws PolarisError BAD_SCHEMA at a part that came later and needs other columns; its follower then reads again
 */
async function* fittedBatches(
  blobStore: BlobOpener,
  lists: readonly NonNullable<TableParts['rest']>[],
  first: Schema,
  mayWiden = false,
): BatchSource {
  let common = first;
  for (const parts of lists) {
    for await (const part of parts) {
      if (part === null) {
        yield emptyBatch(common);
        continue;
      }
      for await (const batch of readPart(blobStore, part)) {
        if (mayWiden) common = widenedFor(common, batch.schema);
        yield fitted(batch, common);
      }
    }
  }
}

/** @throws PolarisError BLOB_MISSING, BAD_ARROW */
export async function* readPart(blobStore: BlobOpener, part: Part): BatchSource {
  const table = await openTable(blobStore, part);
  yield* withColumnRules(closing(table, table.file.batches(part.from, part.to)), part.columns);
}

async function* closing<T>({ reads }: OpenTable, items: AsyncIterable<T>): AsyncGenerator<T> {
  try {
    yield* items;
  } finally {
    await reads.close();
  }
}

/** Reads only the footer. @throws PolarisError BLOB_MISSING, BAD_ARROW */
export async function openFile(blobStore: BlobOpener, part: Part): Promise<ArrowFile> {
  const { file, reads } = await openTable(blobStore, part);
  await reads.close();
  return file;
}

async function openTable(blobStore: BlobOpener, { hash, bytes }: Part): Promise<OpenTable> {
  const blob = await blobStore.open(hash, bytes);
  const reads = new AdjacentReads(blob);
  try {
    return { blob, reads, file: await readArrowFile((start, end) => reads.read(start, end), blob.bytes) };
  } catch (thrown) {
    await reads.close();
    throw thrown;
  }
}
