/**
 * CodeFolder: the copy of sent code in which one host runs one job. The job may write there, and no other job sees it.
 *
 * The version that a range records must be the code that ran. So sent files that the job has changed are put back before a
 * thread or program starts, and each file is checked against its digest when it is copied.
 */

import { createHash } from 'node:crypto';
import {
  chmodSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  type Stats,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { errorText } from '../../../base/errors.ts';
import { orNull } from '../../../base/or-null.ts';
import { namedFolders } from '../../../jobtype/code/manifest.ts';
import { SetUpError } from './set-up.ts';
import { relativeTo } from './source-lines.ts';
import type { UnpackedCode } from './unpacked-code.ts';

export type ListedFile =
  | { readonly path: string; readonly executable: boolean; readonly digest: string }
  | { readonly path: string; readonly link: string };

export interface CachedCode extends Omit<UnpackedCode, 'directory' | 'cwd'> {
  /** Its folder in the cache. */
  readonly source: string;
  readonly files: readonly ListedFile[];
}

/** What a host needs to make its copy. */
export interface CodeSetup extends CachedCode, UnpackedCode {}

/** Of all copied files, so that a write shows also within one tick of the file system's clock. Zip has no dates before 1980. */
const MODIFIED = new Date('2000-01-01T00:00:00Z');
/** What Python and its package managers leave beside the code. */
const OF_TOOLS = /^\.|^__pycache__$|\.(?:lock|egg-info)$/;

export class CodeFolder {
  readonly #setup: CodeSetup;
  readonly #log: (line: string) => void;
  /** By path: the files as they were copied. */
  readonly #stamps = new Map<string, string>();
  readonly #namedFolders: readonly { readonly path: string }[];
  #hasWarned = false;

  constructor(setup: CodeSetup, log: (line: string) => void) {
    this.#setup = setup;
    this.#log = log;
    this.#namedFolders = namedFolders(setup.manifest).map((path) => ({ path: `${path}/.` }));
  }

  /** The working directory of a program that starts now. @throws SetUpError */
  enter(cwd = '.'): string {
    this.restore();
    return resolve(this.#setup.directory, cwd);
  }

  /** Copies the files that are missing or changed: at first, all. JavaScript then has its working directory. @throws SetUpError */
  restore(): void {
    const { directory, source, files, manifest } = this.#setup;
    const changed = files.filter(({ path }) => !this.#isUnchanged(path));
    const [first] = changed;
    if (first !== undefined && this.#stamps.has(first.path)) {
      const others = changed.length > 1 ? ` and ${changed.length - 1} more` : '';
      this.#log(`the job has changed its own file ${first.path}${others}; the sent content is put back`);
    }
    try {
      for (const folder of ['', ...foldersOf([...changed, ...this.#namedFolders])]) makeFolder(join(directory, folder));
      for (const file of changed) this.#copy(file);
      // Programs and Python are processes with their own.
      if (manifest.kind === 'function' || manifest.kind === 'type') process.chdir(this.#setup.cwd);
    } catch (cause) {
      const detail = relativeTo(source)(errorText(cause));
      throw new SetUpError(`the code cannot be copied for its job: ${detail}`, { isLasting: false, cause });
    }
  }

  /** Says once that what the job has written into its copy will not last. */
  warnOfWrites(): void {
    if (this.#hasWarned || this.#stamps.size === 0) return;
    const written = this.#setup.files.find(({ path }) => !this.#isUnchanged(path))?.path ?? this.#newEntry();
    if (written === undefined) return;
    this.#hasWarned = true;
    this.#log(
      `warning: ${written} was written into the job's copy of its code, which is not kept: write to an absolute path`,
    );
  }

  #newEntry(): string | undefined {
    const folders = new Set(['', ...foldersOf([...this.#setup.files, ...this.#namedFolders])]);
    for (const folder of folders) {
      const paths = namesIn(join(this.#setup.directory, folder)).flatMap((name) =>
        OF_TOOLS.test(name) ? [] : join(folder, name),
      );
      const found = paths.find((path) => !this.#stamps.has(path) && !folders.has(path));
      if (found !== undefined) return found;
    }
    return undefined;
  }

  #isUnchanged(path: string): boolean {
    try {
      return this.#stamps.has(path) && this.#stamps.get(path) === stampOf(lstatSync(join(this.#setup.directory, path)));
    } catch {
      return false;
    }
  }

  /** By rename, since other programs of the job may be reading or running the file. */
  #copy(file: ListedFile): void {
    const { directory, source } = this.#setup;
    const [target, partial] = [join(directory, file.path), `${directory}.partial`];
    try {
      if ('link' in file) symlinkSync(file.link, partial);
      else {
        const content = readFileSync(join(source, file.path));
        if (digestOf(content) !== file.digest) throw new Error(`${file.path} was changed in the cache of this worker`);
        writeFileSync(partial, content);
        chmodSync(partial, file.executable ? 0o755 : 0o644);
        utimesSync(partial, MODIFIED, MODIFIED);
      }
      if (lstatSync(target, { throwIfNoEntry: false })?.isDirectory()) rmSync(target, { recursive: true });
      renameSync(partial, target);
    } catch (thrown) {
      rmSync(partial, { force: true });
      throw thrown;
    }
    this.#stamps.set(file.path, stampOf(lstatSync(target)));
  }
}

/** The job may have removed the folder. */
function namesIn(folder: string): string[] {
  return orNull(() => readdirSync(folder)) ?? [];
}

/** Also in the place of a link, through which a copy would go elsewhere. */
function makeFolder(path: string): void {
  const found = lstatSync(path, { throwIfNoEntry: false });
  if (found?.isDirectory()) return;
  if (found !== undefined) rmSync(path);
  mkdirSync(path);
}

/** The folders that these files are in, each after its parent. */
export function foldersOf(files: readonly { readonly path: string }[]): string[] {
  const folders = new Set<string>();
  for (const { path } of files) {
    for (let folder = dirname(path); folder !== '.'; folder = dirname(folder)) folders.add(folder);
  }
  return [...folders].sort();
}

export function digestOf(content: Uint8Array): string {
  return createHash('sha256').update(content).digest('base64');
}

/** Changes when the file is written or replaced. */
export function stampOf({ ino, size, mode, mtimeMs, ctimeMs }: Stats): string {
  return `${ino} ${size} ${mode} ${mtimeMs} ${ctimeMs}`;
}
