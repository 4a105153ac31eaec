/**
 * The record of the files that the function of a local job has opened: one file per job, with one JSON object per line.
 *
 * Threads and Python processes append to it without a lock, and the command reads it. A line is written before the open
 * that it describes, so no answer outlives its line in a crash. polarisd/callee/opened_files.py has the same format.
 */

import { hash } from 'node:crypto';
import { appendFileSync, existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { orNull } from '../../../base/failures/or-null.ts';
import type { FileVersion } from '../../../base/system/file-version.ts';

/** Maximum recorded files per job in each category: read, selected by a cell, and written. */
export const OPENED_FILES_MAX = 256;
/**
 * Up to this many files that cells select in one folder count as code, as in `models/{lang}.bin`. More are data, as in
 * `photos/{id}.jpg`.
 */
export const SELECTED_FILES_MAX = 32;

/**
 * A marker that is recorded as a written path. It means that some rows of the job ran while Python could not see the
 * files beside the original code. The remaining rows must not see them either, since the function may have run without
 * its settings.
 */
export const WITHOUT_ORIGINALS = '.polaris/without-originals';

/** What the command tells the functions of its run. The paths are absolute and without links. */
export interface Watch {
  /** The working directory of the command. The paths of the record are relative to it, so that it may be moved. */
  readonly base: string;
  readonly folders: readonly string[];
  /** Files and folders that are not watched. */
  readonly ignored: readonly string[];
  /** The folder of the user's file that has the function, or that of the job type. */
  entryFolder?: string;
}

/**
 * One read of a file. It lacks the digest if hashing would have delayed the function too long. A later line with the
 * same stamp may supply it.
 */
export interface Reading extends FileVersion {
  readonly kind: 'read';
  /** The path of a listed folder ends with a slash. */
  readonly path: string;
  /** The folder in which a cell has selected the file or its parent; null if no cell has. */
  readonly among: string | null;
}

export type Opening = Reading | { readonly kind: 'written'; readonly path: string };

export class OpenedRecord {
  readonly written = new Set<string>();
  /** Maps each path that a cell selected in all its readings to its `among` folder. */
  readonly selected = new Map<string, string>();
  readonly readings = new Map<string, Reading[]>();
  readonly #dataFolders = new Set<string | undefined>();
  readonly #file: string;

  /** A missing file is an empty record. @throws errors of the disk */
  constructor(file: string) {
    this.#file = file;
    for (const line of textIfThere(file)?.split('\n') ?? []) {
      const opening = orNull((): Opening => JSON.parse(line));
      if (typeof opening?.path === 'string') this.#take(opening);
    }
  }

  /** The files that count as code. */
  get codeFiles(): string[] {
    const isData = (path: string) => this.#dataFolders.has(this.selected.get(path));
    const isOutput = (path: string) =>
      this.written.has(path) || (path.endsWith('/') && [...this.written].some((file) => file.startsWith(path)));
    return [...this.readings.keys()].filter((path) => !isOutput(path) && !isData(path));
  }

  /** Whether the files that cells select in this folder are data. */
  isDataFolder(among: string): boolean {
    return this.#dataFolders.has(among);
  }

  /** The last reading of each content of the file. A stamp stands for a content that was never hashed. */
  versionsOf(path: string): Reading[] {
    const readings = this.readings.get(path) ?? [];
    const hashed = new Set(readings.flatMap(({ stamp, sha256 }) => (sha256 === null ? [] : [stamp])));
    const telling = readings.filter(({ stamp, sha256 }) => sha256 !== null || !hashed.has(stamp));
    return [...new Map(telling.map((reading) => [reading.sha256 ?? reading.stamp, reading])).values()];
  }

  /** @throws errors of the disk */
  append(...openings: readonly Opening[]): void {
    // A line break comes first, so that a line which a full disk has cut does not spoil the next one.
    const text = openings.map((opening) => `\n${JSON.stringify(opening)}`).join('');
    appendFileSync(this.#file, text, { mode: 0o600, flush: openings.some(({ kind }) => kind !== 'written') });
    for (const opening of openings) this.#take(opening);
  }

  #take(opening: Opening): void {
    const { path } = opening;
    if (opening.kind === 'written') {
      this.written.add(path);
      return;
    }
    const { among } = opening;
    if (among === null) this.selected.delete(path);
    else if (!this.readings.has(path)) {
      this.selected.set(path, among);
      const count = [...this.selected.values()].filter((other) => other === among).length;
      if (count > SELECTED_FILES_MAX) this.#dataFolders.add(among);
    }
    this.readings.set(path, [...(this.readings.get(path) ?? []), opening]);
  }
}

/** @param dataDir the data directory of the run */
export function openedDirOf(dataDir: string): string {
  return join(dataDir, 'opened');
}

export function watchFileOf(openedDir: string): string {
  return join(openedDir, 'watch.json');
}

/**
 * Reads the watch settings of a local run. Returns null on a cluster.
 * @throws errors of the disk
 */
export function watchOf(openedDir: string | undefined): Watch | null {
  return JSON.parse((openedDir === undefined ? null : textIfThere(watchFileOf(openedDir))) ?? 'null');
}

/**
 * Returns the value that serves as both stamp and digest of a missing file or a folder listing. Returns null for an
 * existing file.
 * @throws errors of the disk
 */
export function markOf(path: string): string | null {
  if (!existsSync(path)) return 'absent';
  if (!path.endsWith('/')) return null;
  const names = readdirSync(path).filter((name) => !/^(?:\.|__pycache__$)/.test(name));
  // Sort the names as hex, so that Python gets the same order.
  const sorted = names.map((name) => Buffer.from(name).toString('hex')).sort();
  return hash('sha256', sorted.join('/'));
}

/** @throws errors of the disk */
function textIfThere(file: string): string | null {
  try {
    return readFileSync(file, 'utf8');
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw thrown;
  }
}
