/**
 * NamedFiles: the files and folders that a function or its rows name, and how they differ from those of the call's
 * previous run.
 *
 * The node does not see who opens a file. So a change while the script ran counts as the script's own, and a later one
 * as the user's edit, unless the file has the content with which the call began. A file that changes during a call is
 * an output, and is not compared.
 *
 * A script often empties its output before its loop, and the rows that are replayed would then be missing there. So the
 * record has the size that each growing output had before the call. One that is no larger at the next run has lost what
 * the rows wrote.
 */

import { hash } from 'node:crypto';
import { readdirSync, type Stats } from 'node:fs';
import { dirname, join, resolve, sep } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { orNull } from '../../base/failures/or-null.ts';
import { derivedId } from '../../base/ids/derived-id.ts';
import { budgetedHasher, statsAt } from '../../base/system/file-version.ts';
import { MIB } from '../../base/units.ts';
import type { OpenCall } from '../../client/loop/protocol.ts';
import { countOf } from '../../protocol/api/point-names.ts';
import { RUNS } from '../folder/local-runs.ts';
import { localPath } from './local-paths.ts';

/** Reading the sizes takes at most this part of the time, since a folder may have millions of files. */
const READING_SHARE = 0.02;
/** A larger file is identified by its size and time, since each call hashes its files before its first row. */
const HASHED_BYTES_MAX = 4 * MIB;
/** The search of a folder ends after this many entries, which take about a second. */
const ENTRIES_MAX = 200_000;
/** A script reports at most this many paths of a function, beginning with those that exist. */
const PATHS_MAX = 200;
const WATCHED_ROW_FILES = 20;
const ENTRIES_PER_TURN = 1_000;

/** The stored state of the files that a call names. Each path is stored as a short digest, its key. */
export interface FileRecord {
  /** The content of each file before the call. */
  readonly files: { readonly [key: string]: string };
  /** The outputs that grow with the rows, with their size before the call. */
  readonly grown: { readonly [key: string]: number };
  /** All outputs. They stay outputs, even if no row of a later run writes to them. */
  readonly written: readonly string[];
}

export class NamedFiles {
  /** The content of each file before the call, by the key of its path. */
  readonly digests: FileRecord['files'];
  /** The files of the folders in which `edited` has found an edit. */
  readonly listings = new Map<string, readonly string[]>();
  /** Describes the files that a limit has kept from being compared. */
  readonly uncompared = new Set<string>();
  readonly #before: ReadonlyMap<string, FileState>;
  readonly #paths: readonly string[];
  #readAt = 0;

  constructor({ name, paths, rowFiles }: Pick<OpenCall, 'name' | 'paths' | 'rowFiles'>) {
    // Rows may name their outputs, so the folders of the first rows are watched for growth. Named runs are exempt,
    // since their outputs may be collected between runs.
    const folders = rowFiles.slice(0, name === null ? WATCHED_ROW_FILES : 0).map(([, path]) => dirname(path));
    this.#paths = paths;
    this.#before = new Map(
      [...new Set([...paths, ...folders.filter((folder) => !hasRuns(folder))])].map((path) => [path, stateOf(path)]),
    );
    const files = [...this.#before].filter(([, { stats }]) => stats?.isFile());
    this.digests = Object.fromEntries(files.map(([path, { stats }]) => [keyOf(path), digestOf(path, stats!)]));
  }

  /** Returns the outputs that were emptied before the call. */
  emptied({ grown }: FileRecord): string[] {
    return [...this.#before].flatMap(([path, { size }]) =>
      size <= (grown[keyOf(path)] ?? grown[releasedKeyOf(path)] ?? -1) ? path : [],
    );
  }

