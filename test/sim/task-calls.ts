/**
 * TaskCalls: the calls of one simulated task to a service with limits. They go on beside its points, for as long as its
 * code runs.
 */
import type { Prng } from '../../src/base/prng.ts';
import { ROWS_BEGUN, type Units } from '../../src/base/services/spending.ts';
import { Meter, type Taken } from '../../src/jobtype/meter.ts';
import type { Demand, TaskOrder } from '../../src/protocol/wire/messages.ts';
import { rowRateOf } from '../../src/state/model/metering.ts';
import type { AwakeTime } from './awake-time.ts';
import type { LimitChecker } from './limit-checker.ts';

/** Each call is one request, and has 1 to `tokensMax` tokens. Under a rate in rows, it has as many rows. */
export interface CallModel {
  /** Calls of a task that wait or are under way at once. */
  readonly width: number;
  readonly callMs: number;
  readonly tokensMax: number;
  /** The estimate of the tokens is so many times their real number. */
  readonly estimated: number;
}

export interface TaskCallsOptions {
  readonly order: TaskOrder;
  readonly model: CallModel;
  readonly scheduler: AwakeTime;
  readonly prng: Prng;
  readonly checker: LimitChecker;
  readonly send: (demand: Demand) => void;
}

export class TaskCalls {
  readonly #options: TaskCallsOptions;
  readonly #meter: Meter;
  #isStopped = false;

  constructor(options: TaskCallsOptions) {
    this.#options = options;
    this.#meter = new Meter(options.order, () => {
      if (!this.#isStopped) options.send(this.#meter.demand());
    });
    for (let count = 0; count < options.model.width; count++) this.#request();
  }

  admitted(calls: number): void {
    this.#meter.admitted(calls);
  }

  /** Returns what it has spent. */
  stop(): Units {
    this.#isStopped = true;
    this.#meter.stop();
    return this.#meter.spent;
  }

  #request(): void {
    const { order, model, prng, checker } = this.#options;
    const tokens = Math.round(model.tokensMax ** prng.next());
    const call = checker.requested(order, tokens);
    const rows = rowRateOf(order.options) && { [ROWS_BEGUN]: tokens };
    this.#meter.request({ requests: 1, tokens: tokens * model.estimated, ...rows }, (taken) => {
      if (taken === null) checker.dropped(call);
      else this.#answerLater(taken, tokens, checker.began(call));
    });
  }

  #answerLater(taken: Taken, tokens: number, retryAfterSeconds: number | null): void {
    const { scheduler, model } = this.#options;
    scheduler.after(model.callMs, () => {
      if (this.#isStopped) return;
      if (retryAfterSeconds !== null) taken.refused(retryAfterSeconds);
      taken.settle({ tokens });
      this.#request();
    });
  }
}
