/**
 * VoterClocks: what the wall clocks of the voters say, and how long the cluster has run according to its last leader.
 *
 * The leader sends a question to all voters each second. A wall clock was read between the question and its answer, which
 * gives bounds for its difference to the leader's monotonic clock. The time of the cluster counts as wrong only if it is
 * outside the bounds of a majority, all on the same side. So a minority of wrong clocks has no effect, even if other voters
 * are down.
 */
import type { NodeId, Term } from '../base/types.ts';
import type { Clock } from '../protocol/interfaces/env.ts';
import type { ClockMessage } from '../protocol/wire/messages.ts';
import type { ClockView } from '../state/model/views.ts';
import { SLEW_RATE } from './leader-clock.ts';

const ASK_EVERY_MS = 1_000;
/** Until a majority has answered, which a new leader waits for. */
const ASK_FIRST_MS = 100;
/** An answer counts for this long: some lost messages do no harm, and a clock that was set is soon known. */
const READING_MS_MAX = 5_000;

/** A wall clock minus the monotonic clock of this node is between `low` and `high`. */
interface Reading {
  readonly low: number;
  readonly high: number;
  readonly at: number;
}

export interface VoterClocksOptions {
  readonly id: NodeId;
  readonly clock: Clock;
  readonly send: (to: NodeId, message: ClockMessage) => void;
}

export class VoterClocks {
  readonly #options: VoterClocksOptions;
  readonly #readings = new Map<NodeId, Reading>();
  #round = 0;
  #askedAt = Number.NEGATIVE_INFINITY;
  /** `elapsedMs` of the cluster minus the monotonic clock; null: no leader has sent it. */
  #elapsedOffset: number | null = null;
  #heardAt = 0;
  #recorded: ClockView | null = null;
  #recordedTerm: Term = 0;

  constructor(options: VoterClocksOptions) {
    this.#options = options;
  }

  /** How long the cluster has run (`ClockView.elapsedMs`), as the last leader sent it. Null since the start of this process. */
  get elapsedMs(): number | null {
    return this.#elapsedOffset === null ? null : this.#options.clock.now() + this.#elapsedOffset;
  }

  /**
   * Called by the leader at any time; sends a question when it is due.
   * @param elapsedMs null until it has applied the entries of earlier leaders, which may change what it heard
   */
  ask(voters: readonly NodeId[], elapsedMs: number | null): void {
    const { id, clock, send } = this.#options;
    const now = clock.now();
    if (now - this.#askedAt < (this.isKnown(voters) ? ASK_EVERY_MS : ASK_FIRST_MS)) return;
    this.#askedAt = now;
    this.#round += 1;
    // It may lead again, and its clock was adjusted meanwhile.
    if (elapsedMs !== null) this.#follow(elapsedMs);
    for (const known of this.#readings.keys()) if (!voters.includes(known)) this.#readings.delete(known);
    const question = { type: 'clock', round: this.#round, elapsedMs: elapsedMs && Math.floor(elapsedMs) } as const;
    for (const voter of voters) if (voter !== id) send(voter, question);
  }

  /** @param isLeading whether the sender leads the present term: a deposed leader may have another elapsed time */
  message(from: NodeId, message: ClockMessage, isLeading: boolean): void {
    const { clock, send } = this.#options;
    const now = clock.now();
    if (message.type === 'clock') {
      if (message.elapsedMs !== null && isLeading) this.#heard(message.elapsedMs, now);
      return send(from, { type: 'clock-reply', round: message.round, wallMs: Math.floor(clock.wall()) });
    }
    // The time of an earlier question is forgotten.
    if (message.round !== this.#round) return;
    this.#readings.set(from, { low: message.wallMs - now, high: message.wallMs - this.#askedAt, at: now });
  }

  /**
   * Must be called after each applied entry, with its term. The first entry of a term with a time replaces what was heard
   * before: its leader may have been restarted, and then it does not know how long the cluster has run since the last entry.
   * Lifetimes that began in its term would end early by the time of the voters that do know.
   */
  applied(term: Term, clock: ClockView): void {
    // Each entry with a time makes a new view, even if the time is the same.
    if (clock === this.#recorded) return;
    this.#recorded = clock;
    if (term === this.#recordedTerm) return;
    this.#recordedTerm = term;
    if (this.#elapsedOffset !== null) this.#follow(clock.elapsedMs);
  }

  #follow(elapsedMs: number): void {
    this.#heardAt = this.#options.clock.now();
    this.#elapsedOffset = elapsedMs - this.#heardAt;
  }

  /** A message that was read late understates the time, but no leader slows its clock by more than SLEW_RATE. */
  #heard(elapsedMs: number, now: number): void {
    const lowest = (this.#elapsedOffset ?? Number.NEGATIVE_INFINITY) - (now - this.#heardAt) * SLEW_RATE;
    this.#elapsedOffset = Math.max(lowest, elapsedMs - now);
    this.#heardAt = now;
  }

  /** Whether the clocks of a majority are known. */
  isKnown(voters: readonly NodeId[]): boolean {
    return this.#read(voters).length >= majorityOf(voters);
  }

  /** By how much a time is behind a majority of the clocks; negative if it is ahead, and 0 if no majority says so. */
  errorMs(voters: readonly NodeId[], time: number): number {
    const offset = time - this.#options.clock.now();
    const readings = this.#read(voters);
    const nth = majorityOf(voters) - 1;
    const low = readings.map((one) => one.low).sort((one, other) => other - one)[nth];
    const high = readings.map((one) => one.high).sort((one, other) => one - other)[nth];
    if (low === undefined || high === undefined) return 0;
    return Math.max(0, low - offset) + Math.min(0, high - offset);
  }

  #read(voters: readonly NodeId[]): Reading[] {
    const { id, clock } = this.#options;
    const now = clock.now();
    const own = clock.wall() - now;
    return voters.flatMap((voter) => {
      if (voter === id) return [{ low: own, high: own, at: now }];
      const reading = this.#readings.get(voter);
      return reading === undefined || now - reading.at > READING_MS_MAX ? [] : [reading];
    });
  }
}

function majorityOf(voters: readonly NodeId[]): number {
  return Math.floor(voters.length / 2) + 1;
}
