/**
 * RateEstimator: measures the speed of jobs and workers, and derives the size of the next task.
 *
 * A task should take about TASK_TARGET_MS: long enough to make grants cheap, short enough for an even end of the job.
 * The first task on a worker is small. Later ones follow a moving average of its time per point and grow by at most
 * TASK_GROWTH_MAX at a time. Near the end, no task takes more than half of its slot's share of the remaining points, unless
 * it would be very short. The last points may be the slowest, so a task of programs is then only a small part of its job.
 *
 * A large fleet would spend minutes of the leader's time on small tasks, and their times would mostly be waits for that leader. So its
 * tasks are longer, and a worker without a long task of its own goes by the largest one that any worker has completed.
 *
 * A program that loads a model takes seconds before its first point. Without that start the speed would fall with the
 * size, and the size with the speed, down to one point. Points therefore get at least as much time as the start.
 *
 * Points may differ by orders of magnitude: a range of ids has holes that cost nothing. So the average is over the time
 * per point, in which one slow task outweighs many fast ones, and the remaining time of a task is computed from its
 * present speed. Tasks that lie in a hole are left out (hole-tracker.ts).
 *
 * A task with a width counts as one of that many equal parts, so its speed also holds for tasks with another width.
 *
 * Time is an argument, in monotonic milliseconds. Measurements are in the leader's memory; a new leader starts again.
 */

import { must } from '../../base/assert.ts';
import { evenlySpread } from '../../base/even-spread.ts';
import { TASK_SIZE_MAX } from '../../base/limits.ts';
import type { Epoch, JobId, NodeId, Point } from '../../base/types.ts';
import { isFunction } from '../../state/model/job-code.ts';
import { traitsOfName } from '../../state/model/job-traits.ts';
import type { JobSpec } from '../../state/model/job-types.ts';
import type { Task } from '../../state/model/views.ts';

/** Intended duration of a task. */
export const TASK_TARGET_MS = 5_000;
/** With more slots than this, tasks grow in proportion, so that a fleet of any size needs a hundred grants per second. */
const FLEET_SLOTS = 500;
/** The last tasks of a fleet keep this share of their extra length. Shorter ones would end faster than the leader can grant new ones. */
const FLEET_FLOOR_SHARE = 0.4;
/** Points in the first task of a job on a worker. */
export const TASK_SIZE_FIRST = 16;
/** Maximal growth from one task to the next on the same worker. */
export const TASK_GROWTH_MAX = 4;
/** The same for a function. Its calls may take a microsecond, and the input and output of a task tens of milliseconds. */
const FUNCTION_GROWTH_MAX = 64;
/** The present speed of a task is that of about this time. Without any progress for so long, it counts as one point. */
export const SHRINK_STUCK_MS = 1_000;
/** Positions of a task within that time. */
const POSITIONS_EVERY_MS = SHRINK_STUCK_MS / 4;

/** Time of a task whose end arrives with that of the one before. */
const TOGETHER_MS = 0.25;
/** A task that seems to take this long may be one of a microsecond, on a busy machine. */
const ROUND_TRIP_MS_MAX = 500;
/** What such a task is expected to take, so that one or two wait behind it and show how long they really take. */
const TRIAL_MS = 20;

/** Weight of the latest task in the average. With 0.4, a change of speed is visible within five tasks. */
const NEWEST = 0.4;
/** Time constant of the average speed of a job. */
const RATE_WINDOW_MS = 5_000;
/** Shorter tasks may cost more to grant and start than to run; starting a program takes about 100 ms. */
const TASK_FLOOR_MS = 1_000;
/**
 * For that time, a task of programs gets at most this part of its slot's share of the whole job. Tasks take half of their share of
 * the rest, so they reach this size after four rounds, however large the job is.
 */
const LAST_TASK_PART = 1 / 16;
/** The same for sent code, whose tasks can be split. A whole job of a fast function may take a second. */
const LAST_SENT_TASK_PART = 1 / 2;
/** The floor is at least this for each slot, so that thousands of them do not end their last tasks faster than the leader grants them. */
const FLOOR_MS_PER_SLOT = 2;

/** A slot is idle for two round trips between two tasks. A function takes up to its whole share of the rest to work for so many. */
const DISTANT_ROUND_TRIPS = 40;

/** Weight of the latest task in the estimate of the start: some ten tasks count, since their points may vary. */
const START_NEWEST = 0.1;
/** Standard deviation of the sizes, relative to their mean, below which they show nothing about the start. */
const SIZE_DEVIATION_MIN = 0.2;
/** After so many tasks whose sizes show nothing, one is twice as large. */
const SIMILAR_TASKS_MAX = 3;
/** No task counts as start alone, because its speed would be infinite. */
const START_SHARE_MAX = 0.75;

