/**
 * ReducerThreads: merges partials in several threads, of which each owns one hash partition of the keys.
 *
 * Every thread gets every partial, in shared memory, and skips the keys of the others. The keys of all partials are
 * numbered through, and a thread records the number at which each of its groups began. These *ranks* restore the order
 * of the groups at the end.
 */
import { availableParallelism } from 'node:os';
import { Worker } from 'node:worker_threads';
import { builtPath } from '../../base/system/package.ts';
import type { GroupPlan } from './group-spec.ts';
import { GroupTable, type OpenPartial } from './group-table.ts';
import { KeyList } from './key-list.ts';
import type { HashPartition } from './key-table.ts';

/** Below this many groups, one thread merges faster than others start and hand their groups back. */
const SPREAD_GROUPS_MIN = 1_000_000;
/** More threads would wait for the one that reads the outputs. */
const REDUCER_THREADS_MAX = 4;
/** The limit on partials that wait for a thread, each of at most a few MiB. */
const WAITING_PARTIALS_MAX = 32;

/** When a reducer starts threads, and how many. */
export interface Spreading {
  readonly threads: number;
  readonly groupsMin: number;
}

export interface ReducerSetup {
  readonly plan: GroupPlan;
  readonly partition: HashPartition;
}

/** The groups of one thread. It answers the order `null` with them, and a partial with null. */
export interface RankedGroups {
  readonly partials: readonly Uint8Array[];
  readonly ranks: Float64Array;
}

/** The threads leave half of the cores to the tasks of the leader's node. */
export function usualSpreading(): Spreading {
  return { threads: Math.min(REDUCER_THREADS_MAX, availableParallelism() >> 1), groupsMin: SPREAD_GROUPS_MIN };
}

/** Ends the threads of a Master that was replaced before it had finished. */
const abandoned = new FinalizationRegistry<readonly ReducerThread[]>((threads) => {
  for (const thread of threads) thread.end();
});

export class ReducerThreads {
  readonly #plan: GroupPlan;
  readonly #threads: readonly ReducerThread[];
  /** Resolves for each partial in progress when all threads have merged it. */
  readonly #waiting: Promise<unknown>[] = [];

  constructor(plan: GroupPlan, count: number) {
    this.#plan = plan;
    this.#threads = Array.from(
      { length: count },
      (_, index) => new ReducerThread({ plan, partition: { index, count } }),
    );
    abandoned.register(this, this.#threads);
  }

  /** Resolves when there is room for the next partial. @throws the error of a thread, maybe for an earlier partial */
  async merge(partial: Uint8Array): Promise<void> {
    const shared = new Uint8Array(new SharedArrayBuffer(partial.length));
    shared.set(partial);
    const merged = Promise.all(this.#threads.map((thread) => thread.ask(shared)));
    // A failed thread also fails all later orders, so its error is not lost.
    merged.catch(() => {});
    if (this.#waiting.push(merged) > WAITING_PARTIALS_MAX) await this.#waiting.shift();
  }

  /** Ends the threads, and returns their groups in one table. */
  async gather(): Promise<GroupTable> {
    const asked = Promise.all(this.#threads.map((thread) => thread.ask(null) as Promise<RankedGroups>));
    const answers = await asked.finally(() => {
      for (const thread of this.#threads) thread.end();
    });
    const table = new GroupTable(this.#plan);
    const cursors = answers.map((answer) => new RankCursor(table, answer));
    const count = answers.reduce((sum, { ranks }) => sum + ranks.length, 0);
    table.keys.reserve(count);
    while (table.count < count) {
      let next = cursors[0]!;
      for (let at = 1; at < cursors.length; at++) if (cursors[at]!.rank < next.rank) next = cursors[at]!;
      next.move();
    }
    return table;
  }
}

/** Moves the groups of one thread into the table, one at a time. No other thread has their keys. */
class RankCursor {
  /** The rank of the next group, or Infinity. */
  rank: number;
  readonly #table: GroupTable;
  readonly #partials: Uint8Array[];
  readonly #ranks: Float64Array;
  #movedCount = 0;
  #open: OpenPartial | null = null;
  readonly #keys: KeyList;
  /** What group each key of the open partial has become, and how many of them were moved. */
  #groups = new Int32Array(0);
  #at = 0;

  constructor(table: GroupTable, { partials, ranks }: RankedGroups) {
    this.#table = table;
    this.#partials = partials as Uint8Array[];
    this.#ranks = ranks;
    this.#keys = new KeyList(table.plan.keys);
    this.rank = ranks[0] ?? Number.POSITIVE_INFINITY;
  }

  move(): void {
    const table = this.#table;
    if (this.#open === null) {
      this.#open = table.open(this.#partials.shift()!, this.#keys);
      this.#groups = new Int32Array(this.#keys.count);
      this.#at = 0;
    }
    this.#groups[this.#at] = table.count;
    table.keys.append(this.#keys, this.#at++);
    this.rank = ++this.#movedCount < this.#ranks.length ? this.#ranks[this.#movedCount]! : Number.POSITIVE_INFINITY;
    if (this.#at < this.#groups.length) return;
    table.mergeAggregates(this.#groups, this.#open);
    this.#open = null;
  }
}

/** One thread, which answers its orders in turn. It keeps the process alive only while it has any. */
class ReducerThread {
  readonly #worker: Worker;
  readonly #pending: { readonly resolve: (answer: unknown) => void; readonly reject: (error: Error) => void }[] = [];
  #failure: Error | null = null;

  constructor(setup: ReducerSetup) {
    this.#worker = new Worker(builtPath('src/data/groups/reducer-main.js'), { workerData: setup, execArgv: [] })
      .on('message', (answer) => {
        this.#pending.shift()?.resolve(answer);
        if (this.#pending.length === 0) this.#worker.unref();
      })
      .on('error', (error) => this.#fail(error))
      .on('exit', () => this.#fail(new Error('a thread of groupBy() has ended')));
  }

  ask(order: Uint8Array | null): Promise<unknown> {
    if (this.#failure !== null) return Promise.reject(this.#failure);
    this.#worker.ref();
    this.#worker.postMessage(order);
    return new Promise((resolve, reject) => this.#pending.push({ resolve, reject }));
  }

  end(): void {
    void this.#worker.terminate();
  }

  #fail(error: Error): void {
    this.#failure ??= error;
    for (const { reject } of this.#pending.splice(0)) reject(this.#failure);
  }
}
