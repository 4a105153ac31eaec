/**
 * Broken rules: known bugs, put back one at a time, to see that the simulator finds them.
 *
 * Each rule replaces one method of the daemon, or changes the model around it; `install` returns the function that
 * undoes this.
 */
import { must } from '../../src/base/assert.ts';
import { Pool } from '../../src/base/collections/pool.ts';
import { PolarisError } from '../../src/base/errors.ts';
import type { Incarnation, NodeId } from '../../src/base/types.ts';
import { GrantPlanner } from '../../src/leader/dispatch/grant-planner.ts';
import { JobRateLimiter } from '../../src/leader/dispatch/job-rate-limiter.ts';
import { ThrottleMonitor } from '../../src/leader/dispatch/throttle-monitor.ts';
import { DrainRequests } from '../../src/leader/drain-requests.ts';
import { CompletionNotifier } from '../../src/leader/masters/completion-notifier.ts';
import { JobStarter } from '../../src/leader/masters/job-starter.ts';
import { RunnerGateway } from '../../src/leader/runner-gateway.ts';
import { SessionTable } from '../../src/leader/session-table.ts';
import { VoterClocks } from '../../src/leader/voter-clocks.ts';
import { Roster } from '../../src/node/core/membership/roster.ts';
import { NodeRequests } from '../../src/node/core/node-requests.ts';
import { Replica } from '../../src/node/core/replica/replica.ts';
import { DurableState } from '../../src/raft/core/durable-state.ts';
import { Leadership } from '../../src/raft/core/leadership.ts';
import { RaftLog } from '../../src/raft/core/log.ts';
import { Raft } from '../../src/raft/core/raft.ts';
import { type Command, decodeCommand, encodeCommand } from '../../src/state/commands/table.ts';
import { CollectedState } from '../../src/state/job/collected-state.ts';
import { Job } from '../../src/state/job/job.ts';
import { copyOfJob } from '../../src/state/job/job-fields.ts';
import { JobVersions } from '../../src/state/job/job-versions.ts';
import { Outputs } from '../../src/state/job/outputs.ts';
import { ReturnedRanges } from '../../src/state/job/returned-ranges.ts';
import { SinkRecord } from '../../src/state/job/sink-record.ts';
import { VersionMap } from '../../src/state/job/version-map.ts';
import { BlobReferences } from '../../src/state/model/blob-references.ts';
import { DatasetRegistry } from '../../src/state/model/dataset-registry.ts';
import type { JobCode } from '../../src/state/model/job-code.ts';
import type { Controls } from '../../src/state/model/job-types.ts';
import { NamespaceRegistry } from '../../src/state/namespaces/namespace-registry.ts';
import { PartitionTable } from '../../src/state/partitions/partition-table.ts';
import { CodeRegistry } from '../../src/state/registries/code-registry.ts';
import { EndedJobs } from '../../src/state/registries/ended-jobs.ts';
import { ScheduleRegistry } from '../../src/state/registries/schedule-registry.ts';
import { StateMachine } from '../../src/state/state-machine.ts';
import { LeaseHolder } from '../../src/worker/core/lease-holder.ts';
import { PendingOutputs } from '../../src/worker/core/pending-outputs.ts';
import { KeyStore } from '../../src/worker/jobhost/partitions/key-store.ts';
import {
  brokenImport,
  changedCode,
  condemnedCode,
  findingOf,
  lostDuringSetUp,
  lostSinkWriter,
} from './code-scenarios.ts';
import { SimExecutor } from './executor.ts';
import { SimPartitionHosts } from './keyed/partition-hosts.ts';
import type { SeedPlan } from './plan.ts';
import { runSeed } from './run.ts';
import {
  cutOffLeader,
  damagedDisk,
  deafLeader,
  divergedTable,
  echoedRunner,
  largeUncommittedLog,
  lateRepetition,
  silentWorker,
  stalledLeader,
} from './scenario.ts';
import type { ModelBugs } from './world.ts';

