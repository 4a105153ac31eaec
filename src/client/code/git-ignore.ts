/**
 * GitIgnore: what git ignores in and around a folder. The user's global rules do not count, so that a version is the same everywhere.
 *
 * The patterns of all files from the top down are rewritten to start at the top and matched as one list. Matched file by file, a
 * nested file could not include a folder again that an outer one excludes.
 */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import ignore, { type Ignore } from 'ignore';
import { findUpward, isWithin } from './paths.ts';
import { sourceText } from './source-text.ts';

export class GitIgnore {
  /** The root of the repository, or else the folder. */
  readonly #top: string;
  /** By folder, for its entries. Null: no rules. */
  readonly #rules = new Map<string, Ignore | null>();

  /** A folder that its repository ignores was named on purpose, so only the rules inside it count. */
  static around(folder: string): GitIgnore {
    const rules = new GitIgnore(findUpward(folder, (one) => existsSync(join(one, '.git'))) ?? folder);
    return rules.ignores(folder, true) ? new GitIgnore(folder) : rules;
  }

  private constructor(top: string) {
    this.#top = top;
  }

  ignores(path: string, isFolder: boolean): boolean {
    if (path === this.#top || !isWithin(this.#top, path)) return false;
    return this.#rulesOf(dirname(path))?.ignores(`${relative(this.#top, path)}${isFolder ? '/' : ''}`) ?? false;
  }

  #rulesOf(folder: string): Ignore | null {
    const known = this.#rules.get(folder);
    if (known !== undefined) return known;
    const isTop = folder === this.#top;
    const outer = isTop ? null : this.#rulesOf(dirname(folder));
    const files = isTop ? ['.git/info/exclude', '.gitignore'] : ['.gitignore'];
    const patterns = files
      .flatMap((name) => patternsIn(join(folder, name)))
      .map((pattern) => (isTop ? pattern : rebased(pattern, relative(this.#top, folder))));
    const rules =
      patterns.length === 0
        ? outer
        : ignore({ ignorecase: false, allowRelativePaths: true })
            .add(outer ?? [])
            .add(patterns);
    this.#rules.set(folder, rules);
    return rules;
  }
}

function patternsIn(file: string): string[] {
  if (!existsSync(file) || !statSync(file).isFile()) return [];
  const lines = sourceText(readFileSync(file)).split(/\r?\n/);
  return lines.filter((line) => !/^(?:#|!?\/? *$)/.test(line));
}

/** A pattern with a slash before its end starts at the folder of its file; any other matches at each depth below it. */
function rebased(line: string, folder: string): string {
  const negation = line.startsWith('!') ? '!' : '';
  const pattern = line.slice(negation.length);
  const isAnchored = pattern.trimEnd().slice(0, -1).includes('/');
  const start = folder.replaceAll(/[*?[\]\\]/g, '\\$&');
  return `${negation}/${start}/${isAnchored ? pattern.replace(/^\//, '') : `**/${pattern}`}`;
}
