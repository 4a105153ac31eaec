/**
 * SimDisk: the store in memory, with write times, and a copy of the durable log for the checkers.
 *
 * A write becomes durable some time after it was requested, and its process is notified then. A crash before that, like
 * a write error, may lose the write or complete it unnoticed. Permanent damage is in damage.ts, space in volume.ts.
 *
 * Invariants: the copy holds exactly what the process knows to be durable, until the next open · a process starts with
 * exactly the bytes that were written, or the store refuses to open.
 */
import type { Prng } from '../../src/base/prng.ts';
import type { LogIndex } from '../../src/base/types.ts';
import type { Entry, HardState, SnapshotMeta } from '../../src/raft/core/types.ts';
import type { Store, StoreBatch, StoreContents } from '../../src/raft/store/types.ts';
import { type Leftover, MemoryDisk, openMemoryStore } from '../support/memory-store.ts';
import { type Damage, damageCells, ignoreChecksums, misdirect } from './damage.ts';
import type { Process } from './process.ts';
import type { Scheduler } from './scheduler.ts';
import { expectThat } from './violation.ts';
import { SimVolume } from './volume.ts';

export interface DiskSpeed {
  readonly writeMsMin: number;
  readonly writeMsMax: number;
  /** Probability that one write takes up to `stallMsMax`. */
  readonly stall: number;
  readonly stallMsMax: number;
}

export const FAIR_DISK: DiskSpeed = { writeMsMin: 0.2, writeMsMax: 0.8, stall: 0, stallMsMax: 0 };

/** Probability that a write torn by a power cut leaves bytes that recovery cannot read. */
const TORN_CHANCE = 0.4;

/** Size of a batch without its entries and snapshot: keys, HardState and LevelDB's framing. */
const BATCH_BYTES = 100;

/** The known contents of a disk. */
export class DurableLog {
  hardState: HardState | null = null;
  snapshot: SnapshotMeta | null = null;
  /** Contiguous, ascending. */
  entries: Entry[] = [];

  get lastIndex(): LogIndex {
    return this.entries.at(-1)?.index ?? this.snapshot?.index ?? 0;
  }

  entry(index: LogIndex): Entry | undefined {
    const first = this.entries[0];
    return first === undefined ? undefined : this.entries[index - first.index];
  }

  /** Whether the disk holds this entry, or a snapshot that covers it. */
  holds(index: LogIndex): boolean {
    return (this.snapshot !== null && this.snapshot.index >= index) || this.entry(index) !== undefined;
  }

  take(batch: StoreBatch): void {
    if (batch.hardState) this.hardState = batch.hardState;
    if (batch.snapshot) {
      this.snapshot = batch.snapshot.meta;
      if (batch.resetLog === true) this.entries = [];
    }
    const first = batch.entries?.[0];
    if (batch.entries !== undefined && first !== undefined) {
      const start = this.entries[0]?.index ?? first.index;
      this.entries.length = Math.max(0, first.index - start);
      for (const entry of batch.entries) this.entries.push(entry);
    }
    if (batch.keepFrom !== undefined) this.compact(batch.keepFrom);
  }

  compact(keepFrom: LogIndex): void {
    const oldest = this.entries[0]?.index ?? keepFrom;
    if (keepFrom > oldest) this.entries.splice(0, keepFrom - oldest);
  }

  /** The first thing in which two logs differ, or null. */
  difference(other: DurableLog): string | null {
    if (JSON.stringify(this.hardState) !== JSON.stringify(other.hardState)) {
      return `HardState ${JSON.stringify(this.hardState)} is ${JSON.stringify(other.hardState)}`;
    }
    if (this.snapshot?.index !== other.snapshot?.index || this.snapshot?.term !== other.snapshot?.term) {
      return `the snapshot of ${this.snapshot?.index} is one of ${other.snapshot?.index}`;
    }
    if (this.lastIndex !== other.lastIndex) return `the last entry ${this.lastIndex} is ${other.lastIndex}`;
    if (this.entries[0]?.index !== other.entries[0]?.index) return `the first entry is ${other.entries[0]?.index}`;
    const changed = this.entries.find((entry, at) => {
      const record = other.entries[at]?.record;
      return record === undefined || Buffer.compare(entry.record, record) !== 0;
    });
    return changed === undefined ? null : `entry ${changed.index} has other bytes`;
  }

