/**
 * The folder of a job type, which has an `index.js` or an `index.ts`.
 *
 * With both, `index.js` runs: it is what a build has left next to its source.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';

const SCRIPT = 'index.js';
const SOURCE = 'index.ts';

export interface TypeFolder {
  readonly name: string;
  readonly path: string;
  /** Absolute path of its `index.js` or `index.ts`. */
  readonly entry: string;
  /** There is an `index.ts` as well, which is not used. */
  readonly hasUnusedSource: boolean;
}

/** Null for a folder without a job type. */
export function typeFolder(name: string, path: string): TypeFolder | null {
  // Checks for the file and not the type of the entry, so that links to folders count.
  const [hasScript, hasSource] = [SCRIPT, SOURCE].map((file) => existsSync(join(path, file)));
  if (!hasScript && !hasSource) return null;
  return { name, path, entry: join(path, hasScript ? SCRIPT : SOURCE), hasUnusedSource: hasScript === hasSource };
}
