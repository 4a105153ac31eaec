/**
 * Plans how a job's partitions are balanced over the workers, as a pure function.
 *
 * Each worker has a share of the partitions of a job in proportion to its slots. A partition moves from the worker
 * furthest above its share to the one furthest below, while they differ by more than one. So a join moves only what the
 * new worker gets, and a departure only what the old one had.
 */
import type { NodeId } from '../../base/types.ts';

/** A `silent` worker keeps its partitions but gets no more. A `leaving` worker must give up all of them. */
export type Availability = 'ready' | 'silent' | 'leaving';

export interface Candidate {
  readonly id: NodeId;
  readonly slots: number;
  readonly availability: Availability;
  /** The number of partitions that the worker owns across all jobs. Ties go to the worker with the fewest. */
  readonly load: number;
  /** How many partitions may start moving to this worker from other owners now. */
  readonly room: number;
}

export interface Placed {
  /** The partition's owner, or its destination if it is moving. */
  readonly worker: NodeId | null;
  readonly isMoving: boolean;
}

export interface Move {
  readonly partition: number;
  /** The destination; null if the owner is leaving and no worker can take the partition. */
  readonly to: NodeId | null;
}

interface Account extends Candidate {
  /**
   * How many partitions the worker has above its share, multiplied by the total number of slots to keep it an integer.
   */
  surplus: number;
  room: number;
  readonly movable: number[];
}

/** Returns the moves to start now. `candidates` are the workers that can run the job or still own partitions of it. */
export function planMoves(partitions: readonly Placed[], candidates: readonly Candidate[]): Move[] {
  const slotsOf = ({ availability, slots }: Candidate): number => (availability === 'leaving' ? 0 : slots);
  // Surpluses are scaled by the total number of slots, so one partition weighs `totalSlots`.
  const totalSlots = candidates.reduce((sum, candidate) => sum + slotsOf(candidate), 0);
  const accounts = new Map<NodeId | null, Account>(
    candidates.map((each) => [each.id, { ...each, surplus: -partitions.length * slotsOf(each), movable: [] }]),
  );
  const unowned: number[] = [];
  for (const [partition, { worker, isMoving }] of partitions.entries()) {
    const account = accounts.get(worker);
    if (account !== undefined) account.surplus += totalSlots;
    if (!isMoving) (account?.movable ?? unowned).push(partition);
  }
  const ready = [...accounts.values()].filter(({ availability }) => availability === 'ready');
  const leaving = [...accounts.values()].flatMap(({ availability, movable }) =>
    availability === 'leaving' ? movable : [],
  );
  if (ready.length === 0) return totalSlots > 0 ? [] : leaving.map((partition) => ({ partition, to: null }));

  const moves: Move[] = [];
  const neediest = (): Account => ready.reduce((best, next) => (goesFirst(next, best) ? next : best));
  // A move that must wait for room still counts for its destination, so that the partition is not sent elsewhere
  // meanwhile.
  const move = (partition: number, to: Account, mayWait: boolean): void => {
    to.surplus += totalSlots;
    if (!mayWait || to.room-- > 0) moves.push({ partition, to: to.id });
  };
  for (const partition of unowned) move(partition, neediest(), false);
  for (const partition of leaving) move(partition, neediest(), true);
  for (;;) {
    const to = neediest();
    const from = ready.reduce((best, next) => (goesFirst(best, next) ? next : best));
    const partition = from.surplus - to.surplus > totalSlots ? from.movable.pop() : undefined;
    if (partition === undefined) return moves;
    from.surplus -= totalSlots;
    move(partition, to, true);
  }
}

function goesFirst(one: Account, other: Account): boolean {
  return one.surplus === other.surplus ? one.load < other.load : one.surplus < other.surplus;
}
