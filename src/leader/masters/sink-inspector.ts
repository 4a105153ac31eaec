/**
 * SinkInspector: checks, through a job's Master, which points the sink of an exactly-once job has stored. It runs on
 * the leader only.
 *
 * Such a job ends only after this inspection has confirmed all its acknowledged points. The result is compared with the
 * points that were acknowledged when the inspection began. The state machine refuses it if those have changed, so a
 * late result or a deposed leader has no effect. While the job runs, the sink is only polled for its number of changed
 * rows.
 *
 * Invariant: a job is confirmed only by an inspection that began after its last acknowledgement.
 */

import { PolarisError } from '../../base/errors.ts';
import type { JobId, Range } from '../../base/types.ts';
import type { Executor, Inspection } from '../../protocol/interfaces/env.ts';
import type { LeaderContext } from '../../protocol/interfaces/leader-context.ts';
import type { Done } from '../../protocol/interfaces/node-api.ts';
import { awaitsSink } from '../../state/job/sink-record.ts';
import { IntervalSet } from '../../state/model/interval-set.ts';
import { hasCause } from '../../state/model/reasons.ts';
import type { Requester } from '../../state/model/requester.ts';
import { pointsOf } from '../../state/model/selection.ts';
import { withOpenFinding } from '../../state/model/sink-problem.ts';
import { LOST_RANGES_MAX } from '../../state/model/sink-types.ts';
import type { JobView } from '../../state/model/views.ts';
import { backOffMs } from '../dispatch/retry-backoff.ts';
import { masterJob, masterTypeOf, noMaster } from './master-type.ts';

/**
 * The limit on concurrent inspections, each of which needs a job host. It applies separately to automatic and to
 * requested ones.
 */
export const INSPECTIONS_MAX = 4;
/** How often the sink of a running job is polled for its changed rows. Each new count costs a log entry. */
export const COUNT_INTERVAL_MS = 5_000;
/** Consecutive errors, other than outages, after which a job pauses. */
export const INSPECTION_ERRORS_MAX = 3;
/** The bounds of the exponential back-off after a failed inspection. */
export const INSPECTION_RETRY_MS_MIN = 200;
export const INSPECTION_RETRY_MS_MAX = 10_000;

type Failure = Extract<Inspection, { kind: 'failed' }>;

interface Watch {
  readonly job: JobId;
  isBusy: boolean;
  /** When the changed rows are next polled; Infinity if the sink does not count them. */
  countAt: number;
  retryAt: number;
  /** The number of consecutive failed inspections. `errors` counts only those that were not outages. */
  failures: number;
  errors: number;
  lastError: string | null;
}

export interface SinkInspectorOptions extends LeaderContext<'table' | 'clock' | 'prng' | 'log' | 'stamp' | 'propose'> {
  readonly executor: Pick<Executor, 'types' | 'takesCode' | 'inspect'>;
}

export class SinkInspector {
  readonly #options: SinkInspectorOptions;
  /** The started jobs that have a sink. Each stays here until it has ended and its last count is taken. */
  readonly #watches = new Map<JobId, Watch>();
  /** The jobs that have changed since their last inspection, longest waiting first. */
  readonly #due = new Set<Watch>();
  #asking = 0;
  #requests = 0;
  #isClosed = false;

  constructor(options: SinkInspectorOptions) {
    this.#options = options;
  }

  /** Schedules an inspection, after the job has made progress or changed its state. */
  changed(id: JobId): void {
    const job = this.#options.table.job(id);
    if (job === undefined || job.sink === null || job.startedAt === null) return;
    const known = this.#watches.get(id);
    if (known === undefined && job.finishedAt !== null) return;
    const countAt = this.#options.clock.now() + COUNT_INTERVAL_MS;
    const watch = known ?? { job: id, isBusy: false, countAt, retryAt: 0, failures: 0, errors: 0, lastError: null };
    this.#watches.set(id, watch);
    this.#due.add(watch);
  }

