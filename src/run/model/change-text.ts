/**
 * Descriptions of changes that appear both in errors of the engine and in the messages of a front end.
 */

import { plainText } from '../../protocol/api/message-text.ts';
import { countOf } from '../../protocol/api/point-names.ts';

const FILES_SHOWN = 5;

export const AMEND_OR_AGAIN = 'Add --amend to keep the rows that are done, or --again to run all rows';

export function fileNamesText(paths: readonly string[]): string {
  const more = paths.length > FILES_SHOWN ? ` and ${countOf(paths.length - FILES_SHOWN)} more files` : '';
  return `${plainText(paths.slice(0, FILES_SHOWN).join(', '))}${more}`;
}

export function changedFilesText(paths: readonly string[]): string {
  return `${fileNamesText(paths)}, which the function has read, ${paths.length === 1 ? 'has' : 'have'} changed`;
}

export function fieldsRefusedText(jobId: string, fields: readonly string[], detail: string): string {
  return `job ${jobId} cannot take the new ${plainText(fields.join(', '))} on this cluster (${detail})`;
}
