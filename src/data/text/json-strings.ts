/**
 * Long strings of JSON as ranges of bytes. Most bytes of documents are in such strings, and their UTF-8 is the same in a
 * line and in a column unless it has an escape. To decode, search and encode it again takes many times as long as to copy it.
 *
 * Quotes, backslashes and control characters are never part of another character in UTF-8, so the bytes are searched directly.
 */
import { isAscii } from 'node:buffer';

/** The bytes from which a string is copied. For a shorter one, the views cost more than they save. */
export const LONG_STRING_BYTES = 256;

const [SPACE, QUOTE, COLON, BACKSLASH] = [0x20, 0x22, 0x3a, 0x5c];
const [OPEN_LIST, CLOSE_LIST, OPEN_OBJECT, CLOSE_OBJECT] = [0x5b, 0x5d, 0x7b, 0x7d];

/** Values by their keys: a view of the line, or a decoded string if it has escapes. */
export type LongStrings = ReadonlyMap<string, Uint8Array | string>;

export interface SplitObject {
  /** The object with `""` in place of each long string. It is valid JSON exactly if the whole object is. */
  readonly rest: string;
  readonly strings: LongStrings;
  /** The number of keys as they are written. If the parsed object has fewer, a later value has replaced an earlier one. */
  readonly keyCount: number;
}

/**
 * Takes the long strings out of the values of an object, but not out of nested ones. Null if there is none.
 *
 * @param isWanted whether the string of this key may be taken
 * @throws SyntaxError
 */
export function splitLongStrings(object: Uint8Array, isWanted: (key: string) => boolean): SplitObject | null {
  const bytes = Buffer.from(object.buffer, object.byteOffset, object.byteLength);
  const view = viewOf(object);
  const strings = new Map<string, Uint8Array | string>();
  let [rest, restEnd, depth, keyCount, keyStart, keyEnd, previous] = ['', 0, 0, 0, 0, 0, 0];
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at]!;
    if (byte === QUOTE) {
      const start = at;
      const plainEnd = nextEscaped(view, start + 1);
      at = closingQuote(view, plainEnd);
      if (previous !== COLON) [keyStart, keyEnd] = [start, at + 1];
      else if (depth === 1 && at - start > LONG_STRING_BYTES) {
        const key: string = JSON.parse(bytes.toString('utf8', keyStart, keyEnd));
        if (isWanted(key)) {
          const isPlain = plainEnd === at;
          strings.set(
            key,
            isPlain ? object.subarray(start + 1, at) : JSON.parse(bytes.toString('utf8', start, at + 1)),
          );
          rest += bytes.toString('utf8', restEnd, start + 1);
          restEnd = at;
        }
      }
    } else if (byte === OPEN_OBJECT || byte === OPEN_LIST) depth++;
    else if (byte === CLOSE_OBJECT || byte === CLOSE_LIST) depth--;
    else if (byte === COLON && depth === 1) keyCount++;
    if (byte > SPACE) previous = byte;
  }
  return strings.size === 0 ? null : { rest: rest + bytes.toString('utf8', restEnd), strings, keyCount };
}

/** The length that valid UTF-8 has as a string. */
export function decodedLength(bytes: Uint8Array): number {
  if (isAscii(bytes)) return bytes.length;
  let length = 0;
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at]!;
    if ((byte & 0xc0) !== 0x80) length += byte >= 0xf0 ? 2 : 1;
  }
  return length;
}

/** What `JSON.stringify` writes for each byte up to the backslash. */
const ESCAPES = Array.from({ length: BACKSLASH + 1 }, (_, byte) =>
  Buffer.from(JSON.stringify(String.fromCharCode(byte)).slice(1, -1)),
);

/** Returns what `JSON.stringify` writes between the quotes for this valid UTF-8: the same view if it needs no escape. */
export function escaped(text: Uint8Array): Uint8Array {
  const view = viewOf(text);
  let length = text.length;
  for (let at = nextEscaped(view, 0); at < text.length; at = nextEscaped(view, at + 1))
    length += ESCAPES[text[at]!]!.length - 1;
  if (length === text.length) return text;
  const written = Buffer.allocUnsafe(length);
  const target = viewOf(written);
  for (let at = 0, end = 0; at < text.length; ) {
    if (at + 4 <= text.length && isPlainWord(view.getInt32(at, true))) {
      target.setInt32(end, view.getInt32(at, true), true);
      at += 4;
      end += 4;
      continue;
    }
    const byte = text[at++]!;
    if (needsEscape(byte)) for (const part of ESCAPES[byte]!) written[end++] = part;
    else written[end++] = byte;
  }
  return written;
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** @param from a position in a string, but not within an escape. @throws SyntaxError */
function closingQuote(view: DataView, from: number): number {
  for (let at = from; at < view.byteLength; at = nextEscaped(view, at + 2)) {
    const byte = view.getUint8(at);
    if (byte === QUOTE) return at;
    if (byte !== BACKSLASH) break;
  }
  throw new SyntaxError('a closing quote is missing');
}

/** The position of the next byte that a string cannot have as it is, or one at or beyond the end. */
function nextEscaped(view: DataView, from: number): number {
  const end = view.byteLength;
  let at = from;
  while (at + 4 <= end && isPlainWord(view.getInt32(at, true))) at += 4;
  while (at < end && !needsEscape(view.getUint8(at))) at++;
  return at;
}

function needsEscape(byte: number): boolean {
  return byte < SPACE || byte === QUOTE || byte === BACKSLASH;
}

/** Tests four bytes at once: a subtraction sets the top bit of an ASCII byte only if some byte is below the subtrahend. */
function isPlainWord(word: number): boolean {
  const borrows = (word - 0x20202020) | ((word ^ 0x22222222) - 0x01010101) | ((word ^ 0x5c5c5c5c) - 0x01010101);
  return (borrows & ~word & 0x80808080) === 0;
}
