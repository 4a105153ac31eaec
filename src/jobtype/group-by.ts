/**
 * groupBy(): a Master that groups everything a job emits by key.
 *
 * Tasks combine their rows before they store them (data/groups/combiner.ts), and the Master merges these partials in point
 * order. It saves no state, since that could be far larger than a state may be. The job keeps the partials instead.
 *
 * Every node loads this file when it starts; the code that needs Arrow is imported on demand.
 */
import type { RecordBatch } from 'apache-arrow';
import { type GroupsSpec, planGroups } from '../data/groups/group-spec.ts';
import type { Reducer } from '../data/groups/reducer.ts';
import { GROUPING, type Grouping } from './grouping.ts';
import { Master } from './master.ts';

/**
 * The Master class that `groupBy` returns. Export it as it is, or extend it with methods such as `plan` and
 * `broadcastTables`. A `finish` of your own gets the groups from `await super.finish()`.
 */
export interface GroupsMaster<Row = Record<string, unknown>> {
  new (): Omit<Master, 'collect' | 'state' | 'restore' | 'finish'> & {
    collect(rows: readonly object[] | RecordBatch): Promise<void>;
    finish(): Promise<Row[]>;
  };
  /** The class itself, for `const { Master } = groupBy(…)` as with `windows`. */
  readonly Master: GroupsMaster<Row>;
}

/**
 * Groups the rows that a job emits.
 *
 * ```ts
 * export class Orders {
 *   async work(task: TaskContext) {
 *     for await (const { row } of task.rows()) await task.emit(row);
 *   }
 * }
 *
 * export const Revenue = groupBy({
 *   keys: ['product'],
 *   aggregates: [
 *     { fn: 'count', as: 'orders' },
 *     { fn: 'sum', column: 'cents', as: 'revenue' },
 *   ],
 * });
 * ```
 *
 * The result has one row per group, with the keys and then the aggregates. Groups come in the order of their first
 * points, and neither tasks nor crashes change them.
 *
 * @throws PolarisError BAD_OPTION for an invalid specification
 */
export function groupBy<Row = Record<string, unknown>>(spec: GroupsSpec): GroupsMaster<Row> {
  const plan = planGroups(spec);
  return class Groups extends Master {
    static readonly Master: GroupsMaster<Row> = Groups;
    override readonly ordered = true;
    #reducer: Promise<Reducer> | null = null;

    static {
      const grouping: Grouping = {
        collect: Groups.prototype.collect,
        finish: Groups.prototype.finish,
        stored: async (master) => (await (master as Groups).#load()).stored(),
        loadCombiner: async () => {
          const { Combiner } = await import('../data/groups/combiner.ts');
          return () => new Combiner(plan);
        },
      };
      Object.defineProperty(Groups.prototype, GROUPING, { value: grouping });
    }

    override async collect(rows: readonly object[] | RecordBatch): Promise<void> {
      await (await this.#load()).collect(rows);
    }

    override async finish(): Promise<Row[]> {
      return (await (await this.#load()).rows()) as Row[];
    }

    #load(): Promise<Reducer> {
      this.#reducer ??= import('../data/groups/reducer.ts').then(({ Reducer }) => new Reducer(plan));
      return this.#reducer;
    }
  };
}
