/**
 * PointPrograms: an attempt that runs one program per point, several at a time (`perPoint` of jobs/exec).
 *
 * Programs end in any order, but a cursor covers all points below it. So points are acknowledged in order, and one that
 * has not succeeded is set aside: the leader retries or fails it alone, and no program that ran beside it is repeated.
 *
 * Invariants: the cursor passes a point only after its program succeeded and its output is announced, or after it was set aside ·
 * no point at or beyond the limit is begun · no two running programs have the same slot · when the attempt has ended, none runs.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { must } from '../../base/assert.ts';
import { errorText } from '../../base/errors.ts';
import { OUTPUT_SEAL_BYTES } from '../../base/limits.ts';
import type { Point } from '../../base/types.ts';
import { MIB } from '../../base/units.ts';
import { ONE_REQUEST, type Taken } from '../../jobtype/meter.ts';
import { forward, windowEnd } from '../../state/job/lease.ts';
import { selectionOf } from '../../state/model/selection.ts';
import type { TaskOrder } from '../../wire/messages.ts';
import type { DataAnswer } from '../protocol/data-messages.ts';
import type { Position } from '../protocol/host-messages.ts';
import type { SendingMeter } from '../protocol/sending-meter.ts';
import { InputReader } from '../thread/input-reader.ts';
import { type Attempt, timeoutReason } from './attempt.ts';
import { metadataOf, pointCommandOf } from './program-command.ts';
import { NEEDS_INPUT } from './program-input.ts';
import type { ProgramOutput } from './program-output.ts';
import { planOfPoints } from './program-plan.ts';
import type { PointsOutput, ProgramResults } from './program-results.ts';
import type { ProgramRow, ProgramRows } from './program-rows.ts';
import {
  closeMeter,
  failureBeforeStart,
  isRefusal,
  meterOf,
  openResults,
  type ProgramOptions,
  ProgramRun,
  RELEASED,
  type Setback,
} from './program-run.ts';

/** Output in memory of programs that wait for an earlier one. Beyond it none is begun. */
const WAITING_BYTES_MAX = 16 * MIB;

/** A task that could begin nothing in its free slots for up to so long gives them back. A commit takes much less. */
const STALLED_MS = 500;

/** A point whose program has ended, or could not be started. */
interface Ended {
  /** Null: it has succeeded. */
  readonly setback: Setback | null;
  readonly output: ProgramOutput | null;
}

/** Its positions are places among the points of the task (daemon/worker/placed-leases.ts). */
export class PointPrograms implements Attempt {
  readonly order: TaskOrder;
  readonly #options: ProgramOptions;
  readonly #freeSlots: number[];
  /** With their slots. */
  readonly #running = new Map<ProgramRun, number>();
  /** By place, from the cursor on. */
  readonly #ended = new Map<Point, Ended>();
  readonly #aborting = new AbortController();
  readonly #reader: InputReader;
  /** Null unless the task is metered. */
  readonly #meter: SendingMeter | null;
  #results: ProgramResults | null = null;
  #rows: ProgramRows | null = null;
  #cursor: Point;
  #begun: Point;
  #end: Point;
  #limit: Point;
  #waitingBytes = 0;
  /** Set when no further point may be begun: how the attempt ends, unless its last program says otherwise. */
  #stop: Setback | null = null;
  /** Pending for `commitIntervalMs` after an acknowledgement, so that fast programs share a segment. */
  #gatherTimer: NodeJS.Timeout | null = null;
  #wakeUps: (() => void)[] = [];

