/**
 * Writes a table to a file or to stdout: the arguments and the output path that `dataset get`, `job result` and `query`
 * share.
 *
 * A file is replaced only once all data has arrived. On stdout a reader learns from the exit code whether the data is
 * complete.
 */

import type { TableForm } from '../../run/model/input.ts';
import { type CliArguments, STDOUT_FILE, textOf } from './command.ts';
import { type CliIo, writeAll } from './io.ts';
import { askedForm, isGzipped, OUTPUT_FORMATS, STYLE_OPTIONS } from './table-form.ts';
import { counting, createTransferView } from './transfer-progress.ts';

export const FILE_ARGUMENT = {
  type: 'string',
  describe: 'File to write, or - for stdout; an existing file is replaced once the new one is complete',
  defaultDescription: '-',
} as const;

export const FORMAT_OPTION = {
  output: {
    alias: 'o',
    choices: OUTPUT_FORMATS,
    describe: 'Output format',
    defaultDescription: 'by file extension; on stdout csv for a terminal, otherwise arrow',
  },
  ...STYLE_OPTIONS,
} as const;

export interface TableTarget extends TableForm {
  readonly file: string;
  /** Whether the format is Arrow only because nothing names another. */
  readonly isUnasked: boolean;
}

/** By default the format is CSV on a terminal, and Arrow for programs. @throws PolarisError USAGE */
export function tableTarget(io: CliIo, args: CliArguments): TableTarget {
  const file = textOf(args, 'file') ?? STDOUT_FILE;
  const form = askedForm(io, args, file);
  if (form !== null) return { ...form, file, isUnasked: false };
  const isShown = file === STDOUT_FILE && io.stdout.isTTY === true;
  return { format: isShown ? 'csv' : 'arrow', file, isUnasked: !isShown };
}

/** Points out that the output is Arrow by default, since a user who writes `| head` or `> out.csv` expects text. */
export function noteArrow(io: CliIo, { isUnasked }: TableTarget): void {
  if (isUnasked) io.stderr.write('polaris: writing binary Arrow; add -o csv for text, or -o arrow to confirm it\n');
}

/** @throws PolarisError FILE_FAILED, and any error of the source */
export async function writeOutput(
  io: CliIo,
  file: string,
  body: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
): Promise<void> {
  if (file === STDOUT_FILE) return writeAll(io.stdout, body);
  const { writeFileAtomic } = await import('../../data/blobs/files/atomic-file.ts');
  return writeFileAtomic(file, isGzipped(file) ? gzipped(body) : body);
}

async function* gzipped(body: Iterable<Uint8Array> | AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const [{ pipeline }, { createGzip }] = await Promise.all([import('node:stream'), import('node:zlib')]);
  // A source may reuse the memory of a chunk. The pipeline passes an error on to its last stream.
  async function* copies(): AsyncGenerator<Uint8Array> {
    for await (const chunk of body) yield Buffer.from(chunk);
  }
  yield* pipeline(copies, createGzip(), () => {});
}

/**
 * Like `writeOutput`, with progress on stderr unless the table itself appears on the terminal. `rows` is null if
 * unknown.
 */
export async function writeWithProgress(
  io: CliIo,
  { file, name, rows }: { readonly file: string; readonly name: string; readonly rows: number | null },
  body: AsyncIterable<Uint8Array>,
): Promise<void> {
  if (file === STDOUT_FILE && io.stdout.isTTY === true) return writeOutput(io, file, body);
  const view = createTransferView(io, name, null);
  try {
    await writeOutput(io, file, counting(body, view.show));
    view.end(rows);
  } catch (thrown) {
    view.end(null);
    throw thrown;
  }
}
