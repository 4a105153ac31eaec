/**
 * Reads the body of a request as a table, in whichever thread calls it.
 */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import type { ColumnJson, MissingKeyJson } from '../../protocol/api/datasets.ts';
import { writeArrowFile } from '../arrow/arrow-file.ts';
import { batchBytes } from '../arrow/batch-cutter.ts';
import { typeText } from '../arrow/column-type.ts';
import type { BatchSource, ByteSource } from '../arrow/sources.ts';
import { schemaHash } from '../arrow/table-schema.ts';
import { charsetOf, type Format, type FormatOptions, formatOf, requireSheets } from '../formats.ts';
import { decodeBody } from '../gunzip.ts';
import { readWarnings } from '../read-warnings.ts';
import { visibleFields } from '../rows/exact-rows.ts';
import { reported } from '../spool.ts';
import { storeTable } from '../store-table.ts';
import { type TableLimits, withinLimits } from '../table-limits.ts';
import type { Reading } from '../text/as-written.ts';
import { TableSpellings } from '../text/column-spelling.ts';
import { parseTypes } from '../text/parse-types.ts';
import type { GivenTypes } from '../text/text-cells.ts';

interface BodyHeaders {
  readonly 'content-type'?: string | undefined;
  readonly 'content-encoding'?: string | undefined;
}

interface BodyOptions extends Reading, Pick<FormatOptions, 'expected' | 'isRepeatable' | 'onWork' | 'onUsed'> {
  readonly format: Format;
  readonly types: GivenTypes;
  readonly limits: TableLimits;
  readonly spoolDir: string;
  /** The names of all spool files begin with this. It is random by default. */
  readonly spoolName?: string;
}

export type Warned<T> = T & { readonly warnings?: readonly string[] };

/** Converts the body of a request. `store` may be called a second time, as by `storeTable`. */
export async function readBody<T extends object>(
  headers: BodyHeaders,
  body: ByteSource,
  { format, types, asked = types, spoolDir, spoolName = randomUUID(), limits, ...reading }: BodyOptions,
  store: (batches: BatchSource) => Promise<T>,
): Promise<Warned<T>> {
  requireSheets(format, reading);
  const source = decodeBody(body, headers['content-encoding'], limits.bytes);
  const spoolPath = join(spoolDir, spoolName);
  const charset = charsetOf(headers['content-type']);
  const { listeners, all } = readWarnings(asked !== types);
  const options = { ...reading, ...listeners, types, asked, charset, spoolPath, spoolBytesMax: limits.bytes };
  const stored = await storeTable(format, source, options, store);
  const warnings = all();
  return warnings.length === 0 ? stored : { ...stored, warnings };
}

/** How a body becomes an Arrow file. This is plain data, which can be sent to a thread. */
export interface Upload extends Pick<BodyOptions, 'expected' | 'isRepeatable' | 'limits' | 'spoolDir'> {
  readonly headers: BodyHeaders;
  readonly reading: Omit<Reading, 'onWarnings' | 'onMissingKeys' | 'onLongLine'>;
  readonly types: string | null;
  /** If the upload is an output, the points that emitted its rows. */
  readonly origins: string | null;
  readonly spoolName: string;
}

export type ConvertedTable = Warned<{
  readonly rows: number;
  readonly bytes: number;
  /** The hash of the schema. */
  readonly schema: string;
  readonly columns: readonly ColumnJson[];
  readonly missingKeys?: readonly MissingKeyJson[];
}>;

/**
 * Called for each piece read or written, with the number of rows so far. It may throw to abort. A long line counts as
 * infinitely many bytes, since its parser cannot be interrupted.
 */
export type OnWork = (bytes: number, rows: number) => void;

/** @param store receives the Arrow file. It is called again if the first file fails because of its inferred types. */
export function convertUpload(
  { headers, reading, types, origins, ...options }: Upload,
  body: ByteSource,
  store: (file: ByteSource) => Promise<void>,
  onWork: OnWork,
  onUsed?: BodyOptions['onUsed'],
): Promise<ConvertedTable> {
  let rowCount = 0;
  const report = (bytes: number): void => onWork(bytes, rowCount);
  async function* counted(batches: BatchSource): BatchSource {
    rowCount = 0;
    for await (const batch of batches) {
      rowCount += batch.numRows;
      yield batch;
    }
  }
  const format = formatOf(headers['content-type']);
  let missingKeys: readonly MissingKeyJson[] | undefined;
  const onMissingKeys = (keys: readonly MissingKeyJson[]): void => {
    missingKeys = keys;
  };
  const all = {
    ...reading,
    ...options,
    format,
    types: parseTypes(types),
    ...listenersOf(report),
    onMissingKeys,
    onUsed,
  };
  return readBody(headers, reported(body, report), all, async (batches) => {
    const file = writeArrowFile(counted(withinLimits(batches, options.limits)), () => origins);
    await store(reported(file, report));
    const { schema, rows, bytes } = file.result();
    const columns = visibleFields(schema).map(({ name, type }) => ({ name, type: typeText(type) }));
    return { rows, bytes, schema: schemaHash(schema), columns, ...(missingKeys && { missingKeys }) };
  });
}

/** How a body becomes rows of a stream. Like an `Upload`, this is plain data. */
export interface AppendedBody extends Pick<Upload, 'headers' | 'limits' | 'spoolDir' | 'spoolName'> {
  /** The format, which the header need not name. */
  readonly mediaType: string;
  readonly reading: Omit<Upload['reading'], 'spellings'>;
  readonly types: GivenTypes;
  /** For a pipe, the summary of how its earlier rows are spelled. */
  readonly spellings: string | undefined;
}

/** The warnings, and for a pipe the summary that includes these rows. */
export type AppendNotes = Warned<{ readonly spellings?: string }>;

/** @param store is called again if the first batches fail because of their inferred types */
export async function convertAppend(
  { headers, mediaType, reading, spellings, ...options }: AppendedBody,
  body: ByteSource,
  store: (batches: BatchSource) => Promise<void>,
  onWork: OnWork,
): Promise<AppendNotes> {
  const report = (bytes: number): void => onWork(bytes, 0);
  async function* counted(batches: BatchSource): BatchSource {
    for await (const batch of batches) {
      report(batchBytes(batch));
      yield batch;
    }
  }
  const pipe = spellings === undefined ? undefined : TableSpellings.ofPipe(spellings);
  const format = formatOf(mediaType);
  const all = { ...reading, ...options, format, ...listenersOf(report), spellings: pipe?.part('these rows') };
  const notes = await readBody(headers, reported(body, report), all, async (batches) => {
    await store(counted(withinLimits(batches, options.limits)));
    return {};
  });
  return pipe === undefined ? notes : { ...notes, spellings: pipe.summary };
}

function listenersOf(report: (bytes: number) => void): Pick<BodyOptions, 'onWork' | 'onLongLine'> {
  return { onWork: report, onLongLine: () => report(Number.POSITIVE_INFINITY) };
}
