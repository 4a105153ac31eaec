/**
 * SimVolume: the space on the file system of one node, shared by its log, its blobs, its ballast and other programs.
 *
 * It only counts bytes, and refuses what does not fit. What the node decides comes from the daemon's own
 * src/base/system/disk-space.ts, at the places of src/raft/store/disk-room.ts and ballast.ts. The log is never
 * compacted here, which can only make the disk fuller.
 *
 * Invariants: a start always finds the space that it needs · a write to the log lacks space only while another program
 * holds some.
 */
import {
  ballastBytes,
  type DiskSpace,
  roomBytes,
  START_BYTES,
  writeBufferBytes,
} from '../../src/base/system/disk-space.ts';
import type { BlobHash } from '../../src/base/tables/handle.ts';
import { GIB } from '../../src/base/units.ts';
import { expectThat } from './violation.ts';

/** Only faults fill it. */
const TOTAL_BYTES = 64 * GIB;

export class SimVolume {
  #otherBytes = 0;
  #ballastBytes = 0;
  #logBytes = 0;
  /** The part of the log that a start writes again. */
  #unsortedBytes = 0;
  #dataBytes = 0;
  readonly #copies = new Map<BlobHash, number>();

  get space(): DiskSpace {
    const usedBytes = this.#otherBytes + this.#ballastBytes + this.#logBytes + this.#dataBytes;
    return { totalBytes: TOTAL_BYTES, freeBytes: TOTAL_BYTES - usedBytes };
  }

  start(): void {
    this.#ballastBytes = 0;
    const [{ freeBytes }, needed] = [this.space, START_BYTES + this.#unsortedBytes];
    expectThat(freeBytes >= needed, () => `a node cannot start: it needs ${needed} bytes, and ${freeBytes} are free`);
    this.#unsortedBytes = 0;
    this.#growBallast();
  }

  /** False: ENOSPC. */
  writeLog(bytes: number): boolean {
    if (bytes > this.space.freeBytes) {
      expectThat(this.#otherBytes > 0, () => 'the data of a node has left no space for its log');
      return false;
    }
    this.#logBytes += bytes;
    this.#unsortedBytes += bytes;
    if (this.#unsortedBytes >= writeBufferBytes(this.space)) this.#unsortedBytes = 0;
    this.#growBallast();
    return true;
  }

  /** False when it is refused. A copy that replaces another is written beside it first. */
  store(hash: BlobHash, bytes: number): boolean {
    if (bytes > roomBytes(this.space)) return false;
    this.delete(hash);
    this.#copies.set(hash, bytes);
    this.#dataBytes += bytes;
    return true;
  }

  delete(hash: BlobHash): void {
    this.#dataBytes -= this.#copies.get(hash) ?? 0;
    this.#copies.delete(hash);
  }

  /** Another program takes all that is free. */
  fill(): void {
    this.#otherBytes += this.space.freeBytes;
  }

  /** Other programs delete their files. */
  free(): void {
    this.#otherBytes = 0;
  }

  #growBallast(): void {
    this.#ballastBytes = ballastBytes(this.space, this.#ballastBytes, this.#unsortedBytes);
  }
}
