/**
 * KeyTable: numbers distinct keys in the order in which they first appear. It is a hash table in typed arrays, so it has
 * neither the cost of a Map for the garbage collector, nor its limit of 2^24 entries.
 */
import { KeyList } from './key-list.ts';

/** At most this share of the slots is used, so that a search ends after few of them. */
const LOAD_MAX = 0.6;
/** A larger table does not fit into the processor's cache. The memory for this many keys is then fetched at once. */
const CACHED_GROUPS_MAX = 8_192;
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
  /** Pairs of a hash and a group. The group counts from 1, and is 0 in a free slot. */
  #slots = new Int32Array(2);
  /** The number of keys that have a slot. */
  #placedCount = 0;
  /** Takes what `#prefetch` reads, or V8 would drop the reads. */
  readonly #fetched = new Int32Array(PREFETCHED_KEYS);

  constructor(names: readonly string[]) {
    this.list = new KeyList(names);
  }

  /** Returns the group of each key, and adds the new ones. */
  groupsOf(keys: KeyList, partition = ALL_KEYS): Int32Array {
    const { list } = this;
    const { hashes, count } = keys;
    const groups = new Int32Array(count);
    list.reserve(list.count + count);
    const slots = this.#slotsFor(list.count + count);
    const mask = slots.length - 2;
    const isLarge = list.count > CACHED_GROUPS_MAX;
    for (let at = 0; at < count; at++) {
      const hash = hashes[at]!;
      if (isLarge && at % PREFETCHED_KEYS === 0)
        this.#prefetch(hashes.subarray(at, Math.min(count, at + PREFETCHED_KEYS)));
      if (partition.count > 1 && partitionOf(hash, partition.count) !== partition.index) {
        groups[at] = SKIPPED;
        continue;
      }
      let slot = hash & mask;
      while (slots[slot + 1] !== 0 && !(slots[slot] === hash && list.equals(slots[slot + 1]! - 1, keys, at)))
        slot = (slot + 2) & mask;
      if (slots[slot + 1] === 0) {
        list.append(keys, at);
        slots[slot] = hash;
        slots[slot + 1] = list.count;
      }
      groups[at] = slots[slot + 1]! - 1;
    }
    this.#placedCount = list.count;
    return groups;
  }

  /** Frees the slots, which the next `groupsOf` builds again. */
  shrink(): void {
    this.#slots = new Int32Array(2);
    this.#placedCount = 0;
  }

  /** Reads the slots and keys that a search will need. These loops have no branches, so their cache misses overlap. */
  #prefetch(hashes: Int32Array): void {
    const { starts, words } = this.list;
    const slots = this.#slots;
    const fetched = this.#fetched;
    const mask = slots.length - 2;
    for (let at = 0; at < hashes.length; at++) fetched[at] = slots[(hashes[at]! & mask) + 1]!;
    for (let at = 0; at < hashes.length; at++) fetched[at] = starts[fetched[at]!]!;
    for (let at = 0; at < hashes.length; at++) fetched[at] = words[Math.max(fetched[at]! - 1, 0)]!;
  }

  /** Returns slots that have all keys of the list, and room for this many. */
  #slotsFor(count: number): Int32Array {
    const length = 2 * 2 ** Math.ceil(Math.log2(count / LOAD_MAX + 1));
    if (length > this.#slots.length) {
      // In the order of their old slots, the keys fill the new ones nearly in order too.
      const old = this.#slots;
      this.#slots = new Int32Array(length);
      for (let slot = 0; slot < old.length; slot += 2)
        if (old[slot + 1] !== 0) place(this.#slots, old[slot]!, old[slot + 1]! - 1);
    }
    const slots = this.#slots;
    for (let group = this.#placedCount; group < this.list.count; group++) place(slots, this.list.hashes[group]!, group);
    return slots;
  }
}

function place(slots: Int32Array, hash: number, group: number): void {
  const mask = slots.length - 2;
  let slot = hash & mask;
  while (slots[slot + 1] !== 0) slot = (slot + 2) & mask;
  slots[slot] = hash;
  slots[slot + 1] = group + 1;
}

/** Mixes the hash again, so that the keys of a partition still use all slots. */
function partitionOf(hash: number, count: number): number {
  return (Math.imul(hash, 0x9e3779b1) >>> 16) % count;
}