/**
 * A line that meets size 0 above so many means falls steeply: larger tasks took much less time. Their points differ, as
 * in a range with holes, which shows nothing about the start.
 */
const START_MEANS_MAX = 2;

export type MeasuredJob = Pick<JobSpec, 'id' | 'name' | 'exposure' | 'code'>;

/** Programs for ranges cannot be split, like pipelines. Those for rows take so long that each split leaves a slot idle. */
function runsPrograms({ name, exposure }: MeasuredJob): boolean {
  return exposure === 'task' || traitsOfName(name).runsPrograms;
}

/**
 * Whether the speed of another job of the same type is a first estimate. Programs and sent code differ from job to job, and
 * the task of a program that turns out to be too large cannot be split.
 */
function isComparable(job: MeasuredJob): boolean {
  return !runsPrograms(job) && job.code === undefined;
}

/**
 * Since when a task is timed, from the least exact to the best: since a new leader found it, and the worker was further
 * than the log; since its grant, so that the time includes a round trip to the log; since the end of the task before it;
 * since its code began, by the clock of a worker that reports it.
 */
const SINCE = ['found', 'granted', 'last-end', 'begun'] as const;
export type Since = (typeof SINCE)[number];

/** A measured task. */
interface Worked {
  readonly size: number;
  readonly ms: number;
  readonly since: Since;
  /** Points that do not exist. Absent: none. */
  readonly skipped?: number;
}

interface WorkerSpeed {
  /** This time leaves out the start of the task. */
  msPerPoint: number;
  readonly start: StartEstimate;
  /** This is the least by which a task took longer for the leader than for the worker; infinite if that is unknown. */
  readonly roundTripMs: number;
  lastSize: number;
  /** TASK_SIZE_MAX, which limits only points that are not skipped. */
  sizeMax: number;
  /** Consecutive tasks that were too small to measure the speed. */
  smallTasks: number;
  /** The best way in which it was measured. */
  since: Since;
}

interface Begun {
  readonly at: number;
  readonly since: Since;
  readonly from: Point;
  readonly size: number;
  readonly width: number;
  /** Time of the last progress. */
  readonly movedAt: number;
  /** The last position before the measured time, those within it, and the present one. */
  readonly positions: readonly Position[];
}

interface Position {
  readonly at: number;
  readonly cursor: Point;
}

/** After this many small tasks in a row, small tasks are the rule and not just the end of a range. */
const SMALL_TASKS_MAX = 4;

/** An exponentially decaying count of points. Divided by the time constant, it is a rate. */
interface Meter {
  points: number;
  at: number;
  readonly since: number;
}

export class RateEstimator {
  readonly #workers = new Map<JobId, Map<NodeId, WorkerSpeed>>();
  /** The speed of the worker that has completed the largest task of each job. */
  readonly #largest = new Map<JobId, WorkerSpeed>();
  #sizedCount = 0;
  readonly #meters = new Map<JobId, Meter>();
  readonly #begun = new Map<Epoch, Begun>();
  /** Ended tasks whose end is not committed, as their workers measured them. */
  readonly #worked = new Map<Epoch, Worked>();
  /** The last measurement of each worker and job type is kept for the next job of that type. */
  readonly #ofTypes = new Map<NodeId, Map<string, WorkerSpeed>>();

  /** A task has started, or was found at this cursor by a new leader. */
  granted(task: Pick<Task, 'epoch' | 'cursor' | 'end' | 'width'>, now: number, since: Since = 'granted'): void {
    const { epoch, cursor, end, width = 1 } = task;
    const positions = [{ at: now, cursor }];
    this.#begun.set(epoch, { at: now, since, from: cursor, size: end - cursor, width, movedAt: now, positions });
  }

  /** A task was shortened. */
  shrunk({ epoch, end }: Pick<Task, 'epoch' | 'end'>): void {
    const begun = this.#begun.get(epoch);
    if (begun !== undefined) this.#begun.set(epoch, { ...begun, size: Math.max(0, end - begun.from) });
  }

