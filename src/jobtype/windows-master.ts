/**
 * windows(): a Master that aggregates everything a job emits into windows of event time.
 *
 * Outputs are collected in the order of their points, because whether a row is late depends on the rows before it. The
 * state consists of the open windows and the results of closed ones, so the next leader continues from there, and the
 * result has each window once.
 *
 * Every node loads this file when it starts; the code that needs Arrow is imported with the first batch.
 */
import type { RecordBatch } from 'apache-arrow';
import { DROPPED_ROWS, type DroppedRows, READS_STREAM } from '../base/tables/dropped-rows.ts';
import type { CollectedWindows } from '../data/windows/collected-windows.ts';
import type { WindowsSpec } from '../data/windows/window-spec.ts';
import { Master, TAKES_BATCHES } from './master.ts';

/**
 * The Master class that `windows` returns. Export it as it is, or extend it with `plan`, `onProgress` or `onComplete`.
 */
export interface WindowsMaster {
  new (): Omit<Master, 'collect' | 'state' | 'restore' | 'finish'> & {
    collect(batch: RecordBatch): Promise<void>;
    state(): Promise<RecordBatch[]>;
    restore(batches: readonly RecordBatch[]): Promise<void>;
    finish(): Promise<RecordBatch[]>;
  };
}

/** What `windows` returns: the Master, and the function that its tasks may aggregate with. */
export interface WindowedJob {
  /**
   * Aggregates rows within a task, so that the task emits a few partial windows instead of all rows. Not with
   * `late: 'side'` or `'fire'`, because a partial window does not say which of its rows was late.
   *
   * @throws PolarisError BAD_WINDOWS when the columns do not match the specification.
   */
  partial(rows: RecordBatch): Promise<RecordBatch>;
  /** Merges the emitted rows or partial windows into the result. */
  readonly Master: WindowsMaster;
}

const importCollectedWindows = () => import('../data/windows/collected-windows.ts');

/**
 * Aggregates the outputs of a job into windows of event time, by key.
 *
 * ```ts
 * // Orders and revenue per product and minute. Rows have the columns at, product and cents.
 * const revenue = windows({
 *   time: 'at',
 *   keys: ['product'],
 *   window: tumbling(60_000), // or sliding(60_000, 10_000), or session(30_000)
 *   aggregates: [
 *     { fn: 'count', as: 'orders' },
 *     { fn: 'sum', column: 'cents', as: 'revenue' },
 *   ],
 *   allowedLatenessMs: 5_000,
 * });
 *
 * export class Orders extends Client {
 *   override async work(task: TaskContext) {
 *     for await (const { batch } of task.batches()) await task.emit(await revenue.partial(batch));
 *   }
 * }
 *
 * export const Revenue = revenue.Master;
 * ```
 *
 * The result has the columns `window_start` and `window_end`, the keys, the aggregates, and `late`, which is true if
 * some rows arrived after the end of the window. A late row joins its window, unless `late` is given or the job reads a
 * stream. Then a row that is later than `allowedLatenessMs` is dropped. With `late: 'fire'` it is a window of its own
 * instead, marked in the column `alone`; with `late: 'side'` it follows the windows unchanged, marked in the column
 * `aside`.
 *
 * An invalid specification fails with BAD_WINDOWS: at the first batch, or some thousand rows later if it names a
 * column that has had no value.
 */
export function windows(spec: WindowsSpec): WindowedJob {
  return {
    partial: async (rows) => (await importCollectedWindows()).encodePartial(spec, rows),
    Master: class WindowsMaster extends Master {
      static readonly [TAKES_BATCHES] = true;
      override readonly ordered = true;
      [READS_STREAM] = false;
      #windows: CollectedWindows | null = null;

      override async collect(batch: RecordBatch): Promise<void> {
        (await this.#load()).add(batch);
      }

      override async state(): Promise<RecordBatch[]> {
        return (await this.#load()).state();
      }

      override async restore(batches: readonly RecordBatch[]): Promise<void> {
        (await this.#load()).restore(batches);
      }

      override async finish(): Promise<RecordBatch[]> {
        return (await this.#load()).finish();
      }

      get [DROPPED_ROWS](): DroppedRows | undefined {
        return this.#windows?.dropped;
      }

      async #load(): Promise<CollectedWindows> {
        this.#windows ??= new (await importCollectedWindows()).CollectedWindows(spec, this[READS_STREAM]);
        return this.#windows;
      }
    },
  };
}
