/**
 * CodeFolder: the copy of sent code in which one host runs one job. The job may write there, and no other job sees it.
 *
 * The version that a range records must be the code that ran. So sent files that the job has changed are put back
 * before a thread or program starts, and each file is checked against its digest when it is copied.
 *
 * Invariant: nothing that the job has written is deleted here.
 */

import {
  chmodSync,
  linkSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { errorText } from '../../../base/errors.ts';
import { orNull } from '../../../base/failures/or-null.ts';
import { namedFolders } from '../../../jobtype/code/manifest.ts';
import { digestOf, stampOf } from '../loader/installed-files.ts';
import { SetUpError } from './set-up.ts';
import { relativeTo } from './source-lines.ts';
import type { UnpackedCode } from './unpacked-code.ts';
import { contentStampOf, filesIn, isDisposable, writeDisposable } from './written-files.ts';

export type ListedFile =
  | { readonly path: string; readonly executable: boolean; readonly digest: string }
  | { readonly path: string; readonly link: string };

export interface CachedCode extends Omit<UnpackedCode, 'directory' | 'cwd'> {
  /** The code's folder in the cache. */
  readonly source: string;
  readonly files: readonly ListedFile[];
}

/** What a host needs to make its copy. */
export interface CodeSetup extends CachedCode, UnpackedCode {
  /** What the job writes into the copy ends up in this folder. */
  readonly keptIn: string;
}

/**
 * Modification time of all copied files. It lies in the past, so that a write is detected even within one tick of the
 * file system's clock. It must not be earlier than 1980, where the dates of Zip begin.
 */
const MODIFIED = new Date('2000-01-01T00:00:00Z');
/** When the job has overwritten a sent file, its version is saved in a numbered subfolder of this folder. */
const REPLACED = '.replaced';
const READS_DOTENV = /['"`/]\.env\b|\b(?:loadEnvFile|load_dotenv|dotenv_values)\(/;
const DOTENV_STAYS = 'The file .env is not sent with code: set its variables in the environment of the nodes';

export class CodeFolder {
  readonly #setup: CodeSetup;
  readonly #log: (line: string) => void;
  /** The stamp of each file right after it was copied, by path. */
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

  /**
   * Restores the sent files, and returns the working directory for a program that is about to start.
   * @throws SetUpError
   */
  enter(cwd = '.'): string {
    this.restore();
    return resolve(this.#setup.directory, cwd);
  }

  /**
   * Copies the files that are missing or changed, so the first call copies all. For JavaScript code, it also sets the
   * working directory of this process.
   * @throws SetUpError
   */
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
      // Programs and Python run in separate processes, which have their own working directory.
      if (manifest.kind === 'function' || manifest.kind === 'type') process.chdir(this.#setup.cwd);
    } catch (cause) {
      const detail = relativeTo(source)(errorText(cause));
      throw new SetUpError(`the code cannot be copied for its job: ${detail}`, { isLasting: false, cause });
    }
  }

  /**
   * Marks the files that a function's set-up has left, such as a lock file or a download, as disposable, since they are
   * not output. Called before the first row.
   */
  acceptSetUp(): void {
    const { directory } = this.#setup;
    for (const path of filesIn(directory)) this.#markDisposable(path);
    // If the record cannot be written, these files are kept like output.
    orNull(() => writeDisposable(directory, this.#disposable));
  }

  /** Returns a sentence for an error of the set-up if the code is meant to read a `.env`, which its copy lacks. */
  get dotenvAdvice(): string {
    const { directory, cwd, source, files } = this.#setup;
    if (!`${cwd}/`.startsWith(`${directory}/`)) return '';
    const textOf = (path: string) => orNull(() => readFileSync(join(source, path), 'latin1')) ?? '';
    const isMeant = files.some(({ path }) => /\.(?:mjs|py)$/.test(path) && READS_DOTENV.test(textOf(path)));
    return isMeant ? `. ${DOTENV_STAYS}` : '';
  }

  /** Warns once if the job has written files into its copy, and says where they will be moved. */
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

  /** Replaces the file by a rename, since other programs of the job may be reading or running it. */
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
      this.#moveAway(file.path);
      renameSync(partial, target);
    } catch (thrown) {
      rmSync(partial, { force: true });
      throw thrown;
    }
    this.#stamps.set(file.path, stampOf(lstatSync(target)));
    this.#markDisposable(file.path);
  }

  /** Creates the folder. A symbolic link at its path is replaced, since it would redirect the copied files. */
  #makeFolder(folder: string): void {
    const path = join(this.#setup.directory, folder);
    if (lstatSync(path, { throwIfNoEntry: false })?.isDirectory()) return;
    if (folder !== '') this.#moveAway(folder);
    rmSync(path, { force: true });
    mkdirSync(path);
  }

  /** Saves what the job has written at a path that is about to be replaced. */
  #moveAway(path: string): void {
    const { directory } = this.#setup;
    const from = join(directory, path);
    if (contentStampOf(from) === null || isDisposable(directory, path, this.#disposable)) return;
    const to = join(directory, REPLACED, String(++this.#replacedCount), path);
    mkdirSync(dirname(to), { recursive: true });
    try {
      // Prefer a hard link, so that the file is never missing for other programs.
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
