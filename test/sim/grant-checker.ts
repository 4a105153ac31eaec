/**
 * Grant checker: whether a leader may propose a grant, judged at that time and by what this leader knows.
 *
 * It intercepts the proposals of each replica, and computes pending grants, rates, hook answers and the order of jobs
 * by itself.
 *
 * Checked: no job has more tasks than its limit · no job gets more points than its rate allows: in any period at most
 * rate × time and a burst of one second, and no extra burst after a leader change · a job with a hook is granted only
 * after a recent 'go' of this term · no job is granted a task while one of a higher priority, or of the same priority
 * and with less than its share, could get one · no namespace gets more slots than its quota · a drained worker gets no
 * task.
 */

import { must } from '../../src/base/assert.ts';
import { isRunner } from '../../src/base/ids/runner-id.ts';
import { BUCKET_BURST_MS } from '../../src/base/limits.ts';
import type { Epoch, JobId, LogIndex, NodeId, Term } from '../../src/base/types.ts';
import type { Node } from '../../src/node/core/node.ts';
import type { Replica } from '../../src/node/core/replica/replica.ts';
import { HOOK_TIMEOUT_MS } from '../../src/node/system-hook-client.ts';
import type { Command } from '../../src/state/commands/table.ts';
import { isTried } from '../../src/state/job/returned-ranges.ts';
import { isAvoided } from '../../src/state/model/avoided-workers.ts';
import { openPointsOf } from '../../src/state/model/done-gaps.ts';
import { isEndedByMaster } from '../../src/state/model/early-end.ts';
import { neededOffers } from '../../src/state/model/job-code.ts';
import type { Grant as GrantRequest } from '../../src/state/model/lease-types.ts';
import type { Outcome } from '../../src/state/model/outcomes.ts';
import { countPoints } from '../../src/state/model/selection.ts';
import { freshBeforePause } from '../../src/state/model/trial.ts';
import type { JobView } from '../../src/state/model/views.ts';
import { namespaceOfWorker, servesNamespace } from '../../src/state/namespaces/namespace.ts';
import { fits, isExcluded } from './admission.ts';
import type { AppliedCommand, Auditor } from './auditor.ts';
import type { HookServices } from './hook-services.ts';
import type { Process } from './process.ts';
import type { Trace } from './trace.ts';
import { expectThat, Violation } from './violation.ts';

/** With the time of its command. */
type Grant = GrantRequest & { readonly at: number };

/** A node in its last term as leader. */
interface LeaderTerm {
  readonly process: Process;
  readonly node: Node;
  readonly replica: Replica;
  term: Term;
  /** Virtual time at which it began to lead. */
  since: number;
  readonly underWay: Set<Grant>;
  /** Jobs whose last grant found no range, and until when the leader skips them. */
  readonly skippedUntil: Map<JobId, number>;
  readonly buckets: Map<JobId, Bucket>;
  /** Jobs with a worker on which they have failed, as `JOB WORKER`. The leader may hold these back. */
  readonly failedOn: Set<string>;
}

/** The rate limit of a job: the most that can be available. */
interface Bucket {
  level: number;
  filledAt: number;
}

/** A rate, from this virtual time on; null: unlimited. */
interface Rate {
  readonly from: number;
  readonly pointsPerSecond: number | null;
}

export interface GrantCheckerOptions {
  readonly auditor: Auditor;
  readonly trace: Trace;
  readonly hookServices: Pick<HookServices, 'lastAnswer'>;
  readonly now: () => number;
  readonly check: (run: () => void) => void;
  /** Whether some points of a job do not exist. */
  readonly hasHole: (job: JobId) => boolean;
  /** Any command, judged by another checker. */
  readonly proposes: (node: Node, replica: Replica, command: Command) => void;
  /** Number of the current process of a node. */
  readonly life: (node: NodeId) => number;
  /** The highest protocol version that the present build of a node knows. */
  readonly protocolOf: (node: NodeId) => number;
}

/** In points, for sums of many fractions. */
const ROUNDING = 1e-3;
/** A leader skips a job for a tenth of a second, by a clock that may be slow. */
const SKIP_MS = 120;
/** A hook is asked again at the next tick after its interval, by a clock that may be slow. */
const HOOK_SLACK_MS = 1_000;

