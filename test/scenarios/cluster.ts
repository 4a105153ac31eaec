/**
 * The nodes of a scenario and the network between them. After each event, state changes are added to the transcript and
 * the safety properties are checked; a violation fails the scenario.
 */
import type { LogIndex, NodeId, Term } from '../../src/base/types.ts';
import type { Entry, RaftMessage, RaftStatus } from '../../src/raft/core/types.ts';
import {
  committedImmutable,
  electionSafety,
  leaderCompleteness,
  logMatching,
  stateOrdering,
} from '../support/raft-invariants.ts';
import { configurationText, messageText, turnLines } from './describe.ts';
import type { ScenarioNode } from './node.ts';
import { Transcript } from './transcript.ts';

/** More than any scenario needs; stops nodes that never reach a stable state. */
const STABILIZE_ROUNDS_MAX = 500;

export interface Delivery {
  readonly to: NodeId;
  readonly isWanted: (message: RaftMessage) => boolean;
  readonly isDropped?: boolean;
  /** Keeps a copy of the message in the network. */
  readonly isKept?: boolean;
  /** Delivers the last message first. */
  readonly isReversed?: boolean;
}

export class Cluster {
  readonly transcript = new Transcript();
  readonly #nodes = new Map<NodeId, ScenarioNode>();
  readonly #isolated = new Set<NodeId>();
  /** Both ends of each broken link, sorted. */
  readonly #cut = new Set<string>();
  #messages: RaftMessage[] = [];
  readonly #lastStatus = new Map<NodeId, RaftStatus>();
  readonly #leaders = new Map<Term, NodeId>();
  readonly #history = new Map<LogIndex, Entry>();
  #readCount = 0;

  get nodes(): readonly ScenarioNode[] {
    return [...this.#nodes.values()];
  }

  find(id: NodeId): ScenarioNode | null {
    return this.#nodes.get(id) ?? null;
  }

  add(node: ScenarioNode): void {
    this.#nodes.set(node.id, node);
    this.#lastStatus.set(node.id, node.raft.status());
    this.#check(node);
  }

  nextReadId(): number {
    return ++this.#readCount;
  }

  // ---- Events of one node -------------------------------------------------------------------------------------------

  /** Runs an event of the node and records the changes. */
  act<T>(node: ScenarioNode, event: () => T): T {
    const result = event();
    this.#observe(node);
    return result;
  }

  #observe(node: ScenarioNode): void {
    if (!node.isUp) return;
    this.#tell(node);
    this.#check(node);
  }

