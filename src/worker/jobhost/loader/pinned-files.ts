/**
 * PinnedFiles: the code files of an installed job type, which must stay as the node has read them.
 *
 * Threads load code from the user's folder, so an edit would run under the old version. The node pins the files of the
 * version at its start. A file that only a computed path leads to is pinned by the first thread that loads it, in the
 * *late list*, which all threads of the node share.
 */
import { appendFileSync, readFileSync, statSync } from 'node:fs';
import { orNull } from '../../../base/failures/or-null.ts';
import { type InstalledFile, presentFile } from './installed-files.ts';
import { EMPTY_SNAPSHOT, type Snapshot } from './snapshot.ts';
import { hasSourceExtension, isOwnFile } from './source-files.ts';

/** A type that loads more files while it works reads data, such as one JSON file per point. */
const LATE_FILES_MAX = 5_000;

/** A line of the late list. A path alone is listed for the next command of a local run, and not pinned. */
export type LateFile = InstalledFile | string;

export class PinnedFiles {
  readonly #snapshot: Snapshot;
  readonly #pinned: Map<string, InstalledFile>;
  readonly #listed = new Set<string>();
  #lateBytes = 0;

  constructor(files: readonly InstalledFile[] = [], snapshot = EMPTY_SNAPSHOT) {
    this.#snapshot = snapshot;
    this.#pinned = new Map(files.map((file) => [file.path, file]));
  }

  /** Returns the message for the first file that has changed, or null. */
  findChange(): string | null {
    this.#readLateList();
    for (const file of this.#pinned.values()) if (this.#hasChanged(file)) return this.#messageFor(file);
    return null;
  }

  /** Called before a module is loaded. @param path real path @throws Error if the file has changed */
  beforeLoad(path: string): void {
    if (!isOwnFile(path)) return;
    if (!this.#pinned.has(path)) this.#addLate(path);
    const file = this.#pinned.get(path);
    if (file !== undefined && this.#hasChanged(file)) throw new Error(this.#messageFor(file));
  }

  #hasChanged(file: InstalledFile): boolean {
    const present = presentFile(file.path, file);
    if (present?.digest !== file.digest) return true;
    // With the present stamp, the next check need not read the file.
    this.#pinned.set(file.path, present);
    return false;
  }

  #messageFor({ path }: InstalledFile): string {
    return this.#snapshot.isLocal
      ? changedInRun(path)
      : `${path} has changed since the node started: restart the node, or put the file back`;
  }

  /** A node outlives many jobs, which may each write a script under the same name. So it pins only TypeScript. */
  #addLate(path: string): void {
    const { lateList, isLocal } = this.#snapshot;
    if (lateList === null || !(isLocal || hasSourceExtension(path))) return;
    this.#readLateList();
    if (this.#listed.size >= LATE_FILES_MAX || this.#pinned.has(path)) return;
    // JSON with a computed path may be data, which the type rewrites.
    const late: LateFile | null = path.endsWith('.json') ? path : presentFile(path);
    if (late === null || (late === path && this.#listed.has(path))) return;
    // Begin a new line, since a thread may have been killed within its last one.
    appendFileSync(lateList, `\n${JSON.stringify(late)}\n`);
    this.#readLateList();
  }

  /** If threads have pinned a file at the same time, the first line counts. */
  #readLateList(): void {
    const { lateList } = this.#snapshot;
    if (lateList === null || (statSync(lateList, { throwIfNoEntry: false })?.size ?? 0) <= this.#lateBytes) return;
    const all = readFileSync(lateList);
    const end = all.lastIndexOf('\n') + 1;
    for (const late of parseLateList(all.toString('utf8', this.#lateBytes, end))) {
      this.#listed.add(pathOfLate(late));
      if (typeof late !== 'string' && !this.#pinned.has(late.path)) this.#pinned.set(late.path, late);
    }
    this.#lateBytes = end;
  }
}

export function changedInRun(path: string): string {
  return `${path} has changed since the run started: restart the command`;
}

export function parseLateList(text: string): LateFile[] {
  return text.split('\n').flatMap((line) => (line === '' ? [] : (orNull((): LateFile => JSON.parse(line)) ?? [])));
}

export function pathOfLate(late: LateFile): string {
  return typeof late === 'string' ? late : late.path;
}