  static of(contents: StoreContents): DurableLog {
    const log = new DurableLog();
    log.hardState = contents.hardState;
    log.snapshot = contents.snapshot?.meta ?? null;
    log.entries = [...contents.entries];
    return log;
  }
}

export interface SimDiskOptions {
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly speed: DiskSpeed;
  /** True puts back a bug: a write is acknowledged at once, and takes place later. */
  readonly acknowledgesEarly: boolean;
  /** True puts back a bug: checksums are ignored when the log is opened. */
  readonly ignoresChecksums: boolean;
  /** True puts back a bug: the log is not compared with its sync mark. */
  readonly ignoresMark: boolean;
  /** A write failed, and took place or not. */
  readonly failed: (batch: 'lost' | 'kept') => void;
  /** A batch became durable, and its process is about to be notified. */
  readonly durable: (process: Process, batch: StoreBatch, log: DurableLog) => void;
}

/** A write that was in flight at a crash, and its outcome. */
export interface CrashedWrite {
  readonly batch: StoreBatch;
  readonly leftover: Leftover;
}

/** A write in flight. */
interface OpenWrite {
  readonly batch: StoreBatch;
  readonly startedAt: number;
}

function bytesOf({ entries = [], snapshot }: StoreBatch): number {
  return entries.reduce((sum, { record }) => sum + record.length, BATCH_BYTES + (snapshot?.data.length ?? 0));
}

export class SimDisk {
  readonly #options: SimDiskOptions;
  #disk = new MemoryDisk();
  #volume = new SimVolume();
  speed: DiskSpeed;
  #log = new DurableLog();
  /** Batches that became durable without an acknowledgement. */
  #unacknowledged: StoreBatch[] = [];
  #write: OpenWrite | null = null;
  #failure: 'lost' | 'kept' | null = null;
  /** No write completes before this time. */
  #stalledUntil = 0;
  #slowness = 1;
  #misdirectsNext = false;
  /** Stored bytes were changed. */
  #isDamaged = false;
  #onWrite: ((batch: StoreBatch) => void) | null = null;

  constructor(options: SimDiskOptions) {
    this.#options = options;
    this.speed = options.speed;
  }

  get log(): DurableLog {
    return this.#log;
  }

  /** When the write in flight was started, or null. */
  get writingSince(): number | null {
    return this.#write?.startedAt ?? null;
  }

  get volume(): SimVolume {
    return this.#volume;
  }

