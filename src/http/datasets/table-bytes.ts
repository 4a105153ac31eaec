/**
 * Converts between the formats of clients and the stored Arrow files, for datasets, results, inputs and outputs.
 *
 * Loaded on demand: Arrow would cost every start of a node more time than all of Raft.
 */

import { randomUUID } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import type { RecordBatch, Schema } from 'apache-arrow';
import { must } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import { INLINE_BYTES_MAX } from '../../base/limits.ts';
import type { BlobHash, Handle, SchemaHash } from '../../base/tables/handle.ts';
import type { LogIndex } from '../../base/types.ts';
import type { ArrowFile } from '../../data/arrow/arrow-file.ts';
import { writeArrowStream } from '../../data/arrow/arrow-stream.ts';
import { ArrowEncoder } from '../../data/arrow/arrow-writer.ts';
import { emptyBatch } from '../../data/arrow/column-builder.ts';
import type { BatchSource, ByteSource } from '../../data/arrow/sources.ts';
import { widenedTo } from '../../data/arrow/table-shape.ts';
import type { StoredBlob } from '../../data/blobs/blob-peers.ts';
import { commonColumns, haveOneSchema, withColumns } from '../../data/blobs/common-columns.ts';
import type { BlobSource, OpenBlob } from '../../data/blobs/replicated-blob-store.ts';
import { readHead } from '../../data/blobs/small/head.ts';
import { hashOfSmall, SMALL_BLOB_BYTES_MAX } from '../../data/blobs/small/small-blob-store.ts';
import { arrowFileOf } from '../../data/blobs/stored-table.ts';
import { storeRows } from '../../data/blobs/task-blobs.ts';
import { schemaWithRules, withColumnRules } from '../../data/changed-columns.ts';
import { prepareThreads } from '../../data/conversion/conversion-thread.ts';
import { hasSections, readUpload, writeTable } from '../../data/conversion/large-tables.ts';
import type { ConvertedTable } from '../../data/conversion/read-body.ts';
import {
  LocalRows,
  SECTION_BYTES,
  type SectionSource,
  sectionRanges,
  sectionThreads,
  writeSections,
} from '../../data/conversion/text-sections.ts';
import { type Format, formatFor, formatNamed, formatOf } from '../../data/formats.ts';
import { eachWithoutExact, hasExactColumn, withExactColumnOf, withoutExactColumn } from '../../data/rows/exact-rows.ts';
import { eachWithGivenKeys } from '../../data/rows/given-json.ts';
import { asOrdinary, isInferred, widenedFor } from '../../data/rows/row-batches.ts';
import { shownAs } from '../../data/rows/shown-columns.ts';
import { reported } from '../../data/spool.ts';
import { ANY_TABLE, type TableLimits, withinLimits } from '../../data/table-limits.ts';
import { takingTurns } from '../../data/taking-turns.ts';
import type { Reading } from '../../data/text/as-written.ts';
import { shapesOfFields } from '../../data/text/json-shapes.ts';
import { SHOWN_AS_VALUES } from '../../protocol/api/media-types.ts';
import type { TableReading } from '../../protocol/api/table-reading.ts';
import { REPEATABLE_HEADER } from '../../protocol/api/upload-progress.ts';
import type { ColumnRule } from '../../state/model/stream-types.ts';
import type { DataPlane } from '../request/context.ts';
import type { GivenOut } from '../request/send-bytes.ts';
import type { UploadProgress } from './upload-progress.ts';

/** Data that is on enough disks to be committed. */
export interface TakenIn {
  readonly handle: Handle;
  readonly stamp: LogIndex;
}

export type BlobOpener = BlobSource;

/** Rows `[from, to)` of a blob; all of them by default. */
export interface Part {
  readonly hash: BlobHash;
  /** Size of the whole blob, if its handle is known. */
  readonly bytes?: number;
  readonly rows?: number;
  /** Outputs of a job name their schemas, since these may differ. */
  readonly schema?: SchemaHash;
  readonly from?: number;
  readonly to?: number;
  /** Rules that adapt the rows of a stream whose columns have changed. */
  readonly columns?: readonly ColumnRule[] | undefined;
  /** The reader needs a batch only until it requests the next one. */
  readonly lends?: boolean;
  /** The rows are for a job that reads EXACT_COLUMN. */
  readonly isExact?: boolean;
}

/** Parts of one table. All have the columns of the first, unless they are outputs of a job. */
interface TableParts {
  readonly first: Part;
  /** The remaining parts. A null marks a pause, in which no new part is available. */
  readonly rest?: Iterable<Part> | AsyncIterable<Part | null>;
  /** All parts that exist so far, including any that `rest` does not cover. */
  readonly known?: readonly Part[] | undefined;
  /** Send a heartbeat in each pause, if the format has one. */
  readonly beats?: boolean;
  /** The rows are for job code, so in JSON each object has only the keys that it was given with. */
  readonly isForCode?: boolean;
}

