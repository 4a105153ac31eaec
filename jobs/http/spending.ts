/**
 * Spending: each request of a task takes its turn at the limits of the job, and is settled from its answer (`spend`).
 *
 * The cost is known only afterwards. It is estimated from the size of the request, by the cost per byte of earlier ones. Until
 * there is one, the requests of a thread go one at a time.
 */
import { addUnits, byUnit, isAmount, NO_UNITS, parseAmount, type Units } from '../../src/base/spending.ts';
import type { TaskContext } from '../../src/jobtype/client.ts';
import { ONE_REQUEST, type Taken } from '../../src/jobtype/meter.ts';
import type { Answer } from '../../src/outbound/exchange.ts';
import type { Turn } from './caller.ts';
import type { Call } from './calls.ts';
import { type Content, find } from './fields.ts';
import type { HttpMetadata } from './metadata.ts';

/** Of the weight of earlier requests with each new one: about the last hundred count. */
const DECAY = 0.99;

export interface SpendingOptions {
  readonly task: TaskContext<unknown>;
  readonly spend: NonNullable<HttpMetadata['spend']>;
  readonly contentOf: (answer: Answer) => Content;
  readonly mask: (text: string) => string;
}

/** What the requests of a job have cost in this thread. */
interface History {
  readonly key: string;
  bytes: number;
  cost: Units;
}

let history: History | null = null;

export class Spending {
  readonly #options: SpendingOptions;
  readonly #history: History;
  readonly #nothing: Units;
  /** Resolves when the request that goes alone has ended. */
  #probe: Promise<void> | null = null;
  /** Why no answer has told its cost. */
  #unknownCost: string | null = null;

  constructor(options: SpendingOptions) {
    const key = JSON.stringify([options.task.job, options.spend]);
    if (history?.key !== key) history = { key, bytes: 0, cost: NO_UNITS };
    this.#options = options;
    this.#history = history;
    this.#nothing = byUnit(Object.keys(options.spend).map((unit) => [unit, 0]));
  }

  /** @throws the reason of the task's signal; an error that pauses the job, if answers do not tell their cost */
  async take({ url, body }: Call): Promise<Turn> {
    const { task, spend } = this.#options;
    while (this.#probe !== null) await this.#probe;
    const isProbe = this.#history.bytes === 0 && Object.keys(spend).length > 0;
    // A budget would never be reached.
    if (isProbe && this.#unknownCost !== null) throw task.pauseJob(this.#unknownCost);
    const endProbe = isProbe ? this.#beginProbe() : () => {};
    const bytes = url.href.length + (body?.length ?? 0);
    const estimate = isProbe ? NO_UNITS : addUnits(NO_UNITS, this.#history.cost, bytes / (this.#history.bytes || 1));
    try {
      const taken = await task.take({ ...ONE_REQUEST, ...estimate });
      return {
        refused: (waitMs) => taken.refused((waitMs ?? 0) / 1_000),
        end: (answer) => {
          this.#settle(taken, bytes, answer);
          endProbe();
        },
      };
    } catch (thrown) {
      endProbe();
      throw thrown;
    }
  }

  #beginProbe(): () => void {
    let resolve = () => {};
    this.#probe = new Promise((ended) => {
      resolve = ended;
    });
    return () => {
      this.#probe = null;
      resolve();
    };
  }

  #settle(taken: Taken, bytes: number, answer: Parameters<Turn['end']>[0]): void {
    if (answer === 'unsent') return taken.settle({ ...this.#nothing, requests: 0 });
    // The service may have done the work.
    if (answer === 'unanswered' || Object.keys(this.#nothing).length === 0) return;
    const cost = this.#costOf(answer);
    if (typeof cost !== 'string') {
      taken.settle(cost);
      this.#history.bytes = DECAY * this.#history.bytes + bytes;
      this.#history.cost = addUnits(cost, this.#history.cost, DECAY);
    } else if (answer.status >= 300) taken.settle(this.#nothing);
    else this.#unknownCost = cost;
  }

  /** Or why the answer does not tell it. */
  #costOf(answer: Answer): Units | string {
    const { spend, contentOf, mask } = this.#options;
    const content = contentOf(answer);
    let cost = NO_UNITS;
    for (const [unit, paths] of Object.entries(spend)) {
      for (const path of [paths].flat()) {
        const found = find(content, path, mask);
        const value = typeof found === 'string' ? null : found.value;
        const amount = typeof value === 'string' ? parseAmount(value) : value;
        if (!isAmount(amount)) {
          const why = typeof found === 'string' ? `: ${found}` : '';
          return `the answer has no amount at "${path}" for "spend.${unit}"${why}`;
        }
        cost = addUnits(cost, { [unit]: amount });
      }
    }
    return cost;
  }
}
