/**
 * The driver executes the planner's decision. A front end supplies the facts, and the callbacks that act on jobs and
 * format errors.
 */
import { unreachable } from '../base/assert.ts';
import { PolarisError } from '../base/errors.ts';
import type { Comparison, Facts, Keep, PreviousJob, Refusal, Reuse, StartOver } from './facts.ts';
import { type AnswerDigester, findNewerAnswers } from './newer-answers.ts';
import { plan } from './planner.ts';

export interface Actions<Job extends PreviousJob, Result> {
  /** Compares the rows of the command with those of the job. Resolves with null if that is not possible. */
  compare(job: Job): Promise<Comparison | null>;
  readonly digestAnswers: AnswerDigester<Job>;
  keep(decision: Keep<Job>): Promise<Result>;
  submit(decision: Reuse<Job> | StartOver<Job>): Promise<Result>;
  errorOf(refusal: Refusal<Job>): Error;
}

export async function drive<Job extends PreviousJob, Result>(
  facts: Facts<Job>,
  actions: Actions<Job, Result>,
): Promise<Result> {
  const decision = plan(facts);
  switch (decision.action) {
    case 'compare': {
      const otherRows: Job[] = [];
      for (const job of facts.otherRows) {
        otherRows.push(decision.jobs.includes(job) ? { ...job, comparison: await actions.compare(job) } : job);
      }
      // The planner asks only for comparisons that it lacks, so the recursion ends.
      return drive({ ...facts, otherRows }, actions);
    }
    case 'print':
    case 'continue':
      return actions.keep(decision);
    case 'reuse': {
      const { job } = decision.reason;
      const newer = await findNewerAnswers(facts, job, actions.digestAnswers);
      if (newer === undefined) return actions.submit(decision);
      const changes = [...job.changes, newer];
      // A job with this change is not examined again, so the recursion ends.
      return drive(
        { ...facts, otherRows: facts.otherRows.map((one) => (one === job ? { ...job, changes } : one)) },
        actions,
      );
    }
    case 'start-over':
      return actions.submit(decision);
    case 'refuse':
      throw actions.errorOf(decision.reason);
    default:
      return unreachable(decision);
  }
}

/** Returns the error of a command that is refused before any row runs. */
export function nothingRan(why: string, advice: string): PolarisError {
  return new PolarisError('WRONG_STATE', `${why}; nothing ran. ${advice}`);
}
