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
  readFileSync,
  renameSync,
  rmSync,
  type Stats,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { errorText } from '../../base/errors.ts';
import { SetUpError } from './set-up.ts';
import { relativeTo } from './source-lines.ts';
import type { UnpackedCode } from './unpacked-code.ts';

export type ListedFile =
  | { readonly path: string; readonly executable: boolean; readonly digest: string }
  | { readonly path: string; readonly link: string };

export interface CachedCode extends Omit<UnpackedCode, 'directory'> {
  /** Its folder in the cache. */
  readonly source: string;
  readonly files: readonly ListedFile[];
}

/** What a host needs to make its copy. */
export interface CodeSetup extends CachedCode, UnpackedCode {}

/** Of all copied files, so that a write shows also within one tick of the file system's clock. Zip has no dates before 1980. */
const MODIFIED = new Date('2000-01-01T00:00:00Z');
/** With so many files, a check takes about as long as the start of a program. */
const FILES_CHECKED_ALWAYS = 200;
/** With more, the pause between two checks for programs, per file: some twenty times what the check takes. */
const CHECK_PAUSE_MS_PER_FILE = 0.1;

export class CodeFolder {
  readonly #setup: CodeSetup;
  readonly #log: (line: string) => void;
  /** By path: the files as they were copied. */
  readonly #stamps = new Map<string, string>();
  #nextCheckAt = 0;

  constructor(setup: CodeSetup, log: (line: string) => void) {
    this.#setup = setup;
    this.#log = log;
  }

  /** The working directory of a program that starts now. @throws SetUpError */
  enter(cwd = '.'): string {
    if (performance.now() >= this.#nextCheckAt) this.restore();
    return resolve(this.#setup.directory, cwd);
  }

  /** Copies the files that are missing or changed: at first, all. @throws SetUpError */
  restore(): void {
    const { directory, source, files } = this.#setup;
    const changed = files.filter(({ path }) => !this.#isUnchanged(path));
    const [first] = changed;
    if (first !== undefined && this.#stamps.has(first.path)) {
      const others = changed.length > 1 ? ` and ${changed.length - 1} more` : '';
      this.#log(`the job has changed its own file ${first.path}${others}; the sent content is put back`);
    }
    try {
      for (const folder of ['', ...foldersOf(changed)]) makeFolder(join(directory, folder));
      for (const file of changed) this.#copy(file);
    } catch (cause) {
      const detail = relativeTo(source)(errorText(cause));
      throw new SetUpError(`the code cannot be copied for its job: ${detail}`, { isLasting: false, cause });
    }
    const pauseMs = files.length > FILES_CHECKED_ALWAYS ? files.length * CHECK_PAUSE_MS_PER_FILE : 0;
    this.#nextCheckAt = performance.now() + pauseMs;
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
