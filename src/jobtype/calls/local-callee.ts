/**
 * LocalCallee: calls a JavaScript function in this thread. A synchronous call allocates no promise.
 */
import { isThenable } from '../../base/async/thenable.ts';
import type { Point } from '../../base/types.ts';
import { rowReader } from '../../data/rows/input-values.ts';
import { isList, isReordered, REORDERED } from './answers.ts';
import { type CallingTask, type FunctionCallee, idempotencyKey, pointsIn, type Series } from './function-callee.ts';
import type { FunctionContext, JobFunction } from './function-context.ts';

export class LocalCallee implements FunctionCallee {
  readonly #function: JobFunction<unknown>;
  /** The series in progress, each with the function that resolves it. */
  readonly #open = new Map<Series, () => void>();

  constructor(called: JobFunction<unknown>) {
    this.#function = called;
  }

  call(series: Series): Promise<void> {
    return new Promise<void>((resolve, reject) => {
      this.#open.set(series, resolve);
      this.#callAll(series).then(resolve, reject);
    }).finally(() => this.#open.delete(series));
  }

  /** Fails the calls in progress. A promise cannot be cancelled, so their later answers are ignored. */
  abandon(): void {
    for (const [series, resolve] of this.#open) {
      series.threw(series.signal.reason);
      this.#open.delete(series);
      resolve();
    }
  }

  async #callAll(series: Series): Promise<void> {
    const { start, end, signal, task } = series;
    const called = this.#function;
    const next = argumentsOf(series);
    const isChunk = task.metadata.chunk !== undefined;
    const members = membersOf(task);
    const chunkEnd = isChunk ? pointsIn(series, series).end : null;
    // Use the wall clock, so that a machine that wakes from sleep checks its lease before the next call.
    const begunAt = Date.now();
    for (let point = start; point < end && !signal.aborted; point = isChunk ? end : point + 1) {
      const context = new CallContext(members, series, point - start, chunkEnd);
      try {
        const given = isChunk ? Array.from({ length: end - start }, next) : null;
        const list = given && [...given];
        const returned = called(list ?? next(), context);
        const value = isThenable(returned) ? await returned : returned;
        if (!this.#open.has(series)) return;
        if (CallContext.isInterrupted(context)) throw signal.reason;
        if (given && list && isList(value) && isReordered(list, given, task.metadata.match))
          throw task.pauseJob(REORDERED);
        series.returned(value);
      } catch (thrown) {
        if (this.#open.has(series)) series.threw(thrown);
        return;
      }
      if (Math.abs(Date.now() - begunAt) > series.budgetMs) return;
    }
  }
}

/** Returns a function that gives the next argument each time: a row, or a point if there is no input. */
export function argumentsOf({
  start,
  points,
  batches,
  given,
}: Pick<Series, 'start' | 'points' | 'batches' | 'given'>): () => unknown {
  let at = 0;
  if (given !== undefined) return () => given.row(at++);
  if (batches === null) return () => (points === undefined ? start + at++ : points[at++]);
  const readers = batches.map((batch) => ({ read: rowReader(batch), count: batch.numRows }));
  return () => {
    while (at === readers[0]!.count) {
      readers.shift();
      at = 0;
    }
    return readers[0]!.read(at++);
  };
}

type Members = Omit<FunctionContext, 'point' | 'idempotencyKey' | 'signal' | 'take'>;

function membersOf(task: CallingTask): Members {
  return {
    job: task.job,
    params: task.metadata.params ?? {},
    attempts: task.attempts,
    secret: (name) => task.secret(name),
    retryAfter: (seconds, reason) => task.retryAfter(seconds, reason),
    pauseJob: (reason) => task.pauseJob(reason),
    nonRetryable: (reason) => task.nonRetryable(reason),
    log: (line) => task.log(line),
  };
}

class CallContext implements FunctionContext {
  readonly job: FunctionContext['job'];
  readonly point: Point;
  readonly params: FunctionContext['params'];
  readonly attempts: number;
  readonly secret: FunctionContext['secret'];
  readonly retryAfter: FunctionContext['retryAfter'];
  readonly pauseJob: FunctionContext['pauseJob'];
  readonly nonRetryable: FunctionContext['nonRetryable'];
  readonly log: FunctionContext['log'];
  readonly #series: Series;
  /** The index of the call in its series. */
  readonly #at: number;
  readonly #chunkEnd: Point | null;
  #isWatching = false;

  constructor(members: Members, series: Series, at: number, chunkEnd: Point | null) {
    this.job = members.job;
    this.point = series.points?.[at] ?? series.start + at;
    this.#at = at;
    this.params = members.params;
    this.attempts = members.attempts;
    this.secret = members.secret;
    this.retryAfter = members.retryAfter;
    this.pauseJob = members.pauseJob;
    this.nonRetryable = members.nonRetryable;
    this.log = members.log;
    this.#series = series;
    this.#chunkEnd = chunkEnd;
  }

  /** Whether the call may have returned before its work was done. */
  static isInterrupted(context: CallContext): boolean {
    return context.#isWatching && context.#series.signal.aborted;
  }

  get idempotencyKey(): string {
    const { given, task, points } = this.#series;
    return given?.keys[this.#at] ?? idempotencyKey(task, this.point, this.#chunkEnd, points?.length);
  }

  get signal(): AbortSignal {
    this.#isWatching = true;
    return this.#series.signal;
  }

  get take(): FunctionContext['take'] {
    return (estimate) =>
      this.#series.take(estimate).catch((thrown) => {
        // Count the call as interrupted: even if the function catches this error, it has not done its work.
        this.#isWatching = true;
        throw thrown;
      });
  }
}
