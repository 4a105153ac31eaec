/**
 * Workload: what jobs use in addition to a range of points: priorities and limits, throttle hooks, predecessors, start
 * times, notices, schedules; and datasets.
 *
 * Half of all seeds use none of it, since a feature may hide a bug as well as find one. The random numbers come from a
 * PRNG of their own.
 */

import { createPrng, type Prng } from '../../src/base/prng.ts';
import type { JobId } from '../../src/base/types.ts';
import type { Controls, JobOptions, ScheduleSpec } from '../../src/state/model/job-types.ts';
import { fillOptions, PRIORITY_MAX, WEIGHT_MAX } from '../../src/state/model/options.ts';
import type { JobModel } from './attempt.ts';
import { hookFor } from './hook-services.ts';
import type { KeyedPlan } from './keyed/keyed-plan.ts';
import type { JobPlan, SeedPlan } from './plan.ts';
import { WALL_EPOCH_MS } from './process.ts';
import { drawParallel } from './widths.ts';

export interface SchedulePlan {
  readonly schedule: ScheduleSpec;
  readonly model: JobModel;
  readonly putAt: number;
}

/** Requests of the operator while the jobs run. Mean virtual milliseconds between two of a kind; infinite for none. */
export interface WorkloadPlan {
  readonly schedules: readonly SchedulePlan[];
  readonly setEveryMs: number;
  readonly drainEveryMs: number;
  /** Null: no datasets. */
  readonly datasets: DatasetPlan | null;
  /** Null: no stream. */
  readonly stream: StreamPlan | null;
  /** Null: no jobs with keyed state. */
  readonly keyed: KeyedPlan | null;
}

/** A stream with its producers and jobs. Times are mean virtual milliseconds between two requests. */
export interface StreamPlan {
  readonly producerCount: number;
  readonly jobCount: number;
  readonly appendEveryMs: number;
  /** Interval between the other requests: changes of limits and readers, and submits. */
  readonly changeEveryMs: number;
}

/** Datasets and their blobs: few of each, so that requests conflict. */
export interface DatasetPlan {
  readonly nameCount: number;
  readonly blobCount: number;
  /** Mean virtual milliseconds between two requests. */
  readonly actEveryMs: number;
  /** Mean virtual milliseconds between two rounds of one reconciler. */
  readonly reconcileEveryMs: number;
}

export const NO_WORKLOAD: WorkloadPlan = {
  schedules: [],
  setEveryMs: Number.POSITIVE_INFINITY,
  drainEveryMs: Number.POSITIVE_INFINITY,
  datasets: null,
  stream: null,
  keyed: null,
};

const WORKLOAD_CHANCE = 0.5;
const DATASETS_CHANCE = 0.4;
const STREAM_CHANCE = 0.4;
const AT_MS_MAX = 40_000;
const SCHEDULES_MAX = 2;

export function spread(prng: Prng, low: number, high: number): number {
  return low * (high / low) ** prng.next();
}

export function drawWorkload(plan: SeedPlan): SeedPlan {
  const prng = createPrng(plan.seed ^ 0x3154);
  if (!prng.chance(WORKLOAD_CHANCE)) return plan;
  const jobs: JobPlan[] = [];
  for (const job of plan.jobs) jobs.push(drawJobOptions(prng, job, jobs));
  const schedules = prng.chance(0.5) ? [...Array(prng.integer(1, SCHEDULES_MAX + 1)).keys()] : [];
  return {
    ...plan,
    jobs,
    workload: {
      ...plan.workload,
      schedules: schedules.map((number) => drawSchedule(prng, `schedule-${number}`, plan.faultsToMs)),
      setEveryMs: prng.chance(0.7) ? spread(prng, 300, 5_000) : Number.POSITIVE_INFINITY,
      drainEveryMs: prng.chance(0.5) ? spread(prng, 1_500, 10_000) : Number.POSITIVE_INFINITY,
    },
  };
}

/** With another PRNG, so that the rest of a seed does not change. */
export function drawDatasets(plan: SeedPlan): SeedPlan {
  const prng = createPrng(plan.seed ^ 0xb00c);
  if (!prng.chance(DATASETS_CHANCE)) return plan;
  const datasets: DatasetPlan = {
    nameCount: prng.integer(1, 4),
    blobCount: prng.integer(1, 5),
    actEveryMs: spread(prng, 50, 1_000),
    reconcileEveryMs: spread(prng, 200, 5_000),
  };
  return { ...plan, workload: { ...plan.workload, datasets } };
}

