/**
 * Pairs the rows of a new input with the equal rows of an earlier one: a hash join by digest, one partition at a time.
 *
 * Equal rows pair by occurrence. Where the new input has fewer of them, the earlier ones that have come furthest are paired.
 *
 * Invariant: no row is in two pairs.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Buckets } from './buckets.ts';
import { DIGEST_WORDS } from './row-digests.ts';
import { DONE } from './row-states.ts';

export const NO_ROW = -1;

/** Rows of both inputs in one partition, on average. Its hash table then fits into the cache of a core. */
const PARTITION_ROWS = 65_536;
/** A digest and its point. */
const RECORD_WORDS = DIGEST_WORDS + 1;
/** Records that a partition collects before they go into its bucket. */
const STAGED_RECORDS = 256;

export interface Side {
  readonly rows: number;
  /** The digests of all rows, in their order. */
  readonly digests: AsyncIterable<Int32Array>;
}

export interface MatchOptions {
  /** Of the earlier rows. */
  readonly states: Uint8Array;
  readonly spoolPath: string;
  readonly signal: AbortSignal;
}

/** For each new row, the point of the earlier row that it equals, or NO_ROW. */
export async function matchRows(before: Side, after: Side, options: MatchOptions): Promise<Int32Array> {
  const { states, spoolPath, signal } = options;
  const count = Math.max(1, Math.ceil((before.rows + after.rows) / PARTITION_ROWS));
  await using old = new Buckets(`${spoolPath}.before`);
  await using now = new Buckets(`${spoolPath}.after`);
  await distribute(before, old, count, signal);
  await distribute(after, now, count, signal);
  const sources = new Int32Array(after.rows).fill(NO_ROW);
  for (let number = 0; number < count; number++) {
    const [oldBytes, newBytes] = await Promise.all([old.take(number), now.take(number)]);
    join(new Int32Array(oldBytes.buffer), new Int32Array(newBytes.buffer), sources, states);
    await nextTurn(undefined, { signal });
  }
  return sources;
}

async function distribute({ digests }: Side, buckets: Buckets, count: number, signal: AbortSignal): Promise<void> {
  const stageWords = STAGED_RECORDS * RECORD_WORDS;
  const staged = new Int32Array(count * stageWords);
  const lengths = new Int32Array(count);
  const flush = (number: number): void => {
    const start = number * stageWords;
    buckets.add(number, new Uint8Array(staged.slice(start, start + lengths[number]!).buffer));
    lengths[number] = 0;
  };
  let point = 0;
  for await (const words of digests) {
    for (let at = 0; at < words.length; at += DIGEST_WORDS) {
      const number = (words[at]! >>> 1) % count;
      const to = number * stageWords + lengths[number]!;
      for (let word = 0; word < DIGEST_WORDS; word++) staged[to + word] = words[at + word]!;
      staged[to + DIGEST_WORDS] = point++;
      lengths[number]! += RECORD_WORDS;
      if (lengths[number] === stageWords) flush(number);
    }
    await buckets.spillIfFull();
    await nextTurn(undefined, { signal });
  }
  for (let number = 0; number < count; number++) flush(number);
}

/** The records of each side ascend by point. */
function join(old: Int32Array, now: Int32Array, sources: Int32Array, states: Uint8Array): void {
  const [oldCount, newCount] = [old.length / RECORD_WORDS, now.length / RECORD_WORDS];
  // Open addressing. A slot has the first record with its digest, of each side, and the others follow in a chain.
  const mask = 2 ** Math.ceil(Math.log2(2 * oldCount + 2)) - 1;
  const [oldFirst, newFirst] = [new Int32Array(mask + 1).fill(NO_ROW), new Int32Array(mask + 1).fill(NO_ROW)];
  const [oldNext, newNext] = [new Int32Array(oldCount), new Int32Array(newCount)];
  const slotOf = (records: Int32Array, record: number): number => {
    const at = record * RECORD_WORDS;
    for (let slot = records[at + 1]! & mask; ; slot = (slot + 1) & mask) {
      const other = oldFirst[slot]! * RECORD_WORDS;
      if (other < 0) return slot;
      let word = 0;
      while (word < DIGEST_WORDS && old[other + word] === records[at + word]) word++;
      if (word === DIGEST_WORDS) return slot;
    }
  };
  for (let record = oldCount - 1; record >= 0; record--) {
    const slot = slotOf(old, record);
    oldNext[record] = oldFirst[slot]!;
    oldFirst[slot] = record;
  }
  for (let record = newCount - 1; record >= 0; record--) {
    const slot = slotOf(now, record);
    if (oldFirst[slot] === NO_ROW) continue;
    newNext[record] = newFirst[slot]!;
    newFirst[slot] = record;
  }
  const pointsOf = (records: Int32Array, next: Int32Array, first: number): number[] => {
    const points: number[] = [];
    for (let at = first; at !== NO_ROW; at = next[at]!) points.push(records[at * RECORD_WORDS + DIGEST_WORDS]!);
    return points;
  };
  for (let slot = 0; slot <= mask; slot++) {
    const one = oldFirst[slot]!;
    const other = newFirst[slot]!;
    if (other === NO_ROW) continue;
    if (oldNext[one] === NO_ROW && newNext[other] === NO_ROW) {
      sources[now[other * RECORD_WORDS + DIGEST_WORDS]!] = old[one * RECORD_WORDS + DIGEST_WORDS]!;
    } else pairEqualRows(pointsOf(old, oldNext, one), pointsOf(now, newNext, other), sources, states);
  }
}

function pairEqualRows(before: number[], after: number[], sources: Int32Array, states: Uint8Array): void {
  let [old, now] = [before, after];
  // A row that is corrected in place may become equal to a later one, which must keep its place.
  if (sources.length === states.length) {
    let at = 0;
    for (const point of after) {
      while (at < before.length && before[at]! < point) at++;
      if (before[at] === point && states[point] === DONE) sources[point] = point;
    }
    old = before.filter((point) => sources[point] !== point);
    now = after.filter((point) => sources[point] !== point);
  }
  if (now.length < old.length) {
    old = old.sort((one, other) => states[other]! - states[one]!).slice(0, now.length);
    old.sort((one, other) => one - other);
  }
  for (const [at, point] of old.entries()) sources[now[at]!] = point;
}
