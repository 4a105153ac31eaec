/**
 * StreamProducer: appends to one stream, one after another, each of them once.
 *
 * Appends are numbered, so one that is sent again after a lost answer adds no rows. A refused append leaves its number
 * to the next one. When it remains unknown whether an append was stored, the next one uses a new producer id.
 */

import { PolarisError } from '../base/errors.ts';
import { hasCode } from '../base/failures/expected-errors.ts';
import type { AppendJson } from '../protocol/api/streams.ts';
import { readingOf, type TableReading } from '../protocol/api/table-reading.ts';
import { queryText } from './transport/answers.ts';
import type { Api } from './transport/api.ts';
import type { DataSource } from './transport/upload.ts';

/** `types` and `detect` apply to the first append; later ones are read with the types of the stream. */
export interface SendOptions extends TableReading {
  /** Media type of the source. */
  readonly contentType: string;
  /** Aborts the call, which rejects with the reason of the signal. */
  readonly signal?: AbortSignal | undefined;
  /** Called with the number of bytes sent; starts at 0 again with each retry. */
  readonly onProgress?: ((bytes: number) => void) | undefined;
}

interface PartOptions extends SendOptions {
  /** For a group of CSV records, the value spellings that the node reported for the earlier groups. */
  readonly spellings?: string | undefined;
}

/** Whether rows were refused for their values or columns. None of them is stored then. */
export function isMisfit(thrown: unknown): thrown is PolarisError {
  return hasCode(thrown, 'BAD_SCHEMA', 'BAD_DATA');
}

export class StreamProducer {
  readonly #api: Api;
  readonly #stream: string;
  #id = crypto.randomUUID();
  /** Sequence number of the last stored append. */
  #sequence = 0;
  #last: Promise<unknown> = Promise.resolve();

  constructor(api: Api, stream: string) {
    this.#api = api;
    this.#stream = stream;
  }

  /** Sends the source when the appends before it are answered. @throws PolarisError, and any error of the source */
  send(source: DataSource, options: PartOptions): Promise<AppendJson> {
    const sent = this.#last.then(() => this.#send(source, options));
    this.#last = sent.catch(() => {});
    return sent;
  }

  async #send(source: DataSource, options: PartOptions, isFirstTry = true): Promise<AppendJson> {
    const { contentType, signal, onProgress, spellings } = options;
    const unsure = { outcome: false };
    try {
      const sequence = this.#sequence + 1;
      const answer = await this.#api.upload<AppendJson>(source, {
        queue: null,
        method: 'POST',
        path: `/v1/streams/${encodeURIComponent(this.#stream)}${queryText({ ...readingOf(options) })}`,
        headers: {
          'content-type': contentType,
          'polaris-producer': this.#id,
          'polaris-sequence': String(sequence),
          ...(spellings !== undefined && { 'polaris-spellings': spellings }),
          // Declare the length, since a node does not limit concurrent appends that it knows to be small.
          ...(source instanceof Uint8Array && { 'content-length': String(source.length) }),
        },
        signal,
        onProgress,
        unsure,
      });
      this.#sequence = sequence;
      return answer;
    } catch (thrown) {
      // Neither an abort, whose reason can be any error, nor INTERNAL, which may be a garbled response, proves a
      // refusal.
      const isKnown = !unsure.outcome && signal?.aborted !== true;
      const isRefused = isKnown && thrown instanceof PolarisError && thrown.code !== 'INTERNAL';
      if (isRefused && thrown.code !== 'BAD_SEQUENCE') throw thrown;
      this.#id = crypto.randomUUID();
      this.#sequence = 0;
      // Retry under the new id, since the cluster forgets producers that have been idle for a long time.
      if (isRefused && isFirstTry) return this.#send(source, options, false);
      if (unsure.outcome && isMisfit(thrown)) {
        const detail = `a try got no answer, and the next was refused: ${thrown.detail}`;
        throw new PolarisError('OUTCOME_UNKNOWN', detail, { cause: thrown });
      }
      throw thrown;
    }
  }
}
