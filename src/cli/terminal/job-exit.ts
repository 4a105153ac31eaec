/**
 * Waits for a job and turns its end into an exit code, for `submit --wait`, `wait` and `watch`.
 */

import { ERRORS, PolarisError } from '../../base/errors.ts';
import { hasCode } from '../../base/failures/expected-errors.ts';
import { isRowDone } from '../../client/row-wait.ts';
import { uncountedFlawTexts } from '../../protocol/api/end-texts.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import type { CodePaths } from '../../run/model/submission.ts';
import { flawsOf, hasSucceeded } from '../../state/model/success.ts';
import { printEndLines } from './end-lines.ts';
import { CLEAR_LINE } from './escape-codes.ts';
import { type CliClient, type CliIo, hint, withHintedReason } from './io.ts';
import { JobChanges } from './job-changes.ts';
import { commandLine, explainEnd } from './job-explanation.ts';
import { createProgressView, type ProgressView } from './job-progress.ts';
import { renderSeconds, stateText } from './render.ts';
import { WaitNotes } from './wait-notes.ts';

/** 128 + SIGINT, as in shells. */
export const EXIT_INTERRUPTED = 130;
const EXIT_CANCELLED = 1;
const EXIT_PAUSED = 7;
/** The timer of a request may fire a little before the end of the wait. */
const TIMER_SLACK_MS = 100;

/**
 * 0 succeeded, 3 failed or done without success, 1 cancelled, 7 paused, or pending because the job before it is.
 */
export function exitOf(job: JobJson): number {
  if (hasSucceeded(job)) return 0;
  if (job.state === 'paused' || job.state === 'pending') return EXIT_PAUSED;
  return job.state === 'failed' || job.state === 'done' ? ERRORS.FAILED_RANGES.exit : EXIT_CANCELLED;
}

/**
 * Stops at a job that paused itself, because only a user can let it continue. Ctrl-C ends the wait, not the job.
 * @throws PolarisError TIMED_OUT, NO_LEADER
 */
export async function waitForJob(
  io: CliIo,
  client: CliClient,
  id: string,
  options: {
    readonly timeoutMs: number | null;
    /** By default, the progress is shown on stderr. */
    readonly view?: ProgressView;
    /** Fetches the job after each of its events instead of polling. */
    readonly byEvents?: boolean;
    /** Waits only for this row. */
    readonly row?: number;
    readonly codePaths?: CodePaths | null;
  },
): Promise<{ readonly exit: number; readonly job: JobJson | null }> {
  const { signal, release } = io.interruptible();
  const { view = createProgressView(io) } = options;
  const changes = options.byEvents === true ? new JobChanges(client, id, signal) : null;
  // `job watch` has the reason on a line of its own.
  const notes = options.byEvents === true ? null : new WaitNotes(io, client);
  const until = options.timeoutMs === null ? null : io.now() + options.timeoutMs;
  let last: JobJson | undefined;
  try {
    const job = await client.wait(id, {
      signal,
      untilStalled: true,
      ...(options.row !== undefined && { row: options.row }),
      async onLook(seen) {
        last = seen;
        const shown = withHintedReason(io, seen);
        const note = (await notes?.noteFor(shown)) ?? '';
        if (note !== '') io.stderr.write(io.stderr.isTTY === true ? CLEAR_LINE + note : note);
        await view.show(shown);
      },
      ...(changes !== null && { changed: (waitMs: number) => changes.next(waitMs) }),
      ...(options.timeoutMs !== null && { timeoutMs: options.timeoutMs }),
    });
    view.end();
    const exit = options.row === undefined ? exitOf(job) : await exitAtRow(client, job, options.row);
    if (options.row === undefined || exit !== 0) await explainEnd(io, client, job, { codePaths: options.codePaths });
    printEndLines(io, job);
    return { exit, job };
  } catch (thrown) {
    view.end();
    if (last !== undefined && isEndOfWait(io, thrown, until)) {
      const time = renderSeconds((options.timeoutMs ?? 0) / 1_000);
      throw new PolarisError('TIMED_OUT', `job ${last.id} is still ${last.state} after ${time}`);
    }
    if (!signal.aborted) throw thrown;
    io.stderr.write(
      `The job continues.\n${commandLine(io, 'To follow it', 'watch', id)}${commandLine(io, 'To end it for good', 'cancel', id)}`,
    );
    return { exit: EXIT_INTERRUPTED, job: null };
  } finally {
    changes?.end();
    release();
  }
}

/**
 * Whether the error only means that the wait is over. The last poll gets only the remaining time, so its timeout says
 * nothing about the node.
 * @param until epoch ms
 */
