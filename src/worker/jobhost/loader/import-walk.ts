/**
 * ImportWalk: follows the imports of a job type through the user's own files, without running them. It finds the files of
 * the version, also those that load only during `work`, and tells whether the type needs tsx or the provided packages.
 *
 * It has no say in how a module loads. A file that cannot be found or parsed is left out, since the code may never import
 * it.
 */
import { builtPath } from '../../../base/system/package.ts';
import { ImportFinder } from './import-finder.ts';
import { candidatesOf, hasSourceExtension, isOwnFile, pathIn } from './source-files.ts';

/** The limit on the user's files that a job type imports. The largest applications have a tenth of that. */
export const IMPORTED_FILES_MAX = 100_000;

export class ImportWalk {
  /** The real paths of the user's files, and of the TypeScript of packages. */
  readonly files = new Set<string>();
  /** The JavaScript of packages that these files import. */
  readonly ofPackages = new Set<string>();
  /** Paths at which a missing import would be found. */
  readonly missing = new Set<string>();
  /** Whether a file imports Polaris or Arrow of the worker. */
  usesProvided = false;
  readonly #finder = new ImportFinder();
  readonly #required = new Set<string>();
  /** The files whose `import` statements lead to a file, by its path. */
  readonly #importers = new Map<string, string[]>();

  /** Adds these files and their imports. @param roots real paths @throws Error above IMPORTED_FILES_MAX */
  async add(roots: readonly string[]): Promise<void> {
    const { files } = this;
    for (let level = roots; level.length > 0; ) {
      const added = [...new Set(level)].filter((file) => !files.has(file));
      for (const file of added) files.add(file);
      if (files.size > IMPORTED_FILES_MAX) throw new Error(`it imports more than ${IMPORTED_FILES_MAX} own files`);
      await this.#finder.list(added);
      level = (await Promise.all(added.map((file) => this.#follow(file)))).flat();
    }
  }

  get hasTypeScript(): boolean {
    return [...this.files].some(hasSourceExtension);
  }

  /** The required files whose `import` statements lead to a provided package, directly or not. */
  get requiredModules(): string[] {
    const reaching = new Set([...this.#importers.keys()].filter(isProvided));
    for (const file of reaching) for (const importer of this.#importers.get(file) ?? []) reaching.add(importer);
    return [...this.#required].filter((file) => reaching.has(file) && !isProvided(file));
  }

  /** The file and line of the first syntax error, as in `/app/a.js:12`. */
  get syntaxErrorPlace(): string | undefined {
    return [...this.files].flatMap((file) => this.#finder.listingOf(file).errorPlace ?? [])[0];
  }

  async #follow(importer: string): Promise<string[]> {
    const reached: string[] = [];
    for (const { specifier, how } of this.#finder.listingOf(importer).imports) {
      const kind = how === 'require' ? 'require' : 'import';
      const file = await this.#finder.resolve(specifier, importer, kind);
      if (file === null) {
        const path = pathIn(specifier, importer, kind);
        for (const candidate of path === null ? [] : candidatesOf(path, true)) this.missing.add(candidate);
        continue;
      }
      if (how === 'require') this.#required.add(file);
      if (how === 'statement' && this.#importers.get(file)?.push(importer) === undefined)
        this.#importers.set(file, [importer]);
      if (isProvided(file)) this.usesProvided = true;
      else if (isOwnFile(file) || hasSourceExtension(file)) reached.push(file);
      else this.ofPackages.add(file);
    }
    return reached;
  }
}

function isProvided(file: string): boolean {
  return file.startsWith(builtPath('/'));
}
