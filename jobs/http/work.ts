/**
 * Runs a task of the job type `http`, with one request for each point or chunk.
 *
 * The task ends at the first point whose host refuses it or is held. The leader defers that point, and grants the
 * others again.
 */

import { PolarisError } from '../../src/base/errors.ts';
import { NonRetryableError } from '../../src/base/failures/non-retryable.ts';
import type { Environment } from '../../src/base/outbound/proxy.ts';
import { RulesError } from '../../src/base/secrets/rules.ts';
import type { Point, Range } from '../../src/base/types.ts';
import { MIB } from '../../src/base/units.ts';
import { CommitClock, reportIntervalMs } from '../../src/jobtype/calls/commit-clock.ts';
import { type Ended, interruptionBy, NOT_MADE, type Outcome } from '../../src/jobtype/calls/outcome.ts';
import { type Callee, runCalls, throwIfUnfinished } from '../../src/jobtype/calls/run-calls.ts';
import type { BundledTask, ThreadWindow } from '../../src/jobtype/calls/task-window.ts';
import type { CommonTask } from '../../src/jobtype/client.ts';
import { CallFailed, wait } from './caller.ts';
import type { CallPlan, InputRow } from './calls.ts';
import { countRequests, describeCalls, REQUESTS_SHOWN } from './describe.ts';
import { endingAfter } from './ending.ts';
import { Hosts } from './hosts.ts';
import type { HttpMetadata } from './metadata.ts';
import { Pace } from './pace.ts';
import type { RowReader } from './rows.ts';
import { type Called, cut, type ResultRow, Service } from './service.ts';
import { setbackOf } from './setback.ts';
import { BadRequest } from './template.ts';
import { waitMsOf } from './verdict.ts';

/** Results wait this long for others, since a batch costs as much as many rows. */
const GATHER_MS = 100;
/** Calls that one task defers without sending them. A deferred range is later worked call by call, in one slot. */
const DEFERRED_CALLS_MAX = 100;
/**
 * The results of one batch have so many characters at most. At three bytes each, they stay below the limit of `emit`.
 */
const BATCH_CHARACTERS = 16 * MIB;

export async function work(task: CommonTask<HttpMetadata>, environment: Environment): Promise<void> {
  try {
    const needsRows = /\{rows?[.}]/.test(JSON.stringify(task.metadata));
    const rows = needsRows ? new (await import('./rows.ts')).RowReader(task.input()) : null;
    const run = new TaskRun(task as HttpTask, environment, rows);
    try {
      await (task.dryRun ? run.describe() : run.work());
    } finally {
      await run.close();
    }
  } catch (thrown) {
    // Drop the stack, which would clutter the job's output and says nothing about a wrong URL or answer.
    if (EXPECTED.some((type) => thrown instanceof type)) Object.assign(thrown as Error, { stack: undefined });
    // Further attempts would only delay the error by their back-off.
    if (thrown instanceof PolarisError && thrown.code === 'BAD_METADATA') Object.assign(thrown, { nonRetryable: true });
    throw thrown;
  }
}

const EXPECTED = [BadRequest, CallFailed, NonRetryableError, PolarisError, RulesError];

type HttpTask = BundledTask<HttpMetadata>;
type Results = readonly ResultRow[];

class TaskRun {
  readonly #task: HttpTask;
  readonly #service: Service;
  readonly #plan: CallPlan;
  readonly #pace: Pace;
  readonly #hosts: Hosts;
  /** The reader is null if no request has a row. */
  readonly #rows: RowReader | null;
  /** The rows of the next points, as far as they were read. */
  #rowsAhead: readonly InputRow[] = [];
  /** A call has asked the task to wait or to pause. */
  #isInterrupted = false;

