/**
 * EndCheck: whether a table has arrived whole, judged by its bytes.
 *
 * A node breaks off a transfer that fails by closing the connection. Behind a proxy that speaks HTTP/1.0 to the node,
 * as nginx did by default for years, a closed connection is a regular end, so that half a table would look complete.
 * Binary formats have a mark at their end; text ends with a whole line, and its rows are counted.
 */
import { END_MARK } from '../../protocol/api/end-mark.ts';
import { MEDIA_TYPES, TSV_TYPE } from '../../protocol/api/media-types.ts';

const LINE_FEED = 0x0a;
const QUOTE = 0x22;

/** The last bytes of complete files, as Latin-1. */
const END_MARKS: { readonly [mediaType: string]: string } = {
  [MEDIA_TYPES.arrow]: '\xff\xff\xff\xff\x00\x00\x00\x00',
  [MEDIA_TYPES['arrow-file']]: 'ARROW1',
  [MEDIA_TYPES.parquet]: 'PAR1',
};
const MARK_BYTES_MAX = 8;

export class EndCheck {
  readonly #mark: string | undefined;
  readonly #isCsv: boolean;
  readonly #isText: boolean;
  readonly #rows: number;
  #bytes = 0;
  #tail = Buffer.alloc(0);
  #lines = 0;
  #isQuoted = false;
  #isInLine = false;

  /** `rows` is the least number of rows that must arrive. */
  constructor(contentType: string, rows: number) {
    const mediaType = contentType.split(';')[0]?.trim().toLowerCase() ?? '';
    this.#mark = END_MARKS[mediaType];
    this.#isCsv = mediaType === MEDIA_TYPES.csv || mediaType === TSV_TYPE;
    this.#isText = this.#isCsv || mediaType === MEDIA_TYPES.jsonl;
    this.#rows = rows;
  }

  add(bytes: Uint8Array): void {
    this.#bytes += bytes.length;
    if (this.#mark !== undefined) {
      this.#tail = Buffer.concat([this.#tail, bytes.subarray(-MARK_BYTES_MAX)]).subarray(-MARK_BYTES_MAX);
    }
    if (!this.#isText) return;
    this.#countLines(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length));
    if (bytes.length > 0) this.#isInLine = this.#isQuoted || bytes.at(-1) !== LINE_FEED;
  }

  /** What is missing at the end, or null. Formats without a check count as complete. */
  missing(): string | null {
    if (this.#mark !== undefined) {
      // Check the length too, because files also begin with their mark.
      const isWhole = this.#bytes > MARK_BYTES_MAX && this.#tail.toString('latin1').endsWith(this.#mark);
      return isWhole ? null : 'its end mark is missing';
    }
    if (!this.#isText) return null;
    const rows = Math.max(this.#lines - (this.#isCsv ? 1 : 0), 0);
    if (rows < this.#rows) return `${rows} of ${this.#rows} rows arrived`;
    return this.#isInLine ? 'its last line is incomplete' : null;
  }

  #countLines(bytes: Buffer): void {
    if (this.#isCsv && bytes.includes(QUOTE)) this.#countUnquoted(bytes.toString('latin1'));
    else if (!this.#isQuoted) this.#lines += lineFeedsIn(bytes);
  }

  /** Searching a string is several times faster than a loop over the bytes, and needs no time to warm up. */
  #countUnquoted(text: string): void {
    let lineFeed = text.indexOf('\n');
    for (let at = 0; at < text.length; ) {
      // A doubled quote inside a cell closes and opens it again.
      const quote = text.indexOf('"', at);
      const end = quote < 0 ? text.length : quote;
      for (; lineFeed >= 0 && lineFeed < end; lineFeed = text.indexOf('\n', lineFeed + 1)) {
        if (!this.#isQuoted) this.#lines++;
      }
      if (quote >= 0) this.#isQuoted = !this.#isQuoted;
      at = end + 1;
    }
  }
}

/** Counts the aligned middle in words, without a branch per line. */
function lineFeedsIn(bytes: Buffer): number {
  const start = Math.min(bytes.length, -bytes.byteOffset & 3);
  const wordCount = (bytes.length - start) >> 2;
  let count = wordCount === 0 ? 0 : lineFeedsOfWords(new Int32Array(bytes.buffer, bytes.byteOffset + start, wordCount));
  for (let at = 0; at < start; at++) if (bytes[at] === LINE_FEED) count++;
  for (let at = start + 4 * wordCount; at < bytes.length; at++) if (bytes[at] === LINE_FEED) count++;
  return count;
}

function lineFeedsOfWords(words: Int32Array): number {
  const length = words.length | 0;
  let others = 0;
  for (let at = 0; at < length; ) {
    // Each byte of `sums` counts the bytes that are no line feed. Those of 63 words fit the one byte of their total.
    let sums = 0;
    for (const end = Math.min(length, at + 63); at < end; at++) {
      const word = words[at]!;
      sums = (sums + ((((((word & 0x7f7f7f7f) ^ 0x0a0a0a0a) + 0x7f7f7f7f) | word) >>> 7) & 0x01010101)) | 0;
    }
    others += Math.imul(sums, 0x01010101) >>> 24;
  }
  return 4 * length - others;
}

/** Removes END_MARK from a response to which the node appends it. */
export class MarkStripper {
  #tail = Buffer.alloc(0);

  /** Returns the bytes that cannot be part of the mark. */
  strip(bytes: Uint8Array): Uint8Array {
    const all = Buffer.concat([this.#tail, bytes]);
    let end = Math.max(0, all.length - END_MARK.length);
    // Hold back only what may begin the mark, so that a followed log shows each line at once.
    while (!all.subarray(end).equals(END_MARK.subarray(0, all.length - end))) end++;
    this.#tail = Buffer.from(all.subarray(end));
    return all.subarray(0, end);
  }

  missing(): string | null {
    return this.#tail.equals(END_MARK) ? null : 'its end mark is missing';
  }
}
