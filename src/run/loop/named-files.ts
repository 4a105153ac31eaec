/**
 * NamedFiles: the files and folders that a function or its rows name, and how they differ from those of the call's
 * previous run.
 *
 * The node does not see who opens a file. So a change while the script ran counts as the script's own, and a later one
 * as the user's edit (file-history.ts), unless the file has the content with which the call began. A file that changes during a call is
 * an output, and is not compared.
 *
 * A script often empties its output before its loop, and the rows that are replayed would then be missing there. So the
 * record has the size that each growing output had before the call. One that is no larger at the next run has lost what
 * the rows wrote.
 *
 * Two kinds of file never count: a log that was emptied or overwritten, and a file that only an unread field names.
 */

import { hash } from 'node:crypto';
import { readdirSync, type Stats } from 'node:fs';
import { dirname, join, resolve, sep } from 'node:path';
import { orNull } from '../../base/failures/or-null.ts';
import { budgetedHasher, statsAt } from '../../base/system/file-version.ts';
import { MIB } from '../../base/units.ts';
import { NOTED_FILES_MAX, type OpenCall } from '../../client/loop/protocol.ts';
import { RUNS } from '../folder/local-runs.ts';
import { isLog } from '../versions/folder-search.ts';
import type { FileHistory, Past, Watched } from './file-history.ts';
import { filesBelow } from './folder-listing.ts';
import { keysOf, pathKey } from './local-paths.ts';

/** Reading the sizes takes at most this part of the time, since a folder may have millions of files. */
const READING_SHARE = 0.02;
/** A larger file is identified by its size and time, since each call hashes its files before its first row. */
const HASHED_BYTES_MAX = 4 * MIB;
const WATCHED_ROW_FILES = 20;

/** The stored state of the files that a call names. Each path is stored as a short digest, its key. */
export interface FileRecord {
  /** The content of each file before the call. */
  readonly files: { readonly [key: string]: string };
  /** The outputs that grow with the rows, with their size before the call. */
  readonly grown: { readonly [key: string]: number };
  /** All outputs. They stay outputs, even if no row of a later run writes to them. */
  readonly written: readonly string[];
  /** The open files of the function, except logs. A stored record may lack them. */
  readonly outputs?: readonly string[] | undefined;
  /** The folder that contained `.polaris/` when the call last ran. A stored record may lack it. */
  readonly root?: string;
}

/** Changed files, by whether the function reads a path of them. */
interface EditedFiles {
  readonly read: readonly string[];
  readonly unread: readonly string[];
}

export class NamedFiles {
  /** The content of each file before the call, by the key of its path. */
  readonly digests: FileRecord['files'];
  /** The files of the folders in which `edited` has found an edit. */
  readonly listings = new Map<string, readonly string[]>();
  readonly #before: ReadonlyMap<string, FileState>;
  readonly #paths: readonly string[];
  /** The `#paths` that neither the function nor its rows use. */
  readonly #unread: ReadonlySet<string>;
  readonly #outputs: readonly string[];
  /** The logs among the paths and the open files. */
  readonly #logs: ReadonlySet<string>;
  /** The folders that rows name, which are watched only for growth. */
  readonly #folders: readonly string[];
  readonly #ofRows = new Set<string>();
  #readAt = 0;

