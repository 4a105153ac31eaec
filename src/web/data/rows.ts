/**
 * The first rows of what the node streams; the rest is not transferred.
 */

import { RAW_TYPE } from '../../protocol/api/program-result.ts';
import { firstRows, type Rows } from './first-rows.ts';
import type { RequestOptions } from './request.ts';
import { cutOff, REPORT, read, send } from './request.ts';

export interface RowsRequest extends RequestOptions {
  readonly path: string;
  readonly rowsMax: number;
}

/** @throws RequestError */
export async function readRows({ path, rowsMax, ...options }: RowsRequest): Promise<Rows> {
  if (REPORT !== null) return read(path);
  const ending = new AbortController();
  const accept = 'application/x-ndjson';
  const response = await send(path, { ...options, accept, signal: ending.signal });
  try {
    return await firstRows(chunksOf(response), rowsMax);
  } finally {
    ending.abort();
  }
}

/** The beginning of bytes that are probably text, with `…` if more follows. @throws RequestError */
export async function readBeginning(path: string, lengthMax: number): Promise<string> {
  const ending = new AbortController();
  const response = await send(path, { accept: RAW_TYPE, signal: ending.signal });
  const decoder = new TextDecoder();
  let text = '';
  for await (const chunk of chunksOf(response)) {
    text += decoder.decode(chunk, { stream: true });
    if (text.length > lengthMax) break;
  }
  ending.abort();
  return text.length > lengthMax ? `${text.slice(0, lengthMax)}…` : text;
}

/** Not every browser can iterate over the body itself. */
async function* chunksOf({ body }: Response): AsyncGenerator<Uint8Array> {
  const reader = body?.getReader();
  for (;;) {
    const { done = true, value } = (await reader?.read().catch(cutOff)) ?? {};
    if (done || value === undefined) return;
    yield value;
  }
}
