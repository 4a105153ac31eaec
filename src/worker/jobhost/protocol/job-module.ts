/**
 * Imports the module of a job type, in the thread or process that runs it.
 *
 * The code of an installed type stays in the user's folder. A worker offers the version that it found at its start, so
 * it refuses to import code that has changed since.
 */
import { pathToFileURL } from 'node:url';
import { PinnedFiles } from '../loader/pinned-files.ts';
import type { ModuleSetup } from './host-messages.ts';
import { SetUpError } from './set-up.ts';
import type { UnpackedCode } from './unpacked-code.ts';

export type Exports = Readonly<Record<string, unknown>>;

/**
 * @param onImport as for a ModuleLoader
 * @throws SetUpError, and what the module throws. On a node a change is transient, so jobs resume after its restart. A
 *   local run ends.
 */
export async function importModule(
  { module, snapshot, installed, code }: ModuleSetup<UnpackedCode>,
  onImport?: (file: string) => void,
): Promise<Exports> {
  if (code !== undefined) process.setSourceMapsEnabled(true);
  const pinned = new PinnedFiles(installed, snapshot);
  const requireUnchanged = (): void => {
    const change = pinned.findChange();
    if (change !== null) throw new SetUpError(change, { isLasting: snapshot?.isLocal === true });
  };
  requireUnchanged();
  try {
    if (snapshot === undefined) return await import(pathToFileURL(module).href);
    const { ModuleLoader } = await import('../loader/module-loader.ts');
    return await ModuleLoader.ofThread({ snapshot, installed, isObserved: onImport !== undefined }, onImport).import(
      module,
    );
  } finally {
    // The files may have been replaced during the import.
    requireUnchanged();
  }
}
