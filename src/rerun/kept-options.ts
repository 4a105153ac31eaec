/**
 * The options that a new job keeps of the unfinished one whose rows it takes over. A repair then behaves like the same
 * command without a repair, which continues the job with all its options.
 */
import { hasMaskedPassword } from '../base/text/passwords.ts';
import type { SubmitOptions } from '../protocol/api/given-options.ts';
import { type Fields, partOf } from '../protocol/api/job-fields.ts';
import type { JobJson } from '../protocol/api/jobs.ts';
import { isUnfinished } from '../protocol/api/reuse.ts';

/** Adds the options that the request leaves out. */
export function withKeptOptions(job: JobJson, given: SubmitOptions = {}, metadata: Fields = {}): SubmitOptions {
  if (!isUnfinished(job)) return given;
  const { parallel = job.controls.parallel } = given;
  const isResized = parallel !== job.options.parallel || metadata['chunk'] !== partOf(job.metadata, ['chunk']);
  const outdated = [
    ...(job.trial === undefined ? [] : ['pauseAfter']),
    ...(job.startedAt === null ? [] : ['at', 'after']),
    // The defaults of these sizes follow from the calls, and a job does not say whether it has the defaults.
    ...(isResized ? ['commitEvery', 'taskSize'] : []),
  ];
  const kept = Object.entries({ ...job.options, ...job.controls }).filter(
    ([name, value]) => value !== null && !outdated.includes(name) && !hasMaskedPassword({ [name]: value }),
  );
  return { ...Object.fromEntries(kept), ...given };
}