  /** Milliseconds until the task ends at its present speed; null if unknown. */
  left({ epoch, job, worker, cursor, end }: Omit<Task, 'claimed'>, now: number): number | null {
    const begun = this.#begun.get(epoch);
    if (begun === undefined) return null;
    const isBefore = ({ at }: Position) => at <= now - SHRINK_STUCK_MS;
    const since = must(begun.positions.findLast(isBefore) ?? begun.positions[0], 'a task has a first position');
    const elapsed = now - since.at;
    if (cursor > since.cursor) return ((end - cursor) * elapsed) / (cursor - since.cursor);
    if (elapsed >= SHRINK_STUCK_MS) return (end - cursor) * elapsed;
    const measured = this.#workers.get(job)?.get(worker);
    return measured === undefined ? null : ((end - cursor) / begun.width) * measured.msPerPoint;
  }

  /**
   * Points that a task has not worked yet. Its cursor lags by seconds while it gathers outputs, so its time counts too.
   *
   * @param similar its speed is assumed if the worker of the task has none
   */
  pointsLeft({ epoch, job, worker, cursor, end }: Omit<Task, 'claimed'>, similar: NodeId, now: number): number {
    const begun = this.#begun.get(epoch);
    const speeds = this.#workers.get(job);
    const speed = speeds?.get(worker) ?? speeds?.get(similar);
    if (begun === undefined || speed === undefined) return end - cursor;
    const worked = now > begun.at ? ((now - begun.at) * begun.width) / speed.msPerPoint : 0;
    return Math.max(0, Math.min(end - cursor, begun.size - worked));
  }

  /** A task made progress: points were acknowledged, or a checkpoint was stored (without a cursor). */
  progressed(epoch: Epoch, now: number, cursor: Point | null = null): void {
    const begun = this.#begun.get(epoch);
    if (begun === undefined) return;
    const positions = cursor === null ? begun.positions : withPosition(begun.positions, { at: now, cursor });
    this.#begun.set(epoch, { ...begun, movedAt: now, positions });
  }

