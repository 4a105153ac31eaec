/**
 * JobStarter: runs the Master's `preflight` and `plan` when a job with a delayed start becomes due, and the
 * `broadcastTables` of any job. It runs on the leader only.
 *
 * The result is a single log entry, which is applied only if the job still waits for it. An attempt may therefore be
 * interrupted anywhere, and the next leader repeats it. An outage is retried with back-off, and any other error pauses
 * the job. If the job is paused during an attempt, the result is discarded, since it may be stale by the time of the
 * resume.
 */

import { unreachable } from '../../base/assert.ts';
import { IndexedHeap } from '../../base/collections/indexed-heap.ts';
import { SINCE } from '../../base/protocol.ts';
import { isoTime } from '../../base/text/iso-time.ts';
import type { JobId } from '../../base/types.ts';
import type { Executor, StartOrder, StartResult } from '../../protocol/interfaces/env.ts';
import type { LeaderContext } from '../../protocol/interfaces/leader-context.ts';
import type { Command } from '../../state/commands/table.ts';
import { readsPlainInput } from '../../state/model/job-type.ts';
import type { Controls } from '../../state/model/job-types.ts';
import { REASONS } from '../../state/model/reasons.ts';
import { awaitsStart } from '../../state/model/spec-changes.ts';
import type { JobView } from '../../state/model/views.ts';
import { OUTAGE_PAUSE_MS_MAX } from '../dispatch/outage-tracker.ts';
import { backOffMs } from '../dispatch/retry-backoff.ts';
import { CallSlots } from './call-slots.ts';
import { masterJob, masterTypeOf, noMaster } from './master-type.ts';

/** The limit on concurrent starts, which each need a job host. Slow ones count only for their type (call-slots.ts). */
export const STARTS_AT_ONCE_MAX = 2;
/** A job whose type has used up its slots lets the jobs behind it pass for this long. */
const SLOT_POLL_MS = 1_000;

/** A job that waits only for its start time and its Master. */
interface Starting {
  readonly job: JobView;
  /** Jobs that are due at the same time start in this order. */
  readonly sequence: number;
  /** Monotonic time of the next attempt. */
  retryAt: number;
  /** Ends a long call of the attempt in progress. */
  abandon?: () => void;
  /** The outage that delays the start, if there is one. `since` is in epoch milliseconds. */
  held: { readonly attempts: number; readonly since: number; readonly reason: string } | null;
}

export interface JobStarterOptions extends LeaderContext<'table' | 'clock' | 'prng' | 'log' | 'stamp' | 'propose'> {
  readonly executor: Pick<Executor, 'types' | 'takesCode' | 'prepare'>;
}

export class JobStarter {
  readonly #options: JobStarterOptions;
  readonly #starting = new Map<JobId, Starting>();
  /** These jobs wait for their start time, which is in cluster time. */
  readonly #early = new IndexedHeap<Starting>((one, other) => isBefore(one, other, startOf(one) - startOf(other)));
  /** These jobs wait for their next attempt. */
  readonly #due = new IndexedHeap<Starting>((one, other) => isBefore(one, other, one.retryAt - other.retryAt));
  #lastSequence = 0;
  readonly #slots = new CallSlots(STARTS_AT_ONCE_MAX);

  constructor(options: JobStarterOptions) {
    this.#options = options;
  }

