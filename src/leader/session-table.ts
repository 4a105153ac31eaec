/**
 * SessionTable: the sessions of workers, as the leader knows them.
 *
 * Sessions are timed in the leader's memory. The log contains only their ends, and each quarter of the TTL without
 * contact (Suspect), so that a new leader does not wait a full TTL for a worker that was already lost.
 *
 * A worker stops its tasks ⅔ of the TTL after it *sent* the last keep-alive that was answered. A session may therefore
 * end only a full TTL after the last answer. Once a Suspect is proposed, the worker gets no answer until a Heard is
 * committed; otherwise the next leader would count silence from before that answer.
 *
 * A leader that is never idle is behind: runners may wait for it to accept their connections, so their silence may be its own
 * fault. That time does not count, up to EXCUSED_TTLS_MAX for each silence. Nodes keep their connections, which each turn reads.
 * A later end of a session is always safe.
 *
 * Time is an argument, in monotonic milliseconds.
 */
import { assert } from '../base/assert.ts';
import { SUSPECT_QUARTERS_MAX } from '../base/limits.ts';
import { isRunner } from '../base/runner-id.ts';
import type { Epoch, Incarnation, NodeId } from '../base/types.ts';
import type { WorkerTypes } from '../protocol/wire/messages.ts';

/**
 * Silence that is normal for a runner, whose claim may wait for 3/10 of the TTL. To record it would cost two log entries
 * per claim.
 */
const RUNNER_QUIET_QUARTERS = 1;

/**
 * A leader that is behind delays the end of a dead runner's session by at most so many configured TTLs. An extension of the TTL counts
 * as such a delay. With both, leaders that change each minute would record no silence, and the session would never end.
 */
export const EXCUSED_TTLS_MAX = 5;

export interface Session {
  readonly worker: NodeId;
  readonly incarnation: Incarnation;
  ttlMs: number;
  lastContactAt: number;
  /** The part of the present silence that was not counted, because the leader was behind. */
  excusedMs: number;
  /** Quarters of the TTL without contact, proposed or committed. Above 0 the worker gets no answer. */
  suspected: number;
  /** A Heard is proposed and not yet applied. */
  heardProposed: boolean;
  /** A WorkerExpire is proposed. */
  expiring: boolean;
  /** This leader has received a message from the worker. Before that, it grants no tasks to it. */
  contacted: boolean;
  /** The worker reports that it takes no new tasks. */
  draining: boolean;
  /** The operator wants the worker to drain. */
  drainRequested: boolean;
  /** From its last keep-alive. */
  types: WorkerTypes | null;
  /** This leader has received a keep-alive, so it knows whether the worker is draining. */
  keepAliveReceived: boolean;
  /** Sequence of the latest unanswered keep-alive, else 0. */
  unanswered: number;
  /** Leases that the worker reported in its last keep-alive or was informed of since. */
  knownLeases: ReadonlySet<Epoch>;
  /** Nonce of the join that opened the session, if this leader received it. */
  nonce: number | null;
}

/** What must be proposed because of a worker's silence. */
export type SessionTimeout =
  | { readonly kind: 'suspect'; readonly session: Session; readonly quarters: number }
  | { readonly kind: 'expire'; readonly session: Session; readonly reason: string };

export class SessionTable {
  readonly #ttlMs: number;
  readonly #sessions = new Map<NodeId, Session>();
  #checkedAt: number | null = null;

  constructor(ttlMs: number) {
    this.#ttlMs = ttlMs;
  }

  /** Opens a new session (`quarters` 0), or takes over one whose silence is recorded in the log. */
  open(worker: NodeId, incarnation: Incarnation, now: number, quarters: number, ttlMs = this.#ttlMs): Session {
    assert(quarters >= 0 && quarters <= SUSPECT_QUARTERS_MAX, 'the state records 0 to 3 quarters of silence');
    const session: Session = {
      worker,
      incarnation,
      ttlMs,
      lastContactAt: now - (quarters * ttlMs) / 4,
      excusedMs: 0,
      suspected: quarters,
      heardProposed: false,
      expiring: false,
      contacted: false,
      draining: false,
      drainRequested: false,
      types: null,
      keepAliveReceived: false,
      unanswered: 0,
      knownLeases: new Set(),
      nonce: null,
    };
    this.#sessions.set(worker, session);
    return session;
  }

  close(worker: NodeId, incarnation: Incarnation): void {
    if (this.#sessions.get(worker)?.incarnation === incarnation) this.#sessions.delete(worker);
  }

  get(worker: NodeId): Session | undefined {
    return this.#sessions.get(worker);
  }

  get size(): number {
    return this.#sessions.size;
  }

  all(): Iterable<Session> {
    return this.#sessions.values();
  }

  /** A request of a runner shows that it lives, even if the leader cannot answer it yet. */
  arrived(worker: NodeId, now: number): void {
    const session = this.#sessions.get(worker);
    if (session === undefined) return;
    session.lastContactAt = now;
    session.excusedMs = 0;
  }

  /** The leader's own process was suspended for a while. That time does not count as silence. */
  discountStall(stalledMs: number, now: number): void {
    // The long turns of a leader that is behind are stalls too, and must not excuse a runner beyond the bound.
    const isShort = stalledMs < this.#ttlMs / 4;
    for (const session of this.#sessions.values()) {
      if (isShort && isRunner(session.worker) && session.excusedMs >= this.#excusedMsMax(session)) continue;
      session.lastContactAt = Math.min(now, session.lastContactAt + stalledMs);
    }
  }

  /**
   * Sessions that must be suspected or expired at `now`. The caller marks those that it proposes.
   *
   * @param isBehind whether the leader has been behind since the last check
   */
  check(now: number, isBehind = false): SessionTimeout[] {
    const due: SessionTimeout[] = [];
    const behindMs = isBehind ? now - (this.#checkedAt ?? now) : 0;
    this.#checkedAt = now;
    for (const session of this.#sessions.values()) {
      if (session.expiring) continue;
      if (behindMs > 0 && isRunner(session.worker)) this.#excuse(session, behindMs, now);
      const quarters = Math.floor((4 * (now - session.lastContactAt)) / session.ttlMs);
      if (quarters > SUSPECT_QUARTERS_MAX) {
        due.push({ kind: 'expire', session, reason: `silent for ${session.ttlMs} ms` });
      } else if (quarters > session.suspected && (quarters > RUNNER_QUIET_QUARTERS || !isRunner(session.worker))) {
        due.push({ kind: 'suspect', session, quarters });
      }
    }
    return due;
  }

  #excuse(session: Session, behindMs: number, now: number): void {
    const ms = Math.min(behindMs, this.#excusedMsMax(session) - session.excusedMs);
    if (ms <= 0) return;
    session.excusedMs += ms;
    session.lastContactAt = Math.min(now, session.lastContactAt + ms);
  }

  #excusedMsMax({ ttlMs }: Session): number {
    return (1 + EXCUSED_TTLS_MAX) * this.#ttlMs - ttlMs;
  }
}
