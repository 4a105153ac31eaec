/**
 * `ID.result`: the result of a job as the input of another one, or as a table of a query.
 *
 * The job must be done. Any other result may still grow, or lacks the rows of failed points, and nothing derived from
 * it would show that.
 */

import { PolarisError } from '../../base/errors.ts';
import type { ResultTableJson } from '../../protocol/api/datasets.ts';
import { flawTexts } from '../../protocol/api/end-texts.ts';
import { jobOfResultName } from '../../protocol/api/job-tables.ts';
import { isRaw } from '../../protocol/api/program-result.ts';
import { endFactsOf } from '../../state/model/success.ts';
import type { StateView } from '../../state/model/views.ts';
import { findJob } from '../request/find-job.ts';

/**
 * Resolves `ID.result`. Returns null if the name has another form, or belongs to a dataset or a stream.
 *
 * @throws PolarisError JOB_NOT_FOUND, AMBIGUOUS_ID, WRONG_STATE, NO_RESULT, BAD_REQUEST
 */
export function findResult(table: StateView, name: string): ResultTableJson | null {
  const id = jobOfResultName(name);
  if (id === null || table.dataset(name) !== undefined || table.stream(name) !== undefined) return null;
  const job = findJob(table, id);
  const { spec, state } = job;
  if (spec.partitions !== undefined) {
    const advice = 'write it to a file with job result, and store that as a dataset';
    throw new PolarisError('BAD_REQUEST', `the result of job ${spec.id} is kept by its partitions: ${advice}`);
  }
  if (state !== 'done') {
    const advice =
      job.finishedAt === null ? 'wait for it' : 'retry it, or write the rows that it has to a file with job result';
    throw new PolarisError(
      'WRONG_STATE',
      `"${name}" needs a job that is done, and job ${spec.id} is ${state}; ${advice}`,
    );
  }
  const [flaw] = flawTexts(endFactsOf(job));
  if (flaw !== undefined) {
    const advice = 'to use its rows anyway, write them to a file with job result';
    throw new PolarisError('WRONG_STATE', `"${name}" needs a job that has succeeded, but ${flaw}; ${advice}`);
  }
  const handles = (spec.collects ? [job.result] : job.outputs.map(({ handle }) => handle)).filter(
    (one) => one !== null,
  );
  if (spec.collects && handles.length === 0) {
    const advice = 'for an empty result, finish() returns [], in a job type without arrowValues';
    throw new PolarisError('NO_RESULT', `the Master of job ${spec.id} has made no result; ${advice}`);
  }
  return { name, job: spec.id, handles, raw: isRaw(spec) };
}
