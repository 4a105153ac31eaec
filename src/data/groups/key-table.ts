/**
 * KeyTable: numbers distinct keys in the order in which they first appear. It is a hash table in typed arrays, so it has
 * neither the cost of a Map for the garbage collector, nor its limit of 2^24 entries.
 *
 * The low bits of a hash select a slot. In their place, the slot has its group, counted from 1. The other bits of the
 * hash stay, and rule out most keys without reading them. A free slot is 0.
 */
import { grown } from './grown.ts';
import { KeyList } from './key-list.ts';

/** At most this share of the slots is used, so that a search ends after few of them. */
const LOAD_MAX = 0.7;
/** Fewer slots grow fourfold, since each growth places all keys again. */
const DOUBLED_SLOTS_MIN = 2 ** 22;
/** A larger table does not fit into the processor's cache. The memory for this many keys is then fetched at once. */
const CACHED_GROUPS_MAX = 16_384;
const PREFETCHED_KEYS = 256;

/** The group of a key that belongs to another partition. */
export const SKIPPED = -1;

/** One of the disjoint sets into which the hash divides all keys. */
export interface HashPartition {
  readonly index: number;
  readonly count: number;
}

export const ALL_KEYS: HashPartition = { index: 0, count: 1 };

export class KeyTable {
  /** Keys may be appended if they are known to be new. */
  readonly list: KeyList;
  #slots = new Int32Array(1);
  /** The number of keys that have a slot. */
  #placedCount = 0;
  #groups = new Int32Array(0);
  /** Takes what is prefetched, or V8 would drop the reads. */
  readonly #fetched = new Int32Array(2 * PREFETCHED_KEYS);

  constructor(names: readonly string[]) {
    this.list = new KeyList(names);
  }

  /** Returns the group of each key, and adds the new ones. The next call returns the same memory. */
  groupsOf(keys: KeyList, partition = ALL_KEYS): Int32Array {
    const { list } = this;
    const { count } = keys;
    const hashes = keys.hashes();
    list.reserveFor(keys);
    this.#reserveSlots(list.count + count);
    this.#groups = grown(this.#groups, count).fill(0, 0, count);
    if (partition.count > 1) skipOthers(this.#groups, hashes, count, partition);
    for (let start = 0; start < count; start += PREFETCHED_KEYS) {
      const end = Math.min(count, start + PREFETCHED_KEYS);
      if (list.count > CACHED_GROUPS_MAX) prefetch(this.#slots, list, hashes, this.#fetched, start, end);
      search(this.#slots, list, keys, hashes, this.#groups, start, end);
    }
    this.#placedCount = list.count;
    return this.#groups.subarray(0, count);
  }

  /** Removes all keys, and keeps the memory. */
  clear(): void {
    if (this.#placedCount > 0) this.#slots.fill(0);
    this.#placedCount = 0;
    this.list.clear();
  }

  /** Frees the slots, which the next `groupsOf` builds again. */
  shrink(): void {
    this.#slots = new Int32Array(1);
    this.#placedCount = 0;
  }

  /** Gives all keys of the list a slot, and makes room for this many. */
  #reserveSlots(count: number): void {
    const { list } = this;
    const length = 2 ** Math.ceil(Math.log2(count / LOAD_MAX + 1));
    if (length > this.#slots.length) {
      // Writing the zeros saves page faults (grown.ts).
      this.#slots = new Int32Array(Math.max(length, Math.min(4 * this.#slots.length, DOUBLED_SLOTS_MIN))).fill(0);
      this.#placedCount = 0;
    }
    for (let start = this.#placedCount; start < list.count; start += PREFETCHED_KEYS) {
      const end = Math.min(list.count, start + PREFETCHED_KEYS);
      prefetchSlots(this.#slots, list.hashes(), this.#fetched, start, end);
      place(this.#slots, list.hashes(), start, end);
    }
  }
}

/** Finds or adds the keys from `start` to `end`. The slots and the list must have room for them. */
function search(
  slots: Int32Array,
  list: KeyList,
  keys: KeyList,
  hashes: Int32Array,
  groups: Int32Array,
  start: number,
  end: number,
): void {
  const mask = slots.length - 1;
  const { starts: heldStarts, words: held } = list;
  const { starts, words, hasNotes } = keys;
  let { count } = list;
  for (let at = start; at < end; at++) {
    if (groups[at] === SKIPPED) continue;
    const hash = hashes[at]!;
    const first = starts[at]!;
    const last = starts[at + 1]!;
    for (let slot = hash & mask; ; slot = (slot + 1) & mask) {
      const entry = slots[slot]!;
      if (entry === 0) {
        let to = heldStarts[count]!;
        for (let word = first; word < last; word++) held[to++] = words[word]!;
        groups[at] = count++;
        heldStarts[count] = to;
        slots[slot] = (hash & ~mask) | count;
        break;
      }
      if (((entry ^ hash) & ~mask) !== 0) continue;
      // No identity is the beginning of another one, so the length of the held key does not matter.
      const group = (entry & mask) - 1;
      const identityEnd = hasNotes ? keys.identityEnd(at) : last;
      let word = first;
      for (let other = heldStarts[group]!; word < identityEnd && words[word] === held[other]; other++) word++;
      if (word < identityEnd) continue;
      groups[at] = group;
      break;
    }
  }
  list.count = count;
}

/** Reads the slots and keys that a search will need. The loops that miss the cache are short, so their misses overlap. */
function prefetch(
  slots: Int32Array,
  list: KeyList,
  hashes: Int32Array,
  fetched: Int32Array,
  start: number,
  end: number,
): void {
  const mask = slots.length - 1;
  const { starts, words } = list;
  prefetchSlots(slots, hashes, fetched, start, end);
  let count = 0;
  for (let at = start; at < end; at++) {
    const hash = hashes[at]!;
    let slot = hash & mask;
    while (slots[slot] !== 0 && ((slots[slot]! ^ hash) & ~mask) !== 0) slot = (slot + 1) & mask;
    // Only a slot with a group advances the count.
    fetched[count] = slots[slot]! & mask;
    count += (0 - fetched[count]!) >>> 31;
  }
  for (let at = 0; at < count; at++) fetched[PREFETCHED_KEYS + at] = starts[fetched[at]! - 1]!;
  for (let at = 0; at < count; at++) fetched[at] = starts[fetched[at]!]!;
  // A plan without keys has one group, and never gets here. So each key has a word.
  for (let at = 0; at < count; at++) fetched[at] = words[fetched[PREFETCHED_KEYS + at]!]! ^ words[fetched[at]! - 1]!;
}

function prefetchSlots(slots: Int32Array, hashes: Int32Array, fetched: Int32Array, start: number, end: number): void {
  const mask = slots.length - 1;
  for (let at = start; at < end; at++) fetched[at - start] = slots[hashes[at]! & mask]!;
}

/** Gives slots to the groups from `start` to `end`. */
function place(slots: Int32Array, hashes: Int32Array, start: number, end: number): void {
  const mask = slots.length - 1;
  for (let group = start; group < end; group++) {
    let slot = hashes[group]! & mask;
    while (slots[slot] !== 0) slot = (slot + 1) & mask;
    slots[slot] = (hashes[group]! & ~mask) | (group + 1);
  }
}

/** Mixes each hash again, so that the keys of a partition still use all slots. */
function skipOthers(groups: Int32Array, hashes: Int32Array, keyCount: number, { index, count }: HashPartition): void {
  for (let at = 0; at < keyCount; at++)
    if ((Math.imul(hashes[at]!, 0x9e3779b1) >>> 16) % count !== index) groups[at] = SKIPPED;
}
