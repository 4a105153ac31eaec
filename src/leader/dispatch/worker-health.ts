/**
 * WorkerHealth: finds the workers that fail the points of a job which others would complete, as one without a mount does.
 *
 * Such a worker fails at once and is always free, so it would fail most of the job. The hard part is to tell it from a worker that has
 * met a run of bad points, or from a failure that all workers share. For each job, a worker passes through three ranks:
 *
 * 1. It is trusted. Each failed first attempt raises its score, and each success lowers the score by several times the failure rate of
 *    the other workers. A retry prefers another worker than the one that failed last.
 * 2. At a few points of score it is doubted. Retries wait for the others, and after each failure it is paused and then probed with one call.
 * 3. When a trusted worker succeeds meanwhile, it is set aside: the state names it, and gives back the attempts that it has cost.
 *
 * It is trusted again when its failed points fail elsewhere too, when its score is gone, or after many successes in a row.
 *
 * Invariants: a worker is held back only while one of a better rank can take the job, so some worker always gets all its points ·
 * each false alarm doubles the score that the next one needs.
 *
 * Time is an argument, in monotonic milliseconds. A new leader knows only the workers that are set aside.
 */

import { setBounded } from '../../base/maps.ts';
import type { Prng } from '../../base/prng.ts';
import type { NodeId, Point, Range } from '../../base/types.ts';
import type { CommandOf } from '../../state/commands/table.ts';
import { EXCUSED_RANGES_MAX, mayExcuse } from '../../state/model/aside-workers.ts';
import type { EventOf } from '../../state/model/events.ts';
import { traitsOf } from '../../state/model/job-traits.ts';
import type { JobView } from '../../state/model/views.ts';
import { OUTAGE_PAUSE_MS_MAX } from './outage-tracker.ts';
import { backOffMs, type RetryRange } from './retry-backoff.ts';

/** The first doubt of a job needs this score. A task ends after as many equal failures, so its worker gets no second one. */
export const DOUBTED_SCORE = 4;
/** A worker may fail this many times as often as the others, and its score does not grow. */
const TOLERATED_RATIO = 4;
/** A worker that fails a third of its calls has so many successes in a row once in 400,000 tries. */
export const RECOVERED_CALLS = 32;
/** So many of its failed ranges must have run elsewhere to show who is at fault, since a sick worker also meets bad points. */
const WITNESSES = 2;
/** A retry waits this long for another worker, which is the time of a usual task. */
export const OTHER_WORKER_WAIT_MS = 5_000;
/** A worker that is held gets a retry once the better ones have not worked on the job for so long, since they may never be free. */
export const BETTER_WORKER_WAIT_MS = 30_000;
/** The retries of older failures go to any worker. */
const REMEMBERED_RANGES = 1_000;
/** The longest pause where attempts are not given back, since each failed probe then loses its points. */
const COSTLY_PAUSE_MS = 10 * 60_000;

const NOW = Number.NEGATIVE_INFINITY;

export type Verdict = CommandOf<'set-worker-aside'> | CommandOf<'reinstate-worker'>;

interface Failure extends Range {
  /** `recent` failures have raised the present score, and `settled` ones need no refund any more. */
  status: 'old' | 'recent' | 'settled';
}

interface Stats {
  calls: number;
  /** Failures before the first success or under doubt are left out, so that one sick worker does not hide another. */
  failedCalls: number;
  score: number;
  error: string;
  /** The worker's last failed first attempts are kept until their points have run again. */
  failures: Failure[];
}

interface Doubt {
  isAside: boolean;
  pauses: number;
  /** Monotonic time from which the worker may get the next task. */
  until: number;
  /** What has become of its probes since its last failure. */
  probe: 'due' | 'granted' | 'passed';
  /** Successful calls since its last failure. */
  calls: number;
  /** So many of its failed ranges have succeeded on another worker, and so many have failed there. */
  doneElsewhere: number;
  failedElsewhere: number;
}

export class WorkerHealth {
  readonly #job: JobView;
  readonly #prng: Prng;
  readonly #workersOf: (job: JobView) => Iterable<NodeId>;
  readonly #verdicts: Verdict[];
  readonly #stats = new Map<NodeId, Stats>();
  readonly #doubts = new Map<NodeId, Doubt>();
  /** The worker on which each range has failed last, keyed by the start of the range. */
  readonly #failedOn = new Map<Point, NodeId>();
  /** The sums over all workers, including those that have left. */
  readonly #totals = { calls: 0, failedCalls: 0 };
  #doubtedScore = DOUBTED_SCORE;
  /** Monotonic time of the last success of a trusted worker. */
  #succeededAt = NOW;

