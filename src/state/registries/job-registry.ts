/**
 * JobRegistry: the jobs of the state machine in order of submission, and the eviction of finished ones.
 *
 * Open jobs are never evicted; if there are too many, new ones are rejected. Finished jobs are kept until they are too
 * old, or their namespace holds too much (job-retention.ts). The newest job of a named run does not expire by age.
 *
 * Invariants: the numbers of open and of finished jobs and the size of their metadata are bounded, and so are the
 * outputs of finished jobs.
 */

import { assert, must } from '../../base/assert.ts';
import type { Steps } from '../../base/pacing/steps.ts';
import { FORMAT_MIN } from '../../base/protocol.ts';
import { KEPT_KEYS_BYTES } from '../../base/services/kept-keys.ts';
import type { JobId } from '../../base/types.ts';
import { MIB } from '../../base/units.ts';
import { OPEN_FAILURE_BYTES_MAX } from '../job/failed-ranges.ts';
import type { Job } from '../job/job.ts';
import { isFinished } from '../job/job-lifecycle.ts';
import type { Annotations } from '../model/annotations.ts';
import { BROADCAST_ENTRY_BYTES } from '../model/broadcast-tables.ts';
import { type ClusterLimits, FOUNDING_LIMITS } from '../model/cluster-limits.ts';
import type { Emit } from '../model/events.ts';
import type { JobSpec } from '../model/job-types.ts';
import { utf8Length } from '../model/text.ts';
import type { JobQuery, JobView } from '../model/views.ts';
import { supports } from '../upgrade/replay-rules.ts';
import { EncodedJobs } from './encoded-jobs.ts';
import { JobIndex } from './job-index.ts';
import { JobRetention } from './job-retention.ts';
import { encodeJob } from './state-snapshot.ts';

/**
 * Maximum total size of the specifications and labels of a namespace's jobs. It allows 100,000 jobs of 200 bytes each,
 * with 50 % to spare.
 */
export const SPEC_BYTES_TOTAL_MAX = 32 * MIB;
/** These two limits apply before the replay rule `clusterLimits`: the total size of all metadata, and the number of open jobs. */
export const METADATA_TOTAL_BYTES_MAX = 20 * MIB;
export const OPEN_JOBS_MAX_BEFORE = 1_000;
const DAY_MS = 24 * 3_600_000;

const FULL = 'the replicated state is full of unfinished jobs: let some of them end, or cancel them';

const CHECKED_JOBS_MAX = 10_000;
/**
 * The list of jobs may always have this many gaps from evictions, so that a short list is not compacted all the time.
 */
const GAPS_MIN = 1_000;

/**
 * A search sorts the candidates from the index if they are at most this share of all jobs. Otherwise scanning all jobs
 * is cheaper.
 */
const SELECTED_PART_MAX = 1 / 8;

/** A read-only job. Use `change` to get a mutable one, because that also invalidates its cached encoding. */
export type KnownJob = JobView & Pick<Job, 'finished'>;
type Sized = Pick<Job, 'spec' | 'annotations'>;

export class JobRegistry {
  readonly #byId = new Map<JobId, Job>();
  /** The jobs in order of submission. An evicted job leaves a null. */
  #order: (Job | null)[] = [];
  readonly #encoded = new EncodedJobs<Job>((job) => encodeJob(job, this.#protocol));
  readonly #index = new JobIndex<Job>();
  /**
   * The finished jobs in the order in which they finished. Each value is the sum of the clock corrections since then.
   */
  readonly #finished = new Map<JobId, number>();
  /** The newest job of each named run, by the key of the run. */
  readonly #newestOfRuns = new Map<string, Job>();
  /** True if the state exceeds its size budget and nothing can be freed (leader/state-budget.ts). */
  isFull = false;
  #protocol = FORMAT_MIN;
  #limits = FOUNDING_LIMITS;
  #retention = this.#countAll();

  get limits(): ClusterLimits {
    return this.#limits;
  }

  setLimits(limits: ClusterLimits): void {
    this.#limits = limits;
    this.#retention = this.#countAll();
  }

  get count(): number {
    return this.#byId.size;
  }

  get outputCount(): number {
    return this.#retention.outputCount;
  }

