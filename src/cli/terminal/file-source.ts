/**
 * The file that a command sends.
 */
import { createReadStream, statSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { errorText, PolarisError } from '../../base/errors.ts';
import { BLOB_PIECE_BYTES } from '../../base/limits.ts';
import type { ByteSource } from '../../data/arrow/sources.ts';
import { STDOUT_FILE } from './command.ts';
import type { CliIo } from './io.ts';

/** A file can be read again for each retry, stdin only once. @throws PolarisError FILE_FAILED */
export function openSource(io: CliIo, file: string): { source: ByteSource | (() => ByteSource); bytes: number | null } {
  if (file === STDOUT_FILE) return { source: io.stdin(), bytes: null };
  try {
    const stat = statSync(file);
    if (stat.isDirectory()) throw new Error('it is a directory');
    // A pipe or device can be read once, and its size is unknown.
    if (!stat.isFile()) return { source: createReadStream(file), bytes: null };
    return { source: () => createReadStream(file, { highWaterMark: BLOB_PIECE_BYTES }), bytes: stat.size };
  } catch (cause) {
    throw unreadable(file, cause);
  }
}

/** Reads a file through one buffer, so each piece is valid only until the next one is requested. */
export async function* lentPieces(path: string): ByteSource {
  await using file = await open(path);
  const buffer = Buffer.allocUnsafeSlow(BLOB_PIECE_BYTES);
  for (;;) {
    const { bytesRead } = await file.read(buffer, 0, buffer.length, null);
    if (bytesRead === 0) return;
    yield buffer.subarray(0, bytesRead);
  }
}

/** Names the file in an error of the system. A PolarisError is returned as it is. */
export function unreadable(file: string, cause: unknown): PolarisError {
  if (cause instanceof PolarisError) return cause;
  const isAddress = /^[a-z][a-z\d+.-]+:\/\//i.test(file);
  const why = isAddress ? 'it is a URL, and not a local file; download it, or pipe it to stdin' : errorText(cause);
  return new PolarisError('FILE_FAILED', `${file} cannot be read: ${why}`, { cause });
}
