/**
 * Lists the files of a folder that a function names.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { orNull } from '../../base/failures/or-null.ts';

/** The search of a folder ends after this many entries, which take about a second. */
export const LISTED_ENTRIES_MAX = 200_000;
/** The node serves its script between this many entries, which take a few milliseconds. */
export const ENTRIES_PER_TURN = 1_000;

/** Lists the files below a folder, except hidden entries and compiled modules, which belong to tools. */
export async function filesBelow(top: string): Promise<{ readonly found: string[]; readonly isWhole: boolean }> {
  const found: string[] = [];
  const folders = [top];
  let count = 0;
  for (const folder of folders) {
    for (const entry of orNull(() => readdirSync(folder, { withFileTypes: true })) ?? []) {
      if (++count > LISTED_ENTRIES_MAX) return { found, isWhole: false };
      if (count % ENTRIES_PER_TURN === 0) await nextTurn();
      if (entry.name.startsWith('.') || entry.name === '__pycache__') continue;
      if (entry.isDirectory()) folders.push(join(folder, entry.name));
      else found.push(join(folder, entry.name));
    }
  }
  return { found, isWhole: true };
}
