/**
 * ServiceRefusals: what becomes of points that a service refuses, and which services of a job are held.
 *
 * Refused points are deferred: they keep their attempts and wait, while the other points continue. In a job with several services
 * the one that refused is held, and one deferred range at a time probes it. A job with one service is held as a whole
 * (job-holds.ts, outage-tracker.ts).
 *
 * The hard part is to tell a bad item from a service that is down or busy. A refusal counts against its points only if other
 * points have succeeded since the last one that counted, and the count starts again when the service accepts points that it had
 * refused. In doubt the points wait.
 *
 * The count is in the replicated state, the rest in the leader's memory. Epochs serve as the clock: a success counts if its task
 * was granted after the refusal.
 */

import { isoTime } from '../../base/iso-time.ts';
import { RETURNED_RANGES_MAX } from '../../base/limits.ts';
import { setBounded } from '../../base/maps.ts';
import type { Prng } from '../../base/prng.ts';
import { blamesBucket } from '../../base/retry-after.ts';
import { HELD_SERVICES_MAX, type ServiceId, type ServiceRefusal, type ServiceReport } from '../../base/services.ts';
import type { Epoch, NodeId, Point } from '../../base/types.ts';
import { traitsOf } from '../../state/model/job-traits.ts';
import { countPoints } from '../../state/model/selection.ts';
import { pointsToGrant } from '../../state/model/trial.ts';
import type { Deferral, JobView, Task } from '../../state/model/views.ts';
import { OUTAGE_PAUSE_MS_MAX } from './outage-tracker.ts';
import { type RetryRange, retryDelayMs } from './retry-backoff.ts';

/** Refusals that count, after which points fail, unless `maxAttempts` is larger: one to two minutes by the default back-off. */
export const REFUSALS_MAX = 10;
/** So many services are remembered per job. The oldest is forgotten, which costs one more request to it. */
const SERVICES_MAX = 1_000;

interface Hold {
  /** Monotonic time from which the service may be called. */
  until: number;
  /** The part of it that the service asked for, which no success shortens. */
  readonly askedUntil: number;
  /** The same as epoch ms, for display. */
  readonly wallUntil: number;
  readonly reason: string;
  /** Probes that it refused in a row, and those of them that counted. */
  readonly pauses: number;
  readonly refusals: number;
  /** Tasks up to this epoch were granted before the hold. */
  readonly mark: Epoch;
}

export interface Refused {
  readonly job: JobView;
  /** The task has the cursor of its report. */
  readonly task: Task;
  readonly refusal: ServiceRefusal;
  readonly reason: string;
  /** No new points may be granted until earlier ones are done. */
  readonly isBehind: boolean;
  readonly epochMax: Epoch;
  /** Monotonic time, and epoch ms for display. */
  readonly now: number;
  readonly wallNow: number;
}

export interface Verdict {
  /** `avoid-worker`: the points are deferred, and the cause may be the worker, which has not reached any service. */
  readonly kind: 'defer' | 'avoid-worker' | 'fail';
  readonly deferral: Deferral;
  /** The refusal is put down to the last points of the job, whose own back-off then is pause enough. */
  readonly blamesPoints?: boolean;
}

export class ServiceRefusals {
  /** Set when points are refused again. New points then go first, since only a success can show that the service is up. */
  prefersFresh = false;
  readonly #prng: Prng;
  readonly #shortened: (service: ServiceId) => void;
  readonly #holds = new Map<ServiceId, Hold>();
  /**
   * The services that have accepted a request. The value is the last task in which the service accepted points that it
   * had refused before, or 0.
   */
  readonly #reached = new Map<ServiceId, Epoch>();
  /** For each worker, the last task that made progress. */
  readonly #succeeded = new Map<NodeId, Epoch>();

  /** @param shortened is called when the hold of a service may end earlier than `heldUntil` has reported */
  constructor(prng: Prng, shortened: (service: ServiceId) => void) {
    this.#prng = prng;
    this.#shortened = shortened;
  }

  /** Returns the monotonic time from which deferred points may call the service; undefined if it is not held. */
  heldUntil(service: ServiceId): number | undefined {
    return this.#holds.get(service)?.until;
  }

