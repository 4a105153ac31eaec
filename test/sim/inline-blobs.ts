/**
 * SimInlineBlobs: the inline outputs that nodes have taken from their logs. They are in the memory of a process until
 * it flushes them, as in SmallCopies.
 *
 * Checked: no snapshot replaces a committed entry on a disk before the inline outputs of that entry were flushed to the
 * same disk.
 */

import type { Prng } from '../../src/base/prng.ts';
import { isTight } from '../../src/base/system/disk-space.ts';
import type { BlobHash } from '../../src/base/tables/handle.ts';
import type { LogIndex, NodeId } from '../../src/base/types.ts';
import { commandOf } from '../../src/node/core/membership/roster.ts';
import type { InlineBlobs } from '../../src/protocol/interfaces/env.ts';
import type { StoreBatch } from '../../src/raft/store/types.ts';
import { inlineOutputsIn } from '../../src/state/commands/table.ts';
import type { Process } from './process.ts';
import { expectThat } from './violation.ts';
import type { World } from './world.ts';

/** The reconciler flushes with each listing. */
const FLUSH_MS_MAX = 5_000;
const SYNC_MS_MAX = 20;

interface Kept {
  readonly hash: BlobHash;
  readonly stamp: LogIndex;
}

export class SimInlineBlobs {
  readonly #world: World;
  readonly #prng: Prng;
  readonly #kept = new WeakMap<Process, Kept[]>();
  readonly #flushed = new Set<string>();
  readonly #committed = new Map<LogIndex, readonly BlobHash[]>();

  constructor(world: World, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
    world.auditor.onApplied(({ index, command }) => {
      const hashes = inlineOutputsIn(command).map(({ handle }) => handle.hash);
      for (const hash of hashes) world.blobStores.modelled.add(hash);
      if (hashes.length > 0) this.#committed.set(index, hashes);
    });
  }

  open(process: Process): InlineBlobs {
    const kept: Kept[] = [];
    this.#kept.set(process, kept);
    const flushWithin = (msMax: number, done = (): void => {}): void => {
      process.timers.after(this.#prng.next() * msMax, () => {
        for (const { hash, stamp } of kept.splice(0)) {
          this.#world.blobStores.moveFromLog(process.id, hash, stamp);
          this.#flushed.add(`${process.id}/${stamp}/${hash}`);
        }
        done();
      });
    };
    return {
      isWilling: () => !isTight(this.#world.node(process.id).disk.volume.space),
      keep(hash, _content, stamp) {
        if (kept.push({ hash, stamp }) === 1) flushWithin(FLUSH_MS_MAX);
      },
      sync: (done) => flushWithin(kept.length === 0 ? 0 : SYNC_MS_MAX, done),
    };
  }

  isInMemory(id: NodeId, hash: BlobHash): boolean {
    const { process } = this.#world.node(id);
    return process !== null && this.#kept.get(process)?.some((one) => one.hash === hash) === true;
  }

  /** The node begins to write this batch. */
  check(id: NodeId, { snapshot, resetLog }: StoreBatch): void {
    if (!snapshot) return;
    const { log } = this.#world.node(id).disk;
    for (const entry of log.entries) {
      const { index } = entry;
      const committed = this.#committed.get(index);
      if (committed === undefined || index > snapshot.meta.index || index <= (log.snapshot?.index ?? 0)) continue;
      for (const { handle } of inlineOutputsIn(commandOf(entry))) {
        this.#world.trace.count(`inline output: replaced by ${resetLog ? "the leader's" : 'an own'} snapshot`);
        expectThat(
          !committed.includes(handle.hash) || this.#flushed.has(`${id}/${index}/${handle.hash}`),
          () => `${id} replaces entry ${index} by a snapshot, and has not flushed its inline output`,
        );
      }
    }
  }
}
