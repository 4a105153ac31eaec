/**
 * TableForm: the format in which a command writes a table, from `-o`, the extension of the file and the options for
 * CSV.
 *
 * Nodes write the formats of MEDIA_TYPES. TSV, other styles of CSV and workbooks are made here from Arrow.
 */
import { PolarisError } from '../../base/errors.ts';
import { arrowFor } from '../../client/result-pages.ts';
import type { BatchSource, ByteSource } from '../../data/arrow/sources.ts';
import type { CsvStyle } from '../../data/text/csv-style.ts';
import { formatOfTarget } from '../../protocol/api/input-files.ts';
import { FORMAT_NAMES, MEDIA_TYPES } from '../../protocol/api/media-types.ts';
import { DECIMAL_MARKS } from '../../protocol/api/table-reading.ts';
import type { TableForm } from '../../run/model/input.ts';
import { type CliArguments, type OptionTable, STDOUT_FILE } from './command.ts';
import { formatOf } from './dataset-formats.ts';
import type { CliIo } from './io.ts';

export const OUTPUT_FORMATS = [...FORMAT_NAMES, 'tsv', 'xlsx'] as const;

const SEPARATORS = { comma: ',', semicolon: ';', tab: '\t', pipe: '|' } as const;
const SEPARATOR_NAMES = Object.keys(SEPARATORS) as (keyof typeof SEPARATORS)[];

export const STYLE_OPTIONS = {
  'output-separator': { choices: SEPARATOR_NAMES, describe: 'Separator of the CSV that is written' },
  'output-decimal-mark': { choices: DECIMAL_MARKS, describe: 'Decimal mark of the CSV or TSV that is written' },
} as const satisfies OptionTable;

const BINARY: readonly TableForm['format'][] = ['arrow', 'arrow-file', 'parquet', 'xlsx'];

/**
 * Null if nothing names a format.
 *
 * @param model the form of the input, which applies where the options say nothing.
 * @throws PolarisError USAGE, also for binary data on a terminal
 */
export function askedForm(io: CliIo, args: CliArguments, file: string, model?: TableForm): TableForm | null {
  const style = askedStyle(args);
  const name = formatOf(args, 'output', OUTPUT_FORMATS) ?? nameOfFile(file) ?? (style === null ? model?.format : 'csv');
  if (name === undefined) return null;
  if (name === 'csv' || name === 'tsv') {
    // If quotes were ordinary characters in the TSV input, they are written that way too.
    const tabs = name === 'tsv' ? { separator: '\t', hasQuotes: args['quotes'] !== false } : null;
    const all = { ...model?.style, ...tabs, ...style };
    return Object.keys(all).length === 0 ? { format: 'csv' } : { format: 'csv', style: all };
  }
  refuseStyle(args, name);
  if (file === STDOUT_FILE && io.stdout.isTTY === true && BINARY.includes(name))
    throw new PolarisError('USAGE', `${name} is binary; name a file, redirect stdout, or use -o csv`);
  return name === model?.format ? model : { format: name };
}

/** @throws PolarisError USAGE if the command has an option for CSV */
export function refuseStyle(args: CliArguments, format: string): void {
  if (askedStyle(args) === null) return;
  throw new PolarisError(
    'USAGE',
    `--output-separator and --output-decimal-mark are for csv and tsv, not for ${format}`,
  );
}

export function askedStyle(args: CliArguments): CsvStyle | null {
  const separator = formatOf(args, 'output-separator', SEPARATOR_NAMES);
  const decimalMark = formatOf(args, 'output-decimal-mark', DECIMAL_MARKS);
  if (separator === null && decimalMark === null) return null;
  return {
    ...(separator !== null && { separator: SEPARATORS[separator] }),
    ...(decimalMark !== null && { decimalMark, respells: true }),
  };
}

/** Whether the file's name asks for text that is compressed with gzip. */
export function isGzipped(file: string): boolean {
  const name = /\.gz$/i.test(file) ? nameOfFile(file.slice(0, -'.gz'.length)) : null;
  return name !== null && !BINARY.includes(name === 'tsv' ? 'csv' : name);
}

function nameOfFile(file: string): (typeof OUTPUT_FORMATS)[number] | null {
  if (isGzipped(file)) return nameOfFile(file.slice(0, -'.gz'.length));
  return /\.(tsv|tab)$/i.test(file) ? 'tsv' : /\.xlsx$/i.test(file) ? 'xlsx' : formatOfTarget(file);
}

export function isMadeHere({ format, style, optionalKeys }: TableForm): boolean {
  return format === 'xlsx' || style !== undefined || optionalKeys !== undefined;
}

/** The media type to request from a node. */
export function acceptOf(form: TableForm): string {
  return form.format === 'xlsx' || isMadeHere(form) ? arrowFor(form.format) : MEDIA_TYPES[form.format];
}

/**
 * Converts a response that was requested with `acceptOf` into the form.
 * @param write replaces `writeHere` for rows that need more processing
 */
export async function* inForm(
  form: TableForm,
  body: ByteSource,
  write = (batches: BatchSource): ByteSource => writeHere(form, batches),
): ByteSource {
  yield* isMadeHere(form) ? write((await import('../../data/arrow/arrow-stream.ts')).readArrowStream(body)) : body;
}

/** Writes CSV or a workbook, whose later batches may have other types. @throws PolarisError BAD_SCHEMA, BAD_DATA */
export async function* writeHere({ format, style }: TableForm, batches: BatchSource): ByteSource {
  const { withFirstNames, writeFollowedCsv } = await import('../../data/first-columns.ts');
  if (format !== 'xlsx') return yield* writeFollowedCsv(batches, style);
  yield* (await import('../../data/xlsx/xlsx-writer.ts')).writeXlsx(withFirstNames(batches));
}
