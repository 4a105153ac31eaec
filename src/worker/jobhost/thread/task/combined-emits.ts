/**
 * CombinedEmits: takes the emits of one call of `work` for a Master of `groupBy`, and writes their groups instead.
 *
 * Invariants:
 * - The combiner holds only rows of unacknowledged points. It is written before any point is acknowledged, and dropped
 *   with a call that fails.
 * - An emit that throws has added nothing.
 * - Only an empty combiner is passed on to the next call.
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
  const combiners = new CombinerPool(newCombiner);
  return (task) => new CombinedEmits(task, combiners);
}

/** Keeps one combiner between calls, since its memory takes longer to allocate than to fill. */
class CombinerPool {
  readonly #newCombiner: () => Combiner;
  #spare: Combiner | null = null;

  constructor(newCombiner: () => Combiner) {
    this.#newCombiner = newCombiner;
  }

  take(): Combiner {
    const combiner = this.#spare ?? this.#newCombiner();
    this.#spare = null;
    return combiner;
  }

  giveBack(combiner: Combiner): void {
    if (!combiner.isOversized) this.#spare = combiner;
  }
}

export class CombinedEmits {
  readonly #task: TaskState;
  readonly #pool: CombinerPool;
  /** Null before the first emit, and after `flush`. */
  #combiner: Combiner | null = null;
  /** What the code emits. Null before its first row. */
  #form: 'rows' | 'batch' | null = null;
  /** The outputs load their writer with their first emit, and then write each one at once. */
  #isWriterLoaded = false;
  /** The next emit waits for this, since the outputs have no room. */
  #room: Promise<void> | undefined;

  constructor(task: TaskState, pool: CombinerPool) {
    this.#task = task;
    this.#pool = pool;
  }

  /** Like `TaskData.emit`. */
  emit(given: unknown): Promise<void> | undefined {
    this.#combiner ??= this.#pool.take();
    if (this.#isWriterLoaded && this.#combiner.isFull) this.write();
    const form = isPlainRows(given) ? 'rows' : 'batch';
    if (form !== this.#form) this.#begin(this.#combiner, given, form);
    else if (form === 'rows') this.#combiner.addRows(given as object);
    else this.#combiner.addBatches(batchesWithRows(given));
    if (!this.#isWriterLoaded) return this.#loadWriter();
    return this.#takeRoom();
  }

  /** Like `write`, but returns a promise if the outputs have no room. */
  flush(): Promise<void> | undefined {
    this.write();
    if (this.#combiner !== null) this.#pool.giveBack(this.#combiner);
    this.#combiner = null;
    return this.#takeRoom();
  }

  /** Writes the groups into the outputs. No emit may be pending. If it throws, the groups are still held. */
  write(): void {
    if (this.#form === null || this.#combiner === null || this.#combiner.isEmpty) return;
    const output = this.#combiner.output(this.#form);
    const rows = this.#form === 'rows' ? new PlainRows(output, this.#task.fidelity) : output;
    this.#room = this.#task.requireData().emit(rows, this.#points());
    this.#combiner.clear();
  }

  /** Adds an emit of a new form, which only an empty one may have after the first row. */
  #begin(combiner: Combiner, given: unknown, form: 'rows' | 'batch'): void {
    const batches = form === 'batch' ? batchesWithRows(given) : null;
    if ((batches ?? (Array.isArray(given) ? given : [given])).length === 0) return;
    if (this.#form !== null) throw mixedWithArrow();
    if (batches === null) combiner.addRows(given as object);
    else combiner.addBatches(batches);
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
