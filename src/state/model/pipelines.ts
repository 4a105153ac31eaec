/**
 * Checks for pipelines: validates the option `checkpoints`, and decides which runners can run a job.
 */
import { PolarisError } from '../../base/errors.ts';
import { STAGES_MAX } from '../../base/limits.ts';
import type { Checkpoints, JobSpec } from './job-types.ts';
import type { WorkerView } from './views.ts';

export function isCheckpoints(value: unknown): value is Checkpoints {
  if (typeof value === 'number') return Number.isInteger(value) && value >= 1 && value <= STAGES_MAX;
  return value === 'every-stage' || value === 'none';
}

export function notAPipeline(subject: string): PolarisError {
  return new PolarisError('BAD_OPTION', `checkpoints is for pipelines, and ${subject} is not one`);
}

export function offersPipeline(runner: WorkerView | undefined, name: string): boolean {
  return runner?.offers.some((offer) => offer.name === name && offer.pipeline === true) ?? false;
}

/**
 * Returns true if the runner's implementation fits the job. A plain function cannot honour `checkpoints`. A pipeline
 * starts all points of a task at once and may repeat them, so the job must allow both.
 */
export function suitsRunner({ name, exposure, options }: JobSpec, runner: WorkerView | undefined): boolean {
  if (!offersPipeline(runner, name)) return options.checkpoints === null;
  return exposure === 'task' && options.delivery === 'at-least-once';
}
