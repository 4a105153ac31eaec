/**
 * ScratchFiles: a sample of the files that done rows have left in the scratch folders. A scheduler empties such a
 * folder, and may give the next invocation the same path, so only the files show whether the work is still there.
 *
 * Polaris does not see who writes a file. A file is *settled* once it has outlived all rows that had begun when it
 * appeared, so a temporary file of a row in progress never is. A folder holds the *data* of the rows if it has settled
 * files, and either the code names the folder and no other job shares it, or the function is known to have written one
 * of them. Other files may be a cache or litter, so their loss does not count.
 */
import type { Stats } from 'node:fs';
import { dirname, join, relative, resolve, sep } from 'node:path';
import { assignedVariables, type Environment, SCRATCH_FOLDERS } from '../../base/system/assigned-variables.ts';
import { ownOutputTest, statsAt } from '../../base/system/file-version.ts';
import { FOLDER } from '../folder/local-runs.ts';
import type { ScratchFile, ScratchRecord, ScratchSample } from '../model/scratch.ts';
import { entriesOf, isLog, SCHEDULER_LOG, SEARCHED_ENTRIES_MAX, SEARCHING_SHARE } from './folder-search.ts';
import { contentOf, keyOf, STAGED_MAX } from './staged-files.ts';

/** A scheduler removes all files, so a few suffice to notice it. */
const SAMPLED_MAX = 10;
/** Matches the temporary files of Polaris and Node.js. */
const OWN_FILE = /^(?:polaris-|node-compile-cache)/;
/** The sticky bit, which marks a folder that all users share, such as /tmp. */
const SHARED_MODE = 0o1000;
/** The clock of a file system may lag by this much. */
const CLOCK_LAG_MS = 10;

export interface RowProgress {
  /** No row from this number on has begun. */
  readonly begun: number;
  /** All rows below this number have ended. It is infinite if no row is in progress any more. */
  readonly ended: number;
  /** The absolute paths of files and folders that the function has written, as far as they are recorded. */
  readonly written?: ReadonlySet<string>;
  /** The first two numbers only count rows, so a slow row may be older than they suggest. */
  readonly isRough: boolean;
  /** The process of the rows has died, so the scheduler may be emptying the folder already. */
  readonly isKilled?: boolean;
}

/** Returns the variables whose folder lacks a recorded file, or has it without what the rows wrote. */
export function lostScratchFolders(record: ScratchRecord | undefined, environment: Environment): string[] {
  const folders = new Map(assignedVariables(environment));
  return Object.entries(record ?? {}).flatMap(([name, { files }]) => {
    const folder = folders.get(name);
    const entries = folder === undefined || files.length === 0 ? [] : entriesOf([folder], Infinity);
    if (entries.length === SEARCHED_ENTRIES_MAX) return [];
    const paths = new Map(entries.map((path) => [keyOf(folder!, path), path]));
    const isIntact = ({ key, size, original }: ScratchFile): boolean => {
      const path = paths.get(key);
      if (path === undefined || (statsAt(path)?.size ?? -1) < size) return false;
      return original === undefined || original !== contentOf(path);
    };
    return files.every(isIntact) ? [] : name;
  });
}

export class ScratchFiles {
  readonly #folders: readonly WatchedFolder[];
  readonly #inherited: ScratchRecord;
  #searchAt = 0;

  /**
   * Returns null if there is nothing to watch. Without a scheduler, a scratch folder rarely goes away, and may be large.
   *
   * @param named the variables that the code of the rows uses
   * @param inherited the folders that still have the files of earlier invocations
   */
  static watch(environment: Environment, named: readonly string[], inherited: ScratchRecord): ScratchFiles | null {
    const assigned = assignedVariables(environment);
    const hasScheduler = assigned.some(([name]) => name !== 'TMPDIR');
    const folders = assigned.flatMap(([name, path]) => {
      if (!SCRATCH_FOLDERS.includes(name)) return [];
      const isNamed = assigned.some(([other, value]) => value === path && named.includes(other));
      const hasRuns = resolve(FOLDER).startsWith(join(path, sep));
      const isPrivate = !hasRuns && ((statsAt(path)?.mode ?? 0) & SHARED_MODE) === 0;
      const isOfJob = hasScheduler && isPrivate;
      return isNamed || isOfJob ? new WatchedFolder(name, path, isNamed && isOfJob, isPrivate) : [];
    });
    return folders.length === 0 ? null : new ScratchFiles(folders, inherited);
  }

  private constructor(folders: readonly WatchedFolder[], inherited: ScratchRecord) {
    this.#folders = folders;
    this.#inherited = inherited;
  }

  /** Whether the last search is long enough ago. */
  get isDue(): boolean {
    return performance.now() >= this.#searchAt;
  }