  constructor(task: HttpTask, environment: Environment, rows: RowReader | null) {
    this.#task = task;
    this.#rows = rows;
    this.#pace = new Pace({
      pointsPerSecond: task.pointsPerSecond,
      points: task.end - task.start,
      now: () => performance.now(),
      sleep: wait,
    });
    this.#hosts = new Hosts(task, this.#pace);
    this.#service = new Service({
      ...{ task, metadata: task.metadata, environment },
      pace: this.#pace,
      canDefer: this.#hosts.canDefer,
      unauthorized: () => this.#unauthorized(),
    });
    this.#plan = this.#service.plan;
  }

  async work(): Promise<void> {
    const task = this.#task;
    const { start, end, signal, commitEvery, metadata } = task;
    const { chunk } = this.#plan;
    // Arrow is loaded while the first calls wait. If that fails, the first result reports it.
    if (metadata.result !== undefined) import('./results.ts').catch(() => {});
    const clock = new CommitClock(reportIntervalMs());
    const window = clock.watch(this.#openWindow());
    const ending = endingAfter(signal);
    const callee: Callee<Results> = {
      gather: {
        get ms() {
          return Math.min(GATHER_MS, window.reportGapMs());
        },
        points: commitEvery / 2,
      },
      bytesOf: (rows) => rows.reduce((sum, row) => sum + lengthOf(row), 0),
      prepare: async (next) => {
        // Chunks end at multiples of their size, so that the next attempt cuts them in the same places.
        const size = Math.min(chunk - (((next % chunk) + chunk) % chunk), commitEvery, end - next);
        // Retries may have used up the task's share of the rate limit. The remaining points are granted again in the
        // next second.
        if (next === end || (next > start && !this.#pace.allows(size))) return null;
        if (task.services?.lacksPaths) return null;
        await clock.turn(window);
        // Without a token no point is begun, so none can fail or become uncertain.
        await this.#service.prepare();
        await this.#readRows(size);
        return this.#heldOrigin({ start: next, end: next + size }, next) === null ? size : null;
      },
      call: (range) => this.#call(range, ending.signal, window),
      emit: (results) => this.#emit(results.flat(), window),
    };
    const unfinished = await runCalls(callee, window, task).finally(() => {
      ending.close();
      clock.rest();
    });
    const { interruption, unsettled, begun } = unfinished;
    if (interruption?.kind === 'wait' && interruption.service !== null) {
      const mayHaveEffect = unsettled.some(({ outcome }) => outcome.kind === 'done' || outcome.effect !== 'none');
      const { service, reason, ms } = interruption;
      throw this.#hosts.refusal(service, reason, ms, mayHaveEffect ? 'unknown' : 'refused');
    }
    throwIfUnfinished(unfinished, signal);
    if (this.#hosts.hasHeld) await this.#deferHeld(begun);
    this.#service.checkCost();
  }

  /** Opens the task's window. If the task was assigned no width, `concurrency` applies. */
  #openWindow(): ThreadWindow {
    const { attempts, delivery, metadata } = this.#task;
    const { canDefer, isDeferred } = this.#hosts;
    const window = this.#task.openWindow();
    if (window.hasWidth) return window;
    const settling = canDefer ? window.settling : 'in-order';
    // A task that cannot bypass points ends at a failure, which must then be that of one call.
    const isCareful = isDeferred || (settling === 'in-order' && (attempts > 0 || delivery === 'at-most-once'));
    return { ...window, settling, width: isCareful ? 1 : (metadata.concurrency ?? 1) };
  }

  async #call(range: Range, signal: AbortSignal, window: ThreadWindow): Promise<readonly Ended<Results>[]> {
    const mayBypass = window.settling !== 'in-order';
    const rows = this.#rowsAhead.slice(0, range.end - range.start);
    this.#rowsAhead = this.#rowsAhead.slice(rows.length);
    const parts: Ended<Results>[] = [];
    let rest: Outcome<Results> = NOT_MADE;
    let isHalvingLeft = false;
    const mustEnd = (): boolean => this.#isInterrupted || this.#task.signal.aborted;
    const goesOn = (called: Called): boolean => {
      const outcome = isHalvingLeft ? NOT_MADE : this.#outcomeOf(called);
      parts.push({ range: called.range, outcome, isRepeated: called.isRepeated });
      // The rest of a chunk is deferred with the part that was refused.
      if (outcome.kind === 'wait') rest = { ...outcome, effect: 'none' };
      this.#isInterrupted ||= interruptionBy(outcome) !== undefined;
      return (outcome.kind === 'done' || (outcome.kind === 'failed' && mayBypass)) && !mustEnd();
    };
    const mayHalve = (points: number): boolean => {
      // Halves that cannot be bypassed would be sent again, so the leader halves such a chunk.
      if (!mayBypass || points === 1) return false;
      // The service has refused the chunk, so it goes back without an attempt, and a later task halves it.
      isHalvingLeft = mustEnd();
      return !isHalvingLeft && this.#pace.allows(points);
    };
    await this.#service.call({ rows, ...range }, { signal, mayHalve, goesOn, probes: window.isWatched === true });
    const start = parts.at(-1)?.range.end ?? range.start;
    return start < range.end ? [...parts, { range: { start, end: range.end }, outcome: rest }] : parts;
  }

  #outcomeOf(called: Called): Outcome<Results> {
    if (called.kind === 'thrown') return setbackOf(called, this.#task.signal);
    const { call, answer, results } = called;
    const { origin, host } = call.url;
    this.#hosts.reached(origin);
    const result = this.#task.metadata.result === undefined ? null : results;
    for (const { status, itemStatus, isNull, lacksAll = null } of results) {
      // Other statuses that count as done have a different body, and a null item has no fields.
      if ((itemStatus ?? status) < 300 && !isNull) this.#task.services?.answered(lacksAll);
    }
    const ms = this.#hosts.canDefer ? waitMsOf(answer.status, answer.headers, 'done') : null;
    if (ms === null) return { kind: 'done', result };
    const reason = `${host} answered ${answer.status} and asks to wait`;
    return { kind: 'done', result, wait: { kind: 'wait', reason, ms, service: origin, effect: 'none' } };
  }

  /** @throws the refusal that defers the points from `start` on that have the same held host */
  async #deferHeld(start: Point): Promise<void> {
    const { chunk } = this.#plan;
    const end = Math.min(this.#task.end, start + Math.min(this.#task.commitEvery, DEFERRED_CALLS_MAX * chunk));
    await this.#readRows(end - start);
    const calls = [...cut({ start, end }, chunk)];
    const held = calls[0] === undefined ? null : this.#heldOrigin(calls[0], start);
    if (held === null) return;
    const other = calls.find((range) => this.#heldOrigin(range, start) !== held);
    const { done } = await this.#task.chunks((other?.start ?? end) - start).next();
    if (done !== true) throw this.#hosts.refusal(held, `${new URL(held).host} is held after a refusal`, null, 'held');
  }

  /** @param next the point of the first row in `#rowsAhead` */
  #heldOrigin(range: Range, next: Point): string | null {
    if (!this.#hosts.hasHeld) return null;
    try {
      const rows = this.#rowsAhead.slice(range.start - next, range.end - next);
      const { origin } = this.#plan.call(range, rows, () => '***').url;
      return this.#hosts.isHeld(origin) ? origin : null;
    } catch {
      // The call reports why its request cannot be made.
      return null;
    }
  }

  async #readRows(count: number): Promise<void> {
    const missing = count - this.#rowsAhead.length;
    if (this.#rows !== null && missing > 0) this.#rowsAhead = [...this.#rowsAhead, ...(await this.#rows.take(missing))];
  }

  #unauthorized(): 'expired' | 'unsure' | 'wrong' {
    if (this.#plan.secrets.length === 0) return 'wrong';
    if (this.#hosts.hasSucceeded) return 'expired';
    // The first success of another task may not have been committed when this one was granted.
    if (this.#task.delivery !== 'at-most-once') return this.#task.attempts === 0 ? 'unsure' : 'wrong';
    // There is no second attempt, so the point is deferred once.
    return this.#hosts.canDefer && !this.#hosts.isDeferred ? 'expired' : 'wrong';
  }

  /** Says what the job would send. */
  async describe(): Promise<void> {
    const { start, end, metadata } = this.#task;
    const { chunk } = this.#plan;
    const count = countRequests({ start, end }, chunk);
    const atLeast = metadata.chunkBytes === undefined ? '' : 'at least ';
    const size = metadata.chunk === undefined ? '' : `, for up to ${chunk} points each`;
    this.#task.log(`${atLeast}${count} requests${size}:`);
    const last = Math.min(end, (Math.floor(start / chunk) + REQUESTS_SHOWN) * chunk);
    const rows = (await this.#rows?.take(last - start)) ?? [];
    for (const line of describeCalls(this.#service, { start, end: last, rows })) this.#task.log(line);
    if (count > REQUESTS_SHOWN) this.#task.log('…');
  }

  async close(): Promise<void> {
    this.#service.close();
    await this.#rows?.close();
  }

  /** A batch ends at each gap between the points, since the rows of other tasks belong there. */
  async #emit(rows: Results, window: ThreadWindow): Promise<void> {
    const { metadata } = this.#task;
    const plan = this.#plan;
    const { resultBatch } = await import('./results.ts');
    let [first, characters] = [0, 0];
    for (const [at, row] of rows.entries()) {
      characters += lengthOf(row);
      const next = rows[at + 1];
      if (characters < BATCH_CHARACTERS && next && plan.isGapless({ start: row.start, end: next.end })) continue;
      const batch = resultBatch(rows.slice(first, at + 1), metadata, (range) => plan.pointsOf(range));
      await window.emit(batch, { start: rows[first]!.start, end: row.end });
      [first, characters] = [at + 1, 0];
    }
  }
}

function lengthOf({ fields }: ResultRow): number {
  return fields.reduce((sum, field) => sum + (field?.length ?? 0), 0);
}
