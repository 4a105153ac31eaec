/**
 * Compares an input with a previous job, and submits a job that takes over its done rows.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { must } from '../../base/assert.ts';
import type { ErrorCode } from '../../base/errors.ts';
import { hasCode, unless } from '../../base/failures/expected-errors.ts';
import type { SubmitOptions } from '../../client/polaris-client.ts';
import { defaultOptions } from '../../protocol/api/default-options.ts';
import type { Fields } from '../../protocol/api/job-fields.ts';
import type { JobJson, RangeJson } from '../../protocol/api/jobs.ts';
import { type CompareRequest, isActive, isUnfinished } from '../../protocol/api/reuse.ts';
import { nothingRan } from '../../rerun/driver.ts';
import type { Comparison, Reuse } from '../../rerun/facts.ts';
import { withKeptOptions } from '../../rerun/kept-options.ts';
import { rerunRowsOf, sharesRows } from '../../rerun/planner.ts';
import { needsWork } from '../../rerun/previous-job.ts';
import { differencesOf, namesOf, omittedTuning } from '../model/amendments.ts';
import type { Invocation } from '../model/backend.ts';
import type { RunClient } from '../model/host.ts';
import { keyOf } from '../model/identity.ts';
import type { Input } from '../model/input.ts';
import type { RunJob } from '../model/previous.ts';
import { isReusable } from '../model/reusable.ts';
import type { Submission } from '../model/submission.ts';
import { progressClause } from '../previous/decision-text.ts';
import { passOnOpenedFiles } from '../versions/opened-files.ts';
import { withTextColumns } from './run-labels.ts';

/** Poll interval for the tasks of a paused job. They end within seconds, or with the session of their worker. */
const POLL_MS = 100;
/** Errors that prevent a comparison: the job has no rows of its own or too many, or its run is damaged. */
const CANNOT_COMPARE: readonly ErrorCode[] = [
  'BAD_REQUEST',
  'JOB_NOT_FOUND',
  'LOG_DAMAGED',
  'FOLDER_UNUSABLE',
  'BLOB_MISSING',
];

/** Resolves with null if the job cannot be compared, unless the command needs its rows. @throws as `compare` */
export async function compareRows(
  invocation: Invocation,
  job: RunJob,
  request: Submission,
  isNeeded: boolean,
): Promise<Comparison | null> {
  try {
    return await invocation.engine.withPrevious(job, () => compare(invocation, job, request));
  } catch (thrown) {
    // WRONG_STATE means that the job's outputs went to a Master, to partitions or to a sink.
    if (isNeeded || !hasCode(thrown, 'WRONG_STATE', ...CANNOT_COMPARE)) throw thrown;
    if (job.isAside || job.isReadOnly) return null;
    // A Client declares concurrent calls for a service, and those of an unfinished job may be effects.
    const callsService = request.code?.manifest.description?.concurrency !== undefined && isUnfinished(job.json);
    if (thrown.code === 'WRONG_STATE' && (job.hasEffects || (callsService && job.isSameSource))) {
      throw nothingRan(
        `the input has changed, and Polaris cannot tell which of its rows job ${job.id} has done`,
        'Use --again to run all rows',
      );
    }
    if (isUnfinished(job.json) && (job.isSameSource || job.hasEffects))
      invocation.host.warn(
        `the input has changed, and the rows of ${progressClause(job.json)} cannot be ${thrown.code === 'WRONG_STATE' ? 'reused (a Master or partitions have combined them)' : `compared (${thrown.detail})`}, so this is a new job over all rows`,
      );
    return null;
  }
}

/** Digests the answers that a compared job has for these rows. Resolves with undefined if it cannot. */
export async function digestAnswers(
  { engine, signal }: Invocation,
  job: RunJob,
  submission: Submission,
  answersAt: readonly RangeJson[],
): Promise<string | undefined> {
  const rows = { ...rowsOf(submission, job.comparison?.isLoose === true), answersAt };
  const comparing = engine.withPrevious(job, () => engine.client.compare(job.id, rows, { signal }));
  return (await comparing.catch(unless('WRONG_STATE')))?.answersDigest;
}

function rowsOf({ input, files }: Submission, isLoose: boolean): CompareRequest {
  const name = must(input, 'only a job with an input is compared');
  return { input: name, ...(files && { files }), ...(isLoose && { loose: true }) };
}

