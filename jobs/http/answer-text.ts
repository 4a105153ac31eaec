/**
 * The text of an answer: decompressed, and decoded with its own character set.
 */
import { brotliDecompressSync, gunzipSync, inflateRawSync, inflateSync } from 'node:zlib';
import { orNull } from '../../src/base/failures/or-null.ts';
import { ANSWER_BYTES_MAX, type Answer } from '../../src/base/outbound/exchange.ts';
import { abridged } from '../../src/base/text/cut-text.ts';

/** What `Accept-Encoding` offers. */
export const ENCODINGS = 'gzip, deflate, br';
/**
 * Limit on the decompressed size, so that a small answer cannot exhaust a worker's memory. Text compresses about
 * tenfold.
 */
const TEXT_BYTES_MAX = 16 * ANSWER_BYTES_MAX;

/** @throws Error when the body is not what its headers say, or too large */
export function answerText({ headers, body }: Pick<Answer, 'headers' | 'body'>, bytesMax = TEXT_BYTES_MAX): string {
  const limit = { maxOutputLength: bytesMax };
  const decompressed = decompress(body, encodingOf(headers), limit);
  const charset = charsetOf(decompressed, headers['content-type'] ?? '');
  if (charset.toLowerCase() === 'utf-8') return UTF_8.decode(decompressed);
  const decoder = orNull(() => new TextDecoder(charset)) ?? new TextDecoder();
  // Without `stream`, some versions of Node.js read windows-1252 as Latin-1.
  return decoder.decode(decompressed, { stream: true }) + decoder.decode();
}

/** Whether the body has bytes that are not text in its character set. `answerText` gives U+FFFD for them. */
export function hasInvalidBytes(
  { headers, body }: Pick<Answer, 'headers' | 'body'>,
  bytesMax = TEXT_BYTES_MAX,
): boolean {
  const bytes = decompress(body, encodingOf(headers), { maxOutputLength: bytesMax });
  const charset = orNull(() => new TextDecoder(charsetOf(bytes, headers['content-type'] ?? '')).encoding) ?? 'utf-8';
  return orNull(() => new TextDecoder(charset, { fatal: true }).decode(bytes)) === null;
}

function encodingOf(headers: Answer['headers']): string {
  return headers['content-encoding']?.trim().toLowerCase() ?? '';
}

/** Shared, since a new decoder costs more than a small answer. */
const UTF_8 = new TextDecoder();

const BYTE_ORDER_MARKS = Object.entries({ '\xef\xbb\xbf': 'utf-8', '\xff\xfe': 'utf-16le', '\xfe\xff': 'utf-16be' });
/** HTML has to declare its character set within so many bytes. */
const HEAD_BYTES = 1_024;

/** Detects the character set in the same order as browsers: byte order mark, header, XML or HTML declaration. */
function charsetOf(body: Buffer, type: string): string {
  const head = body.toString('latin1', 0, HEAD_BYTES);
  const declaration = /html/i.test(type) ? /<meta[^>]+charset=["']?([\w-]+)/i : /^<\?xml[^>]+encoding=["']([\w-]+)/;
  return (
    BYTE_ORDER_MARKS.find(([mark]) => head.startsWith(mark))?.[1] ??
    /charset="?([^";\s]+)/i.exec(type)?.[1] ??
    // A document whose declaration is readable as ASCII cannot be UTF-16, whatever it declares.
    declaration.exec(head)?.[1]?.replace(/^utf-16.*/i, 'utf-8') ??
    'utf-8'
  );
}

function decompress(body: Buffer, encoding: string, limit: { readonly maxOutputLength: number }): Buffer {
  if (body.length === 0) return body;
  switch (encoding) {
    case 'gzip':
    case 'x-gzip':
      return gunzipSync(body, limit);
    case 'deflate':
      // RFC 9110, 8.4.1.2: some servers leave out the zlib header, whose first byte names the method 8.
      return (body.readUInt8(0) & 0x0f) === 8 ? inflateSync(body, limit) : inflateRawSync(body, limit);
    case 'br':
      return brotliDecompressSync(body, limit);
    default:
      return body;
  }
}

/** Characters of an answer that become part of an error. */
const EXCERPT_CHARACTERS = 200;

/**
 * The start of an answer on one line, for errors. Masks before truncating, since `mask` would miss a truncated secret.
 */
export function excerptOf(answer: Pick<Answer, 'headers' | 'body'>, mask: (text: string) => string): string {
  let text = orNull(() => mask(answerText(answer))) ?? '';
  if (/html/i.test(answer.headers['content-type'] ?? '')) text = /<title>([^<]*)/i.exec(text)?.[1] ?? '';
  const line = text.replace(/\s+/g, ' ').trim();
  return abridged(line, EXCERPT_CHARACTERS);
}
