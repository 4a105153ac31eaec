/**
 * Membership: the members of the cluster, their addresses, and how this node becomes one of them.
 *
 * A founding voter takes part in the formation (formation.ts) or finds its record on disk. Workers, and voters that join
 * later, connect to the addresses of their flags, learn the other members from messages, and track which voter is likely to
 * be the leader. A voter with `--peers` and an empty disk joins in the same way once a member has told it that the cluster exists.
 */

import { v4 as uuidv4 } from 'uuid';
import { isWildcard } from '../../../base/address.ts';
import { must } from '../../../base/assert.ts';
import { PolarisError } from '../../../base/errors.ts';
import { PROTOCOL, PROTOCOL_MIN } from '../../../base/protocol.ts';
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
import { ForeignNodes } from './foreign-nodes.ts';
import { binds, formationBatch, foundCluster, peersMismatch } from './formation.ts';
import { isReplacementId, memberIdOf, nodeIdOf } from './member-id.ts';

/** How often a node asks to join, and repeats notices to peers that may have missed them. */
export const JOIN_EVERY_MS = 500;

/** How often the record of the cluster is sent to founding voters that have not confirmed it. */
const FORM_EVERY_MS = 200;
/** How often a cluster that waits for founding voters logs which of them are missing. */
const WAITING_EVERY_MS = 5_000;

type LeaderNotice = Extract<LeaderMessage, { readonly type: 'leader' }>;

export interface MembershipOptions {
  readonly env: Env;
  readonly config: NodeConfig;
  readonly contents: StoreContents;
  /** This node has become a member; `contents` is what its disk now holds. */
  readonly formed: (contents: StoreContents) => void;
  /** The members according to the log; empty while this node has no log. */
  readonly roster: () => readonly RosterMember[];
  /** @param memberId as in member-id.ts */
  readonly wasRemoved: (memberId: NodeId) => boolean;
  readonly send: (to: NodeId, message: FormationMessage | EnlistMessage) => void;
}

export class Membership {
  readonly #options: MembershipOptions;
  #formation: Formation | null;
  #clusterId: ClusterId | null;
  #memberId: NodeId;
  /** A member has named its leader to this voter, which the record of the cluster therefore does not bind. */
  #hasMetCluster = false;
  /** By member id, the commit index of each voter that has stopped because the leader lacks its committed entries. */
  readonly #contradictions = new Map<NodeId, LogIndex>();
  /** The record is being written. */
  #forming = false;
  readonly #connected = new Map<NodeId, Hello>();
  /** Epoch ms at which the last connection with a voter was lost. Voters are few. */
  readonly #lostAt = new Map<NodeId, number>();
  readonly #startedAt: number;
  readonly #emptyPeers = new Map<NodeId, InstanceId>();
  /** Founding voters that have not confirmed the record yet. */
  readonly #unformed = new Set<NodeId>();
  #nextFormAt = 0;
  /** Null until the first tick, when it is too early to report missing peers. */
  #nextWaitingAt: number | null = null;
  #nextEnlistAt = 0;
  #nextRemovalNoticeAt = 0;
  /** Connected voters whose connection began before this node was a member, so that they may drop its Raft messages. */
  readonly #unconfirmed = new Set<NodeId>();
  #nextAnnounceAt = 0;
  #unansweredEnlists = 0;
  /** The membership of this node is being written. */
  #enlisting = false;
  /** Addresses of the other members, as they were last dialled. */
  #memberAddresses: ReadonlySet<Address> = new Set();
  readonly #dialled = new Set<Address>();
  /** Where this node reached its connected peers. */
  readonly #reachedAt = new Map<NodeId, Address>();
  /** Addresses that members announced and that are recorded nowhere: the last one of each. */
  readonly #movedTo = new Map<NodeId, Address>();
  readonly #refusals = new Map<Address, Refusal>();
  readonly #foreignNodes = new ForeignNodes();
  /** For a node that is not a voter yet: the address of every voter that any message has named. */
  readonly #knownAddresses = new Map<NodeId, Address>();
  /** The newest members that a leader has named. Other nodes may still name removed members. */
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

