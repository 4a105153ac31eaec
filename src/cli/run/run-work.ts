/**
 * The steps of `polaris run`: read the input, find or submit the job, write its result while it runs, and end with the
 * proof.
 *
 * Invariants: stdout gets the result from its first row in every invocation, and nothing else · exit code 0 means that
 * the job is verified and that stdout has all of it · only such an exit makes the run over.
 */

import { ERRORS, PolarisError } from '../../base/errors.ts';
import { refuseWindows } from '../../base/system/platform.ts';
import { withMissingData } from '../../protocol/api/restored-jobs.ts';
import { clusterBackend } from '../../run/backends/cluster-backend.ts';
import { folderBackend } from '../../run/backends/folder-backend.ts';
import { catchUp, type Round } from '../../run/backfill/catch-up.ts';
import type { Backend, CutOff, Interruption, StopCause } from '../../run/model/backend.ts';
import { sameCommand } from '../../run/model/change-text.ts';
import type { TableForm } from '../../run/model/input.ts';
import type { Work } from '../../run/model/work.ts';
import { beginWork, withEngine, withPreviousJobs } from '../../run/run-steps.ts';
import { startJob, withRequest } from '../../run/start/job-start.ts';
import { dryRun } from '../job/job-dry-run.ts';
import { resultOptionsOf } from '../job/result-output.ts';
import { type CliArguments, durationOf, listOf, settingsOf } from '../terminal/command.ts';
import type { CliIo } from '../terminal/io.ts';
import { causeOf, exitAfter } from '../terminal/stops.ts';
import { withFormerBody } from '../upgrade/former-body.ts';
import { type CliInvocation, hostOf } from './cli-host.ts';
import { type Conclusion, conclude, stop } from './ending.ts';
import { type Followed, type FollowOptions, followJob } from './follow-job.ts';
import { startLine } from './proof.ts';
import { workOf } from './read-work.ts';
import { RepeatFilter } from './repeat-filter.ts';
import { RunScreen } from './run-screen.ts';
import { copyTaskOutput } from './task-output.ts';

const STOPPING: { readonly [cause in StopCause]: string } = {
  SIGINT: 'Stopping. Press Ctrl-C again to stop at once.',
  SIGTERM: 'Stopping after SIGTERM.',
  SIGHUP: 'Stopping after a hang-up.',
  SIGPIPE: 'Stopping, since stdout is closed.',
};

interface Outcome {
  readonly exit: number;
  /** This is absent if the command was stopped. */
  readonly ended?: Round & Pick<Conclusion, 'lasting'>;
}

interface WorkOptions extends FollowOptions {
  readonly warned: Set<string>;
  readonly isLikeInput: boolean;
  /** What the earlier rounds of `--catch-up` add to the last line. */
  readonly earlierNotes?: readonly string[];
}

/** Returns the exit code. */
export async function runWork(io: CliIo, args: CliArguments): Promise<number> {
  const allRows = args['all-rows'] === true;
  let options = {
    result: resultOptionsOf(io, args),
    allRows,
    timeoutMs: durationOf(args, 'timeout'),
    warned: new Set<string>(),
    isLikeInput: args['like-input'] === true,
  };
  const settings = settingsOf(io, args);
  if (args['on'] !== undefined && settings.url !== undefined)
    throw new PolarisError(
      'USAGE',
      '--on adds machines to a local run, and --url or POLARIS_URL names a cluster: choose',
    );
  if (settings.url === undefined) refuseWindows();
  const host = hostOf(io);
  const backend = settings.url === undefined ? folderBackend(host, settings) : await clusterBackend(host, settings);
  let work = await workOf(io, args, backend.scope);
  try {
    if (allRows && work.content === null)
      throw new PolarisError('USAGE', '--all-rows needs --input, or a list on stdin');
    if (options.isLikeInput) options = { ...options, result: resultOptionsOf(io, args, await formOfInput(work)) };
    work = await withFormerBody(host, backend, work, listOf(args, 'fields'));
    if (work.isDryRun)
      return await withEngine({ host, backend, work, signal: new AbortController().signal }, ({ engine }) => {
        engine.startWork();
        return withRequest(engine, work, async ({ id: _, ...request }) => {
          // A dry run prints the same warning about keys.
          await withOptionalKeys(options, work);
          return dryRun(io, engine.client, request, options.timeoutMs);
        });
      });
    if (args['catch-up'] === true) return await doRounds(io, backend, work, options);
    return (await findAndDo(io, backend, work, options)).exit;
  } catch (thrown) {
    // Release the files only for a local run, since a job on a cluster may go on.
    if (backend.scope === null) await work.files?.settle(host).catch(() => {});
    throw thrown;
  } finally {
    await work.files?.digests.dispose();
    await work.input?.dispose();
  }
}

