/**
 * CombinedEmits: takes the emits of one call of `work` for a Master of `groupBy`, and writes their groups instead.
 *
 * Invariants:
 * - The combiner holds only rows of unacknowledged points. It is written before any point is acknowledged, and dropped
 *   with a call that fails.
 * - An emit that throws has added nothing.
 */

import type { Combiner } from '../../../../data/groups/combiner.ts';
import { isPlainRows, mixedWithArrow, PlainRows } from '../../../../data/rows/plain-rows.ts';
import type { Grouping } from '../../../../jobtype/grouping.ts';
import { batchesWithRows } from '../data/plain-batches.ts';
import type { EmittedPoints } from '../data/task-data.ts';
import type { TaskState } from './task-state.ts';

/** Returns what a task needs to combine its rows for this Master. */
export async function combineFor(grouping: Grouping): Promise<(task: TaskState) => CombinedEmits> {
  const newCombiner = await grouping.loadCombiner();
  return (task) => new CombinedEmits(task, newCombiner());
}

export class CombinedEmits {
  readonly #task: TaskState;
  readonly #combiner: Combiner;
  /** What the code emits. Null before its first row. */
  #form: 'rows' | 'batch' | null = null;
  /** The outputs load their writer with their first emit, and then write each one at once. */
  #isWriterLoaded = false;
  /** The next emit waits for this, since the outputs have no room. */
  #room: Promise<void> | undefined;

  constructor(task: TaskState, combiner: Combiner) {
    this.#task = task;
    this.#combiner = combiner;
  }

  /** Like `TaskData.emit`. */
  emit(given: unknown): Promise<void> | undefined {
    if (this.#isWriterLoaded && this.#combiner.isFull) this.write();
    const form = isPlainRows(given) ? 'rows' : 'batch';
    if (form !== this.#form) this.#begin(given, form);
    else if (form === 'rows') this.#combiner.addRows(given as object);
    else this.#combiner.addBatches(batchesWithRows(given));
    if (!this.#isWriterLoaded) return this.#loadWriter();
    return this.#takeRoom();
  }

  /** Like `write`, but returns a promise if the outputs have no room. */
  flush(): Promise<void> | undefined {
    this.write();
    return this.#takeRoom();
  }

  /** Writes the groups into the outputs. No emit may be pending. If it throws, the groups are still held. */
  write(): void {
    if (this.#form === null || this.#combiner.isEmpty) return;
    const output = this.#combiner.output(this.#form);
    const rows = this.#form === 'rows' ? new PlainRows(output, this.#task.fidelity) : output;
    this.#room = this.#task.requireData().emit(rows, this.#points());
    this.#combiner.clear();
  }

  /** Adds an emit of a new form, which only an empty one may have after the first row. */
  #begin(given: unknown, form: 'rows' | 'batch'): void {
    const batches = form === 'batch' ? batchesWithRows(given) : null;
    if ((batches ?? (Array.isArray(given) ? given : [given])).length === 0) return;
    if (this.#form !== null) throw mixedWithArrow();
    if (batches === null) this.#combiner.addRows(given as object);
    else this.#combiner.addBatches(batches);
    this.#form = form;
  }

  #takeRoom(): Promise<void> | undefined {
    const room = this.#room;
    this.#room = undefined;
    return room;
  }

  #loadWriter(): Promise<void> | undefined {
    const loading = this.#task.requireData().emit(new PlainRows([]), this.#points());
    this.#isWriterLoaded = loading === undefined;
    return loading?.then(() => {
      this.#isWriterLoaded = true;
    });
  }

  #points(): EmittedPoints {
    const { acknowledged, begun } = this.#task.cursor;
    return { start: acknowledged, end: begun, since: acknowledged };
  }
}
