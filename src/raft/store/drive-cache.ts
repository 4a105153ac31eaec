/**
 * Makes LevelDB's synced writes durable on macOS.
 *
 * LevelDB 1.20 calls `fsync`, which on macOS leaves the data in the drive's cache. Node.js uses F_FULLFSYNC instead,
 * which according to fcntl(2) persists everything previously synced on the same device. One call on the directory
 * therefore covers all files of a database.
 *
 * LevelDB's background compactions become durable only with the next write or close. Until then, safety depends on the
 * file system not persisting the deletion of the old files before the contents of the new ones.
 */
import { open } from 'node:fs/promises';

/**
 * Flushes the drive's cache on macOS, and does nothing elsewhere. Call it after each write, open, compaction and close
 * of the database in this directory.
 */
export async function flushDrive(directory: string): Promise<void> {
  if (process.platform !== 'darwin') return;
  const handle = await open(directory, 'r');
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}
