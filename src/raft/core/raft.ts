/**
 * Raft: one node of a consensus cluster, as a deterministic state machine.
 *
 * The driver calls `tick`, `step`, `propose`, `requestRead`, `written` and `applied`, and collects the work that
 * follows with `takeWrite` and `ready`. The core does no I/O and reads no clock, so equal inputs give equal outputs;
 * the simulator depends on that.
 *
 * This file has the rules for terms, roles and votes. The others:
 *   log.ts              entries, and how far they are written, committed and applied
 *   durable-state.ts    what is on disk, and which messages wait for it
 *   election.ts         election timer, vote tally, log comparison
 *   follower.ts         handling of appends and snapshots
 *   leadership.ts       the leader; progress-tracker.ts, progress.ts, read-index.ts and transfer.ts belong to it
 *   configuration.ts, confchange.ts, quorum.ts   members, membership changes, majorities
 *   trace.ts            names of trace events
 *
 * Each node uses a configuration from the moment it applies it (docs/internals/design.md). A change is proposed only
 * after the previous one was applied, so a node that has a change in its log knows that the previous one is committed.
 * A node campaigns only after it has applied everything it knows to be committed. A candidate's configuration is thus
 * at most one change behind its own log, and quorums of adjacent configurations share a voter.
 *
 * A lagging node may campaign with a much older configuration, but cannot win. If it is two or more committed changes
 * behind, its log lacks the second one. A quorum of the adjacent configuration has stored that change, so each quorum
 * of the lagging node has a voter that refuses it (test/scenarios/data/change_lagging_node_cannot_win.txt).
 *
 * Invariants:
 * - the term never decreases;
 * - at most one vote per term;
 * - at most one leader per term.
 */
import { assert, must, unreachable } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import type { LogIndex, NodeId, Term } from '../../base/types.ts';
import { changed } from './confchange.ts';
import { checked, isMember, isVoter, votersOf } from './configuration.ts';
import { DurableState } from './durable-state.ts';
import { ElectionTimer, isUpToDate, type LogEnd, VoteTally } from './election.ts';
import { type AppendResult, acceptAppend, acceptSnapshot, isWellFormed } from './follower.ts';
import { Leadership } from './leadership.ts';
import { RaftLog } from './log.ts';
import { type Tracer, traceNameOf } from './trace.ts';
import type {
  BasicStatus,
  CommitInfo,
  ConfChange,
  Configuration,
  Entry,
  ProposeResult,
  RaftCore,
  RaftInitial,
  RaftMessage,
  RaftOptions,
  RaftStatus,
  Ready,
  Role,
  Snapshot,
  SnapshotMeta,
  TransferResult,
  Write,
} from './types.ts';
import { type Heartbeat, isReply, isVoteReply, type TimeoutNow, type VoteKind, type VoteRequest } from './types.ts';

/** A leader steps down if a write to its own disk takes this long. It is 2 s, twice the longest election timeout. */
export const WRITE_STALLED_TICKS = 100;

export class Raft implements RaftCore {
  readonly #options: RaftOptions;
  readonly #log: RaftLog;
  readonly #durableState: DurableState;
  readonly #timer: ElectionTimer;
  readonly #votes = new VoteTally();
  readonly #trace: Tracer;
  /** The configuration as of the applied index. */
  #configuration: Configuration;
  #role: Role = 'follower';
  #term: Term;
  #vote: NodeId | null;
  #leader: NodeId | null = null;
  /** The leader's state. It is null in every other role. */
  #leadership: Leadership | null = null;
  #failedReads: number[] = [];
  /** Snapshots returned by `ready` that the state machine has not installed yet, oldest first. */
  readonly #pendingSnapshots: SnapshotMeta[] = [];
  /** The last heartbeat round received from the current leader. */
  #lastRound = 0;
  /** A timeout-now was received, and the campaign waits until all committed entries are applied. */
  #timeoutNowPending = false;