/** Returns the exit code of `--catch-up`. Its rounds share one timeout. */
async function doRounds(io: CliIo, backend: Backend, work: Work, options: WorkOptions): Promise<number> {
  const endsAt = options.timeoutMs === null ? null : io.now() + options.timeoutMs;
  let incompleteExit: number = ERRORS.FAILED_RANGES.exit;
  const notes = new Set<string>();
  const hasCaughtUp = await catchUp(hostOf(io), backend, work, async (round) => {
    const timeoutMs = endsAt && Math.max(1, endsAt - io.now());
    const { exit, ended } = await findAndDo(io, backend, round, { ...options, timeoutMs, earlierNotes: [...notes] });
    for (const note of ended?.lasting ?? []) notes.add(note);
    if (exit === 0 && ended !== undefined) return ended;
    incompleteExit = exit;
    return null;
  });
  return hasCaughtUp ? 0 : incompleteExit;
}

function findAndDo(io: CliIo, backend: Backend, work: Work, options: WorkOptions): Promise<Outcome> {
  return withPreviousJobs(hostOf(io), backend, work, (found) => doWork(io, backend, found, options));
}

/** @throws PolarisError USAGE */
async function formOfInput({ input }: Work): Promise<TableForm> {
  const form = await input?.form();
  if (form != null) return form;
  throw new PolarisError('USAGE', '--like-input needs a table in a file, or on stdin with --type');
}

/** An abort ends the search for the keys, and is left to the caller. */
async function withOptionalKeys(options: WorkOptions, { input }: Work, signal?: AbortSignal): Promise<WorkOptions> {
  if (input === null || !options.isLikeInput || options.result.format !== 'jsonl') return options;
  const optionalKeys = await input
    .optionalKeys(signal)
    .catch((thrown) => (signal?.aborted ? [] : Promise.reject(thrown)));
  return optionalKeys.length === 0 ? options : { ...options, result: { ...options.result, optionalKeys } };
}

async function doWork(outside: CliIo, backend: Backend, work: Work, options: WorkOptions): Promise<Outcome> {
  const lastLine = `Stopped at once, so any calls in progress were cut off; ${sameCommand({ work })} continues.\n`;
  // Only a local run gets that last line, since a job on a cluster may go on.
  const { signal, release } = outside.interruptible('any-stop', backend.scope === null ? lastLine : undefined);
  const screen = new RunScreen(outside);
  const { io } = screen;
  signal.addEventListener('abort', () => {
    screen.end();
    io.stderr.write(`${STOPPING[causeOf(signal)]}\n`);
  });
  try {
    return await withEngine({ host: hostOf(io, options.warned), backend, work, signal }, (invocation) =>
      runJob({ ...invocation, io }, screen, options).finally(() => screen.end()),
    );
  } catch (thrown) {
    if (thrown !== signal.reason) throw thrown;
    return { exit: exitAfter(causeOf(signal)) };
  } finally {
    release();
  }
}

async function runJob(invocation: CliInvocation, screen: RunScreen, asked: WorkOptions): Promise<Outcome> {
  const { io, engine, signal } = invocation;
  const beganAt = io.now();
  const start = await startJob(invocation);
  const options = await withOptionalKeys(asked, invocation.work, signal);
  await engine.acceptChanges?.(start);
  if (signal.aborted)
    return { exit: await stop(invocation, start, causeOf(signal), (await engine.drain?.(start.job.id)) ?? null) };
  await beginWork(invocation, start, startLine(invocation, start));
  const { id } = start.job;
  const filter = new RepeatFilter(start.job);
  const finishOutput =
    start.how === 'stored'
      ? null
      : copyTaskOutput(engine.client, id, io.stderr, start.how === 'new' ? 0 : beganAt, filter);
  let followed: Followed | Interruption;
  let cutOff: CutOff | null = null;
  try {
    followed = await followJob(invocation, id, screen, options);
    screen.end();
    if (followed === 'timeout') io.stderr.write('The time of --timeout is over.\n');
    // What programs and Python print while they exit belongs before the last lines.
    if (typeof followed === 'string') cutOff = (await engine.drain?.(id)) ?? null;
    else await engine.closeKept?.();
  } catch (thrown) {
    throw withMissingData(thrown, [start.job]);
  } finally {
    // A cluster may not answer, and must not delay a stop.
    await finishOutput?.(engine.drain === undefined ? signal : new AbortController().signal);
  }
  if (typeof followed === 'string') return { exit: await stop(invocation, start, followed, cutOff) };
  const earlier = options.earlierNotes ?? [];
  const { exit, lasting } = await conclude(invocation, followed, start, filter, earlier);
  return { exit, ended: { job: followed.job, isStored: start.how === 'stored', lasting } };
}
