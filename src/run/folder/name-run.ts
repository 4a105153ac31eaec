/**
 * Gives a run without a name to a new name, by moving its directory. So the run is kept like any named one, and no
 * second name finds it.
 */
import { existsSync, renameSync, rmSync } from 'node:fs';
import { PolarisError } from '../../base/errors.ts';
import { syncDirectory } from '../../raft/store/sync-mark.ts';
import { leaveTombstones, whileOwned } from './clean-up.ts';
import { ownerFilesOf } from './ownership.ts';
import { type RunFolder, usable } from './run-folder.ts';

/** @param now epoch ms @throws PolarisError ALREADY_RUNNING, FOLDER_UNUSABLE */
export async function nameRun(folder: RunFolder, id: string, namedId: string, now: number): Promise<void> {
  await whileOwned(folder, id, () => {
    // The command without the name must not repeat the effects of the run, or get its idempotency keys.
    leaveTombstones(folder, id, now);
    usable(folder.dirOf(id), () => {
      renameSync(folder.dirOf(id), folder.dirOf(namedId));
      // The claim of this process has moved along, where it cannot be released.
      for (const { path } of ownerFilesOf(folder.dirOf(namedId))) rmSync(path, { force: true });
      syncDirectory(folder.runsDir);
    });
  });
  if (!existsSync(folder.dirOf(namedId)))
    throw new PolarisError('ALREADY_RUNNING', 'another process uses the run that this command has without its name');
}
