/**
 * FileList: the files that are to be sent. It collects their sizes first, so code beyond the limits is refused before
 * any is read.
 */

import {
  accessSync,
  constants,
  lstatSync,
  readdirSync,
  readFileSync,
  realpathSync,
  type Stats,
  statSync,
} from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { orNull } from '../../base/failures/or-null.ts';
import { KIB, MIB } from '../../base/units.ts';
import { CODE_BYTES_MAX, CODE_FILES_MAX, sortedByPath } from '../../jobtype/code/archive.ts';
import { badCode, type CodeFile, type CodeManifest, codeTooLarge, isOfFinder } from '../../jobtype/code/manifest.ts';
import { findUpward, isWithin } from './paths.ts';
import { isCredentialStore, type SendRules } from './send-rules.ts';

/** Maximum directory entries to search. That takes a few seconds, and only a home or data folder has more. */
const SEARCHED_ENTRIES_MAX = 500_000;
/** How many of the largest files or folders an error lists. */
const NAMED_COUNT = 3;
const ADVICE = 'leave out with .gitignore what the code does not need, or move the code into a folder of its own';

export interface Selection {
  /**
   * Selects the files to send; all by default. With a filter, a link to a file is sent as a copy, because the filter
   * may exclude its target.
   */
  readonly file?: (name: string, siblings: ReadonlySet<string>) => boolean;
  readonly entersPackages: boolean;
  /** What becomes of a link whose target is outside the root. */
  readonly outerLinks: 'refused' | 'skipped' | 'followed';
  /** Files of packages are sent whatever .gitignore says. */
  readonly isPackage?: boolean;
}

type Listed = { readonly stats: Stats } | { readonly target: string };

export class FileList {
  readonly rules: SendRules;
  readonly #leavesOut: (path: string) => boolean;
  /** The listed files and links, by absolute path. */
  readonly #listed = new Map<string, Listed>();
  /** Empty folders within the trees that are sent unfiltered. */
  readonly #empty = new Set<string>();
  readonly #credentials = new Set<string>();
  #searchedCount = 0;

  constructor(rules: SendRules, leavesOut: (path: string) => boolean = () => false) {
    this.rules = rules;
    this.#leavesOut = leavesOut;
  }