  /**
   * Opens the disk for a new process.
   *
   * @throws PolarisError LOG_DAMAGED
   */
  open(process: Process): { store: Store; contents: StoreContents } {
    const { scheduler, prng, ignoresChecksums, ignoresMark } = this.#options;
    this.#volume.start();
    this.#disk.full = false;
    if (ignoresChecksums) ignoreChecksums(this.#disk);
    if (ignoresMark) this.#disk.mark = null;
    const { store, contents } = openMemoryStore(this.#disk, {
      prng: prng.fork(),
      schedule: (run) => scheduler.at(this.#landsAt(), () => process.turn('input', run)),
    });
    for (const batch of this.#unacknowledged.splice(0)) this.#log.take(batch);
    const read = DurableLog.of(contents);
    if (this.#isDamaged) {
      // The first entries may be missing, because a start does not need those that the snapshot covers.
      const needed = (read.snapshot?.index ?? 0) + 1;
      this.#log.compact(Math.min(read.entries[0]?.index ?? needed, needed));
    }
    const difference = this.#log.difference(read);
    this.#log = read;
    expectThat(difference === null, () => `${process.id} starts with a damaged log: ${difference}`);
    return { store: this.#observed(process, store), contents };
  }

  /**
   * A kill, or a power cut, which also loses the page cache. A write in flight is lost or completed unnoticed; a power
   * cut may also tear it, if `mayTear` allows that.
   */
  crash(mayTear: () => boolean): CrashedWrite | null {
    const { prng } = this.#options;
    const write = this.#write;
    const powerCut = prng.chance(0.5);
    let leftover: Leftover = prng.chance(0.5) ? 'lost' : 'kept';
    if (write !== null && powerCut && prng.chance(TORN_CHANCE) && mayTear()) leftover = 'torn';
    this.#disk.crash(leftover, powerCut ? 'lost' : 'kept');
    this.#write = null;
    if (write === null) return null;
    if (leftover === 'kept') this.#unacknowledged.push(write.batch);
    return { batch: write.batch, leftover };
  }

  /** Replaces the disk by an empty one. */
  wipe(): void {
    this.#disk = new MemoryDisk();
    this.#volume = new SimVolume();
    this.#log = new DurableLog();
    this.#unacknowledged = [];
    this.#isDamaged = false;
    this.#misdirectsNext = false;
  }

  /** EIO: the next write fails, and may have taken place or not. */
  failNextWrite(): void {
    this.#failure = this.#options.prng.chance(0.5) ? 'lost' : 'kept';
    this.#disk.failNextWrite(this.#failure);
  }

  /** No write completes for so long. */
  stall(ms: number): void {
    this.#stalledUntil = Math.max(this.#stalledUntil, this.#options.scheduler.now + ms);
  }

  /** Writes take so many times longer. */
  slow(times: number): void {
    this.#slowness = times;
  }

  /** Calls back at the start of each write; null ends that. */
  watch(onWrite: ((batch: StoreBatch) => void) | null): void {
    this.#onWrite = onWrite;
  }

  /** Damages stored bytes. False when there is nothing that could be damaged and detected. */
  damage(kind: Damage): boolean {
    if (kind !== 'misdirected') {
      // A write that a crash completed unnoticed may have brought a newer snapshot, which covers more entries.
      const newest = this.#unacknowledged.findLast(({ snapshot }) => snapshot)?.snapshot?.meta ?? this.#log.snapshot;
      return damageCells(this.#disk, kind, newest?.index ?? 0, this.#options.prng);
    }
    this.#misdirectsNext = true;
    return true;
  }

  /** Ends all faults; permanent damage stays. */
  repair(): void {
    this.#volume.free();
    this.#disk.takeFailure();
    this.#failure = null;
    this.#misdirectsNext = false;
    this.#stalledUntil = 0;
    this.#slowness = 1;
    this.#onWrite = null;
    this.speed = { ...this.speed, stall: 0 };
  }

  #landsAt(): number {
    return Math.max(this.#options.scheduler.now + this.#writeMs(), this.#stalledUntil);
  }

  #writeMs(): number {
    const { writeMsMin, writeMsMax, stall, stallMsMax } = this.speed;
    const { prng } = this.#options;
    // The stall is not multiplied: a write in flight when all faults end must complete soon.
    const base = (writeMsMin + prng.next() * (writeMsMax - writeMsMin)) * this.#slowness;
    return stall > 0 && prng.chance(stall) ? base + prng.next() * stallMsMax : base;
  }

  #observed(process: Process, store: Store): Store {
    if (this.#options.acknowledgesEarly) return this.#acknowledgingEarly(process, store);
    return {
      write: (batch, done) => {
        this.#begin(store, batch, (error) => {
          if (error === null) this.#options.durable(process, batch, this.#log);
          done(error);
        });
      },
      close: () => store.close(),
    };
  }

  #begin(store: Store, batch: StoreBatch, done: (error: Error | null) => void): void {
    this.#write = { batch, startedAt: this.#options.scheduler.now };
    this.#onWrite?.(batch);
    this.#disk.full = !this.#volume.writeLog(bytesOf(batch));
    const misdirectEntry = this.#misdirectsNext ? misdirect(this.#disk, batch) : null;
    store.write(batch, (error) => {
      this.#write = null;
      if (error === null) {
        this.#log.take(batch);
        if (misdirectEntry !== null) {
          misdirectEntry();
          this.#isDamaged = true;
          this.#misdirectsNext = false;
        }
      } else if (!this.#disk.full) {
        if (this.#failure === 'kept') this.#unacknowledged.push(batch);
        if (this.#failure !== null) this.#options.failed(this.#failure);
        this.#failure = null;
      }
      done(error);
    });
  }

  /** Acknowledges writes at once, and carries them out one after the other. */
  #acknowledgingEarly(process: Process, store: Store): Store {
    const waiting: StoreBatch[] = [];
    const writeNext = (): void => {
      const batch = waiting[0];
      if (batch === undefined) return;
      this.#begin(store, batch, () => {
        waiting.shift();
        writeNext();
      });
    };
    return {
      write: (batch, done) => {
        waiting.push(batch);
        if (waiting.length === 1) writeNext();
        this.#options.scheduler.after(0, () => process.turn('input', () => done(null)));
      },
      close: () => store.close(),
    };
  }
}
