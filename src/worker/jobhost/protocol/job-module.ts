/**
 * Imports the module of a job type, in the thread or process that runs it.
 *
 * The scripts of an installed type stay in the user's folder. A worker offers the version that it found at its start, so
 * it refuses to import scripts that have changed since.
 */
import { pathToFileURL } from 'node:url';
import { hasChanged, type InstalledFile, MixedRelease, restartAdvice } from '../loader/installed-files.ts';
import type { ModuleSetup } from './host-messages.ts';
import { SetUpError } from './set-up.ts';
import type { UnpackedCode } from './unpacked-code.ts';

export type Exports = Readonly<Record<string, unknown>>;

/** @throws SetUpError, and what the module throws. A change is transient, so jobs resume after the node restarts. */
export async function importModule({ module, snapshot, installed, code }: ModuleSetup<UnpackedCode>): Promise<Exports> {
  if (code !== undefined) process.setSourceMapsEnabled(true);
  requireUnchanged(installed);
  try {
    if (snapshot === undefined) return await import(pathToFileURL(module).href);
    const { ModuleLoader } = await import('../loader/module-loader.ts');
    return await ModuleLoader.ofThread({ snapshot, isObserved: false }).import(module);
  } catch (thrown) {
    throw thrown instanceof MixedRelease ? new SetUpError(thrown.message, { isLasting: false }) : thrown;
  } finally {
    // The files may have been replaced during the import.
    requireUnchanged(installed);
  }
}

function requireUnchanged(files: readonly InstalledFile[] = []): void {
  const changed = files.find(hasChanged);
  if (changed !== undefined) throw new SetUpError(restartAdvice(changed.path), { isLasting: false });
}