interface TakeOptions extends TableReading, Pick<Reading, 'asWritten' | 'suggestsDetect' | 'marksValues'> {
  readonly limits?: TableLimits | undefined;
  /** An earlier table. JSON lines are read with its columns if they fit. */
  readonly continues?: Part | undefined;
  /** For a task's output, the encoded record of which points its rows came from. */
  readonly origins?: string | undefined;
  readonly watch?: Pick<UploadProgress, 'signal' | 'bodyBytes' | 'onProgress' | 'onConverted'>;
}

/**
 * Converts and stores a table.
 *
 * @throws PolarisError UNSUPPORTED_MEDIA_TYPE, BAD_ARROW, BAD_DATA, BAD_SCHEMA, TOO_FEW_COPIES
 */
export async function takeIn(
  { blobStore, spoolDir }: Pick<DataPlane, 'blobStore' | 'spoolDir'>,
  headers: IncomingHttpHeaders,
  body: ByteSource,
  {
    types,
    limits = ANY_TABLE,
    continues,
    origins,
    watch,
    mayInline,
    ...reading
  }: TakeOptions & { readonly mayInline?: boolean },
): Promise<TakenIn & Omit<ConvertedTable, keyof Handle> & { readonly inline?: string }> {
  const format = formatOf(headers['content-type']);
  const earlier = format.name === 'jsonl' && continues !== undefined ? await openFile(blobStore, continues) : null;
  const upload = {
    ...{ reading, limits, spoolDir, spoolName: randomUUID(), types: types ?? null, origins: origins ?? null },
    headers: { 'content-type': headers['content-type'], 'content-encoding': headers['content-encoding'] },
    expected: earlier === null ? undefined : shapesOfFields(earlier.schema.fields),
    isRepeatable: headers[REPEATABLE_HEADER] !== undefined,
    // The reader of the format gets this option. Each batch is stored before the next one is read.
    lends: true,
  };
  let stored = null as (Omit<StoredBlob, 'bytes'> & { readonly inline?: string }) | null;
  async function* watched(file: ByteSource): ByteSource {
    let bytes = 0;
    yield* reported(file, (more) => {
      bytes += more;
    });
    watch?.onConverted(bytes);
  }
  const store = async (file: ByteSource): Promise<void> => {
    const head = mayInline ? await readHead(file, INLINE_BYTES_MAX) : null;
    stored = head?.content
      ? { hash: hashOfSmall(head.content), stamp: 0, inline: Buffer.from(head.content).toString('base64') }
      : await blobStore.store(watched(head?.whole ?? file), limits.bytes).finally(head?.close);
  };
  const { rows, bytes, schema, ...described } = await readUpload(upload, body, store, watch);
  const { hash, stamp, inline } = must(stored, 'a table that was read is stored');
  return { handle: { hash, bytes, rows, schema }, stamp, ...(inline && { inline }), ...described };
}

/** Stores a table. @throws PolarisError BAD_SCHEMA, BLOB_TOO_LARGE, TOO_FEW_COPIES */
export async function storeBatches(
  { blobStore, tableLimits: limits = ANY_TABLE }: Pick<DataPlane, 'blobStore' | 'tableLimits'>,
  batches: BatchSource,
  origins: string | null = null,
): Promise<TakenIn> {
  return storeRows(blobStore, withinLimits(batches, limits), () => origins, { maxBytes: limits.bytes });
}