  get paths(): readonly string[] {
    return [...this.#listed.keys()];
  }

  /** The stores of credentials that were left out although the user's rules include them, relative to the root. */
  get credentials(): readonly string[] {
    return [...this.#credentials].map((path) => relative(this.rules.root, path));
  }

  /**
   * Returns the manifest's field `emptyFolders`.
   *
   * @param root the path of the root in the archive
   */
  emptyFolders(root = ''): Pick<CodeManifest, 'emptyFolders'> {
    const below = [...this.#empty].filter((path) => path !== this.rules.root);
    const paths = below.map((path) => ({ path: join(root, relative(this.rules.root, path)) }));
    return paths.length === 0 ? {} : { emptyFolders: sortedByPath(paths).map(({ path }) => path) };
  }

  /**
   * Adds a file or folder that the code needs.
   *
   * @param place such as `score.ts:3: `
   * @throws PolarisError if it is left out
   */
  require(path: string, place = ''): void {
    const reason = this.rules.reasonThroughLinks(path);
    if (reason !== null) throw this.rules.needed(path, reason, place);
    if (this.#listed.has(path)) return;
    const stats = statSync(path);
    if (stats.isDirectory()) this.addFolder(path, { entersPackages: false, outerLinks: 'refused' });
    else this.#add(path, { stats });
  }

  /** Like `require`, but sends a link as a copy of its target. */
  requireAsFile(path: string): void {
    this.#listed.delete(path);
    this.require(path);
  }

  /** Adds a file or folder of a package, unless it is never sent. */
  addOfPackage(path: string, file: Selection['file'] = () => true): void {
    const stats = statSync(path);
    if (this.rules.ban(realpathSync(path), stats) !== null) return;
    if (stats.isFile()) this.#add(path, { stats });
    else this.addFolder(path, { file, entersPackages: false, outerLinks: 'skipped', isPackage: true });
  }

  /** @throws PolarisError BAD_CODE for a refused link, CODE_TOO_LARGE */
  addFolder(folder: string, selection: Selection): void {
    const entries = readdirSync(folder, { withFileTypes: true }).sort((a, b) => (a.name < b.name ? -1 : 1));
    this.#searchedCount += entries.length;
    if (this.#searchedCount > SEARCHED_ENTRIES_MAX) {
      throw codeTooLarge(`${this.rules.root} has more than ${SEARCHED_ENTRIES_MAX} files to search: ${ADVICE}`);
    }
    const names = new Set(entries.map(({ name }) => name));
    for (const entry of entries) {
      const isWanted = selection.file?.(entry.name, names) ?? true;
      if ((entry.isFile() && !isWanted) || (entry.name === 'node_modules' && !selection.entersPackages)) continue;
      const path = join(folder, entry.name);
      if (entry.name.includes('\ufffd') && lstatSync(path, { throwIfNoEntry: false }) === undefined) {
        if (!isWanted || this.rules.gitIgnore.ignores(path, entry.isDirectory())) continue;
        throw badCode(
          `the name of ${relative(this.rules.root, path)} is not UTF-8: rename it, or add it to .gitignore`,
        );
      }
      const isOwn = selection.file === undefined && !path.includes('/node_modules/', this.rules.root.length);
      if (isOwn && isCredentialStore(path) && !this.rules.gitIgnore.ignores(path, entry.isDirectory()))
        this.#credentials.add(path);
      if (entry.isSymbolicLink()) {
        this.#addLink(path, selection, isWanted);
        continue;
      }
      const stats = lstatSync(path);
      if (this.#isLeftOut(path, stats, selection)) continue;
      if (!stats.isDirectory()) this.#add(path, { stats });
      else if (selection.file === undefined || isSearchable(path)) this.addFolder(path, selection);
    }
    // The macOS Finder's file is dropped from the archive (archive-code.ts), which may leave its folder empty.
    const isEmptied = entries.every(({ name }) => isOfFinder(name) && this.#listed.has(join(folder, name)));
    if (isEmptied && selection.file === undefined) this.#empty.add(folder);
  }

  #addLink(path: string, selection: Selection, isWanted: boolean): void {
    // The target is null for a dangling link or a cycle.
    const target = orNull(() => realpathSync(path));
    if (target === null) return;
    const stats = statSync(target);
    if ([path, target].some((one) => this.#isLeftOut(one, stats, selection)) || (stats.isFile() && !isWanted)) return;
    if (isWithin(this.rules.root, target) && selection.isPackage !== true) {
      this.#add(path, stats.isFile() && selection.file !== undefined ? { stats } : { target });
    } else if (selection.outerLinks === 'refused') {
      const link = relative(this.rules.root, path);
      throw badCode(`the link ${link} leads out of the folder, to ${target}: copy that, or add the link to .gitignore`);
    } else if (selection.outerLinks === 'followed' && stats.isFile()) {
      this.#add(path, { stats });
    } else if (selection.outerLinks === 'followed' && !isCycle(path, target) && !isWithin(target, this.rules.root)) {
      this.addFolder(path, selection);
    }
  }

  #isLeftOut(path: string, stats: Stats, { isPackage }: Selection): boolean {
    const reason = isPackage === true ? this.rules.ban(path, stats) : this.rules.reason(path, stats);
    return reason !== null || this.#leavesOut(path);
  }

  #add(path: string, listed: Listed): void {
    this.#listed.set(path, listed);
    if (this.#listed.size <= CODE_FILES_MAX) return;
    const counts = new Map<string, number>();
    for (const one of this.#listed.keys()) {
      const top = /^(?:\.\.\/)*[^/]+\//.exec(relative(this.rules.root, one))?.[0] ?? './';
      counts.set(top, (counts.get(top) ?? 0) + 1);
    }
    const most = largest([...counts], (count) => `at least ${count}`);
    throw codeTooLarge(`the code has more than ${CODE_FILES_MAX} files, most of them in ${most}: ${ADVICE}`);
  }

  /**
   * @param nameOf the path in the archive
   * @param made files that are not on the disk
   * @throws PolarisError CODE_TOO_LARGE
   */
  read(nameOf: (path: string) => string, made: readonly (CodeFile & { content: Uint8Array })[] = []): CodeFile[] {
    const listed = this.#withoutDeadEnds();
    const sizes = [
      ...listed.map(([path, one]): Counted => [nameOf(path), 'stats' in one ? one.stats.size : 0]),
      ...made.map(({ path, content }): Counted => [path, content.length]),
    ];
    const bytes = sizes.reduce((sum, [, size]) => sum + size, 0);
    if (bytes > CODE_BYTES_MAX) {
      const limit = `${sizeText(bytes)}, and ${CODE_BYTES_MAX / MIB} MiB are allowed`;
      throw codeTooLarge(`the code has ${limit}; the largest files are ${largest(sizes, sizeText)}: ${ADVICE}`);
    }
    const files = listed.map(([path, one]): CodeFile => {
      if ('target' in one) return { path: nameOf(path), link: relative(dirname(path), one.target) || '.' };
      return { path: nameOf(path), content: readFileSync(path), executable: (one.stats.mode & 0o100) !== 0 };
    });
    return [...eachOnce(files), ...made];
  }

  /** Returns the list without links to unsent targets, and without paths through a link, which its target covers. */
  #withoutDeadEnds(): [string, Listed][] {
    const all = [...this.#listed];
    const links = all.flatMap(([path, one]) => ('target' in one ? [path] : []));
    if (links.length === 0) return all;
    const present = new Set<string>();
    for (const [path, one] of all) {
      if ('stats' in one) for (let part = path; !present.has(part); part = dirname(part)) present.add(part);
    }
    const isThroughLink = (path: string): boolean => links.some((link) => path.startsWith(`${link}/`));
    return all.filter(([path, one]) => ('stats' in one || present.has(one.target)) && !isThroughLink(path));
  }
}

/**
 * Removes duplicate paths, which arise when one version of a package is installed twice.
 *
 * @throws PolarisError BAD_CODE if the copies differ
 */
function eachOnce(files: readonly CodeFile[]): Iterable<CodeFile> {
  const byPath = new Map<string, CodeFile>();
  for (const file of files) {
    if (!isDeepStrictEqual(byPath.get(file.path) ?? file, file)) {
      throw badCode(`two installed copies of a package differ in ${file.path}: give the changed one another version`);
    }
    byPath.set(file.path, file);
  }
  return byPath.values();
}

type Counted = readonly [name: string, count: number];

function largest(all: readonly Counted[], text: (count: number) => string): string {
  const first = all.toSorted(([, left], [, right]) => right - left).slice(0, NAMED_COUNT);
  return first.map(([name, count]) => `${name} (${text(count)})`).join(', ');
}

function sizeText(bytes: number): string {
  return bytes < MIB ? `${Math.ceil(bytes / KIB)} KiB` : `${Math.ceil(bytes / MIB)} MiB`;
}

/** Whether the link leads to a folder through which it was reached. */
function isCycle(link: string, target: string): boolean {
  return findUpward(dirname(link), (folder) => orNull(() => realpathSync(folder)) === target) !== null;
}

/** An unreadable folder, such as another user's in /tmp, can be skipped: the code cannot import from it either. */
function isSearchable(folder: string): boolean {
  return orNull(() => accessSync(folder, constants.R_OK | constants.X_OK)) !== null;
}