export interface BrokenRule {
  readonly name: string;
  /** The simulator must find the bug within this many seeds. */
  readonly seedsMax: number;
  /** Near a seed that is known to find it, to save time. */
  readonly firstSeed?: number;
  /**
   * The bug shows as a lack of progress: the virtual time in which a correct cluster ends. Seeds that need longer are
   * passed over.
   */
  readonly livenessMs?: number;
  readonly bugs?: ModelBugs;
  /** The part of its seeds that has jobs with keyed state; none by default, to save time. */
  readonly keyedChance?: number;
  /** The share of seeds with sinks that lose commits. */
  readonly sinkChance?: number;
  /** The share of seeds with jobs that are planned at their start. */
  readonly startChance?: number;
  readonly floodChance?: number;
  readonly codeChance?: number;
  /** A scenario of its own, for a rule that is one of several defences and rarely the last one. */
  readonly provoke?: (seed: number) => string | null;
  readonly install?: () => () => void;
}

/** Clocks are set often, and the cluster has many datasets with a lifetime. */
function clocksAndDatasets(plan: SeedPlan): SeedPlan {
  const datasets = { nameCount: 3, blobCount: 3, actEveryMs: 200, reconcileEveryMs: 2_000 };
  return { ...plan, faults: { ...plan.faults, wallJump: 2_000 }, workload: { ...plan.workload, datasets } };
}

/** Replaces a method until the returned function is called. */
function replaceMethod<T extends object, K extends keyof T>(
  target: T,
  name: K,
  make: (original: T[K]) => T[K],
): () => void {
  const original = target[name];
  target[name] = make(original);
  return () => {
    target[name] = original;
  };
}

/** Every replica applies the result of `rewrite` in place of the committed command. */
function rewriteCommands(rewrite: (command: Command, table: StateMachine) => Command): () => void {
  return replaceMethod(StateMachine.prototype, 'apply', (original) => {
    return function patched(this: StateMachine, index, payload) {
      if (payload.length === 0) return original.call(this, index, payload);
      return original.call(this, index, encodeCommand(rewrite(decodeCommand(payload), this)));
    };
  });
}

/** Drops the claims of a worker's at-most-once leases, so that their end returns the points as not started. */
function forgetClaims(table: StateMachine, worker: string): void {
  for (const job of table.jobs()) {
    if (!(job instanceof Job) || !job.isAtMostOnce) continue;
    for (const lease of job.tasks) if (lease.worker === worker) job.leases.set({ ...lease, claimed: lease.cursor });
  }
}

/** Calls `act` each time that a job has finished. */
function afterFinish(act: (job: Job) => void): () => void {
  return replaceMethod(Job.prototype, 'finish', (original) => {
    return function patched(this: Job, state, reason, at) {
      original.call(this, state, reason, at);
      act(this);
    };
  });
}

/** The grant planner sees other controls than those that were set. */
function replaceControls(changes: Partial<Controls>): () => void {
  let isPlanning = false;
  const undoJob = replaceMethod(StateMachine.prototype, 'job', (original) => {
    return function patched(this: StateMachine, id) {
      const job = original.call(this, id);
      if (job === undefined || !isPlanning) return job;
      // The planner keeps what it gets, so it must show the present state.
      return new Proxy(job, {
        get: (target, key) =>
          key === 'controls' ? { ...target.controls, ...changes } : Reflect.get(target, key, target),
      });
    };
  });
  const undoPlan = replaceMethod(GrantPlanner.prototype, 'plan', (original) => {
    return function patched(this: GrantPlanner, moment) {
      isPlanning = true;
      const planned = original.call(this, moment);
      isPlanning = false;
      return planned;
    };
  });
  return () => {
    undoPlan();
    undoJob();
  };
}

/** Less than ⅔ of any TTL. */
const EARLY_MS = 500;
/** Greater than any index or term of a simulation. */
const HUGE = 2 ** 40;

