/**
 * Raft checker: checks the messages, disks and applied entries of all voters, at every step.
 *
 * It does not use the state of the Raft core: a leader is known by its heartbeats, a vote by its reply, a log by what
 * became durable, and a commit by what was applied.
 *
 * Checked: election safety · one vote per term, across crashes · nothing is sent before it is synced · log matching ·
 * leader completeness · state machine safety · committed entries are on a majority of disks and never change · term,
 * commit and applied index only grow, in order.
 */

import { must } from '../../src/base/assert.ts';
import type { LogIndex, NodeId, Term } from '../../src/base/types.ts';
import { nodeIdOf } from '../../src/node/core/membership/member-id.ts';
import type { WireMessage } from '../../src/protocol/wire/messages.ts';
import type { BasicStatus, Entry, RaftMessage } from '../../src/raft/core/types.ts';
import type { StoreBatch } from '../../src/raft/store/types.ts';
import type { DurableLog } from './disk.ts';
import type { MembershipModel } from './membership-model.ts';
import type { Process } from './process.ts';
import { expectThat } from './violation.ts';

interface Seen {
  readonly life: number;
  term: Term;
  commit: LogIndex;
  applied: LogIndex;
  /** Whether it has led in this term. */
  leading: boolean;
}

interface Voter {
  readonly log: () => DurableLog;
  /** What its disk held when it was removed. */
  wiped: DurableLog | null;
  seen: Seen | null;
}

/** An entry and the term of its predecessor: by induction, equal pairs mean equal logs up to there. */
interface Link {
  readonly record: Uint8Array;
  readonly previousTerm: Term;
}

/** Formation is a virtual snapshot at index 1, term 1. */
const FORMED_INDEX = 1;
const FORMED_TERM = 1;

function same(a: Uint8Array, b: Uint8Array): boolean {
  return a === b || Buffer.compare(a, b) === 0;
}

export class RaftChecker {
  readonly #voters = new Map<NodeId, Voter>();
  readonly #leaders = new Map<Term, NodeId>();
  readonly #votes = new Map<string, NodeId>();
  readonly #links = new Map<LogIndex, Map<Term, Link>>();
  /** Entry i + 2: the first index after formation is 2. */
  readonly #committed: Entry[] = [];
  readonly #membership: MembershipModel;
  readonly #applied: (entry: Entry) => void;

  /** `applied` is called once for each entry, in order, when the first node applied it. */
  constructor(membership: MembershipModel, applied: (entry: Entry) => void) {
    this.#membership = membership;
    this.#applied = applied;
  }

  get lastCommitted(): LogIndex {
    return FORMED_INDEX + this.#committed.length;
  }

  get leaderCount(): number {
    return this.#leaders.size;
  }

  addVoter(id: NodeId, log: () => DurableLog): void {
    this.#voters.set(id, { log, wiped: null, seen: null });
  }

  /** Call this before the disk is removed. */
  wiped(id: NodeId): void {
    const voter = this.#voters.get(id);
    if (voter !== undefined) voter.wiped = voter.log();
  }

  // ---- messages -----------------------------------------------------------------------------------------------------

  sent(process: Process, message: WireMessage): void {
    switch (message.type) {
      case 'heartbeat':
      case 'append':
        return this.#leads(message);
      case 'vote':
        return this.#speaksOfVote(message, message.from, 'asks for votes');
      case 'vote-reply':
        return message.granted ? this.#speaksOfVote(message, message.to, 'grants its vote') : undefined;
      case 'append-reply':
        return message.rejected ? undefined : this.#acknowledges(process, message.from, message.index);
      default:
        return;
    }
  }

  #leads(message: RaftMessage): void {
    const { term, from } = message;
    const leader = this.#leaders.get(term);
    if (leader === from) return;
    expectThat(leader === undefined, () => `election safety: ${leader} and ${from} both lead term ${term}`);
    this.#leaders.set(term, from);
    const log = this.#log(from);
    for (let index = FORMED_INDEX + 1; index <= this.lastCommitted; index++) {
      const entry = must(this.#committed[index - FORMED_INDEX - 1], 'a committed entry');
      if (entry.term > term) break;
      const own = log.entry(index);
      const held = own === undefined ? log.holds(index) : own.term === entry.term;
      expectThat(held, () => `leader completeness: ${from} leads term ${term} without the committed entry ${index}`);
    }
  }

