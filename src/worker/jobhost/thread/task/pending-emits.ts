/**
 * PendingEmits: the emits of one call of `work` that have not ended.
 *
 * A point with a pending `emit` waits for it, so code that does not await it loses no output. A point whose last `emit`
 * failed is not acknowledged.
 */

import { type Fidelity, isPlainRows, PlainRows } from '../../../../data/rows/plain-rows.ts';
import type { EmittedPoints, TaskData } from '../data/task-data.ts';
import type { Stopwatch } from './call-stopwatch.ts';
import type { CombinedEmits } from './combined-emits.ts';
import type { TaskState } from './task-state.ts';

/** Most emits end at once, and share this promise. */
const EMITTED = Promise.resolve();

export class PendingEmits {
  readonly #task: TaskState;
  readonly #stopwatch: Stopwatch;
  readonly #combined: CombinedEmits | null;
  readonly #pending = new Set<Promise<void>>();
  /** The error of the last emit for the current point. */
  #failure: { readonly thrown: unknown } | null = null;

  constructor(task: TaskState, stopwatch: Stopwatch, combined: CombinedEmits | null) {
    this.#combined = combined;
    this.#task = task;
    this.#stopwatch = stopwatch;
  }

  get isPending(): boolean {
    return this.#pending.size > 0;
  }

  /** Whether `settle` would neither wait nor throw. */
  get isSettled(): boolean {
    return this.#pending.size === 0 && this.#failure === null;
  }

  /** @param isInLoop false for the rows of a window, whose points are acknowledged one by one and in any order */
  emit(rows: unknown, points: EmittedPoints, isInLoop = false): Promise<void> {
    const task = this.#task;
    try {
      const emitting =
        isInLoop && this.#combined !== null
          ? combineInto(this.#combined, rows)
          : emitInto(task.requireData(), rows, points, task.fidelity);
      task.mistakes.emitted();
      task.cursor.hasOpenRows = true;
      if (emitting !== undefined) return this.#await(this.#stopwatch.excluding(emitting));
    } catch (thrown) {
      return Promise.reject(thrown);
    }
    this.#failure = null;
    return EMITTED;
  }

  /** Waits for pending emits. @throws the error of an emit that was not awaited */
  async settle(): Promise<void> {
    while (this.#pending.size > 0) await Promise.allSettled(this.#pending);
    if (this.#failure !== null) throw this.#failure.thrown;
  }

  /** Writes the combined rows of a call that has returned, as a further emit. The others must be settled. */
  flush(): void {
    const writing = this.#combined?.flush();
    // `settle` throws its error.
    if (writing !== undefined) this.#await(this.#stopwatch.excluding(writing)).catch(() => {});
  }

  async #await(emitting: Promise<void>): Promise<void> {
    this.#pending.add(emitting);
    try {
      await emitting;
      this.#failure = null;
    } catch (thrown) {
      this.#failure = { thrown };
      throw thrown;
    } finally {
      this.#pending.delete(emitting);
    }
  }
}

/** Like `emitInto`. */
function combineInto(combined: CombinedEmits, given: unknown): Promise<void> | undefined {
  try {
    return combined.emit(given);
  } catch (thrown) {
    return Promise.reject(thrown);
  }
}

/**
 * Emits rows, and returns a promise unless that is done at once. An error becomes a rejection, so that the emit counts
 * as pending until the code can know of the error.
 */
function emitInto(
  data: TaskData,
  given: unknown,
  points: EmittedPoints,
  fidelity: Fidelity,
): Promise<void> | undefined {
  try {
    if (data.emitUniform?.(given, fidelity, points)) return undefined;
    const isCopied = !isPlainRows(given) || given instanceof PlainRows;
    return data.emit(isCopied ? given : new PlainRows(given, fidelity), points);
  } catch (thrown) {
    return Promise.reject(thrown);
  }
}
