/**
 * `--input FILE`: a file or stdin as the input of a job.
 *
 * The input is read to its end before any node is needed, since its hash is part of the identity of a run. It reaches
 * the cluster as a dataset named after that hash. The dataset is removed after the submit: the job keeps the rows for
 * as long as it exists.
 *
 * Only the upload parses a file. The read before it only hashes, and a command that continues a job needs no upload.
 *
 * Invariant: the bytes that are stored under a name are those that were hashed for it.
 */

import { createHash } from 'node:crypto';
import { existsSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { type ErrorCode, PolarisError } from '../../base/errors.ts';
import { hasCode } from '../../base/failures/expected-errors.ts';
import { BLOB_BYTES_MAX, NAMING_TRIES_MAX } from '../../base/limits.ts';
import type { PutOptions } from '../../client/datasets.ts';
import type { BatchSource, ByteSource } from '../../data/arrow/sources.ts';
import type { MissingKeyJson } from '../../protocol/api/datasets.ts';
import { formatOfFile, INPUT_TTL_MS, inputName } from '../../protocol/api/input-files.ts';
import { MEDIA_TYPES, type SourceFormat } from '../../protocol/api/media-types.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { countText } from '../../protocol/api/point-names.ts';
import type { TableReading } from '../../protocol/api/table-reading.ts';
import type { Input } from '../../run/model/input.ts';
import { isDatasetName } from '../../state/model/dataset-registry.ts';
import { type CliArguments, type OptionTable, STDOUT_FILE, textOf, valueOption } from '../terminal/command.ts';
import {
  contentTypeOf,
  FORMAT_OPTIONS,
  READING_OPTIONS,
  readingFrom,
  sourceFormat,
} from '../terminal/dataset-formats.ts';
import { lentPieces, openSource, unreadable } from '../terminal/file-source.ts';
import type { CliClient, CliIo } from '../terminal/io.ts';
import { createTransferView, withProgress } from '../terminal/transfer-progress.ts';
import { warn } from '../terminal/warnings.ts';
import { ContentCheck } from './request/content-check.ts';
import { KeptBytes } from './request/kept-bytes.ts';

export const INPUT_OPTIONS: OptionTable = {
  input: valueOption('File, dataset or stream, or - for stdin; each row is one point'),
  ...FORMAT_OPTIONS,
  type: { ...FORMAT_OPTIONS.type, describe: 'Format of the input file', defaultDescription: 'by extension, or text' },
  null: { type: 'boolean', alias: '0', describe: 'Values of the input end with NUL, as from find -print0' },
};

export const MANY_FILES =
  'For the rows of several files, run `polaris dataset put NAME DIR`, and pass --input NAME. For a point per file: `find DIR -type f | polaris … --input -`';

/** The options that only a file has. */
const FILE_OPTIONS = Object.keys(INPUT_OPTIONS).filter((name) => name !== 'input');
const LIST_OPTIONS: readonly string[] = ['null', 'empty-lines'];
const STDIN_NAMES: readonly string[] = ['-', STDOUT_FILE, '/dev/stdin'];
/** In these formats, one cell can change the type of all others in its column. */
const UNTYPED_FORMATS: readonly SourceFormat[] = ['csv', 'xlsx'];
const DATA_ERRORS: readonly ErrorCode[] = ['BAD_DATA', 'BAD_SCHEMA', 'BAD_ARROW'];

interface Content {
  readonly source: ByteSource;
  /** Set if the source can be read again. A piece of `source` is then valid only until the next one is requested. */
  readonly again?: () => ByteSource;
  readonly options: Pick<PutOptions, 'contentType' | 'asWritten' | keyof TableReading>;
  /** The counts and the first values of a list are final once `source` has ended. */
  readonly list?: { rows: number; leftOut: number; skippedLines: number; readonly first: string[] };
}

/** Whether a value of a list is left out. */
type LeavesOut = (value: string) => boolean;

export function isStdin(given: string | null): boolean {
  return given !== null && STDIN_NAMES.includes(given);
}

/** Whether `--input` is read on this machine. Otherwise it can only be a dataset or a stream. */
export function namesFile(given: string): boolean {
  if (!isDatasetName(given)) return true;
  return statSync(given, { throwIfNoEntry: false })?.isDirectory() === false;
}

function isFolder(path: string): boolean {
  return existsSync(path) && statSync(path).isDirectory();
}

/** Rewords the error for an unknown `--input`, since the cluster does not know that it might have been a file. */
export function missingInput(given: string | undefined, cause: unknown): unknown {
  if (given === undefined || namesFile(given)) return cause;
  if (!hasCode(cause, 'NOT_FOUND') || !cause.detail.includes(`"${given}"`)) return cause;
  const ofFolder = `; for the files of that folder: find ${given} -type f | polaris … --input -; for their rows: polaris dataset put ${given} ${given}`;
  const advice = existsSync(given) ? ofFolder : '';
  return new PolarisError('NOT_FOUND', `${cause.detail.replace('no dataset or', 'no file, dataset or')}${advice}`, {
    cause,
  });
}

/** The first option of this call that needs a file as input; null if there is none. */
export function fileOptionOf(args: CliArguments): string | null {
  return (
    FILE_OPTIONS.find((name) => args[name] !== undefined && (args[name] !== false || !LIST_OPTIONS.includes(name))) ??
    null
  );
}

/** @param given a path, or `-`. @throws PolarisError USAGE, FILE_FAILED, BAD_DATA */
export async function readInput(
  io: CliIo,
  args: CliArguments,
  given: string,
  leavesOut: LeavesOut = () => false,
): Promise<Input> {
  const [file, label] = isStdin(given) ? [STDOUT_FILE, 'stdin'] : [given, given];
  const { source, again, options, list } = await contentOf(io, args, file, leavesOut);
  const hashing = createHash('sha256').update(`${JSON.stringify(options)}\n`);
  const [kept, check] = [new KeptBytes(), new ContentCheck()];
  const verified = (signal?: AbortSignal): ByteSource => check.read(again?.() ?? kept.read(), label, signal);
  const labelled = (thrown: unknown) => Promise.reject(withLabel(label, thrown));
  const warnOfInput = (warning: string): void => warn(io, `${label}: ${warning}`);
  let reportedKeys: readonly MissingKeyJson[] | undefined;
  let bytes = 0;
  try {
    for await (const piece of check.read(withProgress(io, `Reading ${label}`, source), label)) {
      bytes += piece.byteLength;
      if (bytes > BLOB_BYTES_MAX) throw new PolarisError('BAD_DATA', `it has more than ${BLOB_BYTES_MAX} bytes`);
      hashing.update(piece);
      if (again === undefined) await kept.add(piece);
    }
  } catch (thrown) {
    await kept.close();
    throw withLabel(label, thrown);
  }
  const { rows = null, leftOut = 0, skippedLines = 0, first = [] } = list ?? {};
  sayLinesSkipped(io, label, skippedLines);
  if (args['type'] === undefined && args['null'] !== true) await warnOfTable(io, label, first);
  const hash = hashing.digest('hex');
  const name = inputName(hash);
  // The hash of Parquet leaves this option out, so that the same command finds its stored job.
  const exact = options.contentType === MEDIA_TYPES.parquet ? { ...options, asWritten: true } : options;
  const put = async (client: Pick<CliClient, 'datasets'>, name: string, types?: string): Promise<number> => {
    const view = createTransferView(io, label, bytes);
    const {
      version,
      warnings = [],
      missingKeys,
    } = await client.datasets
      .put(name, () => verified(), {
        ...exact,
        ...(types !== undefined && { types }),
        ttlMs: INPUT_TTL_MS,
        onProgress: view.show,
        onRead: view.showRead,
      })
      .catch(labelled)
      .finally(() => view.end(null));
    // A put with other types stores the file a second time, so do not repeat the warnings.
    if (types === undefined) warnings.forEach(warnOfInput);
    reportedKeys = missingKeys;
    return version;
  };
  return {
    hash,
    name,
    label,
    rows,
    leftOut,
    store: (client, submit) =>
      whileStored(client, name, () => put(client, name), submit).catch((thrown: unknown) => {
        throw /[,;\t]/.test(first[0] ?? '') ? withCsvAdvice(label, thrown) : thrown;
      }),
    async asText(wanted) {
      const given = (await import('../../data/text/parse-types.ts')).parseTypes(options.types ?? null);
      const columns = wanted.filter((column) => !Object.hasOwn(given, column));
      if (columns.length === 0 || !UNTYPED_FORMATS.includes(formatOf(args, file))) return null;
      const types = JSON.stringify({ ...given, ...Object.fromEntries(columns.map((column) => [column, 'utf8'])) });
      const retyped = inputName(createHash('sha256').update(`${hash}\n${types}`).digest('hex'));
      return {
        columns,
        store: (client, submit) => whileStored(client, retyped, () => put(client, retyped, types), submit),
      };
    },
    read: (use) => readHere(verified(), exact, use).catch(labelled),
    async form() {
      const { formOfInput } = await import('./request/input-form.ts');
      return formOfInput(formatOf(args, file), verified, args).catch(labelled);
    },
    async optionalKeys(signal) {
      if (formatOf(args, file) !== 'jsonl') return [];
      const { optionalKeysOf, searchKeys } = await import('./request/input-form.ts');
      return optionalKeysOf(reportedKeys ?? (await searchKeys(verified(signal), args).catch(labelled)), warnOfInput);
    },
    dispose: () => kept.close(),
  };
}

export function sayLinesSkipped(io: CliIo, label: string, count: number): void {
  if (count === 0) return;
  const lines = countText(count, 'empty line');
  io.stderr.write(`polaris: left out ${lines} of ${plainText(label)}; --empty-lines makes each a row\n`);
}

/** A cheap test for a table. Most lists are file names and do not match, so the CSV reader is not loaded for them. */
const TABLE_SIGN = /[,;\t|{]|^[\w "]+\n(.*[@:]|[-\d"]|[\da-f]{8}-)/;

async function warnOfTable(io: CliIo, label: string, first: readonly string[]): Promise<void> {
  if (!TABLE_SIGN.test(first.slice(0, 2).join('\n'))) return;
  const format = (await import('../../data/text/list-or-table.ts')).tableFormatOf(first);
  if (format === null) return;
  const found = format === 'csv' ? 'a table, whose header would be worked as a row' : 'JSON';
  const advice = `add --type ${format} to read its columns, or --type text to confirm the lines`;
  warn(io, `${label} is read as a list of lines, but looks like ${found}; ${advice}`);
}

async function readHere<T>(
  body: ByteSource,
  { contentType, types, ...reading }: Content['options'],
  use: (batches: BatchSource) => Promise<T>,
): Promise<T> {
  const [{ readBody }, { formatOf }, { parseTypes }, { ANY_TABLE }, { eachWithoutExact }] = await Promise.all([
    import('../../data/conversion/read-body.ts'),
    import('../../data/formats.ts'),
    import('../../data/text/parse-types.ts'),
    import('../../data/table-limits.ts'),
    import('../../data/rows/exact-rows.ts'),
  ]);
  const options = { ...reading, format: formatOf(contentType), types: parseTypes(types ?? null), marksValues: true };
  const headers = { 'content-type': contentType };
  const read = async (batches: BatchSource) => ({ value: await use(eachWithoutExact(batches)) });
  return (await readBody(headers, body, { ...options, spoolDir: tmpdir(), limits: ANY_TABLE }, read)).value;
}

async function whileStored<T>(
  client: Pick<CliClient, 'datasets'>,
  name: string,
  put: () => Promise<number>,
  submit: (name: string) => Promise<T>,
): Promise<T> {
  for (let tries = 1; ; tries++) {
    const version = await put();
    try {
      return await submit(name);
    } catch (thrown) {
      const isGone = hasCode(thrown, 'NOT_FOUND') && thrown.detail.includes(name);
      if (!isGone || tries === NAMING_TRIES_MAX) throw thrown;
    } finally {
      // Drop only this version, since a later one belongs to another submit. If the token may not remove datasets, the
      // dataset expires.
      await client.datasets.drop(name, { ifVersion: version }).catch(() => {});
    }
  }
}

async function contentOf(io: CliIo, args: CliArguments, file: string, leavesOut: LeavesOut): Promise<Content> {
  if (file !== STDOUT_FILE && isFolder(file)) throw unreadable(file, new Error(`it is a directory. ${MANY_FILES}`));
  const format = formatOf(args, file);
  const reading = readingFrom(args);
  if (format === 'text') requireNoTableOption(args);
  const charset = textOf(args, 'charset');
  const { decodeText, isKnownCharset } = await import('../../data/decode-text.ts');
  if (charset !== null && !isKnownCharset(charset)) throw new PolarisError('USAGE', `--charset ${charset} is unknown`);
  const { source } = openSource(io, file);
  if ('isTTY' in source && source.isTTY === true)
    io.stderr.write('Reading the input from the terminal; end it with Ctrl-D.\n');
  if (format === 'text') {
    const pieces = typeof source === 'function' ? source() : source;
    return listOf(decodeText(pieces, { charset, bytesMax: BLOB_BYTES_MAX }), args, leavesOut);
  }
  const spelling = ['csv', 'jsonl', 'xlsx'].includes(format) ? { asWritten: true } : {};
  return {
    ...(typeof source === 'function' ? { source: lentPieces(file), again: source } : { source }),
    options: { contentType: contentTypeOf(args, format), ...spelling, ...reading },
  };
}

/** Refuses table options for a list, except `--no-header` and `--no-quotes`, which are true of every list. */
function requireNoTableOption(args: CliArguments): void {
  const option = Object.keys(READING_OPTIONS).find(
    (name) => !LIST_OPTIONS.includes(name) && (args[name] ?? false) !== false,
  );
  if (option === undefined) return;
  const formats = { types: '--type csv or --type jsonl', sheet: 'a workbook' }[option] ?? '--type csv';
  throw new PolarisError('USAGE', `--${option} needs ${formats}`);
}

/** The format is never guessed from the content, since file names may have commas and braces. */
function formatOf(args: CliArguments, file: string): SourceFormat {
  const type = textOf(args, 'type');
  if (args['null'] === true && (type ?? 'text') !== 'text')
    throw new PolarisError('USAGE', `-0 is not for --type ${type}`);
  const isList = args['null'] === true || (type === null && formatOfFile(file) === null);
  return isList ? 'text' : sourceFormat(args, file);
}

/** Number of values sampled to tell whether a list is really a table. */
const FIRST_VALUES = 20;

/** A list is sent as JSON lines, in which a value may have line ends. */
async function listOf(text: ByteSource, args: CliArguments, leavesOut: LeavesOut): Promise<Content> {
  const { readValues } = await import('./request/lines.ts');
  const list: NonNullable<Content['list']> = { rows: 0, leftOut: 0, skippedLines: 0, first: [] };
  const keepsEmpty = (): boolean => {
    if (args['empty-lines'] !== true) list.skippedLines++;
    return args['empty-lines'] === true;
  };
  async function* source(): ByteSource {
    for await (const read of readValues(text, args['null'] === true, keepsEmpty)) {
      const values = read.filter((value) => !leavesOut(value));
      list.leftOut += read.length - values.length;
      list.first.push(...values.slice(0, FIRST_VALUES - list.first.length));
      list.rows += values.length;
      yield Buffer.from(values.map((line) => `${JSON.stringify({ line })}\n`).join(''));
    }
  }
  const options = { contentType: MEDIA_TYPES.jsonl, types: 'line:utf8' };
  return { source: source(), options, list };
}

function withCsvAdvice(label: string, cause: unknown): unknown {
  if (!(cause instanceof PolarisError) || !cause.detail.includes('the input has no column')) return cause;
  const advice = `${label} is read as a list of lines; if it is a table, add --type csv`;
  return new PolarisError(cause.code, `${cause.detail}. ${advice}`, { cause });
}

function withLabel(label: string, cause: unknown): PolarisError {
  if (!(cause instanceof PolarisError)) return unreadable(label, cause);
  const isNoObject = /(is not|something else than) a JSON object/.test(cause.detail);
  const advice = isNoObject ? ' To get each line as a text, add --type text' : '';
  return DATA_ERRORS.includes(cause.code)
    ? new PolarisError(cause.code, `${label}: ${cause.detail}${advice}`, { cause })
    : cause;
}
