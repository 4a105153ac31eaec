/**
 * Imports a job type that runs in place, and tracks the files that it reads beside those of its list
 * (jobtype/code/type-list.ts).
 *
 * The watcher cannot tell which files the rows of a Client name. So after the import it tracks only the type's folder
 * and the files that its modules name by a literal path.
 */
import { readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { orNull } from '../../../base/failures/or-null.ts';
import type { JobId } from '../../../base/types.ts';
import type { TypeList } from '../../../jobtype/code/type-list.ts';
import { isOwnFile } from '../loader/source-files.ts';
import type { ModuleSetup } from '../protocol/host-messages.ts';
import { type Exports, importModule } from '../protocol/job-module.ts';
import type { UnpackedCode } from '../protocol/unpacked-code.ts';
import { watchOf } from './opened-record.ts';

type Setup = ModuleSetup<UnpackedCode>;

/** A Master imports its type for each instance. The code in memory stays the same version, whatever is edited. */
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
  const { code, installed = [] } = setup;
  if (code?.sourceDir === undefined) return importModule(setup);
  if (imported !== null) return imported;
  if (job !== undefined && !isTracking) await track(setup, code, job, () => imported === null);
  const known = new Set(installed.map(({ path }) => path));
  imported = await importModule(setup, (file) => {
    if (isTracking && !known.has(file) && isOwnFile(file)) showToWatcher(file);
    known.add(file);
  });
  return imported;
}

/** Tracks the files that a Master or a Partition opens from now on. @throws errors of the disk */
export async function trackTypeFiles(setup: Setup, job: JobId): Promise<void> {
  if (setup.code?.sourceDir !== undefined && !isTracking) await track(setup, setup.code, job, () => false);
}

async function track({ installed = [] }: Setup, code: UnpackedCode, job: JobId, isImporting: () => boolean) {
  const { watchFiles } = await import('./file-watcher.ts');
  const origin = watchOf(code.openedDir)?.entryFolder ?? '';
  const list: TypeList = JSON.parse(readFileSync(join(code.directory, code.manifest.entry), 'utf8'));
  const own = ['.', ...list.named].map((path) => resolve(origin, path));
  const folders = list.files.flatMap(({ path, role }) => (role === 'module' ? dirname(resolve(origin, path)) : []));
  const listed = new Set(installed.map(({ path }) => path));
  isTracking = true;
  watchFiles(code, job, [...new Set([...folders, ...own])], () => (isImporting() ? null : own), listed);
  if (isImporting()) for (const path of list.scripts) showToWatcher(resolve(origin, path));
}

/** The watcher sees only this thread's reads, and not those of import hooks, other threads or child processes. */
function showToWatcher(file: string): void {
  orNull(() => readFileSync(file));
}