  forget(id: JobId): void {
    const watch = this.#watches.get(id);
    if (watch !== undefined) this.#due.delete(watch);
    this.#watches.delete(id);
  }

  /** Describes the error that keeps the sink from confirming a job whose points are all done; null if there is none. */
  blockedReason(id: JobId): string | null {
    const job = this.#options.table.job(id);
    const error = this.#watches.get(id)?.lastError ?? null;
    return job === undefined || error === null || !awaitsSink(job)
      ? null
      : `waits for its sink to confirm it: ${error}`;
  }

  /**
   * Inspects the sink of a finished job at a user's request, and commits the result. `done` gets the ranges that the
   * sink has stored.
   */
  request(id: JobId, done: Done<readonly Range[]>, by?: Requester): void {
    const refuse = (error: PolarisError) => done({ ok: false, error });
    const job = this.#options.table.job(id);
    if (job === undefined) return refuse(new PolarisError('JOB_NOT_FOUND', `there is no job ${id}`));
    const why = whyNotAsked(job);
    if (why !== null) return refuse(new PolarisError('WRONG_STATE', `the sink of job ${id} cannot be asked: ${why}`));
    if (this.#requests >= INSPECTIONS_MAX) {
      return refuse(new PolarisError('OVERLOADED', `${INSPECTIONS_MAX} sinks are being asked; try again`));
    }
    this.#requests++;
    this.#confirm(job, by, (failure, held = []) => {
      this.#requests--;
      if (failure === null) return done({ ok: true, value: held });
      refuse(failure instanceof PolarisError ? failure : new PolarisError('SINK_UNREADABLE', failure.error));
    });
  }

  tick(): void {
    const now = this.#options.clock.now();
    for (const watch of this.#due) {
      if (this.#asking >= INSPECTIONS_MAX) return;
      if (!watch.isBusy && now >= watch.retryAt) this.#step(watch, now);
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#watches.clear();
    this.#due.clear();
  }

  #step(watch: Watch, now: number): void {
    const job = this.#options.table.job(watch.job);
    if (job === undefined || job.state === 'done' || job.state === 'failed') return this.forget(watch.job);
    const isFinal = awaitsSink(job) && !hasCause(job.reason, 'sink');
    const counts = job.sink?.confirmedAt === null && !awaitsSink(job) && Number.isFinite(watch.countAt);
    if (!isFinal && counts && now < watch.countAt) return;
    this.#due.delete(watch);
    if (job.state === 'cancelled') this.#watches.delete(watch.job);
    if (!isFinal && !counts) return;
    this.#asking++;
    watch.isBusy = true;
    const end = () => {
      this.#asking--;
      watch.isBusy = false;
    };
    if (!isFinal) return this.#count(watch, job, end);
    this.#confirm(job, undefined, (failure) => {
      end();
      if (failure === null) Object.assign(watch, { failures: 0, errors: 0, lastError: null });
      else this.#failed(watch, failure instanceof PolarisError ? { isOutage: true, error: failure.detail } : failure);
    });
  }

  /**
   * Polls the sink's number of changed rows, and logs it if it is new. A failed poll is retried only after further
   * progress.
   */
  #count(watch: Watch, job: JobView, done: () => void): void {
    const { clock, propose, stamp } = this.#options;
    const known = job.sink;
    this.#ask(job, false, (inspection) => {
      watch.countAt = clock.now() + COUNT_INTERVAL_MS;
      if (inspection.kind === 'failed' || this.#isClosed) return done();
      const { changed, unwritten, details } = inspection;
      if (changed === null) watch.countAt = Number.POSITIVE_INFINITY;
      const isKnown = changed === known?.changed && unwritten === known.unwritten;
      if (changed === null || (isKnown && details?.nextKey === known.details?.nextKey)) return done();
      const counts = { changed, ...(unwritten !== undefined && { unwritten }), ...(details && { details }) };
      propose({ kind: 'sink-counted', at: stamp(), job: watch.job, ...counts }, done);
    });
  }

  #confirm(
    job: JobView,
    by: Requester | undefined,
    done: (failure: Failure | PolarisError | null, held?: readonly Range[]) => void,
  ): void {
    const { propose, stamp, log } = this.#options;
    // Capture these values now, because `job` is a live view that may change during the inspection.
    const { spec, coverage, coveredPoints } = job;
    const losses = job.sink?.losses ?? 0;
    this.#ask(job, true, (inspection) => {
      if (inspection.kind === 'failed') return done(inspection);
      if (this.#isClosed) return done(new PolarisError('NO_LEADER'));
      const lost = lostRanges({ spec, covered: coverage }, inspection.held);
      if (lost.length > 0) log.warn({ job: spec.id, ranges: lost.length, first: lost[0] }, 'sink-lost-points');
      const { changed, unwritten } = inspection;
      const details = withOpenFinding(inspection.details, job.sink?.details);
      const answer = { coveredPoints, losses, lost, changed, unwritten, details };
      propose({ kind: 'sink-answered', at: stamp(), job: spec.id, answer, ...(by && { by }) }, (result) => {
        if (!result.ok) return done(result.error);
        done(
          result.value.kind === 'refused' ? new PolarisError(result.value.code, result.value.detail) : null,
          inspection.held,
        );
      });
    });
  }

  #ask(job: JobView, isFinal: boolean, done: (inspection: Inspection) => void): void {
    const { executor } = this.#options;
    const { spec, end } = job;
    if (masterTypeOf(job.spec, executor)?.inspectsSink === true) {
      return executor.inspect({ ...masterJob(spec), start: spec.start, end, isFinal }, done);
    }
    // A missing Master counts as an outage and is retried, because another leader may have it.
    const error = noMaster(job.spec, 'with inspectSink()');
    done({ kind: 'failed', isOutage: true, error });
  }

  #failed(watch: Watch, { isOutage, error }: Omit<Failure, 'kind'>): void {
    const { clock, prng, log, propose, stamp } = this.#options;
    if (this.#watches.get(watch.job) !== watch) return;
    log.warn({ job: watch.job, why: error }, 'sink-not-inspected');
    watch.lastError = error;
    watch.errors = isOutage ? 0 : watch.errors + 1;
    watch.failures++;
    watch.retryAt = clock.now() + backOffMs(prng, watch.failures, INSPECTION_RETRY_MS_MAX, INSPECTION_RETRY_MS_MIN);
    this.#due.add(watch);
    if (watch.errors < INSPECTION_ERRORS_MAX) return;
    Object.assign(watch, { isBusy: true, failures: 0, errors: 0, lastError: null });
    propose({ kind: 'sink-failed', at: stamp(), job: watch.job, error }, () => {
      watch.isBusy = false;
    });
  }
}

function whyNotAsked({ spec, sink, finishedAt, state }: JobView): string | null {
  if (sink !== null) return finishedAt === null ? `the job is ${state}, and asks it when it ends` : null;
  if (spec.options.delivery !== 'exactly-once') return `the job is ${spec.options.delivery}, not exactly-once`;
  return 'when the job was submitted, its type had no inspectSink(), or a member of the cluster was not upgraded';
}

/** Returns the acknowledged ranges that the sink lacks, each trimmed to points that belong to the job. */
export function lostRanges(
  { spec, covered }: Pick<JobView, 'spec'> & { readonly covered: Iterable<Range> },
  held: readonly Range[],
): readonly Range[] {
  const points = pointsOf(spec);
  const has = IntervalSet.from(held);
  const lost: Range[] = [];
  for (const range of covered) {
    for (const { start, end } of has.gaps(range.start, range.end)) {
      if (points.count(start, end) > 0) lost.push(points.trim(start, end));
      if (lost.length > LOST_RANGES_MAX) return lost;
    }
  }
  return lost;
}