  /** Term and vote must be durable before they are sent, and a voter has one vote per term. */
  #speaksOfVote(message: RaftMessage, candidate: NodeId, deed: string): void {
    const { term, from } = message;
    const key = `${from} in term ${term}`;
    const before = this.#votes.get(key);
    expectThat(before === undefined || before === candidate, () => `two votes: ${key} for ${before} and ${candidate}`);
    this.#votes.set(key, candidate);
    const hardState = this.#log(from).hardState;
    const synced =
      hardState !== null && (hardState.term > term || (hardState.term === term && hardState.vote === candidate));
    expectThat(
      synced,
      () => `unsynced vote: ${from} ${deed} in term ${term}, its disk says ${JSON.stringify(hardState)}`,
    );
  }

  #acknowledges(process: Process, from: NodeId, index: LogIndex): void {
    const log = this.#log(from);
    const last = log.lastIndex;
    expectThat(index <= last, () => `unsynced ack: ${process.id} acknowledges ${index}, its disk ends at ${last}`);
  }

  // ---- disks --------------------------------------------------------------------------------------------------------

  durable(process: Process, batch: StoreBatch, log: DurableLog): void {
    for (const entry of batch.entries ?? []) {
      const previous = log.entry(entry.index - 1)?.term ?? this.#termBelow(log, entry.index - 1);
      if (previous !== null) this.#link(process.id, entry, previous);
      this.#keepsCommitted(process.id, entry);
    }
  }

  /** A process starts with the contents of its disk, unacknowledged writes included. */
  opened(process: Process, log: DurableLog): void {
    for (const entry of log.entries) {
      const previous = log.entry(entry.index - 1)?.term ?? this.#termBelow(log, entry.index - 1);
      if (previous !== null) this.#link(process.id, entry, previous);
    }
  }

  #termBelow(log: DurableLog, index: LogIndex): Term | null {
    if (log.snapshot?.index === index) return log.snapshot.term;
    return index === FORMED_INDEX ? FORMED_TERM : null;
  }

  #link(id: NodeId, entry: Entry, previousTerm: Term): void {
    let links = this.#links.get(entry.index);
    if (links === undefined) {
      links = new Map();
      this.#links.set(entry.index, links);
    }
    const link = links.get(entry.term);
    if (link === undefined) {
      links.set(entry.term, { record: entry.record, previousTerm });
      return;
    }
    const matches = link.previousTerm === previousTerm && same(link.record, entry.record);
    expectThat(matches, () => `log matching: ${id} holds another entry ${entry.index} of term ${entry.term}`);
  }

  /** A node may write an entry again that it knows to be committed, but not another one in its place. */
  #keepsCommitted(id: NodeId, entry: Entry): void {
    const applied = this.#voters.get(id)?.seen?.applied ?? 0;
    const known = this.#committed[entry.index - FORMED_INDEX - 1];
    if (entry.index > applied || known === undefined) return;
    expectThat(
      known.term === entry.term,
      () => `committed immutable: ${id} overwrites its applied entry ${entry.index}`,
    );
  }

  // ---- applied entries ----------------------------------------------------------------------------------------------

  /** After each turn of a voter. */
  turned(process: Process, status: BasicStatus): void {
    const voter = this.#voters.get(process.id);
    if (voter === undefined) return;
    const { term, commit, applied } = status;
    const { seen } = voter;
    if (seen === null || seen.life !== process.life) {
      voter.seen = { life: process.life, term, commit, applied: 0, leading: false };
    } else {
      expectThat(term >= seen.term, () => `monotonic term: ${process.id} fell from ${seen.term} to ${term}`);
      expectThat(commit >= seen.commit, () => `monotonic commit: ${process.id} fell from ${seen.commit} to ${commit}`);
      expectThat(applied >= seen.applied, () => `monotonic applied: ${process.id} fell from ${seen.applied}`);
    }
    const current = must(voter.seen, 'a voter was seen');
    const leads = status.role === 'leader';
    if (leads && current.leading && current.term === term && commit > current.commit) {
      // Raft §5.4.2: a leader counts for entries of its own term only.
      const counted = voter.log().entry(commit)?.term ?? term;
      expectThat(
        counted === term,
        () => `own-term commit: ${process.id} commits ${commit} of term ${counted} in ${term}`,
      );
    }
    current.leading = leads;
    current.term = term;
    current.commit = commit;
    if (applied === current.applied) return;
    expectThat(applied <= commit, () => `state ordering: ${process.id} applied ${applied} of ${commit} committed`);
    for (let index = Math.max(current.applied, FORMED_INDEX) + 1; index <= applied; index++) {
      this.#applies(process.id, index, voter.log());
    }
    current.applied = applied;
  }

  #applies(id: NodeId, index: LogIndex, log: DurableLog): void {
    const entry = log.entry(index);
    const known = this.#committed[index - FORMED_INDEX - 1];
    if (entry === undefined) {
      const installed = known !== undefined && log.snapshot !== null && log.snapshot.index >= index;
      expectThat(installed, () => `unsynced apply: ${id} applied ${index}, which its disk does not hold`);
      return;
    }
    if (known !== undefined) {
      const agrees = known.term === entry.term && same(known.record, entry.record);
      expectThat(agrees, () => `state machine safety: ${id} applied another entry at ${index}`);
      return;
    }
    expectThat(index === this.lastCommitted + 1, () => `a gap: ${id} applied ${index} after ${this.lastCommitted}`);
    this.#committed.push(entry);
    this.#onMajority(entry, () => false);
    this.#applied(entry);
  }

  // ---- copies of committed entries ----------------------------------------------------------------------------------

  #onMajority(entry: Entry, isLost: (id: NodeId) => boolean): void {
    const isOn = (log: DurableLog): boolean => {
      const own = log.entry(entry.index);
      return own === undefined ? log.holds(entry.index) : own.term === entry.term;
    };
    const holds = (id: NodeId): boolean => {
      const { log, wiped } = must(this.#voters.get(id), `${id} speaks Raft and is a voter`);
      // An acknowledgement may be in flight when the disk is removed.
      return isLost(id) || isOn(log()) || (wiped !== null && isOn(wiped));
    };
    expectThat(this.#membership.isQuorum(holds), () => {
      const holders = [...this.#voters.keys()].filter(holds);
      return `committed on quorum: entry ${entry.index} is on the disks of ${holders.join(' ')} only`;
    });
  }

  /**
   * Checks that all committed entries are still on a majority of disks, apart from damaged ones. Expensive: at the end
   * and after power cuts.
   */
  checkDurability(isLost: (id: NodeId) => boolean): void {
    for (const entry of this.#committed) this.#onMajority(entry, isLost);
  }

  #log(id: NodeId): DurableLog {
    return must(this.#voters.get(nodeIdOf(id)), `${id} speaks Raft and is a voter`).log();
  }
}