  constructor(call: Pick<OpenCall, 'name' | 'paths' | 'unreadPaths' | 'rowFiles' | 'outputs'>) {
    const { name, paths, unreadPaths = [], rowFiles, outputs = [] } = call;
    // Rows may name their outputs, so the folders of the first rows are watched for growth. Named runs are exempt,
    // since their outputs may be collected between runs.
    const folders = rowFiles.slice(0, name === null ? WATCHED_ROW_FILES : 0).map(([, path]) => dirname(path));
    this.#paths = paths;
    this.#folders = folders.filter((folder) => !hasRuns(folder));
    this.#outputs = [...new Set(outputs.flatMap(([variable, path]) => (isLog(path, variable) ? [] : path)))];
    const opened = outputs.map(([, path]) => path);
    const used = new Set([...opened, ...this.#folders]);
    this.#unread = new Set(unreadPaths.filter((path) => !used.has(path)));
    const openLogs = opened.filter((path) => !this.#outputs.includes(path));
    this.#logs = new Set([...paths.filter((path) => isLog(path)), ...openLogs]);
    this.#before = new Map([...paths, ...this.#folders, ...opened].map((path) => [path, stateOf(path)]));
    const files = [...this.#before].filter(([path, { stats }]) => stats?.isFile() && paths.includes(path));
    this.digests = Object.fromEntries(files.map(([path, { stats }]) => [pathKey(path), digestOf(path, stats!)]));
    this.addRowFiles(rowFiles);
  }

  get outputKeys(): string[] {
    return this.#outputs.map((path) => pathKey(path));
  }

  /** The files whose versions the history needs. */
  get watched(): Watched {
    const isCompared = (path: string): boolean => !this.#before.get(path)?.stats?.isDirectory() || !hasRuns(path);
    return { ofFunction: this.#paths.filter(isCompared), ofRows: this.#ofRows };
  }

  addRowFiles(rowFiles: OpenCall['rowFiles']): void {
    for (const [, path] of rowFiles) if (this.#ofRows.size < NOTED_FILES_MAX) this.#ofRows.add(path);
  }

  /** Returns the outputs that the function has open or that it or its rows name, and that were emptied before the call. */
  emptied(record: FileRecord): string[] {
    const named = [...this.#paths, ...this.#folders].filter((path) => !this.#unread.has(path) && !this.#logs.has(path));
    return [...new Set([...named, ...this.#outputs])].filter((path) => this.#isEmptied(record, path));
  }

  /**
   * Returns the open files that have replaced a file with the data of done rows. If the record lacks an open file,
   * those that were created or emptied since `checkedAt` count.
   */
  renamed(record: FileRecord, checkedAt: number): string[] {
    const { outputs = [], grown, root } = record;
    const present = this.#outputs.flatMap((path) => keysOf(path, root));
    const isLeft = outputs.some((key) => key in grown && !present.includes(key));
    const isNew = (path: string): boolean => !keysOf(path, root).some((key) => outputs.includes(key));
    const isBlank = (path: string): boolean => {
      const { size, stats } = this.#before.get(path)!;
      return size === 0 && stats !== null && stats.mtimeMs > checkedAt;
    };
    const isUnrecorded = this.#outputs.length > outputs.length;
    return this.#outputs.filter((path) => isNew(path) && (isLeft || (isUnrecorded && isBlank(path))));
  }

  /** Returns the inputs that the function names, or that are in a folder which it names, and that have changed. */
  async edited({ files, written }: FileRecord, history: FileHistory, past: Past): Promise<EditedFiles> {
    const [read, unread]: [string[], string[]] = [[], []];
    for (const path of new Set(this.#paths)) {
      const { stats } = this.#before.get(path)!;
      const edited = this.#unread.has(path) ? unread : read;
      const keys = keysOf(path, past.root);
      const [recorded] = keys.flatMap((key) => files[key] ?? []);
      if (keys.some((key) => written.includes(key))) continue;
      if (stats === null && recorded !== undefined) edited.push(path);
      if (stats?.isFile() && this.digests[pathKey(path)] !== recorded)
        edited.push(...(await history.changed([path], past)));
      if (stats?.isDirectory() && !hasRuns(path)) {
        const { found } = await filesBelow(path);
        const inner = await history.changed(found, past, path);
        if (inner.length > 0) this.listings.set(path, found);
        for (const file of inner) if (!this.#before.has(file) || this.#unread.has(file)) edited.push(file);
      }
    }
    return { read, unread };
  }

  /** Whether a file was written after this time, in epoch ms. Logs and outputs that grow with the rows do not count. */
  isOverwritten({ grown, root }: FileRecord, path: string, time: number): boolean {
    const stats = statsAt(path);
    if (stats?.isFile() !== true || Math.floor(stats.mtimeMs) <= time) return false;
    return !isLog(path) && !keysOf(path, root).some((key) => key in grown);
  }

  /** Returns the outputs that have been written or have grown, or null if the next poll is not due yet. */
  outputs(former: FileRecord, answeredCount: number, isLast: boolean): Pick<FileRecord, 'grown' | 'written'> | null {
    const began = performance.now();
    if (began < this.#readAt && !isLast) return null;
    const written = new Set(former.written);
    const grown = { ...former.grown };
    for (const [path, before] of this.#before) {
      const { size, stats } = stateOf(path);
      if (stats?.ctimeMs !== before.stats?.ctimeMs || size !== before.size) written.add(pathKey(path));
      // Other programs change a folder such as /tmp too, so it must grow with the rows.
      const isGrown = size > before.size && (!stats?.isDirectory() || 2 * (size - before.size) >= answeredCount);
      if (isGrown && answeredCount > 0) grown[pathKey(path)] = before.size;
    }
    if (answeredCount > 0) this.#readAt = performance.now() + (performance.now() - began) / READING_SHARE;
    return { grown, written: [...written] };
  }

  #isEmptied({ grown, root }: FileRecord, path: string): boolean {
    const [before = -1] = keysOf(path, root).flatMap((key) => grown[key] ?? []);
    return this.#before.get(path)!.size <= before;
  }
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

function digestOf(path: string, { size, mtimeMs }: Stats): string {
  return (budgetedHasher(HASHED_BYTES_MAX)(path, size) ?? hash('sha256', `${size} ${mtimeMs}`)).slice(0, 8);
}
