/**
 * The orders in which finished jobs are evicted. Any log entry may evict a job, so finding the next one must not scan
 * the others. A job's "rank" is its position in the order in which the jobs of all namespaces have finished.
 *
 * Invariant: the orders depend only on the present jobs, so a replica that starts from a snapshot has the same ones.
 */
import { must } from '../../base/assert.ts';
import type { Job } from '../job/job.ts';

/**
 * Jobs by ascending rank. A Map would do for appending, but a job can also return to the middle, and V8 visits all
 * deleted entries of a Map to find its first one. Moving 20,000 small integers takes a few microseconds.
 */
export class RankedJobs {
  readonly #ranks: number[] = [];
  readonly #jobs = new Map<number, Job>();

  get size(): number {
    return this.#ranks.length;
  }

  /** Returns Infinity beyond the last job. */
  rankAt(index: number): number {
    return this.#ranks[index] ?? Number.POSITIVE_INFINITY;
  }

  get(rank: number): Job | undefined {
    return this.#jobs.get(rank);
  }

  add(rank: number, job: Job): void {
    if (this.#jobs.has(rank)) return;
    this.#jobs.set(rank, job);
    this.#ranks.splice(this.#indexOf(rank), 0, rank);
  }

  delete(rank: number): void {
    if (this.#jobs.delete(rank)) this.#ranks.splice(this.#indexOf(rank), 1);
  }

  /** Yields the jobs, oldest first. The caller may delete the job that it has just got, and no other. */
  *values(): Generator<Job, undefined> {
    for (let index = 0; index < this.size; ) {
      const rank = this.rankAt(index);
      yield must(this.get(rank), 'a rank has its job');
      if (this.rankAt(index) === rank) index++;
    }
  }

  #indexOf(rank: number): number {
    let low = 0;
    let high = this.size;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.rankAt(middle) < rank) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** The finished jobs of one namespace, divided into the needed ones (see `isNeeded`) and the others. */
export class FinishedJobs {
  readonly #needed = new RankedJobs();
  readonly #others = new RankedJobs();

  get size(): number {
    return this.#needed.size + this.#others.size;
  }

  get oldestRank(): number | null {
    return this.size === 0 ? null : Math.min(this.#needed.rankAt(0), this.#others.rankAt(0));
  }

  isNeeded(rank: number): boolean {
    return this.#needed.get(rank) !== undefined;
  }

  /** Adds a job, or moves it to the other list. */
  set(rank: number, job: Job, isNeeded: boolean): void {
    (isNeeded ? this.#others : this.#needed).delete(rank);
    (isNeeded ? this.#needed : this.#others).add(rank, job);
  }

  delete(rank: number): void {
    this.#needed.delete(rank);
    this.#others.delete(rank);
  }

  /**
   * Yields the jobs that `helps` accepts, oldest first, but the newest needed ones last. The caller must evict each job
   * before it takes the next.
   * @param lastMax returns how many needed jobs come last. It is called when the oldest needed job is reached.
   */
  *inEvictionOrder(helps: (job: Job) => boolean, lastMax: () => number): Generator<Job, undefined> {
    const needed = { jobs: this.#needed, index: 0 };
    const others = { jobs: this.#others, index: 0 };
    let surplus: number | undefined;
    while (needed.index + others.index < this.size) {
      let next = others;
      if (needed.jobs.rankAt(needed.index) < others.jobs.rankAt(others.index)) {
        surplus ??= needed.jobs.size - lastMax();
        if (surplus > 0 || others.index === others.jobs.size) {
          next = needed;
          surplus--;
        }
      }
      const job = must(next.jobs.get(next.jobs.rankAt(next.index)), 'a rank has its job');
      if (helps(job)) yield job;
      else next.index++;
    }
  }
}
