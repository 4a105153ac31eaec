/**
 * A NodeApi over a real state machine: commands are applied at once, as if a majority had accepted them. Tests set
 * whether the node leads, which leader it knows, and which errors occur.
 */

import type { FastifyInstance } from 'fastify';
import { type ErrorCode, PolarisError } from '../../src/base/errors.ts';
import { SILENT } from '../../src/base/logging/logger.ts';
import { createPrng } from '../../src/base/prng.ts';
import { PROTOCOL } from '../../src/base/protocol.ts';
import type { Address, ClusterId, JobId, LogIndex, NodeId, Range } from '../../src/base/types.ts';
import { createHttpServer } from '../../src/http/server.ts';
import { encodeBackup } from '../../src/node/core/backup.ts';
import { encodeImage, foundingRoster } from '../../src/node/core/membership/roster.ts';
import type { ClusterStatus } from '../../src/protocol/api/cluster.ts';
import type { RunnerAnswer, RunnerRequest } from '../../src/protocol/api/runner-api.ts';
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
} from '../../src/protocol/interfaces/node-api.ts';
import type { Admission, WorkerTypes } from '../../src/protocol/wire/messages.ts';
import type { Change, Command } from '../../src/state/commands/table.ts';
import type { Annotations } from '../../src/state/model/annotations.ts';
import type { BrokenType, JobTypeInfo } from '../../src/state/model/job-type.ts';
import type { JobSpec, ScheduleSpec } from '../../src/state/model/job-types.ts';
import type { AppendOutcome, Outcome } from '../../src/state/model/outcomes.ts';
import type { Requester } from '../../src/state/model/requester.ts';
import type { AppendGroup } from '../../src/state/model/stream-types.ts';
import type { StateView } from '../../src/state/model/views.ts';
import { MAIL, Pen } from '../state/fixtures.ts';

export const ID_1 = '11111111-1111-4111-8111-111111111111';
export const ID_2 = '11111111-1111-4111-8111-222222222222';

/** The next time of every schedule. */
export const NEXT_AT = Date.parse('2026-01-02T03:00:00Z');

const MAIL_TYPE: JobTypeInfo = {
  name: MAIL,
  hash: 'h',
  exposure: 'window',
  overseen: false,
  deliveries: ['at-least-once', 'at-most-once'],
  metadataSchema: null,
};

export class FakeNode implements NodeApi {
  readonly id: string;
  readonly address: Address = '127.0.0.1:1';
  readonly instanceId = ID_1;
  /** Received membership requests. */
  readonly memberRequests: MemberRequest[] = [];
  readonly pen: Pen;
  types: readonly JobTypeInfo[] = [MAIL_TYPE];
  brokenTypes: readonly BrokenType[] = [];
  /** What the workers tell the leader of their job types. */
  readonly workerTypes = new Map<NodeId, WorkerTypes>();
  clusterId: ClusterId | null = null;
  takesCode = false;
  leading = true;
  leader: Address | null = null;
  /** Error of every write and linearizable read. */
  failure: ErrorCode | null = null;
  /** Writes are applied but never acknowledged. */
  mute = false;
  checks = [
    { name: 'formed', ok: true },
    { name: 'leader', ok: true },
  ];
  speed: JobPace | null = null;
  /** Reason that the leader reports for every job that it holds back. */
  throttled: string | null = null;
  readonly draining = new Set<NodeId>();
  /** By key, with that of the namespace. */
  readonly noticeFailures = new Map<JobId, NoticeFailure>();
  readonly scheduleErrors = new Map<string, ScheduleError>();
  readonly limitUses = new Map<string, LimitUse>();
  readonly demands: RunnerDemand[] = [];
  waits = 0;

  /** Nodes that share a pen are replicas with the same applied index. */
  constructor(id = 'n1', pen = new Pen()) {
    this.id = id;
    this.pen = pen;
    raiseProtocol(pen);
  }

