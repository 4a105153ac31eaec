/**
 * ThrottleMonitor: polls the throttle hooks of jobs. A hook is a user's command or URL that says whether the job may
 * run.
 *
 * Only the leader polls. Under a new leader and after each pause, a job is held until its hook allows it. A hook that
 * allows the job is polled at its configured interval. Otherwise it is polled with exponential back-off and jitter, so
 * that an overloaded system does not get the requests of all jobs at once.
 *
 * A held job gets no grants, and its tasks are recalled if their code takes points one by one. Programs are not
 * stopped.
 */
import type { Prng } from '../../base/prng.ts';
import type { JobId } from '../../base/types.ts';
import type { Clock } from '../../protocol/interfaces/env.ts';
import type { HookClient } from '../../protocol/interfaces/hook-client.ts';
import { type HookRight, hiddenCause, rightOf } from '../../state/model/hook-rights.ts';
import type { Throttle } from '../../state/model/job-types.ts';
import type { JobView } from '../../state/model/views.ts';
import { backOffMs } from './retry-backoff.ts';
import { askHook, type Hold } from './throttle-hook.ts';

/** Upper limit for the delay between requests while a job is held. */
export const THROTTLE_HOLD_MS_MAX = 60_000;
/** The limit on concurrent requests to hooks. */
export const THROTTLES_ASKING_MAX = 16;

const NOT_ASKED = 'its hook has not answered yet';

interface Watch {
  readonly job: JobId;
  readonly namespace: string;
  readonly hook: Throttle;
  hold: Hold;
  /** Whether `hold` quotes the hook's response, which only users with the right to call such hooks may see. */
  wasCalled: boolean;
  /** The number of consecutive responses that have held the job. */
  holds: number;
  askAt: number;
  asking: boolean;
}

export interface ThrottleMonitorOptions {
  readonly clock: Clock;
  readonly prng: Prng;
  readonly hooks: HookClient;
  /** Called when a job is held for the first time or allowed again. */
  readonly changed: (job: JobId) => void;
}

export class ThrottleMonitor {
  readonly #options: ThrottleMonitorOptions;
  readonly #watches = new Map<JobId, Watch>();
  #asking = 0;

  constructor(options: ThrottleMonitorOptions) {
    this.#options = options;
  }

  /** Starts or stops polling the job's hook, according to the job's state. */
  follow({ spec, state }: JobView): void {
    const { id: job, namespace, options } = spec;
    if (options.throttle === null) return;
    if (state !== 'pending' && state !== 'running') this.#watches.delete(job);
    else if (!this.#watches.has(job)) {
      const unasked = { hold: NOT_ASKED, wasCalled: false, holds: 0, askAt: 0, asking: false };
      this.#watches.set(job, { job, namespace, hook: options.throttle, ...unasked });
    }
  }

  forget(job: JobId): void {
    this.#watches.delete(job);
  }

  /** Returns why a job is held; null if it is not. */
  hold(job: JobId, rights: readonly HookRight[] = []): Hold {
    const watch = this.#watches.get(job);
    if (watch === undefined || watch.hold === null) return null;
    const right = rightOf(watch.hook);
    return `held by the throttle: ${watch.wasCalled && !rights.includes(right) ? hiddenCause(right) : watch.hold}`;
  }

  /** Asks the hooks that are due, except those of jobs that cannot be granted anyway (`isIdle`). */
  tick(isIdle: (job: JobId) => boolean): void {
    const now = this.#options.clock.now();
    for (const watch of this.#watches.values()) {
      if (this.#asking >= THROTTLES_ASKING_MAX) return;
      if (watch.asking || now < watch.askAt || isIdle(watch.job)) continue;
      // Move the job to the end of the map, so that hooks are polled round robin when the limit is reached.
      this.#watches.delete(watch.job);
      this.#watches.set(watch.job, watch);
      this.#ask(watch);
    }
  }

  close(): void {
    this.#watches.clear();
  }

  #ask(watch: Watch): void {
    watch.asking = true;
    this.#asking++;
    askHook(this.#options.hooks, { id: watch.job, namespace: watch.namespace }, watch.hook, (hold, wasCalled) => {
      this.#asking--;
      watch.asking = false;
      watch.wasCalled = wasCalled;
      if (this.#watches.get(watch.job) === watch) this.#answered(watch, hold);
    });
  }

  #answered(watch: Watch, hold: Hold): void {
    const { clock, changed } = this.#options;
    const wasHeld = watch.hold !== null;
    watch.hold = hold;
    watch.holds = hold === null ? 0 : watch.holds + 1;
    watch.askAt = clock.now() + this.#delayOf(watch);
    if (hold === null ? wasHeld : watch.holds === 1) changed(watch.job);
  }

  #delayOf({ hook: { intervalMs }, holds }: Watch): number {
    if (holds === 0) return intervalMs;
    return backOffMs(this.#options.prng, holds, Math.max(intervalMs, THROTTLE_HOLD_MS_MAX), intervalMs);
  }
}
