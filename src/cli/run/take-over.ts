/**
 * The submit of a job whose command has an earlier one with another input: it takes over the done rows of that job after a repair or
 * with `--reuse`. Otherwise all rows run, and the user is told how many of them were done.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { JobJson } from '../../api/jobs.ts';
import { type CompareRequest, type ComparisonJson, hasEffects, isActive, isUnfinished } from '../../api/reuse.ts';
import { must } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import type { SubmitOptions } from '../../client/polaris-client.ts';
import type { Submission } from '../job/job-request.ts';
import type { CliClient } from '../terminal/io.ts';
import { countOf, pointsOf } from '../terminal/render.ts';
import { printWarnings } from '../terminal/warnings.ts';
import { DONE_BEFORE_LABEL, type Earlier } from './earlier.ts';
import type { Call } from './place.ts';
import { defaultOptions } from './program-defaults.ts';
import { withOwnLabels } from './run-labels.ts';

/** Between two looks at a job whose tasks end. They do so within seconds of a pause, or with the session of their worker. */
const LOOK_MS = 100;

type Submit = (request: Submission) => Promise<JobJson>;

/** @param request with its id, and with the datasets that the engine has now. @throws as `submit` and `compare` */
export async function submitAfterEarlier(call: Call, request: Submission, submit: Submit): Promise<JobJson> {
  const { io, engine, work } = call;
  const { earlier, warning } = work;
  const runAll = (labels = {}) => submit(withOwnLabels(call, request, null, labels));
  if (earlier === undefined) {
    const none = work.isReuse && !work.isAgain ? 'no earlier job of this command is known, so all rows run' : undefined;
    printWarnings(io, { warnings: [warning ?? none ?? []].flat() });
    return runAll();
  }
  const { job, obstacle, isWanted } = earlier;
  if (isWanted && obstacle !== null) {
    printWarnings(io, { warnings: [`${obstacle.text}, so no row of job ${job.id} is reused; with --amend they are`] });
    return runAll();
  }
  if (!isUnfinished(job) && !isWanted && (job.progress.done === 0 || (obstacle !== null && !hasEffects(job))))
    return runAll();

  let isSubmitting = false;
  const takeOver = async (client: CliClient): Promise<JobJson> => {
    const compared = isWanted ? null : await compare(call, client, earlier, request);
    if (compared?.isRepair === true && obstacle?.refusal != null) throw obstacle.refusal;
    if (compared !== null && !(compared.isRepair && obstacle === null)) {
      if (work.isAmend) throw nothingToAmend(job);
      isSubmitting = true;
      return runAll(noteDoneBefore(call, earlier, compared));
    }
    const stopped = await stop(call, client, job.id);
    isSubmitting = true;
    const options = isUnfinished(stopped) ? continuedOptions(call, stopped) : request.options;
    await engine.inherit?.(earlier, must(request.id, 'the id is chosen first'));
    return submit(withOwnLabels(call, { ...request, ...(options && { options }), reuse: job.id }, earlier));
  };
  try {
    return await engine.withEarlier(earlier, takeOver);
  } catch (thrown) {
    if (isWanted || isSubmitting || !cannotCompare(thrown)) throw thrown;
    if (isUnfinished(job)) {
      const why = `the rows of ${standingOf(job)} cannot be compared (${thrown.detail})`;
      printWarnings(io, { warnings: [`the input has changed, and ${why}, so this is a new job over all rows`] });
    }
    return runAll();
  }
}

/** The cluster is of an earlier release, the job has no rows of its own or too many, or its run is damaged. */
function cannotCompare(thrown: unknown): thrown is PolarisError {
  const codes = [
    'NOT_UNDERSTOOD',
    'NOT_FOUND',
    'BAD_REQUEST',
    'JOB_NOT_FOUND',
    'LOG_DAMAGED',
    'FOLDER_UNUSABLE',
    'BLOB_MISSING',
  ];
  return thrown instanceof PolarisError && codes.includes(thrown.code);
}

