/**
 * What a run records of the files that done rows have left in scratch folders (versions/scratch-files.ts).
 */

export interface ScratchFile {
  /** A digest of the path below the folder. */
  readonly key: string;
  /** The smallest size that the file had after a row wrote it. */
  readonly size: number;
  /** The digest of the content that the rows have changed, if the file was there before them. */
  readonly original?: string;
}

export interface ScratchSample {
  readonly files: readonly ScratchFile[];
  /** The files are the data of the rows, and not a cache. */
  readonly isData: boolean;
  /** The files that were there before the rows ran: a digest of the content for each digest of a path. */
  readonly staged?: { readonly [path: string]: string };
}

/** By the variable that names the folder. */
export type ScratchRecord = { readonly [variable: string]: ScratchSample };

export interface JobScratch {
  readonly folders: ScratchRecord;
  /** The variables whose folders had lost files when the job went on. */
  readonly lost: readonly string[];
}
