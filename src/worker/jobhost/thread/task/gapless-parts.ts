/**
 * Gapless parts: job code sees a task with gaps between its points as several tasks without gaps.
 *
 * So `task.start` to `task.end` never contains a point that the job does not have, whatever the code does with them,
 * while one lease covers thousands of scattered points. All parts share the cell, the outputs and the window of their
 * lease, where positions are places: indexes into the lease's points.
 */

import { PolarisError } from '../../../../base/errors.ts';
import type { Point } from '../../../../base/types.ts';
import { selectionOf } from '../../../../state/model/selection.ts';
import type { EmittedPoints, TaskData } from '../data/task-data.ts';
import { TranslatedData } from '../data/translated-data.ts';
import { takingPlaces } from './scattered-task.ts';
import type { TaskProgress } from './task-cursor.ts';
import type { RunningTaskOptions, WorkOrder } from './task-state.ts';

/** Yields the parts of a task in order. The caller must complete each part before it takes the next. */
export function* gaplessParts(options: RunningTaskOptions): Generator<RunningTaskOptions> {
  const { order, progress } = options;
  const selection = selectionOf(order);
  if (selection === null) return yield options;
  const { epoch, job, attempts, metadata, pointsMax = Number.POSITIVE_INFINITY } = order;
  const { worker, codeHash, isWhole, log, secret, meter, openPython, nudge, reportTimer } = options;
  const { skipsBeyondWindow = false, services = null, doubt, isBundled } = options;
  const rare = rareFieldsOf(order);
  const lease = new Lease(order.hasDoneGaps === true ? takingPlaces(options) : options);
  try {
    let place = order.cursor;
    for (const run of selection.within(selection.at(place), selection.at(selection.points - 1) + 1)) {
      for (let start = run.start; start < run.end; start += run.step) {
        const left = pointsMax - (place - order.cursor - progress.skipped);
        if (place >= progress.end || left <= 0) return;
        const end = run.step === 1 ? run.end : start + 1;
        const shift = start - place;
        // Avoid a spread, since a part may be a single point and V8 in Node.js 20 takes 1 µs for each property after
        // one.
        const part: WorkOrder = {
          epoch,
          job,
          attempts,
          metadata,
          options: order.options,
          start,
          end,
          cursor: start,
          pointsMax: left,
        };
        yield {
          order: rare === null ? part : Object.assign(part, rare),
          progress: new PartProgress(lease, shift, end),
          worker,
          codeHash,
          isWhole,
          skipsBeyondWindow,
          services,
          log,
          doubt,
          isBundled,
          secret,
          meter,
          openPython,
          nudge,
          reportTimer,
          waits: options.waits,
          sizer: options.sizer,
          data: options.data === null ? null : () => new PartData(lease, shift),
        };
        place += end - start;
        if (run.step === 1) break;
      }
    }
  } finally {
    lease.close();
  }
}

/** Returns the rarely used fields that the order has, or null if it has none. */
function rareFieldsOf(order: WorkOrder): Partial<WorkOrder> | null {
  const { traceparent, width, metered, mayOvertake, sharedCalls, keptKeys, isCollected, keepsValues } = order;
  const given = Object.entries({
    traceparent,
    width,
    metered,
    mayOvertake,
    sharedCalls,
    keptKeys,
    isCollected,
    keepsValues,
  }).filter(([, value]) => value !== undefined);
  return given.length === 0 ? null : Object.fromEntries(given);
}

/** What the parts of a lease share. */
class Lease {
  readonly options: RunningTaskOptions;
  readonly progress: TaskProgress;
  readonly #abort = new AbortController();
  #data: TaskData | null = null;
  #nudged: number;

  constructor(options: RunningTaskOptions) {
    this.options = options;
    this.progress = options.progress;
    this.#nudged = options.order.cursor;
  }

  get data(): TaskData {
    // A part has data only if its lease has.
    this.#data ??= this.options.data!(this.#abort.signal);
    return this.#data;
  }

  /** Advances the cursor, and requests a commit after half a window, since a part may be too short to do so itself. */
  acknowledge(cursor: number): void {
    this.progress.acknowledge(cursor);
    if (cursor - this.#nudged < this.options.order.options.commitEvery / 2) return;
    this.#nudged = cursor;
    this.options.nudge();
  }

  stop(): void {
    this.#abort.abort();
    this.#data?.wake();
  }

  close(): void {
    this.#data?.close();
  }
}

/** The progress of the lease, for one part: points instead of places. */
class PartProgress implements TaskProgress {
  readonly #lease: Lease;
  readonly #progress: TaskProgress;
  readonly #shift: number;
  readonly #end: Point;
  readonly #skippedBefore: number;

  constructor(lease: Lease, shift: number, end: Point) {
    this.#lease = lease;
    this.#progress = lease.progress;
    this.#shift = shift;
    this.#end = end;
    this.#skippedBefore = lease.progress.skipped;
  }

  get committed(): Point {
    return this.#progress.committed + this.#shift;
  }

  get limit(): Point {
    return this.#progress.limit + this.#shift;
  }

  get end(): Point {
    return Math.min(this.#progress.end + this.#shift, this.#end);
  }

  get endSeen(): Point {
    return Math.min(this.#progress.endSeen + this.#shift, this.#end);
  }

  get stopped(): boolean {
    return this.#progress.stopped;
  }

  get waiting(): boolean {
    return this.#progress.waiting;
  }

  set waiting(waiting: boolean) {
    this.#progress.waiting = waiting;
  }

  get piece(): number {
    return this.#progress.piece;
  }

  set piece(points: number) {
    this.#progress.piece = points;
  }

  get skipped(): number {
    return this.#progress.skipped - this.#skippedBefore;
  }

  set skipped(count: number) {
    this.#progress.skipped = this.#skippedBefore + count;
  }

  begin(begun: Point): boolean {
    return this.#progress.begin(begun - this.#shift);
  }

  reserve(end: Point): boolean {
    return this.#progress.reserve(end - this.#shift);
  }

  acknowledge(cursor: Point): void {
    this.#lease.acknowledge(cursor - this.#shift);
  }
}

/** Batches of the lease, for one part. Its outputs join those of the parts around it. */
class PartData extends TranslatedData implements TaskData {
  readonly #lease: Lease;
  readonly #shift: number;
  #isClosed = false;

  constructor(lease: Lease, shift: number) {
    super(lease.data, (point) => point - shift);
    this.#lease = lease;
    this.#shift = shift;
  }

  rows(start: Point, end: Point): ReturnType<TaskData['rows']> {
    const shift = this.#lease.options.order.hasDoneGaps === true ? this.#shift : 0;
    return this.inner.rows(start - shift, end - shift);
  }

  override emit(batch: unknown, work: EmittedPoints): Promise<void> | undefined {
    if (this.#isClosed) throw new PolarisError('WRONG_STATE', 'emit() was called after the task had ended');
    return super.emit(batch, work);
  }

  close(): void {
    this.#isClosed = true;
  }

  wake(): void {
    this.#lease.stop();
  }
}
