/**
 * The submit of a job whose command has an earlier one with another input: it takes over the done rows of that job after a repair or
 * with `--reuse`. Otherwise all rows run, and the user is told how many of them were done.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { must } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import type { SubmitOptions } from '../../client/polaris-client.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { plainText, pointsOf } from '../../protocol/api/message-text.ts';
import { countOf } from '../../protocol/api/point-names.ts';
import { hasEffects, isActive, isUnfinished } from '../../protocol/api/reuse.ts';
import { differencesOf, namesOf } from '../model/amendments.ts';
import type { Invocation } from '../model/backend.ts';
import { DONE_BEFORE_LABEL, type Earlier } from '../model/earlier.ts';
import type { RunClient } from '../model/host.ts';
import { forwardWarnings } from '../model/host.ts';
import type { Submission } from '../model/submission.ts';
import { defaultOptions } from '../model/submission.ts';
import { requireSameFiles } from '../versions/opened-files.ts';
import { withOwnLabels } from './run-labels.ts';
import { type Compared, chooseReused, compareWith, type Repetition, repetitionBeside } from './shared-rows.ts';

/** Between two polls of a job whose tasks end. They do so within seconds of a pause, or with the session of their worker. */
const POLL_MS = 100;

type Submit = (request: Submission) => Promise<JobJson>;

/** @param request with its id, and with the datasets that the engine has now. @throws as `submit` and `compare` */
export async function submitAfterEarlier(
  invocation: Invocation,
  request: Submission,
  submit: Submit,
): Promise<JobJson> {
  const { host, work } = invocation;
  const { earlier = [], isReuse, isAmend } = work;
  const labels: Record<string, string> = {};
  const runAll = (warning: string | undefined): Promise<JobJson> => {
    forwardWarnings(host, { warnings: warning === undefined ? [] : [warning] });
    return submit(withOwnLabels(invocation, request, null, labels));
  };
  const take = (one: Earlier, loose: boolean): Promise<JobJson> => {
    if (one.obstacle === null)
      return takeOver(
        invocation,
        one,
        withOwnLabels(invocation, { ...request, ...(loose && { loose }) }, one, labels),
        submit,
      );
    if (one.obstacle.refusal !== null) throw one.obstacle.refusal;
    return runAll(`${one.obstacle.text}, so no row of job ${one.job.id} is reused; with --amend they are`);
  };
  const [last] = earlier;
  if (last === undefined) {
    const none =
      isReuse && !work.isAgain && !work.isOutdated
        ? 'no earlier job of this command is known, so all rows run'
        : undefined;
    return runAll(work.warning ?? none);
  }
  // The submit compares the rows once more, so they are compared here only if there is something to decide.
  if (last.isWanted && earlier.length === 1 && !hasEffects(last.job) && !isAmend) return take(last, false);

  const compared = await compareAll(invocation, earlier, request);
  const isTaking = isReuse || last.isWanted;
  const repaired = compared.find(
    ({ isRepair, obstacle }) => isRepair && (obstacle === null || obstacle.refusal !== null),
  );
  const chosen = isTaking ? chooseReused(compared) : repaired;
  const repetition = isTaking || chosen !== undefined ? repetitionBeside(chosen, compared) : undefined;
  if (repetition !== undefined) {
    if (!isAmend) throw repetitionError(repetition, chosen);
    forwardWarnings(host, { warnings: [`${repetitionText(repetition)}, and they run again`] });
    labels[DONE_BEFORE_LABEL] = `${repetition.rows} by ${repetition.job.id}`;
  }
  if (chosen?.loose === true && chosen.obstacle === null && !isAmend) throw respelledError(chosen);
  if (chosen !== undefined) return take(chosen, chosen.loose);
  if (isTaking) return runAll('no earlier job of this command has these rows, so all rows run');
  if (isAmend) throw nothingToAmend(last.job);
  const [most] = compared.toSorted((one, other) => other.done - one.done);
  if (most === undefined || most.done === 0)
    return runAll(most?.isSameSource === true ? leftBehindText(most) : undefined);
  const way = `${most.obstacle === null && !most.loose ? '--reuse' : '--reuse --amend'} runs only the others`;
  const before = `${allRunText(most)}; job ${most.job.id} had done ${countOf(most.done)} of them, and ${way}`;
  labels[DONE_BEFORE_LABEL] = `${most.done} by ${most.job.id}`;
  return runAll(before);
}

