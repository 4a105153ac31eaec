/**
 * Writes the files of sent code into a folder, and removes folders in which code has run.
 *
 * The reader of the archive has refused paths and links that leave the folder. A file system that ignores letter case
 * can still take two names for one. So folders are made first and links last, and nothing is replaced: no write follows
 * a link.
 */
import { chmod, mkdir, readdir, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { badCode, type CodeFile } from '../../../jobtype/code/manifest.ts';
import { digestOf } from '../loader/installed-files.ts';
import { foldersOf, type ListedFile } from '../protocol/code-folder.ts';

/** @throws PolarisError BAD_CODE for names that this file system cannot have; errors of the disk */
export async function unpack(files: readonly CodeFile[], folder: string, signal: AbortSignal): Promise<ListedFile[]> {
  const create = (path: string, write: (absolute: string) => Promise<void>): Promise<void> => {
    signal.throwIfAborted();
    return write(join(folder, path)).catch((thrown: NodeJS.ErrnoException) => {
      if (thrown.code !== 'EEXIST') throw thrown;
      throw badCode(`this file system takes ${JSON.stringify(path)} for another name of the code: rename one of them`);
    });
  };
  await mkdir(folder);
  for (const path of foldersOf(files)) await create(path, mkdir);
  const listed: ListedFile[] = [];
  for (const file of files.filter((one) => 'content' in one)) {
    const { path, content, executable } = file;
    await create(path, (absolute) => writeFile(absolute, content, { flag: 'wx', mode: 0o400 }));
    listed.push({ path, executable, digest: digestOf(content) });
  }
  for (const file of files.filter((one) => 'link' in one)) {
    await create(file.path, (absolute) => symlink(file.link, absolute));
    listed.push(file);
  }
  return listed;
}

/** Never rejects: what stays is removed at the next start of the node. */
export async function removeFolder(folder: string): Promise<void> {
  const remove = (): Promise<void> => rm(folder, { recursive: true, force: true, maxRetries: 2 });
  // Some package managers make their folders read-only.
  await remove()
    .catch(() => makeWritable(folder).then(remove))
    .catch(() => {});
}

async function makeWritable(folder: string): Promise<void> {
  await chmod(folder, 0o700);
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    if (entry.isDirectory()) await makeWritable(join(folder, entry.name));
  }
}