  status(): ClusterStatus {
    return {
      id: this.clusterId,
      leader: this.leading ? this.id : null,
      term: 3,
      commitIndex: 7,
      appliedIndex: 7,
      protocol: this.pen.table.protocol,
      members: [{ id: this.id, address: this.address, role: 'leader', matchIndex: 7 }],
      workers: [],
    };
  }

  time(): number {
    return Date.now();
  }

  waitingOutputs(): null {
    return null;
  }

  uncollected(): [] {
    return [];
  }

  isHeld(): boolean {
    return this.throttled !== null;
  }

  leads(): boolean {
    return this.leading;
  }

  leaderAddress(): Address | null {
    return this.leader;
  }

  awaitLeader(_waitMs: number, done: (found: boolean) => void): void {
    this.waits++;
    done(this.leading || this.leader !== null);
  }

  submit(
    spec: JobSpec,
    done: Done<Extract<Outcome, { kind: 'created' | 'exists' }>>,
    by?: Requester,
    annotations?: Annotations,
    codeStamp?: LogIndex,
  ): void {
    if (this.refused(done)) return;
    const added = {
      ...(by && { by }),
      ...(annotations && { annotations }),
      ...(codeStamp !== undefined && { codeStamp }),
    };
    const outcome = this.pen.apply({ kind: 'submit-job', stamp: null, spec, ...added });
    if (this.mute) return;
    if (outcome.kind === 'created' || outcome.kind === 'exists') done({ ok: true, value: outcome });
    else done({ ok: false, error: errorOf(outcome) });
  }

  change(change: Change, done: Done<Outcome>, by?: Requester): void {
    if (this.refused(done)) return;
    const outcome = this.pen.apply({ ...change, ...(by && { by }) });
    if (this.mute) return;
    done(outcome.kind === 'refused' ? { ok: false, error: errorOf(outcome) } : { ok: true, value: outcome });
  }

  /** What the sink holds when it is asked next. */
  heldBySink: readonly Range[] = [];

  inspectSink(id: JobId, done: Done<readonly Range[]>): void {
    const { coveredPoints = 0, sink = null } = this.pen.table.job(id) ?? {};
    const answer = { coveredPoints, losses: sink?.losses ?? 0, lost: [], changed: null };
    this.propose({ kind: 'sink-answered', at: this.pen.at, job: id, answer }, (result) =>
      done(result.ok ? { ok: true, value: this.heldBySink } : result),
    );
  }

  putSchedule(schedule: ScheduleSpec, done: Done<void>, _by?: Requester, codeStamp?: LogIndex): void {
    const stamped = codeStamp === undefined ? {} : { codeStamp };
    this.propose({ kind: 'put-schedule', at: this.pen.at, schedule, nextAt: NEXT_AT, ...stamped }, done);
  }

  appendRows(group: AppendGroup, done: Done<readonly AppendOutcome[]>): void {
    if (this.refused(done)) return;
    const outcome = this.pen.apply({ kind: 'append-rows', groups: [group] });
    if (this.mute) return;
    done({ ok: true, value: outcome.kind === 'appended-many' ? (outcome.groups[0] ?? []) : [] });
  }

  refusalBefore(_version: number): PolarisError | null {
    return null;
  }

  drainWorker(id: NodeId, draining: boolean, done: Done<void>): void {
    if (this.refused(done)) return;
    if (this.pen.table.worker(id) === undefined) {
      return done({ ok: false, error: new PolarisError('NOT_FOUND', `there is no worker "${id}"`) });
    }
    if (draining) this.draining.add(id);
    else this.draining.delete(id);
    done({ ok: true, value: undefined });
  }

  workers(): readonly WorkerStatus[] | null {
    if (!this.leading) return null;
    return [...this.pen.table.workers()].map(({ id, address, slots, epochs }) => {
      return {
        id,
        address,
        slots,
        busy: epochs.length,
        draining: this.draining.has(id),
        types: this.workerTypes.get(id) ?? null,
      };
    });
  }

  hasFixedWindows = (): boolean => false;

  blockedReason(): string | null {
    return this.throttled;
  }

