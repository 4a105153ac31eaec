/**
 * NodeRequests: implements `NodeApi`, the interface through which HTTP handlers use a node.
 *
 * A request is answered by the part of the node that knows the answer. Most changes become one command, which only the
 * leader proposes; every other node answers NO_LEADER, and the HTTP layer forwards the request.
 */

import { assert, must } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import { isoTime } from '../../base/text/iso-time.ts';
import type { Address, InstanceId, JobId, LogIndex, NodeId, Range, Term } from '../../base/types.ts';
import { refuseAfterDryRun, withoutEffects } from '../../leader/dry-run.ts';
import type { Leader } from '../../leader/leader.ts';
import { approvalComplaint, cronTimes } from '../../leader/schedule-trigger.ts';
import type { VoterClocks } from '../../leader/voter-clocks.ts';
import type { ClusterStatus, MemberStatus, StrandedWorker } from '../../protocol/api/cluster.ts';
import type { BottleneckJson } from '../../protocol/api/jobs.ts';
import type { RunnerAnswer, RunnerRequest } from '../../protocol/api/runner-api.ts';
import type { Env, NodeConfig } from '../../protocol/interfaces/env.ts';
import type {
  Consistency,
  Done,
  JobPace,
  LimitUse,
  MemberRequest,
  NodeApi,
  NoticeFailure,
  RunnerDemand,
  ScheduleError,
  WorkerStatus,
} from '../../protocol/interfaces/node-api.ts';
import type { Admission } from '../../protocol/wire/messages.ts';
import type { RaftStatus } from '../../raft/core/types.ts';
import { type Change, COMMANDS, type Command, type CommandOf, encodeCommand } from '../../state/commands/table.ts';
import type { Annotations } from '../../state/model/annotations.ts';
import type { HookRight } from '../../state/model/hook-rights.ts';
import type { BrokenType, JobTypeInfo } from '../../state/model/job-type.ts';
import type { JobSpec, Output, ScheduledSpec, ScheduleSpec } from '../../state/model/job-types.ts';
import { isOwnType } from '../../state/model/named-types.ts';
import type { AppendOutcome, Outcome } from '../../state/model/outcomes.ts';
import type { Requester } from '../../state/model/requester.ts';
import { needsApproval } from '../../state/model/requirements.ts';
import type { ReusedRows } from '../../state/model/reuse.ts';
import type { AppendGroup } from '../../state/model/stream-types.ts';
import type { JobView, StateView } from '../../state/model/views.ts';
import { encodeBackup } from './backup.ts';
import type { BlobCensus } from './catch-up/blob-census.ts';
import type { StampFloor } from './catch-up/stamp-floor.ts';
import type { Membership } from './membership/membership.ts';
import type { MembershipController } from './membership/membership-controller.ts';
import type { Replica } from './replica/replica.ts';

export type NodePhase = 'new' | 'running' | 'draining' | 'stopped';

/** The parts that a node has only while it leads, for one term. */
export interface Leadership {
  readonly term: Term;
  readonly leader: Leader;
  readonly replica: Replica;
  readonly members: MembershipController;
  readonly census: BlobCensus;
  readonly stampFloor: StampFloor;
}

/** The parts of the node that requests need. */
export interface RequestContext {
  readonly env: Env;
  readonly config: NodeConfig;
  readonly instanceId: InstanceId;
  readonly membership: Membership;
  readonly phase: () => NodePhase;
  /** Returns null before the cluster is formed, and on a worker-role node. */
  readonly replica: () => Replica | null;
  /** Returns null unless this node is the leader. */
  readonly leadership: () => Leadership | null;
  readonly leaderId: () => NodeId | null;
  /** Whether this member leads, or has applied the log up to a commit index that the leader has told it. */
  readonly hasLog: () => boolean;
  readonly awaitsProtocol: () => boolean;
  /** Returns null unless this node is a stranded worker. */
  readonly silentLeader: () => Omit<StrandedWorker, 'id' | 'address'> | null;
  /** The highest protocol version that a member has announced. */
  readonly versionOf: (id: NodeId) => number | undefined;
  readonly voterClocks: VoterClocks;
  /** Runs a function as one turn of the node, after which pending writes and messages are flushed. */
  readonly turn: (run: () => void) => void;
}

