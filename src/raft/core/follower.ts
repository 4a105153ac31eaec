/**
 * Follower: handles appends and snapshots from the leader.
 *
 * The caller has checked that the message comes from the leader of the current term. That leader has all committed
 * entries (Raft §5.4.3, Leader Completeness), so everything at or below our commit index matches. Late appends, and
 * appends that begin before our snapshot, are therefore harmless. If a term shows otherwise, the disks of other voters
 * have lost entries, and this node stops before it overwrites or acknowledges anything.
 *
 * Invariants:
 * - an append advances the commit index only over entries that it proved to match;
 * - entries at or below the commit index are never truncated.
 */

import { assert, must } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import type { LogIndex, Term } from '../../base/types.ts';
import type { RaftLog } from './log.ts';
import type { RaftMessage, Snapshot } from './types.ts';

export type AppendMessage = Extract<RaftMessage, { type: 'append' }>;
export type AppendResult = Pick<
  Extract<RaftMessage, { type: 'append-reply' }>,
  'index' | 'rejected' | 'hintIndex' | 'hintTerm'
>;

/** Appends the new entries and replies with the last index at which the logs are known to match. */
export function acceptAppend(log: RaftLog, message: AppendMessage): AppendResult {
  const { prevIndex, prevTerm, entries } = message;
  checkCommitted(log, prevIndex, prevTerm);
  const overlap = entries[Math.min(log.commit - prevIndex, entries.length) - 1];
  if (overlap !== undefined) checkCommitted(log, overlap.index, overlap.term);
  if (prevIndex > log.commit && !log.matches(prevIndex, prevTerm)) return reject(log, prevIndex, prevTerm);
  // Skip the entries at or below the commit index, which are already in the log or the snapshot.
  const known = Math.max(0, log.commit - prevIndex);
  log.merge(known === 0 ? entries : entries.slice(known));
  const proven = Math.max(prevIndex + entries.length, log.commit);
  // Commit no further than `proven`, because later entries in this log may come from an earlier leader.
  log.commitTo(Math.min(message.commit, proven));
  return accept(proven);
}

/**
 * Checks that an entry of the leader's log, given by index and term, is consistent with what this node has committed.
 * @throws PolarisError COMMITTED_ENTRIES_LOST
 */
function checkCommitted(log: RaftLog, index: LogIndex, term: Term): void {
  const { commit } = log;
  const commitTerm = must(log.termAt(commit), 'the log reaches back to the commit index');
  // Terms never decrease along a log, so even the term of a compacted entry cannot exceed `commitTerm`.
  const matches = index > commit ? term >= commitTerm : term === (log.termAt(index) ?? Math.min(term, commitTerm));
  if (!matches) throw lostEntries(commit);
}

export function lostEntries(commit: LogIndex): PolarisError {
  const why = `this node has committed the log up to entry ${commit}, and the leader lacks some of it`;
  const cause = "another voter's disk was rolled back, and acknowledged work is lost";
  return new PolarisError(
    'COMMITTED_ENTRIES_LOST',
    `${why}: ${cause}. Keep this data directory, and run polaris doctor`,
  );
}

/**
 * Backtracking by term (end of Raft §5.3): the leader's entry at `prevIndex` has `prevTerm`, and terms never decrease
 * along the log, so none of our entries with a higher term can match. One reply skips all of them.
 */
function reject(log: RaftLog, prevIndex: number, prevTerm: number): AppendResult {
  const hintIndex = log.findConflictByTerm(prevIndex, prevTerm);
  assert(hintIndex >= log.commit, 'committed entries match the leader');
  const hintTerm = must(log.termAt(hintIndex), 'the hint is an entry of the log');
  return { index: prevIndex, rejected: true, hintIndex, hintTerm };
}

/** Installs the snapshot unless the log already contains its last entry. */
export function acceptSnapshot(log: RaftLog, snapshot: Snapshot): AppendResult {
  const { index, term } = snapshot.meta;
  checkCommitted(log, index, term);
  if (index <= log.commit) return accept(log.commit);
  if (log.matches(index, term)) log.commitTo(index);
  else log.restore(snapshot);
  return accept(index);
}

function accept(index: number): AppendResult {
  return { index, rejected: false, hintIndex: 0, hintTerm: 0 };
}

/**
 * Returns true if the entries follow `prevIndex` without a gap and with non-decreasing terms. Other messages are
 * dropped.
 */
export function isWellFormed(message: AppendMessage): boolean {
  let index = message.prevIndex;
  let term = message.prevTerm;
  for (const entry of message.entries) {
    if (entry.index !== index + 1 || entry.term < term) return false;
    index = entry.index;
    term = entry.term;
  }
  return term <= message.term;
}
