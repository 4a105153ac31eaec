/**
 * Applies what the sink of an exactly-once job reports: a confirmation, lost points, row counts or an error.
 */
import { must } from '../../base/assert.ts';
import { UNTOLD_RUNS_MAX } from '../../base/limits.ts';
import type { Range } from '../../base/types.ts';
import type { CommandOf } from '../commands/table.ts';
import type { Job } from '../job/job.ts';
import { untried } from '../job/returned-ranges.ts';
import { awaitsSink, LOSSES_MAX, type SinkRecord, sinkFailureReason } from '../job/sink-record.ts';
import { NOTHING, OK, type Outcome, type Refusal, refused } from '../model/outcomes.ts';
import { contains } from '../model/range-list.ts';
import { reasonFor } from '../model/reasons.ts';
import { LOST_BY_SINK, LOST_RANGES_MAX, type SinkAnswer } from '../model/sink-types.ts';
import type { State } from '../registries/state.ts';
import { finishIfComplete } from '../transitions/completion.ts';
import { reopen } from './jobs.ts';

export function sinkAnswered(job: Job, { answer, at }: CommandOf<'sink-answered'>, state: State): Outcome {
  if (!job.finished) return answerOpenJob(job, answer, at);
  const refusal = refusalOfAnswer(job, answer);
  if (refusal !== null) return refusal;
  if (answer.lost.length > 0 && job.state !== 'cancelled') reopen(state, job);
  answerFinishedJob(job, answer, at);
  return OK;
}

/**
 * Applies the inspection of an open job's sink. If nothing is lost, the job is confirmed. Otherwise the lost points run
 * again.
 */
function answerOpenJob(job: Job, answer: SinkAnswer, at: number): Outcome {
  const sink = job.sinkRecord;
  if (sink === null || !awaitsSink(job)) return job.wrongState('confirm');
  const refusal = refusalOfAnswer(job, answer);
  if (refusal?.code === 'OVERLOADED') return sinkFailed(job, refusal.detail);
  if (refusal !== null) return refusal;
  const { lost, changed, unwritten, details } = answer;
  sink.set({ changed, unwritten, details, confirmedAt: lost.length === 0 ? at : null });
  if (lost.length === 0) {
    finishIfComplete(job, at);
    job.emit({ kind: 'sink-confirmed', job: job.spec.id });
    return OK;
  }
  const rowsFrom = job.source?.start ?? job.spec.start;
  const dropped = lost
    .filter(({ start }) => start < rowsFrom)
    .map(({ start, end }) => ({ start, end: Math.min(end, rowsFrom) }));
  const again = lost
    .filter(({ end }) => end > rowsFrom)
    .map(({ start, end }) => ({ start: Math.max(start, rowsFrom), end }));
  const failed = failLost(job, dropped, `${LOST_BY_SINK}, and the stream has dropped these rows`, at);
  uncoverLost(job, sink, [...failed, ...again]);
  for (const range of again) for (const part of sink.split(range)) job.giveBack(untried(part, part.start));
  job.checkPointCount();
  if (sink.view.losses % LOSSES_MAX === 0) {
    job.forcePause(sinkFailureReason(`it has lost points ${sink.view.losses} times`));
  }
  return OK;
}

/**
 * Applies the inspection of a finished job's sink. Lost points become failed, and the job fails in a new run unless it
 * was cancelled. The caller must have checked `refusalOfAnswer`.
 */
function answerFinishedJob(job: Job, { lost, changed, unwritten, details }: SinkAnswer, at: number): void {
  const sink = must(job.sinkRecord, 'an answer that is not refused is of a sink');
  const isNewRun = lost.length > 0 && job.state !== 'cancelled';
  if (isNewRun) {
    job.collectedState.setResult(null);
    job.restart();
  }
  const failed = failLost(job, lost, LOST_BY_SINK, at);
  // Leave the job unconfirmed if some lost ranges did not fit into the failure list. The inspection after the next
  // retry finds them again.
  sink.set({ changed, unwritten, details, confirmedAt: failed.length === lost.length ? at : null });
  if (lost.length > 0) uncoverLost(job, sink, failed);
  job.checkPointCount();
  if (isNewRun) job.finish('failed', reasonFor('failures', job.failedPoints, ` or were ${LOST_BY_SINK}`), at);
}

/** Returns why an answer of the sink cannot be applied, or null if it can. */
function refusalOfAnswer(job: Job, { coveredPoints, losses, lost }: SinkAnswer): Refusal | null {
  const sink = job.sinkRecord;
  if (sink === null) return job.wrongState('confirm');
  const isCurrent = coveredPoints === job.coveredPoints && losses === sink.view.losses;
  const isCovered = ({ start, end }: Range) =>
    contains(job.coverage, { start, end }) && job.points.count(start, end) > 0;
  if (!isCurrent || !lost.every(isCovered)) {
    return refused('WRONG_STATE', `job ${job.spec.id} has changed since its sink was asked; ask again`);
  }
  if (job.finished && lost.length > 0 && job.untold.length >= UNTOLD_RUNS_MAX) {
    return refused(
      'WRONG_STATE',
      `the sink has lost points, and ${UNTOLD_RUNS_MAX} completion notices are undelivered`,
    );
  }
  return sink.hasRoomFor(lost)
    ? null
    : refused('OVERLOADED', `the sink has lost more than ${LOST_RANGES_MAX} separate ranges`);
}

/** Stores interim row counts. They never overwrite the final counts of a confirmation. */
export function sinkCounted(job: Job, { changed, unwritten, details }: CommandOf<'sink-counted'>): Outcome {
  if (!job.isUnconfirmed) return NOTHING;
  job.sinkRecord?.set({ changed, unwritten, details });
  return OK;
}

/** Pauses a job that awaits its confirmation, with the sink's error as the reason. */
export function sinkFailed(job: Job, error: string): Outcome {
  if (!awaitsSink(job)) return job.wrongState('confirm');
  job.forcePause(sinkFailureReason(error));
  return OK;
}

/** Records lost ranges as failed until the failure list is full, and returns the recorded ones. */
function failLost(job: Job, lost: readonly Range[], error: string, at: number): readonly Range[] {
  const failed: Range[] = [];
  for (const range of lost) {
    const one = { ...range, error, attempts: 0, worker: 'sink', at };
    if (!(job.finished ? job.failureRecord.addToShort(one) : job.failureRecord.addFailed(one))) break;
    job.emit({ kind: 'range-failed', job: job.spec.id, range, error });
    failed.push(range);
  }
  return failed;
}

function uncoverLost(job: Job, sink: SinkRecord, lost: readonly Range[]): void {
  let points = 0;
  for (const { start, end } of lost) {
    points += job.uncover({ start, end });
    if (job.schema !== null) job.versionRecord?.keepOutputs({ start, end });
  }
  sink.addLoss(lost);
  job.emit({ kind: 'points-lost', job: job.spec.id, points });
}
