/**
 * RaftLog: the entries after the last compaction, and how far they are written, committed and applied.
 *
 *   base < first ... applied <= applying <= commit <= last
 *
 * `persisted` is the last index on disk. Truncation lowers it: an entry that replaces another must be written again,
 * even if it has the same bytes. Entries up to `min(commit, persisted)` go to the state machine.
 *
 * Invariants:
 * - entries are contiguous and terms never decrease;
 * - base <= snapshot <= last;
 * - commit never decreases, and no entry at or below it is truncated;
 * - applying <= persisted, except while a received snapshot is not durable: then persisted is 0.
 */
import { assert, must } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import type { LogIndex, Term } from '../../base/types.ts';
import type { Entry, RaftInitial, Snapshot } from './types.ts';

/** The part of a write that concerns the log. */
export interface LogWrite {
  readonly entries: readonly Entry[];
  readonly snapshot: Snapshot | null;
}

export class RaftLog {
  /** `entries[0]` has index `baseIndex + 1`. */
  #entries: Entry[];
  /** The last compacted entry. Its term is kept for the consistency check. */
  #baseIndex: LogIndex;
  #baseTerm: Term;
  #snapshot: Snapshot;
  #commit: LogIndex;
  /** Last index passed to the state machine. */
  #applying: LogIndex;
  #applied: LogIndex;
  /** Last index on disk with the same entry as in memory. */
  #persisted: LogIndex;
  /** Last index included in a write, finished or not. */
  #submitted: LogIndex;
  /** The write in flight. Truncation lowers `through`, so that replaced entries do not count as written. */
  #writing: { through: LogIndex; snapshot: Snapshot | null } | null = null;
  /** A received snapshot that is not yet part of a write. */
  #unsavedSnapshot: Snapshot | null = null;
  /** A received snapshot that is durable and not yet passed to the state machine. */
  #readySnapshot: Snapshot | null = null;

  /** @throws PolarisError LOG_DAMAGED when the contents of the disk contradict each other. */
  constructor(initial: RaftInitial) {
    const { meta } = initial.snapshot;
    checkContiguous(initial);
    const first = initial.entries[0];
    const reaches = first !== undefined && initial.entries.at(-1)!.index >= meta.index;
    if (first === undefined || !reaches || first.index > meta.index) {
      this.#baseIndex = meta.index;
      this.#baseTerm = meta.term;
      this.#entries = reaches ? [...initial.entries] : [];
    } else {
      // The disk still has entries from before the snapshot. The first one becomes the base, of which only the term is
      // needed.
      this.#baseIndex = first.index;
      this.#baseTerm = first.term;
      this.#entries = initial.entries.slice(1);
    }
    this.#snapshot = initial.snapshot;
    if (this.termAt(meta.index) !== meta.term) damaged(`the log lacks the last entry of the snapshot, ${meta.index}`);
    this.#persisted = this.lastIndex;
    this.#submitted = this.lastIndex;
    this.#commit = Math.max(meta.index, Math.min(initial.hardState.commit, this.lastIndex));
    this.#applying = meta.index;
    this.#applied = meta.index;
  }

  get firstIndex(): LogIndex {
    return this.#baseIndex + 1;
  }

  get lastIndex(): LogIndex {
    return this.#baseIndex + this.#entries.length;
  }

  get lastTerm(): Term {
    return this.#entries.at(-1)?.term ?? this.#baseTerm;
  }

  get snapshot(): Snapshot {
    return this.#snapshot;
  }

  get commit(): LogIndex {
    return this.#commit;
  }

  get applied(): LogIndex {
    return this.#applied;
  }

  get applying(): LogIndex {
    return this.#applying;
  }

  get persisted(): LogIndex {
    return this.#persisted;
  }

  /** Returns the term of an entry, or null if it is compacted or does not exist. */
  termAt(index: LogIndex): Term | null {
    if (index === this.#baseIndex) return this.#baseTerm;
    return this.#entries[index - this.#baseIndex - 1]?.term ?? null;
  }

  matches(index: LogIndex, term: Term): boolean {
    return this.termAt(index) === term;
  }

  /**
   * Returns the largest index at or below `index` whose term is at most `term`, found by bisection. Terms before the
   * base are unknown, so the search ends there.
   */
  findConflictByTerm(index: LogIndex, term: Term): LogIndex {
    let high = Math.min(index, this.lastIndex);
    let low = this.#baseIndex - 1;
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if (must(this.termAt(middle), 'an index between base and last has a term') <= term) low = middle;
      else high = middle - 1;
    }
    return high;
  }

