/**
 * SpareThreads: threads for a function whose job is not submitted yet.
 *
 * To start a thread and load Arrow in it takes about as long as a local run needs to start its node and store its input. So these
 * threads do that meanwhile, and get their `JobThreadData` in their first message. They run no job code before it.
 */
import type { Worker } from 'node:worker_threads';
import { FUNCTION_ENTRY } from '../protocol/code-entries.ts';
import { machineMb } from '../protocol/processes.ts';
import { threadMark } from '../protocol/started-processes.ts';
import { startWorker } from './job-thread.ts';

/** Each takes some 20 MB, and the job may need only one. */
const SPARE_THREADS = 2;

export interface SpareThread {
  readonly worker: Worker;
  readonly mark: string;
}

export class SpareThreads {
  readonly #threads: SpareThread[];

  constructor(hostMark: string) {
    this.#threads = Array.from({ length: SPARE_THREADS }, (_, at) => {
      // The host numbers its other threads from 1 on.
      const mark = threadMark(hostMark, -at);
      // A thread that fails here is not taken, and the one that replaces it reports the error.
      return { worker: startWorker(FUNCTION_ENTRY, mark, machineMb()).on('error', () => {}), mark };
    });
  }

  /** Returns undefined if no thread of this kind is left. */
  take(entry: string, heapMb: number): SpareThread | undefined {
    for (let thread = this.#threads.shift(); thread !== undefined; thread = this.#threads.shift()) {
      if (entry === FUNCTION_ENTRY && heapMb === machineMb() && thread.worker.threadId >= 0) return thread;
      void thread.worker.terminate();
    }
    return undefined;
  }
}