/** @throws PolarisError NOT_ACCEPTABLE */
export function giveOut(
  { blobStore }: { readonly blobStore: BlobOpener },
  wanted: TableParts,
  accept: string | undefined,
): GivenOut {
  const { first, rest = [], beats = false } = wanted;
  const { name, contentType, write: writeShown } = writerFor(accept, beats, wanted);
  const shownFormat = name === 'arrow' ? shownFormatOf(accept) : name;
  const givesKeys = wanted.isForCode === true && shownFormat === 'jsonl';
  const isExact = givesKeys || shownFormat === SHOWN_AS_VALUES;
  return {
    contentType,
    async open(lends = false) {
      const write = (batches: BatchSource) => writeShown(givesKeys ? eachWithGivenKeys(batches) : batches, lends);
      const storedBytes = storedBytesOf(wanted);
      // The threads start while the footers are read.
      if (hasSections(formatFor(accept), storedBytes)) prepareThreads(sectionThreads(storedBytes));
      // Opened before the response begins, so that missing data is an error response and not a broken one.
      const blob = await blobStore.open(first.hash, first.bytes);
      const file = await arrowFileOf(blob);
      // Only the Arrow writer can borrow batches, since the writers of other formats keep them.
      const lendsBatches = lends && name === 'arrow';
      const read = (part: Part): BatchSource => readPart(blobStore, { ...part, isExact, lends: lendsBatches });
      const known = [first, ...(wanted.known ?? (Array.isArray(rest) ? rest : []))];
      const mayDiffer = first.schema !== undefined && (Symbol.asyncIterator in rest || !haveOneSchema(known));
      const inSections = (columns: Schema | null) =>
        isExact ? null : writeParts(blobStore, wanted, accept, columns, lends);
      if (isInferred(file.schema) || mayDiffer) {
        const common = (await commonColumns(blobStore, known)) ?? file.schema;
        const shown = isInferred(common) ? asOrdinary(common) : withoutExactColumn(common);
        const columns = isExact ? withExactColumnOf(shown, common) : shown;
        return inSections(columns) ?? write(fittedBatches(read, [[first], rest], columns, name === 'jsonl'));
      }
      if (isWhole(wanted, file) && (shownFormat === SHOWN_AS_VALUES || !hasExactColumn(file.schema))) {
        if (name === 'arrow') return storedStream(blob, file, lends);
        if (name === 'arrow-file') return blob.read(undefined, lends);
      }
      const batches = batchesOf(read, { file, ...first, lends: lendsBatches }, rest);
      return inSections(null) ?? write(isExact ? batches : eachWithoutExact(batches));
    },
  };
}

/** Writes a large text in threads, which read the stored rows themselves. Returns null for any other response. */
function writeParts(
  blobStore: BlobOpener,
  wanted: TableParts,
  accept: string | undefined,
  columns: Schema | null,
  lends: boolean,
): ByteSource | null {
  const { first, rest = [] } = wanted;
  const format = formatFor(accept);
  const storedBytes = storedBytesOf(wanted);
  if (!Array.isArray(rest) || !hasSections(format, storedBytes)) return null;
  return writeSections(format, sectionsOf(blobStore, [first, ...rest], format, columns), storedBytes, lends);
}

/** Gives the rows as `fittedBatches` and `shownAs` do. @param first the common columns, if the parts may have others */
async function* sectionsOf(
  blobStore: BlobOpener,
  parts: readonly Part[],
  format: Format,
  first: Schema | null,
): SectionSource {
  const mayWiden = format.name === 'jsonl';
  let common = first;
  async function* widening(part: Part): BatchSource {
    for await (const batch of readPart(blobStore, part)) {
      if (common !== null && mayWiden) common = widened(common, batch);
      yield common === null ? batch : withColumns(batch, common);
    }
  }
  for await (const part of takingTurns(parts)) {
    const { hash, bytes = 0, rows, columns: rules = [] } = part;
    const isFile = bytes > SMALL_BLOB_BYTES_MAX && rules.length === 0;
    // Reading a footer verifies a whole piece, so it is left to the thread if the blob is one section.
    const needsFooter = rows === undefined || bytes > SECTION_BYTES || (common !== null && mayWiden);
    const file = isFile && needsFooter ? await openFile(blobStore, part) : null;
    // The columns of Arrow outputs widen by their values, and those of plain rows by their schema alone.
    if (!isFile || (file !== null && common !== null && mayWiden && !isInferred(file.schema))) {
      yield* shownAs(format, widening(part));
      continue;
    }
    if (file !== null && common !== null && mayWiden) common = widenedFor(common, file.schema);
    const end = part.to ?? file?.rows ?? must(rows, 'the rows are known without the footer');
    const columns = common;
    async function* read(from: number, to: number): BatchSource {
      for await (const batch of readPart(blobStore, { hash, bytes, from, to }))
        yield columns === null ? batch : withColumns(batch, columns);
    }
    for (const { from, to } of file === null ? [{ from: part.from ?? 0, to: end }] : sectionRanges(file, bytes, part)) {
      // The copy is located for each section, since a new stamp renames it.
      const path = await blobStore.locate?.(hash);
      if (path == null) {
        yield* shownAs(format, read(from, end));
        break;
      }
      yield new LocalRows({ copy: { path, hash, bytes }, from, to }, columns, () => shownAs(format, read(from, to)));
    }
  }
}

interface TableWriter extends Pick<Format, 'name'> {
  readonly contentType: string;
  /** @param lends whether a chunk is needed only until the next one is requested */
  readonly write: (batches: BatchSource, lends?: boolean) => ByteSource;
}

/**
 * @param beats whether empty batches are heartbeats, if the format has them
 * @param parts what will be written. If that is large, a thread converts it.
 * @throws PolarisError NOT_ACCEPTABLE
 */
