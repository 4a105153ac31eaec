/**
 * Oracle: compares the answers that clients got with the committed log.
 *
 * Checked: an acknowledged submit or control is committed, and visible from then on · after a refusal nothing was
 * changed · a linearizable read shows everything that was committed before it began, so reads never go backwards · only
 * submitted jobs exist.
 */
import { isDeepStrictEqual } from 'node:util';
import type { JobId, LogIndex } from '../../src/base/types.ts';
import type { JobSpec } from '../../src/state/model/job-types.ts';
import { admitted } from './admission.ts';
import type { AppliedCommand, Auditor } from './auditor.ts';
import type { SeenState } from './history.ts';
import { expectThat } from './violation.ts';

export type Action = 'pause' | 'resume' | 'retry' | 'cancel' | 'approve' | 'set';

/** The outcome of an operation for its client. 'refused': certainly nothing was changed. */
export type Ending = 'acknowledged' | 'refused' | 'unknown';

export interface SubmitAttempt {
  readonly spec: JobSpec;
  ending: Ending | 'pending';
}

/** The state when a read began, which its answer must include. */
export interface ReadFloor {
  readonly appliedIndex: LogIndex;
  readonly coveredPoints: number;
  readonly acknowledged: boolean;
  /** How often the job was retried by then. */
  readonly retries: number;
}

export interface ReadResult {
  readonly appliedIndex: LogIndex;
  readonly state: SeenState;
  readonly coveredPoints: number;
}

interface ControlApplied {
  readonly at: number;
  readonly id: JobId;
  readonly action: Action;
}

/** Leaves out the fields that are undefined, as the log does. */
function fieldsOf(spec: JobSpec): unknown {
  return JSON.parse(JSON.stringify(spec));
}

export class Oracle {
  readonly #auditor: Auditor;
  readonly #attempts = new Map<JobId, SubmitAttempt[]>();
  readonly #submitted = new Map<JobId, JobSpec>();
  readonly #acknowledged = new Set<JobId>();
  readonly #cancelled = new Set<JobId>();
  readonly #controls: ControlApplied[] = [];
  readonly #seenPoints = new Map<JobId, number>();
  readonly #retries = new Map<JobId, number>();

