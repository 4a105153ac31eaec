/**
 * EmittedWindows: closed windows that have not been fetched yet, in the order in which they were emitted.
 *
 * Windows that one row closes are sorted by due time, start and keys. So the order depends on the rows only, not on the
 * order of the due queue.
 */

import type { RecordBatch } from 'apache-arrow';
import { combine, compareKeys, emptyLayer, type Layer } from './open-windows.ts';
import { buildBatch, type Cell } from './window-columns.ts';
import type { WindowsPlan } from './window-plan.ts';

interface WindowResult {
  /** Watermark at which the window was due. */
  readonly moment: number;
  readonly start: number;
  readonly end: number;
  readonly keys: readonly Cell[];
  /** The window has late rows. It replaces an earlier result of the same window, if there is one. */
  readonly late: boolean;
  /** The window consists of one row that was too late, with the policy `fire`. */
  readonly alone: boolean;
}

export class EmittedWindows {
  readonly #plan: WindowsPlan;
  readonly #emitted: Cell[][] = [];
  #step: (WindowResult & { readonly results: readonly Cell[] })[] = [];

  constructor(plan: WindowsPlan) {
    this.#plan = plan;
  }

  get count(): number {
    return this.#emitted.length + this.#step.length;
  }

  /** Emits the combined result of these layers. @throws PolarisError SUM_OVERFLOW. */
  emit(window: WindowResult, layers: readonly Layer[]): void {
    const results = layers.reduce(combine, emptyLayer(this.#plan)).accumulators.map((total) => total.result());
    this.#step.push({ ...window, results });
  }

  /** Ends the processing of one row, and sorts the windows that it closed. */
  endStep(): void {
    if (this.#step.length === 0) return;
    this.#step.sort(
      (left, right) => left.moment - right.moment || left.start - right.start || compareKeys(left.keys, right.keys),
    );
    for (const { start, end, keys, results, late, alone } of this.#step) {
      // Only the policy `fire` has a column for `alone`.
      this.#emitted.push([start, end, ...keys, ...results, late, alone]);
    }
    this.#step = [];
  }

  take(): RecordBatch {
    return buildBatch(this.#plan.output, this.#emitted.splice(0));
  }
}
