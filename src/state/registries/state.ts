/**
 * State: the registries of the replicated state, and the indexes over all jobs (by epoch, by worker, by the job that
 * others wait for). Handlers change the registries, and the indexes follow from the events that jobs emit meanwhile.
 *
 * Invariants:
 * - an epoch belongs to one job;
 * - the worker of a lease exists with the lease's incarnation.
 */

import { assert, must } from '../../base/assert.ts';
import { Pool } from '../../base/collections/pool.ts';
import { DATASETS_MAX, OUTPUTS_PER_ENTRY_MAX, OUTPUTS_TOTAL_MAX } from '../../base/limits.ts';
import { costOfValues, type Steps } from '../../base/pacing/steps.ts';
import { FORMAT_MIN } from '../../base/protocol.ts';
import type { Epoch, JobId, LogIndex } from '../../base/types.ts';
import { AuditLog } from '../audit/audit-log.ts';
import type { Command } from '../commands/table.ts';
import { Job, type JobContext } from '../job/job.ts';
import { type AwaitedState, dependencyReason, isFinished } from '../job/job-lifecycle.ts';
import { BlobReferences } from '../model/blob-references.ts';
import { type Dataset, DatasetRegistry } from '../model/dataset-registry.ts';
import { epochMaxAt } from '../model/epochs.ts';
import type { EventOf, StateEvent } from '../model/events.ts';
import type { JobSpec } from '../model/job-types.ts';
import { type Outcome, refused } from '../model/outcomes.ts';
import { hasPausedItself, isPausedFor } from '../model/reasons.ts';
import { endFactsOf, isUnverified } from '../model/success.ts';
import type { ClockView, JobView, Task } from '../model/views.ts';
import { accountOf, partsOf, qualified } from '../namespaces/namespace.ts';
import { NamespaceRegistry } from '../namespaces/namespace-registry.ts';
import { KeyedJobs } from '../partitions/keyed-jobs.ts';
import type { Stream } from '../streams/stream.ts';
import { StreamRegistry } from '../streams/stream-registry.ts';
import { dependencyEnded } from '../transitions/completion.ts';
import { supports } from '../upgrade/replay-rules.ts';
import { CodeRegistry } from './code-registry.ts';
import { EndedJobs, evictedText } from './ended-jobs.ts';
import { JobRegistry } from './job-registry.ts';
import { LimitRegistry } from './limit-registry.ts';
import { ScheduleRegistry } from './schedule-registry.ts';
import { joinState, type StateImage } from './state-snapshot.ts';
import { TokenRegistry } from './token-registry.ts';
import { TypeRegistry } from './type-registry.ts';
import { WorkerRegistry } from './worker-registry.ts';

export class State implements JobContext {
  /** The highest protocol version that this node knows. */
  readonly protocolMax: number;
  protocol = FORMAT_MIN;
  appliedIndex: LogIndex = 0;
  clock: ClockView = { shiftMs: 0, elapsedMs: 0 };
  extendedTtlMs = 0;
  endedJobs = new EndedJobs();
  audit = new AuditLog();
  readonly jobs = new JobRegistry();
  readonly keyedJobs = new KeyedJobs();
  readonly workers = new WorkerRegistry();
  readonly types = new TypeRegistry();
  readonly blobs = new BlobReferences();
  readonly datasets = new DatasetRegistry(this.blobs);
  readonly datasetNames = new Pool(DATASETS_MAX);
  readonly tokens = new TokenRegistry();
  readonly namespaces = new NamespaceRegistry();
  readonly namedLimits = new LimitRegistry();
  readonly code = new CodeRegistry(this.blobs, this.namespaces);
  readonly schedules = new ScheduleRegistry(this.blobs, this.code);
  readonly streams = new StreamRegistry(this.blobs, this.datasets, this.namespaces);
  readonly emit = (event: StateEvent): void => this.#handleEvent(event);
  readonly #jobOfEpoch = new Map<Epoch, Job>();
  /** Jobs that wait for another job, by the id of that job, in order of submission. */
  readonly #waiting = new Map<JobId, Set<JobId>>();
  /** A queue of the jobs that ended in the current command and whose dependents must be notified. */
  readonly #ended: JobId[] = [];
  /** Events of the current command. */
  #events: StateEvent[] = [];

  constructor(protocolMax: number) {
    this.protocolMax = protocolMax;
  }

