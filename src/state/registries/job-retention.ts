/**
 * JobRetention: decides which finished job is evicted next.
 *
 * It counts four resources per namespace: job records, metadata, outputs and errors. A namespace loses jobs only while
 * it exceeds its share of one of them (base/collections/pool.ts). The job that finished first is evicted first, except
 * that "needed" jobs come last (see `isNeeded`). Open jobs count towards the shares, but are never evicted.
 *
 * An eviction for outputs waits while packs can make room. Meanwhile the leader slows the namespace's reports, so that
 * the packs catch up.
 *
 * All of this is derived from the jobs and the order in which they finished, so snapshots do not store it.
 */

import { assert, must } from '../../base/assert.ts';
import { EvictingPool, Pool, totalOf } from '../../base/collections/pool.ts';
import { EXCESS_OUTPUTS_MAX, OUTPUTS_TOTAL_MAX } from '../../base/limits.ts';
import { FINISHED_FAILURE_BYTES_MAX } from '../job/failed-ranges.ts';
import type { Job } from '../job/job.ts';
import { isEndedByMaster } from '../model/early-end.ts';
import type { JobView } from '../model/views.ts';
import { accountOf } from '../namespaces/namespace.ts';
import { supports } from '../upgrade/replay-rules.ts';
import { FinishedJobs, RankedJobs } from './finished-jobs.ts';
import { PackableJobs } from './packable-jobs.ts';

/** At most this share of a namespace's finished jobs is protected as needed, so that room is left for the others. */
export const NEEDED_SHARE = 0.5;

/**
 * A namespace keeps finished jobs up to this share of the metadata limit, even if other namespaces shrink its share.
 * Its open jobs alone may exceed the new share, and evicting this little would delete all its results while freeing
 * almost nothing.
 */
const FINISHED_FLOOR_SHARE = 1 / 32;

type Placed = Pick<Job, 'spec'>;

export class JobRetention {
  readonly #protocol: number;
  readonly #records: EvictingPool;
  /** The size of the specifications and labels of all jobs. */
  readonly #specBytes: EvictingPool;
  /** The part of `#specBytes` that belongs to open jobs. */
  readonly #openSpecBytes: Pool;
  readonly #outputs = new EvictingPool(OUTPUTS_TOTAL_MAX);
  readonly #excessOutputsMax: number;
  readonly #packable = new PackableJobs();
  /**
   * The size of the failure lists of finished jobs. Each job's amount is remembered below, because a retry removes its
   * failures before `reopen` subtracts them.
   */
  readonly #failureBytes = new EvictingPool(FINISHED_FAILURE_BYTES_MAX);
  readonly #failureBytesOf = new Map<Job, number>();
  readonly #finished = new Map<string, FinishedJobs>();
  /** The rank of each finished job (finished-jobs.ts). */
  readonly #ranks = new Map<Job, number>();
  /** The finished jobs of all namespaces that can expire by age. */
  readonly #expiring = new RankedJobs();
  /** The finished jobs that the current command may change, and with them their position in the orders. */
  readonly #changing = new Set<Job>();
  #finishedCount = 0;

  constructor(protocol: number, recordsMax: number, specBytesMax: number) {
    this.#protocol = protocol;
    this.#excessOutputsMax = supports(protocol, 'excessOutputs') ? EXCESS_OUTPUTS_MAX : 0;
    this.#records = new EvictingPool(recordsMax);
    this.#specBytes = new EvictingPool(specBytesMax);
    this.#openSpecBytes = new Pool(specBytesMax);
  }

  get outputCount(): number {
    return this.#outputs.total;
  }

  /** Returns how many more outputs the job's namespace may hold, including the excess. It can be negative. */
  roomForOutputs(job: Placed): number {
    return this.#outputs.roomOf(this.#accountOf(job)) + this.#excessOutputsMax;
  }

