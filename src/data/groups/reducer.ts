/**
 * Reducer: merges all that the tasks of a job have emitted, in point order. That is usually partials, but rows where a
 * worker does not combine: on a runner, in a test, and where each point is acknowledged alone.
 *
 * It merges in its own thread while the groups are few. From then on, threads share the work (reducer-threads.ts).
 */
import type { Data, RecordBatch } from 'apache-arrow';
import { columnsIn } from '../arrow/column-builder.ts';
import { kindOf } from '../arrow/column-type.ts';
import { tableRows } from '../rows/original-rows.ts';
import { Combiner } from './combiner.ts';
import { checkResult, resultRows, storedResult } from './group-result.ts';
import type { GroupPlan } from './group-spec.ts';
import { GroupTable } from './group-table.ts';
import { PARTIAL_COLUMN } from './partial-column.ts';
import { ReducerThreads, type Spreading, usualSpreading } from './reducer-threads.ts';

type Row = Record<string, unknown>;

export class Reducer {
  readonly #plan: GroupPlan;
  readonly #spreading: Spreading;
  /** Has the rows since the last partial. */
  readonly #combiner: Combiner;
  #groups: GroupTable | ReducerThreads;
  /** The last call. A subclass of the Master may not have awaited it. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(plan: GroupPlan, spreading = usualSpreading()) {
    this.#plan = plan;
    this.#spreading = spreading;
    this.#combiner = new Combiner(plan);
    this.#groups = new GroupTable(plan);
  }

  /**
   * The batch may change once this has resolved.
   * @throws PolarisError BAD_DATA. All later calls then throw it too
   */
  collect(emitted: RecordBatch | readonly object[]): Promise<void> {
    return this.#inTurn(async () => {
      if (Array.isArray(emitted)) return this.#collectRows(emitted);
      const batch = emitted as RecordBatch;
      const partials = columnsIn(batch).find(({ field }) => field.name === PARTIAL_COLUMN)?.data;
      if (partials !== undefined) return this.#collectRows(rowsOfPartials(partials) ?? tableRows(batch));
      this.#combiner.addBatches([batch]);
      if (this.#combiner.isFull) await this.#mergeCombined();
    });
  }

  /** @throws PolarisError BAD_DATA */
  async rows(): Promise<Row[]> {
    return resultRows(await this.#table());
  }

  /** Like `rows`, in the form that is stored fastest. */
  async stored(): Promise<Iterable<RecordBatch | Row[]>> {
    return storedResult(await this.#table());
  }

  #inTurn<T>(call: () => Promise<T>): Promise<T> {
    const result = this.#last.then(call);
    this.#last = result;
    return result;
  }

  async #collectRows(rows: readonly unknown[]): Promise<void> {
    for (const row of rows) {
      const partial = (row as Row | null)?.[PARTIAL_COLUMN];
      if (partial instanceof Uint8Array) {
        await this.#mergeCombined();
        await this.#merge(partial);
      } else {
        this.#combiner.addRows([row]);
        if (this.#combiner.isFull) await this.#mergeCombined();
      }
    }
  }

  async #mergeCombined(): Promise<void> {
    if (this.#combiner.isEmpty) return;
    for (const partial of this.#combiner.partials()) await this.#merge(partial);
    this.#combiner.clear();
  }

  async #merge(partial: Uint8Array): Promise<void> {
    const groups = this.#groups;
    const { threads, groupsMin } = this.#spreading;
    if (groups instanceof GroupTable && threads > 1 && groups.count >= groupsMin) {
      this.#groups = new ReducerThreads(this.#plan, threads);
      for (const earlier of groups.partials()) await this.#groups.merge(earlier);
    }
    await this.#groups.merge(partial);
  }

  #table(): Promise<GroupTable> {
    return this.#inTurn(async () => {
      await this.#mergeCombined();
      if (this.#groups instanceof ReducerThreads) this.#groups = await this.#groups.gather();
      checkResult(this.#groups);
      return this.#groups;
    });
  }
}

/** Returns rows with views of the partials. Null if the batch also has rows that no task has combined. */
function rowsOfPartials({ type, length, nullCount, values, valueOffsets }: Data): Row[] | null {
  if (kindOf(type) !== 'binary' || nullCount > 0 || !(valueOffsets instanceof Int32Array)) return null;
  return Array.from({ length }, (_, at) => ({
    [PARTIAL_COLUMN]: values.subarray(valueOffsets[at], valueOffsets[at + 1]),
  }));
}
