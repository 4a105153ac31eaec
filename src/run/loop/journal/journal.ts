/**
 * Journal: the rows and answers of one call of a script, over all its runs.
 *
 * A row gets a slot when it first appears, and finds it again by its digest, wherever it stands in a later input. So a
 * replay writes nothing, and the file grows with the rows and not with the runs. The node never decodes an answer.
 *
 * The methods that describe a slot tell its state when the journal was loaded.
 *
 * Invariants: an answer goes only to a row with the digest of its slot · a slot that may have begun twice counts as
 * repeated, even if the end of the file was lost.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { costOfBytes, inTurns, type Steps } from '../../../base/pacing/steps.ts';
import { forEachAnswer, rowsOf } from '../../../client/loop/protocol.ts';
import type { RangeJson } from '../../../protocol/api/jobs.ts';
import { IntervalSet } from '../../../state/model/interval-set.ts';
import { bootId } from '../../folder/run-folder.ts';
import { JournalFile } from './journal-file.ts';
import { PagedArray } from './paged-array.ts';
import { linesOf, SlotMatcher } from './slot-matcher.ts';

export type Entry =
  /** A call begins. It may run `ahead` rows before their slots are durable. */
  | { readonly type: 'opened'; readonly ahead: number }
  /** The body has the digests of the next slots. */
  | { readonly type: 'rows'; readonly count: number }
  | { readonly type: 'begun' | 'died'; readonly slots: readonly RangeJson[] }
  /** The body is an `AnswerBatch`. A stored entry may lack the time and the boot id, and then counts as synced. */
  | { readonly type: 'answered'; readonly slots: readonly RangeJson[]; readonly boot?: string; readonly at?: number }
  /** The rows of these slots may have begun once more, with another journal. */
  | { readonly type: 'begun-elsewhere'; readonly slots: readonly RangeJson[] }
  /** A sync has failed, or these answers were copied from a journal in which their files may be lost. */
  | { readonly type: 'lost-files'; readonly slots: readonly RangeJson[]; readonly hasFailedSync?: boolean }
  /** These answers are not replayed: they belong to a completed invocation of the script, or have lost their files. */
  | { readonly type: 'dropped'; readonly slots: readonly RangeJson[] }
  /** The answers up to this position survive a reboot. With `synced`, so do the files of their rows. */
  | { readonly type: 'committed' | 'synced'; readonly end: number }
  /** The machine went down before the files of the preceding answers were all synced. */
  | { readonly type: 'rebooted' }
  /** These at-most-once slots are the points of this job from `point` on. A user retries them there. */
  | { readonly type: 'claimed'; readonly slots: readonly RangeJson[]; readonly job: string; readonly point: number }
  /** These slots were claimed, and the call has ended before their rows began. */
  | { readonly type: 'released'; readonly slots: readonly RangeJson[] }
  /** A call ends. It may have begun the `doubtful` slots without an entry. */
  | { readonly type: 'closed'; readonly doubtful: RangeJson };

/** Small answers are read in pieces of this size, since the next row usually wants the next one. */
const READ_BYTES = 4_000;

/** An entry `answered` that no entry `synced` covers. */
interface Unsynced {
  readonly slots: readonly RangeJson[];
  readonly boot: string;
  readonly end: number;
  /** The rows are at-most-once. They cannot run again, so their answers are kept even without a commit. */
  readonly isClaimed: boolean;
}

export class Journal {
  readonly file: JournalFile<Entry>;
  slotCount = 0;
  loadedSlotCount = 0;
  doneCount = 0;
  /** The number of done slots that were replayed to rows. */
  replayedCount = 0;
  /** How often a process has died while the slot was in progress. */
  readonly deaths = new Map<number, number>();
  /** The at-most-once slots that have begun and have no answer. */
  readonly claims = new Map<number, { readonly job: string; readonly point: number }>();
  /** The slots whose files a reboot or a failed sync may have lost. */
  readonly lostFiles = new IntervalSet();
  hasFailedSync = false;
  /** The positions at which the last answer ends, the last committed one, and the last one whose files are synced. */
  readonly ends = { answered: 0, committed: 0, synced: 0 };
  readonly #boot: string;
  #unsynced: Unsynced[] = [];
  readonly #positions: PagedArray;
  readonly #lengths: PagedArray;
  readonly #starts: PagedArray;
  readonly #times: PagedArray;
  readonly #links: PagedArray;
  /** No slot from here on has begun. */
  #begunEnd = 0;
  #matcher: SlotMatcher | null = null;
  #piece: { readonly position: number; readonly bytes: Buffer } = { position: 0, bytes: Buffer.alloc(0) };

