/**
 * The rows of a new job that are no dataset yet: a file, or the input of an earlier job. Each becomes a dataset that expires, since
 * a job keeps its rows.
 */

import type { Handle } from '../../base/handle.ts';
import type { DatasetJson } from '../../protocol/api/datasets.ts';
import { formatOfFile, inputName } from '../../protocol/api/input-files.ts';
import { SOURCE_TYPES } from '../../protocol/api/media-types.ts';
import { send } from '../data/request.ts';
import { drawId } from './submission.ts';

/** A form may stay open for a working day. */
const KEPT_MS = 12 * 3_600_000;

/** @param header whether the first row names the columns, if the user has said so. @throws RequestError */
export async function uploadInput(file: File, signal: AbortSignal, header?: boolean): Promise<DatasetJson> {
  // Browsers hash only on pages with https, and only in memory.
  const name = inputName(drawId().replaceAll('-', ''));
  // The type that a browser guesses is that of a spreadsheet for CSV on Windows.
  const body = file.slice(0, file.size, SOURCE_TYPES[formatOfFile(file.name) ?? 'text']);
  const query = `asWritten=true&ttlMs=${KEPT_MS}${header === undefined ? '' : `&header=${header}`}`;
  const response = await send(`v1/datasets/${name}?${query}`, { method: 'PUT', body, signal });
  return (await response.json()) as DatasetJson;
}

export function earlierInputName({ hash }: Handle): string {
  return inputName(hash);
}

/** The dataset of that job may have been removed or replaced since. @throws RequestError */
export async function storeEarlierInput(handle: Handle): Promise<void> {
  await send(`v1/datasets/${earlierInputName(handle)}`, { method: 'PUT', body: { handle, ttlMs: KEPT_MS } });
}
