/**
 * Reads the answers of a `map` in order, and finds out why an item has none.
 *
 * Invariants:
 * - The answer at an index is that of the item at this index. Where it is missing, the call throws.
 * - The last answer is yielded only if the job has succeeded, and the run is over by then.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { PolarisError } from '../../base/errors.ts';
import { unless } from '../../base/failures/expected-errors.ts';
import { CLIENT_RETRY_MS_MAX } from '../../base/limits.ts';
import { abridged } from '../../base/text/cut-text.ts';
import { decodeValue } from '../../jobtype/code/map-values.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { markDelivered } from '../../rerun/unread-result.ts';
import { isUnverified } from '../../state/model/success.ts';
import type { MapClient } from './map-call.ts';

/** Maximum characters of an item in an error message, so that it fits on one line. */
const ITEM_TEXT_LENGTH = 200;
const AMEND_ADVICE = 'If you change the code, pass amend: true to keep the answers so far';

/** An item of `map` has no answer. All answers before it were yielded. */
export class RowFailedError extends PolarisError {
  /** Id of the job. */
  readonly job: string;
  readonly index: number;
  readonly input: unknown;

  constructor(job: string, index: number, item: string, error: string) {
    super(
      'FAILED_RANGES',
      `item ${index} of job ${job}, ${abridged(item, ITEM_TEXT_LENGTH)}, has failed: ${error}\n${AMEND_ADVICE}`,
    );
    this.job = job;
    this.index = index;
    this.input = decodeValue(item);
  }
}

export async function* answersOf(
  client: MapClient,
  id: string,
  texts: readonly string[],
  signal: AbortSignal | undefined,
): AsyncGenerator<unknown, void, void> {
  let next = 0;
  // Poll the job too: the result stream stays silent if the job pauses itself or no answer follows a failed item.
  const [stalled, left] = [new AbortController(), new AbortController()];
  void untilStalled(client, id, () => next, left.signal).then(() => stalled.abort());
  try {
    for await (const batch of client.results.follow(id, { stop: stalled.signal, ...(signal && { signal }) })) {
      const [points, answers] = [batch.getChild('point'), batch.getChild('answer')];
      for (let row = 0; row < batch.numRows; row++, next++) {
        signal?.throwIfAborted();
        if (Number(points?.get(row)) !== next) throw await whyMissing(client, id, next, texts);
        const answer = decodeValue(answers?.get(row));
        // A reader that knows the number of items never asks for the end.
        if (next === texts.length - 1) await endRun(client, id, signal);
        yield answer;
      }
    }
  } finally {
    left.abort();
  }
  if (next < texts.length) throw await whyMissing(client, id, next, texts);
}

/** Waits for the job's end, which follows its last answer, since the next call would join a job that still runs. */
async function endRun(client: MapClient, id: string, signal: AbortSignal | undefined): Promise<void> {
  const job = await client.wait(id, { untilStalled: true, ...(signal && { signal }) });
  if (isUnverified(job)) {
    const why = `job ${id} is done, but has not succeeded: ${job.flaws?.join('; ') ?? `see polaris job show ${id}`}`;
    throw new PolarisError('WRONG_STATE', `${why}\nPass again: true to run all items`);
  }
  // The job has the label if it was submitted with another token, or to a node that is not upgraded yet.
  await markDelivered(client, job).catch(unless('FORBIDDEN'));
}

/**
 * Waits until the job ends or pauses itself, or the next item fails. Errors are ignored here, since the result's reader
 * reports an unreachable cluster.
 */
async function untilStalled(client: MapClient, id: string, next: () => number, left: AbortSignal): Promise<void> {
  const failed = new AbortController();
  const signal = AbortSignal.any([left, failed.signal]);
  const onLook = async ({ progress }: JobJson): Promise<void> => {
    if (progress.failed + progress.uncertain > 0 && (await errorOf(client, id, next())) !== null) failed.abort();
  };
  while (!signal.aborted) {
    try {
      await client.wait(id, { untilStalled: true, onLook, signal });
      return;
    } catch {
      await sleep(CLIENT_RETRY_MS_MAX, undefined, { signal }).catch(() => {});
    }
  }
}

/** Resolves with null unless the item has failed or is uncertain. */
async function errorOf(client: MapClient, id: string, index: number): Promise<string | null> {
  const { failed, uncertain } = await client.failures(id, { range: [index, index + 1] });
  const has = ({ start, end }: { start: number; end: number }): boolean => start <= index && index < end;
  const unknown = `it may have taken effect; polaris job retry ${id} --uncertain runs it again`;
  return failed.find(has)?.error ?? (uncertain.some(has) ? unknown : null);
}

async function whyMissing(
  client: MapClient,
  id: string,
  index: number,
  texts: readonly string[],
): Promise<PolarisError> {
  const error = await errorOf(client, id, index);
  if (error !== null) return new RowFailedError(id, index, texts[index] ?? 'null', error);
  const { state, reason, progress } = await client.show(id);
  const advice = state === 'cancelled' ? 'Pass amend: true to keep the answers so far' : AMEND_ADVICE;
  return new PolarisError(
    'WRONG_STATE',
    `item ${index} has no answer: job ${id} is ${state}${reason === null ? '' : `: ${reason}`}${progress.done > 0 ? `\n${advice}` : ''}`,
  );
}