  /** An upper bound of all epochs granted so far. Later log entries grant only larger epochs. */
  get epochMax(): Epoch {
    return epochMaxAt(this.appliedIndex, this.protocol);
  }

  hasRoomForFailures(): boolean {
    return this.jobs.hasRoomForFailures();
  }

  task(epoch: Epoch): Task | undefined {
    return this.#jobOfEpoch.get(epoch)?.lease(epoch);
  }

  /** Returns the job of a live lease for modification. */
  leased(epoch: Epoch): Job | undefined {
    const job = this.#jobOfEpoch.get(epoch);
    return job === undefined ? undefined : this.jobs.changing(job);
  }

  noJob(id: JobId): Outcome {
    const end = this.endedJobs.stateOf(id);
    return refused('JOB_NOT_FOUND', end === null ? `there is no job ${id}` : evictedText(id, end));
  }

  /** Returns the state of a job, even an evicted one, or null if the namespace has no such job. */
  stateOf(id: JobId, namespace: string): AwaitedState | null {
    const job = this.jobs.get(id);
    if (job === undefined || job.spec.namespace !== namespace) return this.endedJobs.stateOf(id, namespace);
    return this.#awaitedState(job);
  }

  #awaitedState(job: JobView): AwaitedState {
    return supports(this.protocol, 'unverifiedEnds') && isUnverified(endFactsOf(job)) ? 'unverified' : job.state;
  }

  /** Returns the stream that the job processes, or null if it has none or the stream was removed. */
  streamOf({ stream, inputName, namespace }: JobSpec): Stream | null {
    if (stream === undefined || inputName === null) return null;
    return this.streams.find(qualified(namespace, inputName), stream) ?? null;
  }

  addWaiting(job: JobId, id: JobId): void {
    const waiting = this.#waiting.get(id) ?? new Set();
    // Delete the id first, so that it moves to the end. An evicted job with the same id may still be in the set.
    waiting.delete(job);
    this.#waiting.set(id, waiting.add(job));
  }

  /** Yields the jobs that still wait for the given job, for modification. */
  *waitingFor(id: JobId): Generator<Job> {
    for (const waiting of this.#waiting.get(id) ?? []) {
      if (this.jobs.get(waiting)?.waitsFor === id) yield must(this.jobs.change(waiting), 'it is registered');
    }
  }

  countDataset({ name, handle }: Dataset, sign: 1 | -1): void {
    const { namespace } = partsOf(name);
    this.datasetNames.add(namespace, sign);
    this.namespaces.count(namespace, 'datasetBytes', sign * handle.bytes);
  }

  passTime(command: Extract<Command, { readonly at: number }>): void {
    const { at } = command;
    if (command.kind === 'correct-clock') this.#correctClock(command.byMs);
    const { shiftMs, elapsedMs } = this.clock;
    if (supports(this.protocol, 'clusterTime')) this.clock = { shiftMs, elapsedMs: Math.max(elapsedMs, at - shiftMs) };
    this.jobs.evict(at, this.emit);
  }

  /** Completes the application of the log entry at `index`, and returns its events. */
  applied(index: LogIndex): readonly StateEvent[] {
    if (this.jobs.outputCount > OUTPUTS_TOTAL_MAX + OUTPUTS_PER_ENTRY_MAX) this.#pauseForOutputs();
    const events = this.#events;
    this.#events = [];
    this.appliedIndex = index;
    this.jobs.applied();
    return events;
  }

  /** Encodes the state in steps. No command may be applied between them. */
  *snapshot(head: Uint8Array): Steps<Uint8Array> {
    this.jobs.check();
    const pieces = yield* this.jobs.encoded();
    return yield* joinState(this.#image, { count: this.jobs.count, pieces }, head);
  }

  /** Computes the size of a snapshot in steps. No command may be applied between them. */
  *measure(): Steps<number> {
    const rest = yield* joinState(this.#image, { count: this.jobs.count, pieces: [] }, new Uint8Array(0));
    return rest.length + (yield* this.jobs.measured());
  }

  get #image(): Omit<StateImage, 'jobs'> {
    return {
      protocol: this.protocol,
      finished: this.jobs.finishedPlaces(),
      workers: this.workers.inOrder().map((worker) => worker.view),
      ...this.types.image,
      schedules: this.schedules.inOrder(),
      datasets: this.datasets.inOrder(),
      condemned: this.blobs.condemned(),
      condemnedFloor: this.blobs.floor,
      lostBlobs: [...this.blobs.lost],
      stampFloor: this.blobs.stampFloor,
      endedJobs: this.endedJobs.encoded,
      clock: this.clock,
      extendedTtlMs: this.extendedTtlMs,
      finishedMovedMs: this.jobs.finishedMovedMs(),
      tokens: this.tokens.inOrder(),
      audit: this.audit.encoded(this.protocol),
      quotas: this.namespaces.limited().map(({ name, quotas }) => ({ name, ...quotas })),
      limits: this.jobs.limits,
      streams: this.streams.image,
      endedJobsApart: this.endedJobs.apart,
      namedLimits: this.namedLimits.inOrder(),
      isFull: this.jobs.isFull,
    };
  }

  /** Loads a snapshot into this state, which must be empty. */
  *load(index: LogIndex, image: StateImage): Steps {
    this.protocol = image.protocol;
    this.jobs.setProtocol(image.protocol);
    this.jobs.setLimits(image.limits);
    this.jobs.isFull = image.isFull;
    this.appliedIndex = index;
    this.clock = image.clock;
    this.extendedTtlMs = image.extendedTtlMs;
    for (const worker of image.workers) this.workers.add(worker);
    this.types.restore(image);
    this.streams.restore(image.streams);
    yield image.workers.length + image.streams.streams.length;
    for (const jobImage of image.jobs) {
      const stream = this.streamOf(jobImage.spec);
      const job = Job.restore(jobImage, this, stream);
      this.jobs.add(job);
      this.code.add(job.spec);
      if (isFinished(jobImage.state)) this.code.finished(job.spec);
      else {
        this.namespaces.count(job.spec.namespace, 'openJobs', 1);
        this.keyedJobs.opened(job.spec);
        stream?.jobOpened(job);
      }
      for (const task of jobImage.tasks) this.#link(job, task);
      if (job.waitsFor !== null) this.addWaiting(job.spec.id, job.waitsFor);
      yield 1 + jobImage.tasks.length + jobImage.outputs.length;
    }
    this.endedJobs = EndedJobs.from(image.endedJobs, image.endedJobsApart);
    yield costOfValues(image.endedJobs.length);
    this.blobs.restore(image.condemned, image.condemnedFloor);
    for (const dataset of image.datasets) {
      this.datasets.restore(dataset);
      this.countDataset(dataset, 1);
    }
    for (const { name, ...quotas } of image.quotas) this.namespaces.put(name, quotas);
    for (const limit of image.namedLimits) this.namedLimits.put(limit);
    for (const schedule of image.schedules) this.schedules.restore(schedule);
    for (const hash of image.lostBlobs) this.blobs.markLost(hash);
    this.blobs.raiseStampFloor(image.stampFloor);
    for (const token of image.tokens) this.tokens.restore(token);
    this.audit = AuditLog.from(image.audit, image.protocol);
    yield costOfValues(image.audit.length);
    for (const worker of this.workers.inOrder()) worker.sortEpochs();
    image.finished.forEach((place, at) => {
      this.jobs.finish(must(image.jobs[place], 'a finished job is a job').spec.id, image.finishedMovedMs[at]);
    });
    const finished = image.jobs.filter((job) => isFinished(job.state));
    assert(finished.length === image.finished.length, 'the list of finished jobs is complete');
    // Fill the cache of encoded jobs now. Otherwise each of the next commands would encode a block of them.
    yield* this.jobs.encoded();
  }

  /** Shifts the cluster time, without changing the remaining lifetimes of datasets and finished jobs. */
  #correctClock(byMs: number): void {
    if (byMs === 0) return;
    this.clock = { ...this.clock, shiftMs: this.clock.shiftMs + byMs };
    this.datasets.clockCorrected(byMs);
    this.jobs.clockCorrected(byMs);
    this.emit({ kind: 'clock-corrected', byMs });
  }

  /**
   * Pauses the jobs that have just added outputs for which their namespace has no room. Eviction has already run, so
   * the surplus belongs to open jobs.
   */
  #pauseForOutputs(): void {
    for (const event of [...this.#events]) {
      const job = event.kind === 'outputs-added' ? this.jobs.change(event.job) : undefined;
      if (job !== undefined && this.jobs.roomForOutputs(job) < -OUTPUTS_PER_ENTRY_MAX) job.pauseForOutputs();
    }
  }

  /** Records an event and updates the indexes over all jobs. */
  #handleEvent(event: StateEvent): void {
    this.#events.push(event);
    switch (event.kind) {
      case 'job-submitted':
        return this.#onSubmitted(this.jobs.registered(event.job).spec);
      case 'job-state':
        return this.#onStateChanged(event);
      case 'job-finished':
        return this.#startDependents(event.job);
      case 'job-evicted':
        return this.#onEvicted(event);
      case 'task-granted': {
        const job = must(this.jobs.change(event.job), 'the job of a lease exists');
        return this.#link(job, must(job.lease(event.epoch), 'a granted lease is live'));
      }
      case 'task-ended':
        return this.#unlink(event);
      case 'outputs-added':
        return this.jobs.countOutputs(event.job, event.count);
      case 'outputs-folded':
        return this.jobs.countOutputs(event.job, -event.count);
    }
  }

  #onSubmitted(spec: JobSpec): void {
    this.namespaces.count(spec.namespace, 'openJobs', 1);
    this.code.add(spec);
  }

  #onStateChanged(event: EventOf<'job-state'>): void {
    this.jobs.moved(event.job);
    if (hasPausedItself(event) && supports(this.protocol, 'pauseNotices')) this.jobs.change(event.job)?.countPause();
    if (!isFinished(event.state)) return;
    const { spec } = this.jobs.finish(event.job);
    this.streamOf(spec)?.jobFinished(event.job);
    this.keyedJobs.finished(event.job);
    this.code.finished(spec);
    this.namespaces.count(spec.namespace, 'openJobs', -1);
  }

  #onEvicted(event: EventOf<'job-evicted'>): void {
    // Keep the entry while a job still waits: before the replay rule `endedJobs`, the evicted id can be submitted again.
    if (this.waitingFor(event.job).next().done === true) this.#waiting.delete(event.job);
    const job = this.jobs.registered(event.job);
    const { spec } = job;
    const { namespace } = spec;
    // The flaws go with the record, so the end state alone must tell that the job has not succeeded.
    const end = this.#awaitedState(job) === 'unverified' ? 'failed' : event.state;
    this.code.evicted(spec);
    const account = accountOf(namespace, this.protocol);
    if (supports(this.protocol, 'endedJobs')) this.endedJobs.add(event.job, end, namespace, account);
    if (spec.named?.isNewest) this.endedJobs.add(spec.named.key, end, namespace, account);
  }

  /**
   * Notifies the jobs that wait for a job that has ended, in order of submission. A job without points ends immediately
   * and notifies its own dependents. Such chains use a queue, because recursion could overflow the stack.
   */
  #startDependents(ended: JobId): void {
    this.#ended.push(ended);
    if (this.#ended.length > 1) return;
    for (const id of this.#ended) {
      if (!this.#waiting.has(id)) continue;
      const awaited = this.jobs.registered(id);
      const at = must(awaited.finishedAt, 'a finished job has a time');
      const reason = dependencyReason(id, this.#awaitedState(awaited), this.protocol);
      for (const job of this.waitingFor(id)) {
        if (reason === null || !this.isHeldByRestore(job)) dependencyEnded(job, reason, at);
      }
      // Keep the links to a job that has not succeeded. Its dependents are paused, and a retry may still complete it.
      if (reason === null) this.#waiting.delete(id);
    }
    this.#ended.length = 0;
  }

  /** Returns true if a restore has paused the job, in which case only the operator may resume it. */
  isHeldByRestore(job: Job): boolean {
    return supports(this.protocol, 'restoredWaits') && isPausedFor(job, 'restored');
  }

  #link(job: Job, task: Task): void {
    assert(!this.#jobOfEpoch.has(task.epoch), 'an epoch is granted once');
    this.#jobOfEpoch.set(task.epoch, job);
    this.namespaces.count(job.spec.namespace, 'slots', 1);
    const worker = this.workers.current(task.worker, task.incarnation);
    must(worker, 'the worker of a lease has a session').addLease(task);
  }

  #unlink({ job, epoch, worker }: EventOf<'task-ended'>): void {
    this.#jobOfEpoch.delete(epoch);
    this.namespaces.count(this.jobs.registered(job).spec.namespace, 'slots', -1);
    must(this.workers.get(worker), 'the worker of a lease has a session').removeLease(epoch);
  }
}