  /**
   * Returns the inputs that the function names, or that are in a folder which it names, and that were edited since this
   * time.
   */
  async edited({ files, written }: FileRecord, seenAt: number): Promise<string[]> {
    const edited: string[] = [];
    if (this.#paths.filter((path) => this.#before.get(path)?.stats).length >= PATHS_MAX)
      this.uncompared.add(`the function's files beyond the first ${PATHS_MAX}`);
    for (const [path, { stats }] of this.#before) {
      const keys = [keyOf(path), releasedKeyOf(path)] as const;
      const recorded = files[keys[0]] ?? files[keys[1]];
      if (keys.some((key) => written.includes(key)) || !this.#paths.includes(path)) continue;
      if (stats === null && recorded !== undefined) edited.push(path);
      if (stats === null) continue;
      if (stats.isFile() && stats.ctimeMs > seenAt && this.digests[keys[0]] !== recorded) edited.push(path);
      if (stats.isDirectory() && !hasRuns(path)) {
        const { found, isWhole } = filesBelow(path);
        if (!isWhole) this.uncompared.add(`the entries of ${path} beyond the first ${countOf(ENTRIES_MAX)}`);
        const inner = await newerFiles(found, seenAt);
        if (inner.length > 0) this.listings.set(path, found);
        for (const file of inner) if (!this.#before.has(file)) edited.push(file);
      }
    }
    return edited;
  }

  /**
   * Whether a file was written after this time, in epoch ms. An output that grows with the rows, such as a log, does
   * not count.
   */
  isOverwritten({ grown }: FileRecord, path: string, time: number): boolean {
    const stats = statsAt(path);
    return stats?.isFile() === true && Math.floor(stats.mtimeMs) > time && !(keyOf(path) in grown);
  }

  /** Returns the outputs that have been written or have grown, or null if the next poll is not due yet. */
  outputs(former: FileRecord, answeredCount: number, isLast: boolean): Omit<FileRecord, 'files'> | null {
    const began = performance.now();
    if (began < this.#readAt && !isLast) return null;
    const written = new Set(former.written);
    const grown = { ...former.grown };
    for (const [path, before] of this.#before) {
      const { size, stats } = stateOf(path);
      if (stats?.ctimeMs !== before.stats?.ctimeMs || size !== before.size) written.add(keyOf(path));
      // Other programs change a folder such as /tmp too, so it must grow with the rows.
      const isGrown = size > before.size && (!stats?.isDirectory() || 2 * (size - before.size) >= answeredCount);
      if (isGrown && answeredCount > 0) grown[keyOf(path)] = before.size;
    }
    if (answeredCount > 0) this.#readAt = performance.now() + (performance.now() - began) / READING_SHARE;
    return { grown, written: [...written] };
  }
}

/** Returns the paths of the files that have changed after this time, in epoch ms. */
export async function newerFiles(paths: Iterable<string>, time: number): Promise<string[]> {
  const newer: string[] = [];
  let count = 0;
  for (const path of paths) {
    if (++count % ENTRIES_PER_TURN === 0) await nextTurn();
    const stats = statsAt(path);
    if (stats?.isFile() && stats.ctimeMs > time) newer.push(path);
  }
  return newer;
}

interface FileState {
  /** Bytes of a file, or entries of a folder. */
  readonly size: number;
  readonly stats: Stats | null;
}

function stateOf(path: string): FileState {
  const stats = statsAt(path);
  return { stats, size: (stats?.isDirectory() ? orNull(() => readdirSync(path).length) : stats?.size) ?? 0 };
}

/** Whether the folder contains the working directory or `.polaris/`, and so the script and all that it writes. */
function hasRuns(folder: string): boolean {
  return [process.cwd(), resolve(RUNS)].some((inner) => join(inner, sep).startsWith(join(folder, sep)));
}

/** Lists the files below a folder, except hidden entries and compiled modules, which belong to tools. */
function filesBelow(top: string): { readonly found: string[]; readonly isWhole: boolean } {
  const found: string[] = [];
  const folders = [top];
  let count = 0;
  for (const folder of folders) {
    for (const entry of orNull(() => readdirSync(folder, { withFileTypes: true })) ?? []) {
      if (++count > ENTRIES_MAX) return { found, isWhole: false };
      if (entry.name.startsWith('.') || entry.name === '__pycache__') continue;
      if (entry.isDirectory()) folders.push(join(folder, entry.name));
      else found.push(join(folder, entry.name));
    }
  }
  return { found, isWhole: true };
}

function digestOf(path: string, { size, mtimeMs }: Stats): string {
  return (budgetedHasher(HASHED_BYTES_MAX)(path, size) ?? hash('sha256', `${size} ${mtimeMs}`)).slice(0, 8);
}

function keyOf(path: string): string {
  return releasedKeyOf(localPath(path));
}

/** Hashes a path as it is. Earlier releases applied this to the absolute path. */
function releasedKeyOf(path: string): string {
  return derivedId('polaris named file', path).slice(0, 8);
}
