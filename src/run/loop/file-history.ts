/**
 * FileHistory: the versions in which the calls of a run have seen the files that their functions and rows name. It
 * tells another file at the same path from the one that was there, however old either is, and recognizes a copy.
 *
 * The history is a file with one line of JSON per version. A version is added only if a file differs from its last one,
 * so a call compares with the last version before the time at which it last ran. A folder has versions too, which say
 * whether all files below it were noted.
 *
 * Versions are noted in the background, and are not synced. For a file without one, only a change after that time
 * counts.
 */

import { appendFileSync, readFileSync, renameSync, type Stats, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { orNull } from '../../base/failures/or-null.ts';
import { hashFile, statsAt } from '../../base/system/file-version.ts';
import { NOTED_FILES_MAX } from '../../client/loop/protocol.ts';
import { HASHED_SOURCE_BYTES_MAX, HASHED_SOURCES_MAX } from '../versions/compare-sources.ts';
import { SEARCHING_SHARE } from '../versions/folder-search.ts';
import { ENTRIES_PER_TURN, filesBelow } from './folder-listing.ts';
import { keysOf, pathKey } from './local-paths.ts';

/** Beyond this many versions, only the last one of each file is kept. An older call then counts more files as edited. */
const VERSIONS_MAX = 2 * NOTED_FILES_MAX;
/** Keys and digests of these lengths do not collide by chance. */
const KEY_LENGTH = 18;
const DIGEST_DIGITS = 16;

interface FileState {
  readonly size: number;
  readonly mtimeMs: number;
  /** The inode and the time of its last change. A file that keeps them has not been touched. */
  readonly inode: string;
  readonly digest: string | null;
}

/** A file is `unknown` if it changed before it was noted, and a folder if it was not listed whole. */
type State = FileState | 'absent' | 'listed' | 'unknown';
type Version = readonly [key: string, notedAt: number, state: State];

/** The last invocation of a call. */
export interface Past {
  /** A change until this time, in epoch ms, counts as the script's own. */
  readonly seenAt: number;
  /** The folder that contained `.polaris/` then. */
  readonly root: string | undefined;
  /** Set if its node was killed, which then could not store `seenAt`. A change in this time is the script's own too. */
  readonly active?: Activity | undefined;
}

/** When the rows of a call began, and when they were last known to run, in epoch ms. */
export type Activity = readonly [from: number, until: number];

/** A call stores its activity at this interval. */
export const ACTIVITY_MS = 500;
/** The rows of a killed node may have run for this long after their last stored activity. */
const UNSTORED_ACTIVITY_MS = 3 * ACTIVITY_MS;

/** Whether a file has changed so soon after the last stored activity that the last rows may have written it. */
export function mayBeOfLastRows(path: string, { active }: Past): boolean {
  return active !== undefined && isChangedIn(statsAt(path), [active[1], active[1] + UNSTORED_ACTIVITY_MS]);
}

/**
 * Returns the changed files that the last rows may have written, in folders to which earlier rows have written too.
 *
 * @param known the files in which these earlier writes are looked for
 */
export function filesOfLastRows(changed: readonly string[], known: readonly string[], past: Past): Set<string> {
  const { active } = past;
  const late = changed.filter((path) => mayBeOfLastRows(path, past));
  const unwritten = new Set(late.map((path) => dirname(path)));
  for (const path of known) {
    const folder = dirname(path);
    if (active !== undefined && unwritten.has(folder) && isChangedIn(statsAt(path), active)) unwritten.delete(folder);
  }
  return new Set(late.filter((path) => !unwritten.has(dirname(path))));
}

function isChangedIn(stats: Stats | null, [from, until]: Activity): boolean {
  return stats !== null && stats.ctimeMs > from && stats.ctimeMs <= until;
}

export interface Watched {
  /** Files and folders that a function names. That one is absent is noted too. */
  readonly ofFunction: Iterable<string>;
  readonly ofRows: Iterable<string>;
}

export class FileHistory {
  readonly #path: string;
  #loaded: Map<string, Version[]> | undefined;
  #versionCount = 0;
  #unwritten = '';
  #noting: Promise<void> = Promise.resolve();
  #isAbandoned = false;
  #listAt = 0;
  #hashBudget = { files: HASHED_SOURCES_MAX, bytes: HASHED_SOURCE_BYTES_MAX };

  constructor(path: string) {
    this.#path = path;
  }

  /** Whether further files get no version. */
  get #isFull(): boolean {
    return this.#versions.size >= NOTED_FILES_MAX;
  }

  /** Returns the files that have changed since that invocation. @param folder the listed folder that has all of them */
  async changed(paths: Iterable<string>, past: Past, folder?: string): Promise<string[]> {
    const wasListed = folder !== undefined && this.#versionsUntil(folder, past).at(-1) === 'listed';
    const changed: string[] = [];
    let count = 0;
    for (const path of paths) {
      if (++count % ENTRIES_PER_TURN === 0) await nextTurn();
      const stats = statsAt(path);
      if (stats?.isFile() !== true || (past.active && isChangedIn(stats, past.active))) continue;
      const isSame =
        folder === undefined || wasListed
          ? await this.#isSame(path, stats, past, wasListed)
          : stats.ctimeMs <= past.seenAt;
      if (!isSame) changed.push(path);
    }
    return changed;
  }

  /** Whether the file is a copy of the one that was noted until that invocation, and never had other content. */
  async isCopy(path: string, past: Past): Promise<boolean> {
    const [first] = this.#versionsUntil(path, past);
    const stats = statsAt(path);
    if (typeof first !== 'object' || first.digest === null || stats?.size !== first.size) return false;
    const all = this.#versionsUntil(path, { ...past, seenAt: Infinity });
    const hasOneContent = all.every((one) => typeof one === 'string' || one.digest === first.digest);
    return hasOneContent && first.digest === (await digestOf(path, stats));
  }

  /**
   * Notes the versions that the files had at this time, in epoch ms. Resolves when they are written, and never rejects.
   *
   * @param isLast lists each folder, whatever it costs
   */
  note({ ofFunction, ofRows }: Watched, at: number, isLast: boolean): Promise<void> {
    const named = [...ofFunction].map((path) => ({ path, isFolder: statsAt(path)?.isDirectory() === true }));
    // An older listing must not stand for this time, even if the node is killed before the next one.
    for (const { path, isFolder } of named) if (isFolder && !isLast) this.#add(path, at, 'unknown');
    this.#write();
    this.#noting = this.#noting.then(async () => {
      for (const { path, isFolder } of named) if (!isFolder) await this.#noteFile(path, at, true);
      await this.#noteFiles(ofRows, at);
      const began = performance.now();
      for (const { path, isFolder } of began >= this.#listAt || isLast ? named : []) {
        if (!isFolder || this.#isAbandoned) continue;
        const { found, isWhole } = await filesBelow(path);
        await this.#noteFiles(found, at);
        const isNoted = isWhole && !this.#isAbandoned && !this.#isFull;
        this.#add(path, at, isNoted ? 'listed' : 'unknown');
        this.#listAt = performance.now() + (performance.now() - began) / SEARCHING_SHARE;
      }
      this.#write();
    });
    return this.#noting;
  }

  /** Ends the noting, since the run is about to be removed. */
  abandon(): Promise<void> {
    this.#isAbandoned = true;
    return this.#noting;
  }

  async #noteFiles(paths: Iterable<string>, at: number): Promise<void> {
    let count = 0;
    for (const path of paths) {
      if (this.#isAbandoned) return;
      await this.#noteFile(path, at, false);
      if (++count % ENTRIES_PER_TURN > 0) continue;
      this.#write();
      await nextTurn();
    }
  }

  async #noteFile(path: string, at: number, notesAbsence: boolean): Promise<void> {
    const stats = statsAt(path);
    const last = this.#versions.get(pathKey(path, KEY_LENGTH))?.at(-1)?.[2];
    if (stats?.isFile() !== true) return notesAbsence || last !== undefined ? this.#add(path, at, 'absent') : undefined;
    // The user may edit a file as soon as the script has ended.
    if (stats.ctimeMs > at) return this.#add(path, at, 'unknown');
    if (typeof last === 'object' && last.inode === inodeOf(stats)) return;
    const budget = this.#hashBudget;
    const isHashed = budget.files > 0 && stats.size <= budget.bytes && !this.#isAbandoned;
    if (isHashed) this.#hashBudget = { files: budget.files - 1, bytes: budget.bytes - stats.size };
    const digest = isHashed ? await digestOf(path, stats) : null;
    this.#add(path, at, { size: stats.size, mtimeMs: stats.mtimeMs, inode: inodeOf(stats), digest });
  }

  #add(path: string, at: number, state: State): void {
    const key = pathKey(path, KEY_LENGTH);
    const versions = this.#versions.get(key) ?? [];
    if (versions.at(-1)?.[2] === state || (versions.length === 0 && this.#isFull)) return;
    this.#versions.set(key, [...versions, [key, at, state]]);
    this.#versionCount++;
    this.#unwritten += `\n${JSON.stringify([key, at, state])}`;
  }

  /** Errors are ignored, since the journal reports those of the disk, and a run may have been removed. */
  #write(): void {
    const text = this.#unwritten;
    this.#unwritten = '';
    if (text === '' || this.#isAbandoned) return;
    orNull(() => (this.#versionCount <= VERSIONS_MAX ? appendFileSync(this.#path, text) : this.#compact()));
  }

  #compact(): void {
    for (const versions of this.#versions.values()) versions.splice(0, versions.length - 1);
    this.#versionCount = this.#versions.size;
    writeFileSync(
      `${this.#path}.tmp`,
      Array.from(this.#versions.values(), ([last]) => JSON.stringify(last)).join('\n'),
    );
    renameSync(`${this.#path}.tmp`, this.#path);
  }

  /** @param wasListed whether a file without a version is new */
  async #isSame(path: string, stats: Stats, past: Past, wasListed: boolean): Promise<boolean> {
    const states = this.#versionsUntil(path, past);
    const last = states.at(-1);
    if (last === 'absent' || (last === undefined && wasListed)) return false;
    if (typeof last === 'object') return isVersion(path, stats, last, states);
    if (stats.ctimeMs > past.seenAt) return false;
    // A lazy call that was killed has noted the files of its rows only after that time.
    const [first] = last === undefined ? this.#versionsUntil(path, { ...past, seenAt: Infinity }) : [];
    return typeof first !== 'object' || isVersion(path, stats, first, []);
  }

  /** Returns the states that the path had until that invocation, the oldest first. */
  #versionsUntil(path: string, { seenAt, root }: Past): State[] {
    for (const key of keysOf(path, root, KEY_LENGTH)) {
      const earlier = this.#versions.get(key)?.filter(([, notedAt]) => notedAt <= seenAt) ?? [];
      // Versions are added in the background, so a later line may have an earlier time.
      if (earlier.length > 0) return earlier.sort((one, other) => one[1] - other[1]).map(([, , state]) => state);
    }
    return [];
  }

  get #versions(): Map<string, Version[]> {
    if (this.#loaded !== undefined) return this.#loaded;
    this.#loaded = new Map();
    // A line that a crash has cut off costs one version.
    for (const line of orNull(() => readFileSync(this.#path, 'utf8'))?.split('\n') ?? []) {
      const version = orNull((): Version => JSON.parse(line));
      if (!Array.isArray(version) || version.length !== 3) continue;
      const [key] = version;
      if (!this.#loaded.has(key)) this.#loaded.set(key, []);
      this.#loaded.get(key)!.push(version);
      this.#versionCount++;
    }
    return this.#loaded;
  }
}

/**
 * Two files may have the same size and time, so a recorded digest decides. A file that was written again is the same
 * only if it never had other content, since a script may write one file for each of its calls.
 */
async function isVersion(path: string, stats: Stats, recorded: FileState, all: readonly State[]): Promise<boolean> {
  const { size, mtimeMs, inode, digest } = recorded;
  if (size !== stats.size) return false;
  if (inode === inodeOf(stats)) return true;
  if (digest === null) return mtimeMs === stats.mtimeMs;
  const hadOneContent = all.every((one) => one === 'absent' || (typeof one === 'object' && one.digest === digest));
  return (hadOneContent || mtimeMs === stats.mtimeMs) && digest === (await digestOf(path, stats));
}

function inodeOf({ ino, ctimeMs, mtimeMs }: Stats): string {
  return `${ino} ${ctimeMs} ${mtimeMs}`;
}

function digestOf(path: string, { size }: Stats): Promise<string | null> {
  return hashFile(path, size).then(
    (digest) => digest.slice(0, DIGEST_DIGITS),
    () => null,
  );
}