  /** @throws PolarisError LOG_DAMAGED when the parts of `initial` contradict each other. */
  constructor(options: RaftOptions, initial: RaftInitial) {
    assert(options.heartbeatTicks > 0, 'heartbeats take time');
    assert(options.heartbeatTicks < options.electionTicksMin, 'a heartbeat is due before any election');
    this.#options = options;
    this.#log = new RaftLog(initial);
    this.#configuration = checked(initial.snapshot.meta.configuration);
    this.#timer = new ElectionTimer(options);
    const { hardState } = initial;
    // A new founding member has no HardState yet, so it takes its term from the founding snapshot.
    this.#term = hardState.term === 0 ? initial.snapshot.meta.term : hardState.term;
    this.#vote = hardState.vote;
    if (this.#log.lastTerm > this.#term) {
      throw new PolarisError('LOG_DAMAGED', `the log has term ${this.#log.lastTerm}, but HardState has ${this.#term}`);
    }
    this.#durableState = new DurableState(this.#log, { term: this.#term, vote: this.#vote, commit: hardState.commit });
    this.#trace = this.#tracerFor(options.trace);
    this.#trace?.('InitState');
  }

  #tracerFor(trace: RaftOptions['trace']): Tracer {
    if (trace === undefined) return null;
    return (name, detail) => {
      const { voters, votersOutgoing } = this.#configuration;
      trace({
        name,
        nodeId: this.#options.id,
        state: { term: this.#term, vote: this.#vote, commit: this.#log.commit },
        role: this.#role,
        logSize: this.#log.lastIndex,
        config: [voters, votersOutgoing],
        ...detail,
      });
    };
  }

  // ---- Input --------------------------------------------------------------------------------------------------------

