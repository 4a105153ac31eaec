/**
 * Detects misspelt paths of `result`: pauses a job whose first answers have none of them, before the others are paid for
 * and discarded.
 *
 * Optional fields look the same, so those rows are done, and a resume accepts them. Each thread counts its own answers,
 * across tasks. It does so only if its first task was granted before any row was done, which is false after the pause.
 */
import { setBounded } from '../../src/base/collections/maps.ts';
import type { Pause } from '../../src/jobtype/calls/outcome.ts';
import type { ResultRow } from './service.ts';

/** This many answers without a path pause the job. It is below TASK_SIZE_FIRST, so that a first task can decide. */
export const FIRST_ANSWERS = 10;
/** A thread may work for several jobs in turn. It remembers those whose tasks it has begun last. */
const JOBS_REMEMBERED = 16;

const watches = new Map<string, FirstAnswers>();

export class FirstAnswers {
  #isOver: boolean;
  #count = 0;

  /** @param hasSucceeded whether the job had a done row when the task was granted */
  static of(job: string, hasSucceeded: boolean): FirstAnswers {
    const watch = watches.get(job) ?? new FirstAnswers(hasSucceeded);
    setBounded(watches, job, watch, JOBS_REMEMBERED);
    return watch;
  }

  private constructor(isOver: boolean) {
    this.#isOver = isOver;
  }

  /** Returns the pause of the job at most once. */
  add(results: readonly ResultRow[]): Pause | undefined {
    if (this.#isOver) return undefined;
    // Other statuses that count as done have a different body, and a null item has no fields.
    const answers = results.filter(({ status, itemStatus, isNull }) => (itemStatus ?? status) < 300 && !isNull);
    this.#isOver = answers.some(({ lacksAll }) => lacksAll === undefined);
    this.#count += answers.length;
    if (this.#isOver || this.#count < FIRST_ANSWERS) return undefined;
    this.#isOver = true;
    const advice = 'Correct "result", or resume the job if most answers have no such field';
    const reason = `its first ${this.#count} answers lack ${answers[0]!.lacksAll}. ${advice}`;
    return { kind: 'pause', reason, effect: 'none' };
  }

  /** Ends the count of a task that was stopped, so that the pause of another thread is not repeated after the resume. */
  stop(): void {
    this.#isOver ||= this.#count > 0;
  }
}