  noticeFailure(id: JobId): NoticeFailure | null {
    return this.noticeFailures.get(id) ?? null;
  }

  scheduleError(key: string): ScheduleError | null {
    return this.scheduleErrors.get(key) ?? null;
  }

  limitUse(name: string): LimitUse | null {
    return this.limitUses.get(name) ?? null;
  }

  /** Admits all calls that wait. */
  demand(request: RunnerDemand, done: Done<Admission>): () => void {
    const { epoch, calls, waiting } = request.demand;
    this.demands.push(request);
    if (!this.refused(done)) done({ ok: true, value: { epoch, calls: calls + waiting.length } });
    return () => {};
  }

  changeMembers(request: MemberRequest, done: Done<void>): void {
    if (this.refused(done)) return;
    this.memberRequests.push(request);
    done({ ok: true, value: undefined });
  }

  read<T>(consistency: Consistency, look: (table: StateView) => T, done: Done<T>): void {
    if (consistency === 'linearizable' && this.refused(done)) return;
    done({ ok: true, value: look(this.pen.table) });
  }

  backup(done: Done<Uint8Array>): void {
    if (this.refused(done)) return;
    const { table } = this.pen;
    const roster = foundingRoster([{ id: this.id, instanceId: this.instanceId, address: this.address }]);
    const image = encodeImage(roster, table.snapshot());
    const value = encodeBackup({ clusterId: ID_2, index: table.appliedIndex, term: 3, at: this.pen.at, image });
    done({ ok: true, value });
  }

  bottleneck(): null {
    return null;
  }

  pace(): JobPace | null {
    return this.speed;
  }

  raiseStampFloor(done: Done<void>): void {
    done({ ok: true, value: undefined });
  }

  readiness(): readonly { readonly name: string; readonly ok: boolean }[] {
    return this.checks;
  }

  /** Records requests of runners and responds as the test sets. */
  readonly questions: RunnerRequest[] = [];
  answerRunner: (request: RunnerRequest, done: Done<RunnerAnswer>) => void = () => {};
  takenBack = 0;

  runner(request: RunnerRequest, done: Done<RunnerAnswer>): () => void {
    if (this.refused(done)) return () => {};
    this.questions.push(request);
    let isOpen = true;
    this.answerRunner(request, (result) => {
      isOpen = false;
      done(result);
    });
    return () => {
      if (isOpen) this.takenBack++;
      isOpen = false;
    };
  }

  private propose(command: Command, done: Done<void>): void {
    if (this.refused(done)) return;
    const outcome = this.pen.apply(command);
    if (this.mute) return;
    if (outcome.kind === 'ok') done({ ok: true, value: undefined });
    else done({ ok: false, error: errorOf(outcome) });
  }

  private refused<T>(done: Done<T>): boolean {
    const code = this.failure ?? (this.leading ? null : 'NO_LEADER');
    if (code !== null) done({ ok: false, error: new PolarisError(code) });
    return code !== null;
  }
}

function errorOf(outcome: Outcome): PolarisError {
  if (outcome.kind === 'refused') return new PolarisError(outcome.code, outcome.detail);
  return new PolarisError('INTERNAL', outcome.kind);
}

export function serverOf(node: FakeNode): FastifyInstance {
  return createHttpServer({ api: node, log: SILENT, prng: createPrng(1) });
}

/** Listens on a free loopback port and returns HOST:PORT. */
export async function listen(app: FastifyInstance): Promise<Address> {
  await app.listen({ host: '127.0.0.1', port: 0 });
  const address = app.server.address();
  if (address === null || typeof address === 'string') throw new Error('the server has no port');
  return `127.0.0.1:${address.port}`;
}

/** A node serves requests only under a supported version. This takes no log index, which tests see as versions. */
function raiseProtocol(pen: Pen): void {
  const { appliedIndex, protocol } = pen.table;
  if (protocol === PROTOCOL) return;
  pen.apply({ kind: 'set-protocol', protocol: PROTOCOL });
  pen.table.restore(appliedIndex, pen.table.snapshot());
}