/** With another PRNG as well. */
export function drawStream(plan: SeedPlan): SeedPlan {
  const prng = createPrng(plan.seed ^ 0x57e4);
  if (!prng.chance(STREAM_CHANCE)) return plan;
  const stream: StreamPlan = {
    producerCount: prng.integer(1, 4),
    jobCount: prng.integer(1, 3),
    appendEveryMs: spread(prng, 50, 1_000),
    changeEveryMs: spread(prng, 300, 3_000),
  };
  return { ...plan, workload: { ...plan.workload, stream } };
}

function drawJobOptions(prng: Prng, job: JobPlan, earlier: readonly JobPlan[]): JobPlan {
  const { spec, model } = job;
  const { id } = spec;
  const before = prng.chance(0.3) ? earlier[prng.integer(0, Math.max(1, earlier.length))] : undefined;
  const options: JobOptions = {
    ...spec.options,
    priority: prng.chance(0.5) ? drawPriority(prng) : 0,
    weight: prng.chance(0.4) ? drawWeight(prng) : 1,
    maxConcurrency: prng.chance(0.4) ? drawLimit(prng) : null,
    pointsPerSecond: prng.chance(0.3) ? drawRate(prng, job) : null,
    throttle: prng.chance(0.3) ? drawHook(prng, id) : null,
    onDone: prng.chance(0.5) ? `http://done.test/${id}` : null,
    after: before?.spec.id ?? null,
    at: prng.chance(0.2) ? WALL_EPOCH_MS + Math.floor(prng.next() * AT_MS_MAX) : null,
  };
  const submitAt = Math.max(job.submitAt, before?.submitAt ?? 0);
  return { spec: { ...spec, options }, model, submitAt };
}

function drawHook(prng: Prng, id: JobId): JobOptions['throttle'] {
  const kinds = ['command', 'url', 'prometheus'] as const;
  const kind = kinds[prng.integer(0, kinds.length)] ?? 'url';
  return hookFor(kind, id, Math.floor(spread(prng, 100, 2_000)));
}

/** Few levels, so that several jobs share one. */
function drawPriority(prng: Prng): number {
  return prng.chance(0.1) ? PRIORITY_MAX : prng.integer(-2, 3);
}

function drawWeight(prng: Prng): number {
  return prng.chance(0.1) ? WEIGHT_MAX : prng.integer(1, 6);
}

function drawLimit(prng: Prng): number {
  return prng.integer(1, 4);
}

/** All points within some seconds. A job with retries pays for each of them, and has no rate. */
function drawRate(prng: Prng, { spec, model }: JobPlan): number | null {
  if (model.poison.size > 0) return null;
  return Math.max(1, Math.ceil((spec.end - spec.start) / spread(prng, 2, 20)));
}

/** A random change of the controls of a job. */
export function drawChange(prng: Prng, job: JobPlan): Partial<Controls> {
  const hasParallel = job.spec.options.parallel !== null;
  if (hasParallel && prng.chance(0.4)) return { parallel: prng.chance(0.8) ? drawParallel(prng) : null };
  switch (prng.integer(0, 4)) {
    case 0:
      return { priority: drawPriority(prng) };
    case 1:
      return { weight: drawWeight(prng) };
    case 2:
      return { maxConcurrency: prng.chance(0.7) ? drawLimit(prng) : null };
    default:
      return { pointsPerSecond: prng.chance(0.7) ? drawRate(prng, job) : null };
  }
}

/** Its jobs take up to three times as long as the interval between them. */
function drawSchedule(prng: Prng, key: string, faultsToMs: number): SchedulePlan {
  const everySeconds = prng.integer(1, 5);
  const model: JobModel = { pointMs: 2 ** prng.integer(0, 6), poison: new Set(), exposure: 'window' };
  const points = Math.max(1, Math.floor((everySeconds * 1_000 * spread(prng, 0.1, 3)) / model.pointMs));
  const options = fillOptions({
    commitEvery: Math.max(1, Math.floor(points / 4)),
    commitIntervalMs: 100,
    priority: prng.chance(0.3) ? drawPriority(prng) : 0,
  });
  const spec = {
    name: 'points',
    start: 0,
    end: points,
    metadata: '{}',
    options,
    exposure: 'window',
    overseen: true,
    input: null,
    inputName: null,
    collects: false,
    namespace: 'default',
  } as const;
  const schedule = { key, cron: `*/${everySeconds} * * * * *`, timeZone: 'UTC', spec };
  return { schedule, model, putAt: prng.next() * faultsToMs * 0.5 };
}