  /** Starts or stops tracking a job, depending on whether it waits for its Master. */
  follow(job: JobView): void {
    const { id } = job.spec;
    if (!awaitsStart(job)) return this.#forget(id);
    if (this.#starting.has(id) || !this.#hasMaster(job)) return;
    const starting = { job, sequence: ++this.#lastSequence, retryAt: 0, held: null };
    this.#starting.set(id, starting);
    this.#early.set(starting);
  }

  /** Discards the attempt in progress and starts over, after the job's metadata or code has changed. */
  restart(job: JobView): void {
    this.#forget(job.spec.id);
    this.follow(job);
  }

  /** Describes why the job's Master has not started it yet; null if the job does not wait for its Master. */
  blockedReason(id: JobId): string | null {
    const job = this.#options.table.job(id);
    if (job === undefined || !awaitsStart(job)) return null;
    if (!this.#hasMaster(job)) return noMaster(job.spec, 'that can start it');
    const held = this.#starting.get(id)?.held ?? null;
    if (held !== null) return `its start is held since ${isoTime(held.since)}: ${held.reason}`;
    return job.spec.awaits === 'preflight' ? REASONS.check : REASONS.plan;
  }

  tick(): void {
    if (this.#starting.size === 0) return;
    const now = this.#options.clock.now();
    const at = this.#options.stamp();
    for (let next = this.#early.first; next !== undefined && startOf(next) <= at; next = this.#early.first) {
      this.#early.delete(next);
      next.retryAt = now;
      this.#due.set(next);
    }
    for (let next = this.#due.first; next !== undefined && next.retryAt <= now; next = this.#due.first) {
      if (this.#slots.isFull(now)) return;
      this.#due.delete(next);
      if (this.#slots.hasRoomFor(next.job.spec, now)) this.#prepare(next, now);
      else this.#due.set(Object.assign(next, { retryAt: now + SLOT_POLL_MS }));
    }
  }

  close(): void {
    for (const { abandon } of this.#starting.values()) abandon?.();
    this.#starting.clear();
  }

  #hasMaster({ spec }: JobView): boolean {
    const type = masterTypeOf(spec, this.#options.executor);
    if (spec.broadcasts && !type?.broadcasts) return false;
    return (spec.awaits === 'plan' ? type?.plans : type?.overseen) === true;
  }

  #prepare(starting: Starting, now: number): void {
    const freeSlot = this.#slots.take(starting.job.spec, now);
    const { pauseAfter } = starting.job.controls;
    starting.abandon = this.#options.executor.prepare(this.#orderOf(starting.job), (result) => {
      freeSlot();
      if (this.#isCurrent(starting)) this.#handleResult(starting, result, pauseAfter);
    });
  }

  #orderOf({ spec, controls: { pauseAfter } }: JobView): StartOrder {
    const { options, start, end } = spec;
    const plans = spec.awaits === 'plan';
    return {
      ...masterJob(spec),
      delivery: options.delivery,
      plans,
      ...(readsPlainInput(masterTypeOf(spec, this.#options.executor), spec) && { keepsMixedLists: true }),
      ...(spec.broadcasts && { tables: spec.awaits === 'tables' ? 'only' : 'also' }),
      ...(pauseAfter !== null && spec.stream === undefined && { pause: { pauseAfter, start, end } }),
      range: plans || spec.inputName !== null ? null : { start, end },
    };
  }

  /**
   * @param pauseAfter the job's setting when the attempt began. The state machine refuses the result if it has changed
   *   since.
   */
  #handleResult(starting: Starting, result: StartResult, pauseAfter: Controls['pauseAfter']): void {
    const { log, stamp } = this.#options;
    const { id } = starting.job.spec;
    switch (result.kind) {
      case 'ready': {
        for (const warning of result.warnings) log.warn({ job: id, warning }, 'preflight-warning');
        const { plan, placedPause, tables, preparedFields } = result;
        const storesFields = this.#options.table.protocol >= SINCE.preparedFields;
        return this.#propose(starting, {
          kind: 'start-job',
          at: stamp(),
          id,
          plan,
          pauseAfter,
          ...(placedPause && { placedPause }),
          ...(tables && { tables }),
          ...(preparedFields && storesFields && { preparedFields }),
        });
      }
      case 'held':
        return this.#hold(starting, result.reason);
      case 'failed':
        return this.#fail(starting, result.error);
      default:
        return unreachable(result);
    }
  }

  #fail(starting: Starting, error: string): void {
    this.#propose(starting, { kind: 'start-failed', at: this.#options.stamp(), id: starting.job.spec.id, error });
  }

  /** Proposes the result of an attempt. Only failures are handled here, because on success `follow` drops the job. */
  #propose(starting: Starting, command: Command): void {
    this.#options.propose(command, (result) => {
      if (!this.#isCurrent(starting)) return;
      if (!result.ok) return this.#hold(starting, result.error.detail);
      if (result.value.kind !== 'refused') return;
      const { code, detail } = result.value;
      if (code === 'BAD_METADATA' || code === 'METADATA_TOO_LARGE') this.#fail(starting, detail);
      else this.#hold(starting, detail);
    });
  }

  #hold(starting: Starting, reason: string): void {
    const { clock, prng, stamp } = this.#options;
    const { attempts, since } = starting.held ?? { attempts: 0, since: stamp() };
    starting.held = { attempts: attempts + 1, since, reason };
    starting.retryAt = clock.now() + backOffMs(prng, attempts + 1, OUTAGE_PAUSE_MS_MAX);
    this.#due.set(starting);
  }

  #isCurrent(starting: Starting): boolean {
    return this.#starting.get(starting.job.spec.id) === starting;
  }

  #forget(id: JobId): void {
    const starting = this.#starting.get(id);
    if (starting === undefined) return;
    this.#starting.delete(id);
    starting.abandon?.();
    this.#early.delete(starting);
    this.#due.delete(starting);
  }
}

function startOf({ job }: Starting): number {
  return job.spec.options.at ?? 0;
}

function isBefore(one: Starting, other: Starting, differenceMs: number): boolean {
  return differenceMs === 0 ? one.sequence < other.sequence : differenceMs < 0;
}
