/**
 * Replica: connects the Raft core and the state machine with the disk and the network.
 *
 * `propose` gives a command an index. Its entry is sent to the followers immediately, and written to the local disk with the next
 * synced batch. Once it is on the disks of a quorum, the command is decoded from the entry and applied, and the proposer gets
 * the outcome.
 *
 * Applying, and taking, hashing or installing a snapshot, is one sequence of steps, of which each turn does a bounded part. So no
 * entry changes the state while a snapshot is taken, and Raft goes on meanwhile.
 *
 * Invariants: one write in flight · a message is sent only after the state that it reports is synced · each index is applied
 * once, in order · a proposal is answered exactly once.
 */
import { assert } from '../../../base/assert.ts';
import { PolarisError } from '../../../base/errors.ts';
import {
  APPEND_BYTES_MAX,
  ELECTION_TICKS_MAX,
  INFLIGHT_BYTES_MAX,
  READS_WAITING_MAX,
  STATE_BYTES_MAX,
  TICK_MS,
} from '../../../base/limits.ts';
import { openRecord, sealRecord } from '../../../base/log-record.ts';
import { PROTOCOL, SINCE } from '../../../base/protocol.ts';
import { advance, atOnce, costOfValues, type Steps } from '../../../base/steps.ts';
import type { LogIndex, NodeId, Term } from '../../../base/types.ts';
import { KIB, MIB } from '../../../base/units.ts';
import type { Env, NodeConfig } from '../../../protocol/interfaces/env.ts';
import type { Done } from '../../../protocol/interfaces/node-api.ts';
import type {
  RaftWireMessage,
  StateHashMessage,
  TransferMessage,
  WireMessage,
} from '../../../protocol/wire/messages.ts';
import { NO_MEMBERS } from '../../../raft/core/configuration.ts';
import { lostEntries } from '../../../raft/core/follower.ts';
import { Raft } from '../../../raft/core/raft.ts';
import type {
  Entry,
  ProposeResult,
  RaftMessage,
  RaftStatus,
  Ready,
  ReadyRead,
  Snapshot,
} from '../../../raft/core/types.ts';
import type { StoreContents } from '../../../raft/store/types.ts';
import type { Command } from '../../../state/commands/table.ts';
import { encodeCommand, inlineOutputsIn } from '../../../state/commands/table.ts';
import type { StateEvent } from '../../../state/model/events.ts';
import type { InlineOutput } from '../../../state/model/inline-outputs.ts';
import type { Outcome } from '../../../state/model/outcomes.ts';
import type { StateSize } from '../../../state/model/views.ts';
import { StateMachine } from '../../../state/state-machine.ts';
import {
  commandIn,
  commandOf,
  decodeImage,
  decodeMemberChange,
  encodeMemberChange,
  imageHead,
  type MemberChange,
  NO_COMMAND,
  Roster,
} from '../membership/roster.ts';
import { type NamedBasicStatus, namedBasicStatus, namedStatus } from './named-status.ts';
import { SnapshotReceiver } from './snapshot-receiver.ts';
import { SnapshotSender } from './snapshot-sender.ts';
import { hashing, StateHashes } from './state-hash.ts';

/** 100 ms: the usual fifth of the shortest election timeout. */
export const HEARTBEAT_TICKS = 5;
/** 500 ms: ten times a slow fsync, so that a busy disk does not cost a leader. */
export const ELECTION_TICKS_MIN = 25;
/** Appends in flight to one follower: covers a round trip of 100 ms at one message per ms. */
export const INFLIGHT_MESSAGES_MAX = 128;
/** Bounds the memory of a leader without a quorum. */
export const UNCOMMITTED_BYTES_MAX = 16 * MIB;
/** Entries that are taken from the log at once, to be applied. */
export const APPLY_BYTES_AT_ONCE_MAX = 256 * KIB;
/** Of the smallest command with its events, as in base/steps.ts: some 30 µs. */
const ENTRY_COST = 3;
/** Entries between two snapshots: some 3 MB of grants and progress, and one second of replay. */
export const SNAPSHOT_EVERY_ENTRIES = 10_000;
/** Some three times the bytes of an entry: a snapshot of 32 MB is taken after 32,000 entries. */
export const SNAPSHOT_BYTES_PER_ENTRY = 1 * KIB;
/** Bytes of entries after which a snapshot is taken earlier. */
export const SNAPSHOT_EVERY_BYTES = 32 * MIB;
/** Entries retained before a snapshot, so that a follower that was offline for seconds does not need the snapshot. */
export const LOG_TAIL_ENTRIES = 2_000;
/** Proposals that wait for their commit. Further ones are rejected with OVERLOADED. */
export const PROPOSALS_WAITING_MAX = 10_000;
/**
 * Replicas compare state hashes at each multiple of this index, and more rarely with more jobs than this: a hash costs as
 * much as a snapshot, so both take the same share of the time in a large state.
 */
