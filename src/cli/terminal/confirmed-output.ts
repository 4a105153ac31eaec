/**
 * Writes to stdout for a command that acknowledges what it has written. A plain write only queues data for a pipe, and ignores
 * that a file on a full disk took only a part.
 */
import { fdatasyncSync, fstatSync, writeSync } from 'node:fs';
import { errorText, PolarisError } from '../../base/errors.ts';
import { type Output, writeAll } from './io.ts';

/**
 * Takes the next chunk only when the pipe or the file has the last one. A file is synced at the end, or after each chunk.
 *
 * @throws PolarisError FILE_FAILED, and any error of the source
 */
export async function writeConfirmed(
  output: Output,
  source: AsyncIterable<Uint8Array>,
  sync: 'each' | 'end',
): Promise<void> {
  const { fd } = output;
  if (fd === undefined) return writeAll(output, source);
  const isFile = fstatSync(fd).isFile();
  for await (const chunk of source) {
    await confirmed(async () => {
      if (!isFile)
        return new Promise<void>((done, fail) => output.write(chunk, (error) => (error ? fail(error) : done())));
      for (let at = 0; at < chunk.length; ) at += writeSync(fd, chunk, at);
      if (sync === 'each') fdatasyncSync(fd);
    });
  }
  if (isFile) await confirmed(async () => fdatasyncSync(fd));
}

/** @throws PolarisError FILE_FAILED */
export function confirmed(write: () => Promise<void>): Promise<void> {
  return write().catch((cause: unknown) => {
    throw new PolarisError('FILE_FAILED', `stdout cannot be written: ${errorText(cause)}`, { cause });
  });
}
