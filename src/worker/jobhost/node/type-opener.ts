/**
 * TypeOpener: finds the files of an installed job type, has it imported once, and takes its snapshot.
 *
 * tsx loads a type that has or imports TypeScript, and Node.js any other.
 */
import { existsSync } from 'node:fs';
import { mkdir, realpath } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { ImportWalk } from '../loader/import-walk.ts';
import { type InstalledFile, readInstalled } from '../loader/installed-files.ts';
import { PROVIDED_DIR } from '../loader/provided-packages.ts';
import { EMPTY_SNAPSHOT, type Snapshot, type TsxSetup } from '../loader/snapshot.ts';
import { hasSourceExtension, isOwnFile } from '../loader/source-files.ts';
import { openLateList, stampAt } from './import-lists.ts';
import { type Described, describeAlone, LoadError } from './type-describer.ts';
import type { TypeFolder } from './type-folder.ts';
import type { ImportedFile } from './type-version.ts';

const NEEDS_METADATA = /emitDecoratorMetadata|design:(?:param)?type/;
const METADATA_ADVICE = 'tsx emits no decorator metadata, so build the type with tsc and install the output';

export interface OpenOptions {
  /** A private directory, for the cache of tsx and the lists of imports. */
  readonly compiledDir: string;
  /** Set for a local run, whose threads list all own files that they load later (import-lists.ts). */
  readonly listsLateImports?: boolean;
  /** The working directory of the import, if it is not that of this process. */
  readonly cwd?: string | undefined;
  /** Overrides DESCRIBE_MS, for tests. */
  readonly describeMs?: number;
}

export interface OpenedType extends Pick<Described, 'description'> {
  /** Real path. */
  readonly module: string;
  /** Undefined if Node.js loads the type without help. */
  readonly snapshot: Snapshot | undefined;
  readonly imported: readonly ImportedFile[];
  /** The files of installed packages that the user's files import. */
  readonly ofPackages: readonly string[];
}

export class TypeOpener {
  readonly folder: TypeFolder;
  /** The stamp of each own file that the type imports or misses, even if it cannot be loaded. */
  readonly stamps = new Map<string, string | null>();
  readonly #options: OpenOptions;
  readonly #walk = new ImportWalk();

  constructor(folder: TypeFolder, options: OpenOptions) {
    this.folder = folder;
    this.#options = options;
  }

  /** Whether the type loads with the empty snapshot, so that one process can describe it with others. */
  async isPlain(): Promise<boolean> {
    await this.#follow([await realpath(this.folder.entry)]);
    return !this.#walk.hasTypeScript && this.#walk.requiredModules.length === 0;
  }

  /**
   * @param known the description of a plain type, if it has loaded together with others
   * @throws Error with the reason when it is not a job type
   */
  async open(known?: Described): Promise<OpenedType> {
    const { compiledDir, listsLateImports: isLocal = false } = this.#options;
    const walk = this.#walk;
    // Resolve links now, so that the threads stay with this release if a deploy moves a link to the next one.
    const module = await realpath(this.folder.entry);
    await this.#follow([module]);
    const tsx = walk.hasTypeScript ? await tsxSetup(module, compiledDir) : null;
    const loading = { ...EMPTY_SNAPSHOT, tsx, requiredModules: walk.requiredModules };
    const { description, loaded } = known ?? (await this.#describe(module, loading));
    const named = new Set(walk.files);
    await this.#follow(loaded.filter((file) => isOwnFile(file) || hasSourceExtension(file)));
    const own = await readAll([...walk.files].filter(isOwnFile));
    const imported = own.map((file) => ({ ...file, isComputed: !named.has(file.path) }));
    const usesProvided = walk.usesProvided || loaded.some((file) => file.startsWith(PROVIDED_DIR));
    const ofPackages = [...walk.ofPackages, ...walk.files].filter((file) => !isOwnFile(file));
    const opened = { module, description, imported, ofPackages };
    if (tsx === null && !usesProvided && !isLocal) return { ...opened, snapshot: undefined };
    const lateList = await openLateList(compiledDir, this.folder.name, isLocal);
    return { ...opened, snapshot: { ...loading, lateList, isLocal } };
  }

  async #describe(module: string, snapshot: Snapshot): Promise<Described> {
    if (snapshot.tsx?.tsconfig) this.#stamp(snapshot.tsx.tsconfig);
    try {
      return await describeAlone(module, { snapshot, cwd: this.#options.cwd }, this.#options.describeMs);
    } catch (cause) {
      if (!(cause instanceof LoadError)) throw cause;
      if (snapshot.tsx !== null && NEEDS_METADATA.test(cause.message))
        throw new Error(`${METADATA_ADVICE}: ${cause.message}`, { cause });
      const place = cause.lacksPlace ? this.#walk.syntaxErrorPlace : undefined;
      throw place === undefined ? cause : new Error(`${place}: ${cause.message}`, { cause });
    }
  }

  async #follow(files: readonly string[]): Promise<void> {
    await this.#walk.add(files);
    for (const path of [...this.#walk.files, ...this.#walk.missing].filter(isOwnFile)) this.#stamp(path);
  }

  #stamp(path: string): void {
    if (!this.stamps.has(path)) this.stamps.set(path, stampAt(path));
  }
}

async function tsxSetup(module: string, compiledDir: string): Promise<TsxSetup> {
  return { tsconfig: nearestTsconfig(dirname(module)), cacheDir: await tsxCacheIn(compiledDir) };
}

/** Creates the private folder for the cache of tsx, and returns its path. */
export async function tsxCacheIn(compiledDir: string): Promise<string> {
  const cacheDir = join(compiledDir, 'cache');
  await mkdir(cacheDir, { recursive: true, mode: 0o700 });
  return cacheDir;
}

function nearestTsconfig(folder: string): string | null {
  const path = join(folder, 'tsconfig.json');
  if (existsSync(path)) return path;
  return folder === dirname(folder) ? null : nearestTsconfig(dirname(folder));
}

/** Leaves out a file that is gone, such as a temporary one that the type has loaded. */
export async function readAll(paths: Iterable<string>): Promise<InstalledFile[]> {
  const files: InstalledFile[] = [];
  for (const path of paths)
    await readInstalled(path).then(
      ({ file }) => files.push(file),
      () => {},
    );
  return files;
}