  tick(): void {
    this.#durableState.tick();
    if (this.#leadership !== null) this.#tickLeader(this.#leadership);
    else if (this.#timer.tick() && this.#mayCampaign) this.#startPreVote();
  }

  /** Accounts for ticks in which this process did not run. They bring the next heartbeat nearer, but no timeout. */
  skipTicks(count: number): void {
    this.#leadership?.skipTicks(count);
  }

  /** Starts an election immediately if this node is the only voter, since it has no rival to wait for. */
  campaignIfAlone(): void {
    const { voters, votersOutgoing } = this.#configuration;
    const isAlone = [...voters, ...votersOutgoing].every((voter) => voter === this.#options.id);
    if (isAlone && this.#role === 'follower' && this.#mayCampaign) this.#startPreVote();
  }

  #tickLeader(leadership: Leadership): void {
    // Step down if the disk is stalled. Heartbeats need no disk, so the node would otherwise stay leader without making
    // progress.
    const isStalled = !leadership.isAlone && this.#durableState.writeTicks >= WRITE_STALLED_TICKS;
    if (!leadership.tick() || isStalled) this.#becomeFollower(this.#term, null);
  }

  step(message: RaftMessage): void {
    const { from, to, term } = message;
    if (to !== this.#options.id || from === to) return;
    // Drop replies from non-members. Requests are accepted, because they may come from a configuration that this node
    // does not know yet.
    if (isReply(message) && !isMember(this.#configuration, from)) return;
    if (message.type === 'append' && !isWellFormed(message)) return;
    this.#traceMessage('Receive', message);
    // Learn the commit index even from a message of an old term, because a committed entry stays committed.
    if (isVoteReply(message) && !message.granted) this.#learnCommit(message, term);
    if (term < this.#term) this.#rejectOldTerm(message);
    else if (term === this.#term || this.#enterTermOf(message)) this.#dispatch(message);
  }

  propose(payload: Uint8Array): ProposeResult {
    return this.#leadership?.propose(payload) ?? { ok: false, reason: 'not-leader' };
  }

  proposeConfChange(change: ConfChange, payload: Uint8Array): ProposeResult {
    return this.#leadership?.proposeConfChange(change, payload) ?? { ok: false, reason: 'not-leader' };
  }

  applyConfChange(change: ConfChange): Configuration {
    this.#configuration = changed(this.#configuration, change);
    this.saveCommit();
    this.#trace?.('ApplyConfChange', { change });
    this.#leadership?.reconfigure(this.#configuration);
    return this.#configuration;
  }

  /**
   * Forces the commit index to disk up to the entry being applied, so that a restart can apply that entry without a
   * leader.
   */
  saveCommit(): void {
    this.#durableState.requireCommit(this.#log.applying);
  }

  transferLeadership(to: NodeId): TransferResult {
    return this.#leadership?.transferTo(to) ?? { ok: false, reason: 'not-leader' };
  }

  requestRead(id: number): boolean {
    if (this.#leadership === null) return false;
    this.#leadership.addRead(id);
    return true;
  }

  written(): void {
    this.#durableState.written(this.#term, this.#vote);
    if (this.#role === 'candidate') this.#voteForSelf();
    this.#leadership?.advanceCommit();
  }

  applied(index: LogIndex): void {
    this.#log.appliedTo(index);
    this.#applySnapshotConfigurations(index);
    this.#leadership?.applied();
    if (this.#timeoutNowPending) this.#campaignForTransfer();
  }

  /**
   * A snapshot's configuration takes effect when the snapshot is applied, since earlier changes may still be pending.
   */
  #applySnapshotConfigurations(index: LogIndex): void {
    for (
      let meta = this.#pendingSnapshots[0];
      meta !== undefined && meta.index <= index;
      meta = this.#pendingSnapshots[0]
    ) {
      this.#configuration = checked(meta.configuration);
      this.#pendingSnapshots.shift();
    }
  }

  compacting(): void {
    this.#durableState.compacting();
  }

  /**
   * Returns the first index of the longest suffix of [from, to] that fits into `bytesMax`, or `to + 1` if no entry
   * fits.
   */
  firstWithin(from: LogIndex, to: LogIndex, bytesMax: number): LogIndex {
    let first = from;
    for (let bytes = this.#log.bytesBetween(from, to); bytes > bytesMax; first++) {
      bytes -= this.#log.bytesBetween(first, first);
    }
    return first;
  }

  compacted(snapshot: Snapshot, keepFrom: LogIndex): void {
    this.#durableState.compacted();
    this.#log.compact(snapshot, Math.min(keepFrom, this.#leadership?.keepFromMax() ?? keepFrom));
  }

  // ---- Output -------------------------------------------------------------------------------------------------------

  takeWrite(): Write | null {
    return this.#durableState.takeWrite({ term: this.#term, vote: this.#vote, commit: this.#log.commit });
  }

  hasReady(): boolean {
    if (this.#durableState.hasOutgoing || this.#failedReads.length > 0 || this.#log.hasCommitted) return true;
    return this.#leadership?.hasWork() ?? false;
  }

  /** @param committedBytesMax pass 0 while the state machine is busy, so that it gets neither entries nor a snapshot */
  ready(committedBytesMax: number): Ready {
    const messages = this.#durableState.takeOutgoing();
    if (this.#leadership !== null) this.#collect(this.#leadership, messages);
    const { snapshot, committed } = this.#log.takeCommitted(committedBytesMax);
    if (snapshot !== null) this.#pendingSnapshots.push(snapshot.meta);
    this.#trace?.('Ready');
    const reads = this.#leadership?.takeReads() ?? [];
    const failedReads = this.#failedReads;
    this.#failedReads = [];
    return { messages, snapshot, committed, reads, failedReads };
  }

  #collect(leadership: Leadership, messages: RaftMessage[]): void {
    const sentBefore = messages.length;
    leadership.collect(messages);
    if (leadership.hasDeparted) {
      leadership.sendTimeoutNow(messages);
      this.#becomeFollower(this.#term, null);
    }
    if (this.#trace !== null) for (const message of messages.slice(sentBefore)) this.#traceMessage('Send', message);
  }

  get round(): number {
    return this.#leadership?.round ?? 0;
  }

  reportSnapshotProgress(to: NodeId): void {
    this.#leadership?.snapshotProgressed(to);
  }

  quorumRound(): number {
    return this.#leadership?.quorumRound() ?? 0;
  }

  basicStatus(): BasicStatus {
    const leadership = this.#leadership;
    const configuration = this.#configuration;
    return {
      id: this.#options.id,
      role: this.#role,
      term: this.#term,
      vote: this.#vote,
      leader: this.#leader,
      commit: this.#log.commit,
      applied: this.#log.applied,
      firstIndex: this.#log.firstIndex,
      lastIndex: this.#log.lastIndex,
      lastTerm: this.#log.lastTerm,
      snapshotIndex: this.#log.snapshot.meta.index,
      configuration,
      voters: votersOf(configuration),
      committedInTerm: leadership?.committedInTerm ?? false,
      transferee: leadership?.transferee ?? null,
      timeoutNowSent: leadership?.timeoutNowSent ?? false,
    };
  }

  status(): RaftStatus {
    const basic = this.basicStatus();
    const progress = this.#leadership?.progress() ?? new Map();
    const ofVoters = [...progress].filter(([id]) => basic.voters.includes(id));
    return { ...basic, match: new Map(ofVoters.map(([id, { match }]) => [id, match])), progress };
  }

  /** Returns the term of an entry, or null if it is compacted or does not exist. */
  termAt(index: LogIndex): Term | null {
    return this.#log.termAt(index);
  }

  /** Returns a copy of the entries from `index` on, without compacted ones. */
  entriesFrom(index: LogIndex): readonly Entry[] {
    return this.#log.slice(Math.max(index, this.#log.firstIndex), this.#log.lastIndex, Number.POSITIVE_INFINITY);
  }

  // ---- Terms --------------------------------------------------------------------------------------------------------

  /**
   * Replies to a stale sender with the current term. Otherwise a node whose term advanced during a partition would be
   * stuck: it ignores the leader's older term, and the other voters are sticky and ignore its campaigns.
   */
  #rejectOldTerm(message: RaftMessage): void {
    const envelope = { from: this.#options.id, to: message.from, term: this.#term };
    switch (message.type) {
      case 'append':
      case 'snapshot':
        this.#send({ ...envelope, type: 'append-reply', index: 0, rejected: true, hintIndex: 0, hintTerm: 0 });
        return;
      case 'heartbeat':
        this.#send({ ...envelope, type: 'heartbeat-reply', round: 0, regressed: false });
        return;
      case 'pre-vote':
        this.#send({ ...envelope, type: 'pre-vote-reply', granted: false, ...this.#commitInfo });
        return;
      case 'vote':
        this.#send({ ...envelope, type: 'vote-reply', granted: false, ...this.#commitInfo });
        return;
      case 'pre-vote-reply':
      case 'vote-reply':
      case 'append-reply':
      case 'heartbeat-reply':
      case 'timeout-now':
        return;
      default:
        unreachable(message);
    }
  }

  /** Handles a higher term, adopting it if necessary. Returns false if the message must be ignored. */
  #enterTermOf(message: RaftMessage): boolean {
    // Do not adopt the term of a pre-vote or a granted pre-vote, because no node has entered that term yet.
    if (message.type === 'pre-vote') return true;
    if (message.type === 'pre-vote-reply' && message.granted) return true;
    if (message.type === 'vote' && !message.transfer && this.#isSticky()) return false;
    this.#becomeFollower(message.term, null);
    return true;
  }

  /**
   * Returns true while a leader is known to be active, in which case vote requests are ignored. A leader always counts
   * itself as active, because check-quorum would otherwise make it step down.
   */
  #isSticky(): boolean {
    return this.#leadership !== null || (this.#leader !== null && this.#timer.isFresh);
  }

  #dispatch(message: RaftMessage): void {
    switch (message.type) {
      case 'pre-vote':
      case 'vote':
        this.#onVoteRequest(message);
        return;
      case 'pre-vote-reply':
        this.#onPreVoteReply(message.from, message.term, message.granted);
        return;
      case 'vote-reply':
        if (this.#role === 'candidate') this.#recordVote(message.from, message.granted);
        return;
      case 'append':
        this.#followLeader(message.from);
        this.#replyToAppend(message.from, acceptAppend(this.#log, message));
        return;
      case 'snapshot':
        this.#followLeader(message.from);
        this.#replyToAppend(message.from, acceptSnapshot(this.#log, message.snapshot));
        return;
      case 'heartbeat':
        this.#followLeader(message.from);
        this.#onHeartbeat(message);
        return;
      case 'timeout-now':
        this.#onTimeoutNow(message);
        return;
      case 'append-reply':
        this.#leadership?.onAppendReply(message);
        return;
      case 'heartbeat-reply':
        this.#leadership?.onHeartbeatReply(message);
        return;
      default:
        unreachable(message);
    }
  }

  // ---- Roles --------------------------------------------------------------------------------------------------------

  #becomeFollower(term: Term, leader: NodeId | null): void {
    assert(term >= this.#term, 'the term never decreases');
    const wasOther = this.#role !== 'follower' || term > this.#term;
    if (this.#leadership !== null) {
      this.#failedReads.push(...this.#leadership.failReads());
      this.#leadership = null;
    }
    // Only contact with a leader restarts the timer. A higher term alone does not, or a node that cannot win an
    // election could keep the others from campaigning.
    if (leader !== null || this.#role !== 'follower') this.#timer.reset();
    // The vote is cleared only with a new term: a node that steps down within its term has already voted in it.
    if (term > this.#term) this.#enterTerm(term, null);
    this.#role = 'follower';
    this.#leader = leader;
    this.#votes.clear();
    // Trace only real transitions, since every message from the leader calls this method.
    if (wasOther) this.#trace?.('BecomeFollower');
  }

  #enterTerm(term: Term, vote: NodeId | null): void {
    this.#term = term;
    this.#vote = vote;
    this.#lastRound = 0;
    this.#timeoutNowPending = false;
    this.#durableState.dropHeld();
  }

  #followLeader(leader: NodeId): void {
    assert(this.#leadership === null, 'election safety: one leader per term');
    assert(this.#leader === null || this.#leader === leader, 'election safety: one leader per term');
    this.#becomeFollower(this.#term, leader);
  }

  /** A node may campaign only after it has applied all committed entries, because one of them may change the voters. */
  get #mayCampaign(): boolean {
    return this.#log.applied === this.#log.commit;
  }

  /**
   * True if a campaign can succeed. A non-voter cannot win, and a node with a stalled disk cannot store its own vote,
   * so it would only raise the term.
   */
  get #canWin(): boolean {
    return isVoter(this.#configuration, this.#options.id) && this.#durableState.writeTicks < WRITE_STALLED_TICKS;
  }

  #startPreVote(): void {
    this.#timer.reset();
    if (!this.#canWin) return;
    this.#role = 'pre-candidate';
    this.#leader = null;
    this.#votes.clear();
    this.#requestVotes({ type: 'pre-vote', term: this.#term + 1 });
    this.#recordVote(this.#options.id, true);
  }

  /** The leader transfers leadership to this node. */
  #onTimeoutNow({ from, round }: TimeoutNow): void {
    // Ignore a timeout-now that arrives after a later heartbeat round, because the leader then assumes that it was
    // lost.
    if (this.#leader !== from || round !== this.#lastRound) return;
    this.#timeoutNowPending = true;
    this.#campaignForTransfer();
  }

  /** Skips the pre-vote, because the leader itself requested the campaign. */
  #campaignForTransfer(): void {
    assert(this.#role === 'follower', 'only a follower receives a transfer');
    if (!this.#mayCampaign) return;
    this.#timeoutNowPending = false;
    if (!this.#canWin) return;
    this.#timer.reset();
    this.#becomeCandidate(true);
  }

  #becomeCandidate(transfer: boolean): void {
    assert(
      this.#role === (transfer ? 'follower' : 'pre-candidate'),
      'a campaign follows a won pre-vote, or a transfer',
    );
    assert(this.#mayCampaign, 'everything committed is applied before a campaign');
    this.#role = 'candidate';
    this.#leader = null;
    this.#enterTerm(this.#term + 1, this.#options.id);
    this.#votes.clear();
    this.#trace?.('BecomeCandidate');
    this.#requestVotes({ type: 'vote', term: this.#term, transfer });
  }

  #becomeLeader(): void {
    assert(this.#role === 'candidate', 'only a candidate becomes leader');
    assert(this.#durableState.holdsVote(this.#term, this.#options.id), 'a leader has its own vote on disk');
    this.#role = 'leader';
    this.#leader = this.#options.id;
    this.#trace?.('BecomeLeader');
    this.#leadership = new Leadership({
      term: this.#term,
      raft: this.#options,
      configuration: this.#configuration,
      log: this.#log,
      trace: this.#trace,
    });
  }

  // ---- Votes --------------------------------------------------------------------------------------------------------

  get #logEnd(): LogEnd {
    return { lastTerm: this.#log.lastTerm, lastIndex: this.#log.lastIndex };
  }

  get #commitInfo(): CommitInfo {
    const { commit } = this.#log;
    return { commit, commitTerm: must(this.#log.termAt(commit), 'the log reaches back to the commit index') };
  }

  /**
   * Advances the commit index from a rejected vote or vote request. If this log has the same entry, it and all before
   * it are committed. A campaign that began without this knowledge may have used an old configuration, so it is
   * abandoned. The node enters the sender's term, since the leader of an earlier one may lack the entry.
   */
  #learnCommit({ commit, commitTerm }: CommitInfo, term: Term): void {
    if (this.#leadership !== null || commit <= this.#log.commit || !this.#log.matches(commit, commitTerm)) return;
    this.#log.commitTo(commit);
    if (this.#role !== 'follower' || term > this.#term) this.#becomeFollower(Math.max(term, this.#term), null);
  }

  #requestVotes(kind: VoteKind): void {
    const { id: from } = this.#options;
    for (const to of votersOf(this.#configuration)) {
      if (to !== from) this.#send({ ...kind, from, to, ...this.#logEnd, ...this.#commitInfo });
    }
  }

  #onVoteRequest(request: VoteRequest): void {
    const isPreVote = request.type === 'pre-vote';
    const isFree = this.#vote === request.from || (this.#vote === null && this.#leader === null);
    // A pre-vote for a future term binds no vote, but must not disturb an active leader.
    const mayGrant = isPreVote && request.term > this.#term ? !this.#isSticky() : isFree;
    const granted = mayGrant && isUpToDate(request, this.#logEnd);
    if (!granted) this.#learnCommit(request, isPreVote ? request.term - 1 : request.term);
    if (granted && !isPreVote) {
      this.#vote = request.from;
      this.#timer.reset();
    }
    const type = isPreVote ? 'pre-vote-reply' : 'vote-reply';
    // A granted pre-vote carries the term of the request, a rejection our own.
    const term = granted ? request.term : this.#term;
    this.#send({ type, from: this.#options.id, to: request.from, term, granted, ...this.#commitInfo });
  }

  #onPreVoteReply(from: NodeId, term: Term, granted: boolean): void {
    if (this.#role !== 'pre-candidate') return;
    if (!granted || term === this.#term + 1) this.#recordVote(from, granted);
  }

  /** The candidate's own vote counts only once it is durable. */
  #voteForSelf(): void {
    const { id } = this.#options;
    if (this.#durableState.holdsVote(this.#term, id) && !this.#votes.has(id)) this.#recordVote(id, true);
  }

  #recordVote(from: NodeId, granted: boolean): void {
    this.#votes.record(from, granted);
    const result = this.#votes.result(this.#configuration);
    if (result === 'lost') this.#becomeFollower(this.#term, null);
    if (result !== 'won') return;
    if (this.#role === 'pre-candidate') this.#becomeCandidate(false);
    // Wait for this node's own vote to be durable, even if the other votes already form a quorum.
    else if (this.#votes.has(this.#options.id)) this.#becomeLeader();
  }

  // ---- Messages -----------------------------------------------------------------------------------------------------

  #replyToAppend(to: NodeId, result: AppendResult): void {
    this.#send({ type: 'append-reply', from: this.#options.id, to, term: this.#term, ...result });
  }

  #onHeartbeat({ from, commit, match, round }: Heartbeat): void {
    // Entries acknowledged to this leader are never truncated in its term. If they are missing, the disk lost them.
    const regressed = match > this.#log.lastIndex;
    // Committing without a consistency check is safe, because the leader caps `commit` at this node's match index.
    if (!regressed) this.#log.commitTo(commit);
    if (round > this.#lastRound) {
      this.#lastRound = round;
      this.#timeoutNowPending = false;
    }
    const { id } = this.#options;
    this.#send({ type: 'heartbeat-reply', from: id, to: from, term: this.#term, round, regressed });
  }

  #send(message: RaftMessage): void {
    this.#traceMessage('Send', message);
    this.#durableState.send(message, this.#term, this.#vote);
  }

  #traceMessage(direction: 'Send' | 'Receive', message: RaftMessage): void {
    if (this.#trace === null) return;
    const name = traceNameOf(direction, message.type);
    if (name !== null) this.#trace(name, { message });
  }
}
