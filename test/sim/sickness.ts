/**
 * Sickness: a fault in which one worker fails all points of some jobs, fails a third of them, or is 50 times slower,
 * without crashing.
 *
 * Checked: no failure is excused with at-most-once or with one attempt, nor that of a retry.
 */
import { must } from '../../src/base/assert.ts';
import type { Prng } from '../../src/base/prng.ts';
import type { JobId, NodeId } from '../../src/base/types.ts';
import type { TaskOrder } from '../../src/protocol/wire/messages.ts';
import type { JobModel } from './attempt.ts';
import type { Auditor } from './auditor.ts';
import { expectThat } from './violation.ts';

export const SICKNESSES = ['fails everything', 'fails a third', 'is slow'] as const;

export interface Sickness {
  readonly worker: NodeId;
  readonly kind: (typeof SICKNESSES)[number];
  /** Absent: all jobs. */
  readonly jobs?: readonly JobId[];
}

export const NO_MOUNT = 'the mount is missing';
/** This share of the seeds has a sick worker until the faults end. */
export const SICKNESS_CHANCE = 0.2;

const SLOWDOWN = 50;
/** A task keeps its speed when its worker is healed, so one that would take longer than this is spared. */
const SLOW_TASK_MS_MAX = 120_000;
/** A point that finds no mount fails after this time. */
const FAILURE_MS = 1;

export function drawSickness(
  prng: Prng,
  workers: readonly NodeId[],
  jobs: readonly JobId[],
  chance: number,
): Sickness | null {
  if (!prng.chance(chance)) return null;
  const worker = must(workers[prng.integer(0, workers.length)], 'a worker');
  return { worker, kind: must(SICKNESSES[prng.integer(0, SICKNESSES.length)], 'a sickness'), jobs };
}

/** How the points of a task behave on a sick worker. */
export function whenSick(model: JobModel, { job, cursor, end }: TaskOrder, { kind, jobs }: Sickness): JobModel {
  if (jobs?.includes(job) === false) return model;
  if (kind === 'fails everything') return { ...model, failureChance: 1, pointMs: Math.min(model.pointMs, FAILURE_MS) };
  if (kind === 'fails a third') return { ...model, failureChance: 1 / 3 };
  const pointMs = SLOWDOWN * model.pointMs;
  return (end - cursor) * pointMs > SLOW_TASK_MS_MAX ? model : { ...model, pointMs };
}

/**
 * The number of points that succeed before the first failure; infinite on a healthy worker, which draws no random
 * number.
 */
export function drawSuccesses(prng: Prng, { failureChance }: JobModel): number {
  if (failureChance === undefined) return Number.POSITIVE_INFINITY;
  let count = 0;
  while (!prng.chance(failureChance)) count++;
  return count;
}

export function checkExcuses(auditor: Auditor): void {
  const excused = new Map<JobId, number>();
  auditor.onApplied(({ events }) => {
    for (const event of events) {
      if (event.kind !== 'attempt-failed' && event.kind !== 'workers-judged') continue;
      const job = auditor.table.job(event.job);
      if (job === undefined) continue;
      const { id, options } = job.spec;
      const points = job.asideWorkers.reduce((sum, { excusedPoints }) => sum + excusedPoints, 0);
      const mayRepeat = options.delivery !== 'at-most-once' && options.maxAttempts > 1;
      expectThat(mayRepeat || points <= (excused.get(id) ?? 0), () => `job ${id} repeats points that have one attempt`);
      excused.set(id, points);
      if (event.kind === 'attempt-failed')
        expectThat(event.isFirst || !event.isExcused, () => `a retry of ${id} is excused`);
    }
  });
}
