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
import { CallWindow } from './call-window.ts';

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
  readonly #window: CallWindow;
  readonly #waiting = new Set<Waiter>();
  #answeredCount = 0;

  /** With a lower `runningMin`, the queue starts with that many calls, and sends more while the answers are quick. */
  constructor(runningMax: number, runningMin = runningMax) {
    this.#window = new CallWindow(runningMin, runningMax);
  }

  /**
   * Makes the call when it is its turn. If it finds no working cluster, and no other call has had an answer meanwhile,
   * all queued calls fail with it. Otherwise each would use up its own time limit, one group after the other.
   */
  async run<T>(call: () => Promise<T>, options: QueueOptions = {}): Promise<T> {
    const ticket = {};
    if (this.#window.hasRoom) this.#window.enter(ticket);
    else await this.#turn(ticket, options);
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
      this.#window.leave(ticket);
      for (const next of this.#waiting) {
        if (!this.#window.hasRoom) break;
        next(null);
      }
    }
  }

  #turn(ticket: object, { signal, queuedMsMax }: QueueOptions): Promise<void> {
    signal?.throwIfAborted();
    return new Promise((resolve, reject) => {
      const leave = (error: unknown): void => {
        this.#waiting.delete(leave);
        clearTimeout(timer);
        signal?.removeEventListener('abort', abort);
        if (error !== null) return reject(error);
        this.#window.enter(ticket);
        resolve();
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