  constructor(options: ProgramOptions) {
    const { order, slots, spool, events } = options;
    this.order = order;
    this.#options = options;
    this.#freeSlots = slots.toReversed();
    this.#cursor = this.#begun = order.cursor;
    this.#end = order.end;
    this.#limit = windowEnd(order, order.options);
    const send = events.data.bind(events, order.epoch);
    this.#reader = new InputReader({ spool, send, signal: this.#aborting.signal });
    this.#meter = meterOf(options);
    // In a later turn, so that the host knows the attempt before it can end.
    setImmediate(() => void this.#work());
  }

  position(): Position {
    return { epoch: this.order.epoch, cursor: this.#cursor, begun: this.#begun };
  }

  committed(_cursor: Point, limit: Point): void {
    this.#limit = Math.max(this.#limit, limit);
    this.#wake();
  }

  /** Beside a running program it keeps the smaller half, so that even one waiting point can go to an idle slot. */
  split(): Point {
    const round = this.#running.size > 0 ? Math.floor : Math.ceil;
    this.#end = this.#begun + round((this.#end - this.#begun) / 2);
    this.#wake();
    return this.#end;
  }

  data(answer: DataAnswer): void {
    if (answer.kind === 'stored') this.#results?.stored(answer.segment);
    else if (answer.kind !== 'checkpointed') this.#reader.arrived(answer);
    this.#wake();
  }

  admitted(calls: number): void {
    this.#meter?.admitted(calls);
  }

  /** Only threads read the deadline; programs are killed by the timer of the host. */
  moveDeadline(): void {}

  /** Running programs go on, however long they take: one that is stopped would have to begin again. */
  release(): void {
    this.#stop ??= RELEASED;
    this.#wake();
  }

  terminate(): void {
    this.#abort(RELEASED);
  }

  fail(error: string): void {
    this.#abort({ ending: 'fail', error });
  }

  #abort(stop: Setback): void {
    if (this.#aborting.signal.aborted) return;
    this.#stop = stop;
    this.#aborting.abort();
    for (const run of this.#running.keys()) run.kill(null);
    this.#wake();
  }

  async #work(): Promise<void> {
    const stallTimer = this.#watchStalls();
    const beginning = (this.order.options.dryRun ? this.#describe() : this.#beginAll()).catch((thrown) => {
      this.#stop ??= { ending: 'fail', error: errorText(thrown) };
      this.#wake();
    });
    const last = await this.#acknowledgeAll().catch((thrown) => {
      this.fail(`its stdout cannot be stored: ${errorText(thrown)}`);
      return null;
    });
    const isComplete = this.#cursor === this.#end && (this.#stop === null || this.#stop === RELEASED);
    const ending = last ?? (isComplete ? ({ ending: 'complete', error: '' } as const) : (this.#stop ?? RELEASED));
    this.terminate();
    await beginning;
    while (this.#running.size > 0) await this.#change();
    for (const { output } of this.#ended.values()) output?.discard();
    for (const timer of [this.#gatherTimer, stallTimer]) if (timer !== null) clearTimeout(timer);
    this.#options.events.ended({ ...this.position(), ...ending, ...closeMeter(this.#meter) });
  }

  /** While it only waits for slow programs, another task can do more with its other slots and points. */
  #watchStalls(): NodeJS.Timeout | null {
    if (this.#freeSlots.length === 1) return null;
    let begunBefore: Point | null = null;
    return setInterval(() => {
      const isBlocked = this.#freeSlots.length > 0 && !(this.#hasMore && this.#mayBegin);
      const isStalled = isBlocked && this.#running.size > 0 && this.#begun === begunBefore;
      begunBefore = isBlocked ? this.#begun : null;
      if (!isStalled) return;
      this.#end = this.#begun;
      // Repeated at each check, since the message to the leader may be lost.
      this.#options.events.narrowed(this.order.epoch, this.#end, [...this.#running.values()]);
      this.#wake();
    }, STALLED_MS / 2);
  }

  async #describe(): Promise<void> {
    const { job, epoch, cursor, end } = this.order;
    const lines = await planOfPoints(this.order, async (place) => {
      const point = this.#pointAt(cursor + place);
      return pointCommandOf(this.order, 0, point, await this.#rowAt(point));
    });
    for (const line of lines) this.#options.events.line({ type: 'line', job, epoch, source: 'log', line, dropped: 0 });
    this.#cursor = this.#begun = this.#end = end;
    this.#wake();
  }

  // ---- beginning points ---------------------------------------------------------------------------------------------

  get #hasMore(): boolean {
    const { cursor, pointsMax, options } = this.order;
    const isLimited = pointsMax !== undefined && !options.dryRun;
    return this.#stop === null && this.#begun < (isLimited ? forward(cursor, pointsMax, this.#end) : this.#end);
  }

  /** @throws when the metadata or the input cannot be read */
  async #beginAll(): Promise<void> {
    const { stdin } = metadataOf(this.order);
    while (this.#hasMore) {
      const point = this.#pointAt(this.#begun);
      const row = await this.#rowAt(point);
      const input = stdin === null ? null : await must(row, 'stdin has rows').bytes(stdin).catch(errorOf);
      while (this.#hasMore && !this.#mayBegin) await this.#change();
      if (this.#meter !== null && this.#hasMore) await this.#awaitTurn(this.#meter);
      if (!this.#hasMore) return;
      this.#begin(point, row, input);
      // A start blocks for milliseconds, and the host has deadlines to look after.
      await nextTurn();
    }
  }

  /** Ends early if no further point is to begin. */
  async #awaitTurn(meter: SendingMeter): Promise<void> {
    const turn: { taken: Taken | null } = { taken: null };
    meter.request(ONE_REQUEST, (taken) => {
      turn.taken = taken;
      this.#wake();
    });
    while (turn.taken === null && this.#hasMore) await this.#change();
    if (this.#hasMore) return;
    turn.taken?.settle({ requests: 0 });
    meter.stop();
  }

  get #mayBegin(): boolean {
    return this.#freeSlots.length > 0 && this.#begun < this.#limit && this.#waitingBytes <= WAITING_BYTES_MAX;
  }

  #pointAt(place: Point): Point {
    return selectionOf(this.order)?.at(place) ?? place;
  }

  /** Null if the programs need no row. */
  async #rowAt(point: Point): Promise<ProgramRow | null> {
    const { stdin, dataNames } = metadataOf(this.order);
    const hasInput = this.order.input !== null || this.order.slices !== undefined;
    if (stdin !== null && !hasInput) throw new Error(NEEDS_INPUT);
    if (!hasInput || (stdin === null && dataNames.length === 0)) return null;
    // Arrow is loaded here, since few programs need it.
    this.#rows ??= new (await import('./program-rows.ts')).ProgramRows(this.order, this.#reader);
    return this.#rows.at(point);
  }

  /** @param input for stdin, or why the row cannot be written in that format */
  #begin(point: Point, row: ProgramRow | null, input: Buffer | Error | null): void {
    const place = this.#begun++;
    const slot = must(this.#freeSlots.pop(), 'a program begins in a free slot');
    const { taskTimeoutMs } = this.order.options;
    try {
      if (input instanceof Error) throw input;
      const run: ProgramRun = new ProgramRun(this.#options, {
        command: pointCommandOf(this.order, slot, point, row),
        points: { start: point, end: point + 1 },
        progress: null,
        ended: (setback) => {
          if (timer !== null) clearTimeout(timer);
          this.#running.delete(run);
          this.#finish(place, slot, { setback, output: run.output });
        },
      });
      const timer =
        taskTimeoutMs === null ? null : setTimeout(() => run.kill(timeoutReason(taskTimeoutMs)), taskTimeoutMs);
      this.#running.set(run, slot);
      if (input !== null) run.stdin?.end(input);
    } catch (thrown) {
      this.#finish(place, slot, { setback: failureBeforeStart(this.order, thrown), output: null });
    }
  }

  #finish(place: Point, slot: number, ended: Ended): void {
    const { setback, output } = ended;
    this.#freeSlots.push(slot);
    this.#ended.set(place, ended);
    this.#waitingBytes += output?.memoryBytes ?? 0;
    // The next programs would be told to wait, too.
    if (isRefusal(setback)) {
      this.#stop ??= setback;
      this.#meter?.refused();
    }
    if (setback?.ending === 'fail' && this.order.options.delivery === 'at-most-once') {
      // The state keeps no error of an uncertain point.
      const { job, epoch } = this.order;
      const line = `point ${this.#pointAt(place)} is uncertain: ${setback.error}`;
      this.#options.events.line({ type: 'line', job, epoch, source: 'log', line, dropped: 0 });
    }
    this.#wake();
  }

  // ---- acknowledging points -----------------------------------------------------------------------------------------

  /** Returns the setback of the last point that was begun, if the attempt ends with that. @throws errors of the disk */
  async #acknowledgeAll(): Promise<Setback | null> {
    while (!this.#aborting.signal.aborted && (this.#hasMore || this.#cursor < this.#begun)) {
      const setback = this.#ended.get(this.#cursor)?.setback;
      if (setback === null && this.#isDue) await this.#acknowledge();
      else if (setback === null || setback === undefined) await this.#change();
      else if (!this.#hasMore && this.#cursor + 1 === this.#begun) return setback;
      else this.#setAside(setback);
    }
    return null;
  }

  /** Whether points that have succeeded are acknowledged now, and not together with the next ones. */
  get #isDue(): boolean {
    if (this.#results?.isStoring === true) return false;
    if (this.#gatherTimer === null || this.#waitingBytes > OUTPUT_SEAL_BYTES) return true;
    // After half a window, so that the commit arrives before the other half is used up.
    if (this.#begun - this.#cursor >= this.order.options.commitEvery / 2) return true;
    return this.#running.size === 0 && !(this.#hasMore && this.#mayBegin);
  }

  async #acknowledge(): Promise<void> {
    const outputs: PointsOutput[] = [];
    let end = this.#cursor;
    for (let bytes = 0; bytes < OUTPUT_SEAL_BYTES && this.#ended.get(end)?.setback === null; end++) {
      const output = this.#ended.get(end)?.output ?? null;
      if (output === null || output.bytes === 0) continue;
      const point = this.#pointAt(end);
      outputs.push({ points: { start: point, end: point + 1 }, place: end, output });
      bytes += output.bytes;
    }
    if (outputs.length > 0) {
      this.#results ??= await openResults(this.#options);
      await this.#results.write(outputs, end, this.#aborting.signal);
    }
    for (const { output } of outputs) {
      this.#waitingBytes -= output.memoryBytes;
      output.discard();
    }
    this.#pass(end);
    if (this.#gatherTimer !== null) clearTimeout(this.#gatherTimer);
    this.#gatherTimer = setTimeout(() => {
      this.#gatherTimer = null;
      this.#wake();
    }, this.order.options.commitIntervalMs);
  }

  #setAside({ ending, error, nonRetryable, services }: Setback): void {
    const outcome = services?.refusal?.outcome;
    const ofRefusal = outcome === 'failed' ? 'reject' : 'unsent';
    const ofFailure = nonRetryable === true ? 'fail' : 'retry';
    const how = outcome !== undefined ? ofRefusal : ending === 'fail' ? ofFailure : 'release';
    const start = this.#cursor;
    this.#options.events.data(this.order.epoch, { kind: 'set-aside', start, end: start + 1, how, error });
    this.#pass(start + 1);
  }

  #pass(end: Point): void {
    for (; this.#cursor < end; this.#cursor++) this.#ended.delete(this.#cursor);
    this.#options.events.nudge();
    this.#wake();
  }

  #change(): Promise<void> {
    return new Promise((resolve) => this.#wakeUps.push(resolve));
  }

  #wake(): void {
    for (const wakeUp of this.#wakeUps.splice(0)) wakeUp();
  }
}

function errorOf(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(errorText(thrown));
}