async function compare({ engine, work, signal }: Invocation, job: RunJob, submission: Submission): Promise<Comparison> {
  const { files, start } = submission;
  const request = async (isLoose: boolean): Promise<Comparison> => {
    const comparison = await engine.client.compare(job.id, rowsOf(submission, isLoose), { signal });
    // Two files of which no row is done may just have a row in common.
    const isRelated = job.isSameSource || sharesRows({ ...job, comparison });
    // Removing a row moves the later ones, and a command with `{point}` answers differently for them there.
    const keepsAnswers =
      comparison.rows === job.json.progress.total || job.hasEffects || isReusable(work.request, true);
    return {
      ...comparison,
      isRepair: comparison.isRepair && start === undefined && isRelated && keepsAnswers,
      isLoose,
    };
  };
  const exact = await request(false);
  const lacksFiles = files !== undefined && job.json.hasFiles !== true;
  const missing = job.done - exact.done;
  if (missing <= 0 || !(job.hasEffects || lacksFiles)) return exact;
  const loose = await request(true);
  // A few of many changed rows may look respelled by chance.
  const respelled = loose.done - exact.done;
  return respelled > 0 && (lacksFiles || respelled >= missing / 2) ? loose : exact;
}

/**
 * @param request with its id, and with the datasets that the engine has now.
 * @throws PolarisError WRONG_STATE, and as `submit`
 */
export function submitReusing(
  invocation: Invocation,
  { kind, job }: Reuse<RunJob>['reason'],
  request: Submission,
  submit: (request: Submission) => Promise<JobJson>,
): Promise<JobJson> {
  const { host, engine, work } = invocation;
  const fields = namesOf(differencesOf(job.json, work.request).filter((difference) => difference.kind === 'work'));
  if (fields.length > 0)
    host.warn(`the rows of job ${job.id} count as done, though it had another ${fields.join(', ')}`);
  return engine.withPrevious(job, async (client) => {
    const stopped = await stop(invocation, client, job.id);
    const mayHaveGoneOn = kind === 'repair' && job.run === null && isActive(job.json);
    if (mayHaveGoneOn && !(await compare(invocation, job, request)).isRepair) {
      throw nothingRan(
        `job ${job.id} has meanwhile done rows that have changed, and was paused`,
        'Add --reuse to run the changed rows and the rest',
      );
    }
    const inherits = isUnfinished(stopped) || work.runName !== undefined;
    const retyped = await withFormerTypes(invocation, job, request);
    await passOnOpenedFiles(invocation, job, must(request.id, 'the id is chosen first'));
    const rerunAt = rerunRowsOf(job);
    const reusing = {
      ...request,
      ...(inherits && { options: inheritedOptions(invocation, stopped) }),
      ...(isUnfinished(stopped) && { metadata: withKeptFields(request, stopped) }),
      ...(job.comparison?.isLoose && request.named === undefined && { loose: true }),
      ...(rerunAt && { rerunAt }),
      reuse: job.id,
    };
    if (retyped === null) return submit(reusing);
    host.warn(
      `the done rows got ${retyped.columns.join(', ')} as text, so the others do too. In a new run, --types sets the type from the start`,
    );
    return retyped.store(engine.client, (input) => submit({ ...withTextColumns(reusing, retyped.columns), input }));
  });
}

/**
 * Keeps columns as text if the done rows got them as text. One bad cell makes its whole column text. If its repair
 * turned the column into numbers, the remaining rows would get other values than the done ones, and code that parses
 * `-3,50` would get -3.5.
 */
async function withFormerTypes(invocation: Invocation, job: RunJob, request: Submission): ReturnType<Input['asText']> {
  const { input } = invocation.work;
  if (input === null || input.rows !== null || job.done === 0 || !isUnfinished(job.json)) return null;
  const { done, formerTexts } = job.comparison ?? (await compare(invocation, job, request));
  return done === 0 || formerTexts === undefined ? null : input.asText(formerTexts);
}

/** Returns the job once none of its tasks runs. */
async function stop({ signal }: Invocation, client: RunClient, id: string): Promise<JobJson> {
  let job = await client.show(id);
  if (needsWork(job)) await client.pause(id).catch(unless('WRONG_STATE'));
  while (job.progress.leased > 0) {
    await sleep(POLL_MS, undefined, { signal }).catch(() => signal.throwIfAborted());
    job = await client.show(id);
  }
  return job;
}

/** The new job keeps the delivery. It also keeps those options of an unfinished job that the command leaves out. */
function inheritedOptions({ engine, work: { request } }: Invocation, job: JobJson): SubmitOptions {
  const options = { ...withKeptOptions(job, request.options, request.metadata), delivery: job.options.delivery };
  return { ...defaultOptions({ ...request, options }, engine.cores), ...options };
}

/** Adds the tuning that the command leaves out, such as `timeoutMs`, except fields that would change its key. */
function withKeptFields(request: Submission, job: JobJson): Fields {
  const keepsKey = ([name, value]: readonly [string, Fields[string]]): boolean =>
    keyOf({ ...request, metadata: { ...request.metadata, [name]: value } }, null) === keyOf(request, null);
  return { ...Object.fromEntries(Object.entries(omittedTuning(job, request)).filter(keepsKey)), ...request.metadata };
}
