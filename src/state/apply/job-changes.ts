/**
 * Applies changes of the controls and the annotations of a job. Each has a check of its own, which `change-job` runs
 * before it changes anything.
 */
import type { CommandOf } from '../commands/table.ts';
import type { Job } from '../job/job.ts';
import { type AnnotationChanges, countComplaint, withChanges } from '../model/annotations.ts';
import type { Controls, JobSpec } from '../model/job-types.ts';
import { OK, type Outcome, type Refusal, refused } from '../model/outcomes.ts';
import { withPlacedPause } from '../model/spec-changes.ts';
import { hasReachedPause } from '../model/trial.ts';
import type { State } from '../registries/state.ts';
import { refusalOfLimits } from './limits.ts';

type ControlChanges = Pick<CommandOf<'set-job'>, 'changes' | 'placedPause'>;

export function setControls(job: Job, command: ControlChanges, state: State): Outcome {
  const refusal = refusalOfControls(state, job, command);
  if (refusal !== null) return refusal;
  const { pauseAfter = job.controls.pauseAfter } = command.changes;
  if (pauseAfter !== job.controls.pauseAfter) job.placePause(pauseAfter, command.placedPause);
  job.set(command.changes);
  return OK;
}

export function refusalOfControls(state: State, job: Job, { changes, placedPause }: ControlChanges): Refusal | null {
  const { id, namespace } = job.spec;
  if (job.finished) return refused('WRONG_STATE', `job ${id} is ${job.state}: there is nothing to set`);
  const missing = refusalOfLimits(state, namespace, changes.limits);
  if (missing !== null) return missing;
  const { pauseAfter = job.controls.pauseAfter } = changes;
  const complaint = pauseAfter === job.controls.pauseAfter ? null : pauseAfterError(job, pauseAfter, placedPause);
  return complaint === null ? null : refused('WRONG_STATE', `job ${id} ${complaint}`);
}

export function annotate(
  job: Job,
  { changes, at }: Pick<CommandOf<'annotate-job'>, 'changes' | 'at'>,
  state: State,
): Outcome {
  const refusal = refusalOfAnnotations(state, job, changes);
  if (refusal !== null) return refusal;
  state.jobs.annotate(job, withChanges(job.annotations, changes));
  // Larger annotations may exceed the namespace's share, so evict finished jobs if necessary.
  state.jobs.evict(at, state.emit);
  return OK;
}

/** @param otherBytes how much the same command may add to the job in other ways */
export function refusalOfAnnotations(
  state: State,
  job: Job,
  changes: AnnotationChanges,
  otherBytes = 0,
): Refusal | null {
  const annotations = withChanges(job.annotations, changes);
  const complaint = countComplaint(Object.keys(annotations.labels).length);
  if (complaint !== null) return refused('BAD_LABEL', complaint);
  const excess = state.jobs.refusalOfAnnotations(job, annotations, otherBytes);
  return excess === null ? null : refused('TOO_MANY_JOBS', excess);
}

/** Returns an error message if the job cannot use this `pauseAfter`, and null otherwise. */
function pauseAfterError(
  job: Job,
  pauseAfter: Controls['pauseAfter'],
  placedPause: JobSpec['placedPause'],
): string | null {
  if (typeof pauseAfter === 'string' && job.spec.stream !== undefined) {
    return 'works a stream, whose rows are not known: give pauseAfter as a number';
  }
  const spec = withPlacedPause(job.spec, pauseAfter === null ? undefined : placedPause);
  const { frontier, returned, freshPoints, doneGaps, tried, tasks } = job;
  const controls = { ...job.controls, pauseAfter };
  // Refuse a pause point that has been passed. The user probably meant "this many more", and the next resume would run
  // the whole job.
  if (hasReachedPause({ spec, controls, frontier, returned, freshPoints, doneGaps, tried, tasks })) {
    return `is past pauseAfter=${pauseAfter}, which counts from its start: give a larger one`;
  }
  return null;
}
