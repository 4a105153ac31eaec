/**
 * How a user names code. This file loads nothing of the packer.
 */
import { pythonEntry } from '../../code/manifest.ts';

export interface CodePaths {
  /** A file with a default export, `FILE.py:NAME`, or the folder of a job type. Without it, the code is the folder of `exec`. */
  readonly entry?: string | URL | undefined;
  /** All files of this folder are sent. It contains the entry. */
  readonly folder?: string | URL | undefined;
}

/** A path alone is the entry. */
export type CodeSource = string | URL | CodePaths;

export interface PackOptions {
  /** Where relative paths begin; the working directory by default. */
  readonly cwd?: string | undefined;
  /** The job's Python command, if it names one. */
  readonly python?: string | readonly string[] | undefined;
  /** The command of `exec`. Its program and its scripts must be sent, if they are in the folder. */
  readonly command?: string | readonly string[] | undefined;
  /** Further files and folders, by their real paths, that are not sent unless the code names them. */
  readonly leavesOut?: ((path: string) => boolean) | undefined;
}

export const SCRIPT_FILE = /\.(?:[cm]?[jt]s|[jt]sx)$/;

/** Whether the name of a job type is meant as a path. */
export function isCodePath(word: string): boolean {
  return /^\.\.?$|\/|\.py$/.test(word) || SCRIPT_FILE.test(word) || pythonEntry(word) !== null;
}
