/**
 * The jobs that a command had with other inputs, and the labels by which a later command finds them and learns what their fields do
 * not say.
 */
import { createHash } from 'node:crypto';
import { relative } from 'node:path';
import type { PolarisError } from '../../base/errors.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { LABEL_VALUE_LENGTH_MAX } from '../../state/model/annotations.ts';

export { INPUT_LABEL } from '../../protocol/api/point-names.ts';

/** Has the version of the script that a local program has run, or SEVERAL_PROGRAMS. */
export const PROGRAM_LABEL = 'polaris-program';
export const SEVERAL_PROGRAMS = 'several';
/** Has the version of the exported functions of bash with which a local job has last run. */
export const FUNCTIONS_LABEL = 'polaris-functions';
/** Has a text such as `19 by ID`: that job had done so many of the rows, which this one has run again. */
export const DONE_BEFORE_LABEL = 'polaris-done-before';

export interface Candidate {
  readonly job: JobJson;
  /** The run of the folder that has the job; null on a cluster. */
  readonly run: string | null;
  /** Whether its input had the same name. */
  readonly isSameSource: boolean;
}

export interface Candidates {
  readonly jobs: readonly Candidate[];
  /** A process that works on the same command with another input, in words. */
  readonly busy?: string | undefined;
  /** When the last run of the command that was cleaned up had ended, as ISO 8601. */
  readonly removedAt?: string | undefined;
}

/** Why rows of the earlier job are not taken over. */
export interface Obstacle {
  readonly text: string;
  /** Null if all rows run instead. */
  readonly refusal: PolarisError | null;
}

export interface Earlier extends Candidate {
  /** Whether its rows are taken over whatever they are. Otherwise a comparison decides. */
  readonly isWanted: boolean;
  readonly obstacle: Obstacle | null;
}

/** The value of INPUT_LABEL, which is the same for each spelling of a path. */
export function sourceName(given: string): string {
  const name = relative('.', given);
  const isFit = name.length <= LABEL_VALUE_LENGTH_MAX && name === plainText(name) && name === name.trim();
  return isFit ? name : createHash('sha256').update(name).digest('hex');
}
