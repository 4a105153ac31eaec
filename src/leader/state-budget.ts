/**
 * StateBudget: keeps the replicated state within one budget of bytes.
 *
 * Each part of the state has its own limit, but those do not bound the sum. The leader therefore measures the size that
 * a snapshot would have. Above the budget it takes these steps in order, for a few jobs per log entry:
 *
 * 1. It shortens error texts, in finished jobs first.
 * 2. It evicts the largest finished jobs, and needed ones last (state/registries/job-retention.ts).
 * 3. It marks the state as full, which refuses new jobs.
 * 4. If the state still grows, it pauses the open jobs that have more than an equal share.
 *
 * The decisions are log entries, so replicas need not measure, and a new leader starts from the state alone.
 */
import { FAILED_RANGES_MAX, STATE_BYTES_MAX } from '../base/limits.ts';
import type { JobId } from '../base/types.ts';
import { MIB } from '../base/units.ts';
import type { Clock } from '../protocol/interfaces/env.ts';
import type { LeaderContext } from '../protocol/interfaces/leader-context.ts';
import { SHRUNK_JOBS_MAX } from '../state/commands/cluster.ts';
import type { CommandOf } from '../state/commands/table.ts';
import { REASON_LENGTH_KEPT } from '../state/job/job-lifecycle.ts';
import type { JobView, StateSize } from '../state/model/views.ts';
import { isNeeded, NEEDED_SHARE } from '../state/registries/job-retention.ts';

/** Shrinking begins at this share of the limit, which leaves room for what arrives between two measurements. */
const START_SHARE = 7 / 8;
/** Shrinking continues down to this share, so that it does not begin again at once. */
const TARGET_SHARE = 3 / 4;
/**
 * Finished jobs may always use this fraction of the budget, or a full state would evict each result as soon as its job
 * ends.
 */
const FINISHED_SHARE = 1 / 8;
/** The lengths to which error texts are cut in the first and the second pass. */
const ERROR_LENGTHS = [REASON_LENGTH_KEPT, 32] as const;
/** One log entry shrinks jobs of about this total size, which a replica rewrites in about 50 ms. */
const STEP_BYTES = 4 * MIB;

const MEASURE_EVERY_MS_MIN = 1_000;
const MEASURE_EVERY_MS_MAX = 10_000;
/**
 * The pause after a measurement, per unit of its cost (base/pacing/steps.ts). It makes the pause twenty times as long
 * as the measurement.
 */
const PAUSE_MS_PER_COST = 0.2;

type Shrinking = Omit<CommandOf<'shrink-state'>, 'kind' | 'at'>;

interface SizedJob {
  readonly job: JobView;
  readonly bytes: number;
}

export interface StateBudgetOptions extends LeaderContext<'table' | 'log' | 'stamp' | 'propose'> {
  readonly clock: Pick<Clock, 'now'>;
  /** The budget of the state. It defaults to STATE_BYTES_MAX. */
  readonly bytesMax?: number | undefined;
  /** Measures the state, and calls back before the next entry is applied. */
  readonly measure: (done: (size: StateSize) => void) => void;
}

export class StateBudget {
  readonly #options: StateBudgetOptions;
  readonly #bytesMax: number;
  /** For each job, the length to which its errors were last cut, and the job's size before that cut. */
  readonly #shortened = new WeakMap<JobView, { readonly length: number; readonly bytes: number }>();
  #isShrinking = false;
  #measuredIndex = 0;
  /** When the next measurement is due; Infinity while a measurement or a proposal is in progress. */
  #dueAt = 0;
  #isClosed = false;

  constructor(options: StateBudgetOptions) {
    this.#options = options;
    this.#bytesMax = options.bytesMax ?? STATE_BYTES_MAX;
  }