export const STATE_HASH_EVERY_ENTRIES = 10_000;

/** Messages between replicas. */
export type ReplicaMessage = RaftWireMessage | TransferMessage | StateHashMessage;

/** The replica takes its sizes and intervals from the node's configuration. Their defaults are the constants above. */
export interface ReplicaOptions extends Partial<NodeConfig> {
  readonly env: Env;
  /** The member id. So are the ids of `send` and `receive`, while `status` and `standing` give node ids. */
  readonly id: NodeId;
  /** Contents of the data directory, with a snapshot and a HardState if the cluster is formed. */
  readonly contents: StoreContents;
  /** The state of that snapshot, if it is loaded already (`loadingState`). */
  readonly loaded?: StateMachine | undefined;
  readonly send: (to: NodeId, message: ReplicaMessage) => void;
  /** What the members know (`features.ts`). Without it, the version in effect does not change. */
  readonly versions?: { level(): number; refusal(version: number): PolarisError };
  /** Requests a call of `pump`. */
  readonly wake: () => void;
  readonly onApplied: (index: LogIndex, events: readonly StateEvent[]) => void;
  /** The state was replaced by a snapshot of the leader. */
  readonly onRestored: () => void;
  /** The roster has changed. */
  readonly onMembers: () => void;
}

const PROPOSAL_ERRORS = {
  'not-leader': 'NO_LEADER',
  overloaded: 'OVERLOADED',
  transferring: 'NO_LEADER',
  'conf-change-pending': 'MEMBERSHIP_BUSY',
} as const;

interface WaitingProposal {
  readonly term: Term;
  readonly done: Done<Outcome>;
}

/** When a heartbeat round of the current term was sent. */
interface SentRound {
  readonly round: number;
  readonly at: number;
}

export class Replica {
  readonly roster = new Roster();
  readonly raft: Raft;
  readonly #machine: StateMachine;
  readonly #options: ReplicaOptions;
  readonly #env: Env;
  readonly #proposals = new Map<LogIndex, WaitingProposal>();
  readonly #reads = new Map<number, Done<void>>();
  /** Confirmed reads that wait for their index to be applied, in its order. */
  readonly #confirmedReads: ReadyRead[] = [];
  /** What is left of the work on the state. No further entries are taken meanwhile. */
  #work: Steps | null = null;
  #isHashing = false;
  /** A snapshot was asked for, if it has at most so many bytes. */
  #wantedBytesMax: number | null = null;
  /** The leader waits for the size of the state. */
  #measured: ((size: StateSize) => void) | null = null;
  #readId = 0;
  #term: Term;
  #leading = false;
  #writing = false;
  #appliedTerm: Term;
  #appliedBytes = 0;
  #ownSnapshot: Snapshot | null = null;
  /** This node's own snapshot waits for the sync of inline outputs, while other writes go on. */
  #isSyncingInline = false;
  /** Size of the last snapshot. */
  #snapshotBytes = 0;
  /** A newer protocol version is proposed and not in effect yet. */
  #raisingProtocol = false;
  /** Index of the last membership change that was proposed here. */
  #memberChangeIndex: LogIndex = 0;
  #rounds: SentRound[] = [];
  readonly #snapshotSender: SnapshotSender;
  readonly #snapshotReceiver: SnapshotReceiver;
  readonly #stateHashes: StateHashes;

