/**
 * Labels as one line of text: `team=growth, kind=backfill`.
 */

import { optionWords } from '../../base/text/shell.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import type { Action } from './actions.ts';

export type Labels = JobJson['labels'];

/** Matches one pair, up to the next comma that is not in a quoted value. */
const PAIR = /[^,=]*=\s*"(?:[^"]|"")*"\s*(?=,|$)|[^,]+/g;

/** Splits the text into words such as `team=growth`, without spaces and quotes. A value may be quoted as in CSV. */
export function labelWords(text: string): readonly string[] {
  const unquoted = (value: string): string => /^"((?:[^"]|"")*)"$/.exec(value)?.[1]?.replaceAll('""', '"') ?? value;
  return (text.match(PAIR) ?? [])
    .map((pair) => splitPair(pair).map((part) => part.trim()))
    .map(([key = '', value]) => (value === undefined ? key : `${key}=${unquoted(value)}`))
    .filter((word) => word !== '');
}

/** Null if a part is not `key=value`. */
export function labelsIn(text: string): Labels | null {
  const pairs = labelWords(text).map(splitPair);
  return pairs.some(([key, value]) => key === '' || value === undefined) ? null : Object.fromEntries(pairs);
}

function splitPair(pair: string): readonly string[] {
  return pair.split(/=(.*)/s, 2);
}

export function labelsText(labels: Labels): string {
  return Object.entries(labels)
    .map(([key, value]) => `${key}=${/,|^["\s]|\s$/.test(value) ? `"${value.replaceAll('"', '""')}"` : value}`)
    .join(', ');
}

/** Returns the action that gives a job this title and these labels, or null if it already has them. */
export function namingAction(
  job: Pick<JobJson, 'id' | 'title' | 'labels'>,
  title: string,
  labels: Labels,
): Action | null {
  const newTitle = title.trim() === '' ? null : title.trim();
  const removed = Object.keys(job.labels).filter((key) => !Object.hasOwn(labels, key));
  const changed = Object.entries(labels).filter(([key, value]) => job.labels[key] !== value);
  const isTitled = newTitle !== job.title;
  const isLabelled = removed.length + changed.length > 0;
  if (!isTitled && !isLabelled) return null;
  const changes = Object.fromEntries([...changed, ...removed.map((key) => [key, null] as const)]);
  return {
    label: 'Save',
    method: 'PATCH',
    path: `v1/jobs/${job.id}`,
    body: { ...(isTitled ? { title: newTitle } : {}), ...(isLabelled ? { labels: changes } : {}) },
    command: [
      ...['job', 'label', job.id],
      ...changed.map(([key, value]) => `${key}=${value}`),
      ...removed.map((key) => `${key}-`),
      ...(isTitled ? optionWords('title', newTitle ?? '') : []),
    ],
    need: 'operate',
  };
}