  constructor(auditor: Auditor) {
    this.#auditor = auditor;
    auditor.onApplied((applied) => this.#applied(applied));
  }

  /** Specs of all submitted jobs, in the order of their first submit. */
  get specs(): readonly JobSpec[] {
    return [...this.#attempts.values()].flatMap((attempts) => attempts.slice(0, 1).map((attempt) => attempt.spec));
  }

  get acknowledgedJobs(): readonly JobId[] {
    return [...this.#acknowledged];
  }

  /** A client begins a linearizable read. */
  floor(id: JobId): ReadFloor {
    return {
      appliedIndex: this.#auditor.table.appliedIndex,
      coveredPoints: this.#seenPoints.get(id) ?? 0,
      acknowledged: this.#acknowledged.has(id),
      retries: this.#retries.get(id) ?? 0,
    };
  }

  submits(spec: JobSpec): SubmitAttempt {
    const attempt: SubmitAttempt = { spec, ending: 'pending' };
    const attempts = this.#attempts.get(spec.id);
    if (attempts === undefined) this.#attempts.set(spec.id, [attempt]);
    else attempts.push(attempt);
    return attempt;
  }

  submitted(attempt: SubmitAttempt, ending: Ending): void {
    attempt.ending = ending;
    const { id } = attempt.spec;
    const committed = this.#submitted.get(id);
    if (ending === 'acknowledged') {
      this.#acknowledged.add(id);
      // With an old member, no trace is kept.
      const expected = admitted(attempt.spec);
      const { traceparent: _, ...untraced } = expected;
      const sent = committed?.traceparent === undefined ? untraced : expected;
      const kept = committed !== undefined && isDeepStrictEqual(fieldsOf(committed), fieldsOf(sent));
      expectThat(kept, () => `job ${id} was acknowledged and its committed specification differs`);
    }
    if (ending === 'refused') this.#mayExist(id);
  }

  controlled(id: JobId, action: Action, startedAt: number): void {
    if (action === 'cancel') this.#cancelled.add(id);
    const committed = this.#controls.some((one) => one.id === id && one.action === action && one.at >= startedAt);
    expectThat(committed, () => `${action} of job ${id} was acknowledged and is not committed`);
  }

  read(id: JobId, floor: ReadFloor, result: ReadResult): void {
    const { appliedIndex, state, coveredPoints } = result;
    const fresh = appliedIndex >= floor.appliedIndex;
    expectThat(
      fresh,
      () => `stale read: index ${appliedIndex}, and ${floor.appliedIndex} was committed before it began`,
    );
    expectThat(state !== null || !floor.acknowledged, () => `lost write: job ${id} was acknowledged and is not read`);
    expectThat(state === null || this.#submitted.has(id), () => `phantom: job ${id} was never committed`);
    const isRetried = (this.#retries.get(id) ?? 0) > floor.retries;
    const forward = isRetried || coveredPoints >= floor.coveredPoints;
    expectThat(forward, () => `a read of job ${id} went back from ${floor.coveredPoints} points to ${coveredPoints}`);
    if (!isRetried) this.#seenPoints.set(id, Math.max(coveredPoints, this.#seenPoints.get(id) ?? 0));
  }

  /** At the end: nothing acknowledged is lost. */
  checkAll(): void {
    for (const id of this.#acknowledged) {
      const { table } = this.#auditor;
      const isKept = table.job(id) !== undefined || table.endOfEvicted(id, this.#submitted.get(id)?.namespace) !== null;
      expectThat(isKept, () => `lost write: job ${id} was acknowledged and is gone`);
    }
    for (const id of this.#cancelled) {
      const job = this.#auditor.table.job(id);
      // When all remaining points were claimed, nothing is left to cancel: the job is done, with uncertain points.
      const isOver = job?.state === 'done' && job.uncertainPoints > 0;
      expectThat(
        isOver || job?.state === 'cancelled',
        () => `lost write: job ${id} was cancelled and is ${job?.state}`,
      );
    }
  }

  #applied({ at, command, outcome, events }: AppliedCommand): void {
    if (command?.kind === 'control-job' && outcome.kind === 'ok') {
      this.#controls.push({ at, id: command.id, action: command.action });
    }
    if (command?.kind === 'approve-job' && outcome.kind === 'ok') {
      this.#controls.push({ at, id: command.id, action: 'approve' });
    }
    if (command?.kind === 'set-job' && outcome.kind === 'ok') {
      this.#controls.push({ at, id: command.id, action: 'set' });
    }
    if (command?.kind === 'retry-job' && outcome.kind === 'ok') {
      this.#controls.push({ at, id: command.id, action: 'retry' });
      // Uncertain points were covered, and are pending again.
      this.#seenPoints.delete(command.id);
      this.#retries.set(command.id, (this.#retries.get(command.id) ?? 0) + 1);
    }
    if (command?.kind === 'sink-answered' && command.answer.lost.length > 0) {
      this.#seenPoints.delete(command.job);
      this.#retries.set(command.job, (this.#retries.get(command.job) ?? 0) + 1);
    }
    if (command?.kind !== 'submit-job') return;
    for (const event of events) {
      if (event.kind !== 'job-submitted') continue;
      // The leader adds this mark (admission-checker.ts).
      const { isOwnType: _, ...spec } = command.spec;
      this.#submitted.set(event.job, spec);
      this.#mayExist(event.job);
    }
  }

  /** A committed job has at least one submit that was not refused. */
  #mayExist(id: JobId): void {
    if (!this.#submitted.has(id)) return;
    const attempts = this.#attempts.get(id) ?? [];
    const asked = attempts.some((attempt) => attempt.ending !== 'refused');
    expectThat(asked, () => `job ${id} is committed, though all of its submits were refused`);
  }
}