  /** For a node without the log: the voter to send requests to. */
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
   * Compares `--peers` with the members, once the log is applied. The node runs on, since a change of the members outdates that
   * flag. Later changes are not reported, as they are no mistake of this start.
   */
  checkPeers(): void {
    if (this.#hadOtherPeers !== null) return;
    const mismatch = this.#peersMismatch();
    this.#hadOtherPeers = mismatch !== null;
    if (mismatch === null) return;
    const { problem, next } = peersFinding(mismatch, this.members());
    this.#options.env.log.warn({ problem, next }, 'peers-are-not-the-members');
  }

  /** What is wrong with the way in which this node, or one that dials it, was started. */
  mistakes(): Pick<ClusterStatus, 'peersMismatch' | 'refusals' | 'foreignNodes' | 'lostEntries'> {
    if (this.#clusterId === null) {
      const lasting = [...this.#refusals].filter(([, { code }]) => PERMANENT_REFUSALS.some((one) => one === code));
      const refusals = lasting.map(([address, { code, detail }]) => ({ address, code, detail }));
      return refusals.length === 0 ? {} : { refusals };
    }
    const mismatch = this.#hadOtherPeers === true ? this.#peersMismatch() : null;
    const foreignNodes = this.#foreignNodes.list(this.#options.env.clock.wall());
    const lostEntries = [...this.#contradictions]
      .filter(([memberId]) => !this.#options.wasRemoved(memberId))
      .map(([memberId, commitIndex]) => ({ node: nodeIdOf(memberId), commitIndex }));
    return {
      ...(mismatch !== null && { peersMismatch: mismatch }),
      ...(foreignNodes.length > 0 && { foreignNodes }),
      ...(lostEntries.length > 0 && { lostEntries }),
    };
  }

  /** A voter stops, because the leader lacks entries that it has committed. It says so again after each restart. */
  contradicted(from: NodeId, commit: LogIndex): void {
    const hello = this.#connected.get(from);
    if (hello?.role !== 'voter') return;
    this.#contradictions.set(memberIdOf(hello), commit);
    this.#options.env.log.error({ node: from, commit }, 'committed-entries-lost');
  }

  /** This node has refused a node of another cluster. */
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

  /** The members, each with the address at which it is reached now, or else was recorded. */
  members(): readonly Place[] {
    return this.#recordedMembers().map(({ id, address }) => ({ id, address: this.#currentAddress(id) ?? address }));
  }

  addressOf(id: NodeId): Address | null {
    const recorded = this.#recordedMembers().find((member) => member.id === id);
    return this.#currentAddress(id) ?? recorded?.address ?? null;
  }

  /** A node may have moved since its address was recorded, and may announce one that only it can use. */
  #currentAddress(id: NodeId): Address | null {
    const announced = this.#connected.get(id)?.address;
    return this.#reachedAt.get(id) ?? (announced === undefined || isWildcard(announced) ? null : announced);
  }

  /** From the log, else from the record of the cluster, else from the flags. */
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

  /** Epoch ms since which this node has had no connection with a member; null while it has one. */
  unreachableSince(id: NodeId): number | null {
    if (id === this.#options.config.id || this.isConnected(id)) return null;
    return this.#lostAt.get(id) ?? this.#startedAt;
  }

  /** The hello of a voter is admitted only from the data directory that its id is bound to. */
  isConnectedVoter(id: NodeId): boolean {
    return this.#connected.get(id)?.role === 'voter';
  }

  helloOf(id: NodeId): Hello | undefined {
    return this.#connected.get(id);
  }

  /** Whether a Raft message for this member may be sent. A replacement waits until the peer knows its member id. */
  reaches(memberId: NodeId): boolean {
    const id = nodeIdOf(memberId);
    const hello = this.#connected.get(id);
    if (hello !== undefined && memberIdOf(hello) !== memberId) return false;
    return !isReplacementId(this.#memberId) || (hello !== undefined && !this.#unconfirmed.has(id));
  }

  /** Whether the peer has an empty disk that the record of the cluster does not bind, so that it can only join. */
  mustJoin({ nodeId, instanceId, clusterId, role }: Hello): boolean {
    if (role !== 'voter' || clusterId !== null) return false;
    return this.#formation === null || !binds(this.#formation, nodeId, instanceId);
  }

  connectedAs(role: Hello['role']): NodeId[] {
    return [...this.#connected.values()].filter((hello) => hello.role === role).map((hello) => hello.nodeId);
  }

  connected(hello: Hello, dialled?: Address): void {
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
   * Another node refused the connection. If the id of this node is bound to another data directory, or was removed, it can
   * never take part, so it stops. For other permanent reasons it stops once all addresses that it knows have refused it: a
   * node of another cluster on the port of one peer must not stop it.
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

  /** A member that moved is also dialled where it is now, so that this node finds it again after a disconnect. */
  #dialCurrent({ id, address }: Place): void {
    const isMember = this.#recordedMembers().some((member) => member.id === id);
    if (!isMember || isWildcard(address) || this.#dialled.has(address)) return;
    this.#movedTo.set(id, address);
    this.rosterChanged();
  }

  /** The log has changed the members: connects to new ones and disconnects from removed ones. */
  rosterChanged(): void {
    const { env, config, roster } = this.#options;
    // After a move only one of log and flags has the new address.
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

  /** A peer has become a member. Its Raft messages are accepted from now on, even if this node has not applied the entry yet. */
  peerEnlisted(memberId: NodeId, clusterId: ClusterId): void {
    const id = nodeIdOf(memberId);
    const hello = this.#connected.get(id);
    this.#emptyPeers.delete(id);
    if (hello === undefined || clusterId !== this.#clusterId) return;
    this.#connected.set(id, { ...hello, clusterId, joining: isReplacementId(memberId) });
    this.#options.send(id, { type: 'formed' });
  }

  /** The leader has made this node a member, which is permanent once it is on disk. */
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

  /** A message named the leader and the members. Returns whether the likely leader changed. */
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

  /** The likely leader does not answer: the next connected voter may lead, or know the leader. */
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

  /** Writes the record to the disk of this node before it is sent to others. */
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

  /** Tells peers that this node is a member now, since they still have its old hello. Repeated until they confirm. */
  #announceMembership(now: number): void {
    this.#nextAnnounceAt = now + JOIN_EVERY_MS;
    const clusterId = must(this.#clusterId, 'a member has a cluster');
    for (const id of this.#unconfirmed) this.#options.send(id, { type: 'enlisted', id: this.#memberId, clusterId });
  }

  /** Asks the likely leader to add this node; after two requests without an answer, the next voter. */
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

  /** Addresses that this node connects to. Includes those of the flags, which the record of another cluster would replace. */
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

/** Refusals that a retry does not change. */
const PERMANENT_REFUSALS = [
  'INSTANCE_MISMATCH',
  'REMOVED',
  'CLUSTER_MISMATCH',
  'STRANGER',
  'PROTOCOL_MISMATCH',
  'CONFIG_MISMATCH',
] as const;