  /** Milliseconds since a task was granted or last made progress; 0 if unknown. */
  idleMs(epoch: Epoch, now: number): number {
    return now - (this.#begun.get(epoch)?.movedAt ?? now);
  }

  /** Points of a job were acknowledged. */
  moved(job: JobId, points: number, now: number): void {
    const meter = this.#meters.get(job) ?? { points: 0, at: now, since: now };
    meter.points = decayed(meter, now) + points;
    meter.at = now;
    this.#meters.set(job, meter);
  }

  /** The worker reports the end of a task, whose code ran for this time and skipped so many points. */
  worked(task: Pick<Task, 'epoch' | 'start' | 'end' | 'width'>, ms: number, skipped = 0): void {
    const { epoch, start, end, width = 1 } = task;
    this.#worked.set(epoch, { size: (end - start) / width, ms, since: 'begun', skipped: skipped / width });
  }

  /** A task ended. Only completed tasks are used to measure the speed. */
  ended(job: JobId, worker: NodeId, epoch: Epoch, completed: boolean, now: number): void {
    const timed = this.#timed(epoch, now);
    const task = this.#worked.get(epoch) ?? timed;
    this.#worked.delete(epoch);
    this.#begun.delete(epoch);
    if (task === null || task.size === 0 || !completed) return;
    const { size, ms, since, skipped = 0 } = task;
    const speeds = this.#workers.get(job) ?? new Map<NodeId, WorkerSpeed>();
    this.#workers.set(job, speeds);
    const known = speeds.get(worker);
    const start = known?.start ?? new StartEstimate();
    // The time of a task that a new leader has found includes the wait for that leader, which would look like a slow start.
    if (since !== 'found') start.add(size, ms);
    const msPerPoint = (ms - Math.min(start.ms, START_SHARE_MAX * ms)) / size;
    // A small task at the end of a range measures the cost of its start, unless all tasks are small.
    if (known !== undefined && size < known.lastSize / 2 && ++known.smallTasks < SMALL_TASKS_MAX) return;
    const isFirst = known === undefined || SINCE.indexOf(since) > SINCE.indexOf(known.since);
    // The time of much smaller tasks was mostly that of their start.
    const isFarLarger = known !== undefined && size > 2 * TASK_GROWTH_MAX * known.lastSize;
    // The first tasks of a worker, which have the same size, also wait for the set-up of their code.
    const isWarm = since === 'begun' && known !== undefined && size !== known.lastSize;
    const roundTripMs = isWarm && timed?.since === 'granted' ? timed.ms - ms : Number.POSITIVE_INFINITY;
    const speed = {
      msPerPoint: isFirst || isFarLarger ? msPerPoint : NEWEST * msPerPoint + (1 - NEWEST) * known.msPerPoint,
      start,
      roundTripMs: Math.min(roundTripMs, known?.roundTripMs ?? roundTripMs),
      lastSize: size,
      sizeMax: Math.min(Number.MAX_SAFE_INTEGER, TASK_SIZE_MAX * (size / Math.max(1, size - skipped))),
      smallTasks: 0,
      since: isFirst ? since : known.since,
    };
    speeds.set(worker, speed);
    // A task that a new leader has found seems faster than it was.
    if (since !== 'found' && size > (this.#largest.get(job)?.lastSize ?? 0)) this.#largest.set(job, speed);
  }

  /** A task of a worker that does not measure, by the messages about it. */
  #timed(epoch: Epoch, now: number): Worked | null {
    const begun = this.#begun.get(epoch);
    if (begun === undefined) return null;
    const { size, width, since, at } = begun;
    // The ends of many short tasks arrive together.
    return { size: size / width, ms: Math.max(since === 'last-end' ? TOGETHER_MS : 1, now - at), since };
  }

  /**
   * The job has ended: the next one of its type begins with its speed. `points` are all that it worked, since its tasks say
   * little: those of a small job are parts of it.
   */
  remember(job: MeasuredJob, points: number): void {
    if (!isComparable(job)) return;
    for (const [worker, speed] of this.#workers.get(job.id) ?? []) {
      const speeds = this.#ofTypes.get(worker) ?? new Map<string, WorkerSpeed>();
      this.#ofTypes.set(worker, speeds.set(job.name, { ...speed, lastSize: Math.max(speed.lastSize, points) }));
    }
  }

  /** How long a task will take; infinite if nothing similar was measured. */
  expectedMs(job: MeasuredJob, worker: NodeId, points: number): number {
    const speed = this.#workers.get(job.id)?.get(worker) ?? this.#similar(job, worker);
    if (speed === undefined || speed.since === 'found') return Number.POSITIVE_INFINITY;
    const ms = speed.start.ms + points * speed.msPerPoint;
    return speed.since !== 'granted' || ms > ROUND_TRIP_MS_MAX ? ms : Math.min(ms, TRIAL_MS);
  }

  #similar(job: MeasuredJob, worker: NodeId): WorkerSpeed | undefined {
    return isComparable(job) ? this.#ofTypes.get(worker)?.get(job.name) : undefined;
  }

  forgetRate(job: JobId): void {
    this.#meters.delete(job);
  }

  forgetJob(job: JobId): void {
    this.#workers.delete(job);
    this.#largest.delete(job);
    this.#meters.delete(job);
  }

  forgetWorker(worker: NodeId): void {
    for (const speeds of this.#workers.values()) speeds.delete(worker);
    this.#ofTypes.delete(worker);
  }

  /**
   * Points for the next task.
   *
   * @param remaining the points not yet leased, of `total`
   * @param slots those that could work on this job
   * @param allSlots those of the cluster, whose grants share the leader's time
   */
  size(job: MeasuredJob, worker: NodeId, remaining: number, slots: number, total = remaining, allSlots = 0): number {
    const scale = runsPrograms(job) ? 1 : Math.max(1, allSlots / FLEET_SLOTS);
    const targetMs = scale * TASK_TARGET_MS;
    const own = this.#workers.get(job.id)?.get(worker);
    const isRepresentative = own !== undefined && own.lastSize * own.msPerPoint >= targetMs / TASK_GROWTH_MAX;
    const measured = scale === 1 || isRepresentative ? own : this.#largest.get(job.id);
    if (measured === undefined) return this.#firstSize(this.#similar(job, worker), remaining, slots, scale);
    const { msPerPoint, start, lastSize, sizeMax, roundTripMs } = measured;
    // The tasks of a fleet differ in length, or they would all end together.
    const spread = scale === 1 ? 1 : evenlySpread(this.#sizedCount++, 1 / 2, 3 / 2);
    const grown = spread * scale * lastSize * (isFunction(job.code) ? FUNCTION_GROWTH_MAX : TASK_GROWTH_MAX);
    const timely = Math.max(spread * targetMs, start.ms) / msPerPoint;
    const wanted = Math.min(start.needsOtherSize ? Math.max(timely, 2 * lastSize) : timely, grown, sizeMax);
    const share = Math.ceil(remaining / (2 * Math.max(1, slots)));
    const fleetFloor = (FLEET_FLOOR_SHARE * spread * (targetMs - TASK_TARGET_MS)) / msPerPoint;
    const floor = Math.max(fleetFloor, sizeFloor(job, measured, total, Math.max(1, slots)));
    const distantMs = isFunction(job.code) && Number.isFinite(roundTripMs) ? DISTANT_ROUND_TRIPS * roundTripMs : 0;
    const distant = Math.min(2 * share, distantMs / msPerPoint);
    return Math.max(1, Math.floor(Math.min(wanted, Math.max(share, floor, distant))));
  }

  /** A job that is small compared with the last one of its type is one task. */
  #firstSize(similar: WorkerSpeed | undefined, remaining: number, slots: number, scale: number): number {
    const known =
      similar === undefined ? 0 : Math.min(similar.lastSize * TASK_GROWTH_MAX, TASK_FLOOR_MS / similar.msPerPoint);
    if (known >= remaining) return Math.max(1, remaining);
    const wanted = Math.floor(Math.max(scale * TASK_SIZE_FIRST, known));
    return Math.max(1, Math.min(wanted, Math.ceil(remaining / (2 * slots))));
  }

  /** Points per second over the last seconds; 0 if nothing was measured. */
  rate(job: JobId, now: number): number {
    const meter = this.#meters.get(job);
    if (meter === undefined) return 0;
    // A meter that is younger than the time constant has seen only part of it.
    const seen = RATE_WINDOW_MS * (1 - Math.exp(-(now - meter.since) / RATE_WINDOW_MS));
    return seen < 1 ? 0 : (decayed(meter, now) / seen) * 1_000;
  }
}

/**
 * The time that tasks take regardless of their points: where a line through the sizes and durations of the last tasks
 * meets size 0. Least squares, with exponentially decaying weights.
 */
class StartEstimate {
  #count = 0;
  #meanSize = 0;
  #meanMs = 0;
  #variance = 0;
  #covariance = 0;
  #ms = 0;
  #isKnown = false;
  #shortestMs = Number.POSITIVE_INFINITY;

  get ms(): number {
    return this.#ms;
  }

  /** A start of about TASK_TARGET_MS keeps all tasks at their first size, from which it cannot be told. */
  get needsOtherSize(): boolean {
    return !this.#isKnown && this.#count >= SIMILAR_TASKS_MAX;
  }

  /** Small tasks with slow points look like a slow start, too. One short task shows that they are not. */
  get isSlow(): boolean {
    return Math.min(this.#ms, this.#shortestMs) >= TASK_FLOOR_MS;
  }

  add(size: number, ms: number): void {
    this.#shortestMs = Math.min(this.#shortestMs, ms);
    this.#count += 1;
    const weight = Math.max(START_NEWEST, 1 / this.#count);
    const sizeDelta = size - this.#meanSize;
    const msDelta = ms - this.#meanMs;
    this.#meanSize += weight * sizeDelta;
    this.#meanMs += weight * msDelta;
    this.#variance = (1 - weight) * (this.#variance + weight * sizeDelta * sizeDelta);
    this.#covariance = (1 - weight) * (this.#covariance + weight * sizeDelta * msDelta);
    if (this.#variance < (SIZE_DEVIATION_MIN * this.#meanSize) ** 2) return;
    this.#isKnown = true;
    const pointMs = this.#covariance / this.#variance;
    const atSizeZero = this.#meanMs - pointMs * this.#meanSize;
    const isStart = atSizeZero <= START_MEANS_MAX * this.#meanMs;
    this.#ms = isStart ? Math.min(Math.max(0, atSizeZero), this.#meanMs) : 0;
  }
}

/** Points below which the last tasks of a job with so many points do not shrink. */
function sizeFloor(job: MeasuredJob, { msPerPoint, start }: WorkerSpeed, total: number, slots: number): number {
  const usual = Math.max(TASK_FLOOR_MS, start.ms, slots * FLOOR_MS_PER_SLOT) / msPerPoint;
  if (start.isSlow || !(runsPrograms(job) || job.code !== undefined)) return usual;
  return Math.min(usual, ((runsPrograms(job) ? LAST_TASK_PART : LAST_SENT_TASK_PART) * total) / slots);
}

/** Replaces the latest position if it followed the one before too soon, and drops those before the measured time. */
function withPosition(positions: readonly Position[], position: Position): readonly Position[] {
  const [before, latest] = positions.slice(-2);
  const isSoon = before !== undefined && latest !== undefined && latest.at - before.at < POSITIONS_EVERY_MS;
  const all = [...(isSoon ? positions.slice(0, -1) : positions), position];
  const first = all.findLastIndex(({ at }) => at <= position.at - SHRINK_STUCK_MS);
  return all.slice(Math.max(0, first));
}

function decayed(meter: Meter, now: number): number {
  return meter.points * Math.exp(-(now - meter.at) / RATE_WINDOW_MS);
}