  constructor(options: ReplicaOptions) {
    this.#options = options;
    this.#env = options.env;
    const { contents } = options;
    this.#machine = options.loaded ?? atOnce(loadingState(contents, options.protocolMax));
    // A new member has no state until it receives the leader's snapshot.
    const snapshot = contents.snapshot ?? {
      meta: { index: 0, term: 0, configuration: NO_MEMBERS },
      data: new Uint8Array(0),
    };
    const hardState = contents.hardState ?? { term: 0, vote: null, commit: 0 };
    if (contents.snapshot !== null) this.#loadRoster(contents.snapshot);
    this.#appliedTerm = snapshot.meta.term;
    this.#term = hardState.term;
    this.raft = new Raft(
      {
        id: options.id,
        prng: options.env.prng.fork(),
        electionTicksMin: ELECTION_TICKS_MIN,
        electionTicksMax: ELECTION_TICKS_MAX,
        heartbeatTicks: HEARTBEAT_TICKS,
        appendBytesMax: APPEND_BYTES_MAX,
        inflightMessagesMax: INFLIGHT_MESSAGES_MAX,
        inflightBytesMax: INFLIGHT_BYTES_MAX,
        lazyCommits: true,
        uncommittedBytesMax: UNCOMMITTED_BYTES_MAX,
        seal: sealRecord,
        encodeConfChange: (change) => encodeMemberChange({ change, newcomers: [] }),
        ...(options.env.trace === undefined ? {} : { trace: options.env.trace }),
      },
      { hardState, snapshot, entries: contents.entries },
    );
    const { id, send } = options;
    const { log } = options.env;
    this.#snapshotSender = new SnapshotSender({
      log,
      send,
      chunkBytes: options.snapshotChunkBytes,
      progressed: (to) => this.raft.reportSnapshotProgress(to),
    });
    this.#snapshotReceiver = new SnapshotReceiver({
      id,
      log,
      send,
      basicStatus: () => this.raft.basicStatus(),
      complete: (message) => this.#offerSnapshot(message),
    });
    this.#stateHashes = new StateHashes({ id, log });
  }

  get table(): StateMachine {
    return this.#machine;
  }

  /** Term of the last applied entry. When it equals the term of a leader, its no-op is applied. */
  get appliedTerm(): Term {
    return this.#appliedTerm;
  }

  status(): RaftStatus {
    return namedStatus(this.raft.status());
  }

  basicStatus(): NamedBasicStatus {
    return namedBasicStatus(this.raft.basicStatus());
  }

  /**
   * Whether a quorum answered heartbeats that were sent within the shortest election timeout, in which no other leader can have
   * been elected. It goes by the clock and not by ticks, so it is false after a stall of this process.
   */
  fresh(): boolean {
    const { id, role, term, voters, timeoutNowSent: waived } = this.raft.basicStatus();
    // After `timeout-now`, a member can be elected although the others get heartbeats.
    if (role !== 'leader' || term !== this.#term || waived) return false;
    if (voters.length === 1 && voters[0] === id) return true;
    const answered = this.raft.quorumRound();
    const sent = this.#rounds.findLast((one) => one.round <= answered);
    return sent !== undefined && this.#env.clock.now() - sent.at < ELECTION_TICKS_MIN * TICK_MS;
  }

  /** Whether work on the state, or the hash of a snapshot, waits for the next turn. */
  get isBusy(): boolean {
    return this.#work !== null || this.#isHashing;
  }

  /** Whether the one request under way, or an idle disk, waits for this message. Under load, those of one turn share a pump. */
  isAwaiting({ type }: Pick<WireMessage, 'type'>): boolean {
    return (type === 'append' && !this.#writing) || (type === 'append-reply' && this.#proposals.size === 1);
  }

  /** Calls back with the outcome once the command is applied. NO_LEADER, OVERLOADED, BAD_REQUEST and NOT_UNDERSTOOD mean that it never will be. */
  propose(command: Command, done: Done<Outcome>): LogIndex | null {
    const payload =
      this.#proposals.size < PROPOSALS_WAITING_MAX ? this.#encoded(command) : new PolarisError('OVERLOADED');
    if (payload instanceof PolarisError) {
      done({ ok: false, error: payload });
      return null;
    }
    return this.#proposeEntry(payload, done);
  }

  /** Why the command cannot be proposed; null if it can. */
  refusalOf(command: Command): PolarisError | null {
    const payload = this.#encoded(command);
    return payload instanceof PolarisError ? payload : null;
  }

  /** Returns errors instead of throwing them, because invalid input of a client or worker must not stop the leader. */
  #encoded(command: Command): Uint8Array | PolarisError {
    try {
      return encodeCommand(command, this.table.protocol);
    } catch (thrown) {
      if (!(thrown instanceof PolarisError)) throw thrown;
      return thrown.code === 'NOT_UNDERSTOOD' ? this.#notInEffect(versionFor(command, this.table.protocol)) : thrown;
    }
  }

  /** Why nothing can be used that came with this protocol version; null if it is in effect. */
  refusalBefore(version: number): PolarisError | null {
    return this.table.protocol >= version ? null : this.#notInEffect(version);
  }

  #notInEffect(version: number): PolarisError {
    return this.#options.versions?.refusal(version) ?? new PolarisError('NOT_UNDERSTOOD');
  }

  #proposeEntry(payload: Uint8Array, done: Done<Outcome>): LogIndex | null {
    const result = this.raft.propose(payload);
    if (!result.ok) {
      done({ ok: false, error: new PolarisError(PROPOSAL_ERRORS[result.reason]) });
      return null;
    }
    assert(!this.#proposals.has(result.index), 'one proposal per index');
    this.#proposals.set(result.index, { term: result.term, done });
    this.#options.wake();
    return result.index;
  }

  /** Calls back once the change is applied here and a quorum of the new voters counts votes by it. */
  proposeMembers(memberChange: MemberChange, done: Done<void>): void {
    // A new member may not know the version that takes effect before it is added.
    if (this.#raisingProtocol) return done({ ok: false, error: new PolarisError('MEMBERSHIP_BUSY') });
    let result: ProposeResult;
    try {
      result = this.raft.proposeConfChange(memberChange.change, encodeMemberChange(memberChange));
    } catch (thrown) {
      if (thrown instanceof PolarisError) return done({ ok: false, error: thrown });
      throw thrown;
    }
    if (!result.ok) return done({ ok: false, error: new PolarisError(PROPOSAL_ERRORS[result.reason]) });
    this.#memberChangeIndex = result.index;
    this.#proposals.set(result.index, {
      term: result.term,
      done: (outcome) => (outcome.ok ? this.announceCommit(done) : done(outcome)),
    });
    this.#options.wake();
  }

  /**
   * Calls back once a quorum of the voters has on disk that everything applied here is committed: the commit index is sent and
   * written with the next entry. Without it, the others would still need the votes of members that are gone.
   */
  announceCommit(done: Done<void>): void {
    const { id } = this.#options;
    this.#proposeEntry(NO_COMMAND, (outcome) => {
      // A removed leader leaves once a quorum of the others knows the commit index.
      if (outcome.ok || !this.raft.basicStatus().voters.includes(id)) return done({ ok: true, value: undefined });
      done({ ok: false, error: new PolarisError('OUTCOME_UNKNOWN') });
    });
  }

  /** Calls back once the state has everything that was acknowledged before the call. */
  read(done: Done<void>): void {
    if (this.#reads.size >= READS_WAITING_MAX) return done({ ok: false, error: new PolarisError('OVERLOADED') });
    const id = ++this.#readId;
    if (!this.raft.requestRead(id)) return done({ ok: false, error: new PolarisError('NO_LEADER') });
    this.#reads.set(id, done);
    this.#options.wake();
  }

  /** The complete state at the applied index, for a backup. */
  image(): { readonly index: LogIndex; readonly term: Term; readonly image: Uint8Array } {
    const image = atOnce(this.#takingImage());
    return { index: this.table.appliedIndex, term: this.#appliedTerm, image };
  }

  #takingImage(): Steps<Uint8Array> {
    return this.#machine.takingSnapshot(imageHead(this.roster.snapshot()));
  }

  receive(from: NodeId, message: ReplicaMessage): void {
    const now = this.#env.clock.now();
    switch (message.type) {
      case 'snapshot-offer':
        return this.#snapshotReceiver.offered(from, message, now);
      case 'snapshot-chunk':
        return this.#snapshotReceiver.received(from, message, now);
      case 'snapshot-ack':
        return this.#snapshotSender.acknowledged(from, message, now);
      case 'state-hash':
        return endIf(this.#stateHashes.received(from, message.index, message.hash, this.raft.basicStatus().voters));
      default:
        return this.raft.step({ ...message, from, to: this.#options.id });
    }
  }

  /** The snapshot would replace the log, and with it the evidence that the leader lacks committed entries. */
  #offerSnapshot(message: Extract<RaftMessage, { readonly type: 'snapshot' }>): void {
    const { commit, term } = this.raft.basicStatus();
    const { meta, data } = message.snapshot;
    const roster = new Roster();
    roster.restore(decodeImage(data).roster);
    const isComparable = message.term >= term && meta.index >= commit;
    if (isComparable && roster.contradicts(this.raft.termAt(commit) ?? 0, commit)) throw lostEntries(commit);
    // This node may belong to the majority that has an inline output, although it has not applied that entry.
    for (const entry of this.raft.entriesFrom(this.table.appliedIndex + 1))
      this.#keepInline(inlineOutputsIn(commandOf(entry)), entry.index);
    this.raft.step(message);
  }

  /** Called once per timer event, however many Raft ticks are due. */
  tick(now: number): void {
    this.#snapshotSender.tick(now);
    this.#snapshotReceiver.tick(now);
    this.#raiseProtocol();
  }

  /** Whether all members know a newer protocol version than the one in effect. */
  get canRaiseProtocol(): boolean {
    return (this.#options.versions?.level() ?? 0) > this.table.protocol;
  }

  /**
   * Puts a newer protocol version into effect once all members know it. It waits for a pending membership change, because
   * only the versions of applied members are checked.
   */
  #raiseProtocol(): void {
    const { role, term } = this.raft.basicStatus();
    if (role !== 'leader' || this.#appliedTerm !== term || this.#raisingProtocol) return;
    if (this.#memberChangeIndex > this.table.appliedIndex) return;
    const protocol = this.#options.versions?.level() ?? this.table.protocol;
    if (protocol <= this.table.protocol) return;
    this.#raisingProtocol = true;
    this.#proposeEntry(encodeCommand({ kind: 'set-protocol', protocol }, protocol), (result) => {
      this.#raisingProtocol = false;
      if (result.ok) this.#env.log.info({ protocol }, 'protocol-raised');
    });
  }

  /** Does one slice of work. Returns true when there is more. */
  pump(): boolean {
    this.#watchTerm();
    const ready = this.raft.ready(this.#work === null ? APPLY_BYTES_AT_ONCE_MAX : 0);
    this.#noteRound();
    // Followers write while this node still prepares its own write.
    for (const message of ready.messages) this.#send(message);
    this.#startWrite();
    for (const id of ready.failedReads) this.#finishRead(id, new PolarisError('NO_LEADER'));
    for (const read of ready.reads) this.#confirmedReads.push(read);
    this.#work ??= this.#workOn(ready);
    if (advance(this.#work, this.#options.costPerTurn).done === true) this.#work = null;
    this.#serveReads();
    this.#isHashing = this.#snapshotSender.prepare(this.#env.clock.now());
    this.#startWrite();
    this.#watchTerm();
    return this.isBusy || this.raft.hasReady();
  }

  *#workOn({ snapshot, committed }: Ready): Steps {
    if (snapshot !== null) yield* this.#restore(snapshot);
    for (const entry of committed) {
      this.#apply(entry);
      if (this.#isHashDue(entry.index)) yield* this.#sendStateHash(entry.index);
      yield ENTRY_COST * costOfValues(entry.record.length);
    }
    if (this.#isSnapshotDue(1)) this.#takeSnapshot(yield* this.#takingImage());
    if (this.#wantedBytesMax !== null) yield* this.#takeWantedSnapshot(this.#wantedBytesMax);
    if (this.#measured !== null) yield* this.#measure();
  }

  /** Calls back with the size of the state, before the next entry is applied. */
  measure(done: (size: StateSize) => void): void {
    this.#measured = done;
    this.#options.wake();
  }

  *#measure(): Steps {
    const size = yield* this.#machine.measuring();
    // Followers that lag would otherwise get the large snapshot until thousands of further entries are applied.
    const { stateBytesMax = STATE_BYTES_MAX } = this.#options;
    if (this.#snapshotBytes > stateBytesMax && size.bytes <= stateBytesMax) yield* this.#takeWantedSnapshot(Infinity);
    const done = this.#measured;
    this.#measured = null;
    done?.(size);
  }

  #serveReads(): void {
    if (this.#confirmedReads.length === 0) return;
    const later = this.#confirmedReads.findIndex(({ index }) => index > this.table.appliedIndex);
    assert(later === -1 || this.#work !== null, 'a read waits only for entries that are being applied');
    const served = this.#confirmedReads.splice(0, later === -1 ? this.#confirmedReads.length : later);
    for (const { id } of served) this.#finishRead(id, null);
  }

  /** Takes a snapshot soon, to make the log smaller, unless it would have more bytes. */
  snapshotWithin(bytesMax: number): void {
    this.#wantedBytesMax = bytesMax;
    this.#options.wake();
  }

  *#takeWantedSnapshot(bytesMax: number): Steps {
    this.#wantedBytesMax = null;
    if (this.#ownSnapshot !== null || this.table.appliedIndex <= this.raft.basicStatus().snapshotIndex) return;
    const image = yield* this.#takingImage();
    if (image.length <= bytesMax) this.#takeSnapshot(image);
  }

  /** Fails all waiting proposals and reads, because the node stops. */
  close(): void {
    this.#failProposals(new PolarisError('STOPPING'));
    for (const id of [...this.#reads.keys()]) this.#finishRead(id, new PolarisError('STOPPING'));
  }

  #watchTerm(): void {
    const { term, role } = this.raft.basicStatus();
    const leading = role === 'leader';
    if (term === this.#term && leading === this.#leading) return;
    if (this.#leading) this.#failProposals(new PolarisError('OUTCOME_UNKNOWN'));
    this.#term = term;
    this.#leading = leading;
    this.#rounds = [];
    this.#snapshotSender.stop();
  }

  /** Snapshots are sent in chunks on the bulk channel. */
  #send(message: RaftMessage): void {
    if (message.type === 'snapshot') this.#snapshotSender.start(message, this.#env.clock.now());
    else this.#options.send(message.to, message);
  }

  /** Called before the messages are sent, so that the recorded time is never later than the sending. */
  #noteRound(): void {
    const { round } = this.raft;
    const last = this.#rounds.at(-1)?.round ?? 0;
    if (round <= last) return;
    this.#rounds.push({ round, at: this.#env.clock.now() });
    const answered = this.raft.quorumRound();
    const keep = this.#rounds.findLastIndex((one) => one.round <= answered);
    if (keep > 0) this.#rounds.splice(0, keep);
  }

  #startWrite(): void {
    if (this.#writing) return;
    if (this.#ownSnapshot !== null && !this.#isSyncingInline) return this.#writeOwnSnapshot(this.#ownSnapshot);
    const write = this.raft.takeWrite();
    if (write === null) return;
    const { hardState, entries, snapshot, messages } = write;
    const begin = (): void =>
      this.#write({ hardState, entries, snapshot, resetLog: true }, () => {
        this.raft.written();
        for (const message of messages) this.#send(message);
      });
    if (snapshot === null) return begin();
    // No other write may overtake the leader's snapshot.
    this.#writing = true;
    this.#syncInline(begin);
  }

  #writeOwnSnapshot(snapshot: Snapshot): void {
    this.#ownSnapshot = null;
    const { snapshotIndex, firstIndex } = this.raft.basicStatus();
    // The leader's snapshot, which arrived in the meantime, is newer.
    if (snapshot.meta.index <= snapshotIndex) return this.#startWrite();
    const tail = this.#options.logTailEntries ?? LOG_TAIL_ENTRIES;
    const tailStart = Math.max(firstIndex, snapshot.meta.index + 1 - tail);
    const tailBytes = this.#options.logTailBytes ?? Number.POSITIVE_INFINITY;
    const keepFrom = this.raft.firstWithin(tailStart, snapshot.meta.index, tailBytes);
    this.raft.compacting();
    this.#write({ snapshot, resetLog: false, keepFrom }, () => this.raft.compacted(snapshot, keepFrom));
  }

  #write(given: Parameters<Env['store']['write']>[0], synced: () => void): void {
    const batch = given.snapshot ? { ...given, inParts: this.table.protocol >= SINCE.snapshotParts } : given;
    this.#writing = true;
    this.#env.store.write(batch, (error) => {
      if (error !== null) return this.#env.fatal(error);
      this.#writing = false;
      synced();
      this.#options.wake();
    });
  }

  #apply(entry: Entry): void {
    const { payload, index, term } = openRecord(entry.record);
    assert(index === entry.index && term === entry.term, 'a record has the index and term of its entry');
    const memberChange = decodeMemberChange(payload);
    const { outcome, events, inline = [] } = this.#machine.apply(index, commandIn(payload, memberChange));
    this.#keepInline(inline, index);
    if (memberChange !== null) this.#changeMembers(index, memberChange);
    // A node checks tokens by its own state, also after a restart without a quorum.
    if (events.some(({ kind }) => kind === 'token-put' || kind === 'token-revoked')) this.raft.saveCommit();
    if (term !== this.#appliedTerm && this.table.protocol >= SINCE.contradictions) this.roster.termBegan(term, index);
    this.#appliedTerm = term;
    this.#appliedBytes += entry.record.length;
    this.raft.applied(index);
    this.#options.onApplied(index, events);
    this.#finishProposal(index, term, outcome);
  }

  #keepInline(outputs: readonly InlineOutput[], index: LogIndex): void {
    for (const { handle, content } of outputs) this.#env.inlineBlobs?.keep(handle.hash, content, index);
  }

  /** Calls back once the log may drop the entries whose inline outputs were kept. */
  #syncInline(done: () => void): void {
    if (this.#env.inlineBlobs === undefined) done();
    else this.#env.inlineBlobs.sync(done);
  }

  /** The same on all replicas, because it depends on the state only. */
  #isHashDue(index: LogIndex): boolean {
    const every = this.#options.stateHashEveryEntries ?? STATE_HASH_EVERY_ENTRIES;
    if (index % every !== 0) return false;
    const doublings = Math.floor(Math.log2(1 + this.table.jobCount / every));
    return index % (every * 2 ** doublings) === 0;
  }

  /** No later entry is applied before the comparison, since this state may have diverged. */
  *#sendStateHash(index: LogIndex): Steps {
    const { voters } = this.raft.basicStatus();
    const { id } = this.#options;
    if (voters.length === 1) return;
    const image = yield* this.#takingImage();
    const hash = yield* hashing(image);
    // The image is used a little earlier, so that the next ones serve for both.
    if (this.#isSnapshotDue(1 / 2)) this.#takeSnapshot(image);
    for (const to of voters) if (to !== id) this.#options.send(to, { type: 'state-hash', index, hash });
    endIf(this.#stateHashes.own(index, hash, voters));
  }

  #loadRoster({ data }: Snapshot): void {
    this.#snapshotBytes = data.length;
    this.roster.restore(decodeImage(data).roster);
  }

  #changeMembers(index: LogIndex, memberChange: MemberChange): void {
    const configuration = this.raft.applyConfChange(memberChange.change);
    this.roster.apply(memberChange, configuration);
    this.#env.log.info({ index, ...configuration }, 'members-changed');
    this.#options.onMembers();
  }

  #finishProposal(index: LogIndex, term: Term, outcome: Outcome): void {
    const waiting = this.#proposals.get(index);
    if (waiting === undefined) return;
    this.#proposals.delete(index);
    // Another leader's entry has this index, so the proposal can never be committed.
    if (waiting.term !== term) return waiting.done({ ok: false, error: new PolarisError('NO_LEADER') });
    waiting.done({ ok: true, value: outcome });
  }

  /** Until the last step, readers see the former state. */
  *#restore(snapshot: Snapshot): Steps {
    assert(snapshot.meta.index > this.table.appliedIndex, 'a snapshot is ahead of the state');
    yield* this.#machine.restoring(snapshot.meta.index, decodeImage(snapshot.data).table);
    this.#loadRoster(snapshot);
    this.#appliedTerm = snapshot.meta.term;
    this.#appliedBytes = 0;
    this.raft.applied(snapshot.meta.index);
    this.#options.onRestored();
    this.#options.onMembers();
  }

  /**
   * Does not wait for an idle disk, because a busy node always has a write in flight and would never compact its log. Only
   * entries on the local disk are applied, so the snapshot is never ahead of the log.
   *
   * @param share of the usual number of entries between two snapshots
   */
  #isSnapshotDue(share: number): boolean {
    if (this.#ownSnapshot !== null) return false;
    const entries = this.table.appliedIndex - this.raft.basicStatus().snapshotIndex;
    const every = this.#options.snapshotEveryEntries ?? this.#entriesPerSnapshot;
    return entries > 0 && (entries >= share * every || this.#appliedBytes >= this.#bytesPerSnapshot);
  }

  #takeSnapshot(data: Uint8Array): void {
    const { configuration } = this.raft.basicStatus();
    this.#appliedBytes = 0;
    this.#snapshotBytes = data.length;
    this.#ownSnapshot = { meta: { index: this.table.appliedIndex, term: this.#appliedTerm, configuration }, data };
    this.#isSyncingInline = true;
    this.#syncInline(() => {
      this.#isSyncingInline = false;
    });
  }

  /** Fewer on a small disk, but not fewer than the snapshot has itself. */
  get #bytesPerSnapshot(): number {
    const { snapshotEveryBytes = SNAPSHOT_EVERY_BYTES } = this.#options;
    return Math.min(SNAPSHOT_EVERY_BYTES, Math.max(snapshotEveryBytes, this.#snapshotBytes));
  }

  /** More for a large state, so that its snapshots do not take more time and disk than the entries. */
  get #entriesPerSnapshot(): number {
    return Math.max(SNAPSHOT_EVERY_ENTRIES, this.#snapshotBytes / SNAPSHOT_BYTES_PER_ENTRY);
  }

  #finishRead(id: number, error: PolarisError | null): void {
    const done = this.#reads.get(id);
    this.#reads.delete(id);
    done?.(error === null ? { ok: true, value: undefined } : { ok: false, error });
  }

  #failProposals(error: PolarisError): void {
    const waiting = [...this.#proposals.values()];
    this.#proposals.clear();
    for (const one of waiting) one.done({ ok: false, error });
  }
}

/** The state in the snapshot of a data directory; empty without one. @throws PolarisError LOG_DAMAGED, PROTOCOL_MISMATCH */
export function* loadingState({ snapshot }: StoreContents, protocolMax?: number): Steps<StateMachine> {
  const machine = new StateMachine(protocolMax);
  if (snapshot !== null) yield* machine.restoring(snapshot.meta.index, decodeImage(snapshot.data).table);
  return machine;
}

/** A thrown error ends the turn and stops the node. */
function endIf(error: PolarisError | null): void {
  if (error !== null) throw error;
}

/** The first protocol version above `inEffect` that has the command with all its fields. */
function versionFor(command: Command, inEffect: number): number {
  for (let version = inEffect + 1; version < PROTOCOL; version++) {
    try {
      encodeCommand(command, version);
      return version;
    } catch (thrown) {
      if (!(thrown instanceof PolarisError)) throw thrown;
    }
  }
  return PROTOCOL;
}
