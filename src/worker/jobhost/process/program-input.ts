/**
 * Writes the rows of a task to the stdin of its program, as CSV, JSON lines or plain lines.
 *
 * The program reads as fast as it likes, and may end before it has read everything, as `head` does. Only its exit code
 * counts.
 */
import { Readable, type Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import type { RecordBatch } from 'apache-arrow';
import { errorText, PolarisError } from '../../../base/errors.ts';
import type { Range } from '../../../base/types.ts';
import type { BatchSource } from '../../../data/arrow/sources.ts';
import { InputReader, type InputReaderOptions } from '../thread/data/input-reader.ts';

export const INPUT_FORMATS = ['csv', 'jsonl', 'text'] as const;
export type InputFormat = (typeof INPUT_FORMATS)[number];

export const NEEDS_INPUT = 'metadata.stdin needs the rows of a dataset or stream: submit the job with --input';

interface ProgramInputOptions extends Omit<InputReaderOptions, 'signal'> {
  readonly format: InputFormat;
  /** Points whose rows the program gets. */
  readonly points: Range;
  readonly stdin: Writable;
  /** The rows cannot be read, or not written in this format. */
  readonly failed: (error: string) => void;
}

/** Begins to write the rows, until `closing` aborts. Returns the reader, which needs the answers of the node. */
export function writeInput(
  { format, points, spool, send, stdin, failed }: ProgramInputOptions,
  closing: AbortController,
): InputReader {
  const { signal } = closing;
  const reader = new InputReader({ spool, send, signal });
  async function* text(): AsyncGenerator<Uint8Array> {
    // Report only errors of the source. In Node.js 24, a stream may throw the destination's errors into this generator
    // at a `yield`.
    let isYielding = false;
    try {
      // Arrow is loaded here, since few programs need it.
      const { readArrowStream } = await import('../../../data/arrow/arrow-stream.ts');
      const write = await writerOf(format);
      for await (const piece of write(readArrowStream(reader.bytes({ of: 'input', ...points })))) {
        isYielding = true;
        yield piece;
        isYielding = false;
      }
    } catch (thrown) {
      if (!isYielding && !signal.aborted) failed(errorText(thrown));
      throw thrown;
    }
  }
  // After the program has closed its stdin nothing is left to do.
  pipeline(Readable.from(text()), stdin, { signal }).catch(() => closing.abort());
  return reader;
}

type Write = (batches: AsyncIterable<RecordBatch>) => AsyncIterable<Uint8Array>;

export async function writerOf(format: InputFormat): Promise<Write> {
  const write = await storedWriterOf(format);
  const show =
    format === 'jsonl'
      ? (await import('../../../data/rows/given-json.ts')).withGivenKeys
      : (await import('../../../data/rows/shown-columns.ts')).withUnquoted;
  async function* shown(batches: BatchSource): BatchSource {
    for await (const batch of batches) yield show(batch);
  }
  return (batches) => write(shown(batches));
}

async function storedWriterOf(format: InputFormat): Promise<Write> {
  switch (format) {
    case 'csv':
      return (await import('../../../data/text/csv-writer.ts')).writeCsv;
    case 'jsonl':
      return (await import('../../../data/text/json-writer.ts')).writeJsonLines;
    default: {
      const { textSource } = await import('../../../data/text/text-writer.ts');
      const { jsonWriter } = await import('../../../data/text/json-writer.ts');
      const { reader } = await import('../../../data/arrow/column-values.ts');
      return (batches) =>
        textSource(batches, ({ schema, data }) => {
          const [field, ...others] = schema.fields;
          const [column] = data.children;
          if (field === undefined || column === undefined || others.length > 0) {
            throw new PolarisError(
              'BAD_METADATA',
              'metadata.stdin "text" needs a dataset with one column; use csv or jsonl',
            );
          }
          const [read, write] = [reader(column), jsonWriter(field.type)];
          return (row) => `${lineOf(plainText(write(read(row))))}\n`;
        });
    }
  }
}

/** A JSON value as text: a string without quotes, and nothing for null. */
export function plainText(json: string): string {
  return json === 'null' ? '' : json.startsWith('"') ? (JSON.parse(json) as string) : json;
}

/** Returns the text unchanged, or throws if it contains a line break. */
function lineOf(text: string): string {
  if (!/[\r\n]/.test(text)) return text;
  throw new PolarisError('BAD_DATA', 'a text has several lines, so it cannot be a line of stdin; use csv or jsonl');
}