  /**
   * @param workersOf returns the workers that can take tasks of the job, now or once they have a free slot
   * @param verdicts receives the commands that the leader must propose
   */
  constructor(job: JobView, prng: Prng, workersOf: (job: JobView) => Iterable<NodeId>, verdicts: Verdict[]) {
    this.#job = job;
    this.#prng = prng;
    this.#workersOf = workersOf;
    this.#verdicts = verdicts;
    for (const { worker, error } of job.asideWorkers.filter(({ isAside }) => isAside)) {
      Object.assign(this.#statsOf(worker), { error, score: DOUBTED_SCORE });
      this.#doubts.set(worker, { ...newDoubt(), isAside: true });
    }
  }

  /** Whether another worker is better for the job. */
  isHeld(worker: NodeId): boolean {
    return this.#doubts.has(worker) && this.#hasOther(worker, this.#rankOf(worker) - 1);
  }

  /** Monotonic time from which the worker may get a task of the job. */
  eligibleAt(worker: NodeId): number {
    const doubt = this.#doubts.get(worker);
    return doubt !== undefined && this.isHeld(worker) ? doubt.until : NOW;
  }

  /** Monotonic time from which the worker may get this retry; infinite while a better one works on the job. */
  retryAt(worker: NodeId, { start, eligibleAt }: Pick<RetryRange, 'start' | 'eligibleAt'>): number {
    const rank = this.#rankOf(worker);
    if (this.isHeld(worker)) {
      if (this.#job.tasks.some((task) => this.#rankOf(task.worker) < rank)) return Number.POSITIVE_INFINITY;
      return Math.max(eligibleAt, this.#succeededAt) + BETTER_WORKER_WAIT_MS;
    }
    const prefersOther = this.#failedOn.get(start) === worker && this.#hasOther(worker, rank);
    return prefersOther ? eligibleAt + OTHER_WORKER_WAIT_MS : NOW;
  }

  /** Whether the next task of the worker is a probe. */
  probes(worker: NodeId): boolean {
    return this.#doubts.get(worker)?.probe !== 'passed' && this.isHeld(worker);
  }

  planned(worker: NodeId, now: number): void {
    const doubt = this.#doubts.get(worker);
    if (doubt === undefined || !this.probes(worker)) return;
    doubt.probe = 'granted';
    // The probe may take hours. If it does not fail for so long, another one may begin.
    doubt.until = now + OUTAGE_PAUSE_MS_MAX;
  }

  failed(event: EventOf<'attempt-failed'>, now: number): void {
    const { worker, range, error, isFirst, isExcused } = event;
    this.#failedAgain(worker, range.start);
    if (!isFirst) return;
    const stats = this.#statsOf(worker);
    const others = this.#othersOf(stats);
    const weight = others.calls === 0 ? 1 : others.calls / (others.calls + others.failedCalls);
    // The bound lets a worker that has failed for long be trusted as soon as any other.
    stats.score = Math.min(stats.score + weight, 2 * this.#doubtedScore);
    stats.error = error;
    stats.failures.push({ ...range, status: isExcused ? 'settled' : 'recent' });
    if (stats.failures.length > EXCUSED_RANGES_MAX) stats.failures.shift();
    if (stats.calls > 0 && !this.#doubts.has(worker)) {
      stats.failedCalls++;
      this.#totals.failedCalls++;
    }
    const doubt = this.#doubts.get(worker) ?? (stats.score >= this.#doubtedScore ? newDoubt() : null);
    if (doubt === null) return;
    this.#doubts.set(worker, doubt);
    // Calls that were in progress at the last failure say nothing about the length of the pause.
    if (doubt.probe !== 'due') {
      const pauseMsMax = mayExcuse(this.#job) ? OUTAGE_PAUSE_MS_MAX : COSTLY_PAUSE_MS;
      doubt.until = now + backOffMs(this.#prng, ++doubt.pauses, pauseMsMax);
    }
    Object.assign(doubt, { probe: 'due', calls: 0 });
    if (doubt.isAside) this.#refund(worker, doubt);
  }

  /** Returns true if a worker may get more than before. */
  progressed({ worker, from, to, points }: EventOf<'task-progressed'>, now: number): boolean {
    const { spec } = this.#job;
    if (!this.#doubts.has(worker)) this.#succeededAt = now;
    const stats = this.#statsOf(worker);
    const calls = spec.exposure === 'task' ? 1 : points / (traitsOf(spec).callPoints ?? 1);
    stats.calls += calls;
    this.#totals.calls += calls;
    if (stats.score > 0) {
      const others = this.#othersOf(stats);
      lower(stats, (calls * TOLERATED_RATIO * (others.failedCalls + 1)) / (others.calls + 1));
    }
    for (const [other, doubt] of this.#doubts) {
      if (other === worker) continue;
      doubt.doneElsewhere += forgetFailures(this.#statsOf(other), { start: from, end: to });
      if (doubt.isAside) this.#refund(other, doubt);
    }
    const doubt = this.#doubts.get(worker);
    if (doubt === undefined) return false;
    doubt.calls += calls;
    if (doubt.probe === 'granted') Object.assign(doubt, { until: NOW, probe: 'passed' });
    const hasRecovered = doubt.calls >= RECOVERED_CALLS || (stats.score === 0 && !isAtFault(doubt));
    if (hasRecovered) this.#trust(worker, doubt);
    return true;
  }

  /** A worker reports a success, which is not proposed yet. It may be the last one, so a refund must precede it in the log. */
  reportsSuccess(worker: NodeId): void {
    if (this.#doubts.has(worker)) return;
    for (const [other, doubt] of this.#doubts) if (!doubt.isAside) this.#refund(other, doubt);
  }

  /** The next probes need not wait, since the cause may have been repaired. */
  lift(): void {
    for (const doubt of this.#doubts.values()) Object.assign(doubt, { until: NOW, pauses: 0 });
  }

  /** All workers fail alike, so one that has only been the first to notice is not at fault. */
  sharesFailure(): void {
    for (const [worker, doubt] of this.#doubts) if (!isAtFault(doubt)) this.#trust(worker, doubt);
  }

  /** A worker that is set aside stays so after a restart, and is probed at once. */
  forgetWorker(worker: NodeId): void {
    const doubt = this.#doubts.get(worker);
    if (doubt?.isAside) doubt.until = NOW;
    else {
      this.#stats.delete(worker);
      this.#doubts.delete(worker);
    }
  }

  /** Points that fail on a trusted worker too are no evidence against the first one. */
  #failedAgain(worker: NodeId, start: Point): void {
    const former = this.#failedOn.get(start);
    setBounded(this.#failedOn, start, worker, REMEMBERED_RANGES);
    const stats = former === undefined ? undefined : this.#stats.get(former);
    if (former === undefined || stats === undefined) return;
    const count = forgetFailures(stats, { start, end: start + 1 });
    if (count === 0 || former === worker || this.#doubts.has(worker)) return;
    lower(stats, count);
    const doubt = this.#doubts.get(former);
    if (doubt === undefined) return;
    doubt.failedElsewhere += count;
    const isInnocent = doubt.failedElsewhere >= WITNESSES && doubt.failedElsewhere > doubt.doneElsewhere;
    if (isInnocent) this.#trust(former, doubt);
  }

  /** Sets the worker aside. Its older failures are refunded only once it is at fault, so that a false alarm repeats few points. */
  #refund(worker: NodeId, doubt: Doubt): void {
    const { failures, error } = this.#statsOf(worker);
    const isOwed = ({ status }: Failure) => status === 'recent' || (status === 'old' && isAtFault(doubt));
    const owed = mayExcuse(this.#job) ? failures.filter(isOwed) : [];
    if (doubt.isAside && owed.length === 0) return;
    doubt.isAside = true;
    for (const failure of owed) failure.status = 'settled';
    const ranges = owed.map(({ start, end }) => ({ start, end }));
    this.#verdicts.push({ kind: 'set-worker-aside', job: this.#job.spec.id, worker, error, ranges });
  }

  #trust(worker: NodeId, doubt: Doubt): void {
    this.#doubts.delete(worker);
    const stats = this.#statsOf(worker);
    lower(stats, stats.score);
    if (!doubt.isAside) return;
    const wasAtFault = isAtFault(doubt);
    if (!wasAtFault) this.#doubtedScore *= 2;
    this.#verdicts.push({ kind: 'reinstate-worker', job: this.#job.spec.id, worker, wasAtFault });
  }

  #hasOther(worker: NodeId, rank: number): boolean {
    for (const other of this.#workersOf(this.#job)) if (other !== worker && this.#rankOf(other) <= rank) return true;
    return false;
  }

  #statsOf(worker: NodeId): Stats {
    const stats = this.#stats.get(worker) ?? { calls: 0, failedCalls: 0, score: 0, error: '', failures: [] };
    this.#stats.set(worker, stats);
    return stats;
  }

  /** Returns 1 for a trusted worker, 2 for a doubted one, and 3 for one that is set aside. */
  #rankOf(worker: NodeId): number {
    const doubt = this.#doubts.get(worker);
    if (doubt === undefined) return 1;
    return doubt.isAside ? 3 : 2;
  }

  #othersOf(own: Stats): Pick<Stats, 'calls' | 'failedCalls'> {
    return { calls: this.#totals.calls - own.calls, failedCalls: this.#totals.failedCalls - own.failedCalls };
  }
}

function newDoubt(): Doubt {
  return { isAside: false, pauses: 0, until: NOW, probe: 'granted', calls: 0, doneElsewhere: 0, failedElsewhere: 0 };
}

function isAtFault({ doneElsewhere, failedElsewhere }: Doubt): boolean {
  return doneElsewhere >= WITNESSES && doneElsewhere > failedElsewhere;
}

function lower(stats: Stats, score: number): void {
  stats.score = Math.max(0, stats.score - score);
  if (stats.score > 0) return;
  for (const failure of stats.failures) if (failure.status === 'recent') failure.status = 'old';
}

/** Removes the failures that begin in the range, and returns their number. */
function forgetFailures(stats: Stats, { start, end }: Range): number {
  const { failures } = stats;
  stats.failures = failures.filter((one) => one.start < start || one.start >= end);
  return failures.length - stats.failures.length;
}
