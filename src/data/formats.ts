/**
 * Formats: the table formats by media type and name.
 *
 * HTTP selects a format by `Content-Type` and `Accept`, the CLI by name. All formats convert between byte streams and
 * batches; Arrow files, Parquet and workbooks are first written to a spool file, because their index is at the end.
 */

import { PolarisError } from '../base/errors.ts';
import { SOURCE_TYPES, TSV_TYPE } from '../protocol/api/media-types.ts';
import { preferredType } from './accept.ts';
import { readArrowFile, writeArrowFile } from './arrow/arrow-file.ts';
import { type ArrowLayout, peekLayout } from './arrow/arrow-layout.ts';
import { readArrowStream, writeArrowStream } from './arrow/arrow-stream.ts';
import type { BatchSource, ByteSource } from './arrow/sources.ts';
import { isKnownCharset } from './decode-text.ts';
import { withKeyLists } from './rows/key-lists.ts';
import { spool } from './spool.ts';
import type { Reading } from './text/as-written.ts';
import { inferCsv, readCsv } from './text/csv-reader.ts';
import { writeCsv } from './text/csv-writer.ts';
import { inferJson, type JsonShapes, readJsonLines } from './text/json-reader.ts';
import { writeJsonLines } from './text/json-writer.ts';
import { readText } from './text/text-reader.ts';
import type { XlsxOptions } from './xlsx-reader.ts';

export type FormatName = 'arrow' | 'arrow-file' | 'csv' | 'jsonl' | 'parquet' | 'text' | 'xlsx';

/** The options of all readers, which extend those of the workbook reader. */
export interface FormatOptions extends XlsxOptions {
  /** For JSON: the columns that the rows are likely to have. If one does not fit, the types are inferred. */
  readonly expected?: JsonShapes | undefined;
  /** Encoding of a text that the sender names; null for UTF-8 or what the file itself says. */
  readonly charset?: string | null;
  /** Whether the sender would send the table again. */
  readonly isRepeatable?: boolean | undefined;
  /** Called with pieces of the source whose memory is no longer needed. Only the reader of CSV knows that. */
  readonly onUsed?: ((piece: Uint8Array) => void) | undefined;
}

export interface Format {
  readonly name: FormatName;
  /** The first one is used in responses. */
  readonly mediaTypes: readonly string[];
  /** Whether the format is text, and so may come in several encodings. */
  readonly isText?: true;
  read(source: ByteSource, options: FormatOptions): BatchSource;
  /**
   * For formats without column types: reads the whole table and returns a reader with the types that fit all rows.
   * `read` infers types from the first rows only, and throws a `LateTypeError` if a later row does not fit.
   */
  readonly infer?: (source: ByteSource, options: FormatOptions) => Promise<(source: ByteSource) => BatchSource>;
  /** Null for a format that can only be read. */
  readonly write: ((batches: BatchSource) => ByteSource) | null;
  /** For text: writes some of the rows, whose bytes continue those of the section before. It may lend its chunks. */
  readonly writeSection?: (batches: BatchSource, isFirst: boolean) => ByteSource;
}

const ARROW: Format = {
  name: 'arrow',
  mediaTypes: ['application/vnd.apache.arrow.stream'],
  read: (source, options) => readArrow(source, 'stream', options),
  write: (batches) => writeArrowStream(batches),
};

const CSV: Format = {
  name: 'csv',
  mediaTypes: ['text/csv', 'application/csv'],
  isText: true,
  read: (source, options) => readCsv(source, options.types, undefined, options.onChanged, options),
  infer: async (source, options) => {
    const kinds = await inferCsv(source, options.types, options);
    return (again) => readCsv(again, options.types, kinds, options.onChanged, options);
  },
  write: writeCsv,
  writeSection: (batches, isFirst) => writeCsv(batches, {}, isFirst, true),
};

export const FORMATS: readonly Format[] = [
  ARROW,
  {
    name: 'arrow-file',
    mediaTypes: ['application/vnd.apache.arrow.file'],
    read: (source, options) => readArrow(source, 'file', options),
    write: writeArrowFile,
  },
  CSV,
  // The reader of CSV detects the separator.
  {
    ...CSV,
    mediaTypes: [TSV_TYPE],
    write: (batches) => writeCsv(batches, { separator: '\t' }),
    writeSection: (batches, isFirst) => writeCsv(batches, { separator: '\t' }, isFirst, true),
  },
  {
    name: 'jsonl',
    mediaTypes: ['application/x-ndjson', 'application/jsonl', 'application/jsonlines', 'application/x-jsonlines'],
    isText: true,
    read: (source, options) => readJsonLines(source, options.types, options.expected, options, withKeyLists),
    infer: async (source, options) => {
      const shapes = await inferJson(source, options.types, options);
      return (again) => readJsonLines(again, options.types, shapes, options, withKeyLists);
    },
    write: writeJsonLines,
    writeSection: (batches) => writeJsonLines(batches),
  },
  {
    name: 'parquet',
    mediaTypes: ['application/vnd.apache.parquet', 'application/x-parquet'],
    async *read(source, { spoolPath, spoolBytesMax, asWritten }) {
      await using file = await spool(source, spoolPath, spoolBytesMax);
      const { readParquet } = await import('./parquet/parquet-reader.ts');
      yield* readParquet(file.read, file.bytes, asWritten);
    },
    async *write(batches) {
      const { writeParquet } = await import('./parquet/parquet-writer.ts');
      yield* writeParquet(batches);
    },
  },
  { name: 'text', mediaTypes: ['text/plain'], isText: true, read: readText, write: null },
  {
    name: 'xlsx',
    mediaTypes: [SOURCE_TYPES.xlsx],
    async *read(source, options) {
      // The reader is loaded on demand, since few tables need ZIP and XML.
      const { readXlsx } = await import('./xlsx-reader.ts');
      yield* readXlsx(source, options);
    },
    write: null,
  },
];

