/**
 * What the command line and the page call the points of a job, and its input.
 */
import { isInputName } from './input-files.ts';
import type { JobJson } from './jobs.ts';

/** `polaris run` gives a job the name of its input in this label. */
export const INPUT_LABEL = 'polaris-input';

/** The input that a plan has made does not count, since its rows are such as the key ranges of a backfill. */
export function unitOf({ input, stream }: Partial<Pick<JobJson, 'input' | 'stream'>>): 'row' | 'point' {
  return (input?.dataset ?? stream) === undefined ? 'point' : 'row';
}

/** Returns the file or the dataset of a job, or null if it has none with a name that a user knows. */
export function inputNameOf({ input, labels }: Pick<JobJson, 'input' | 'labels'>): string | null {
  const dataset = input?.dataset ?? null;
  if (dataset === null || !isInputName(dataset)) return dataset;
  const file = labels[INPUT_LABEL];
  // The label has a hash in place of a name that is too long.
  return file === undefined || /^[0-9a-f]{64}$/.test(file) ? null : file;
}
