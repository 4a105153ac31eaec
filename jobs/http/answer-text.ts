/**
 * The text of an answer: decompressed, and decoded with its own character set.
 */
import { brotliDecompressSync, gunzipSync, inflateSync } from 'node:zlib';
import { abridged } from '../../src/base/cut-text.ts';
import { ANSWER_BYTES_MAX, type Answer } from '../../src/outbound/exchange.ts';

/** What `Accept-Encoding` offers. */
export const ENCODINGS = 'gzip, deflate, br';
/** Text compresses some tenfold; a small answer must not fill the memory of a worker. */
const TEXT_BYTES_MAX = 16 * ANSWER_BYTES_MAX;

/** @throws Error when the body is not what its headers say, or too large */
export function answerText({ headers, body }: Pick<Answer, 'headers' | 'body'>): string {
  const limit = { maxOutputLength: TEXT_BYTES_MAX };
  const unpacked = unpack(body, headers['content-encoding']?.trim().toLowerCase() ?? '', limit);
  const [, charset = 'utf-8'] = /charset="?([^";\s]+)/i.exec(headers['content-type'] ?? '') ?? [];
  return decoderOf(charset).decode(unpacked);
}

function unpack(body: Buffer, encoding: string, limit: { readonly maxOutputLength: number }): Buffer {
  if (body.length === 0) return body;
  switch (encoding) {
    case 'gzip':
    case 'x-gzip':
      return gunzipSync(body, limit);
    case 'deflate':
      return inflateSync(body, limit);
    case 'br':
      return brotliDecompressSync(body, limit);
    default:
      return body;
  }
}

function decoderOf(charset: string): InstanceType<typeof TextDecoder> {
  try {
    return new TextDecoder(charset);
  } catch {
    return new TextDecoder();
  }
}

/** Characters of an answer that become part of an error. */
const EXCERPT_CHARACTERS = 200;

/** The beginning of an answer on one line, for errors. `mask` comes first: it would not find a secret that is cut. */
export function excerptOf(answer: Pick<Answer, 'headers' | 'body'>, mask: (text: string) => string): string {
  let text: string;
  try {
    text = mask(answerText(answer));
  } catch {
    return '';
  }
  if (/html/i.test(answer.headers['content-type'] ?? '')) text = /<title>([^<]*)/i.exec(text)?.[1] ?? '';
  const line = text.replace(/\s+/g, ' ').trim();
  return abridged(line, EXCERPT_CHARACTERS);
}