export class NodeRequests implements NodeApi {
  readonly id: NodeId;
  readonly address: Address;
  readonly instanceId: InstanceId;
  readonly #node: RequestContext;
  /** Requests that wait for a leader. */
  readonly #waiting = new Set<(found: boolean) => void>();

  constructor(node: RequestContext) {
    this.id = node.config.id;
    this.address = node.config.address;
    this.instanceId = node.instanceId;
    this.#node = node;
  }

  // ---- the cluster ------------------------------------------------------------------------------------------------

  get types(): readonly JobTypeInfo[] {
    return this.#node.env.executor.types;
  }

  get brokenTypes(): readonly BrokenType[] {
    return this.#node.env.executor.brokenTypes;
  }

  get takesCode(): boolean {
    return this.#node.env.executor.takesCode === true;
  }

  status(): ClusterStatus {
    const { membership } = this.#node;
    const replica = this.#node.replica();
    const raft = replica?.status() ?? null;
    const leader = this.#node.leaderId();
    const members = membership.members();
    const strandedWorkers = this.#strandedWorkers();
    return {
      id: membership.clusterId,
      leader,
      term: raft?.term ?? membership.likelyLeaderTerm,
      commitIndex: raft?.commit ?? 0,
      appliedIndex: replica?.table.appliedIndex ?? 0,
      protocol: replica?.table.protocol ?? null,
      members: members.map(({ id, address }): MemberStatus => {
        const matchIndex = this.leads() ? (raft?.progress.get(id)?.match ?? null) : null;
        const since = membership.unreachableSince(id);
        const unreachable = since === null ? {} : { unreachableSince: isoTime(since) };
        const version = this.#node.versionOf(id);
        const role = memberRole(id, leader, raft);
        const lackingBlobs = this.#node.leadership()?.census.lackingCount(id) ?? 0;
        const lacking = lackingBlobs === 0 ? {} : { lackingBlobs };
        const promotionBlocker = this.#node.leadership()?.members.promotionBlocker(id);
        return {
          id,
          address,
          role,
          matchIndex,
          ...lacking,
          ...(promotionBlocker !== undefined && { promotionBlocker }),
          ...unreachable,
          ...(version !== undefined && { version }),
        };
      }),
      // The list is built lazily, because there may be thousands of workers and most callers need only the id or the
      // members.
      get workers() {
        const workers = replica === null ? [] : [...replica.table.workers()];
        return workers.map(({ id, slots, epochs }) => ({ id, slots, busy: Math.min(slots, epochs.length) }));
      },
      ...membership.mistakes(),
      ...(strandedWorkers.length > 0 && { strandedWorkers }),
    };
  }