  /** Returns the entries in [from, to] that fit into `bytesMax`, but at least one unless the range is empty. */
  slice(from: LogIndex, to: LogIndex, bytesMax: number): Entry[] {
    assert(from > this.#baseIndex && to <= this.lastIndex, 'only entries that are in the log are read from it');
    let end = from;
    let bytes = 0;
    while (end <= to) {
      bytes += this.#entries[end - this.#baseIndex - 1]!.record.length;
      if (bytes > bytesMax && end > from) break;
      end++;
    }
    return this.#entries.slice(from - this.#baseIndex - 1, end - this.#baseIndex - 1);
  }

  /** Returns the total size of the records in [from, to]. */
  bytesBetween(from: LogIndex, to: LogIndex): number {
    let bytes = 0;
    for (let index = from; index <= to; index++) bytes += this.#entries[index - this.#baseIndex - 1]!.record.length;
    return bytes;
  }

  /** Appends an entry to the end of the log. This is the only way in which a leader adds entries. */
  append(entry: Entry): void {
    assert(entry.index === this.lastIndex + 1, 'the log is contiguous');
    assert(entry.term >= this.lastTerm, 'terms never decrease along the log');
    this.#entries.push(entry);
  }

  /**
   * Merges the leader's entries into a follower's log. `entries` must follow an entry that is known to match. Entries
   * already present are kept, with everything after them; only a conflict truncates the log (Raft §5.3). A late append
   * therefore removes nothing.
   */
  merge(entries: readonly Entry[]): void {
    for (const [position, entry] of entries.entries()) {
      if (this.matches(entry.index, entry.term)) continue;
      if (entry.index <= this.lastIndex) this.#truncate(entry.index);
      for (const added of entries.slice(position)) this.append(added);
      return;
    }
  }

  #truncate(from: LogIndex): void {
    assert(from > this.#commit, 'a committed entry is never truncated');
    assert(from > this.#baseIndex, 'a compacted entry is never truncated');
    this.#entries.length = from - this.#baseIndex - 1;
    this.#persisted = Math.min(this.#persisted, from - 1);
    this.#submitted = Math.min(this.#submitted, from - 1);
    if (this.#writing !== null) this.#writing.through = Math.min(this.#writing.through, from - 1);
  }

  commitTo(index: LogIndex): void {
    if (index <= this.#commit) return;
    assert(index <= this.lastIndex, 'only entries of the log are committed');
    this.#commit = index;
  }

  /** Replaces the complete log with a snapshot from the leader, in memory now and on disk with the next write. */
  restore(snapshot: Snapshot): void {
    const { index, term } = snapshot.meta;
    assert(index > this.#commit, 'a snapshot never lowers the commit index');
    this.#entries = [];
    this.#baseIndex = index;
    this.#baseTerm = term;
    this.#snapshot = snapshot;
    this.#commit = index;
    this.#persisted = 0;
    this.#submitted = index;
    if (this.#writing !== null) this.#writing = { through: 0, snapshot: null };
    this.#unsavedSnapshot = snapshot;
    this.#readySnapshot = null;
  }

  /** Discards entries below `keepFrom`, which a durable snapshot of the state machine covers. */
  compact(snapshot: Snapshot, keepFrom: LogIndex): void {
    const { index, term } = snapshot.meta;
    // Ignore this snapshot if a newer one arrived from the leader while it was being written.
    if (index < this.#snapshot.meta.index) return;
    assert(index <= this.#applied, 'a snapshot contains only applied entries');
    assert(this.matches(index, term), 'the last entry of a snapshot is in the log');
    assert(keepFrom <= index + 1, 'only entries covered by the snapshot are discarded');
    this.#snapshot = snapshot;
    if (keepFrom <= this.firstIndex) return;
    const baseTerm = must(this.termAt(keepFrom - 1), 'the new base is in the log');
    this.#entries = this.#entries.slice(keepFrom - 1 - this.#baseIndex);
    this.#baseIndex = keepFrom - 1;
    this.#baseTerm = baseTerm;
  }

  get hasUnsaved(): boolean {
    return this.#unsavedSnapshot !== null || this.#submitted < this.lastIndex;
  }

  /** Starts a write, and returns everything that is not on disk yet. */
  takeWrite(): LogWrite {
    assert(this.#writing === null, 'one write is in flight at a time');
    const entries = this.#entries.slice(this.#submitted - this.#baseIndex);
    const snapshot = this.#unsavedSnapshot;
    this.#submitted = this.lastIndex;
    this.#unsavedSnapshot = null;
    this.#writing = { through: this.lastIndex, snapshot };
    return { entries, snapshot };
  }

  written(): void {
    const { through, snapshot } = must(this.#writing, 'a write was in flight');
    this.#writing = null;
    this.#persisted = Math.max(this.#persisted, through);
    assert(this.#persisted <= this.lastIndex, 'only entries of the log count as persisted');
    if (snapshot !== null) this.#readySnapshot = snapshot;
  }

  get hasCommitted(): boolean {
    return this.#readySnapshot !== null || Math.min(this.#commit, this.#persisted) > this.#applying;
  }

  /**
   * Takes the next entries for the state machine. They are committed and also on this node's disk, so they survive a
   * restart.
   */
  takeCommitted(bytesMax: number): { readonly snapshot: Snapshot | null; readonly committed: readonly Entry[] } {
    if (bytesMax === 0) return { snapshot: null, committed: [] };
    const snapshot = this.#readySnapshot;
    this.#readySnapshot = null;
    if (snapshot !== null) this.#applying = snapshot.meta.index;
    const to = Math.min(this.#commit, this.#persisted);
    if (to <= this.#applying) return { snapshot, committed: [] };
    const committed = this.slice(this.#applying + 1, to, bytesMax);
    this.#applying += committed.length;
    return { snapshot, committed };
  }

  appliedTo(index: LogIndex): void {
    assert(index >= this.#applied, 'the applied index never decreases');
    assert(index <= this.#applying, 'only entries passed to the state machine are applied');
    assert(index <= this.#commit, 'only committed entries are applied');
    this.#applied = index;
  }
}

function checkContiguous(initial: RaftInitial): void {
  let previous: Entry | null = null;
  for (const entry of initial.entries) {
    if (previous !== null && entry.index !== previous.index + 1) damaged(`a gap before entry ${entry.index}`);
    if (previous !== null && entry.term < previous.term) damaged(`the term decreases at entry ${entry.index}`);
    previous = entry;
  }
  const first = initial.entries[0];
  if (first !== undefined && first.index > initial.snapshot.meta.index + 1) {
    damaged(`a gap between snapshot ${initial.snapshot.meta.index} and entry ${first.index}`);
  }
}

function damaged(what: string): never {
  throw new PolarisError('LOG_DAMAGED', what);
}
