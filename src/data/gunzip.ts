/**
 * Decompresses request bodies with `Content-Encoding: gzip` from untrusted clients.
 *
 * A few kilobytes of gzip can expand to gigabytes. The output is checked against an absolute limit and against the size
 * of the input while it is produced, and at most one piece is produced ahead of the reader.
 */
import { pipeline, Readable } from 'node:stream';
import { createGunzip } from 'node:zlib';
import { errorText, PolarisError } from '../base/errors.ts';
import { MIB } from '../base/units.ts';
import type { ByteSource } from './arrow/sources.ts';

/** Largest ratio of output to input. Text reaches 50, a decompression bomb 1,000. */
export const GUNZIP_RATIO_MAX = 200;
/** The ratio is not checked for smaller outputs, where a high one is harmless. */
export const GUNZIP_RATIO_FREE_BYTES = 16 * MIB;

export async function* gunzip(source: ByteSource, bytesMax: number): ByteSource {
  let [compressedBytes, outputBytes] = [0, 0];
  let sourceError: unknown = null;
  async function* counted(): ByteSource {
    try {
      for await (const piece of source) {
        compressedBytes += piece.byteLength;
        yield piece;
      }
    } catch (error) {
      sourceError = error;
      throw error;
    }
  }
  const inflating = createGunzip();
  // An error of the source is rethrown by the stream, where it is handled.
  pipeline(Readable.from(counted(), { objectMode: false }), inflating, () => {});
  try {
    for await (const piece of inflating as AsyncIterable<Uint8Array>) {
      outputBytes += piece.byteLength;
      requireRatio(outputBytes, compressedBytes, bytesMax);
      yield piece;
    }
  } catch (error) {
    if (error === sourceError || error instanceof PolarisError) throw error;
    throw new PolarisError('BAD_DATA', `The body is not valid gzip or is truncated (${errorText(error)}).`, {
      cause: error,
    });
  }
}

export function isWithinRatio(outputBytes: number, compressedBytes: number): boolean {
  return outputBytes <= GUNZIP_RATIO_FREE_BYTES || outputBytes <= compressedBytes * GUNZIP_RATIO_MAX;
}

/** @throws PolarisError BODY_TOO_LARGE, BAD_DATA */
export function requireRatio(outputBytes: number, compressedBytes: number, bytesMax: number): void {
  if (outputBytes > bytesMax)
    throw new PolarisError('BODY_TOO_LARGE', `The decompressed body has more than ${bytesMax} bytes.`);
  if (isWithinRatio(outputBytes, compressedBytes)) return;
  throw new PolarisError(
    'BAD_DATA',
    `The decompressed body is more than ${GUNZIP_RATIO_MAX} times as large as the compressed one; send it uncompressed.`,
  );
}

/** Decodes a body by its `Content-Encoding`. @throws PolarisError UNSUPPORTED_MEDIA_TYPE for any other than gzip. */
export function decodeBody(source: ByteSource, encoding: string | undefined, bytesMax: number): ByteSource {
  switch ((encoding ?? 'identity').trim().toLowerCase()) {
    case 'identity':
    case '':
      return source;
    case 'gzip':
    case 'x-gzip':
      return gunzip(source, bytesMax);
    default:
      throw new PolarisError(
        'UNSUPPORTED_MEDIA_TYPE',
        `The Content-Encoding ${encoding} is not supported; send gzip or no encoding.`,
      );
  }
}