  #strandedWorkers(): readonly StrandedWorker[] {
    const silent = this.#node.silentLeader();
    if (silent === null) return this.#node.leadership()?.leader.strandedWorkers() ?? [];
    const { leader, leaderAddress, via } = silent;
    return [{ id: this.id, address: this.address, leader, leaderAddress, via }];
  }

  readiness(): readonly { readonly name: string; readonly ok: boolean }[] {
    const { config, membership } = this.#node;
    const replica = this.#node.replica();
    const isWorker = config.role === 'worker';
    const votes = replica?.raft.basicStatus().voters.includes(membership.memberId) === true;
    const staysLearner = replica?.roster.get(this.id)?.promote === false;
    return [
      { name: 'formed', ok: membership.clusterId !== null },
      { name: 'leader', ok: this.#node.leaderId() !== null },
      { name: 'applied', ok: isWorker || this.#node.hasLog() },
      { name: 'voter', ok: isWorker || votes || staysLearner },
      { name: 'protocol', ok: !this.#node.awaitsProtocol() },
      { name: 'not-stopping', ok: this.#node.phase() === 'running' },
    ];
  }

  leads(): boolean {
    return this.#node.leadership() !== null;
  }

  time(): number {
    const { env, voterClocks } = this.#node;
    const leadership = this.#node.leadership();
    if (leadership !== null) return leadership.leader.clock.time();
    const { elapsedMs } = voterClocks;
    const shiftMs = this.#node.replica()?.table.clock.shiftMs;
    return elapsedMs === null || shiftMs === undefined ? env.clock.wall() : elapsedMs + shiftMs;
  }

  leaderAddress(): Address | null {
    const leader = this.#node.leaderId();
    return leader === null ? null : this.#node.membership.addressOf(leader);
  }

  awaitLeader(waitMs: number, done: (found: boolean) => void): void {
    const isKnown = () => this.#node.leaderId() !== null;
    if (isKnown()) return done(true);
    const answer = (found: boolean) => {
      timer.cancel();
      this.#waiting.delete(answer);
      done(found);
    };
    const timer = this.#node.env.timers.after(waitMs, () => answer(isKnown()));
    this.#waiting.add(answer);
  }

  /** Completes the requests that wait for a leader. `found` is false if this node is stopping. */
  leaderFound(found: boolean): void {
    for (const answer of [...this.#waiting]) answer(found);
  }

  raiseStampFloor(done: Done<void>): void {
    this.#lead(done, ({ stampFloor }) => stampFloor.raise(done));
  }

  changeMembers(request: MemberRequest, done: Done<void>, by?: Requester): void {
    const object = request.kind === 'add' ? request.member.id : request.kind === 'transfer' ? request.to : request.id;
    const action = `cluster ${request.kind}` as const;
    if (request.kind === 'transfer') {
      // Write the audit record first, because a leader accepts no proposals during a transfer.
      const isChange = object !== this.id && this.#node.replica()?.basicStatus().voters.includes(object) === true;
      this.#record({ action, object }, isChange ? by : undefined, done, () => {
        this.#lead(done, ({ members }) => members.change(request, done));
      });
      return;
    }
    this.#lead(done, ({ leader, members }) => {
      // The audit record goes into the same entry, because a leader that removes itself cannot append another.
      const record =
        by !== undefined
          ? encodeCommand({ kind: 'record-change', at: leader.clock.stamp(), action, object, by })
          : undefined;
      members.change(request, done, record);
    });
  }

  // ---- jobs, schedules and datasets -------------------------------------------------------------------------------

  submit(
    spec: JobSpec,
    done: Done<Extract<Outcome, { kind: 'created' | 'exists' }>>,
    by?: Requester,
    annotations?: Annotations,
    codeStamp?: LogIndex,
    reused?: ReusedRows,
  ): void {
    let admitted = spec;
    try {
      if (spec.options.dryRun) admitted = withoutEffects(spec, this.types);
      else refuseAfterDryRun(spec, this.#node.replica()?.table);
    } catch (thrown) {
      if (!(thrown instanceof PolarisError)) throw thrown;
      return done({ ok: false, error: thrown });
    }
    this.#propose(
      (at) => ({
        kind: 'submit-job',
        at,
        spec: this.#marked(admitted),
        stamp: null,
        ...(annotations && { annotations }),
        ...(codeStamp !== undefined && { codeStamp }),
        ...(reused && { reused }),
        ...(!spec.options.dryRun && this.#needsApproval(spec) && { needsApproval: true }),
      }),
      (result) => {
        if (!result.ok) return done(result);
        const { value } = result;
        assert(value.kind === 'created' || value.kind === 'exists', 'a submit creates or finds');
        done({ ok: true, value });
      },
      by,
    );
  }

  change(change: Change, done: Done<Outcome>, by?: Requester): void {
    const answer: Done<Outcome> = (result) => {
      // Notify the leader directly, because retrying an open job emits no event.
      if (result.ok && change.kind === 'retry-job') this.#node.leadership()?.leader.jobRetried(change.id);
      done(result);
    };
    this.#propose((at) => ({ ...change, at }), answer, COMMANDS[change.kind].audit === null ? undefined : by);
  }

  inspectSink(id: JobId, done: Done<readonly Range[]>, by?: Requester): void {
    this.#lead(done, ({ leader }) => leader.sinks.request(id, done, by));
  }

  putSchedule(schedule: ScheduleSpec, done: Done<void>, by?: Requester, codeStamp?: LogIndex): void {
    if (schedule.spec.options.dryRun) {
      return done({ ok: false, error: new PolarisError('BAD_OPTION', 'the job of a schedule cannot be a dry run') });
    }
    if (this.#needsApproval(schedule.spec)) {
      return done({ ok: false, error: new PolarisError('BAD_OPTION', approvalComplaint(schedule.spec.name)) });
    }
    const times = cronTimes(schedule);
    if (times instanceof PolarisError) return done({ ok: false, error: times });
    this.#propose(
      (at) => ({
        kind: 'put-schedule',
        at,
        schedule: { ...schedule, spec: this.#marked(schedule.spec) },
        nextAt: times.next(at),
        ...(codeStamp !== undefined && { codeStamp }),
      }),
      (result) => done(result.ok ? { ok: true, value: undefined } : result),
      by,
    );
  }

  appendRows(group: AppendGroup, done: Done<readonly AppendOutcome[]>): void {
    this.#lead(done, ({ leader, replica }) => {
      const refusal = replica.refusalOf({ kind: 'append-rows', at: 0, groups: [group] });
      // Validate the group before it is batched, so that an invalid one cannot fail the appends of other clients.
      if (refusal !== null) done({ ok: false, error: refusal });
      else leader.appends.add(group, done);
    });
  }

  refusalBefore(version: number): PolarisError | null {
    return this.#node.replica()?.refusalBefore(version) ?? null;
  }

  read<T>(consistency: Consistency, look: (table: StateView) => T, done: Done<T>): void {
    const replica = this.#node.replica();
    if (replica === null || this.#node.phase() === 'stopped') return done(noLeader());
    if (consistency === 'local') return done({ ok: true, value: look(replica.table) });
    this.#node.turn(() =>
      replica.read((result) => done(result.ok ? { ok: true, value: look(replica.table) } : result)),
    );
  }

  backup(done: Done<Uint8Array>, by?: Requester): void {
    this.#record({ action: 'cluster backup', object: '' }, by, done, () => this.#backup(done));
  }

  #backup(done: Done<Uint8Array>): void {
    this.#lead(done, ({ leader, replica }) => {
      const clusterId = must(this.#node.membership.clusterId, 'a leader has a cluster');
      const at = leader.clock.stamp();
      replica.read((result) => {
        done(result.ok ? { ok: true, value: encodeBackup({ clusterId, at, ...replica.image() }) } : result);
      });
    });
  }

  pace(job: JobView): JobPace | null {
    return this.#node.leadership()?.leader.jobPace(job) ?? null;
  }

  bottleneck(job: JobView): BottleneckJson | null {
    return this.#node.leadership()?.leader.bottleneck(job) ?? null;
  }

  isHeld(job: JobView): boolean {
    return this.#node.leadership()?.leader.isHeld(job) ?? false;
  }

  uncollected(job: JobView): readonly Range[] {
    return this.#node.leadership()?.leader.uncollected(job) ?? [];
  }

  waitingOutputs(job: JobView): readonly Output[] | null {
    return this.#node.leadership()?.leader.waitingOutputs(job) ?? null;
  }

  blockedReason(id: JobId, rights?: readonly HookRight[]): string | null {
    return this.#node.leadership()?.leader.blockedReason(id, rights) ?? null;
  }

  hasFixedWindows(name: string): boolean {
    return this.#node.leadership()?.leader.runners.hasFixedWindows(name) ?? false;
  }

  noticeFailure(id: JobId, rights?: readonly HookRight[]): NoticeFailure | null {
    return this.#node.leadership()?.leader.noticeFailure(id, rights) ?? null;
  }

  scheduleError(key: string): ScheduleError | null {
    return this.#node.leadership()?.leader.scheduleError(key) ?? null;
  }

  // ---- workers ----------------------------------------------------------------------------------------------------

  workers(): readonly WorkerStatus[] | null {
    return this.#node.leadership()?.leader.workers() ?? null;
  }

  drainWorker(id: NodeId, draining: boolean, done: Done<void>, by?: Requester): void {
    const action = draining ? 'worker drain' : 'worker drain --undo';
    this.#lead(done, ({ leader }) => {
      leader.drain(id, draining, (result) => {
        if (result.ok) this.#record({ action, object: id }, by, done, () => done(result));
        else done(result);
      });
    });
  }

  demand(request: RunnerDemand, done: Done<Admission>): () => void {
    let cancel = () => {};
    this.#lead(done, ({ leader }) => {
      cancel = leader.demands.ask(request, done);
    });
    return () => this.#node.turn(cancel);
  }

  limitUse(name: string): LimitUse | null {
    return this.#node.leadership()?.leader.limitUse(name) ?? null;
  }

  runner(request: RunnerRequest, done: Done<RunnerAnswer>): () => void {
    let cancel = () => {};
    this.#lead(done, ({ leader }) => {
      cancel = leader.runners.ask(request, done);
    });
    return () => this.#node.turn(cancel);
  }

  // ---- commands ---------------------------------------------------------------------------------------------------

  #needsApproval(spec: ScheduledSpec): boolean {
    const table = this.#node.replica()?.table;
    return table !== undefined && needsApproval(spec, this.types, table);
  }

  /**
   * Marks a job whose type is the user's own but has a bundled type's name, such as `sql`. The bundled type needs more
   * rights, so the mark keeps the job from nodes that would run that one.
   */
  #marked<S extends ScheduledSpec>(spec: S): S {
    const hasTokens = (this.#node.replica()?.table.tokenCount ?? 0) > 0;
    const isMarked = hasTokens && isOwnType(spec.name, this);
    return isMarked ? { ...spec, isOwnType: true } : spec;
  }

  /** Writes an audit record for an action that has no log command of its own, and then calls `next`. */
  #record(
    change: Pick<CommandOf<'record-change'>, 'action' | 'object'>,
    by: Requester | undefined,
    done: Done<never>,
    next: () => void,
  ): void {
    if (by === undefined) return next();
    this.#propose(
      (at) => ({ kind: 'record-change', at, ...change, by }),
      (result) => (result.ok ? next() : done(result)),
    );
  }

  #propose(make: (at: number) => Command, done: Done<Outcome>, by?: Requester): void {
    this.#lead(done, ({ leader, replica }) => {
      const made = make(leader.clock.stamp());
      const command = by !== undefined ? ({ ...made, by } as Command) : made;
      replica.propose(command, (result) => {
        if (result.ok && result.value.kind === 'refused') {
          return done({ ok: false, error: new PolarisError(result.value.code, result.value.detail) });
        }
        done(result);
      });
    });
  }

  /** Runs a request that only the leader can answer. */
  #lead<T>(done: Done<T>, run: (leadership: Leadership) => void): void {
    this.#node.turn(() => {
      const leadership = this.#node.leadership();
      if (leadership === null) done(noLeader());
      else run(leadership);
    });
  }
}

function noLeader(): { readonly ok: false; readonly error: PolarisError } {
  return { ok: false, error: new PolarisError('NO_LEADER') };
}

function memberRole(id: NodeId, leader: NodeId | null, raft: RaftStatus | null): MemberStatus['role'] {
  if (id === leader) return 'leader';
  if (raft?.configuration.learners.includes(id)) return 'learner';
  if (raft !== null && id === raft.id) {
    return raft.role === 'follower' || raft.role === 'leader' ? 'follower' : 'candidate';
  }
  return leader === null ? 'unknown' : 'follower';
}
