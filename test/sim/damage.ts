/**
 * Damage: permanent damage to the bytes of a disk. A node that starts on such a disk must detect it and refuse.
 *
 * LevelDB stores a batch as one record with a checksum. At recovery it drops records that it cannot read, reports that
 * in its LOG, and continues; a flipped bit in a table file it does not notice. Hence the kinds of damage: a flipped
 * bit, a dropped record, a log that ends early, and a record that was written in place of another one.
 *
 * Invariant: the store promises to detect all of this; a log is cut only below its sync mark.
 */
import { crc32 } from 'node:zlib';
import { must } from '../../src/base/assert.ts';
import type { Prng } from '../../src/base/prng.ts';
import type { LogIndex } from '../../src/base/types.ts';
import { logIndexOf, logKey } from '../../src/raft/store/store-records.ts';
import type { StoreBatch } from '../../src/raft/store/types.ts';
import type { MemoryDisk } from '../support/memory-store.ts';

export const DAMAGES = ['bit-rot', 'cut-tail', 'dropped', 'misdirected'] as const;
export type Damage = (typeof DAMAGES)[number];

/** Most bytes of a disk are entries, but damage to HardState is more dangerous. */
const ENTRY_CHANCE = 0.7;
const CRC_BYTES = 4;

/**
 * False when there is nothing to damage, or nothing that could be detected.
 *
 * @param covered index of the snapshot on this disk, or 0.
 */
export function damageCells(
  disk: MemoryDisk,
  kind: Exclude<Damage, 'misdirected'>,
  covered: LogIndex,
  prng: Prng,
): boolean {
  const entries = [...disk.cells.keys()].filter((key) => logIndexOf(key) !== null).sort();
  if (entries.length === 0) return false;
  switch (kind) {
    case 'bit-rot':
      return flipBit(disk, entries, prng);
    case 'cut-tail':
      return cutTail(disk, entries, covered, prng);
    case 'dropped': {
      const first = prng.integer(0, entries.length);
      for (const key of entries.slice(first, first + prng.integer(1, 4))) disk.cells.delete(key);
      disk.dropped = 'LevelDB says: dropping some bytes; checksum mismatch';
      return true;
    }
  }
}

function flipBit(disk: MemoryDisk, entries: readonly string[], prng: Prng): boolean {
  const meta = [...disk.cells.keys()].filter((key) => logIndexOf(key) === null).sort();
  const keys = prng.chance(ENTRY_CHANCE) ? entries : meta;
  const cell = must(disk.cells.get(must(keys[prng.integer(0, keys.length)], 'a key')), 'a cell');
  const at = prng.integer(0, cell.length);
  cell[at] = must(cell[at], 'a byte') ^ (1 << prng.integer(0, 8));
  return true;
}

/**
 * Removes the last entries, among them one that the sync mark covers. If all entries are removed, the log still ends at
 * its snapshot, and the loss shows only if the mark is beyond that. An old mark, restored by a power cut, may not be.
 */
function cutTail(disk: MemoryDisk, entries: readonly string[], covered: LogIndex, prng: Prng): boolean {
  const marked = disk.mark?.index ?? 0;
  const removable = marked > covered ? entries : entries.slice(1);
  const candidates = removable.filter((key) => must(logIndexOf(key), 'the key of an entry') <= marked).slice(-8);
  const first = candidates[prng.integer(0, Math.max(1, candidates.length))];
  if (first === undefined) return false;
  for (const key of entries.slice(entries.indexOf(first))) disk.cells.delete(key);
  return true;
}

/**
 * Prepares the write of `batch`: its last entry will be written in place of a neighbour. The returned function does so
 * when the write is complete; null when the batch has no entry.
 */
export function misdirect(disk: MemoryDisk, batch: StoreBatch): (() => void) | null {
  const last = batch.entries?.at(-1);
  if (last === undefined) return null;
  const key = logKey(last.index);
  const before = disk.cells.get(key);
  return () => {
    const record = must(disk.cells.get(key), 'the write is complete');
    const wrong = logKey(last.index - 1);
    disk.cells.set(disk.cells.has(wrong) ? wrong : logKey(last.index + 1), record);
    if (before === undefined) disk.cells.delete(key);
    else disk.cells.set(key, before);
  };
}

/** Puts back a bug: a store that ignores checksums. Every cell gets the checksum that its bytes would have. */
export function ignoreChecksums(disk: MemoryDisk): void {
  for (const [key, cell] of disk.cells) {
    if (cell.length < CRC_BYTES) continue;
    const body = cell.subarray(CRC_BYTES);
    const crc = logIndexOf(key) === null ? crc32(body, crc32(key)) : crc32(body);
    new DataView(cell.buffer, cell.byteOffset, cell.byteLength).setUint32(0, crc);
  }
}