export class GrantChecker {
  readonly #options: GrantCheckerOptions;
  readonly #watched = new WeakMap<Replica, LeaderTerm>();
  readonly #rates = new Map<JobId, Rate[]>();
  /** Workers that have confirmed that they drain, with the number of their process. */
  readonly #drained = new Map<NodeId, number>();
  /** Grants that must not be committed. A leader that does not know yet that it was deposed may still propose them. */
  readonly #forbidden = new Map<string, string>();

  constructor(options: GrantCheckerOptions) {
    this.#options = options;
    options.auditor.onApplied((applied) => this.#applied(applied));
  }

  /** After each turn of a node. */
  turned(process: Process, node: Node, replica: Replica): void {
    let watched = this.#watched.get(replica);
    if (watched === undefined) {
      const empty = {
        underWay: new Set<Grant>(),
        skippedUntil: new Map(),
        buckets: new Map(),
        failedOn: new Set<string>(),
      };
      watched = { process, node, replica, term: 0, since: 0, ...empty };
      this.#watched.set(replica, watched);
      this.#intercept(watched);
    }
    if (node.api.leads()) this.#renew(watched);
  }

  /** A worker has confirmed that it holds nothing until further notice. */
  drained(worker: NodeId, life: number): void {
    this.#drained.set(worker, life);
  }

  /** A client has asked to end the drain. */
  undrained(worker: NodeId): void {
    this.#drained.delete(worker);
  }

  isDrained(worker: NodeId): boolean {
    return this.#drained.get(worker) === this.#options.life(worker);
  }

  #intercept(watched: LeaderTerm): void {
    const { replica } = watched;
    // The auditor sees an entry only after the turn in which the leader acts on it.
    const apply = replica.table.apply.bind(replica.table);
    replica.table.apply = (index, payload) => {
      const applied = apply(index, payload);
      for (const event of applied.events)
        if (event.kind === 'attempt-failed') watched.failedOn.add(`${event.job} ${event.worker}`);
      return applied;
    };
    const propose = replica.propose.bind(replica);
    replica.propose = (command, done) => {
      const grants = grantsIn(command);
      this.#options.check(() => this.#options.proposes(watched.node, replica, command));
      if (grants.length === 0) return propose(command, done);
      this.#renew(watched);
      const { term } = watched;
      for (const grant of grants) {
        this.#options.check(() => this.#judge(watched, grant));
        watched.underWay.add(grant);
      }
      const index = propose(command, (result) => {
        for (const [place, grant] of grants.entries()) {
          watched.underWay.delete(grant);
          if (watched.term === term) this.#settled(watched, grant, result.ok ? epochIn(result.value, place) : null);
        }
        done(result);
      });
      if (index === null) return index;
      if (grants.length > 1) this.#options.trace.count('grant: several in one entry');
      for (const [place, grant] of grants.entries()) {
        if (this.isDrained(grant.worker)) this.#forbid({ index, place }, term, grant);
      }
      return index;
    };
  }

