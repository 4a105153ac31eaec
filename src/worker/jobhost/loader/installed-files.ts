/**
 * Tells whether a file is still as the node found it at its start.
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

/** The files of a job type are from two releases. */
export class MixedRelease extends Error {}

export async function readInstalled(path: string): Promise<{ readonly file: InstalledFile; readonly content: Buffer }> {
  const stats = statSync(path);
  const content = await readFile(path);
  const stamp = Date.now() - stats.ctimeMs > CLOCK_TICK_MS ? stampOf(stats) : null;
  return { file: { path, stamp, digest: digestOf(content) }, content };
}

export function hasChanged({ path, stamp, digest }: InstalledFile): boolean {
  try {
    return stampOf(statSync(path)) !== stamp && digestOf(readFileSync(path)) !== digest;
  } catch {
    return true;
  }
}

export function restartAdvice(path: string): string {
  return `${path} has changed since the node started: restart the node, or put the file back`;
}

export function digestOf(content: Uint8Array): string {
  return createHash('sha256').update(content).digest('base64');
}

/** Changes when the file is written or replaced. */
export function stampOf({ ino, size, mode, mtimeMs, ctimeMs }: Stats): string {
  return `${ino} ${size} ${mode} ${mtimeMs} ${ctimeMs}`;
}