/** Leaves out the jobs that have nothing to give, and those that cannot be compared unless their rows are wanted. */
async function compareAll(
  invocation: Invocation,
  earlier: readonly Earlier[],
  request: Submission,
): Promise<readonly Compared[]> {
  const compared: Compared[] = [];
  for (const one of earlier) {
    const { job, obstacle, isWanted } = one;
    const isUseless = job.progress.done === 0 || (obstacle !== null && !hasEffects(job) && !invocation.work.isReuse);
    if (isUseless && !isUnfinished(job) && !isWanted) continue;
    try {
      compared.push(await invocation.engine.withEarlier(one, () => compareWith(invocation, one, request)));
    } catch (thrown) {
      if (isWanted || !cannotCompare(thrown)) throw thrown;
      if (!isUnfinished(job) || !(one.isSameSource || hasEffects(job))) continue;
      const why = `the rows of ${statusOf(job)} cannot be compared (${thrown.detail})`;
      forwardWarnings(invocation.host, {
        warnings: [`the input has changed, and ${why}, so this is a new job over all rows`],
      });
    }
  }
  return compared;
}

function takeOver(invocation: Invocation, earlier: Earlier, request: Submission, submit: Submit): Promise<JobJson> {
  const { host, engine, work } = invocation;
  const { job, isWanted, run } = earlier;
  const amended = namesOf(differencesOf(job, work.request).filter(({ kind }) => kind === 'work')).join(', ');
  if (amended !== '')
    forwardWarnings(host, {
      warnings: [`the rows of job ${job.id} count as done, though it had another ${plainText(amended)}`],
    });
  return engine.withEarlier(earlier, async (client) => {
    if (run !== null && !work.isAmend) await requireSameFiles(run, job);
    const stopped = await stop(invocation, client, job.id);
    const isRepair = !isWanted && !work.isReuse;
    if (isRepair && run === null && isActive(job) && !(await compareWith(invocation, earlier, request)).isRepair) {
      throw new PolarisError(
        'WRONG_STATE',
        `job ${job.id} has meanwhile done rows that have changed, and was paused; nothing ran. Add --reuse to run the changed rows and the rest`,
      );
    }
    const options = isUnfinished(stopped) ? continuedOptions(invocation, stopped) : request.options;
    await engine.inherit?.(earlier, must(request.id, 'the id is chosen first'));
    return submit({ ...request, ...(options && { options }), reuse: job.id });
  });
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

/** Returns the job once none of its tasks runs. */
async function stop({ signal }: Invocation, client: RunClient, id: string): Promise<JobJson> {
  let job = await client.show(id);
  if (job.state === 'pending' || job.state === 'running') {
    await client.pause(id).catch((thrown: unknown) => {
      if (!(thrown instanceof PolarisError) || thrown.code !== 'WRONG_STATE') throw thrown;
    });
  }
  while (job.progress.leased > 0) {
    await sleep(POLL_MS, undefined, { signal }).catch(() => signal.throwIfAborted());
    job = await client.show(id);
  }
  return job;
}

/** As when a job is continued, what the command leaves out stays as it is. @throws PolarisError SPEC_CONFLICT */
function continuedOptions({ engine, work: { request } }: Invocation, job: JobJson): SubmitOptions {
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

function allRunText({ obstacle, rows }: Compared): string {
  return `${obstacle?.text ?? 'the input has changed'}, so all ${countOf(rows)} rows run`;
}

function leftBehindText(compared: Compared): string | undefined {
  if (!isUnfinished(compared.job)) return undefined;
  return `${allRunText(compared)}; ${statusOf(compared.job)} stays unfinished`;
}

function repetitionText({ job, rows }: Repetition): string {
  return `job ${job.id}, over another input, has done ${countOf(rows)} of the rows that are left to run`;
}

function repetitionError(repetition: Repetition, chosen: Compared | undefined): PolarisError {
  const why = chosen === undefined ? 'it is unfinished' : `only job ${chosen.job.id} can be reused`;
  const also = chosen?.obstacle == null ? '' : ` Also, ${chosen.obstacle.text}.`;
  const ways = 'Remove those rows from this input, or add --amend to run them again';
  return new PolarisError('WRONG_STATE', `${repetitionText(repetition)}, and ${why}; nothing ran.${also} ${ways}`);
}

function respelledError({ job, done }: Compared): PolarisError {
  return new PolarisError(
    'WRONG_STATE',
    `job ${job.id} has done ${countOf(done)} of these rows, but with another spelling of numbers or dates, or with other columns or --files; nothing ran. ` +
      'Add --amend to keep them as done, or --again (without --reuse) to run all rows',
  );
}

function nothingToAmend(job: JobJson): PolarisError {
  const detail = `the input differs from that of ${statusOf(job)} by more than a repair; nothing ran`;
  return new PolarisError('WRONG_STATE', `${detail}. Add --reuse to keep its rows, or leave out --amend to run all`);
}

function statusOf({ id, progress }: JobJson): string {
  return `job ${id}, with ${countOf(progress.done)} of ${pointsOf(progress.total)} done,`;
}
