/**
 * KeptOutputs: tracks the progress of a stateless Master, which has no `state` and `restore`. Its job keeps all
 * outputs, so that a new instance of the Master can collect them from the beginning.
 *
 * The job may merge an output that was collected with one that was not. This class therefore copies the job's list
 * once, and then only adds new outputs to it. The original blobs stay readable for a while after a merge. If one is
 * gone, the fold fails, and a new instance starts over with the merged outputs.
 *
 * Invariant: each row of the job's outputs is either collected or waiting.
 */

import { firstFrom } from '../../base/search.ts';
import type { Output } from '../../state/model/job-types.ts';

export class KeptOutputs {
  #waiting: Output[];
  #rows = 0;
  #count = 0;
  #busyMs = 0;

  constructor(outputs: readonly Output[]) {
    this.#waiting = [...outputs];
  }

  /** The outputs that are not collected yet, sorted by their first point. */
  get waiting(): readonly Output[] {
    return this.#waiting;
  }

  /** The number of collected outputs. */
  get count(): number {
    return this.#count;
  }

  /** The number of collected rows. Unlike the number of outputs, it is not affected by merges. */
  get rows(): number {
    return this.#rows;
  }

  /** The time that the instance has spent collecting. */
  get busyMs(): number {
    return this.#busyMs;
  }

  /** Inserts the outputs of one report. They stay adjacent, since no other output can lie between them. */
  add(outputs: readonly Output[]): void {
    const [first] = outputs;
    if (first !== undefined) this.#waiting.splice(firstFrom(this.#waiting, first.start), 0, ...outputs);
  }

  collected(outputs: readonly Output[], ms: number): void {
    const done = new Set(outputs);
    this.#waiting = this.#waiting.filter((output) => !done.has(output));
    this.#count += outputs.length;
    this.#busyMs += ms;
    for (const { handle } of outputs) this.#rows += handle.rows;
  }
}
