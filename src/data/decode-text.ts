/**
 * Converts text files to UTF-8. The input may be compressed, have a byte order mark, or be in UTF-16 or a code page
 * that the sender names. A binary file, such as a workbook, is rejected with advice on what to do instead.
 *
 * No encoding is guessed. Without a byte order mark or a name, the reader fails on bytes that are not UTF-8.
 */

import { PolarisError } from '../base/errors.ts';
import { orNull } from '../base/failures/or-null.ts';
import { type ByteSource, resumed } from './arrow/sources.ts';
import { gunzip } from './gunzip.ts';
import { CHARSET_ADVICE } from './text/line-reader.ts';
import { unzstd } from './unzstd.ts';

interface TextOptions {
  /** Name of the encoding, such as `windows-1252`; null for UTF-8. A byte order mark overrides it. */
  readonly charset: string | null;
  /** Largest size of a decompressed file. */
  readonly bytesMax: number;
  /** Called if the text, once decompressed, begins with a byte order mark. */
  readonly onMark?: () => void;
}

/** Number of leading bytes that are inspected to detect the file type. */
const START_BYTES = 8;
/** The byte order marks. */
const MARKS = [
  ['efbbbf', 'utf-8'],
  ['fffe', 'utf-16le'],
  ['feff', 'utf-16be'],
] as const;

/** Signatures of binary formats. None is just a word such as PAR1, which could also be a column name. */
const OTHER_FILES: readonly (readonly [start: string, advice: string])[] = [
  ['504b0304', 'The file is a workbook or a ZIP archive; send it as xlsx, save it as xlsx or CSV, or unpack it.'],
  ['d0cf11e0', 'The file is an xls workbook, or has a password; save it as xlsx without a password, or as CSV.'],
  ['255044462d', 'The file is a PDF, not a table.'],
  ['5041523115', 'The file is Parquet; send it as parquet.'],
  ['4152524f57310000', 'The file is an Arrow file; send it as arrow-file.'],
  ['425a6839314159', 'The file is compressed with bzip2; unpack it, or compress it with gzip.'],
  ['fd377a585a00', 'The file is compressed with xz; unpack it, or compress it with gzip.'],
];

export async function* decodeText(source: ByteSource, options: TextOptions): ByteSource {
  const { start, all } = await peek(source);
  const hex = start.toString('hex');
  const decompress = hex.startsWith('1f8b') ? gunzip : hex.startsWith('28b52ffd') ? unzstd : null;
  if (decompress !== null) {
    yield* decodeText(decompress(all, options.bytesMax), options);
    return;
  }
  const other = OTHER_FILES.find(([magic]) => hex.startsWith(magic));
  if (other !== undefined) throw new PolarisError('BAD_DATA', other[1]);
  const marked = MARKS.find(([mark]) => hex.startsWith(mark))?.[1];
  if (marked !== undefined) options.onMark?.();
  const encoding = marked ?? options.charset ?? 'utf-8';
  // The readers validate UTF-8 themselves, to name the line.
  if (encoding === 'utf-8') yield* all;
  else yield* converted(all, encoding);
}

async function peek(source: ByteSource): Promise<{ start: Buffer; all: ByteSource }> {
  const pieces = source[Symbol.asyncIterator]();
  let start: Buffer = Buffer.alloc(0);
  while (start.byteLength < START_BYTES) {
    const { done, value } = await pieces.next();
    if (done === true) break;
    start =
      start.byteLength === 0
        ? Buffer.from(value.buffer, value.byteOffset, value.byteLength)
        : Buffer.concat([start, value]);
  }
  return { start: start.subarray(0, START_BYTES), all: resumed(start.byteLength > 0 ? [start] : [], pieces) };
}

async function* converted(source: ByteSource, encoding: string): ByteSource {
  const decoder = new TextDecoder(encoding, { fatal: true });
  const decode = (piece?: Uint8Array): Buffer => {
    try {
      return Buffer.from(decoder.decode(piece, { stream: piece !== undefined }));
    } catch (cause) {
      throw new PolarisError('BAD_DATA', `The file is not valid ${encoding}; ${CHARSET_ADVICE}.`, { cause });
    }
  };
  for await (const piece of source) yield decode(piece);
  yield decode();
}

/** Whether the platform knows the encoding. */
export function isKnownCharset(name: string): boolean {
  return orNull(() => new TextDecoder(name)) !== null;
}
