/**
 * Sent code as a job host has it: in a folder of its own, which no other job uses.
 */
import type { CodeManifest } from '../../../jobtype/code/manifest.ts';

export interface UnpackedCode {
  /**
   * The folder's absolute path, with links resolved. The job may write into it, and its files are moved away when the
   * host ends.
   */
  readonly directory: string;
  /**
   * The working directory. It is inside `directory`, except that in a local run a function or job type without a
   * folder uses the run's working directory.
   */
  readonly cwd: string;
  readonly manifest: CodeManifest;
  readonly version: string;
  /** The folder in which a function records the files that it opens. Set only in a local run. */
  readonly openedDir?: string | undefined;
  /** The user's folder with the modules of a job type that runs in place. Absent for other code. */
  readonly sourceDir?: string | undefined;
}

/** The folder in which stack traces name the modules of the code. */
export function sourceDirOf({ sourceDir, directory }: UnpackedCode): string {
  return sourceDir ?? directory;
}