  #tell(node: ScenarioNode): void {
    const before = this.#lastStatus.get(node.id);
    const now = node.raft.status();
    this.#lastStatus.set(node.id, now);
    const { id, role, term, leader, configuration } = now;
    if (before !== undefined && configurationText(before.configuration) !== configurationText(configuration)) {
      this.transcript.info(`${id} switched to configuration ${configurationText(configuration)}`);
    }
    if (before?.role === role && before.term === term && before.leader === leader) return;
    // Only for a new leader: a deposed one may lack entries committed since.
    if (role === 'leader') refuse(leaderCompleteness({ id, entries: node.raft.entriesFrom(0) }, this.#history));
    if (role !== 'follower') this.transcript.info(`${id} is ${role} at term ${term}`);
    else this.transcript.info(`${id} follows ${leader ?? 'no leader'} at term ${term}`);
  }

  /** One turn of the driver. False if there was nothing to do. */
  turn(node: ScenarioNode, heading: string | null = null): boolean {
    if (!node.isUp) return false;
    const turn = node.takeTurn();
    if (turn === null) return false;
    this.#under(heading, () => {
      this.transcript.lines(turnLines(turn.write, turn.ready));
      this.#observe(node);
      this.#send(turn.ready?.messages ?? []);
      if (node.isAsync) return;
      if (node.isWriting) this.#send(this.act(node, () => node.sync()).messages);
      while (node.isApplying) this.#apply(node);
    });
    return true;
  }

  /** Completes the write in flight. False if there is none. */
  finishWrite(node: ScenarioNode, heading: string | null = null): boolean {
    if (!node.isUp || !node.isWriting) return false;
    this.#under(heading, () => {
      const { messages } = this.act(node, () => node.sync());
      this.transcript.line(messages.length > 0 ? 'Synced, and sent:' : 'Synced');
      this.transcript.lines(messages.map(messageText));
      this.#send(messages);
    });
    return true;
  }

  /** Applies the oldest batch of committed entries. False if there is none. */
  finishApply(node: ScenarioNode, heading: string | null = null): boolean {
    if (!node.isUp || !node.isApplying) return false;
    this.#under(heading, () => {
      this.#apply(node);
      this.transcript.line(`Applied up to ${node.raft.status().applied}`);
    });
    return true;
  }

  #apply(node: ScenarioNode): void {
    const committed = this.act(node, () => node.apply());
    refuse(committedImmutable(node.id, committed, this.#history));
  }

  #under(heading: string | null, run: () => void): void {
    if (heading === null) run();
    else this.transcript.under(heading, run);
  }

  // ---- The network --------------------------------------------------------------------------------------------------

  #send(messages: readonly RaftMessage[]): void {
    for (const message of messages) {
      if (this.#isCut(message)) this.transcript.line(`lost: ${messageText(message)}`);
      else this.#messages.push(message);
    }
  }

  #isCut({ from, to }: RaftMessage): boolean {
    return this.#isolated.has(from) || this.#isolated.has(to) || this.#cut.has(linkOf(from, to));
  }

  /** Disconnects the node. Messages in flight to and from it are lost. */
  isolate(id: NodeId): void {
    this.#isolated.add(id);
    this.#loseCut();
  }

  cut(left: NodeId, right: NodeId): void {
    this.#cut.add(linkOf(left, right));
    this.#loseCut();
  }

  #loseCut(): void {
    const messages = this.#messages;
    this.#messages = [];
    this.#send(messages);
  }

  heal(): void {
    this.#isolated.clear();
    this.#cut.clear();
  }

  hasMessages(to: NodeId): boolean {
    return this.#messages.some((message) => message.to === to);
  }

  /** The number of messages to deliver. */
  deliver(delivery: Delivery): number {
    const { to, isWanted } = delivery;
    const wanted = this.#messages.filter((message) => message.to === to && isWanted(message));
    if (delivery.isKept !== true) {
      const gone = new Set(wanted);
      this.#messages = this.#messages.filter((message) => !gone.has(message));
    }
    if (delivery.isReversed === true) wanted.reverse();
    const node = this.find(to);
    for (const message of wanted) {
      const isLost = delivery.isDropped === true || node === null || !node.isUp;
      this.transcript.line(`${isLost ? 'dropped: ' : ''}${messageText(message)}`);
      if (!isLost) this.act(node, () => node.raft.step(message));
    }
    return wanted.length;
  }

  // ---- Stabilizing --------------------------------------------------------------------------------------------------

  /** Processes the turns, messages, writes and applies of these nodes until there is nothing left to do. */
  stabilize(nodes: readonly ScenarioNode[]): void {
    for (let round = 0; round < STABILIZE_ROUNDS_MAX; round++) {
      const steps = [
        (node: ScenarioNode) => this.turn(node, `> ${node.id} handling Ready`),
        (node: ScenarioNode) => this.#receive(node),
        (node: ScenarioNode) => this.finishWrite(node, `> ${node.id} finishing its write`),
        (node: ScenarioNode) => this.finishApply(node, `> ${node.id} applying`),
      ];
      let moved = false;
      for (const step of steps) for (const node of nodes) moved = step(node) || moved;
      if (!moved) return;
    }
    throw new Error(`the nodes are not stable after ${STABILIZE_ROUNDS_MAX} rounds`);
  }

  #receive(node: ScenarioNode): boolean {
    if (!this.hasMessages(node.id)) return false;
    this.transcript.under(`> ${node.id} receiving messages`, () => {
      this.deliver({ to: node.id, isWanted: () => true });
    });
    return true;
  }

  // ---- The checks ---------------------------------------------------------------------------------------------------

  #check(node: ScenarioNode): void {
    const status = node.raft.status();
    const own = { id: node.id, entries: node.raft.entriesFrom(status.firstIndex) };
    refuse(stateOrdering(status));
    refuse(electionSafety([status], this.#leaders));
    for (const other of this.nodes) {
      if (other === node || !other.isUp) continue;
      refuse(logMatching(own, { id: other.id, entries: other.raft.entriesFrom(0) }));
    }
  }
}

function linkOf(left: NodeId, right: NodeId): string {
  return [left, right].sort().join('-');
}

function refuse(violation: string | null): void {
  if (violation !== null) throw new Error(violation);
}
