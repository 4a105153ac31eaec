/**
 * ProgramInput: the rows of a task on the stdin of its program, as CSV, JSON lines or plain lines.
 *
 * The program reads as fast as it likes, and may end before it has read everything, as `head` does. Only its exit code counts.
 */
import { Readable, type Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import type { RecordBatch } from 'apache-arrow';
import { errorText, PolarisError } from '../../../base/errors.ts';
import type { Range } from '../../../base/types.ts';
import { InputReader, type InputReaderOptions } from '../thread/input-reader.ts';

export const INPUT_FORMATS = ['csv', 'jsonl', 'text'] as const;
export type InputFormat = (typeof INPUT_FORMATS)[number];

export const NEEDS_INPUT = 'metadata.stdin needs the rows of a dataset or stream: submit the job with --input';

export interface ProgramInputOptions extends Omit<InputReaderOptions, 'signal'> {
  readonly format: InputFormat;
  /** Points whose rows the program gets. */
  readonly points: Range;
  readonly stdin: Writable;
  /** The rows cannot be read, or not written in this format. */
  readonly failed: (error: string) => void;
}

export class ProgramInput {
  readonly reader: InputReader;
  readonly #closing = new AbortController();

  constructor(options: ProgramInputOptions) {
    const { spool, send, stdin } = options;
    const { signal } = this.#closing;
    this.reader = new InputReader({ spool, send, signal });
    let isReadable = true;
    const failed = (thrown: unknown): void => {
      isReadable = false;
      if (!signal.aborted) options.failed(errorText(thrown));
    };
    const source = Readable.from(reported(this.#text(options), failed));
    // After the program has closed its stdin nothing is left to do.
    pipeline(source, stdin, { signal }).catch(() => {
      if (isReadable) this.#closing.abort();
    });
  }

  /** The program has ended. */
  close(): void {
    this.#closing.abort();
  }

  /** Arrow is loaded here, since few programs need it. */
  async *#text({ format, points: { start, end } }: ProgramInputOptions): AsyncGenerator<Uint8Array> {
    const { readArrowStream } = await import('../../../data/arrow/arrow-stream.ts');
    const batches = readArrowStream(this.reader.bytes({ of: 'input', start, end }));
    yield* (await writerOf(format))(batches);
  }
}

/** Tells of an error of a source where it happens: the other end of a pipe has errors of its own. */
async function* reported(source: AsyncIterable<Uint8Array>, failed: (thrown: unknown) => void) {
  // A stream may throw the error of the other end in at a `yield`, as those of Node.js 24 do.
  let isYielding = false;
  try {
    for await (const piece of source) {
      isYielding = true;
      yield piece;
      isYielding = false;
    }
  } catch (thrown) {
    if (!isYielding) failed(thrown);
    throw thrown;
  }
}

type Write = (batches: AsyncIterable<RecordBatch>) => AsyncIterable<Uint8Array>;

export async function writerOf(format: InputFormat): Promise<Write> {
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

/** A value on a line of its own. */
function lineOf(text: string): string {
  if (!/[\r\n]/.test(text)) return text;
  throw new PolarisError('BAD_DATA', 'a text has several lines, so it cannot be a line of stdin; use csv or jsonl');
}
