/**
 * Snapshot: what a node has compiled of an installed job type at its start.
 *
 * A *source* is a file that Node.js cannot load as it is, such as TypeScript, or JSON that a source imports. Each is
 * compiled on its own, and a thread loads the result under the path of the source. So modules keep their order, names
 * and locations, and Node.js loads all other files itself.
 */
import type { InstalledFile } from './installed-files.ts';

/** Decides which entry point of a package is used. */
export type ImportKind = 'import' | 'require';

/**
 * How the sources outside a package of the type `module` are loaded. node/type-opener.ts chooses the form.
 * - `modules`: as ES modules, unless they are required or written as CommonJS.
 * - `commonjs`: as CommonJS, like tsx.
 * - `bridged`: as CommonJS, but their `import` statements get from a package what those of an ES module would.
 */
export type Form = 'modules' | 'commonjs' | 'bridged';

export interface CompiledModule {
  /** `converted` is CommonJS that was written as an ES module. */
  readonly format: 'module' | 'commonjs' | 'converted' | 'json';
  readonly code: string;
  /** Set for an ES module that Node.js links before it evaluates the entry, and can therefore require. */
  readonly isLinked?: true;
}

export interface Snapshot {
  readonly form: Form;
  /** By the real path of the source. */
  readonly modules: Readonly<Record<string, CompiledModule>>;
  /** The files that the imports of each file were resolved to, by `importKey`. */
  readonly imports: Readonly<Record<string, Readonly<Record<string, string>>>>;
  /** When the node began to read the sources, as Unix time. */
  readonly takenAtMs: number;
  readonly sources: readonly InstalledFile[];
  /** What the sources use, and a thread reads from the disk: other files of the user, and the manifests of packages. */
  readonly dependencies: readonly InstalledFile[];
  /** If the type runs as one bundle (type-bundle.ts), the files that are part of it. */
  readonly bundled?: readonly string[] | undefined;
  /** If set, threads append to this file each further own file that they load, as a line of JSON. */
  readonly lateList?: string | undefined;
}

/** With this snapshot, imports are resolved by Node.js alone, apart from the provided packages. */
export const EMPTY_SNAPSHOT: Snapshot = {
  form: 'modules',
  modules: {},
  imports: {},
  takenAtMs: 0,
  sources: [],
  dependencies: [],
};

/** The name under which the ES module around a CommonJS source exports the object with all its exports. */
export const ALL_EXPORTS = '__polarisExports';

export function importKey(kind: ImportKind, specifier: string): string {
  return `${kind} ${specifier}`;
}
