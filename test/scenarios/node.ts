/**
 * One real `Raft` with a disk and a state machine, driven step by step: `takeTurn`, `sync`, `apply`. A crash discards
 * everything that is not synced. The state machine stores the texts of the applied entries.
 */
import { must } from '../../src/base/assert.ts';
import { createPrng, type Prng } from '../../src/base/prng.ts';
import type { LogIndex, NodeId } from '../../src/base/types.ts';
import { Raft } from '../../src/raft/core/raft.ts';
import type { Entry, RaftOptions, Ready, Snapshot, Write } from '../../src/raft/core/types.ts';
import type { MemoryDisk } from '../raft/core/network.ts';
import { contentOf } from './payload.ts';

/**
 * A PRNG whose election timeouts a scenario can fix. It counts its calls, because a new timeout shows that the timer
 * has elapsed.
 */
class ScriptedPrng implements Prng {
  readonly #prng: Prng;
  fixed: number | null = null;
  draws = 0;

  constructor(seed: number) {
    this.#prng = createPrng(seed);
  }

  integer(low: number, high: number): number {
    this.draws++;
    const drawn = this.#prng.integer(low, high);
    return this.fixed ?? drawn;
  }

  next = (): number => this.#prng.next();
  chance = (p: number): boolean => this.#prng.chance(p);
  bytes = (count: number): Uint8Array => this.#prng.bytes(count);
  fork = (): Prng => this.#prng.fork();
}

export interface NodeOptions {
  readonly raft: Omit<RaftOptions, 'prng'>;
  readonly disk: MemoryDisk;
  /** Whether writes and applies need a verb of their own. */
  readonly isAsync: boolean;
  /** Limit for one batch of committed entries. */
  readonly committedBytesMax: number;
}

/** The result of one turn; null for the missing parts. */
export interface Turn {
  readonly write: Write | null;
  readonly ready: Ready | null;
}

export class ScenarioNode {
  readonly id: NodeId;
  readonly disk: MemoryDisk;
  readonly isAsync: boolean;
  readonly #options: NodeOptions;
  readonly #prng: ScriptedPrng;
  raft: Raft;
  isUp = true;
  texts: string[] = [];
  #writing: Write | null = null;
  /** Batches to apply, oldest first. */
  #unapplied: Ready[] = [];

  constructor(options: NodeOptions) {
    this.id = options.raft.id;
    this.disk = options.disk;
    this.isAsync = options.isAsync;
    this.#options = options;
    this.#prng = new ScriptedPrng(Number(this.id));
    this.raft = this.#open();
  }

  #open(): Raft {
    const { hardState, snapshot, entries } = this.disk;
    this.texts = textsOf(snapshot);
    return new Raft({ ...this.#options.raft, prng: this.#prng }, { hardState, snapshot, entries });
  }

  crash(): void {
    this.isUp = false;
    this.#writing = null;
    this.#unapplied = [];
  }

  /** Restarts from the disk, optionally without its last entries, as after lost writes. */
  restart(lostEntries: number): void {
    this.crash();
    if (lostEntries > 0) this.disk.entries = this.disk.entries.slice(0, -lostEntries);
    this.raft = this.#open();
    this.isUp = true;
  }

  /** The timeout of the election timer from its next reset on. */
  fixTimeout(ticks: number): void {
    this.#prng.fixed = ticks;
  }

  /** Ticks until the election timer has elapsed. */
  campaign(ticksMax: number): void {
    const before = this.#prng.draws;
    for (let ticks = 0; ticks < ticksMax && this.#prng.draws === before; ticks++) this.raft.tick();
  }

  // ---- Turns --------------------------------------------------------------------------------------------------------

  /** Null if there was nothing to do. */
  takeTurn(): Turn | null {
    const write = this.raft.takeWrite();
    const ready = this.raft.hasReady() ? this.raft.ready(this.#options.committedBytesMax) : null;
    if (write !== null) this.#writing = write;
    if (ready !== null && (ready.snapshot !== null || ready.committed.length > 0)) this.#unapplied.push(ready);
    return write === null && ready === null ? null : { write, ready };
  }

  get isWriting(): boolean {
    return this.#writing !== null;
  }

  /** Completes the write in flight and returns its messages. */
  sync(): Write {
    const write = must(this.#writing, 'a write was in flight');
    this.#writing = null;
    this.disk.apply(write);
    this.raft.written();
    return write;
  }

  get isApplying(): boolean {
    return this.#unapplied.length > 0;
  }

  /** Applies the oldest batch and returns its entries. */
  apply(): readonly Entry[] {
    const { snapshot, committed } = must(this.#unapplied.shift(), 'a batch is waiting');
    if (snapshot !== null) {
      this.texts = textsOf(snapshot);
      this.raft.applied(snapshot.meta.index);
    }
    for (const entry of committed) {
      const content = contentOf(entry);
      if (content.kind === 'change') this.raft.applyConfChange(content.change);
      else if (content.text !== '') this.texts.push(content.text);
      this.raft.applied(entry.index);
    }
    return committed;
  }

  // ---- Compaction ---------------------------------------------------------------------------------------------------

  /** Takes a snapshot of everything applied, and discards the entries before `keepFrom`. */
  compact(keepFrom: LogIndex): void {
    const { applied, configuration } = this.raft.status();
    const term = must(this.raft.termAt(applied), 'the applied entry is in the log');
    const snapshot = { meta: { index: applied, term, configuration }, data: Buffer.from(this.texts.join('\n')) };
    this.raft.compacted(snapshot, keepFrom);
    // The core may retain more, for a follower that is receiving a snapshot.
    this.disk.compact(snapshot, this.raft.status().firstIndex);
  }
}

function textsOf(snapshot: Snapshot): string[] {
  const text = Buffer.from(snapshot.data).toString();
  return text === '' ? [] : text.split('\n');
}
