/**
 * `map` and `mapIterable`: p-map for a script that may crash. p-map itself pulls the rows and orders the answers, so
 * its rules hold, and each call has the context of its caller. A node beside the script records the answers.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import pMap, { pMapIterable, pMapSkip, pMapStop } from 'p-map';
import { hasCode } from '../../base/failures/expected-errors.ts';
import { mapSkip, mapStop, withOwnSymbols } from './answer-codec.ts';
import { callerOf } from './identity.ts';
import {
  type Control,
  check,
  type LocalMapOptions,
  type MapInput,
  type MapIterableOptions,
  type Mapper,
  type ResumableOptions,
} from './options.ts';
import { RecordedMapper, UncertainRow } from './recorded-mapper.ts';
import { RejectedRow, readRows } from './rows.ts';
import type { CallSite } from './setup.ts';

/** Set while a mapper runs. Nested calls are not recorded, since the outer row's answer covers them. */
const insideMapper = new AsyncLocalStorage<true>();
/** Number of open calls. `insideMapper` is disabled at 0, because it slows down all promises of the process. */
let openCount = 0;

type WithErrors = { readonly returnErrors: true };

/**
 * Calls the mapper for each row, and resolves with the answers in order. After a crash or an error, the next run of the
 * script calls it only for the rows that are not done.
 *
 * @throws the mapper's own error
 */
export function map<Row, Answer>(
  input: MapInput<Row>,
  mapper: Mapper<Row, Answer>,
  options: LocalMapOptions<Row> & WithErrors,
): Promise<(Exclude<Answer, Control> | Error)[]>;
export function map<Row, Answer>(
  input: MapInput<Row>,
  mapper: Mapper<Row, Answer>,
  options?: LocalMapOptions<Row>,
): Promise<Exclude<Answer, Control>[]>;
export async function map<Row>(
  input: MapInput<Row>,
  mapper: Mapper<Row, unknown>,
  options: LocalMapOptions<Row> = {},
): Promise<unknown[]> {
  check(input, mapper, { ...options, backpressure: undefined });
  const { stopOnError = true, concurrency = Infinity, buffersize = Infinity } = options;
  const mapping = new Mapping(mapper, options, stopOnError);
  try {
    const rows = await mapping.open(input, callerOf(map));
    const answers = await pMap(rows, mapping.map, {
      concurrency: Math.min(concurrency, buffersize),
      stopOnError,
      signal: mapping.signal,
    });
    await mapping.finish();
    return answers;
  } finally {
    await mapping.close();
  }
}

/** Does what `map` does, and yields each answer as it arrives. Leaving the loop stops the call. */
export function mapIterable<Row, Answer>(
  input: MapInput<Row>,
  mapper: Mapper<Row, Answer>,
  options: MapIterableOptions<Row> & WithErrors,
): AsyncIterable<Exclude<Answer, Control> | Error>;
export function mapIterable<Row, Answer>(
  input: MapInput<Row>,
  mapper: Mapper<Row, Answer>,
  options?: MapIterableOptions<Row>,
): AsyncIterable<Exclude<Answer, Control>>;
export function mapIterable<Row>(
  input: MapInput<Row>,
  mapper: Mapper<Row, unknown>,
  options: MapIterableOptions<Row> = {},
): AsyncIterable<unknown> {
  check(input, mapper, options);
  const { concurrency = Infinity, backpressure = concurrency, buffersize = Infinity, preserveOrder = true } = options;
  const limits = {
    concurrency: Math.min(concurrency, buffersize),
    backpressure: Math.min(backpressure, buffersize),
    preserveOrder,
  };
  const caller = callerOf(mapIterable);
  return {
    async *[Symbol.asyncIterator]() {
      const mapping = new Mapping(mapper, options, false);
      let answers: AsyncIterator<unknown> | undefined;
      try {
        answers = pMapIterable(await mapping.open(input, caller), mapping.map, limits)[Symbol.asyncIterator]();
        for (;;) {
          const { done, value } = await mapping.unlessAborted(answers.next());
          if (done) return await mapping.finish();
          yield value;
        }
      } finally {
        void answers?.return?.();
        await mapping.close();
      }
    },
  };
}

