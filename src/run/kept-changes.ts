/**
 * Names what has changed since the rows that a command keeps were done, for its last line.
 *
 * A job forgets a change once it has accepted it, so that the user is asked only once. A label keeps the name for later
 * commands, and passes on to a job that reuses the rows.
 */
import { unreachable } from '../base/assert.ts';
import { unless } from '../base/failures/expected-errors.ts';
import type { Change } from '../client/rerun/facts.ts';
import type { JobJson } from '../protocol/api/jobs.ts';
import type { Invocation, Start } from './model/backend.ts';
import { fileNamesText } from './model/change-text.ts';
import { KEPT_CHANGES_LABEL } from './model/previous.ts';
import type { SourceChanges } from './model/sources.ts';
import { isOfFixedData } from './previous/changed-data.ts';
import { listValue } from './start/run-labels.ts';

/** More paths would not fit into a label. */
const FILES_SHOWN = 3;
/** Precedes the id of a job with newer answers. Stored labels have this text, so it must not change. */
const NEWER = 'their answers in job ';

/** Returns the names, and records those that the next command could not find again. */
export async function keptChanges(invocation: Invocation, start: Start, sources?: SourceChanges): Promise<string[]> {
  const { job, how, kept } = start;
  const keptRows = (how === 'new' ? (job.reused?.points ?? 0) : job.progress.done) + (job.named?.absentRows ?? 0);
  if (kept === undefined) return [];
  const namesOf = (some: readonly Change[]) => some.flatMap((change) => namesOfChange(invocation, start, change));
  if (keptRows === 0) return namesOf(kept.changes.filter(isOfFixedData));
  const files = [...(sources?.accepted ?? []), ...(sources?.repaired ?? [])];
  // The record of sources tells which of several scripts was edited.
  const changes = kept.changes.filter(({ kind }) => kind !== 'script' || files.length === 0);
  const lasting = unique([
    ...namesOf(changes.filter((change) => isForgotten(invocation, start, change))),
    ...fileNames(files),
    ...recordedNames(kept.json),
  ]);
  const value = listValue(lasting);
  if (value !== (job.labels[KEPT_CHANGES_LABEL] ?? '')) {
    const labels = { [KEPT_CHANGES_LABEL]: value };
    await invocation.engine.client.label(job.id, { labels }).catch(unless('BAD_LABEL', 'FORBIDDEN'));
  }
  return unique([...namesOf(changes), ...lasting, ...fileNames(sources?.touched ?? [])]);
}

/** @param changedFiles further files, which the end of the job has found changed */
export function keptChangesNote(names: readonly string[], changedFiles: readonly string[]): string[] {
  const all = unique([...names, ...fileNames(changedFiles)]);
  const newer = all.flatMap((name) => (name.startsWith(NEWER) ? name.slice(NEWER.length) : []));
  const changed = all.filter((name) => !name.startsWith(NEWER));
  return [
    ...(changed.length === 0 ? [] : [`done rows may predate a change of ${changed.join(', ')}`]),
    ...(newer.length === 0 ? [] : [`the reused rows have older answers, from before job ${newer.join(' and ')}`]),
  ];
}

/** Whether the job accepts the change for good. Otherwise each command compares again, and undoing it clears it. */
function isForgotten({ work }: Invocation, { how }: Start, change: Change): boolean {
  const { kind } = change;
  if (isOfFixedData(change)) return false;
  if (how !== 'stored' || (work.isAmend && work.runName !== undefined)) return true;
  return work.isAmend && (kind === 'script' || kind === 'opened-files' || kind === 'shell-function');
}

function namesOfChange({ work }: Invocation, { how }: Start, { kind, names = [] }: Change): readonly string[] {
  switch (kind) {
    case 'code':
    case 'objects':
      return ['the code'];
    case 'variables':
      return names;
    case 'script':
    case 'row-files':
    case 'lost-files':
    case 'opened-files':
      return fileNames(names);
    // Such a file may be an output. The record of sources has those that are not.
    case 'argument-files':
      return work.isReuse ? fileNames(names) : [];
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
      return names.slice(0, 1).map((id) => NEWER + id);
    case 'delivery':
    case 'fixed-fields':
    case 'mixed-versions':
      return [];
    default:
      return unreachable(kind);
  }
}

function recordedNames({ labels }: JobJson): readonly string[] {
  return labels[KEPT_CHANGES_LABEL]?.split(', ') ?? [];
}

function fileNames(paths: readonly string[]): readonly string[] {
  return paths.length === 0 ? [] : fileNamesText(paths, FILES_SHOWN).split(', ');
}

function unique(names: readonly string[]): string[] {
  return [...new Set(names)];
}
