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
    else if (!this.#isQuoted) this.#lines += lineFeedsIn(new DataView(bytes.buffer, bytes.byteOffset, bytes.length));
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

/** Counts in words, without a branch per line. */
function lineFeedsIn(view: DataView): number {
  const length = view.byteLength | 0;
  let count = 0;
  let at = 0;
  for (; at + 4 <= length; at += 4) {
    const word = view.getInt32(at, true) ^ 0x0a0a0a0a;
    const zeros = ~(((word & 0x7f7f7f7f) + 0x7f7f7f7f) | word) & 0x80808080;
    // The product sums the four marks in its highest byte.
    count = (count + (Math.imul(zeros >>> 7, 0x01010101) >>> 24)) | 0;
  }
  for (; at < length; at++) if (view.getUint8(at) === LINE_FEED) count++;
  return count;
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
