/**
 * Imports a job type that runs in place, and tracks the files that belong to its code.
 *
 * The watcher cannot tell which files the rows of a Client name. So after the import it tracks only the type's folder
 * and the files that its modules name by a literal path.
 */
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { JobId } from '../../../base/types.ts';
import { IN_PLACE_ENTRY } from '../../../jobtype/code/in-place.ts';
import type { ModuleSetup } from '../protocol/host-messages.ts';
import { type Exports, importModule } from '../protocol/job-module.ts';
import type { UnpackedCode } from '../protocol/unpacked-code.ts';
import { NAMED_FILES_LIST, watchOf } from './opened-record.ts';

type Setup = ModuleSetup<UnpackedCode>;

/** A Master imports its type for each instance, and a module may be prepared only once. */
let imported: Exports | null = null;
let isTracking = false;

/**
 * Imports any job type.
 *
 * @param job the files that the import reads count as code of this job. Only the threads of its tasks name it, since a
 * Master may be loaded before the command has compared these files.
 * @throws as `importModule`
 */
export async function importType(setup: Setup, job?: JobId): Promise<Exports> {
  const code = inPlaceCode(setup);
  if (code === null) return importModule(setup);
  if (imported !== null) return imported;
  const { InPlaceModule } = await import('./in-place-module.ts');
  const module = new InPlaceModule(code);
  if (job !== undefined) await track(code, job, module.folders, () => imported === null);
  process.setSourceMapsEnabled(true);
  imported = await module.import();
  return imported;
}

/** Tracks the files that a Master or a Partition opens from now on. @throws errors of the disk */
export async function trackTypeFiles(setup: Setup, job: JobId): Promise<void> {
  const code = inPlaceCode(setup);
  if (code !== null && !isTracking) await track(code, job, [], () => false);
}

function inPlaceCode({ code }: Setup): UnpackedCode | null {
  return code?.manifest.entry === IN_PLACE_ENTRY ? code : null;
}

async function track(code: UnpackedCode, job: JobId, folders: string[], isImporting: () => boolean): Promise<void> {
  const { watchFiles } = await import('./file-watcher.ts');
  const origin = watchOf(code.openedDir)?.entryFolder ?? '';
  const named: string[] = JSON.parse(readFileSync(join(code.directory, NAMED_FILES_LIST), 'utf8'));
  const own = ['.', ...named].map((path) => resolve(origin, path));
  isTracking = true;
  watchFiles(code, job, [...folders, ...own], () => (isImporting() ? null : own));
}
