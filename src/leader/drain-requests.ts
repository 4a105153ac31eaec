/**
 * DrainRequests: requests to drain workers (`worker drain`) that wait for the worker's confirmation.
 *
 * The request is stored only in the session and in the worker, which repeats it in every keep-alive, so a new leader
 * learns it from the worker. The operator gets an answer only after the worker has confirmed, because until then a
 * leader change could lose the request.
 */
import { PolarisError } from '../base/errors.ts';
import type { NodeId } from '../base/types.ts';
import type { Done } from '../protocol/interfaces/node-api.ts';
import type { Session } from './session-table.ts';

/**
 * How long a request waits for the worker's confirmation: a few keep-alives, and less than the timeout of a forwarded
 * request.
 */
export const DRAIN_CONFIRM_MS = 5_000;

interface PendingDrain {
  readonly session: Session;
  readonly draining: boolean;
  readonly done: Done<void>;
  readonly until: number;
}

export class DrainRequests {
  #pending: PendingDrain[] = [];

  /** Asks the worker to start or stop draining, and calls back once it has confirmed. */
  add(session: Session, draining: boolean, now: number, done: Done<void>): void {
    session.drainRequested = draining;
    this.#answer(
      (one) => one.session === session && one.draining !== draining,
      () => new PolarisError('WRONG_STATE', `a later request for worker ${session.worker} replaced this one`),
    );
    if (session.keepAliveReceived && session.draining === draining) return done({ ok: true, value: undefined });
    this.#pending.push({ session, draining, done, until: now + DRAIN_CONFIRM_MS });
  }

  /**
   * Completes the requests that a keep-alive confirms. The first keep-alive also tells a new leader whether the worker
   * is draining.
   */
  keepAlive(session: Session, draining: boolean): void {
    const isWaitedFor = this.#pending.some((one) => one.session === session);
    if (!session.keepAliveReceived && !isWaitedFor) session.drainRequested = draining;
    session.keepAliveReceived = true;
    session.draining = draining;
    this.#answer(
      (one) => one.session === session && one.draining === draining,
      () => null,
    );
  }

  ended(worker: NodeId): void {
    this.#answer(
      ({ session }) => session.worker === worker,
      () => new PolarisError('NOT_FOUND', `worker ${worker} has left`),
    );
  }

  tick(now: number): void {
    this.#answer(
      ({ until }) => until <= now,
      ({ session: { worker } }) =>
        new PolarisError('TIMED_OUT', `worker ${worker} did not confirm within ${DRAIN_CONFIRM_MS} ms; ask again`),
    );
  }

  close(): void {
    this.#answer(
      () => true,
      () => new PolarisError('OUTCOME_UNKNOWN'),
    );
  }

  #answer(matches: (one: PendingDrain) => boolean, error: (one: PendingDrain) => PolarisError | null): void {
    const meant = this.#pending.filter(matches);
    if (meant.length === 0) return;
    this.#pending = this.#pending.filter((one) => !meant.includes(one));
    for (const one of meant) {
      const reason = error(one);
      one.done(reason === null ? { ok: true, value: undefined } : { ok: false, error: reason });
    }
  }
}
