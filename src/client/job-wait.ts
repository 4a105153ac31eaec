/**
 * Polls a job until it ends or stalls, or until one of its rows is done.
 *
 * The leader holds each poll but the first for the interval, and answers as soon as the job ends.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { PolarisError } from '../base/errors.ts';
import { type JobJson, WAIT_HEADER } from '../protocol/api/jobs.ts';
import type { JobState } from '../state/model/job-types.ts';
import { hasCause } from '../state/model/reasons.ts';
import type { JobReads } from './row-wait.ts';
import { isRowDone } from './row-wait.ts';
import type { Api } from './transport/api.ts';
import { jobPath } from './transport/api.ts';
import type { TryOptions } from './transport/retries.ts';

/** Poll interval of `wait`. */
const WATCH_INTERVAL_MS = 250;

/** The limit on held polls of this process, since each occupies a connection. Further waits pause between polls. */
const HELD_MAX = 16;
let heldCount = 0;

/** Many waits of this process lengthen the interval, so that their polls leave the node time for the jobs. */
const POLLS_PER_SECOND_MAX = 2_000;
let waitCount = 0;

/** How long `wait` lets the tasks of a self-paused job report their last points. Bounded, since a call may hang. */
const LAST_REPORTS_MS = 5_000;

/** Maximum jobs of an `after` chain that one poll inspects, with one request each. */
const FOLLOWED_MAX = 16;

/** A timer with a longer delay fires at once. */
const TIMER_MS_MAX = 2 ** 31 - 1;

const FINISHED: readonly JobState[] = ['done', 'failed', 'cancelled'];

export interface WaitOptions {
  /** Returns the job as soon as this row is done; with partitions, when all have applied it. */
  readonly row?: number;
  /** Time limit in milliseconds; none by default. */
  readonly timeoutMs?: number;
  /** Called with the job after each poll, including the last. A returned promise is awaited. */
  readonly onLook?: (job: JobJson) => void | Promise<void>;
  /** Resolves when the next poll is due, after `waitMs` at most. By default the job is polled every 250 ms. */
  readonly changed?: ((waitMs: number) => Promise<void>) | undefined;
  /**
   * Stops waiting when the job needs a user's intervention; false by default. That is the case if the job paused
   * itself, because too many points failed or the job that it follows did not succeed (see `reason`). It also applies
   * to a pending job that follows a self-paused one. A pause by a user does not end the wait.
   */
  readonly untilStalled?: boolean;
  /** Aborts the wait; the call rejects with the signal's reason. The job continues. */
  readonly signal?: AbortSignal;
}

interface WaitingClient extends JobReads {
  show(id: string): Promise<JobJson>;
}

export async function waitForJob(client: WaitingClient, api: Api, id: string, options: WaitOptions): Promise<JobJson> {
  waitCount += 1;
  try {
    return await pollUntilEnd(client, api, id, options);
  } finally {
    waitCount -= 1;
  }
}

async function pollUntilEnd(client: WaitingClient, api: Api, id: string, options: WaitOptions): Promise<JobJson> {
  const deadline = options.timeoutMs === undefined ? Number.POSITIVE_INFINITY : performance.now() + options.timeoutMs;
  const aim = options.row === undefined ? 'end' : `finish row ${options.row}`;
  let settledAt: number | undefined;
  for (let isFirst = true; ; isFirst = false) {
    const polledAt = performance.now();
    const leftMs = deadline - polledAt;
    if (leftMs <= 0) throw new PolarisError('TIMED_OUT', `job ${id} did not ${aim} in time`);
    const timeoutMs = Math.min(api.timeoutMs, leftMs);
    const mayHold = options.changed === undefined && timeoutMs > 2 * WATCH_INTERVAL_MS && heldCount < HELD_MAX;
    const queuedMsMax = leftMs < TIMER_MS_MAX ? leftMs : undefined;
    const job = await poll(api, id, { timeoutMs, queuedMsMax, signal: options.signal }, mayHold && !isFirst);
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
    // A long interval leaves time for another poll before the deadline.
    const intervalMs = Math.max(WATCH_INTERVAL_MS, Math.min((1_000 * waitCount) / POLLS_PER_SECOND_MAX, restMs / 2));
    if (mayHold && isFirst && intervalMs === WATCH_INTERVAL_MS) continue;
    // Keep the interval even if the poll was not held, as behind a proxy that drops its header.
    const pauseMs = Math.min(intervalMs - (mayHold ? performance.now() - polledAt : 0), restMs);
    if (pauseMs >= 1) await sleep(pauseMs, undefined, { signal: options.signal });
  }
}

async function poll(api: Api, id: string, limits: TryOptions, isHeld: boolean): Promise<JobJson> {
  const options = { ...limits, retriesUnreachable: true };
  if (!isHeld) return api.get(jobPath(id), { ...options, queue: api.polls });
  heldCount += 1;
  try {
    const headers = { [WAIT_HEADER]: String(WATCH_INTERVAL_MS) };
    return await api.send('GET', jobPath(id), { ...options, headers, queue: null });
  } finally {
    heldCount -= 1;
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
