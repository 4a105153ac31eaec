/**
 * Keyed plan: the jobs with keyed state of one seed, and how their partition hosts behave.
 */
import { v4 as uuidv4 } from 'uuid';
import { createPrng, type Prng } from '../../../src/base/prng.ts';
import type { Point } from '../../../src/base/types.ts';
import { STEP_BYTES_MAX } from '../../../src/leader/partitions/orders.ts';
import type { JobSpec } from '../../../src/state/model/job-types.ts';
import { fillOptions } from '../../../src/state/model/options.ts';
import type { JobModel } from '../attempt.ts';
import type { DataModel } from '../emission.ts';
import type { SeedPlan } from '../plan.ts';
import { spread } from '../workload.ts';
import type { HostBehaviour } from './partition-hosts.ts';
import { KEYED_TYPE, ROW_BYTES } from './words.ts';

export interface KeyedPlan {
  readonly jobCount: number;
  /** Mean virtual milliseconds between two requests. */
  readonly actEveryMs: number;
  readonly hosts: HostBehaviour;
}

/** The points of a job: a range, or the rows of a stream. */
export type Input = Pick<JobSpec, 'start' | 'end' | 'inputName' | 'stream'>;

export interface DrawnJob {
  readonly spec: JobSpec;
  readonly model: JobModel;
}

const KEYED_CHANCE = 0.3;
/** Points that fail are among the first ones, which most jobs reach during the faults. */
const FAILING_POINTS_MAX = 80;

/** With a PRNG of its own, so that the rest of a seed does not change. */
export function drawKeyed(plan: SeedPlan, chance = KEYED_CHANCE): SeedPlan {
  const prng = createPrng(plan.seed ^ 0x6e7d);
  if (!prng.chance(chance)) return plan;
  const sometimes = (high: number): number => (prng.chance(0.5) ? spread(prng, high / 30, high) : 0);
  const keyed: KeyedPlan = {
    jobCount: prng.integer(1, 4),
    actEveryMs: spread(prng, 50, 500),
    hosts: {
      callMsMax: spread(prng, 1, 700),
      restoreMs: spread(prng, 1, 1_000),
      crash: sometimes(0.4),
      blobError: sometimes(0.3),
      throws: sometimes(0.1),
    },
  };
  const own = { producerCount: 1, jobCount: 0, appendEveryMs: spread(prng, 100, 500), changeEveryMs: 3_000 };
  const stream = plan.workload.stream ?? (prng.chance(0.6) ? own : null);
  // Drains move partitions while their owners go on.
  const drainEveryMs = prng.chance(0.5) ? spread(prng, 1_000, 5_000) : plan.workload.drainEveryMs;
  return { ...plan, workload: { ...plan.workload, keyed, stream, drainEveryMs } };
}

export function drawRange(prng: Prng): Input {
  const start = prng.chance(0.5) ? 0 : prng.integer(-200, 1_000);
  return { start, end: start + (prng.chance(0.05) ? 0 : prng.integer(1, 400)), inputName: null };
}

export function drawKeyedJob(prng: Prng, input: Input): DrawnJob {
  const { spec, model } = drawEmittingJob(prng, input);
  const partitions = Math.floor(spread(prng, 1, 13));
  const options = {
    ...spec.options,
    skipFailed: prng.chance(0.3),
    resultMaxAgeMs: prng.chance(0.15) ? prng.integer(1, 5_000) : null,
    resultMaxBytes: prng.chance(0.15) ? prng.integer(1, 200) * ROW_BYTES : null,
  };
  const keyed = { partitions, wordCount: prng.integer(1, 4 * partitions), badPoints: drawFailing(prng, input) };
  return { spec: { ...spec, name: KEYED_TYPE, options, partitions }, model: { ...model, keyed } };
}

/** A job without keyed state, whose outputs are its result. */
export function drawEmittingJob(prng: Prng, input: Input): DrawnJob {
  const options = {
    delivery: prng.chance(0.2) ? 'at-most-once' : 'at-least-once',
    commitEvery: prng.integer(2, 30),
    taskSize: prng.chance(0.7) ? prng.integer(5, 40) : null,
    maxAttempts: prng.integer(1, 4),
    tolerate: prng.chance(0.2) ? prng.integer(0, 3) : '100%',
    // Ahead of most other jobs, so that it runs during the faults.
    priority: prng.chance(0.7) ? 3 : 0,
  };
  const blocks = blocksOf(Math.floor(spread(prng, 3, 300)));
  // So large that a step takes only some of them.
  const data = prng.chance(0.3) ? { ...blocks, outputBytes: STEP_BYTES_MAX / 2 } : blocks;
  const model: JobModel = {
    pointMs: 2 ** prng.integer(1, 7),
    poison: drawFailing(prng, input),
    exposure: 'window',
    data,
  };
  return { spec: specOf(prng, input, options), model };
}

export function specOf(prng: Prng, input: Input, options: Readonly<Record<string, unknown>>): JobSpec {
  const { start, end, inputName, stream } = input;
  return {
    ...{ id: uuidv4({ random: prng.bytes(16) }), name: 'points', start, end, metadata: '{}' },
    options: fillOptions(options),
    ...{ exposure: 'window', overseen: false, input: null, inputName, collects: false, namespace: 'default' },
    ...(stream !== undefined && { stream }),
  };
}

export function blocksOf(blockPoints: number): DataModel {
  return { blockPoints, oddFrom: Number.POSITIVE_INFINITY, stageCount: 0, stageMs: 0 };
}

function drawFailing(prng: Prng, { start }: Input): Set<Point> {
  const length = prng.chance(0.4) ? prng.integer(1, 4) : 0;
  return new Set(Array.from({ length }, () => start + prng.integer(0, FAILING_POINTS_MAX)));
}
