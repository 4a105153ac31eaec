/**
 * Finds the folder of code that runs in place after its project has moved. The Master of an unfinished job starts with
 * the node, before the command names that folder, and a command that only visits the run never names it.
 */
import { realpathSync, writeFileSync } from 'node:fs';
import { relative } from 'node:path';
import { orNull } from '../../base/failures/or-null.ts';
import { openedDirOf, watchFileOf, watchOf } from '../../worker/jobhost/function/opened-record.ts';

/** Requires the ownership of the run. Errors are left to the command that writes the whole file. */
export function followMovedCode(dataDir: string): void {
  const directory = openedDirOf(dataDir);
  orNull(() => {
    const watch = watchOf(directory);
    const base = process.cwd();
    if (watch?.entryFolder === undefined || watch.base === base) return;
    const follow = (path: string) => orNull(() => realpathSync.native(relative(watch.base, path) || '.')) ?? path;
    const moved = { base, entryFolder: follow(watch.entryFolder), folders: watch.folders.map(follow) };
    writeFileSync(watchFileOf(directory), JSON.stringify({ ...moved, ignored: watch.ignored.map(follow) }));
  });
}
