/**
 * DurableState: the term and vote on disk, the write in flight, and the messages that wait for it.
 *
 * A message that depends on a term, a vote or an entry is held until that is durable. The leader's appends are the
 * exception: they make no claim about the leader's own disk, so they are sent in parallel with its write (Raft thesis
 * §10.2.1).
 *
 * Invariants:
 * - one write at a time;
 * - one write contains term, vote and all unsaved entries;
 * - a held message is sent only after the state it depends on is durable.
 */
import { assert, must } from '../../base/assert.ts';
import type { LogIndex, NodeId, Term } from '../../base/types.ts';
import type { RaftLog } from './log.ts';
import type { HardState, RaftMessage, Write } from './types.ts';

export class DurableState {
  readonly #log: RaftLog;
  #saved: HardState;
  /** The state that will be durable after the write in flight, or null if no write is in flight. */
  #writing: HardState | null = null;
  /** A snapshot of this node's state machine is being written, which excludes other writes. */
  #compacting = false;
  #ticks = 0;
  /** The commit index on disk must reach at least this index. */
  #commitRequired: LogIndex = 0;
  #held: RaftMessage[] = [];
  /** The messages that are ready to be sent. */
  #outgoing: RaftMessage[] = [];

  constructor(log: RaftLog, saved: HardState) {
    this.#log = log;
    this.#saved = saved;
  }

  /** Ticks since the write in flight began. */
  get writeTicks(): number {
    return this.#ticks;
  }

  get hasOutgoing(): boolean {
    return this.#outgoing.length > 0;
  }

  tick(): void {
    if (this.#writing !== null || this.#compacting) this.#ticks++;
  }

  compacting(): void {
    assert(this.#writing === null && !this.#compacting, 'one write at a time');
    this.#compacting = true;
    this.#ticks = 0;
  }

  compacted(): void {
    this.#compacting = false;
    this.#ticks = 0;
  }

  holdsVote(term: Term, vote: NodeId | null): boolean {
    return this.#saved.term === term && this.#saved.vote === vote;
  }

  /** Sends the message if all it depends on is durable, else holds it. `term` and `vote` are the current ones. */
  send(message: RaftMessage, term: Term, vote: NodeId | null): void {
    if (this.#maySend(message, term, vote)) this.#outgoing.push(message);
    else this.#hold(message);
  }

  #maySend(message: RaftMessage, term: Term, vote: NodeId | null): boolean {
    // A pre-vote request promises nothing, so it need not wait for the disk.
    if (message.type === 'pre-vote') return true;
    if (!this.holdsVote(term, vote)) return false;
    return message.type !== 'append-reply' || message.rejected || message.index <= this.#log.persisted;
  }

  /**
   * Replaces an earlier message of the same type to the same node, so that a slow disk does not accumulate messages.
   */
  #hold(message: RaftMessage): void {
    const same = this.#held.findIndex((held) => held.type === message.type && held.to === message.to);
    const held = this.#held[same];
    if (held === undefined) this.#held.push(message);
    else if (!supersedes(held, message)) this.#held[same] = message;
  }

  /**
   * Forces the commit index to disk, as after a configuration change. After a restart, a node that did not know about
   * the change might need votes from members that it removed.
   */
  requireCommit(index: LogIndex): void {
    this.#commitRequired = Math.max(this.#commitRequired, index);
  }

  /** Discards the held messages when the term changes, because they belong to the old term. */
  dropHeld(): void {
    this.#held = [];
  }

  takeOutgoing(): RaftMessage[] {
    const outgoing = this.#outgoing;
    this.#outgoing = [];
    return outgoing;
  }

  takeWrite(now: HardState): Write | null {
    if (this.#writing !== null || this.#compacting) return null;
    const isVoteNew = !this.holdsVote(now.term, now.vote);
    const isCommitDue = this.#saved.commit < this.#commitRequired;
    if (!isVoteNew && !isCommitDue && !this.#log.hasUnsaved) {
      assert(this.#held.length === 0, 'no message is held without a pending write');
      return null;
    }
    const { entries, snapshot } = this.#log.takeWrite();
    // The commit index is saved along with other changes. It normally causes no write of its own, because the leader
    // resends it after a restart.
    const hardState = isVoteNew || now.commit !== this.#saved.commit ? now : null;
    assert(now.term >= this.#saved.term, 'the term on disk never decreases');
    this.#writing = hardState ?? this.#saved;
    this.#ticks = 0;
    const messages = this.#held;
    this.#held = [];
    return { hardState, entries, snapshot, messages };
  }

  /** Records that the write in flight is durable, and releases the messages that waited for it. */
  written(term: Term, vote: NodeId | null): void {
    this.#saved = must(this.#writing, 'a write was in flight');
    this.#writing = null;
    this.#ticks = 0;
    this.#log.written();
    const held = this.#held;
    this.#held = [];
    for (const message of held) this.send(message, term, vote);
  }
}

/** Returns true if the held reply acknowledges more than the new one. */
function supersedes(held: RaftMessage, message: RaftMessage): boolean {
  return (
    held.type === 'append-reply' &&
    message.type === 'append-reply' &&
    !held.rejected &&
    !message.rejected &&
    held.index > message.index
  );
}