export function writerFor(accept: string | undefined, beats = false, parts?: TableParts): TableWriter {
  const format = formatFor(accept);
  const { name, write, mediaTypes } = format;
  const [contentType] = mediaTypes;
  if (write === null || contentType === undefined) {
    throw new PolarisError('NOT_ACCEPTABLE', `${name} can be read but not written`);
  }
  if (name !== 'arrow') {
    const storedBytes = parts === undefined ? 0 : storedBytesOf(parts);
    return {
      name,
      contentType,
      write: (batches, lends) => writeTable(format, shownAs(format, batches), storedBytes, lends),
    };
  }
  // A client that follows a result gets Arrow, and names the format that it writes.
  const shown = shownFormatOf(accept) ?? name;
  const final = shown === SHOWN_AS_VALUES ? { name: shown } : (formatNamed(shown) ?? format);
  return {
    name,
    contentType,
    write: (batches) => writeArrowStream(shownAs(final, batches), undefined, { keepsEmpty: beats }),
  };
}

function shownFormatOf(accept = ''): string | undefined {
  return /;\s*shown-as=([\w-]+)/.exec(accept)?.[1];
}

/** Estimates the stored size from the handles. A followed table counts as empty, since its size is unknown. */
function storedBytesOf({ first, rest = [] }: TableParts): number {
  if (!Array.isArray(rest)) return 0;
  const bytesOf = ({ bytes = 0, rows = 0, from = 0, to = rows }: Part) =>
    rows === 0 ? 0 : (bytes * (to - from)) / rows;
  return [first, ...rest].reduce((sum, part) => sum + bytesOf(part), 0);
}

/** Whether a response is one complete blob, which need not be decoded. */
function isWhole({ first: { from = 0, to, columns = [] }, rest }: TableParts, file: ArrowFile): boolean {
  return rest === undefined && columns.length === 0 && from === 0 && (to ?? file.rows) === file.rows;
}

async function* storedStream(blob: OpenBlob, { schema, streamRange }: ArrowFile, lends: boolean): ByteSource {
  yield Buffer.concat(ArrowEncoder.stream(schema).start());
  yield* blob.read(streamRange, lends);
}

async function* batchesOf(
  read: (part: Part) => BatchSource,
  { file, from, to, lends, columns = [] }: Part & { readonly file: ArrowFile },
  rest: NonNullable<TableParts['rest']>,
): BatchSource {
  yield* withColumnRules(file.batches(from, to, lends), columns);
  for await (const part of takingTurns(rest)) {
    if (part === null) yield emptyBatch(columns.length === 0 ? file.schema : schemaWithRules(file.schema, columns));
    else yield* read(part);
  }
}

/** Returns a function that reads a part with the combined columns of all `parts`, whose schemas may differ. */
export async function commonReader(
  blobStore: BlobOpener,
  parts: Iterable<Part>,
  extended = (columns: Schema, _stored: Schema): Schema => columns,
): Promise<(part: Part) => BatchSource> {
  const common = await commonColumns(blobStore, parts);
  const columns = common !== null && isInferred(common) ? extended(asOrdinary(common), common) : common;
  const read = (part: Part): BatchSource => readPart(blobStore, part);
  if (columns === null) return read;
  const shown = withoutExactColumn(columns);
  return (part) => fittedBatches(read, [[part]], part.isExact === true ? columns : shown);
}

/**
 * Reads the parts, and fits their batches to a common schema.
 *
 * @param mayWiden whether the schema may grow, as in a format where each row names its columns
 * @throws PolarisError BAD_SCHEMA if a later part needs other columns; a client that follows the table then reads again
 */
async function* fittedBatches(
  read: (part: Part) => BatchSource,
  lists: readonly NonNullable<TableParts['rest']>[],
  first: Schema,
  mayWiden = false,
): BatchSource {
  let common = first;
  for (const parts of lists) {
    for await (const part of takingTurns(parts)) {
      if (part === null) {
        yield emptyBatch(common);
        continue;
      }
      for await (const batch of read(part)) {
        if (mayWiden) common = widened(common, batch);
        yield withColumns(batch, common);
      }
    }
  }
}

function widened(common: Schema, batch: RecordBatch): Schema {
  return isInferred(batch.schema) ? widenedFor(common, batch.schema) : widenedTo(common, batch);
}

/** @throws PolarisError BLOB_MISSING, BAD_ARROW */
export async function* readPart(blobStore: BlobOpener, part: Part): BatchSource {
  const file = await openFile(blobStore, part);
  const batches = withColumnRules(file.batches(part.from, part.to, part.lends), part.columns);
  yield* part.isExact === true ? batches : eachWithoutExact(batches);
}

/** Reads only the footer. @throws PolarisError BLOB_MISSING, BAD_ARROW */
export async function openFile(blobStore: BlobOpener, { hash, bytes }: Part): Promise<ArrowFile> {
  return arrowFileOf(await blobStore.open(hash, bytes));
}
