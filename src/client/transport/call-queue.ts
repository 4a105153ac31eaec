/**
 * CallQueue: bounds the calls of one kind that a client has in progress. Further calls wait in the order of arrival.
 *
 * Without it, `Promise.all` over thousands of calls opens a connection for each, and they time out while the node works
 * on the others. The queue itself needs no bound: it holds only calls whose promises the program holds too.
 *
 * Invariants:
 * - a call that the queue rejects was never sent;
 * - a call in progress waits for no other call of the same queue.
 */
import { type ErrorCode, PolarisError } from '../../base/errors.ts';
import { hasCode } from '../../base/failures/expected-errors.ts';

/** A call that ends with one of these errors has found no working cluster. */
const OUTAGE: readonly ErrorCode[] = ['UNREACHABLE', 'TIMED_OUT', 'NO_LEADER', 'OUTCOME_UNKNOWN', 'STOPPING'];

export interface QueueOptions {
  readonly signal?: AbortSignal | undefined;
  /** A limit on the time in the queue; none by default. */
  readonly queuedMsMax?: number | undefined;
  /** The call has less time than usual, so its failure says nothing about the others. */
  readonly isHasty?: boolean | undefined;
}

/** Starts a queued call, or rejects it. */
type Waiter = (error: PolarisError | null) => void;

export class CallQueue {
  readonly #runningMax: number;
  readonly #waiting = new Set<Waiter>();
  #runningCount = 0;
  #answeredCount = 0;

  constructor(runningMax: number) {
    this.#runningMax = runningMax;
  }

  /**
   * Makes the call when it is its turn. If it finds no working cluster, and no other call has had an answer meanwhile,
   * all queued calls fail with it. Otherwise each would use up its own time limit, one group after the other.
   */
  async run<T>(call: () => Promise<T>, options: QueueOptions = {}): Promise<T> {
    if (this.#runningCount < this.#runningMax) this.#runningCount++;
    else await this.#turn(options);
    const answeredBefore = this.#answeredCount;
    try {
      const value = await call();
      this.#answeredCount++;
      return value;
    } catch (thrown) {
      if (thrown instanceof PolarisError) {
        if (!hasCode(thrown, ...OUTAGE)) this.#answeredCount++;
        else if (this.#answeredCount === answeredBefore && options.isHasty !== true) this.#rejectAll(thrown);
      }
      throw thrown;
    } finally {
      const [next] = this.#waiting;
      if (next === undefined) this.#runningCount--;
      else next(null);
    }
  }

  #turn({ signal, queuedMsMax }: QueueOptions): Promise<void> {
    signal?.throwIfAborted();
    return new Promise((resolve, reject) => {
      const leave = (error: unknown): void => {
        this.#waiting.delete(leave);
        clearTimeout(timer);
        signal?.removeEventListener('abort', abort);
        if (error === null) resolve();
        else reject(error);
      };
      const abort = (): void => leave(signal?.reason ?? new Error('aborted'));
      const expire = (): void => leave(new PolarisError('TIMED_OUT', 'earlier requests took all the time'));
      const timer = queuedMsMax === undefined ? undefined : setTimeout(expire, queuedMsMax);
      signal?.addEventListener('abort', abort);
      this.#waiting.add(leave);
    });
  }

  #rejectAll(failure: PolarisError): void {
    // The outcome of these calls is known, and the detail of the failure may be about its own job.
    const code = failure.code === 'OUTCOME_UNKNOWN' ? 'NO_LEADER' : failure.code;
    const detail = `the request was not sent, because an earlier one has failed with ${failure.code}`;
    for (const waiter of this.#waiting) waiter(new PolarisError(code, detail, { cause: failure }));
  }
}