  tick(now: number): void {
    const { table, measure } = this.#options;
    if (now < this.#dueAt || table.appliedIndex === this.#measuredIndex) return;
    this.#dueAt = Number.POSITIVE_INFINITY;
    measure((size) => this.#measured(size));
  }

  close(): void {
    this.#isClosed = true;
  }

  #measured({ bytes, cost }: StateSize): void {
    const { table, clock, log, stamp, propose } = this.#options;
    if (this.#isClosed) return;
    this.#measuredIndex = table.appliedIndex;
    const step = this.#nextStep(bytes);
    if (step === null) {
      const pauseMs = Math.min(Math.max(cost * PAUSE_MS_PER_COST, MEASURE_EVERY_MS_MIN), MEASURE_EVERY_MS_MAX);
      this.#dueAt = clock.now() + pauseMs;
      return;
    }
    log.warn({ bytes, action: step.action, jobs: step.jobs.length }, 'state-shrinking');
    propose({ kind: 'shrink-state', at: stamp(), ...step }, (result) => {
      this.#measuredIndex = 0;
      this.#dueAt = result.ok ? 0 : clock.now() + MEASURE_EVERY_MS_MIN;
    });
  }

  #nextStep(bytes: number): Shrinking | null {
    const { table } = this.#options;
    const excess = bytes - TARGET_SHARE * this.#bytesMax;
    const isOver = bytes > START_SHARE * this.#bytesMax;
    this.#isShrinking = isOver || (this.#isShrinking && excess > 0);
    const jobs = this.#isShrinking ? [...table.jobs()].map((job) => ({ job, bytes: table.jobBytes(job.spec.id) })) : [];
    const freeing = this.#shortening(jobs, excess) ?? this.#eviction(jobs, excess);
    if (freeing !== null) return freeing;
    this.#isShrinking = false;
    if (isOver !== table.isFull) return { action: isOver ? 'refuse' : 'accept', jobs: [] };
    const isLarge = ({ job, bytes }: SizedJob) => job.state === 'running' && bytes > this.#bytesMax / jobs.length;
    const large = bytes > this.#bytesMax ? jobs.filter(isLarge).slice(0, SHRUNK_JOBS_MAX) : [];
    return large.length === 0 ? null : { action: 'pause', jobs: idsOf(large) };
  }

  #shortening(jobs: readonly SizedJob[], excess: number): Shrinking | null {
    for (const length of ERROR_LENGTHS) {
      const isDue = ({ job, bytes }: SizedJob) => {
        const before = this.#shortened.get(job);
        return hasErrors(job) && (before === undefined || before.length > length || before.bytes < bytes);
      };
      const due = jobs.filter(isDue);
      const step = firstJobs([...due.filter(isFinished), ...due.filter((one) => !isFinished(one))], excess);
      for (const { job, bytes } of step) this.#shortened.set(job, { length, bytes });
      if (step.length > 0) return { action: 'shorten', jobs: idsOf(step), length };
    }
    return null;
  }

  #eviction(jobs: readonly SizedJob[], excess: number): Shrinking | null {
    const finished = jobs.filter(isFinished);
    const spare = finished.reduce((sum, { bytes }) => sum + bytes, 0) - FINISHED_SHARE * this.#bytesMax;
    const needed = finished.filter(({ job }) => isNeeded(job, this.#options.table.protocol));
    const last = new Set(needed.slice(-Math.ceil(NEEDED_SHARE * finished.length)));
    finished.sort((one, other) => Number(last.has(one)) - Number(last.has(other)) || other.bytes - one.bytes);
    const step = firstJobs(finished, Math.min(excess, spare));
    return step.length === 0 ? null : { action: 'evict', jobs: idsOf(step) };
  }
}

function isFinished({ job }: SizedJob): boolean {
  return job.finishedAt !== null;
}

/**
 * Whether the job has error texts to shorten. Long lists of failures are exempt, since they have their own limits
 * (state/job/failed-ranges.ts).
 */
function hasErrors({ failures, queued, tried, reason }: JobView): boolean {
  const count = failures.count + queued.count;
  return (count > 0 && count <= FAILED_RANGES_MAX) || tried.length > 0 || (reason?.length ?? 0) > REASON_LENGTH_KEPT;
}

/** Returns as many of the first jobs as reach `wantedBytes`, within the limits of one log entry. */
function firstJobs(jobs: readonly SizedJob[], wantedBytes: number): readonly SizedJob[] {
  let left = Math.min(wantedBytes, STEP_BYTES);
  const first: SizedJob[] = [];
  for (const job of jobs) {
    if (left <= 0 || first.length === SHRUNK_JOBS_MAX) break;
    first.push(job);
    left -= job.bytes;
  }
  return first;
}

function idsOf(jobs: readonly SizedJob[]): readonly JobId[] {
  return jobs.map(({ job }) => job.spec.id);
}