/** A job that goes on is paused if the input repairs it, and compared again, since it may have done a corrected row meanwhile. */
async function compare(call: Call, client: CliClient, earlier: Earlier, request: Submission): Promise<ComparisonJson> {
  const { job, isSameSource, obstacle } = earlier;
  const { input, files, start } = request;
  const rows: CompareRequest = {
    input: must(input, 'only a job with an input has an earlier one'),
    ...(files && { files }),
  };
  const ask = async (): Promise<ComparisonJson> => {
    const found = await call.engine.client.compare(job.id, rows, { signal: call.signal });
    // Two files of which no row is done may just have a row in common.
    return { ...found, isRepair: found.isRepair && start === undefined && (isSameSource || found.done > 0) };
  };
  const first = await ask();
  if (!first.isRepair || obstacle !== null || earlier.run !== null || !isActive(job)) return first;
  await stop(call, client, job.id);
  const second = await ask();
  if (second.isRepair) return second;
  throw new PolarisError(
    'WRONG_STATE',
    `job ${job.id} has meanwhile done rows that have changed, and was paused; nothing ran. Add --reuse to run the changed rows and the rest`,
  );
}

/** Returns the job once none of its tasks runs. */
async function stop({ signal }: Call, client: CliClient, id: string): Promise<JobJson> {
  let job = await client.show(id);
  if (job.state === 'pending' || job.state === 'running') {
    await client.pause(id).catch((thrown: unknown) => {
      if (!(thrown instanceof PolarisError) || thrown.code !== 'WRONG_STATE') throw thrown;
    });
  }
  while (job.progress.leased > 0) {
    await sleep(LOOK_MS, undefined, { signal }).catch(() => signal.throwIfAborted());
    job = await client.show(id);
  }
  return job;
}

/** As when a job is continued, what the command leaves out stays as it is. @throws PolarisError SPEC_CONFLICT */
function continuedOptions({ engine, work: { request } }: Call, job: JobJson): SubmitOptions {
  const { delivery } = job.options;
  if ((request.options?.delivery ?? delivery) !== delivery) {
    const detail = `job ${job.id}, which this command continues, is ${delivery}`;
    throw new PolarisError('SPEC_CONFLICT', `${detail}. Leave out --delivery, or start anew with --again`);
  }
  const controls = Object.entries(job.controls).filter(
    ([name, value]) => value !== null && (name !== 'pauseAfter' || job.trial === undefined),
  );
  const options = { ...Object.fromEntries(controls), ...request.options, delivery };
  return { ...defaultOptions({ ...request, options }, engine.cores), ...options };
}

/** Returns the label from which the last line repeats the number. */
function noteDoneBefore({ io }: Call, { job, obstacle }: Earlier, { rows, done }: ComparisonJson): object {
  if (done === 0 && !isUnfinished(job)) return {};
  const head = `${obstacle?.text ?? 'the input has changed'}, so all ${countOf(rows)} rows run`;
  const way = `${obstacle === null ? '--reuse' : '--reuse --amend'} runs only the others`;
  const before =
    done === 0 ? `${standingOf(job)} stays unfinished` : `job ${job.id} had done ${countOf(done)} of them, and ${way}`;
  printWarnings(io, { warnings: [`${head}; ${before}`] });
  return done === 0 ? {} : { [DONE_BEFORE_LABEL]: `${done} by ${job.id}` };
}

function nothingToAmend(job: JobJson): PolarisError {
  const detail = `the input differs from that of ${standingOf(job)} by more than a repair; nothing ran`;
  return new PolarisError('WRONG_STATE', `${detail}. Add --reuse to keep its rows, or leave out --amend to run all`);
}

function standingOf({ id, progress }: JobJson): string {
  return `job ${id}, with ${countOf(progress.done)} of ${pointsOf(progress.total)} done,`;
}