  private constructor(path: string, boot: string) {
    this.#boot = boot;
    const spill = `${path}.tmp`;
    this.file = new JournalFile(path);
    this.#positions = new PagedArray(spill);
    this.#lengths = new PagedArray(spill);
    this.#starts = new PagedArray(spill);
    this.#times = new PagedArray(spill);
    this.#links = new PagedArray(spill);
  }

  /** Creates the file if it is missing. @throws PolarisError LOG_DAMAGED */
  static async load(path: string, boot = bootId()): Promise<Journal> {
    const journal = new Journal(path, boot);
    await inTurns(journal.#load(), nextTurn);
    journal.loadedSlotCount = journal.slotCount;
    return journal;
  }

  /** Whether any slot is done or uncertain. */
  get hasOutcomes(): boolean {
    return this.doneCount + this.claims.size > 0;
  }

  get matcher(): SlotMatcher {
    this.#matcher ??= this.newMatcher();
    return this.#matcher;
  }

  /** Whether the next rows all get new slots, of which nothing is known. */
  get isExhausted(): boolean {
    return this.matcher.left === 0 && this.slotCount >= this.#begunEnd;
  }

  /** Only the newest matcher may be used. */
  newMatcher(): SlotMatcher {
    return new SlotMatcher(this.lines(), this.slotCount, this.#links);
  }

  addSlots(lines: string, count: number): void {
    if (count > 0) this.file.append({ type: 'rows', count }, Buffer.from(lines, 'latin1'));
    this.slotCount += count;
  }

  addAnswers(slots: readonly RangeJson[], body: Uint8Array, at = Date.now()): void {
    this.file.append({ type: 'answered', slots, boot: this.#boot, at }, body);
    this.ends.answered = this.file.size;
  }

  /** Returns false if an entry of this type already covers the answers up to `end`. */
  cover(type: 'committed' | 'synced', end: number): boolean {
    if (end <= this.ends[type]) return false;
    this.file.append({ type, end });
    this.ends[type] = end;
    return true;
  }

  /** Records a failed sync for these slots, and for those that an earlier run has left unsynced. */
  addLostFiles(slots: readonly RangeJson[]): void {
    const earlier = this.#unsynced.flatMap((answers) => (answers.end > this.ends.synced ? answers.slots : []));
    const all = [...earlier, ...slots];
    for (const range of all) this.lostFiles.add(...range);
    this.hasFailedSync = true;
    this.file.append({ type: 'lost-files', slots: all, hasFailedSync: true });
  }

  /** Drops the answers whose files may be lost, so that their rows run again. */
  dropLostAnswers(): void {
    const slots = this.lostFiles.ranges.map(({ start, end }) => [start, end] as const);
    if (slots.length === 0) return;
    this.file.append({ type: 'dropped', slots });
    this.#drop(slots);
  }

  isDone(slot: number): boolean {
    return this.#positions.get(slot) > 0;
  }

  /** Returns when a done slot's answer was recorded, in epoch ms, or 0 if its entry has no time. */
  answeredAt(slot: number): number {
    return this.#times.get(slot);
  }

  /** Returns how often the slot may have begun. */
  startsOf(slot: number): number {
    return this.#starts.get(slot);
  }

  /** Returns the answer of a done slot, or UNRECORDED. */
  answerOf(slot: number): Uint8Array | number {
    const position = this.#positions.get(slot);
    const length = this.#lengths.get(slot);
    if (length < 0) return length;
    const offset = position - this.#piece.position;
    if (offset >= 0 && offset + length <= this.#piece.bytes.length)
      return Buffer.from(this.#piece.bytes.subarray(offset, offset + length));
    if (length > READ_BYTES) return this.file.read(position, length);
    this.#piece = { position, bytes: this.file.read(position, READ_BYTES) };
    return this.answerOf(slot);
  }

  close(): void {
    for (const part of [this.file, this.#positions, this.#lengths, this.#starts, this.#times, this.#links])
      part.close();
  }

  /** Yields the digest of each slot. */
  *lines(): Generator<string> {
    for (const [{ type }, body] of this.file.entries()) if (type === 'rows') yield* linesOf(body.toString('latin1'));
  }

  *#load(): Steps {
    const open: number[] = [];
    for (const [entry, body, position] of this.file.entries()) {
      switch (entry.type) {
        case 'opened':
          open.push(entry.ahead);
          break;
        case 'rows':
          this.slotCount += entry.count;
          break;
        case 'begun':
          this.#begin(entry.slots);
          break;
        case 'begun-elsewhere':
          for (const slot of rowsOf(entry.slots)) this.#starts.set(slot, this.startsOf(slot) + 1);
          break;
        case 'lost-files':
          for (const range of entry.slots) this.lostFiles.add(...range);
          this.hasFailedSync ||= entry.hasFailedSync === true;
          break;
        case 'dropped':
          this.#drop(entry.slots);
          break;
        case 'claimed':
          for (const [at, slot] of [...rowsOf(entry.slots)].entries())
            this.claims.set(slot, { job: entry.job, point: entry.point + at });
          break;
        case 'released':
          for (const slot of rowsOf(entry.slots)) this.#release(slot);
          break;
        case 'died':
          for (const slot of rowsOf(entry.slots)) this.deaths.set(slot, (this.deaths.get(slot) ?? 0) + 1);
          break;
        case 'committed':
          this.ends.committed = entry.end;
          break;
        case 'synced':
          this.ends.synced = entry.end;
          this.#unsynced = this.#unsynced.filter(({ end }) => end > this.ends.synced);
          break;
        case 'rebooted':
          this.#loseUnsynced();
          break;
        case 'answered':
          if (entry.boot !== undefined) this.#addUnsynced(entry.slots, entry.boot, position + body.length);
          forEachAnswer(entry.slots, body, (slot, offset, length) =>
            this.#answer(slot, position + offset, length, entry.at),
          );
          break;
        case 'closed':
          open.pop();
          this.#begin([entry.doubtful]);
      }
      yield 1 + costOfBytes(body.length);
    }
    if (this.#unsynced.some(({ boot }) => boot !== this.#boot)) {
      this.file.append({ type: 'rebooted' });
      this.#loseUnsynced();
    }
    // The node of these calls was killed, so their last entries may be lost.
    const ahead = open.reduce((sum, rows) => sum + rows, 0);
    for (const _ of open) {
      const doubtful = [0, this.slotCount + ahead] as const;
      this.file.append({ type: 'closed', doubtful });
      this.#begin([doubtful]);
    }
  }

  #addUnsynced(slots: readonly RangeJson[], boot: string, end: number): void {
    this.#unsynced.push({ slots, boot, end, isClaimed: slots.some(([first]) => this.claims.has(first)) });
    this.ends.answered = end;
  }

  #loseUnsynced(): void {
    for (const { slots, end, isClaimed } of this.#unsynced.splice(0)) {
      if (isClaimed || end <= this.ends.committed) for (const range of slots) this.lostFiles.add(...range);
      else for (const slot of rowsOf(slots)) this.#dropAnswer(slot);
    }
    this.ends.synced = this.ends.answered;
  }

  #drop(slots: readonly RangeJson[]): void {
    for (const slot of rowsOf(slots)) this.#dropAnswer(slot);
    for (const [start, end] of slots) if (start < end) this.lostFiles.subtract(start, end);
  }

  #dropAnswer(slot: number): void {
    if (this.isDone(slot)) this.doneCount--;
    this.#positions.set(slot, 0);
    this.#starts.set(slot, Math.max(1, this.startsOf(slot)));
  }

  #release(slot: number): void {
    if (this.claims.delete(slot)) this.#starts.set(slot, this.startsOf(slot) - 1);
  }

  #begin(slots: readonly RangeJson[]): void {
    for (const slot of rowsOf(slots)) {
      if (!this.isDone(slot) || this.#lengths.get(slot) < 0) this.#starts.set(slot, this.startsOf(slot) + 1);
      this.#begunEnd = Math.max(this.#begunEnd, slot + 1);
    }
  }

  #answer(slot: number, position: number, length: number, at = 0): void {
    if (this.isDone(slot)) this.#starts.set(slot, 2);
    else this.doneCount++;
    this.#positions.set(slot, position);
    this.#lengths.set(slot, length);
    this.#times.set(slot, at);
    this.claims.delete(slot);
  }
}

/** Adds a slot to a list of ranges, and extends the last range if it can. */
export function appendSlot(slots: [start: number, end: number][], slot: number): void {
  const last = slots.at(-1);
  if (last?.[1] === slot) last[1]++;
  else slots.push([slot, slot + 1]);
}
