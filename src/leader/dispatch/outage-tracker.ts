/**
 * OutageTracker: jobs whose code waits for a service, such as the database that it writes to, or cannot be set up.
 *
 * A worker reports an outage by giving a task back with a reason. It then gets no task of the job for a pause, and after
 * that a single one as a probe. The pause doubles with each probe that reports the outage again, and the first progress
 * of a probe ends it. Each worker has its own pauses, because a service may be unreachable from one machine only.
 *
 * Everything is kept in the leader's memory. Under a new leader, the next tasks report the outage again.
 */

import { isoTime } from '../../base/iso-time.ts';
import type { Prng } from '../../base/prng.ts';
import type { Epoch, NodeId } from '../../base/types.ts';
import type { StateEvent } from '../../state/model/events.ts';
import { reasonFor } from '../../state/model/reasons.ts';
import type { Task } from '../../state/model/views.ts';
import { backOffMs } from './retry-backoff.ts';

/** Longest pause: a probe costs one connection, and a job continues this soon after its service is back. */
export const OUTAGE_PAUSE_MS_MAX = 10_000;

interface Outage {
  /** Epoch ms, for display. */
  readonly since: number;
  reason: string;
  /** Waiting will not end it. */
  readonly isLasting: boolean;
  pauses: number;
  /** Monotonic time from which the worker may get the next task. */
  until: number;
  /** A probe is planned, and its grant is not applied yet. */
  isAsked: boolean;
  /** Tasks that were granted as probes and are live. */
  readonly probes: Set<Epoch>;
}

export class OutageTracker {
  readonly #prng: Prng;
  readonly #outages = new Map<NodeId, Outage>();

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  /** Whether an outage holds the job on any worker. */
  get isActive(): boolean {
    return this.#outages.size > 0;
  }

  /** Why and since when a job is held; null if it is not. */
  blockedReason(): string | null {
    const outages = [...this.#outages].sort(([, one], [, other]) => one.since - other.since);
    const [first] = outages;
    if (first === undefined) return null;
    const [worker, { since, reason }] = first;
    const more = outages.length > 1 ? ` and ${outages.length - 1} more` : '';
    return reasonFor('outage', `${worker}${more}`, isoTime(since), reason);
  }

  /** Returns the outage that holds the job on this worker, if there is one. */
  on(worker: NodeId): Outage | undefined {
    return this.#outages.get(worker);
  }

  /** A task is given back for this reason. Times: monotonic, and epoch ms for display. */
  reported(
    { worker, epoch, start, cursor }: Task,
    reason: string,
    now: number,
    wallNow: number,
    isLasting: boolean,
  ): void {
    const known = this.on(worker);
    // Tasks that ran when the outage began report it, too, but say nothing about the length of the pause.
    if (known !== undefined && !known.probes.delete(epoch)) return;
    const isNew = known === undefined || cursor > start;
    const outage = isNew ? { since: wallNow, pauses: 0, isAsked: false, probes: new Set<Epoch>() } : known;
    const pauses = outage.pauses + 1;
    const until = now + backOffMs(this.#prng, pauses, OUTAGE_PAUSE_MS_MAX);
    this.#outages.set(worker, { ...outage, reason, isLasting, pauses, until });
  }

  /** A grant is planned: it probes if an outage holds the job on this worker. */
  planned(worker: NodeId, now: number): void {
    const outage = this.on(worker);
    if (outage === undefined) return;
    outage.isAsked = true;
    // The first point of the probe may take hours. If it reports no outage for so long, another task may begin.
    outage.until = now + OUTAGE_PAUSE_MS_MAX;
  }

  /** A planned grant gave no task. */
  notGranted(worker: NodeId): void {
    const outage = this.on(worker);
    if (outage?.isAsked !== true) return;
    outage.isAsked = false;
    outage.until = Number.NEGATIVE_INFINITY;
  }

  /** Returns true if the event lets the job continue somewhere. */
  applied(event: StateEvent): boolean {
    if (event.kind !== 'task-granted' && event.kind !== 'task-progressed' && event.kind !== 'task-ended') return false;
    const { worker, epoch } = event;
    const outage = this.on(worker);
    if (outage === undefined) return false;
    if (event.kind === 'task-granted') {
      if (outage.isAsked) outage.probes.add(epoch);
      outage.isAsked = false;
      return false;
    }
    if (!outage.probes.has(epoch)) return false;
    const isOver = event.kind === 'task-progressed' || event.how === 'completed' || event.how === 'failed';
    if (isOver) {
      this.#outages.delete(worker);
      // The service answers one worker, so the others need not wait for the end of their pauses.
      for (const other of this.#outages.values()) other.until = Number.NEGATIVE_INFINITY;
    } else {
      // The probe ended for another reason, such as a drained worker.
      outage.probes.delete(epoch);
      outage.until = Number.NEGATIVE_INFINITY;
    }
    return true;
  }

  forgetWorker(worker: NodeId): void {
    this.#outages.delete(worker);
  }
}
