/**
 * SpareThreads: threads for a job that is not submitted yet.
 *
 * To start a thread and load Arrow in it takes longer than all else in a small job. So these threads do that ahead, and
 * get their setup in their first message (thread-data.ts). They run no job code before it, so a job inherits
 * nothing through them. The threads of a Python function never run any, so a host that is recycled puts them back.
 */
import type { Worker } from 'node:worker_threads';
import type { ExpectOrder, ThreadKind } from './host-messages.ts';
import { startWorker } from './worker-threads.ts';

export interface SpareThread {
  readonly worker: Worker;
  readonly mark: string;
}

type KeptThread = SpareThread & ThreadKind & { readonly isRecycled?: true };

export class SpareThreads {
  readonly #nextMark: () => string;
  /** The recycled threads come first. */
  #threads: KeptThread[] = [];

  /** @param nextMark returns the mark of the processes that a new thread starts */
  constructor(nextMark: () => string) {
    this.#nextMark = nextMark;
  }

  /** Keeps or starts one thread for each item, and terminates those of other kinds. */
  fill(kinds: readonly ThreadKind[]): void {
    this.keepOnly(kinds);
    const filled = kinds.map((kind) => this.take(kind) ?? { ...this.#start(kind), ...kind });
    this.#threads.unshift(...filled);
  }

  #start(kind: ThreadKind): SpareThread {
    const mark = this.#nextMark();
    return { worker: startWorker(kind, mark), mark };
  }

  /** @param thread a thread that waits for a new setup */
  put(thread: SpareThread & ThreadKind): void {
    this.#threads.unshift({ ...thread, isRecycled: true });
  }

  /**
   * Forwards the order to every recycled thread, even those not needed, since any process that they started for an
   * earlier job is outdated.
   */
  expect(order: ExpectOrder): void {
    for (const [at, { worker, isRecycled }] of this.#threads.entries()) {
      if (isRecycled) worker.postMessage({ ...order, count: Number(at < order.count) });
    }
  }

  /** Terminates the threads that are of none of these kinds. */
  keepOnly(kinds: readonly ThreadKind[]): void {
    const isKept = (thread: ThreadKind): boolean => kinds.some((kind) => isOfKind(thread, kind));
    for (const thread of this.#threads) if (!isKept(thread)) void thread.worker.terminate();
    this.#threads = this.#threads.filter(isKept);
  }

  /** Returns undefined if no thread of this kind is left. */
  take(kind: ThreadKind): KeptThread | undefined {
    this.#threads = this.#threads.filter(({ worker }) => worker.threadId >= 0);
    const at = this.#threads.findIndex((thread) => isOfKind(thread, kind));
    return at === -1 ? undefined : this.#threads.splice(at, 1)[0];
  }
}

function isOfKind(thread: ThreadKind, { entry, heapMb }: ThreadKind): boolean {
  return thread.entry === entry && thread.heapMb === heapMb;
}
