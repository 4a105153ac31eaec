/**
 * Membership: the members of the cluster, their addresses, and how this node becomes one of them.
 *
 * A founding voter takes part in the formation (formation.ts) or finds its record on disk. Workers, and voters that
 * join later, connect to the addresses of their flags, learn the other members from messages, and track which voter is
 * likely to be the leader. A voter with `--peers` and an empty disk joins in the same way once a member has told it
 * that the cluster exists.
 */

import { v4 as uuidv4 } from 'uuid';
import { must } from '../../../base/assert.ts';
import { PolarisError } from '../../../base/errors.ts';
import { PROTOCOL, PROTOCOL_MIN } from '../../../base/protocol.ts';
import { isWildcard } from '../../../base/text/address.ts';
import type { Address, ClusterId, InstanceId, LogIndex, NodeId, Term } from '../../../base/types.ts';
import type { ClusterStatus, PeersMismatch, RosterMember } from '../../../protocol/api/cluster.ts';
import { peersFinding } from '../../../protocol/api/findings.ts';
import type { Env, NodeConfig } from '../../../protocol/interfaces/env.ts';
import type {
  EnlistMessage,
  FormationMessage,
  Hello,
  LeaderMessage,
  Place,
  Refusal,
} from '../../../protocol/wire/messages.ts';
import type { Formation, StoreBatch, StoreContents } from '../../../raft/store/types.ts';
import { ClonedNodes } from './cloned-nodes.ts';
import { ForeignNodes } from './foreign-nodes.ts';
import { binds, formationBatch, foundCluster, peersMismatch } from './formation.ts';
import { isReplacementId, memberIdOf, nodeIdOf } from './member-id.ts';

/** How often a node asks to join, and repeats notices to peers that may have missed them. */
export const JOIN_EVERY_MS = 500;

/** How often the formation record is resent to founding voters that have not confirmed it. */
const FORM_EVERY_MS = 200;
/** How often a cluster that waits for founding voters logs which of them are missing. */
const WAITING_EVERY_MS = 5_000;

type LeaderNotice = Extract<LeaderMessage, { readonly type: 'leader' }>;

export interface MembershipOptions {
  readonly env: Env;
  readonly config: NodeConfig;
  readonly contents: StoreContents;
  /** Called when this node has become a member, with the new contents of its store. */
  readonly formed: (contents: StoreContents) => void;
  /** The members according to the log; empty while this node has no log. */
  readonly roster: () => readonly RosterMember[];
  /** Whether the member with this member id (member-id.ts) has been removed. */
  readonly wasRemoved: (memberId: NodeId) => boolean;
  readonly send: (to: NodeId, message: FormationMessage | EnlistMessage) => void;
}

