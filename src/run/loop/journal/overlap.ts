/**
 * Compares the rows of a call with those of a journal.
 */
import type { RangeJson } from '../../../protocol/api/jobs.ts';
import { appendSlot, type Journal } from './journal.ts';
import { blocksOf, linesOf } from './slot-matcher.ts';

/** Maximum ranges in `CallRecord.absent`, since the whole file is rewritten during a call. */
const ABSENT_RANGES_MAX = 1_000;

export class Overlap {
  /** For each row, whether the journal has its answer. */
  readonly done: boolean[] = [];
  doneCount = 0;
  /** The number of rows that are uncertain. */
  claimedCount = 0;
  /** The number of rows that have a slot. */
  knownCount = 0;
  readonly #journal: Journal;
  readonly #isMatched: Uint8Array;

  constructor(journal: Journal, lines: Iterable<string>) {
    const matcher = journal.newMatcher();
    this.#journal = journal;
    this.#isMatched = new Uint8Array(journal.slotCount);
    for (const line of lines) {
      const slot = matcher.take(line);
      const isDone = slot !== null && journal.isDone(slot);
      this.done.push(isDone);
      if (slot === null) continue;
      this.#isMatched[slot] = 1;
      this.knownCount++;
      if (isDone) this.doneCount++;
      if (journal.claims.has(slot)) this.claimedCount++;
    }
  }

  /** The number of rows that are done or uncertain. */
  get ranCount(): number {
    return this.doneCount + this.claimedCount;
  }

  /** Whether some of the rows have run, and no done row of the journal is missing. */
  get hasAllDone(): boolean {
    return this.ranCount > 0 && this.doneCount === this.#journal.doneCount;
  }

  /** Whether the rows are no correction of the journal's: they lack a done row, or only add to its rows. */
  get isNewList(): boolean {
    const { slotCount, claims } = this.#journal;
    return !this.hasAllDone || (this.done.length > slotCount && this.claimedCount === claims.size);
  }

  hasAnyOf(slots: readonly RangeJson[]): boolean {
    return slots.some(([start, end]) => this.#isMatched.subarray(start, end).includes(1));
  }

  /** Returns the slots of the rows. */
  knownSlots(): RangeJson[] {
    return this.#slotsWhere((slot) => this.#isMatched[slot] === 1);
  }

  /** Returns the done slots that no row has. */
  absentSlots(): RangeJson[] {
    return this.#slotsWhere((slot) => this.#isMatched[slot] === 0 && this.#journal.isDone(slot));
  }

  #slotsWhere(isWanted: (slot: number) => boolean): RangeJson[] {
    const slots: [number, number][] = [];
    for (let slot = 0; slot < this.#isMatched.length; slot++) if (isWanted(slot)) appendSlot(slots, slot);
    return slots;
  }
}

/** Returns the done slots that the input lacks, for `CallRecord.absent`, or undefined if they form too many ranges. */
export function absentOf(overlap: Overlap): RangeJson[] | undefined {
  const slots = overlap.absentSlots();
  return slots.length > ABSENT_RANGES_MAX ? undefined : slots;
}

/** Records that the rows of a call begin without the journal that knows them, so that its proof counts them. */
export async function noteBegunElsewhere(journal: Journal, overlap: Overlap): Promise<void> {
  if (overlap.knownCount === 0) return;
  journal.file.append({ type: 'begun-elsewhere', slots: overlap.knownSlots() });
  await journal.file.sync();
}

/** Yields the digests with which a call was opened. */
export function* rowLinesOf(digests: Buffer): Generator<string> {
  for (const block of blocksOf(digests)) yield* linesOf(block);
}
