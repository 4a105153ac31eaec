/**
 * TaskAffinity: chooses the workers that process the newest rows of a job with partitions, to keep its latency low.
 *
 * All partitions wait for each task, and a worker's first tasks are slow while its processes start and V8 compiles
 * their code. New rows therefore go to workers that have already run tasks. If those fall behind, rows go to any worker
 * that has loaded the code. With a large backlog, they go to all workers.
 */
import type { NodeId } from '../../base/types.ts';
import type { JobView } from '../../state/model/views.ts';

/**
 * The preferred workers count as behind once rows have waited this long, which is more than a worker's slow first task
 * takes.
 */
export const BEHIND_MS = 1_000;

type Rows = Pick<JobView, 'spec' | 'end' | 'frontier' | 'isOpenEnded'>;

export class TaskAffinity {
  readonly #proven = new Set<NodeId>();
  /** The last time at which no row was waiting for a grant. */
  #grantedAt = Number.NEGATIVE_INFINITY;

  completed(worker: NodeId): void {
    this.#proven.add(worker);
  }

  /** Forgets a worker on which the job's code no longer runs. */
  forget(worker: NodeId): void {
    this.#proven.delete(worker);
  }

  observe({ frontier, end }: Rows, now: number): void {
    if (frontier >= end) this.#grantedAt = now;
  }

  /**
   * Returns the preferred workers for the next task. An empty list means that any worker will do.
   *
   * @param warm the workers that have loaded the code and can take a task soon
   */
  preferred({ spec, end, frontier, isOpenEnded }: Rows, warm: readonly NodeId[], now: number): readonly NodeId[] {
    if (!isOpenEnded || end - frontier >= spec.options.commitEvery) return [];
    const proven = warm.filter((worker) => this.#proven.has(worker));
    return proven.length > 0 && now - this.#grantedAt < BEHIND_MS ? proven : warm;
  }
}
