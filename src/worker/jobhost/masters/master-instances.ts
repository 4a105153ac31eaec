/**
 * MasterInstances: collects the outputs of jobs with the Masters of their job types.
 *
 * An instance of a Master stays alive for the next order of its job. Each order names the state in the log that it
 * continues from. If the instance is not at that state (another leader collected meanwhile, an order failed or was
 * cancelled, the host ended), it is discarded, and a new one restores the state from the log. If the job
 * keeps its outputs, the order fails instead, and the leader begins again with the first output.
 *
 * Invariant: a returned state contains exactly the state and the outputs of its order.
 */
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { JobId } from '../../../base/types.ts';
import type { CollectResult } from '../../../protocol/interfaces/env.ts';
import { type CollectRequest, CollectStep, failureOf, type MasterInstance } from './collect-step.ts';

export class MasterInstances {
  readonly #directory: string;
  /** Idle instances. */
  readonly #idle = new Map<JobId, MasterInstance>();
  #instanceCount = 0;
  #fileCount = 0;
  #isDirectoryReady = false;

  /** @param directory gets the files of the orders, and is emptied before the first one */
  constructor(directory: string) {
    this.#directory = directory;
  }

  /**
   * Runs an order and calls `done` once, in a later turn. The returned function cancels the order, and `done` is not
   * called then. The host is released in any case.
   */
  fold(request: CollectRequest, done: (ending: CollectResult) => void): () => void {
    const cancel = new AbortController();
    void this.#run(request, cancel.signal).then((ending) => {
      if (!cancel.signal.aborted) done(ending);
    });
    return () => cancel.abort();
  }

  async #run({ order, hostReference, blobs }: CollectRequest, signal: AbortSignal): Promise<CollectResult> {
    const previous = this.#idle.get(order.job);
    // While an instance works, its state matches none in the log.
    this.#idle.delete(order.job);
    const file = () => this.#file();
    try {
      const step = new CollectStep({ order, hostReference, signal, file, blobs });
      const instance = await step.instance(previous, ++this.#instanceCount);
      const ending = await step.run(instance);
      if (signal.aborted) return ending;
      if (ending.kind === 'folded') this.#idle.set(order.job, { ...instance, state: ending.state });
      if (ending.kind === 'collected') {
        this.#idle.set(order.job, { ...instance, kept: (order.kept ?? 0) + (order.outputs?.length ?? 0) });
      }
      return ending;
    } catch (thrown) {
      return failureOf(thrown);
    } finally {
      hostReference.release();
    }
  }

  /** Path for a new file. */
  #file(): string {
    const directory = this.#directory;
    if (!this.#isDirectoryReady) {
      rmSync(directory, { recursive: true, force: true });
      mkdirSync(directory, { recursive: true, mode: 0o700 });
      this.#isDirectoryReady = true;
    }
    this.#fileCount += 1;
    return join(directory, `${this.#fileCount}.arrow`);
  }
}
