/**
 * CodeFolder: the copy of sent code in which one host runs one job. The job may write there, and no other job sees it.
 *
 * The version that a range records must be the code that ran. So sent files that the job has changed are put back before a
 * thread or program starts, and each file is checked against its digest when it is copied.
 *
 * Invariant: nothing that the job has written is deleted here.
 */

import { createHash } from 'node:crypto';
import {
  chmodSync,
  linkSync,
  lstatSync,
  mkdirSync,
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
import { contentStampOf, filesIn, isDisposable, writeDisposable } from './written-files.ts';

export type ListedFile =
  | { readonly path: string; readonly executable: boolean; readonly digest: string }
  | { readonly path: string; readonly link: string };

export interface CachedCode extends Omit<UnpackedCode, 'directory' | 'cwd'> {
  /** Its folder in the cache. */
  readonly source: string;
  readonly files: readonly ListedFile[];
}

/** What a host needs to make its copy. */
export interface CodeSetup extends CachedCode, UnpackedCode {
  /** What the job writes into the copy ends up in this folder. */
  readonly keptIn: string;
}

/** Of all copied files, so that a write shows also within one tick of the file system's clock. Zip has no dates before 1980. */
const MODIFIED = new Date('2000-01-01T00:00:00Z');
/** This folder of the copy gets what the job has written in the place of sent files, each in a numbered subfolder. */
const REPLACED = '.replaced';

export class CodeFolder {
  readonly #setup: CodeSetup;
  readonly #log: (line: string) => void;
  /** By path: the files as they were copied. */
  readonly #stamps = new Map<string, string>();
  readonly #namedFolders: readonly { readonly path: string }[];
  readonly #disposable = new Map<string, string>();
  #hasRecord = false;
  #replacedCount = 0;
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
      for (const folder of ['', ...foldersOf([...changed, ...this.#namedFolders])]) this.#makeFolder(folder);
      for (const file of changed) this.#copy(file);
      if (!this.#hasRecord) writeDisposable(directory, this.#disposable);
      this.#hasRecord = true;
      // Programs and Python are processes with their own.
      if (manifest.kind === 'function' || manifest.kind === 'type') process.chdir(this.#setup.cwd);
    } catch (cause) {
      const detail = relativeTo(source)(errorText(cause));
      throw new SetUpError(`the code cannot be copied for its job: ${detail}`, { isLasting: false, cause });
    }
  }

  /** Called before the first row of a function. What its set-up has left, such as a lock file or a download, is no output. */
  acceptSetUp(): void {
    const { directory } = this.#setup;
    for (const path of filesIn(directory)) this.#markDisposable(path);
    // After a failure, these files are kept too.
    orNull(() => writeDisposable(directory, this.#disposable));
  }

  /** Says once where the files go that the job has written into its copy. */
  warnOfWrites(worker: string): void {
    const { directory, keptIn } = this.#setup;
    if (this.#hasWarned || !this.#hasRecord) return;
    for (const path of filesIn(directory)) {
      if (isDisposable(directory, path, this.#disposable)) continue;
      this.#hasWarned = true;
      const where = `such files are moved to ${keptIn} on the worker ${worker}`;
      return this.#log(`warning: ${path} was written into the job's copy of its code; ${where}`);
    }
  }

  #isUnchanged(path: string): boolean {
    const stamp = this.#stamps.get(path);
    return stamp !== undefined && stamp === orNull(() => stampOf(lstatSync(join(this.#setup.directory, path))));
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
      this.#setAside(file.path);
      renameSync(partial, target);
    } catch (thrown) {
      rmSync(partial, { force: true });
      throw thrown;
    }
    this.#stamps.set(file.path, stampOf(lstatSync(target)));
    this.#markDisposable(file.path);
  }

  /** Also in the place of a link, through which a copy would go elsewhere. */
  #makeFolder(folder: string): void {
    const path = join(this.#setup.directory, folder);
    if (lstatSync(path, { throwIfNoEntry: false })?.isDirectory()) return;
    if (folder !== '') this.#setAside(folder);
    rmSync(path, { force: true });
    mkdirSync(path);
  }

  /** Saves what the job has written at a path that is about to be replaced. */
  #setAside(path: string): void {
    const { directory } = this.#setup;
    const from = join(directory, path);
    if (contentStampOf(from) === null || isDisposable(directory, path, this.#disposable)) return;
    const to = join(directory, REPLACED, String(++this.#replacedCount), path);
    mkdirSync(dirname(to), { recursive: true });
    try {
      // A link leaves no moment in which other programs miss the file.
      linkSync(from, to);
    } catch {
      renameSync(from, to);
    }
  }

  #markDisposable(path: string): void {
    const stamp = contentStampOf(join(this.#setup.directory, path));
    if (stamp !== null) this.#disposable.set(path, stamp);
  }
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
