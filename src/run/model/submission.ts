/**
 * Submission: the request for a job, with its code.
 */

import { optionWords, shellWord } from '../../base/text/shell.ts';
import type { SubmitRequest } from '../../client/polaris-client.ts';
import type { Archive } from '../../jobtype/code/archive.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';

/** Where the code of a job is, as it was typed. */
export interface CodePaths {
  /** A function, or the folder of a job type. */
  readonly entry?: string;
  readonly folder?: string;
  /** A JavaScript function or job type without a folder runs in place. This has no effect on other code. */
  readonly isInPlace?: boolean;
}

/** A request whose code is already an archive. */
export type WithArchive<Request> = Request & { readonly code?: Archive };

export type Submission = WithArchive<SubmitRequest>;

/** `--code` for a retry or a resume. Without the paths, only the last part of the entry is known. */
export function codeOptionText({ code }: JobJson, paths: CodePaths | null = null): string {
  const guess = code === undefined || code.kind === 'files' || code.kind === 'type' ? 'FOLDER' : `./${code.label}`;
  const words =
    paths === null ? [guess, ...(code?.hasFolder ? ['FOLDER'] : [])] : [paths.entry ?? [], paths.folder ?? []].flat();
  return words.flatMap((word) => optionWords('code', word).map(shellWord)).join(' ');
}
