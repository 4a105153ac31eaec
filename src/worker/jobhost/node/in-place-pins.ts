/**
 * Pins the files of a job type that runs in place (jobtype/code/type-list.ts), for one host.
 *
 * A job keeps its archive if only a comment was edited. So a file is pinned as it is now, if its syntax is that of the
 * list.
 */
import { readFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { digestOf } from '../../../jobtype/code/fingerprint.ts';
import { type ListedSource, syntaxDigest, TYPE_LIST, type TypeList } from '../../../jobtype/code/type-list.ts';
import { openedDirOf, watchOf } from '../function/opened-record.ts';
import { type InstalledFile, readInstalled } from '../loader/installed-files.ts';
import { changedInRun } from '../loader/pinned-files.ts';
import type { ModuleSetup } from '../protocol/host-messages.ts';
import { SetUpError } from '../protocol/set-up.ts';
import { COMPILED_DIR } from './import-lists.ts';
import { tsxCacheIn } from './type-opener.ts';

export interface PinnedType {
  readonly pinned: Omit<ModuleSetup, 'code'>;
  readonly sourceDir: string;
}

/**
 * @param source the folder of the unpacked archive
 * @param lateList is shared by all hosts of this version, as long as the node runs
 * @throws SetUpError if a file has changed, and errors of the disk
 */
export async function pinInPlace(source: string, dataDir: string, lateList: string): Promise<PinnedType> {
  const origin = watchOf(openedDirOf(dataDir))?.entryFolder;
  if (origin === undefined)
    throw new SetUpError('this code was packed for a local run, and runs only there', { isLasting: true });
  const list: TypeList = JSON.parse(await readFile(join(source, TYPE_LIST), 'utf8'));
  const absolute = (path: string): string => resolve(origin, path);
  const installed: InstalledFile[] = [];
  for (const listed of list.files) installed.push(await pin(absolute(listed.path), listed));
  const tsx = list.tsx && {
    tsconfig: list.tsx.tsconfig && absolute(list.tsx.tsconfig),
    cacheDir: await tsxCacheIn(resolve(dataDir, COMPILED_DIR)),
  };
  const snapshot = { tsx, requiredModules: list.requiredModules.map(absolute), lateList, isLocal: true };
  return { pinned: { module: absolute(list.entry), snapshot, installed }, sourceDir: absolute(list.sourceDir) };
}

async function pin(path: string, { role, digest, syntax }: ListedSource): Promise<InstalledFile> {
  const read = await readInstalled(path).catch(() => null);
  if (read === null || (digestOf(read.content) !== digest && (await syntaxDigest(path, role, read.content)) !== syntax))
    throw new SetUpError(changedInRun(path), { isLasting: true });
  return read.file;
}
