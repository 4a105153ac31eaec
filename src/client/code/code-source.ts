/**
 * The ways to specify code. This module does not load the archiver.
 */
import type { Archive } from '../../jobtype/code/archive.ts';
import { pythonEntry } from '../../jobtype/code/manifest.ts';

export interface CodePaths {
  /**
   * A file with a default export, `FILE:NAME`, or the folder of a job type. Without it, the code is the folder of
   * `exec`.
   */
  readonly entry?: string | URL | undefined;
  /** All files of this folder are sent. It contains the entry. */
  readonly folder?: string | URL | undefined;
}

/** A path alone is the entry. */
export type CodeSource = string | URL | CodePaths;

/** Describes the code of a successful request. */
export interface CodeReport {
  readonly version: string;
  readonly files: number;
  readonly bytes: number;
  /** False if the cluster had this version, so that no content was sent. */
  readonly sent: boolean;
  /** The stores of credentials in the folder, such as `.aws`, which are never sent. Absent if it has none. */
  readonly leftOut?: readonly string[];
}

export interface CodeOptions {
  /** Path of the code to send. A relative path is resolved against the working directory. */
  readonly code?: CodeSource | Archive | undefined;
  /** Called once the cluster has accepted the code. */
  readonly onCode?: ((report: CodeReport) => void) | undefined;
}

export interface ArchiveOptions {
  /** Base directory for relative paths; the working directory by default. */
  readonly cwd?: string | undefined;
  /** The job's Python command, if it names one. */
  readonly python?: string | readonly string[] | undefined;
  /** The command of `exec`. Its program and its scripts must be sent, if they are in the folder. */
  readonly command?: string | readonly string[] | undefined;
  /** True if the entry is the `transform` of an `sql` job rather than a job type. */
  readonly isTransform?: boolean | undefined;
  /** A JavaScript function or job type without a folder is archived for a local run (jobtype/code/in-place.ts). */
  readonly isInPlace?: boolean | undefined;
  /** Excludes additional files and folders by real path, unless the code refers to them. */
  readonly leavesOut?: ((path: string) => boolean) | undefined;
}

export const SCRIPT_FILE = /\.(?:[cm]?[jt]s|[jt]sx)$/;
/** Matches command arguments that are scripts. Other arguments may name output files. */
export const SCRIPT_ARGUMENT = /\.(?:sh|bash|py|[cm]?[jt]s|rb|pl|php|R|jl|jar)$/;

/** File and export of `lib/score.ts:score` or `lib/score.ts`; null for any other text. */
export function scriptEntry(entry: string): { readonly file: string; readonly name: string | undefined } | null {
  const [, file = entry, name] = /^(.+):([\p{ID_Start}$_][\p{ID_Continue}$]*)$/u.exec(entry) ?? [];
  return SCRIPT_FILE.test(file) ? { file, name } : null;
}

/** Returns the path of an `sql` job's transform function. */
export function transformOf({
  name,
  metadata,
}: {
  readonly name?: unknown;
  readonly metadata?: unknown;
}): string | undefined {
  const { transform } = { ...(metadata as Readonly<Record<string, unknown>>) };
  return name === 'sql' && typeof transform === 'string' ? transform : undefined;
}

/** Whether the name of a job type is meant as a path. */
export function isCodePath(word: string): boolean {
  return /^\.\.?$|\/|\.py$/.test(word) || scriptEntry(word) !== null || pythonEntry(word) !== null;
}
