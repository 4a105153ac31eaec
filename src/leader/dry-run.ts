/**
 * Dry runs: jobs that log what they would do, and do nothing.
 *
 * A job type must declare that it supports them, since code that ignores `task.dryRun` would do the work.
 */
import { PolarisError } from '../base/errors.ts';
import { type JobTypeInfo, typeOf } from '../state/model/job-type.ts';
import type { JobSpec } from '../state/model/job-types.ts';
import { selectionOf } from '../state/model/selection.ts';
import type { StateView } from '../state/model/views.ts';

/**
 * Refuses a new job whose `after` names a dry run, because it would start as if that work had been done.
 *
 * @throws PolarisError BAD_OPTION
 */
export function refuseAfterDryRun({ id, namespace, options: { after } }: JobSpec, table: StateView | undefined): void {
  const before = after === null ? undefined : table?.job(after)?.spec;
  if (before?.options.dryRun !== true || before.namespace !== namespace || table?.job(id) !== undefined) return;
  throw new PolarisError('BAD_OPTION', `after: job ${after} is a dry run, which works no point; name the real job`);
}

/**
 * Returns the spec for a dry run, without the options that have side effects or delay the job.
 *
 * @param types the job types installed on the leader
 * @throws PolarisError BAD_OPTION
 */
export function withoutEffects(spec: JobSpec, types: readonly JobTypeInfo[]): JobSpec {
  const { name, options } = spec;
  const type = typeOf(spec, types);
  if (type?.dryRun !== true) {
    const why =
      type !== undefined
        ? 'its class does not declare `static dryRun = true`'
        : 'the leader does not have it; start every voter with its folder in --jobs';
    throw new PolarisError('BAD_OPTION', `the job type "${name}" does not support dry runs: ${why}`);
  }
  if (spec.stream !== undefined) {
    throw new PolarisError('BAD_OPTION', 'a dry run works a range at once, and the rows of a stream have no end yet');
  }
  const { points: _points, partitions: _partitions, confirms: _confirms, routing: _routing, ...all } = spec;
  // A dry run consists of one task, so a job over selected points is reduced to its first run of consecutive points.
  const range = selectionOf(spec)?.advance(spec.start, Number.MAX_SAFE_INTEGER) ?? {};
  return {
    ...all,
    ...range,
    overseen: false,
    collects: false,
    options: {
      ...options,
      delivery: 'at-least-once',
      maxAttempts: 1,
      throttle: null,
      after: null,
      at: null,
      onDone: null,
      onDoneFormat: 'json',
    },
  };
}