export const BROKEN_RULES: readonly BrokenRule[] = [
  {
    name: 'a job is planned while it still waits for another one',
    seedsMax: 20,
    firstSeed: 59,
    startChance: 1,
    install: () =>
      replaceMethod(JobStarter.prototype, 'follow', (original) => {
        return function patched(this: JobStarter, job) {
          const hasty = new Proxy(job, {
            get: (target, key) => (key === 'waitsFor' ? null : Reflect.get(target, key, target)),
          });
          original.call(this, hasty);
        };
      }),
  },
  {
    name: 'a job ends although its sink lacks points',
    seedsMax: 20,
    firstSeed: 3,
    sinkChance: 1,
    install: () =>
      rewriteCommands((command, table) => {
        if (command.kind !== 'sink-answered' || table.job(command.job)?.finishedAt !== null) return command;
        return { ...command, answer: { ...command.answer, lost: [] } };
      }),
  },
  {
    name: 'a sink confirms commits that are not on its disk',
    seedsMax: 20,
    firstSeed: 3,
    sinkChance: 1,
    bugs: { confirmsUnsynced: true },
  },
  {
    name: 'points that a sink has lost add their outputs again',
    seedsMax: 40,
    firstSeed: 3,
    sinkChance: 1,
    install: () => replaceMethod(SinkRecord.prototype, 'wasLost', () => () => false),
  },
  {
    name: 'entries of an older term are committed by counting',
    seedsMax: 5,
    provoke: largeUncommittedLog,
    install: () => {
      let counting = false;
      const restoreCommit = replaceMethod(Leadership.prototype, 'advanceCommit', (original) => {
        return function patched(this: Leadership) {
          counting = true;
          original.call(this);
          counting = false;
        };
      });
      const restoreMatches = replaceMethod(RaftLog.prototype, 'matches', (original) => {
        return function patched(this: RaftLog, index, term) {
          return counting || original.call(this, index, term);
        };
      });
      return () => {
        restoreCommit();
        restoreMatches();
      };
    },
  },
  {
    name: 'a vote goes to a log that lacks committed entries',
    seedsMax: 60,
    firstSeed: 13,
    install: () =>
      replaceMethod(Raft.prototype, 'step', (original) => {
        return function patched(this: Raft, message) {
          const asks = message.type === 'vote' || message.type === 'pre-vote';
          original.call(this, asks ? { ...message, lastIndex: HUGE, lastTerm: HUGE } : message);
        };
      }),
  },
  {
    name: 'removed members are forgotten',
    seedsMax: 60,
    livenessMs: 60_000,
    firstSeed: 13,
    install: () => replaceMethod(Roster.prototype, 'wasRemoved', () => () => false),
  },
  {
    name: 'a refused vote counts as granted',
    seedsMax: 60,
    firstSeed: 2,
    install: () =>
      replaceMethod(Raft.prototype, 'step', (original) => {
        return function patched(this: Raft, message) {
          const answers = message.type === 'vote-reply' || message.type === 'pre-vote-reply';
          original.call(this, answers ? { ...message, granted: true } : message);
        };
      }),
  },
  {
    name: 'an answered heartbeat counts as a stored log',
    seedsMax: 60,
    install: () =>
      replaceMethod(Raft.prototype, 'step', (original) => {
        return function patched(this: Raft, message) {
          original.call(this, message);
          const { role, lastIndex, term } = this.status();
          if (message.type !== 'heartbeat-reply' || role !== 'leader' || message.term !== term) return;
          const { from, to } = message;
          const reply = { from, to, term, type: 'append-reply', index: lastIndex, rejected: false } as const;
          original.call(this, { ...reply, hintIndex: 0, hintTerm: 0 });
        };
      }),
  },
  { name: 'a disk acknowledges before it has synced', seedsMax: 20, bugs: { acknowledgesEarly: true } },
  {
    name: 'a store opens without checking checksums',
    seedsMax: 20,
    provoke: (seed) => damagedDisk(seed, 'bit-rot', { ignoresChecksums: true }),
  },
  {
    name: 'a log is not compared with its sync mark',
    // Most cuts also remove entries that HardState knows to be committed, and are found by that.
    seedsMax: 60,
    provoke: (seed) => damagedDisk(seed, 'cut-tail', { ignoresMark: true }),
  },
  {
    name: 'a leader ignores that its disk hangs',
    seedsMax: 5,
    provoke: (seed) => stalledLeader(seed, 'entries'),
    install: () => replaceMethod(DurableState.prototype, 'tick', () => () => {}),
  },
  {
    name: 'a deposed leader still serves reads',
    seedsMax: 60,
    firstSeed: 33,
    install: () =>
      replaceMethod(Replica.prototype, 'read', (original) => {
        return function patched(this: Replica, done) {
          if (this.raft.status().role === 'leader') done({ ok: true, value: undefined });
          else original.call(this, done);
        };
      }),
  },
  {
    name: 'a submit that was in flight when its leader changed is answered as refused',
    seedsMax: 5,
    provoke: deafLeader,
    install: () =>
      replaceMethod(NodeRequests.prototype, 'submit', (original) => {
        return function patched(this: NodeRequests, spec, done) {
          original.call(this, spec, (result) => {
            const lost = !result.ok && result.error.code === 'OUTCOME_UNKNOWN';
            done(lost ? { ok: false, error: new PolarisError('NO_LEADER') } : result);
          });
        };
      }),
  },
  {
    name: 'a leader without a quorum keeps sessions alive',
    seedsMax: 10,
    provoke: cutOffLeader,
    install: () =>
      replaceMethod(Replica.prototype, 'fresh', () => {
        return function patched(this: Replica) {
          return this.raft.status().role === 'leader';
        };
      }),
  },
  {
    name: 'a session expires long before its TTL',
    seedsMax: 5,
    provoke: (seed) => silentWorker(seed, 'cut off'),
    install: () =>
      replaceMethod(SessionTable.prototype, 'check', (original) => {
        return function patched(this: SessionTable, now) {
          const silent = [...this.all()].filter((one) => !one.expiring && now - one.lastContactAt > EARLY_MS);
          if (silent.length === 0) return original.call(this, now);
          return silent.map((session) => ({ kind: 'expire', session, reason: 'haste' }));
        };
      }),
  },
  {
    name: 'a broken connection counts as a crashed worker',
    seedsMax: 5,
    provoke: (seed) => silentWorker(seed, 'cut off', { refusesProbes: true }),
  },
  {
    name: 'job hosts leave the deadline to their node',
    seedsMax: 5,
    provoke: (seed) => silentWorker(seed, 'paused', { ignoresDeadline: true }),
  },
  {
    name: 'the clock of leases stops while the machine is suspended',
    seedsMax: 5,
    provoke: (seed) => silentWorker(seed, 'suspended', { stopsClocks: true }),
  },
  {
    name: 'a task that misses a service has failed',
    seedsMax: 20,
    firstSeed: 12,
    install: () =>
      replaceMethod(LeaseHolder.prototype, 'ended', (original) => {
        return function patched(this: LeaseHolder, ending, now) {
          const isOutage = ending.ending === 'release' && ending.error !== '';
          original.call(this, isOutage ? { ...ending, ending: 'fail' } : ending, now);
        };
      }),
  },
  {
    name: 'the time follows the wall clock of one voter',
    seedsMax: 20,
    firstSeed: 9,
    install: () =>
      replaceMethod(VoterClocks.prototype, 'errorMs', (original) => {
        return function patched(this: VoterClocks, voters, time) {
          return original.call(this, voters.slice(0, 1), time);
        };
      }),
  },
  {
    name: 'lifetimes follow the clock when it is set',
    seedsMax: 20,
    firstSeed: 13,
    provoke: (seed) =>
      runSeed(seed, { adapt: clocksAndDatasets, keyedChance: 0, limitChance: 0, prefixChance: 0, deletionChance: 0 })
        .failure,
    install: () => replaceMethod(DatasetRegistry.prototype, 'clockCorrected', () => () => {}),
  },
  {
    name: 'a returned range forgets that it may have run',
    seedsMax: 60,
    firstSeed: 37,
    install: () =>
      replaceMethod(ReturnedRanges.prototype, 'add', (original) => {
        return function patched(this: ReturnedRanges, range) {
          original.call(this, { ...range, touched: range.start });
        };
      }),
  },
  {
    name: 'at-most-once code begins before its claim is committed',
    seedsMax: 20,
    firstSeed: 7,
    install: () =>
      replaceMethod(SimExecutor.prototype, 'run', (original) => {
        return function patched(this: SimExecutor, order) {
          original.call(this, { ...order, options: { ...order.options, delivery: 'at-least-once' } });
        };
      }),
  },
  {
    name: 'points that a lost worker had claimed are granted again',
    seedsMax: 60,
    firstSeed: 28,
    install: () =>
      rewriteCommands((command, table) => {
        if (command.kind === 'worker-expire' || command.kind === 'worker-join') forgetClaims(table, command.worker);
        return command;
      }),
  },
  {
    name: 'a retry includes uncertain points without being asked',
    seedsMax: 60,
    firstSeed: 94,
    install: () =>
      rewriteCommands((command) => (command.kind === 'retry-job' ? { ...command, uncertain: true } : command)),
  },
  {
    name: 'progress counts points that were not worked',
    seedsMax: 20,
    firstSeed: 3,
    install: () =>
      replaceMethod(StateMachine.prototype, 'apply', (original) => {
        return function patched(this: StateMachine, index, payload) {
          const command = payload.length === 0 ? null : decodeCommand(payload);
          if (command?.kind !== 'progress') return original.call(this, index, payload);
          const cursors = command.cursors.map(({ epoch, cursor, claimed, outputs }) => {
            const further = Math.min(cursor + 3, this.task(epoch)?.end ?? cursor);
            return { epoch, cursor: further, claimed: Math.max(claimed, further), outputs };
          });
          return original.call(this, index, encodeCommand({ ...command, cursors }));
        };
      }),
  },
  {
    name: 'the table loses the last output of a report',
    seedsMax: 20,
    firstSeed: 3,
    install: () =>
      replaceMethod(Outputs.prototype, 'add', (original) => {
        return function patched(this: Outputs, outputs) {
          original.call(this, outputs.slice(0, -1));
        };
      }),
  },
  {
    name: 'a worker forgets all pending outputs at the first commit',
    seedsMax: 60,
    firstSeed: 48,
    install: () =>
      replaceMethod(PendingOutputs.prototype, 'committed', (original) => {
        return function patched(this: PendingOutputs) {
          original.call(this, Number.MAX_SAFE_INTEGER);
        };
      }),
  },
  {
    name: 'outputs of another schema are accepted',
    seedsMax: 60,
    firstSeed: 37,
    install: () => replaceMethod(Outputs.prototype, 'conflict', () => () => null),
  },
  {
    name: 'outputs are accepted though their copies may be deleted',
    seedsMax: 60,
    firstSeed: 3,
    install: () => replaceMethod(Outputs.prototype, 'lost', () => () => null),
  },
  {
    name: 'a Master on a new leader starts without its state',
    seedsMax: 60,
    firstSeed: 22,
    install: () =>
      replaceMethod(CollectedState.prototype, 'take', (original) => {
        return function patched(this: CollectedState, epoch, keepsOutputs) {
          if (this.master !== null) this.restore({ ...this.master, state: null }, this.result);
          original.call(this, epoch, keepsOutputs);
        };
      }),
  },
  {
    name: 'collected outputs stay in the table',
    seedsMax: 20,
    firstSeed: 6,
    install: () => replaceMethod(Outputs.prototype, 'fold', () => () => true),
  },
  {
    name: 'the state of a Master is not referenced',
    seedsMax: 60,
    firstSeed: 6,
    install: () =>
      replaceMethod(CollectedState.prototype, 'fold', (original) => {
        return function patched(this: CollectedState, count, state) {
          original.call(this, count, null);
          this.restore({ ...must(this.master, 'it folds'), state }, this.result);
        };
      }),
  },
  {
    name: 'Masters that need outputs in order get them as committed',
    seedsMax: 30,
    firstSeed: 20,
    bugs: { foldsInAnyOrder: true },
  },
  {
    name: 'pipelines ignore their checkpoints',
    seedsMax: 60,
    firstSeed: 6,
    install: () =>
      replaceMethod(SimExecutor.prototype, 'run', (original) => {
        return function patched(this: SimExecutor, order) {
          original.call(this, { ...order, checkpoint: null });
        };
      }),
  },
  {
    name: 'a returned range loses its checkpoint',
    seedsMax: 60,
    firstSeed: 6,
    install: () =>
      replaceMethod(ReturnedRanges.prototype, 'add', (original) => {
        return function patched(this: ReturnedRanges, range) {
          original.call(this, { ...range, checkpoint: null });
        };
      }),
  },
  {
    name: 'the limit of tasks of a job is ignored',
    seedsMax: 20,
    firstSeed: 12,
    install: () => replaceControls({ maxConcurrency: null }),
  },
  {
    name: 'pending grants are not counted',
    seedsMax: 20,
    firstSeed: 47,
    install: () => {
      const settle = GrantPlanner.prototype.settled;
      return replaceMethod(GrantPlanner.prototype, 'plan', (original) => {
        return function patched(this: GrantPlanner, moment) {
          const planned = original.call(this, moment);
          for (const grant of planned) settle.call(this, grant, { epoch: 0, start: 0, end: grant.size }, moment.now);
          // Otherwise each would be settled again when it is applied.
          this.settled = () => {};
          return planned;
        };
      });
    },
  },
  { name: 'all jobs have one priority', seedsMax: 20, firstSeed: 5, install: () => replaceControls({ priority: 0 }) },
  { name: 'all jobs have one weight', seedsMax: 60, firstSeed: 87, install: () => replaceControls({ weight: 1 }) },
  {
    name: 'granted points are not deducted from the rate of a job',
    seedsMax: 40,
    firstSeed: 47,
    install: () => replaceMethod(JobRateLimiter.prototype, 'take', () => () => {}),
  },
  {
    name: 'a job whose hook says hold is granted',
    seedsMax: 20,
    firstSeed: 7,
    install: () => replaceMethod(ThrottleMonitor.prototype, 'hold', () => () => null),
  },
  {
    name: 'a schedule forgets what it submitted last',
    seedsMax: 40,
    firstSeed: 8,
    install: () =>
      replaceMethod(ScheduleRegistry.prototype, 'passed', (original) => {
        return function patched(this: ScheduleRegistry, key, next, skipped, _job) {
          original.call(this, key, next, skipped, null);
        };
      }),
  },
  {
    name: 'a skipped time is not counted',
    seedsMax: 40,
    firstSeed: 8,
    install: () =>
      replaceMethod(ScheduleRegistry.prototype, 'passed', (original) => {
        return function patched(this: ScheduleRegistry, key, next, _skipped, job) {
          original.call(this, key, next, 0, job);
        };
      }),
  },
  {
    name: 'a job does not wait for its predecessor',
    seedsMax: 40,
    firstSeed: 50,
    install: () => replaceMethod(Job.prototype, 'waitFor', () => () => {}),
  },
  {
    name: 'a job starts though its predecessor failed',
    seedsMax: 60,
    firstSeed: 37,
    install: () =>
      replaceMethod(Job.prototype, 'dependencyEnded', (original) => {
        return function patched(this: Job) {
          original.call(this, null);
        };
      }),
  },
  {
    name: 'a job runs again when it is submitted after its record was evicted',
    seedsMax: 1,
    provoke: lateRepetition,
    install: () => replaceMethod(EndedJobs.prototype, 'stateOf', () => () => null),
  },
  {
    name: 'finished jobs are evicted by the count of all namespaces together',
    seedsMax: 5,
    firstSeed: 9,
    floodChance: 1,
    install: () =>
      replaceMethod(Pool.prototype, 'roomOf', () => {
        return function (this: Pool) {
          return this.limit - this.total;
        };
      }),
  },
  {
    name: 'a job that finished is announced twice',
    seedsMax: 20,
    firstSeed: 14,
    install: () =>
      afterFinish((job) => {
        job.emit({ kind: 'job-finished', job: job.spec.id, run: job.run, state: job.state });
      }),
  },
  {
    name: 'the table forgets undelivered notices',
    seedsMax: 20,
    firstSeed: 5,
    install: () => afterFinish((job) => job.noticeDelivered(job.run)),
  },
  {
    name: 'a notice names another run than the one that ended',
    seedsMax: 20,
    firstSeed: 11,
    livenessMs: 60_000,
    install: () =>
      replaceMethod(CompletionNotifier.prototype, 'follow', (original) => {
        return function patched(this: CompletionNotifier, job) {
          const untold = job.untold.map((end) => ({ ...end, run: end.run + 1 }));
          original.call(this, { ...copyOfJob(job), untold });
        };
      }),
  },
  {
    name: 'a drained worker is granted tasks',
    seedsMax: 40,
    firstSeed: 4,
    install: () =>
      replaceMethod(DrainRequests.prototype, 'add', () => {
        return function patched(this: DrainRequests, _session, _resting, _now, done) {
          done({ ok: true, value: undefined });
        };
      }),
  },
  {
    name: 'a duplicate join of a runner ends the session that the first one began',
    seedsMax: 5,
    provoke: echoedRunner,
    install: () => {
      const sessions = new Map<NodeId, Incarnation>();
      return replaceMethod(RunnerGateway.prototype, 'ask', (original) => {
        return function patched(this: RunnerGateway, request, done) {
          if (request.kind !== 'join') return original.call(this, request, done);
          const replaces = sessions.get(request.worker) ?? null;
          return original.call(this, { ...request, replaces }, (result) => {
            if (result.ok) sessions.set(request.worker, result.value.session);
            done(result);
          });
        };
      });
    },
  },
  {
    name: 'a blob is condemned though a dataset refers to it',
    seedsMax: 20,
    firstSeed: 3,
    install: () => {
      let condemning = false;
      const restoreCondemn = replaceMethod(BlobReferences.prototype, 'condemn', (original) => {
        return function patched(this: BlobReferences, hash, index) {
          condemning = true;
          const isLost = original.call(this, hash, index);
          condemning = false;
          return isLost;
        };
      });
      const restoreHeld = replaceMethod(BlobReferences.prototype, 'isHeld', (original) => {
        return function patched(this: BlobReferences, hash) {
          return !condemning && original.call(this, hash);
        };
      });
      return () => {
        restoreCondemn();
        restoreHeld();
      };
    },
  },
  {
    name: 'the stamp of copies is ignored when they are named',
    seedsMax: 20,
    firstSeed: 11,
    install: () => replaceMethod(BlobReferences.prototype, 'refusal', () => () => null),
  },
  {
    name: 'a reconciler deletes by hash, whatever the stamp',
    seedsMax: 40,
    firstSeed: 3,
    bugs: { deletesByHash: true },
  },
  {
    name: 'a dataset changes whatever version was expected',
    seedsMax: 20,
    firstSeed: 23,
    install: () => replaceMethod(DatasetRegistry.prototype, 'conflict', () => () => null),
  },
  { name: 'a dataset is read from the state of a follower', seedsMax: 20, firstSeed: 8, bugs: { readsLocally: true } },
  {
    name: 'one node applies a command differently',
    seedsMax: 1,
    provoke: (seed) => divergedTable(seed).scenario.world.failure,
  },
  {
    name: 'a namespace may use more than its quota',
    seedsMax: 30,
    firstSeed: 45,
    install: () => replaceMethod(NamespaceRegistry.prototype, 'refusal', () => () => null),
  },
  {
    name: 'a partition keeps its epoch when it moves',
    seedsMax: 20,
    firstSeed: 3,
    keyedChance: 1,
    install: () =>
      replaceMethod(PartitionTable.prototype, 'assign', (original) => {
        return function patched(this: PartitionTable, partitions, owner, epoch) {
          for (const [at, known] of this.view.list.entries()) {
            if (partitions.includes(at)) original.call(this, [at], owner, known.owner === null ? epoch : known.epoch);
          }
        };
      }),
  },
  {
    name: 'an owner applies the outputs of a step in the order of their leases',
    seedsMax: 20,
    keyedChance: 1,
    install: () =>
      replaceMethod(SimPartitionHosts.prototype, 'step', (original) => {
        return function patched(this: SimPartitionHosts, call, done) {
          // The number of rows of a simulated output is its epoch.
          const outputs = call.outputs.toSorted((left, right) => left.handle.rows - right.handle.rows);
          original.call(this, { ...call, outputs }, done);
        };
      }),
  },
  {
    name: 'a step that was not committed is not undone',
    seedsMax: 20,
    firstSeed: 2,
    keyedChance: 1,
    install: () =>
      replaceMethod(KeyStore.prototype, 'settle', (original) => {
        return function patched(this: KeyStore) {
          original.call(this, true);
        };
      }),
  },
  {
    name: 'a worker keeps the first code of a job',
    seedsMax: 1,
    provoke: findingOf(changedCode, /was granted \w+, and ran/),
    install: () =>
      replaceMethod(SimExecutor.prototype, 'run', (original) => {
        let first: JobCode | undefined;
        return function patched(this: SimExecutor, order) {
          first ??= order.code;
          original.call(this, { ...order, ...(first && { code: first }) });
        };
      }),
  },
  {
    name: 'all ranges of a job get its first version',
    seedsMax: 1,
    provoke: findingOf(changedCode, /and the state names/),
    install: () =>
      replaceMethod(VersionMap.prototype, 'set', (original) => {
        return function patched(this: VersionMap, range) {
          original.call(this, { ...range, versions: this.list[0]?.versions ?? range.versions });
        };
      }),
  },
  {
    name: 'rows that a sink took from a lost worker count as those of the next one',
    seedsMax: 1,
    provoke: findingOf(lostSinkWriter, /and the state names/),
    install: () => replaceMethod(JobVersions.prototype, 'touch', () => () => {}),
  },
  {
    name: 'code is released while leases have it',
    seedsMax: 1,
    provoke: findingOf(changedCode, /is needed and not held|with a reference count/),
    install: () =>
      replaceMethod(BlobReferences.prototype, 'release', (original) => {
        return function patched(this: BlobReferences, hash) {
          while (this.isHeld(hash)) original.call(this, hash);
        };
      }),
  },
  {
    name: 'a job takes code whose copies were condemned',
    seedsMax: 1,
    provoke: findingOf(condemnedCode, /was condemned after/),
    install: () => replaceMethod(CodeRegistry.prototype, 'refusal', () => () => null),
  },
  {
    name: 'a failed set-up is a failed attempt',
    seedsMax: 1,
    provoke: findingOf(brokenImport, /was never set up/),
    install: () =>
      replaceMethod(LeaseHolder.prototype, 'ended', (original) => {
        return function patched(this: LeaseHolder, ending, now) {
          original.call(this, ending.setUp === undefined ? ending : { ...ending, ending: 'fail' }, now);
        };
      }),
  },
  {
    name: 'points are claimed during the set-up',
    seedsMax: 1,
    provoke: findingOf(lostDuringSetUp, /was never set up/),
    install: () =>
      replaceMethod(LeaseHolder.prototype, 'follow', (original) => {
        return function patched(this: LeaseHolder, leases, ...rest) {
          original.call(this, leases, ...rest);
          for (const { epoch } of leases.orders) this.ready(epoch);
        };
      }),
  },
];