export class Membership {
  readonly #options: MembershipOptions;
  #formation: Formation | null;
  #clusterId: ClusterId | null;
  #memberId: NodeId;
  /**
   * Set when a founding voter learns that the cluster already exists without its data directory. It must then join
   * instead.
   */
  #hasMetCluster = false;
  /**
   * The voters that have stopped because the leader lacks entries that they had committed, each with its commit index.
   */
  readonly #contradictions = new Map<NodeId, LogIndex>();
  /** Set once this node starts writing the formation record. */
  #forming = false;
  readonly #connected = new Map<NodeId, Hello>();
  /**
   * When the connection to each voter was last lost, in epoch milliseconds. There are few voters, so entries are never
   * removed.
   */
  readonly #lostAt = new Map<NodeId, number>();
  readonly #startedAt: number;
  readonly #emptyPeers = new Map<NodeId, InstanceId>();
  /** The founding voters that have not confirmed the formation record yet. */
  readonly #unformed = new Set<NodeId>();
  #nextFormAt = 0;
  /** When missing peers are next logged. The first tick sets it, so that the peers have time to start. */
  #nextWaitingAt: number | null = null;
  #nextEnlistAt = 0;
  #nextRemovalNoticeAt = 0;
  /** The voters that have not confirmed this node's new membership. Until they do, they may drop its Raft messages. */
  readonly #unconfirmed = new Set<NodeId>();
  #nextAnnounceAt = 0;
  #unansweredEnlists = 0;
  /** Set once this node starts writing the cluster id that it got by joining. */
  #enlisting = false;
  /** Addresses of the other members, as they were last dialled. */
  #memberAddresses: ReadonlySet<Address> = new Set();
  readonly #dialled = new Set<Address>();
  /** For each connected peer that this node has dialled, the address that worked. */
  readonly #reachedAt = new Map<NodeId, Address>();
  /** The latest address of each member that has announced one which is neither in the log nor in the flags. */
  readonly #movedTo = new Map<NodeId, Address>();
  readonly #refusals = new Map<Address, Refusal>();
  readonly #foreignNodes = new ForeignNodes();
  readonly #clonedNodes = new ClonedNodes();
  /** The address of every voter that any message has named. Only nodes without a log use it. */
  readonly #knownAddresses = new Map<NodeId, Address>();
  /** The latest list of members from a leader. It is preferred, because other nodes may still list removed members. */
  #announced:
    | (Pick<LeaderNotice, 'term' | 'appliedIndex'> & { readonly members: ReadonlyMap<NodeId, Address> })
    | null = null;
  #likelyLeader: NodeId | null = null;
  #likelyLeaderTerm: Term = 0;
  /** Whether `--peers` differed from the members when this node had caught up; null until then. */
  #hadOtherPeers: boolean | null = null;

  constructor(options: MembershipOptions) {
    this.#options = options;
    this.#startedAt = options.env.clock.wall();
    this.#formation = options.contents.formation;
    this.#clusterId = options.contents.clusterId;
    this.#memberId = options.contents.memberId ?? options.config.id;
  }

  get memberId(): NodeId {
    return this.#memberId;
  }

  get formation(): Formation | null {
    return this.#formation;
  }

  get clusterId(): ClusterId | null {
    return this.#clusterId;
  }

  /** Whether this node is a voter that joins an existing cluster and is not a member yet. */
  get isJoining(): boolean {
    const { config } = this.#options;
    return config.role === 'voter' && (config.join.length > 0 || this.#hasMetCluster) && this.#clusterId === null;
  }

  /** Whether this node knows the cluster from messages only, and not from the log. */
  get #isNonMember(): boolean {
    return this.#options.config.role === 'worker' || this.isJoining;
  }

