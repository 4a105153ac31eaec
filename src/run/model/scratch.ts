/**
 * What a run records of the files that done rows have left in scratch folders (versions/scratch-files.ts).
 */

export interface ScratchSample {
  /** Each digest covers the path below the folder, and whether the file has content. */
  readonly files: readonly string[];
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
  /** The variables whose folders had other input files then. */
  readonly restaged?: readonly string[];
}
