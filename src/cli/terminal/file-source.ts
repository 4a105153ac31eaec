/**
 * The file that a command sends.
 */
import { createReadStream, statSync } from 'node:fs';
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
    throw new PolarisError('FILE_FAILED', `${file} cannot be read: ${errorText(cause)}`, { cause });
  }
}
