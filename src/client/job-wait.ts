/**
 * Polls a job until it ends or stalls, or until one of its rows is done.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { PolarisError } from '../base/errors.ts';
import type { JobJson } from '../protocol/api/jobs.ts';
import type { JobState } from '../state/model/job-types.ts';
import { hasCause } from '../state/model/reasons.ts';
import type { JobReads } from './row-wait.ts';
import { isRowDone } from './row-wait.ts';
import type { Api } from './transport/api.ts';
import { jobPath } from './transport/api.ts';

/** Poll interval of `wait`. */
const WATCH_INTERVAL_MS = 250;

/** The tasks of a job that has paused itself still report their last points. `wait` gives them so long, since a call may hang. */
const LAST_REPORTS_MS = 5_000;

/** Jobs of a chain that each look at a waiting job follows, one request each. */
const FOLLOWED_MAX = 16;

const FINISHED: readonly JobState[] = ['done', 'failed', 'cancelled'];

export interface WaitOptions {
  /** Returns the job as soon as this row is done; with partitions, when all have applied it. */
  readonly row?: number;
  /** Time limit in milliseconds; none by default. */
  readonly timeoutMs?: number;
  /** This is called with the job at each look, including the last. A promise is awaited. */
  readonly onLook?: (job: JobJson) => void | Promise<void>;
  /** Resolves when to look again, after `waitMs` at most. By default the job is looked at every 250 ms. */
  readonly changed?: ((waitMs: number) => Promise<void>) | undefined;
  /**
   * Also returns a job that only a user can let continue: one that paused itself, with the cause in `reason`, because too
   * many points failed or the job that it follows did not succeed; and a pending one that follows a job which paused
   * itself. A job that a user paused is waited for. False by default.
   */
  readonly untilStalled?: boolean;
  /** Aborts the wait; the call rejects with the signal's reason. The job continues. */
  readonly signal?: AbortSignal;
}

interface WaitingClient extends JobReads {
  show(id: string): Promise<JobJson>;
}

export async function waitForJob(client: WaitingClient, api: Api, id: string, options: WaitOptions): Promise<JobJson> {
  const deadline = options.timeoutMs === undefined ? Number.POSITIVE_INFINITY : performance.now() + options.timeoutMs;
  const aim = options.row === undefined ? 'end' : `finish row ${options.row}`;
  let settledAt: number | undefined;
  for (;;) {
    const leftMs = deadline - performance.now();
    if (leftMs <= 0) throw new PolarisError('TIMED_OUT', `job ${id} did not ${aim} in time`);
    const timeoutMs = Math.min(api.timeoutMs, leftMs);
    const job = await api.get<JobJson>(jobPath(id), {
      timeoutMs,
      signal: options.signal,
      retriesUnreachable: true,
    });
    await options.onLook?.(job);
    if (options.row !== undefined && (await isRowDone(client, job, options.row))) return job;
    if (FINISHED.includes(job.state)) return job;
    if (options.untilStalled === true && (await isStalled(client, job))) {
      settledAt ??= Math.min(performance.now() + LAST_REPORTS_MS, deadline - 2 * WATCH_INTERVAL_MS);
      if (job.progress.leased === 0 || performance.now() >= settledAt) return job;
    }
    const restMs = Math.max(0, deadline - performance.now());
    if (options.changed !== undefined) {
      await options.changed(restMs);
      continue;
    }
    const pauseMs = Math.min(WATCH_INTERVAL_MS, restMs);
    await sleep(pauseMs, undefined, { signal: options.signal });
  }
}

/** Whether the job, or a job that it waits for, paused itself. */
async function isStalled(client: WaitingClient, job: JobJson): Promise<boolean> {
  let one = job;
  for (let followed = 0; followed < FOLLOWED_MAX; followed++) {
    if (one.state === 'paused') return !hasCause(one.reason, 'request', 'merge');
    const { after } = one.options;
    if (one.state !== 'pending' || typeof after !== 'string') return false;
    one = await client.show(after);
  }
  return false;
}
