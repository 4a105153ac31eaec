/**
 * Names the changes that `--amend` has accepted for the done rows, for the last line of that command.
 */
import { unreachable } from '../base/assert.ts';
import type { Change } from '../rerun/facts.ts';
import type { Invocation, Start } from './model/backend.ts';
import { fileNamesText } from './model/change-text.ts';

export function keptChangesNotes({ work }: Invocation, { job, how, kept }: Start): string[] {
  const keptRows = how === 'new' ? (job.reused?.points ?? 0) : job.progress.done;
  if (kept === undefined || keptRows === 0) return [];
  const newer = kept.changes.find(({ kind }) => kind === 'newer-answers')?.names?.[0];
  const names = new Set(work.isAmend ? kept.changes.flatMap((change) => namesOf(change, how)) : []);
  return [
    ...(names.size === 0 ? [] : [`--amend kept the rows from before a change of ${[...names].join(', ')}`]),
    ...(newer === undefined ? [] : [`the reused rows have older answers, from before job ${newer}`]),
  ];
}

function namesOf({ kind, names = [] }: Change, how: Start['how']): readonly string[] {
  switch (kind) {
    case 'code':
    case 'objects':
      return ['the code'];
    case 'variables':
    case 'script':
    case 'argument-files':
    case 'row-files':
    case 'lost-files':
    case 'opened-files':
      return [fileNamesText(names)];
    // The proof names the fields of a job that has run rows with them.
    case 'fields':
    case 'token':
    case 'refused-token':
      return how === 'stored' ? names : [];
    case 'tables':
      return names.map((name) => `the table "${name}"`);
    case 'planned-input':
      return names.map((name) => `the dataset "${name}"`);
    case 'shell-function':
      return ['an exported function'];
    case 'shell':
      return ['the shell'];
    case 'file-digests':
      return ['the files of --files'];
    case 'newer-answers':
    case 'delivery':
    case 'fixed-fields':
    case 'mixed-versions':
      return [];
    default:
      return unreachable(kind);
  }
}