/** @param declared applies if the first bytes are of neither layout */
async function* readArrow(
  body: ByteSource,
  declared: ArrowLayout,
  { spoolPath, spoolBytesMax, lends }: FormatOptions,
): BatchSource {
  const { layout, source } = await peekLayout(body);
  const spooled = (bytes: ByteSource) => spool(bytes, spoolPath, spoolBytesMax);
  if ((layout ?? declared) === 'stream') return yield* readArrowStream(source, { lends, spool: spooled });
  await using file = await spooled(source);
  const table = await readArrowFile(file.read, file.bytes);
  yield* table.batches(0, table.rows, lends);
}

/**
 * Rejects options for selecting a sheet or rows if the format lacks them. Ignoring them would yield the wrong rows.
 * @throws PolarisError BAD_REQUEST
 */
export function requireSheets({ name }: Format, reading: Reading): void {
  const formatsOf = {
    sheet: ['xlsx'],
    skipRows: ['csv', 'xlsx'],
    quotes: ['csv'],
    emptyLines: ['csv', 'xlsx', 'jsonl'],
  };
  for (const [option, formats] of Object.entries(formatsOf)) {
    if (reading[option as keyof typeof formatsOf] !== undefined && !formats.includes(name))
      throw new PolarisError(
        'BAD_REQUEST',
        `${option} is only for ${formats.join(' and ')}, and this table is ${name}`,
      );
  }
}

export function formatNamed(name: string): Format | undefined {
  return FORMATS.find((format) => format.name === name);
}

/** The format of a request body. @throws PolarisError UNSUPPORTED_MEDIA_TYPE with the supported types. */
export function formatOf(contentType: string | undefined): Format {
  const [mediaType = ''] = partsOf(contentType);
  const format = FORMATS.find(({ mediaTypes }) => mediaTypes.includes(mediaType));
  if (format === undefined) {
    const known = mainTypes(FORMATS);
    const sent =
      mediaType === ''
        ? 'The request has no Content-Type'
        : `The Content-Type ${JSON.stringify(mediaType)} is not supported`;
    throw new PolarisError('UNSUPPORTED_MEDIA_TYPE', `${sent}; send one of ${known}.`);
  }
  const charset = charsetOf(contentType);
  if (charset === null || (format.isText === true && isKnownCharset(charset))) return format;
  throw new PolarisError(
    'UNSUPPORTED_MEDIA_TYPE',
    `The charset ${JSON.stringify(charset)} is not supported; send UTF-8.`,
  );
}

/** Lists one media type per format name, for an error message. */
function mainTypes(formats: readonly Format[]): string {
  const named = formats.filter((format) => formatNamed(format.name) === format);
  return named.map(({ mediaTypes }) => mediaTypes[0]).join(', ');
}

function partsOf(contentType: string | undefined): string[] {
  return (contentType ?? '').split(';').map((part) => part.trim().toLowerCase());
}

/** The encoding that a `Content-Type` names; null for none or UTF-8. */
export function charsetOf(contentType: string | undefined): string | null {
  const named = partsOf(contentType).find((parameter) => parameter.startsWith('charset='));
  const charset = named?.slice('charset='.length).replaceAll('"', '') ?? 'utf-8';
  return /^(utf-?8|us-ascii)$/.test(charset) ? null : charset;
}

const WRITABLE = FORMATS.filter((format) => format.write !== null);

/** The media types in which a table can be written. Arrow comes first, as the default. */
export const WRITABLE_TYPES: readonly string[] = WRITABLE.flatMap(({ mediaTypes }) => mediaTypes);

/**
 * The best format for an `Accept` header, or Arrow without one. @throws PolarisError NOT_ACCEPTABLE with the writable
 * types.
 */
export function formatFor(accept: string | undefined): Format {
  const preferred = preferredType(accept, WRITABLE_TYPES);
  if (preferred !== null) return formatOf(preferred);
  const known = mainTypes(WRITABLE);
  throw new PolarisError('NOT_ACCEPTABLE', `None of the accepted media types can be written; accept one of ${known}.`);
}