  /** Whether this node became a member by an entry of the log, not by the record that formed the cluster. */
  get #joinedByLog(): boolean {
    return this.#options.config.role === 'voter' && this.#formation === null && this.#clusterId !== null;
  }

  /** The voter to which a node without a log sends its requests. */
  get likelyLeader(): NodeId | null {
    return this.#likelyLeader;
  }

  get likelyLeaderTerm(): Term {
    return this.#likelyLeaderTerm;
  }

  start(): void {
    const { config } = this.#options;
    this.rosterChanged();
    for (const address of config.join) this.#dial(address);
    this.#tryFounding();
  }

  /**
   * Warns once, after this node has caught up, if `--peers` differs from the members. It is not an error, because any
   * membership change outdates the flag.
   */
  checkPeers(): void {
    if (this.#hadOtherPeers !== null) return;
    const mismatch = this.#peersMismatch();
    this.#hadOtherPeers = mismatch !== null;
    if (mismatch === null) return;
    const { problem, next } = peersFinding(mismatch, this.members());
    this.#options.env.log.warn({ problem, next }, 'peers-are-not-the-members');
  }

  /** Returns the misconfigurations and lost entries that this node has noticed, for `polaris doctor`. */
  mistakes(): Pick<ClusterStatus, 'peersMismatch' | 'refusals' | 'foreignNodes' | 'clonedNodes' | 'lostEntries'> {
    if (this.#clusterId === null) {
      const lasting = [...this.#refusals].filter(([, { code }]) => PERMANENT_REFUSALS.some((one) => one === code));
      const refusals = lasting.map(([address, { code, detail }]) => ({ address, code, detail }));
      return refusals.length === 0 ? {} : { refusals };
    }
    const mismatch = this.#hadOtherPeers === true ? this.#peersMismatch() : null;
    const foreignNodes = this.#foreignNodes.list(this.#options.env.clock.wall());
    const clonedNodes = this.#clonedNodes.list(this.#options.env.clock.now());
    const lostEntries = [...this.#contradictions]
      .filter(([memberId]) => !this.#options.wasRemoved(memberId))
      .map(([memberId, commitIndex]) => ({ node: nodeIdOf(memberId), commitIndex }));
    return {
      ...(mismatch !== null && { peersMismatch: mismatch }),
      ...(foreignNodes.length > 0 && { foreignNodes }),
      ...(clonedNodes.length > 0 && { clonedNodes }),
      ...(lostEntries.length > 0 && { lostEntries }),
    };
  }

  /** Records a voter's report that it is stopping because the leader lacks entries that the voter has committed. */
  contradicted(from: NodeId, commit: LogIndex): void {
    const hello = this.#connected.get(from);
    if (hello?.role !== 'voter') return;
    this.#contradictions.set(memberIdOf(hello), commit);
    this.#options.env.log.error({ node: from, commit }, 'committed-entries-lost');
  }

  /** Records a peer's attempt to connect, whether or not it is admitted. */
  greeted(hello: Hello): void {
    this.#clonedNodes.greeted(hello, this.#connected.get(hello.nodeId), this.#options.env.clock.now());
  }

  /** Records that this node has refused a node of another cluster. */
  refusedForeign(hello: Hello): void {
    this.#foreignNodes.refused(hello, this.#options.env.clock.wall());
  }

  #peersMismatch(): PeersMismatch | null {
    const { config, roster, wasRemoved } = this.#options;
    const members = roster().map(({ id }) => id);
    return peersMismatch(config, members, wasRemoved);
  }

  hello(): Hello {
    const { config, contents } = this.#options;
    const isFree = this.#clusterId === null && !this.#forming && !this.#hasMetCluster;
    return {
      protocol: config.protocolMax ?? PROTOCOL,
      protocolMin: PROTOCOL_MIN,
      clusterId: this.#clusterId,
      nodeId: config.id,
      instanceId: contents.instanceId,
      role: config.role,
      address: config.address,
      joining: this.isJoining || isReplacementId(this.#memberId),
      sessionTtlMs: config.sessionTtlMs,
      empty: isFree && contents.hardState === null && contents.entries.length === 0,
      members: this.members(),
    };
  }

  /** Returns the members, each with its current address if it is connected, or else with its recorded one. */
  members(): readonly Place[] {
    return this.#recordedMembers().map(({ id, address }) => ({ id, address: this.#currentAddress(id) ?? address }));
  }

  addressOf(id: NodeId): Address | null {
    const recorded = this.#recordedMembers().find((member) => member.id === id);
    return this.#currentAddress(id) ?? recorded?.address ?? null;
  }

  /**
   * Returns a connected peer's address. A dialled address is preferred, because the announced one may not be reachable
   * from here.
   */
  #currentAddress(id: NodeId): Address | null {
    const announced = this.#connected.get(id)?.address;
    return this.#reachedAt.get(id) ?? (announced === undefined || isWildcard(announced) ? null : announced);
  }

  /**
   * Returns the members from the best available source: the log, the formation record, the flags, or other nodes'
   * messages.
   */
  #recordedMembers(): readonly Place[] {
    const { config } = this.#options;
    const roster = this.#options.roster();
    const recorded = roster.length > 0 ? roster : (this.#formation?.members ?? []);
    if (recorded.length > 0) {
      return recorded.map(({ id, address }) => ({
        id,
        address: id === config.id ? config.address : (config.peers.find((peer) => peer.id === id)?.address ?? address),
      }));
    }
    if (config.peers.length > 0) return config.peers;
    const known = this.#announced?.members ?? this.#knownAddresses;
    return [...known].map(([id, address]) => ({ id, address })).sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  isConnected(id: NodeId): boolean {
    return this.#connected.has(id);
  }

  /**
   * Returns since when this node has had no connection to a member, in epoch milliseconds; null while it is connected.
   */
  unreachableSince(id: NodeId): number | null {
    if (id === this.#options.config.id || this.isConnected(id)) return null;
    return this.#lostAt.get(id) ?? this.#startedAt;
  }

  /**
   * Whether the peer is connected as a voter, which implies that it has passed the admission checks of formation.ts.
   */
  isConnectedVoter(id: NodeId): boolean {
    return this.#connected.get(id)?.role === 'voter';
  }

  helloOf(id: NodeId): Hello | undefined {
    return this.#connected.get(id);
  }

  /**
   * Whether a Raft message may be sent to this member. If this node is a replacement, the peer must first have
   * confirmed its member id.
   */
  reaches(memberId: NodeId): boolean {
    const id = nodeIdOf(memberId);
    const hello = this.#connected.get(id);
    if (hello !== undefined && memberIdOf(hello) !== memberId) return false;
    return !isReplacementId(this.#memberId) || (hello !== undefined && !this.#unconfirmed.has(id));
  }

  /** Whether the peer is a voter with an empty disk that is not one of the founders, so that it has to join. */
  mustJoin({ nodeId, instanceId, clusterId, role }: Hello): boolean {
    if (role !== 'voter' || clusterId !== null) return false;
    return this.#formation === null || !binds(this.#formation, nodeId, instanceId);
  }

  connectedAs(role: Hello['role']): NodeId[] {
    return [...this.#connected.values()].filter((hello) => hello.role === role).map((hello) => hello.nodeId);
  }

  connected(greeting: Hello, dialled?: Address): void {
    const hello = currentHello(greeting, this.#connected.get(greeting.nodeId));
    this.#connected.set(hello.nodeId, hello);
    if (dialled !== undefined) this.#reachedAt.set(hello.nodeId, dialled);
    this.#refusals.clear();
    this.#foreignNodes.connected(hello);
    if (hello.role !== 'voter') return;
    if (this.#isNonMember) return this.#learnFrom(hello);
    this.#dialCurrent({ id: hello.nodeId, address: hello.address });
    for (const member of hello.members) if (!this.#connected.has(member.id)) this.#dialCurrent(member);
    if (this.#joinedByLog) this.#unconfirmed.add(hello.nodeId);
    if (hello.clusterId === null && !hello.joining) this.#unformed.add(hello.nodeId);
    else this.#unformed.delete(hello.nodeId);
    if (hello.empty) this.#emptyPeers.set(hello.nodeId, hello.instanceId);
    else this.#emptyPeers.delete(hello.nodeId);
    this.#tryFounding();
    this.#offer(hello.nodeId);
  }

  disconnected(id: NodeId): void {
    if (this.isConnectedVoter(id)) this.#lostAt.set(id, this.#options.env.clock.wall());
    this.#connected.delete(id);
    this.#reachedAt.delete(id);
    this.#unconfirmed.delete(id);
    this.#emptyPeers.delete(id);
    if (this.#likelyLeader === id) this.tryNextVoter();
  }

  /**
   * Handles a peer's refusal of a connection. This node stops at once if it was removed, or if its id is bound to
   * another data directory. For other permanent errors it stops only when all known addresses have refused it, so that
   * a stray node on one peer's port cannot stop it.
   */
  refused(by: Address, refusal: Refusal): void {
    const { env } = this.#options;
    env.log.warn({ by, code: refusal.code, detail: refusal.detail }, 'refused-by-peer');
    const known = this.#dialTargets();
    if (!known.has(by)) return;
    this.#refusals.set(by, refusal);
    const code = PERMANENT_REFUSALS.find((one) => one === refusal.code);
    if (code === undefined) return;
    const everywhere = [...known].every((address) => this.#refusals.has(address));
    if (code !== 'INSTANCE_MISMATCH' && code !== 'REMOVED' && !everywhere) return;
    env.fatal(new PolarisError(code, `${by} refuses this node: ${refusal.detail}`));
  }

  message(from: NodeId, message: FormationMessage): void {
    if (message.type === 'formed') {
      this.#unformed.delete(from);
      this.#unconfirmed.delete(from);
      return;
    }
    const { config, contents } = this.#options;
    if (config.role !== 'voter') return;
    const { formation } = message;
    if (this.#formation !== null) {
      if (formation.clusterId === this.#formation.clusterId) this.#options.send(from, { type: 'formed' });
      return;
    }
    const isFree = this.#clusterId === null && !this.#enlisting;
    if (isFree && binds(formation, config.id, contents.instanceId)) this.#form(formation);
    else if (formation.clusterId === this.#clusterId) this.#options.send(from, { type: 'formed' });
  }

  /** Also dials a member's new address, so that this node finds it again after a disconnect. */
  #dialCurrent({ id, address }: Place): void {
    const isMember = this.#recordedMembers().some((member) => member.id === id);
    if (!isMember || isWildcard(address) || this.#dialled.has(address)) return;
    this.#movedTo.set(id, address);
    this.rosterChanged();
  }

  /** Dials the addresses of new members, and stops dialling those of removed ones. */
  rosterChanged(): void {
    const { env, config, roster } = this.#options;
    // Dial the addresses from both the flags and the log, since either may be outdated after a member has moved.
    const members = [...this.#recordedMembers(), ...roster()].filter(({ id }) => id !== config.id);
    const addresses = new Set(members.map(({ address }) => address));
    for (const id of this.#movedTo.keys()) if (!members.some((member) => member.id === id)) this.#movedTo.delete(id);
    for (const address of this.#movedTo.values()) addresses.add(address);
    for (const address of this.#memberAddresses) {
      if (!addresses.has(address) && this.#dialled.delete(address)) env.network.forget(address);
    }
    for (const address of addresses) this.#dial(address);
    this.#memberAddresses = addresses;
  }

  /**
   * Records that a peer has become a member. Its Raft messages are accepted from now on, even before this node applies
   * that entry.
   */
  peerEnlisted(memberId: NodeId, clusterId: ClusterId): void {
    const id = nodeIdOf(memberId);
    const hello = this.#connected.get(id);
    this.#emptyPeers.delete(id);
    if (hello === undefined || clusterId !== this.#clusterId) return;
    this.#connected.set(id, { ...hello, clusterId, joining: isReplacementId(memberId) });
    this.#options.send(id, { type: 'formed' });
  }

  /** Persists the membership that the leader has granted to this node, and then starts its replica. */
  enlisted(memberId: NodeId, clusterId: ClusterId): void {
    if (!this.isJoining || this.#enlisting || this.#forming) return;
    this.#enlisting = true;
    const { env, contents } = this.#options;
    env.store.write({ clusterId, ...(isReplacementId(memberId) && { memberId }) }, (error) => {
      if (error !== null) return env.fatal(error);
      this.#clusterId = clusterId;
      this.#memberId = memberId;
      for (const voter of this.connectedAs('voter')) this.#unconfirmed.add(voter);
      env.log.info({ clusterId }, 'joined-cluster');
      this.#options.formed({ ...contents, clusterId });
    });
  }

  tick(now: number): void {
    if (this.isJoining && now >= this.#nextEnlistAt) this.#enlist(now);
    if (this.#clusterId === null && !this.#isNonMember) this.#logMissingPeers(now);
    if (now >= this.#nextRemovalNoticeAt) this.#notifyRemoved(now);
    if (this.#unconfirmed.size > 0 && now >= this.#nextAnnounceAt) this.#announceMembership(now);
    if (this.#formation === null || this.#unformed.size === 0 || now < this.#nextFormAt) return;
    this.#nextFormAt = now + FORM_EVERY_MS;
    for (const id of this.#unformed) this.#offer(id);
  }

  // ---- the likely leader ---------------------------------------------------------------------------------------

  /** Handles a message that names the leader and the members. Returns whether the likely leader has changed. */
  leaderAnnounced(from: NodeId, { leader, term, members, appliedIndex }: LeaderNotice): boolean {
    const isFounder = this.#clusterId === null && !this.#forming && !this.#isNonMember;
    if (isFounder && this.isConnectedVoter(from)) this.#hasMetCluster = true;
    if (!this.#isNonMember) return false;
    this.#addMembers(members);
    if (from === leader && members.length > 0 && !this.#isOutdated(term, appliedIndex)) {
      const others = members.filter(({ id }) => id !== this.#options.config.id);
      this.#announced = { term, appliedIndex, members: new Map(others.map(({ id, address }) => [id, address])) };
    }
    if (leader === null || term < this.#likelyLeaderTerm) return false;
    const changed = leader !== this.#likelyLeader;
    if (changed) this.#unansweredEnlists = 0;
    this.#likelyLeaderTerm = term;
    this.#likelyLeader = leader;
    return changed;
  }

  #isOutdated(term: Term, appliedIndex: LogIndex): boolean {
    const known = this.#announced;
    return known !== null && (term < known.term || (term === known.term && appliedIndex < known.appliedIndex));
  }

  /**
   * Switches to the next connected voter when the likely leader does not answer. That voter may lead, or know the
   * leader.
   */
  tryNextVoter(): void {
    if (!this.#isNonMember) return;
    const voters = this.connectedAs('voter').sort();
    const index = this.#likelyLeader === null ? -1 : voters.indexOf(this.#likelyLeader);
    this.#likelyLeader = voters[index + 1] ?? voters[0] ?? null;
  }

  // ---- formation --------------------------------------------------------------------------------------------------

  #logMissingPeers(now: number): void {
    this.#nextWaitingAt ??= now + WAITING_EVERY_MS;
    if (now < this.#nextWaitingAt) return;
    this.#nextWaitingAt = now + WAITING_EVERY_MS;
    const { env, config } = this.#options;
    const missing = config.peers.map((peer) => peer.id).filter((id) => id !== config.id && !this.#connected.has(id));
    if (missing.length > 0) env.log.info({ missing }, 'waiting-for-peers');
  }

  #tryFounding(): void {
    const { env, config, contents } = this.#options;
    if (this.#formation !== null || this.#forming || !this.hello().empty) return;
    const formation = foundCluster(config, contents.instanceId, this.#emptyPeers, () =>
      uuidv4({ random: env.prng.bytes(16) }),
    );
    if (formation !== null) this.#form(formation);
  }

  /** Writes the formation record to this node's disk, and only then sends it to the other founders. */
  #form(formation: Formation): void {
    if (this.#forming) return;
    this.#forming = true;
    const { env, contents } = this.#options;
    const batch: StoreBatch = formationBatch(formation);
    env.store.write(batch, (error) => {
      if (error !== null) return env.fatal(error);
      this.#formation = formation;
      this.#clusterId = formation.clusterId;
      env.log.info(
        { clusterId: formation.clusterId, members: formation.members.map((one) => one.id) },
        'cluster-formed',
      );
      this.#options.formed({
        ...contents,
        clusterId: formation.clusterId,
        formation,
        hardState: batch.hardState ?? null,
        snapshot: batch.snapshot ?? null,
      });
      for (const { id } of formation.members) {
        if (id === this.#options.config.id) continue;
        if (this.#connected.get(id)?.clusterId === null) this.#unformed.add(id);
        this.#options.send(id, { type: 'formed' });
        this.#offer(id);
      }
    });
  }

  #offer(id: NodeId): void {
    if (this.#formation === null || !this.#unformed.has(id)) return;
    this.#options.send(id, { type: 'form', formation: this.#formation });
  }

  /**
   * Notifies connected nodes that were removed, in case they missed it. A removed learner sends nothing that would be
   * answered with a refusal.
   */
  #notifyRemoved(now: number): void {
    this.#nextRemovalNoticeAt = now + JOIN_EVERY_MS;
    for (const hello of this.#connected.values()) {
      const id = memberIdOf(hello);
      if (hello.role !== 'voter' || !this.#options.wasRemoved(id)) continue;
      const detail = `"${hello.nodeId}" was removed from the cluster`;
      this.#options.send(hello.nodeId, { type: 'expelled', code: 'REMOVED', detail, id });
    }
  }

  /**
   * Tells the peers that this node is now a member, since its hello said otherwise. This repeats until they confirm.
   */
  #announceMembership(now: number): void {
    this.#nextAnnounceAt = now + JOIN_EVERY_MS;
    const clusterId = must(this.#clusterId, 'a member has a cluster');
    for (const id of this.#unconfirmed) this.#options.send(id, { type: 'enlisted', id: this.#memberId, clusterId });
  }

  /** Asks the likely leader to add this node. After two unanswered requests, it tries the next voter. */
  #enlist(now: number): void {
    this.#nextEnlistAt = now + JOIN_EVERY_MS;
    if (this.#likelyLeader === null || ++this.#unansweredEnlists > 2) {
      this.#unansweredEnlists = 0;
      this.tryNextVoter();
    }
    if (this.#likelyLeader === null) return;
    this.#options.send(this.#likelyLeader, { type: 'enlist', promote: this.#options.config.promote ?? true });
  }

  // ---- members known from messages --------------------------------------------------------------------------------

  #learnFrom(hello: Hello): void {
    const { env, config } = this.#options;
    if (hello.clusterId !== null && this.#clusterId === null && config.role === 'worker') {
      this.#clusterId = hello.clusterId;
      env.store.write({ clusterId: hello.clusterId }, (error) => {
        if (error !== null) env.fatal(error);
      });
    }
    this.#knownAddresses.set(hello.nodeId, hello.address);
    this.#addMembers(hello.members);
    if (this.#likelyLeader === null) this.#likelyLeader = hello.nodeId;
  }

  #addMembers(members: readonly Place[]): void {
    for (const { id, address } of members) {
      if (id !== this.#options.config.id) this.#knownAddresses.set(id, address);
      this.#dial(address);
    }
  }

  /** Returns all addresses that this node dials or that `--peers` names. */
  #dialTargets(): ReadonlySet<Address> {
    const { config } = this.#options;
    const named = config.peers.filter((peer) => peer.id !== config.id).map((peer) => peer.address);
    return new Set([...this.#dialled, ...named]);
  }

  #dial(address: Address): void {
    if (address === this.#options.config.address || this.#dialled.has(address)) return;
    this.#dialled.add(address);
    this.#options.env.network.dial(address);
  }
}

/**
 * The hello of a peer's second connection may have been written before the peer joined, and arrive after its
 * announcement on the first. A data directory never leaves its cluster, so the known membership stays.
 */
function currentHello(hello: Hello, known: Hello | undefined): Hello {
  if (known?.instanceId !== hello.instanceId || known.clusterId === null || hello.clusterId !== null) return hello;
  return { ...hello, clusterId: known.clusterId, joining: known.joining, empty: false };
}

/** Refusals that a retry does not change. */
const PERMANENT_REFUSALS = [
  'INSTANCE_MISMATCH',
  'REMOVED',
  'CLUSTER_MISMATCH',
  'STRANGER',
  'PROTOCOL_MISMATCH',
  'CONFIG_MISMATCH',
] as const;
