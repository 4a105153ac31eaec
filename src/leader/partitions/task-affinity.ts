/**
 * TaskAffinity: which workers get the newest rows of a job with partitions. Pure.
 *
 * All partitions wait for each task, and the first tasks on a worker are slow: its processes start, and V8 compiles their code. So
 * the rows stay with the workers that have run tasks while those keep up, then go to those that have loaded the code, and with a
 * backlog to all.
 */
import type { NodeId } from '../../base/types.ts';
import type { JobView } from '../../state/model/views.ts';

/** Rows have waited for a task for so long: longer than a first task takes. */
export const BEHIND_MS = 1_000;

type Rows = Pick<JobView, 'spec' | 'end' | 'frontier' | 'isOpenEnded'>;

export class TaskAffinity {
  readonly #proven = new Set<NodeId>();
  /** When all rows were last seen to be granted. */
  #grantedAt = Number.NEGATIVE_INFINITY;

  completed(worker: NodeId): void {
    this.#proven.add(worker);
  }

  /** The worker no longer keeps the job's code running. */
  forget(worker: NodeId): void {
    this.#proven.delete(worker);
  }

  observe({ frontier, end }: Rows, now: number): void {
    if (frontier >= end) this.#grantedAt = now;
  }

  /**
   * The workers for the next task; empty for all.
   * @param warm those that have loaded the code and can take a task soon
   */
  preferred({ spec, end, frontier, isOpenEnded }: Rows, warm: readonly NodeId[], now: number): readonly NodeId[] {
    if (!isOpenEnded || end - frontier >= spec.options.commitEvery) return [];
    const proven = warm.filter((worker) => this.#proven.has(worker));
    return proven.length > 0 && now - this.#grantedAt < BEHIND_MS ? proven : warm;
  }
}
