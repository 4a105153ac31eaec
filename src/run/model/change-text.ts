/**
 * Phrases that both the engine and the command line use in their messages.
 */

import { plainText } from '../../protocol/api/message-text.ts';
import { countOf } from '../../protocol/api/point-names.ts';
import type { Work } from './work.ts';

const FILES_SHOWN = 5;

export const AMEND_OR_AGAIN = 'Add --amend to keep the rows that are done, or --again to run all rows';

export function fileNamesText(paths: readonly string[], shownMax = FILES_SHOWN): string {
  const more = paths.length > shownMax ? ` and ${countOf(paths.length - shownMax)} more files` : '';
  return `${plainText(paths.slice(0, shownMax).join(', '))}${more}`;
}

export function changedFilesText(paths: readonly string[]): string {
  return `${fileNamesText(paths)}, which the function has read, ${paths.length === 1 ? 'has' : 'have'} changed`;
}

export function sameCommand({ work }: { readonly work: Pick<Work, 'catchUp' | 'isAgain'> }): string {
  return (work.catchUp ?? work).isAgain ? 'the same command without --again' : 'the same command';
}
