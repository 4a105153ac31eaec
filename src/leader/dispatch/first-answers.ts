/**
 * FirstAnswers: detects misspelt paths in the `result` of an `http` job, before further answers are paid for and
 * discarded. The job pauses if its first answers have none of the paths. Optional fields look the same, so those rows
 * are done, and a resume accepts them.
 *
 * Tasks report their counts when they end. Any running task may have seen a path, so the job pauses only at the end of
 * the last one. The pause precedes that end in the log, and keeps the job from finishing
 * (state/transitions/completion.ts).
 *
 * The count is not replicated. A new leader watches only jobs without a done point.
 */
import { FIRST_ANSWERS } from '../../base/services/services.ts';
import type { Epoch } from '../../base/types.ts';
import type { TaskReport } from '../../protocol/wire/messages.ts';
import { reasonFor } from '../../state/model/reasons.ts';
import { pointsToGrant } from '../../state/model/trial.ts';
import type { JobView, Task } from '../../state/model/views.ts';

const ADVICE = 'Correct "result", or resume the job if most answers have no such field';

export class FirstAnswers {
  /** Set once an answer has had a path, or the job has paused for the lack of one. */
  isOver = false;
  #count = 0;
  #lacking = '';
  /** The live tasks that have reported their end, and whether they leave points to run again. */
  readonly #ended = new Map<Epoch, boolean>();

  /** True if enough answers lack the paths. The job then only waits for the counts of its running tasks. */
  get areEnough(): boolean {
    return !this.isOver && this.#count >= FIRST_ANSWERS;
  }

  /** Counts the last report of a task, which may be a repeated one. Returns the reason if the job must pause. */
  ended(job: JobView, task: Task, report: TaskReport): string | null {
    const answers = this.#ended.has(task.epoch) ? undefined : report.services?.answers;
    if (answers?.lacking === null) this.isOver = true;
    if (this.isOver) return null;
    this.#count += answers?.count ?? 0;
    this.#lacking ||= answers?.lacking ?? '';
    this.#ended.set(task.epoch, leavesPoints(job, task, report));
    const live = new Set(job.tasks.map(({ epoch }) => epoch));
    for (const epoch of this.#ended.keys()) if (!live.has(epoch)) this.#ended.delete(epoch);
    if (this.#count === 0 || this.#ended.size < live.size) return null;
    const goesOn = job.isOpenEnded || pointsToGrant(job) > 0 || job.tried.length > 0;
    if (!this.areEnough && (goesOn || [...this.#ended.values()].includes(true))) return null;
    return reasonFor('missingPaths', this.#count, `${this.#lacking}. ${ADVICE}`);
  }
}

/** Whether some of the task's points will be granted again. In doubt it returns false, which pauses the job earlier. */
function leavesPoints({ spec }: JobView, task: Task, report: TaskReport): boolean {
  const { cursor, ending, nonRetryable, setAside = [] } = report;
  const hasAttempt = task.attempts + 1 < spec.options.maxAttempts;
  if (cursor < task.end && (ending === 'release' || (hasAttempt && nonRetryable !== true))) return true;
  const uncommitted = setAside.filter(({ end }) => end > task.cursor);
  return uncommitted.some(({ how }) => how === 'unsent' || how === 'release' || (how === 'retry' && hasAttempt));
}
