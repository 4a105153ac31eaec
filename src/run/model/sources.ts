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
