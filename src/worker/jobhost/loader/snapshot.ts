/**
 * Snapshot: what a node has found of an installed job type at its start, and what its threads need to load it.
 */

/** Decides which entry point of a package is used. */
export type ImportKind = 'import' | 'require';

export interface TsxSetup {
  /** The path of the `tsconfig.json` nearest to the type, or null. */
  readonly tsconfig: string | null;
  /** A folder that only this account can read or write. */
  readonly cacheDir: string;
}

export interface Snapshot {
  /** Null for a type without TypeScript, which Node.js loads alone. */
  readonly tsx: TsxSetup | null;
  /** The ES modules that the type requires, and whose `import` statements lead to a provided package. */
  readonly requiredModules: readonly string[];
  /** The path of the list of own files that threads load beyond those of the version (pinned-files.ts). */
  readonly lateList: string | null;
  /** Whether the node belongs to a local run. */
  readonly isLocal: boolean;
}

/** With this snapshot, Node.js resolves all imports, apart from those of the provided packages. */
export const EMPTY_SNAPSHOT: Snapshot = { tsx: null, requiredModules: [], lateList: null, isLocal: false };