  /** Returns how many more outputs the job's namespace may hold, including the excess. It can be negative. */
  roomForOutputs(job: KnownJob): number {
    return this.#retention.roomForOutputs(job);
  }

  excessOutputs(job: JobView): number {
    return this.#retention.excessOutputs(job);
  }

  /** The sum is computed on demand, because it is needed only once per FAILURE_BYTES_STEP failures. */
  hasRoomForFailures(): boolean {
    let bytes = 0;
    for (const job of this.#byId.values()) if (!job.finished) bytes += job.failureBytes;
    return bytes < OPEN_FAILURE_BYTES_MAX;
  }

  /** Switches to a newer protocol version, which changes the encoding of jobs and their limits. */
  setProtocol(protocol: number): void {
    this.#protocol = protocol;
    this.#encoded.clear(this.#order.length);
    this.#retention = this.#countAll();
  }

  #countAll(): JobRetention {
    const specBytesMax = supports(this.#protocol, 'clusterLimits') ? SPEC_BYTES_TOTAL_MAX : METADATA_TOTAL_BYTES_MAX;
    const retention = new JobRetention(this.#protocol, this.#limits.finishedJobs, specBytesMax);
    for (const job of this.#byId.values()) {
      retention.countBytes(job, this.#sizeOf(job));
      retention.countOutputs(job, job.outputCount);
    }
    for (const id of this.#finished.keys()) {
      const job = this.registered(id);
      retention.finish(job, this.#sizeOf(job));
    }
    return retention;
  }

  /**
   * Asserts that the running count of outputs and the order of eviction are right. The check is skipped if there are
   * too many jobs to do it quickly.
   */
  check(): void {
    if (this.#byId.size > CHECKED_JOBS_MAX) return;
    let outputs = 0;
    for (const job of this.#byId.values()) outputs += job.outputCount;
    assert(outputs === this.outputCount, 'the number of outputs matches the jobs');
    this.#retention.check();
  }

  /** Adjusts the running count of outputs. `difference` is negative if outputs were folded or merged. */
  countOutputs(id: JobId, difference: number): void {
    this.#retention.countOutputs(this.registered(id), difference);
  }

  get(id: JobId): KnownJob | undefined {
    return this.#byId.get(id);
  }

  newestOfRun(key: string): JobId | null {
    return this.#newestOfRuns.get(key)?.spec.id ?? null;
  }

  /** Returns a job for modification, and invalidates its cached encoding. */
  change(id: JobId): Job | undefined {
    const job = this.#byId.get(id);
    return job === undefined ? undefined : this.changing(job);
  }

  /** Invalidates the cached encoding of a job. Call it before modifying a job that did not come from `change`. */
  changing(job: Job): Job {
    this.#encoded.changed(job.place);
    this.#retention.changing(job);
    return job;
  }

  /** Call it after each command. It also encodes some changed jobs, so that the next snapshot takes less time. */
  applied(): void {
    this.#retention.applied();
    this.#encoded.prepare(this.#order);
  }

  /** Returns the bytes of all jobs in a snapshot, in order of submission. */
  encoded(): Steps<readonly Uint8Array[]> {
    return this.#encoded.blocks(this.#order);
  }

  /** Returns the total size of `encoded`, without copying the bytes. */
  measured(): Steps<number> {
    return this.#encoded.measure(this.#order);
  }

  /** Returns the size of a job in a snapshot, or 0 if the job is unknown. */
  bytesOf(id: JobId): number {
    const job = this.#byId.get(id);
    return job === undefined ? 0 : this.#encoded.row(job.place, job).length;
  }

  /** Returns the jobs in order of submission. */
  values(): IterableIterator<KnownJob> {
    return this.#byId.values();
  }

  /** Yields the matching jobs, newest first. If `before` is set, only jobs submitted before that job are yielded. */
  *newest(before: JobId | null, query: JobQuery = {}): Generator<KnownJob> {
    const from = before === null ? this.#order.length : (this.#byId.get(before)?.place ?? 0);
    const [smallest, ...others] = this.#index.select(query).filter(({ size }) => size < this.#byId.size);
    if (smallest !== undefined && smallest.size <= this.#byId.size * SELECTED_PART_MAX) {
      const found = [...smallest.values()].filter((job) => job.place < from && others.every((one) => one.has(job)));
      yield* found.sort((left, right) => right.place - left.place);
      return;
    }
    const selections = smallest === undefined ? [] : [smallest, ...others];
    for (let place = from - 1; place >= 0; place--) {
      const job = this.#order[place];
      if (job && selections.every((one) => one.has(job))) yield job;
    }
  }

  /** Updates the search index after the state of a job has changed. */
  moved(id: JobId): void {
    this.#index.moved(this.registered(id));
  }

  /** Returns the indexes of the finished jobs among all jobs, in the order in which they finished. */
  finishedPlaces(): number[] {
    const indexes = new Uint32Array(this.#order.length);
    let index = 0;
    for (const { place } of this.#byId.values()) indexes[place] = index++;
    return Array.from(this.#finished.keys(), (id) => indexes[this.registered(id).place]!);
  }

  /** Returns, for each finished job, the sum of the clock corrections since it finished. */
  finishedMovedMs(): number[] {
    return [...this.#finished.values()];
  }

  /** Records a clock correction, so that it does not change how long finished jobs are kept. */
  clockCorrected(byMs: number): void {
    for (const [id, movedMs] of this.#finished) this.#finished.set(id, movedMs + byMs);
  }

  idsWith(prefix: string, limit: number): JobId[] {
    const ids: JobId[] = [];
    for (const id of this.#byId.keys()) {
      if (ids.length >= limit) break;
      if (id.startsWith(prefix)) ids.push(id);
    }
    return ids;
  }

  /** Returns why this job cannot be opened, or null if there is room for it. */
  refusal(job: Sized): string | null {
    const countMax = supports(this.#protocol, 'clusterLimits') ? this.#limits.openJobs : OPEN_JOBS_MAX_BEFORE;
    if (this.#byId.size - this.#finished.size >= countMax) return `${countMax} jobs are not finished`;
    return this.#refusalOfBytes(job, this.#sizeOf(job));
  }

  #refusalOfBytes(job: Sized, bytes: number): string | null {
    return this.isFull ? FULL : this.#retention.refusal(job, bytes);
  }

  /** Returns the size of the parts of a job that can be large. They count towards SPEC_BYTES_TOTAL_MAX. */
  #sizeOf({ spec, annotations }: Sized): number {
    const { metadata, submittedMetadata = '', options, points, reuses, named, tables = [] } = spec;
    const lists = (points?.length ?? 0) + (reuses?.keys.length ?? 0) * KEPT_KEYS_BYTES + sizeOfNamedRun(named);
    const bytes = utf8Length(metadata) + utf8Length(submittedMetadata) + lists + tables.length * BROADCAST_ENTRY_BYTES;
    if (!supports(this.#protocol, 'clusterLimits')) return bytes;
    const throttle = options.throttle === null ? 0 : utf8Length(JSON.stringify(options.throttle));
    return bytes + throttle + (options.onDone?.length ?? 0) + sizeOfAnnotations(annotations);
  }

  /**
   * Returns why there is no room for these annotations, or null if there is.
   * @param otherBytes how much the same command may add to the job in other ways
   */
  refusalOfAnnotations(job: Job, annotations: Annotations, otherBytes = 0): string | null {
    const more = sizeOfAnnotations(annotations) - sizeOfAnnotations(job.annotations);
    return more > 0 && !this.#finished.has(job.spec.id) ? this.#refusalOfBytes(job, more + otherBytes) : null;
  }

  /** Changes title and labels of a job. */
  annotate(job: Job, annotations: Annotations): void {
    const more = sizeOfAnnotations(annotations) - sizeOfAnnotations(job.annotations);
    const { labels } = job.annotations;
    this.changing(job).annotations = annotations;
    job.emit({ kind: 'job-annotated', job: job.spec.id });
    this.#index.relabelled(job, labels);
    this.#retention.countBytes(job, more);
  }

  /** Replaces the specification of a job. Returns null on success, or else why there is no room for it. */
  replaceSpec(job: Job, spec: JobSpec): string | null {
    const more = this.#sizeOf({ spec, annotations: job.annotations }) - this.#sizeOf(job);
    const excess = more > 0 ? this.#refusalOfBytes(job, more) : null;
    if (excess !== null) return excess;
    this.changing(job).replaceSpec(spec);
    this.#retention.countBytes(job, more);
    return null;
  }

  /** Adds an open job. A finished one, from a snapshot, must then be passed to `finish`. */
  add(job: Job): void {
    const { id } = job.spec;
    assert(!this.#byId.has(id), 'job ids are unique');
    this.#byId.set(id, job);
    this.#index.add(job);
    job.place = this.#order.push(job) - 1;
    this.#encoded.changed(job.place);
    this.#retention.countBytes(job, this.#sizeOf(job));
    this.#retention.countOutputs(job, job.outputCount);
    if (job.spec.named?.isNewest) this.#makeNewest(job.spec.named.key, job);
  }

  #makeNewest(key: string, job: Job): void {
    const previous = this.#newestOfRuns.get(key);
    this.#newestOfRuns.set(key, job);
    if (previous === undefined) return;
    const named = must(previous.spec.named, 'the job of a named run has its name');
    this.changing(previous).replaceSpec({ ...previous.spec, named: { ...named, isNewest: false } });
  }

  finish(id: JobId, movedMs = 0): Job {
    const job = this.registered(id);
    assert(job.finished && !this.#finished.has(id), 'a job finishes once per run');
    this.#finished.set(id, movedMs);
    this.#retention.finish(job, this.#sizeOf(job));
    return job;
  }

  /** Counts a finished job as open again, because it starts its next run. */
  reopen(id: JobId): void {
    const job = this.registered(id);
    assert(this.#finished.delete(id), 'only a finished job is reopened');
    this.#retention.reopen(job, this.#sizeOf(job));
  }

  /** Evicts finished jobs until age, number, metadata and outputs are within their limits. */
  evict(at: number, emit: Emit): void {
    for (const job of this.#retention.expiring()) {
      const movedMs = must(this.#finished.get(job.spec.id), 'only finished jobs expire');
      const ageMs = at - must(job.finishedAt, 'a finished job has a time') - movedMs;
      if (ageMs <= this.#limits.finishedDays * DAY_MS) break;
      if (!job.spec.named?.isNewest) this.#drop(job, emit);
    }
    this.#retention.evict((job) => this.#drop(job, emit));
  }

  /** Evicts a finished job before its retention period has passed. */
  evictJob(id: JobId, emit: Emit): void {
    if (this.#finished.has(id)) this.#drop(this.registered(id), emit);
  }

  #closeGaps(): void {
    const jobs = [...this.#byId.values()];
    this.#encoded.closeGaps(jobs.map(({ place }) => place));
    jobs.forEach((job, place) => {
      job.place = place;
    });
    this.#order = jobs;
  }

  /** Returns a job that must exist. To modify it, use `change` instead. */
  registered(id: JobId): Job {
    return must(this.#byId.get(id), 'a job is registered until it is evicted');
  }

  #drop(job: Job, emit: Emit): void {
    const { id } = job.spec;
    const { state } = job;
    assert(isFinished(state), 'only finished jobs are evicted');
    emit({ kind: 'job-evicted', job: id, state });
    this.#finished.delete(id);
    this.#byId.delete(id);
    if (job.spec.named?.isNewest) this.#newestOfRuns.delete(job.spec.named.key);
    this.#index.remove(job);
    this.#order[job.place] = null;
    this.#encoded.changed(job.place);
    if (this.#order.length > 2 * this.#byId.size + GAPS_MIN) this.#closeGaps();
    this.#retention.remove(job, this.#sizeOf(job));
    job.evicted();
  }
}

/** Estimates the size of a named run. Each list item is counted as KEPT_KEYS_BYTES. */
function sizeOfNamedRun(named: JobSpec['named']): number {
  if (named === undefined) return 0;
  const { tables = [], outputs = [], uncertain = [], begun = [], keys = [] } = named.absent ?? {};
  const items = tables.length + outputs.length + uncertain.length + begun.length + keys.length;
  return utf8Length(named.name) + utf8Length(named.rows) + items * KEPT_KEYS_BYTES;
}

function sizeOfAnnotations({ title, labels }: Annotations): number {
  let bytes = title === null ? 0 : utf8Length(title);
  for (const [key, value] of Object.entries(labels)) bytes += key.length + utf8Length(value);
  return bytes;
}