function isEndOfWait(io: CliIo, thrown: unknown, until: number | null): boolean {
  const isOver = until !== null && io.now() >= until - TIMER_SLACK_MS;
  return isOver && hasCode(thrown, 'TIMED_OUT');
}

/** 0 if the row is done, whatever became of others; 3 if it is uncertain, skipped, or a flaw may concern it. */
async function exitAtRow(client: CliClient, job: JobJson, row: number): Promise<number> {
  if (!(await isRowDone(client, job, row))) return exitOf(job);
  if (flawsOf(job).length === 0) return 0;
  if (uncountedFlawTexts(job).length > 0) return ERRORS.FAILED_RANGES.exit;
  const { skipped = [], uncertain } = await client.verify(job.id);
  const ranges = [...uncertain, ...skipped.map(({ start, end }) => [start, end] as const)];
  return ranges.some(([start, end]) => start <= row && row < end) ? ERRORS.FAILED_RANGES.exit : 0;
}

/** Precedence of the exit codes of several jobs. States that need the user's action come first. */
const GRAVEST = [EXIT_PAUSED, ERRORS.FAILED_RANGES.exit, EXIT_CANCELLED];

/**
 * Waits for several jobs, one after another: all must end, so the order does not matter. Those that paused themselves
 * may be resumed while it waits for others. `jobs` is null after Ctrl-C.
 *
 * @param options `known` has jobs as they were before.
 * @throws PolarisError as `waitForJob`
 */
export async function waitForJobs(
  io: CliIo,
  client: CliClient,
  ids: readonly string[],
  options: { readonly timeoutMs: number | null; readonly known: readonly JobJson[] },
): Promise<{ readonly exit: number; readonly jobs: readonly JobJson[] | null }> {
  const { signal, release } = io.interruptible();
  const until = options.timeoutMs === null ? null : io.now() + options.timeoutMs;
  const ended = new Map(options.known.filter((job) => job.finishedAt !== null).map((job) => [job.id, job]));
  let open = ids.filter((id) => !ended.has(id));
  let stalled: JobJson[] = [];
  try {
    for (let isSettled = false; !isSettled; ) {
      stalled = [];
      for (const id of open) {
        const left = until === null ? {} : { timeoutMs: Math.max(1, until - io.now()) };
        const job = await client.wait(id, { signal, untilStalled: true, ...left });
        if (job.finishedAt === null) {
          stalled.push(job);
          continue;
        }
        ended.set(job.id, job);
        await reportAmongOthers(io, client, job);
      }
      // Some of the others may have been resumed while one ended.
      isSettled = stalled.length === open.length;
      open = stalled.map((job) => job.id);
    }
  } catch (thrown) {
    if (isEndOfWait(io, thrown, until)) {
      throw new PolarisError('TIMED_OUT', `only ${ended.size} of ${ids.length} jobs were seen to end in time`);
    }
    if (!signal.aborted) throw thrown;
    io.stderr.write(hint(io, 'The jobs continue: polaris job list --state running\n'));
    return { exit: EXIT_INTERRUPTED, jobs: null };
  } finally {
    release();
  }
  // Jobs that had ended before the wait have not been reported yet.
  for (const job of options.known.filter(({ finishedAt }) => finishedAt !== null)) {
    if (exitOf(job) === ERRORS.FAILED_RANGES.exit) await reportAmongOthers(io, client, job);
    else printEndLines(io, job, headingOf(job));
  }
  for (const job of stalled) await reportAmongOthers(io, client, job);
  const jobs = [...ended.values(), ...stalled];
  const exits = new Set(jobs.map(exitOf));
  return { exit: GRAVEST.find((exit) => exits.has(exit)) ?? 0, jobs };
}

async function reportAmongOthers(io: CliIo, client: CliClient, job: JobJson): Promise<void> {
  io.stderr.write(headingOf(job));
  await explainEnd(io, client, job);
  printEndLines(io, job);
}

function headingOf(job: JobJson): string {
  return `${plainText([job.id, stateText(job), job.title ?? ''].join(' ').trim())}\n`;
}

/** Runs a command that Ctrl-C may end. Returns its exit code. */
export async function untilInterrupted(io: CliIo, run: (signal: AbortSignal) => Promise<number>): Promise<number> {
  const { signal, release } = io.interruptible();
  try {
    return await run(signal);
  } catch (thrown) {
    if (signal.aborted) return EXIT_INTERRUPTED;
    throw thrown;
  } finally {
    release();
  }
}
