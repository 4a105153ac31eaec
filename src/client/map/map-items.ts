/**
 * `map`: a function over items, as a job. Each item is a row with its JSON, and each call gives one row with its point
 * and the JSON of its answer. The planner decides whether a previous job is continued.
 */
import { errorText, PolarisError } from '../../base/errors.ts';
import { badCode } from '../../jobtype/code/manifest.ts';
import { encodeValue } from '../../jobtype/code/map-values.ts';
import { checkRunName } from '../../protocol/api/named-run.ts';
import type { MapNotice } from '../../rerun/map/map-notice.ts';
import { archiveFor } from '../code/code-sender.ts';
import type { CodeSource } from '../code/code-source.ts';
import { checkExact } from '../submit/exact-metadata.ts';
import { answersOf } from './answers.ts';
import type { MapClient, MapItemsOptions } from './map-call.ts';
import { startJob } from './start-job.ts';

export type Items = Iterable<unknown> | AsyncIterable<unknown>;

export function isItems(value: unknown): value is Items {
  return Symbol.iterator in Object(value) || Symbol.asyncIterator in Object(value);
}

export async function* mapItems(
  client: MapClient,
  source: CodeSource,
  items: Items,
  options: MapItemsOptions,
  warn: (text: string) => void,
): AsyncGenerator<unknown, void, void> {
  const { chunk, match, params, python, signal } = options;
  if (options.runName !== undefined) checkRunName(options.runName);
  if (options.options?.dryRun)
    throw new PolarisError('BAD_OPTION', 'map takes no dryRun, since a dry run has no answers');
  const metadata = {
    map: true,
    ...(chunk !== undefined && { chunk }),
    ...(match !== undefined && { match }),
    ...(params && { params }),
    ...(python && { python }),
  };
  checkExact({ metadata });
  const code = await archiveFor(source, async () => ({ metadata }));
  const { kind, label } = code.manifest;
  if (kind !== 'function' && kind !== 'python') throw badCode(`map needs a function, and ${label} is a folder`);
  const texts = await textsOf(items, signal);
  if (texts.length === 0) return;
  const warnOf = (notice: MapNotice): void => {
    if (notice.kind !== 'stored' && notice.kind !== 'other-items') warn(`${label}: ${notice.text}`);
  };
  const job = await startJob(client, { code, metadata, items: texts, options, notify: options.onNotice ?? warnOf });
  options.onJob?.(job);
  yield* answersOf(client, job.id, texts, signal);
}

async function textsOf(items: Items, signal: AbortSignal | undefined): Promise<string[]> {
  const texts: string[] = [];
  const add = (item: unknown): void => {
    signal?.throwIfAborted();
    try {
      texts.push(encodeValue(item));
    } catch (cause) {
      throw new PolarisError('BAD_DATA', `item ${texts.length} cannot be sent: ${errorText(cause)}`, { cause });
    }
  };
  if (Symbol.iterator in Object(items)) for (const item of items as Iterable<unknown>) add(item);
  else for await (const item of items) add(item);
  return texts;
}