  /** Returns the services that the task must not call. A deferred task may probe the service that it waits for. */
  heldFor({ deferral }: Task, now: number): ServiceId[] {
    return [...this.#holds]
      .filter(([service, hold]) => (service === deferral?.service ? hold.askedUntil : hold.until) > now)
      .sort(([, one], [, other]) => other.until - one.until)
      .slice(0, HELD_SERVICES_MAX)
      .map(([service]) => service);
  }

  /** The longest hold that a service has asked for; null without one. */
  blockedReason(now: number): string | null {
    const asked = [...this.#holds.values()].filter(({ askedUntil }) => askedUntil > now);
    const [last] = asked.sort((one, other) => other.askedUntil - one.askedUntil);
    if (last === undefined) return null;
    const hosts = asked.length === 1 ? 'a host is' : `${asked.length} hosts are`;
    return `${hosts} held until ${isoTime(last.wallUntil)}: ${last.reason}`;
  }

  /** A grant is planned: of new points, or of a range that was tried, with the service that it waits for. */
  planned(job: JobView, retry: RetryRange | undefined, now: number): void {
    if (retry === undefined) this.prefersFresh = false;
    const hold = retry === undefined || retry.service === null ? undefined : this.#holds.get(retry.service);
    // The first point of the probe may take hours. If it reports nothing for so long, another probe may begin.
    if (hold !== undefined && !isGivenUp(job, hold)) hold.until = now + OUTAGE_PAUSE_MS_MAX;
  }

  /** Any report of a task, before `refused` for its end; it may be repeated. True if deferred points may have become due. */
  reported(task: Task, report: { cursor: Point; ending: unknown; services?: ServiceReport }, now: number): boolean {
    const { worker, epoch, deferral } = task;
    const hasProgress = report.cursor > task.start;
    if (hasProgress) this.#succeeded.set(worker, Math.max(epoch, this.#succeeded.get(worker) ?? 0));
    for (const service of report.services?.reached ?? []) {
      const hasRecovered = deferral?.service === service && deferral.refusals > 0;
      setBounded(
        this.#reached,
        service,
        Math.max(hasRecovered ? epoch : 0, this.#reached.get(service) ?? 0),
        SERVICES_MAX,
      );
      const hold = this.#holds.get(service);
      if (hold === undefined || epoch <= hold.mark || hold.askedUntil > now) continue;
      this.#holds.delete(service);
      this.#shortened(service);
    }
    const probed = deferral === undefined ? undefined : this.#holds.get(deferral.service);
    if (deferral === undefined || probed === undefined || epoch <= probed.mark) return false;
    if (!hasProgress && report.ending === null) return false;
    probed.until = probed.askedUntil;
    this.#shortened(deferral.service);
    return true;
  }

  /** A task ends at points that their service refuses. */
  refused(refused: Refused): Verdict {
    const { job, task, refusal, epochMax } = refused;
    const { service, isOnly, waitMs, outcome } = refusal;
    const before = task.cursor === task.start && task.deferral?.service === service ? task.deferral : undefined;
    const same = { service, refusals: before?.refusals ?? 0, mark: before?.mark ?? epochMax };
    if (outcome === 'failed') return { kind: 'fail', deferral: { ...same, refusals: same.refusals + 1, waitMs: 0 } };
    if (outcome === 'held') {
      // The next leader does not know the hold.
      const leftMs = (this.#holds.get(service)?.askedUntil ?? 0) - refused.now;
      return { kind: 'defer', deferral: { ...same, waitMs: Math.ceil(Math.max(0, leftMs)) } };
    }
    if (before !== undefined) this.prefersFresh = true;
    if (waitMs === null && this.#succeeded.size > 0 && !this.#succeeded.has(task.worker)) {
      return { kind: 'avoid-worker', deferral: { ...same, refusals: Math.max(1, same.refusals), waitMs: 0 } };
    }
    // Points compete for what a bucket has refilled, so any of them may lose many times while others succeed.
    const mayCount = before !== undefined && !blamesBucket(refused.reason);
    const counts = mayCount && this.#countsAgainstPoints(refused, before);
    const hasRecovered = (this.#reached.get(service) ?? 0) > same.mark;
    const own = hasRecovered ? 1 : Math.max(1, same.refusals + (counts ? 1 : 0));
    const hold = isOnly ? null : this.#hold(refused, counts);
    const refusals = counts ? Math.max(own, hold?.refusals ?? 0) : own;
    const backOffMs = waitMs !== null && refusals === 1 ? 0 : retryDelayMs(this.#prng, job.spec.options, refusals);
    // With one service, the wait of the points begins when the hold of their job ends.
    const ownMs = Math.ceil(Math.max(backOffMs, isOnly ? 0 : (waitMs ?? 0)));
    const deferral = { service, refusals, mark: counts || same.refusals === 0 ? epochMax : same.mark, waitMs: ownMs };
    const blamesPoints = counts && isAtLastPoints(job);
    return { kind: counts && refusals >= refusalsMax(job) ? 'fail' : 'defer', deferral, blamesPoints };
  }

  /** The job tries its services again at once. */
  lift(): void {
    this.#holds.clear();
  }

  forgetWorker(worker: NodeId): void {
    this.#succeeded.delete(worker);
  }

  #hold(refused: Refused, counts: boolean): Hold {
    const { job, task, refusal, reason, epochMax: mark, now, wallNow } = refused;
    const known = this.#holds.get(refusal.service);
    // Tasks that ran when the hold began are refused, too, but say nothing about its length.
    const isProbe = known === undefined || task.epoch > known.mark;
    const askedUntil = Math.max(now + (refusal.waitMs ?? 0), known?.askedUntil ?? now);
    const pauses = (known?.pauses ?? 0) + (isProbe ? 1 : 0);
    const refusals = (known?.refusals ?? 1) + (isProbe && counts ? 1 : 0);
    const hold = {
      until: askedUntil,
      askedUntil,
      wallUntil: wallNow + askedUntil - now,
      reason,
      pauses,
      refusals,
      mark: isProbe ? mark : known.mark,
    };
    const isAsked = refusal.waitMs !== null && refusals === 1;
    if (!isProbe) hold.until = Math.max(askedUntil, known.until);
    else if (!isAsked && !isGivenUp(job, hold)) {
      const delayMs = retryDelayMs(this.#prng, job.spec.options, refusal.waitMs === null ? pauses : refusals);
      hold.until = Math.max(askedUntil, now + delayMs);
    }
    setBounded(this.#holds, refusal.service, hold, SERVICES_MAX);
    this.#shortened(refusal.service);
    return hold;
  }

  /** Whether points that are refused again are the cause, and not an outage of their service or of the worker. */
  #countsAgainstPoints(refused: Refused, before: Deferral): boolean {
    const { job, task, refusal, isBehind } = refused;
    if ((this.#succeeded.get(task.worker) ?? 0) > before.mark) return true;
    const { ahead, open } = countPoints(job);
    const mayGrantNew = ahead > 0 && !isBehind && job.tried.length < RETURNED_RANGES_MAX;
    if ((mayGrantNew || job.freshPoints > 0) && !isAtLastPoints(job)) return false;
    // No other point is left that could succeed. Each of these signs alone also occurs in an outage.
    const signs = [
      before.refusals > 1 || [...this.#succeeded.values()].some((epoch) => epoch > before.mark),
      !refusal.isOnly && this.#reached.size > 0 && !this.#reached.has(refusal.service),
      open - ahead <= succeededPoints(job),
    ];
    return signs.filter(Boolean).length >= 2;
  }
}

/** What the user can do about refused points that may be bad ones, if no other point is left to show that; else empty. */
export function adviceFor(job: JobView): string {
  if (traitsOf(job.spec).runsPrograms || !isAtLastPoints(job) || succeededPoints(job) === 0) return '';
  if (!job.tried.some(({ deferral }) => deferral?.refusals === 1)) return '';
  const { id } = job.spec;
  return `; only refused points are left, and they wait as in an outage. If the service is up, let its answer fail them, as with: polaris job set ${id} 'status={"503":"fail"}'`;
}

function isAtLastPoints(job: JobView): boolean {
  return pointsToGrant(job) === 0;
}

/** Each of its ranges gets one more request, without a pause between them. */
function isGivenUp(job: JobView, { refusals }: Hold): boolean {
  return refusals >= refusalsMax(job);
}

function refusalsMax({ spec }: JobView): number {
  return Math.max(REFUSALS_MAX, spec.options.maxAttempts);
}

export function succeededPoints({ coveredPoints, uncertainPoints }: JobView): number {
  return coveredPoints - uncertainPoints;
}