  #renew(watched: LeaderTerm): void {
    const { term } = watched.replica.basicStatus();
    if (watched.term === term) return;
    watched.term = term;
    watched.since = this.#options.now();
    watched.underWay.clear();
    watched.skippedUntil.clear();
    watched.buckets.clear();
  }

  #judge(watched: LeaderTerm, grant: Grant): void {
    const job = must(watched.replica.table.job(grant.job), 'a job that is granted');
    expectThat(
      !isRunner(grant.worker) || job.spec.namespace === namespaceOfWorker(grant.worker),
      () => `${grant.worker} is given a task of the namespace ${job.spec.namespace}`,
    );
    expectThat(
      this.#hasRoom(watched, job),
      () => `${job.spec.namespace} holds all slots of its quota and is given one more`,
    );
    const slots = this.#slots(watched, job);
    const { maxConcurrency } = job.controls;
    const isFree = maxConcurrency === null || slots < maxConcurrency;
    expectThat(isFree, () => `job ${grant.job} may have ${maxConcurrency} tasks, has ${slots} and is given one more`);
    if (maxConcurrency === slots + 1) this.#options.trace.count('grant: the last that its limit allows');
    this.#isWithinRate(watched, job, grant);
    this.#hookAllows(watched, job);
    if (grant.sharesSlot) return this.#mayShare(watched, job, grant);
    this.#mayWait(watched, job, grant);
    const jobs = [...watched.replica.table.jobs()];
    if (jobs.length === 1) return;
    const own = slots - this.#leases(watched, job).filter(({ sharesSlot }) => sharesSlot).length;
    for (const { spec } of jobs) {
      const other = must(watched.replica.table.job(spec.id), 'a job of the table');
      if (other.spec.id !== grant.job) this.#isInOrder(watched, { job, slots: own }, other, grant);
    }
  }

  #mayShare(watched: LeaderTerm, job: JobView, { worker }: Grant): void {
    const hasSlot = this.#leases(watched, job).some((one) => one.worker === worker && !one.sharesSlot);
    expectThat(hasSlot && job.controls.parallel !== null, () => `job ${job.spec.id} has no slot to share on ${worker}`);
    this.#options.trace.count('grant: shares a slot');
  }

  /** Only tasks that may start at any time wait for a slot, and only on nodes that start them by themselves. */
  #mayWait({ replica, underWay }: LeaderTerm, { spec, controls }: JobView, { worker }: Grant): void {
    const { slots, epochs, sharingCount } = must(replica.table.worker(worker), 'a worker that is granted a task');
    const leases =
      epochs.length - sharingCount + [...underWay].filter((one) => one.worker === worker && !one.sharesSlot).length;
    if (leases < slots) return;
    const isAny = controls.pointsPerSecond === null && spec.options.throttle === null && !isRunner(worker);
    expectThat(isAny, () => `${worker} has ${leases} leases for ${slots} slots and is given another one of ${spec.id}`);
    this.#options.trace.count('grant: waits for a slot');
  }

  /** Whether the namespace of the job is below its quota. */
  #hasRoom({ replica, underWay }: LeaderTerm, { spec: { namespace } }: JobView): boolean {
    const { quotas, used } = replica.table.namespace(namespace);
    const pending = [...underWay].filter(({ job }) => replica.table.job(job)?.spec.namespace === namespace).length;
    return quotas.slots === null || used.slots + pending < quotas.slots;
  }

  /** Whether the jobs of a named limit have fewer tasks than it allows. */
  #hasRoomIn(watched: LeaderTerm, name: string): boolean {
    const { table } = watched.replica;
    const jobs = [...table.jobs()].filter(({ controls }) => controls.limits.includes(name));
    const tasks = jobs.reduce((sum, job) => sum + this.#slots(watched, job), 0);
    return tasks < (table.namedLimit(name)?.tasks ?? Number.POSITIVE_INFINITY);
  }

  /** Live tasks and pending grants. */
  #leases({ underWay }: LeaderTerm, { spec, tasks }: JobView): readonly Pick<Grant, 'worker' | 'sharesSlot'>[] {
    return [...tasks, ...[...underWay].filter((one) => one.job === spec.id)];
  }

  #slots({ underWay }: LeaderTerm, { spec, taskCount }: JobView): number {
    return taskCount + [...underWay].filter((one) => one.job === spec.id).length;
  }

  // ---- Rates --------------------------------------------------------------------------------------------------------

  #isWithinRate(watched: LeaderTerm, { spec, controls, returned }: JobView, { size, retry }: Grant): void {
    // The tasks of a job with holes have more points than they may work, which auditor.ts checks.
    if (controls.pointsPerSecond === null || this.#options.hasHole(spec.id) || spec.options.dryRun) return;
    const { level } = this.#fill(watched, spec.id);
    const burst = Math.max(1, (controls.pointsPerSecond * BUCKET_BURST_MS) / 1_000);
    this.#options.trace.count('grant: by a rate');
    // A failed range is granted as a whole, and may exceed the burst.
    const needed = retry === null ? size : Math.min(size, burst);
    const what = () => (retry === null ? '' : ` of ${returned.length} returned ranges`);
    expectThat(
      level + ROUNDING >= needed,
      () => `job ${spec.id} is granted ${size} points${what()}, and its rate has let through ${level.toFixed(3)}`,
    );
    must(watched.buckets.get(spec.id), 'a known bucket').level -= size;
  }

  /** Refills the bucket of a job. */
  #fill(watched: LeaderTerm, job: JobId): { readonly level: number; readonly capacity: number } {
    const { process, buckets, since, replica } = watched;
    const now = this.#options.now();
    const bucket = buckets.get(job) ?? { level: 0, filledAt: since };
    // The auditor sees the entries of a turn after the turn, but the leader keeps to a new rate as soon as it applies
    // it.
    const controls = replica.table.job(job)?.controls;
    const current = controls === undefined ? 0 : (controls.pointsPerSecond ?? Number.POSITIVE_INFINITY);
    const rate = Math.max(current, this.#fastest(job, bucket.filledAt));
    const capacity = Math.max(1, (rate * BUCKET_BURST_MS) / 1_000);
    const gathered = (rate * (process.host.local(now) - process.host.local(bucket.filledAt))) / 1_000;
    // The highest of several rates may be unlimited.
    bucket.level = Number.isFinite(rate) ? Math.min(capacity, bucket.level + gathered) : Number.MAX_SAFE_INTEGER;
    bucket.filledAt = now;
    buckets.set(job, bucket);
    return { level: bucket.level, capacity };
  }

  /** The highest rate in force since a time: leaders may apply a change later than the first node. */
  #fastest(job: JobId, since: number): number {
    const rates = this.#rates.get(job) ?? [];
    let fastest = 0;
    for (const [at, { pointsPerSecond }] of rates.entries()) {
      const isOver = (rates[at + 1]?.from ?? Number.POSITIVE_INFINITY) < since;
      if (!isOver) fastest = Math.max(fastest, pointsPerSecond ?? Number.POSITIVE_INFINITY);
    }
    return fastest;
  }

  #settled(watched: LeaderTerm, grant: Grant, epoch: Epoch | null): void {
    const task = epoch === null ? undefined : watched.replica.table.task(epoch);
    const job = task === undefined ? undefined : watched.replica.table.job(task.job);
    const points = task === undefined || job === undefined ? 0 : openPointsOf(job).count(task.start, task.end);
    if (points === 0) watched.skippedUntil.set(grant.job, this.#options.now() + SKIP_MS);
    if (!watched.buckets.has(grant.job)) return;
    const { capacity } = this.#fill(watched, grant.job);
    const bucket = must(watched.buckets.get(grant.job), 'a known bucket');
    bucket.level = Math.min(capacity, bucket.level + grant.size - points);
  }

  // ---- Hooks --------------------------------------------------------------------------------------------------------

  #hookAllows({ process, term }: LeaderTerm, { spec }: JobView): void {
    const { hookServices, now, trace } = this.#options;
    const { id, options } = spec;
    if (options.throttle === null) return;
    const last = hookServices.lastAnswer(process, id);
    expectThat(
      last !== null && last.term === term,
      () => `job ${id} is granted, but its hook was not asked in term ${term}`,
    );
    expectThat(last.answer === 'go', () => `job ${id} is granted, but its hook says hold`);
    const since = Math.max(last.receivedAt, process.awakeSince);
    const ageMs = now() - since;
    const isNew = ageMs <= options.throttle.intervalMs + HOOK_TIMEOUT_MS + HOOK_SLACK_MS;
    expectThat(isNew, () => `job ${id} is granted on a hook answer that is ${ageMs.toFixed(0)} ms old`);
    trace.count('grant: its hook says go');
  }

  // ---- order of jobs ------------------------------------------------------------------------------------------------

  #isInOrder(
    watched: LeaderTerm,
    granted: { readonly job: JobView; readonly slots: number },
    other: JobView,
    grant: Grant,
  ): void {
    const mine = granted.job.controls;
    const theirs = other.controls;
    if (theirs.priority < mine.priority) {
      if (this.#isOpen(other)) this.#options.trace.count('grant: ahead of a lower priority');
      return;
    }
    if (!this.#canBeGiven(watched, other, grant)) return;
    const slots = this.#slots(watched, other);
    const what = () => `${grant.worker} is given a task of job ${grant.job} with priority ${mine.priority}, and`;
    expectThat(
      theirs.priority === mine.priority,
      () => `${what()} job ${other.spec.id} with priority ${theirs.priority} could be given one`,
    );
    if (theirs.weight !== mine.weight) this.#options.trace.count('grant: by weight');
    expectThat(
      slots * mine.weight >= granted.slots * theirs.weight,
      () => `${what()} job ${other.spec.id} has ${slots} tasks of weight ${theirs.weight}, less than its share`,
    );
  }

  #isOpen({ state }: JobView): boolean {
    return state === 'pending' || state === 'running';
  }

  /** Only when it is certain: in doubt the leader is right. */
  #canBeGiven(watched: LeaderTerm, job: JobView, { worker, at, job: granted }: Grant): boolean {
    const { spec, controls, waitsFor, returned } = job;
    // Suspects wait for an idle worker, and a worker that is reserved for them gets no other job.
    if (job.suspectPoints > 0 || (watched.replica.table.job(granted)?.suspectPoints ?? 0) > 0) return false;
    if (!this.#isOpen(job) || waitsFor !== null || at < (spec.options.at ?? 0)) return false;
    if (!servesNamespace(worker, spec.namespace)) return false;
    // An ordered Master that waits for a failed point holds back no grant.
    const isBlocked = watched.node.api.blockedReason(spec.id)?.startsWith('its ordered Master waits') === false;
    if (controls.pointsPerSecond !== null || isBlocked) return false;
    if (this.#slots(watched, job) >= (controls.maxConcurrency ?? Number.POSITIVE_INFINITY)) return false;
    if (!controls.limits.every((name) => this.#hasRoomIn(watched, name))) return false;
    if (watched.failedOn.has(`${spec.id} ${worker}`) || isAvoided(job.asideWorkers, worker)) return false;
    // Its width may be used up, or be left to another worker.
    if (controls.parallel !== null) return false;
    if (this.#options.now() < (watched.skippedUntil.get(spec.id) ?? 0)) return false;
    if (!this.#hasRoom(watched, job)) return false;
    const { offers = [], labels = [] } = watched.replica.table.worker(worker) ?? {};
    const isOffered = neededOffers(spec).every((needed) => offers.some(({ name }) => name === needed));
    if (!isOffered || !fits(labels, spec.options.requires)) return false;
    if (isRunner(worker) ? spec.options.delivery === 'exactly-once' : isExcluded(spec, offers)) return false;
    if (!isRunner(worker) && this.#options.protocolOf(worker) < (spec.workerProtocol ?? 0)) return false;
    if (isEndedByMaster(job)) return false;
    // Not all runners and workers get these.
    if (spec.concurrency !== undefined) return false;
    if (spec.options.dryRun || spec.stream !== undefined || spec.partitions !== undefined || spec.broadcasts)
      return false;
    const back = returned.reduce(
      (points, one) => points + (!isTried(one) ? openPointsOf(job).count(one.start, one.end) : 0),
      0,
    );
    let wanted = 0;
    for (const one of watched.underWay) if (one.job === spec.id && one.retry === null) wanted += one.size;
    return Math.min(countPoints(job).ahead + back, freshBeforePause(job)) - wanted > 0;
  }

  // ---- committed grants ---------------------------------------------------------------------------------------------

  #forbid({ index, place }: { index: LogIndex; place: number }, term: Term, { worker, job }: Grant): void {
    this.#forbidden.set(`${index}/${term}/${place}`, `${worker} is drained and is granted a task of job ${job}`);
  }

  #applied({ index, term, command, outcome, events }: AppliedCommand): void {
    for (const event of events) {
      if (event.kind === 'job-submitted') {
        const { options } = must(this.#options.auditor.table.job(event.job), 'a job that was submitted').spec;
        this.#rates.set(event.job, [{ from: 0, pointsPerSecond: options.pointsPerSecond }]);
      } else if (event.kind === 'job-set') {
        const { pointsPerSecond } = event.controls;
        this.#rates.get(event.job)?.push({ from: this.#options.now(), pointsPerSecond });
      }
    }
    const count = command === null ? 0 : grantsIn(command).length;
    for (let place = 0; place < count; place++) {
      const finding = this.#forbidden.get(`${index}/${term}/${place}`);
      if (finding !== undefined && epochIn(outcome, place) !== null) throw new Violation(finding);
    }
  }
}

function grantsIn(command: Command): readonly Grant[] {
  if (command.kind === 'grant') return [command];
  return command.kind === 'grants' ? command.grants.map((grant) => ({ ...grant, at: command.at })) : [];
}

/** Epoch of one of the grants of an entry; null if it was empty. */
function epochIn(outcome: Outcome, place: number): Epoch | null {
  if (outcome.kind === 'granted') return outcome.epoch;
  return outcome.kind === 'granted-many' ? (outcome.epochs[place] ?? null) : null;
}