/** What `map` and `mapIterable` add to p-map for one call. */
class Mapping<Row> {
  readonly #mapper: Mapper<Row, unknown>;
  readonly #options: ResumableOptions<Row>;
  readonly #defersUncertain: boolean;
  readonly #controller = new AbortController();
  /** This signal aborts with the user's signal, and when the node fails the call. */
  readonly signal = this.#controller.signal;
  #recorded: RecordedMapper<Row> | null = null;
  #uncertain: UncertainRow | undefined;
  #reject: (reason: unknown) => void = () => {};

  /** @param defersUncertain the error of an uncertain row is thrown when the other rows are done */
  constructor(mapper: Mapper<Row, unknown>, options: ResumableOptions<Row>, defersUncertain: boolean) {
    options.signal?.throwIfAborted();
    options.signal?.addEventListener('abort', this.#onAbort);
    this.#mapper = mapper;
    this.#options = options;
    this.#defersUncertain = defersUncertain;
    openCount++;
  }

  /** Resolves with the input for p-map. */
  async open(input: MapInput<Row>, caller: CallSite | null): Promise<Iterable<Row>> {
    const rows = this.#options.buffersize === undefined ? await this.unlessAborted(readRows(input, this.signal)) : null;
    if (rows?.length !== 0 && insideMapper.getStore() === undefined) {
      this.#recorded = new RecordedMapper(
        { mapper: this.#mapper, call: this.#call, caller },
        rows,
        this.#options,
        this.#abort,
      );
      await this.unlessAborted(this.#recorded.opened);
    }
    return rows ?? (input as Iterable<Row>);
  }

  readonly map = async (row: Row, index: number): Promise<unknown> => {
    try {
      const answer = await (this.#recorded?.map(row, index) ?? this.#callUnrecorded(row, index));
      return answer === mapSkip ? pMapSkip : answer === mapStop ? pMapStop : answer;
    } catch (thrown) {
      if (this.#options.returnErrors)
        return thrown instanceof Error ? thrown : new Error(String(thrown), { cause: thrown });
      if (!this.#defersUncertain || !(thrown instanceof UncertainRow)) throw thrown;
      this.#uncertain ??= thrown;
      return pMapSkip;
    }
  };

  /** Awaits the promise, or rejects on abort. Only one caller may wait at a time. */
  unlessAborted<T>(promise: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#reject = reject;
      promise.then(resolve, reject);
      this.signal.throwIfAborted();
    });
  }

  /** Completes the call after p-map has delivered its whole result. */
  async finish(): Promise<void> {
    await this.#recorded?.close(true);
    // The node reports lost files when the call closes.
    if (hasCode(this.signal.reason, 'FAILED_RANGES')) throw this.signal.reason;
    if (this.#uncertain !== undefined) throw this.#uncertain;
  }

  async close(): Promise<void> {
    this.#options.signal?.removeEventListener('abort', this.#onAbort);
    if (--openCount === 0) insideMapper.disable();
    await this.#recorded?.close(false);
  }

  readonly #call = (row: Row, index: number): unknown =>
    row instanceof RejectedRow ? Promise.reject(row.reason) : insideMapper.run(true, this.#mapper, row, index);

  async #callUnrecorded(row: Row, index: number): Promise<unknown> {
    for (let attempt = 1; ; attempt++) {
      try {
        return withOwnSymbols(await this.#call(row, index));
      } catch (thrown) {
        if (attempt >= (this.#options.attempts ?? 1)) throw thrown;
      }
    }
  }

  readonly #onAbort = (): void => this.#abort(this.#options.signal?.reason);

  readonly #abort = (reason: unknown): void => {
    this.#controller.abort(reason);
    this.#reject(reason);
    void this.#recorded?.close(false);
  };
}