  search(progress: RowProgress): ScratchRecord {
    const began = performance.now();
    const record = { ...this.#inherited };
    for (const folder of this.#folders) {
      const sample = folder.search(progress);
      const former = record[folder.name];
      const keepsFormer = former !== undefined && (former.isData || sample.files.length === 0);
      const { staged } = folder;
      if (sample.files.length + Object.keys(staged).length > 0)
        record[folder.name] = { ...(keepsFormer ? former : sample), staged };
    }
    this.#searchAt = performance.now() + (performance.now() - began) / SEARCHING_SHARE;
    return record;
  }
}

class WatchedFolder {
  readonly name: string;
  readonly #path: string;
  readonly #isForRows: boolean;
  readonly #since: number;
  #stats: Stats | null;
  /** By path, each written file, and the number of rows that must end before it is settled. */
  readonly #files = new Map<string, { file: ScratchFile; settledAt: number | null }>();
  /** By path, the content of the sampled files that were there before the rows. */
  readonly #originals: ReadonlyMap<string, string>;
  #hasTemporaryFiles = false;

  /**
   * @param isForRows the code names the folder, and a scheduler has made it for this job
   * @param isPrivate no other user shares the folder
   */
  constructor(name: string, path: string, isForRows: boolean, isPrivate: boolean) {
    this.name = name;
    this.#path = path;
    this.#isForRows = isForRows;
    this.#stats = statsAt(path);
    const inputs = isPrivate ? newFiles(path, entriesOf([path], Infinity), 0).slice(0, STAGED_MAX) : [];
    this.#originals = new Map(inputs.map((input) => [input, contentOf(input)]));
    // A file that was staged within the lag of the clock is no file of a row.
    this.#since = Math.max(Date.now() - CLOCK_LAG_MS, ...inputs.map((input) => statsAt(input)?.ctimeMs ?? 0));
  }

  get staged(): NonNullable<ScratchSample['staged']> {
    const unchanged = [...this.#originals].filter(([path]) => !this.#files.has(path));
    return Object.fromEntries(unchanged.map(([path, content]) => [keyOf(this.#path, path), content]));
  }

  search({ begun, ended, written: recorded, isRough, isKilled = false }: RowProgress): ScratchSample {
    // The node outlives its script, and the next job may have made the folder anew meanwhile.
    const stats = statsAt(this.#path);
    this.#stats ??= stats;
    const isReplaced = this.#stats !== null && !isSameFolder(this.#stats, stats);
    for (const [path, written] of this.#files) {
      // The row that wrote the file may have been unknown at the first search, since its report was on the way.
      written.settledAt ??= begun;
      if (isKilled || isReplaced) continue;
      const file = this.#describe(path, written.file);
      if (file !== null) written.file = file;
      else this.#hasTemporaryFiles = this.#files.delete(path);
    }
    for (const path of isReplaced ? [] : newFiles(this.#path, entriesOf([this.#path], Infinity), this.#since)) {
      const file = this.#files.has(path) || this.#files.size >= SEARCHED_ENTRIES_MAX ? null : this.#describe(path);
      // A file that was there before the rows is no temporary one.
      if (file !== null) this.#files.set(path, { file, settledAt: this.#originals.has(path) ? 0 : null });
    }
    const all = Array.from(this.#files, ([path, written]) => ({ ...written, path }));
    const settled = all.filter(({ settledAt }) => (settledAt ?? Number.MAX_VALUE) <= ended);
    const sure = isRough && this.#hasTemporaryFiles ? settled.filter(({ settledAt }) => settledAt === 0) : settled;
    const data = this.#isForRows ? sure : sure.filter(({ path }) => this.#isAmong(path, recorded));
    const sample = [data, sure].find(({ length }) => length > 0) ?? (this.#hasTemporaryFiles ? settled : all);
    return { files: sample.slice(0, SAMPLED_MAX).map(({ file }) => file), isData: data.length > 0 };
  }

  /** Whether the paths have this file, or a folder of it below the scratch folder. */
  #isAmong(file: string, paths: ReadonlySet<string> | undefined): boolean {
    const top = resolve(this.#path);
    for (let path = resolve(file); path.length > top.length; path = dirname(path)) if (paths?.has(path)) return true;
    return false;
  }

  /** Returns null if the file is gone. */
  #describe(path: string, former?: ScratchFile): ScratchFile | null {
    const stats = statsAt(path);
    if (stats?.isFile() !== true) return null;
    // An empty file may only have been opened so far.
    const size = Math.min(stats.size, former?.size || stats.size);
    const original = this.#originals.get(path);
    const isChanged = original !== undefined && (former?.original !== undefined || original !== contentOf(path));
    return { key: keyOf(this.#path, path), size, ...(isChanged && { original }) };
  }
}

/** A new folder may get the inode of a removed one, so its birth time counts too, where the file system has one. */
function isSameFolder(former: Stats, present: Stats | null): boolean {
  if (present?.ino !== former.ino) return false;
  return present.birthtimeMs === former.birthtimeMs || present.birthtimeMs === present.ctimeMs;
}

/** Returns the files of this user that were written after this time, without logs and the files of the project. */
function newFiles(folder: string, entries: readonly string[], since: number): string[] {
  const isOwnOutput = ownOutputTest();
  const project = join(process.cwd(), sep);
  const hasProject = project.startsWith(join(folder, sep));
  return entries.filter((path) => {
    const inner = relative(folder, path);
    if (OWN_FILE.test(inner) || SCHEDULER_LOG.test(inner) || isLog(inner)) return false;
    const stats = hasProject && path.startsWith(project) ? null : statsAt(path);
    return stats?.isFile() === true && stats.ctimeMs > since && stats.uid === process.getuid?.() && !isOwnOutput(stats);
  });
}
