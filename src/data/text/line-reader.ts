/**
 * Splits a byte stream into lines and checks that it is UTF-8.
 *
 * Lines end with LF or CRLF, or with CR in files without LF; the last one may have no line end. They are yielded in
 * groups, as views of the received bytes, and copied only if they span two pieces.
 *
 * Invariants: all yielded bytes are valid UTF-8 · at most one incomplete line is buffered, of at most LINE_BYTES_MAX.
 */
import { isUtf8 } from 'node:buffer';
import { PolarisError } from '../../base/errors.ts';
import { LINE_BYTES_MAX } from '../../base/limits.ts';
import { KIB, MIB } from '../../base/units.ts';
import type { ByteSource } from '../arrow/sources.ts';

const LF = 0x0a;
const CR = 0x0d;
/** A UTF-8 character has at most four bytes, so an incomplete one has at most three. */
const TAIL_BYTES_MAX = 3;

/**
 * A row is parsed in one turn of the event loop, which takes up to 0.3 s at this size. Longer rows need a thread of
 * their own on a node, since a second of silence starts an election.
 */
export const LONG_LINE_BYTES = 1 * MIB;

export interface Lines {
  /** Number of the first line, counted from 1. */
  readonly first: number;
  readonly lines: readonly Uint8Array[];
}

export async function* readLines(source: ByteSource, onLongLine?: () => void): AsyncGenerator<Lines> {
  let number = 1;
  const held: Uint8Array[] = [];
  let heldBytes = 0;
  for await (const piece of withLineFeeds(requireUtf8(withoutByteOrderMark(source)))) {
    const lines: Uint8Array[] = [];
    // A Buffer searches faster, and a plain array creates its views faster.
    const plain = new Uint8Array(piece.buffer, piece.byteOffset, piece.byteLength);
    let start = 0;
    for (let end = piece.indexOf(LF); end >= 0; end = piece.indexOf(LF, start)) {
      const tail = plain.subarray(start, end);
      const line = held.length === 0 ? tail : Buffer.concat([...held.splice(0), tail]);
      requireLineBytes(line.length, number + lines.length, onLongLine);
      lines.push(line[line.length - 1] === CR ? line.subarray(0, -1) : line);
      heldBytes = 0;
      start = end + 1;
    }
    if (start < piece.byteLength) {
      held.push(piece.subarray(start));
      heldBytes += piece.byteLength - start;
      requireLineBytes(heldBytes, number + lines.length, onLongLine);
    }
    if (lines.length > 0) yield { first: number, lines };
    number += lines.length;
  }
  if (heldBytes === 0) return;
  yield { first: number, lines: [Buffer.concat(held)] };
}

/** A file without an LF in this many leading bytes may use CR as its line end. */
const LINE_END_SAMPLE_BYTES = 64 * KIB;

/** Replaces CR by LF in files that have only CR, as old programs for the Macintosh write them. */
export async function* withLineFeeds(source: ByteSource): ByteSource {
  let sample: Uint8Array[] | null = [];
  let [sampleBytes, hasReturns] = [0, false];
  const converted = (piece: Uint8Array): Uint8Array =>
    hasReturns ? piece.map((byte) => (byte === CR ? LF : byte)) : piece;
  for await (const piece of source) {
    if (sample === null) {
      yield converted(piece);
      continue;
    }
    sample.push(piece);
    sampleBytes += piece.byteLength;
    const hasLineFeed = piece.includes(LF);
    if (!hasLineFeed && sampleBytes < LINE_END_SAMPLE_BYTES) continue;
    hasReturns = !hasLineFeed && sample.some((part) => part.includes(CR));
    yield* sample.map(converted);
    sample = null;
  }
  hasReturns = true;
  if (sample !== null) yield* sample.map(converted);
}

/** Removes a byte order mark, which some editors write at the start of UTF-8. */
export async function* withoutByteOrderMark(source: ByteSource): ByteSource {
  let start: Uint8Array | null = new Uint8Array(0);
  for await (const piece of source) {
    if (start === null) {
      yield piece;
      continue;
    }
    start = start.byteLength === 0 && piece.byteLength >= 3 ? piece : Buffer.concat([start, piece]);
    if (start.byteLength < 3) continue;
    yield start[0] === 0xef && start[1] === 0xbb && start[2] === 0xbf ? start.subarray(3) : start;
    start = null;
  }
  if (start !== null && start.byteLength > 0) yield start;
}

function requireLineBytes(bytes: number, number: number, onLongLine?: () => void): void {
  if (bytes > LONG_LINE_BYTES) onLongLine?.();
  if (bytes <= LINE_BYTES_MAX) return;
  throw new PolarisError('BAD_DATA', `Line ${number} has more than ${LINE_BYTES_MAX} bytes, the maximum for a line.`);
}

export const CHARSET_ADVICE =
  'save the file as UTF-8, or name its encoding with --charset, such as windows-1252 or utf-16le (charset in Content-Type)';

function invalidUtf8(number: number): PolarisError {
  return new PolarisError('BAD_DATA', `Line ${number} is not valid UTF-8; ${CHARSET_ADVICE}.`);
}

export function lineFeedsIn(bytes: Uint8Array): number {
  let count = 0;
  for (let at = bytes.indexOf(LF); at >= 0; at = bytes.indexOf(LF, at + 1)) count++;
  return count;
}

/**
 * Validates UTF-8 and yields the same bytes, without splitting characters. Checking whole pieces is fastest.
 *
 * @param lineFeeds returns the number of line feeds yielded so far, if the caller tracks it. Counting them here takes
 *   longer than the validation.
 */
export async function* requireUtf8(source: ByteSource, lineFeeds?: () => number): ByteSource {
  let counted = 0;
  let tail: Uint8Array = new Uint8Array(0);
  for await (const piece of source) {
    const whole = tail.byteLength === 0 ? piece : Buffer.concat([tail, piece]);
    const end = whole.byteLength - incompleteBytes(whole);
    const text = whole.subarray(0, end);
    if (!isUtf8(text)) throw invalidUtf8(1 + (lineFeeds?.() ?? counted) + firstInvalidLine(text));
    if (lineFeeds === undefined) counted += lineFeedsIn(text);
    // The tail is copied, since the source may reuse its piece.
    tail = Uint8Array.from(whole.subarray(end));
    if (text.byteLength > 0) yield text;
  }
  if (tail.byteLength > 0) throw invalidUtf8(1 + (lineFeeds?.() ?? counted));
}

/** Number of bytes at the end that belong to an incomplete character. */
function incompleteBytes(bytes: Uint8Array): number {
  for (let back = 1; back <= Math.min(TAIL_BYTES_MAX, bytes.byteLength); back++) {
    const byte = bytes[bytes.byteLength - back]!;
    if ((byte & 0xc0) === 0x80) continue;
    const length = byte >= 0xf0 ? 4 : byte >= 0xe0 ? 3 : byte >= 0xc0 ? 2 : 1;
    return length > back ? back : 0;
  }
  return 0;
}

/**
 * Number of lines before the first invalid one. LF is never part of another character, so each line can be checked
 * alone.
 */
function firstInvalidLine(bytes: Uint8Array): number {
  let [line, start] = [0, 0];
  for (let end = bytes.indexOf(LF); end >= 0; end = bytes.indexOf(LF, start)) {
    if (!isUtf8(bytes.subarray(start, end))) return line;
    [line, start] = [line + 1, end + 1];
  }
  return line;
}
