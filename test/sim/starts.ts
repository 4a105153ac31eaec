/**
 * SimStarts: the `preflight` and `plan` of simulated Masters. They take a random time, and during the faults some find an outage or
 * throw. Each plan has another range, and its number in the metadata, so that a checker can tell which one a job got.
 */
import type { Prng } from '../../src/base/prng.ts';
import type { StartOrder, StartResult } from '../../src/daemon/interfaces/env.ts';

const PREPARE_MS_MAX = 2_000;
const POINTS_MAX = 60;

export class SimStarts {
  isFaulty = false;
  readonly #prng: Prng;
  #count = 0;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  /** The result, and after how long it is there. */
  prepare({ plans }: StartOrder): { readonly ms: number; readonly result: StartResult } {
    const prng = this.#prng;
    const ms = prng.next() * PREPARE_MS_MAX;
    if (this.isFaulty && prng.chance(0.3)) return { ms, result: { kind: 'held', reason: 'the service is away' } };
    if (this.isFaulty && prng.chance(0.2)) return { ms, result: { kind: 'failed', error: 'the Master threw' } };
    const start = prng.integer(-POINTS_MAX, POINTS_MAX);
    const end = start + (prng.chance(0.2) ? 0 : prng.integer(1, POINTS_MAX));
    const plan = { start, end, input: null, inputName: null, stamp: null, metadata: `{"plan":${++this.#count}}` };
    return { ms, result: { kind: 'ready', plan: plans ? plan : null, warnings: [] } };
  }
}
