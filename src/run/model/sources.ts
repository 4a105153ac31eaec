/**
 * The sources of a local job are the files from which its answers came: the scripts of its program, and the files that
 * its command line or its rows name.
 */
import type { FileChange } from '../../base/system/file-version.ts';

export interface Source {
  /** The path is absolute, or relative to the folder of the command. */
  readonly path: string;
  /** The size, the time and the digest describe the file before its rows ran. */
  readonly bytes: number;
  readonly modifiedMs: number;
  readonly sha256: string | null;
  /** The state holds for as long as the file has this stamp. */
  readonly stamp: string;
  readonly state: FileChange;
  /** The job had this many done rows when it went on with other content of the file. */
  readonly doneRowsAtChange?: number;
}

export interface SourceRecord {
  readonly jobId: string;
  readonly scripts: readonly Source[];
  /** The files of the job's input come first. Those of earlier inputs follow, since a named run keeps their rows. */
  readonly files: readonly Source[];
  /** While the job runs, this is the number of files of its input, which it may write. Otherwise it is 0. */
  readonly inUseCount: number;
  /** When the job began to use them, by the clock of the file system. If absent, this is the time of the record's file. */
  readonly inUseSinceMs?: number;
}

/** The sources of done rows that differ from the record. */
export interface SourceChanges {
  /** These files are known to have other content, so the result is not verified. */
  readonly stale: readonly string[];
  readonly touched: readonly string[];
  /** These scripts were edited while rows were left, which is how a program is repaired. */
  readonly repaired: readonly string[];
  /** `--amend` has kept the done rows of these files, which would be stale or touched. */
  readonly accepted: readonly string[];
  /** With these values, `--files` would cover the files among `stale` and `touched` that rows name. */
  readonly templates: readonly string[];
}