  excessOutputs(job: Placed): number {
    return Math.max(0, -this.#outputs.roomOf(this.#accountOf(job)));
  }

  /** Returns why the open jobs of this job's namespace cannot grow by `bytes`, or null if they can. */
  refusal(job: Placed, bytes: number): string | null {
    const account = this.#accountOf(job);
    if (bytes <= this.#openSpecBytes.roomOf(account)) return null;
    return `the metadata of unfinished jobs would be more than ${this.#openSpecBytes.shareOf(account)} bytes`;
  }

  countBytes(job: Job, difference: number): void {
    const account = this.#accountOf(job);
    this.#specBytes.add(account, difference);
    if (!this.#ranks.has(job)) this.#openSpecBytes.add(account, difference);
  }

  countOutputs(job: Job, difference: number): void {
    const account = this.#accountOf(job);
    this.#outputs.add(account, difference);
    this.#packable.countOutputs(account, job, difference);
  }

  /** Counts a job as finished. `bytes` is the total that `countBytes` has counted for it. */
  finish(job: Job, bytes: number): void {
    const account = this.#accountOf(job);
    const jobs = this.#finished.get(account) ?? new FinishedJobs();
    this.#finished.set(account, jobs);
    this.#ranks.set(job, this.#finishedCount++);
    this.#sortIn(job);
    this.#changing.add(job);
    this.#records.add(account, 1);
    const { failureBytes } = job;
    if (failureBytes > 0) this.#failureBytesOf.set(job, failureBytes);
    this.#failureBytes.add(account, failureBytes);
    this.#openSpecBytes.add(account, -bytes);
    if (jobs.size === 1) this.#setOldest(account, jobs);
  }

  /** The inverse of `finish`. */
  reopen(job: Job, bytes: number): void {
    const account = this.#accountOf(job);
    const jobs = must(this.#finished.get(account), 'a finished job is retained');
    const rank = must(this.#ranks.get(job), 'a finished job has a rank');
    jobs.delete(rank);
    this.#expiring.delete(rank);
    this.#ranks.delete(job);
    this.#changing.delete(job);
    if (jobs.size === 0) this.#finished.delete(account);
    this.#records.add(account, -1);
    this.#failureBytes.add(account, -(this.#failureBytesOf.get(job) ?? 0));
    this.#failureBytesOf.delete(job);
    this.#openSpecBytes.add(account, bytes);
    this.#setOldest(account, jobs);
  }

  /** Stops counting a finished job, because it is evicted. */
  remove(job: Job, bytes: number): void {
    this.reopen(job, bytes);
    this.countBytes(job, -bytes);
    this.countOutputs(job, -job.outputCount);
  }

  /** Call it before a job is modified. */
  changing(job: Job): void {
    if (this.#ranks.has(job)) this.#changing.add(job);
  }

  /** Call it after each command. */
  applied(): void {
    if (this.#changing.size === 0) return;
    this.#sortChanged();
    this.#changing.clear();
  }

  /** Asserts that no change of a finished job was missed. */
  check(): void {
    for (const [job, rank] of this.#ranks) {
      const isListed = this.#finished.get(this.#accountOf(job))?.isNeeded(rank);
      assert(isListed === isNeeded(job, this.#protocol), 'exactly the needed jobs are evicted last');
    }
  }

  /** Yields the jobs that can expire by age, oldest first. The caller may evict the job that it has just got. */
  expiring(): Iterable<Job> {
    this.#sortChanged();
    return this.#expiring.values();
  }

  /** The set is kept until the command ends, because a handler may go on to change a job after an eviction. */
  #sortChanged(): void {
    for (const job of this.#changing) this.#sortIn(job);
  }

  #sortIn(job: Job): void {
    const rank = must(this.#ranks.get(job), 'a finished job has a rank');
    const jobs = must(this.#finished.get(this.#accountOf(job)), 'a finished job is retained');
    jobs.set(rank, job, isNeeded(job, this.#protocol));
    // The newest job of a named run never expires. Before this rule, the search for expired jobs could still end at it.
    if (job.spec.named?.isNewest && supports(this.#protocol, 'manyFinishedJobs')) this.#expiring.delete(rank);
    else this.#expiring.add(rank, job);
  }

  /** Evicts jobs until every namespace is within its shares or has nothing left to evict. `drop` must call `remove`. */
  evict(drop: (job: Job) => void): void {
    this.#sortChanged();
    this.#evictFrom(this.#records, drop, anyJob);
    this.#evictFrom(this.#specBytes, drop, anyJob, (account) => this.#isAtFloor(account));
    this.#evictForOutputs(drop);
    this.#evictFrom(this.#failureBytes, drop, (job) => this.#failureBytesOf.has(job));
  }

  #evictForOutputs(drop: (job: Job) => void): void {
    if (this.#outputs.total <= this.#outputs.limit) return;
    // A search that finds no pack reads all outputs of the namespace, so it is not repeated for each evicted job.
    const fullyPacked = new Set<string>();
    const awaitsPacks = (account: string): boolean => {
      if (this.#outputs.roomOf(account) < -this.#excessOutputsMax || fullyPacked.has(account)) return false;
      if (this.#packable.hasAny(account)) return true;
      fullyPacked.add(account);
      return false;
    };
    this.#evictFrom(this.#outputs, drop, hasOutputs, awaitsPacks);
  }

  /**
   * Returns true if FINISHED_FLOOR_SHARE protects the namespace's finished jobs. It does not if the namespace or the
   * cluster exceeds its hard limit.
   */
  #isAtFloor(account: string): boolean {
    const { limit, total } = this.#specBytes;
    const held = this.#specBytes.heldBy(account);
    const finished = held - this.#openSpecBytes.heldBy(account);
    return finished <= FINISHED_FLOOR_SHARE * limit && held <= limit && total <= totalOf(limit);
  }

  #evictFrom(
    pool: EvictingPool,
    drop: (job: Job) => void,
    helps: (job: Job) => boolean,
    isSpared?: (account: string) => boolean,
  ): void {
    if (pool.total <= pool.limit) return;
    const orders = new Map<string, Iterator<Job, undefined>>();
    const next = (): Job | undefined => {
      for (const account of pool.overdrawn()) {
        if (isSpared?.(account) === true) continue;
        const order = orders.get(account) ?? this.#inEvictionOrder(account, helps);
        orders.set(account, order);
        const { value: job } = order.next();
        if (job !== undefined) return job;
      }
      return undefined;
    };
    for (let job = next(); job !== undefined; job = next()) drop(job);
  }

  #inEvictionOrder(account: string, helps: (job: Job) => boolean): Iterator<Job, undefined> {
    const jobs = must(this.#finished.get(account), 'a namespace that can lose a job has one');
    return jobs.inEvictionOrder(helps, () => {
      const share = this.#records.shareOf(account);
      // If another resource allows fewer jobs than the share, needed ones could take all of it and displace new results.
      return NEEDED_SHARE * (supports(this.#protocol, 'manyFinishedJobs') ? Math.min(share, jobs.size) : share);
    });
  }

  #setOldest(account: string, { oldestRank: oldest }: FinishedJobs): void {
    for (const pool of [this.#records, this.#specBytes, this.#outputs, this.#failureBytes])
      pool.setOldest(account, oldest);
  }

  #accountOf({ spec }: Placed): string {
    return accountOf(spec.namespace, this.#protocol);
  }
}

function anyJob(): boolean {
  return true;
}

function hasOutputs({ outputCount }: Job): boolean {
  return outputCount > 0;
}

/** A job with undelivered notices, the newest job of a named run, and a job that can be retried are evicted last. */
export function isNeeded(job: JobView, protocol: number): boolean {
  if (job.untold.length > 0 || job.spec.named?.isNewest === true) return true;
  return supports(protocol, 'manyFinishedJobs') && canBeRetried(job);
}

/** Without the record of such a job, its missing points could run only together with all others. */
function canBeRetried(job: JobView): boolean {
  if (job.state === 'cancelled' || job.spec.continuedBy !== undefined || isEndedByMaster(job)) return false;
  return job.firstFailed !== undefined || job.uncertainPoints > 0;
}
