/**
 * Tells whether a file is still as the node has read it.
 */
import { createHash } from 'node:crypto';
import { readFileSync, type Stats, statSync } from 'node:fs';
import { readFile } from 'node:fs/promises';

/** Upper bound on the timestamp resolution of common file systems. The stamp of a younger file is not trusted. */
const CLOCK_TICK_MS = 2_000;

export interface InstalledFile {
  /** The absolute path. */
  readonly path: string;
  /**
   * While this stamp matches, the file need not be read. Null if the file was so new that another write might not
   * change its stamp.
   */
  readonly stamp: string | null;
  readonly digest: string;
}

export async function readInstalled(path: string): Promise<{ readonly file: InstalledFile; readonly content: Buffer }> {
  const stamp = trustedStamp(statSync(path));
  const content = await readFile(path);
  return { file: { path, stamp, digest: digestOf(content) }, content };
}

/**
 * Returns the file as it is now, or null if it cannot be read.
 *
 * @param known is returned without a read if its stamp still matches
 */
export function presentFile(path: string, known?: InstalledFile): InstalledFile | null {
  try {
    const stats = statSync(path);
    if (stampOf(stats) === known?.stamp) return known;
    return { path, stamp: trustedStamp(stats), digest: digestOf(readFileSync(path)) };
  } catch {
    return null;
  }
}

export function digestOf(content: Uint8Array): string {
  return createHash('sha256').update(content).digest('base64');
}

/** Changes when the file is written or replaced. */
export function stampOf({ ino, size, mode, mtimeMs, ctimeMs }: Stats): string {
  return `${ino} ${size} ${mode} ${mtimeMs} ${ctimeMs}`;
}

function trustedStamp(stats: Stats): string | null {
  return Date.now() - stats.ctimeMs > CLOCK_TICK_MS ? stampOf(stats) : null;
}
