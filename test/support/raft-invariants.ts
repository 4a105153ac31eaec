/**
 * The safety properties of Raft (paper, Figure 3), as checks over the state of several nodes.
 *
 * Each function returns a description of the violation, or null. They are pure and cheap enough to run after every
 * event.
 */
import type { LogIndex, NodeId, Term } from '../../src/base/types.ts';
import type { BasicStatus, Entry } from '../../src/raft/core/types.ts';

/** The log of one node. */
export interface LogView {
  readonly id: NodeId;
  readonly entries: readonly Entry[];
}

/** Election Safety: at most one leader per term. `leaders` accumulates the leaders seen so far. */
export function electionSafety(statuses: readonly BasicStatus[], leaders: Map<Term, NodeId>): string | null {
  for (const { id, role, term } of statuses) {
    if (role !== 'leader') continue;
    const known = leaders.get(term);
    if (known !== undefined && known !== id) return `term ${term} has two leaders, ${known} and ${id}`;
    leaders.set(term, id);
  }
  return null;
}

/** State Ordering: base < first, snapshot <= commit, applied <= commit <= last. */
export function stateOrdering(status: BasicStatus): string | null {
  const { id, firstIndex, snapshotIndex, applied, commit, lastIndex } = status;
  const isOrdered =
    firstIndex <= snapshotIndex + 1 && snapshotIndex <= commit && applied <= commit && commit <= lastIndex;
  if (isOrdered) return null;
  return `${id} is out of order: first ${firstIndex}, snapshot ${snapshotIndex}, applied ${applied}, commit ${commit}, last ${lastIndex}`;
}

/** Log Matching: if two logs have an entry with the same index and term, they are identical up to it. */
export function logMatching(left: LogView, right: LogView): string | null {
  const rightFirst = right.entries[0]?.index ?? 0;
  let differAt: LogIndex | null = null;
  for (const entry of left.entries) {
    const other = right.entries[entry.index - rightFirst];
    if (other === undefined) continue;
    if (entry.term !== other.term) differAt ??= entry.index;
    else if (differAt !== null || !sameBytes(entry.record, other.record)) {
      return `${left.id} and ${right.id} hold term ${entry.term} at ${entry.index}, but differ at ${differAt ?? entry.index}`;
    }
  }
  return null;
}

/** State Machine Safety: if a node applied an entry at an index, no node applies another entry there. */
export function committedImmutable(
  id: NodeId,
  committed: readonly Entry[],
  history: Map<LogIndex, Entry>,
): string | null {
  for (const entry of committed) {
    const known = history.get(entry.index);
    if (known === undefined) history.set(entry.index, entry);
    else if (known.term !== entry.term || !sameBytes(known.record, entry.record)) {
      return `${id} commits term ${entry.term} at ${entry.index}, where term ${known.term} was committed`;
    }
  }
  return null;
}

/** Leader Completeness: the log of a new leader has all entries committed before. */
export function leaderCompleteness(leader: LogView, history: ReadonlyMap<LogIndex, Entry>): string | null {
  const first = leader.entries[0]?.index ?? Number.POSITIVE_INFINITY;
  for (const [index, entry] of history) {
    if (index >= first && leader.entries[index - first]?.term !== entry.term) {
      return `leader ${leader.id} lacks entry ${index} of term ${entry.term}, which was committed`;
    }
  }
  return null;
}

function sameBytes(left: Uint8Array, right: Uint8Array): boolean {
  return left === right || (left.length === right.length && left.every((byte, position) => byte === right[position]));
}
