/**
 * SpaceReclaimer: deletes garbage early while the disk of this node is short of room, beginning at the node's start.
 *
 * BlobReconciler keeps unreferenced blobs for ten minutes, in which a stream can fill any disk, and its rounds wait for transfers
 * that need room themselves. Here the grace depends on the room (base/disk-space.ts), and nothing is transferred.
 *
 * Invariant: as there, a copy is deleted only while the state allows it and its stamp is the one that was checked.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type DiskSpace, garbageGraceMs } from '../../base/disk-space.ts';
import { errorText, PolarisError } from '../../base/errors.ts';
import type { BlobHash } from '../../base/handle.ts';
import { CONDEMNED_PER_ENTRY_MAX } from '../../base/limits.ts';
import type { LogIndex } from '../../base/types.ts';
import { type BlobReconcilerOptions, CONDEMNED_PER_ROUND_MAX } from './blob-reconciler.ts';
import { readLocalState } from './local-state.ts';
import type { BlobEntry } from './store/blob-store.ts';

/** A write without room waits for some rounds. */
const PAUSE_MS = 250;
/** After a long listing the pause is so many times longer, which bounds the share of the time that rounds take. */
const PAUSE_PER_LISTING = 4;
/** Copies that are deleted at the same time, so that small ones share a sync. */
const DELETES_AT_ONCE = 32;

export interface SpaceReclaimerOptions extends Pick<BlobReconcilerOptions, 'clock' | 'log' | 'store'> {
  readonly api: Pick<BlobReconcilerOptions['api'], 'read' | 'leads' | 'leaderAddress' | 'change'>;
  readonly blobStore: Pick<BlobReconcilerOptions['blobStore'], 'isBeingStored' | 'isRetained'>;
  readonly peers: Pick<BlobReconcilerOptions['peers'], 'condemn'>;
  /** The disk of the store now; null if that is not known. */
  readonly measure: () => Promise<DiskSpace | null>;
  /** Returns the space of deleted copies to the file system, where deleting does not. */
  readonly compact: () => Promise<void>;
  /** A copy has lost its last reference. */
  readonly foundGarbage?: () => void;
}

export class SpaceReclaimer {
  readonly #options: SpaceReclaimerOptions;
  readonly #stopping = new AbortController();
  #running: Promise<void> = Promise.resolve();
  /** When each copy was first seen without a reference, or was last condemned. */
  #unreferencedSince = new Map<BlobHash, number>();
  /** The last listing, if it found no garbage: there is none until an entry is applied or something is stored. */
  #clean: { readonly index: LogIndex; readonly freeBytes: number } | null = null;
  #listingMs = 0;
  #lastFailure = '';

  constructor(options: SpaceReclaimerOptions) {
    this.#options = options;
  }

  start(): void {
    this.#running = this.#run();
  }

  /** Resolves when the current round has ended. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#running;
  }

  /** @throws PolarisError NO_LEADER, and errors of the store. */
  async round(): Promise<void> {
    const { api, clock, compact, measure } = this.#options;
    const space = await measure();
    const graceMs = space === null ? null : garbageGraceMs(space);
    if (space === null || graceMs === null) return this.#unreferencedSince.clear();
    const index = await readLocalState(api, ({ appliedIndex }) => appliedIndex);
    if (index !== this.#clean?.index || space.freeBytes !== this.#clean.freeBytes) {
      const copies = await this.#unreferenced();
      this.#clean = copies.length === 0 ? { index, freeBytes: space.freeBytes } : null;
      const now = clock.now();
      const kept = copies.filter(({ isCondemned }) => !isCondemned).map(({ hash }) => hash);
      if (kept.some((hash) => !this.#unreferencedSince.has(hash))) this.#options.foundGarbage?.();
      this.#unreferencedSince = new Map(kept.map((hash) => [hash, this.#unreferencedSince.get(hash) ?? now]));
      await this.#delete(copies.filter(({ isCondemned }) => isCondemned));
    }
    await compact();
    await this.#condemn(graceMs);
  }

  async #run(): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      this.#listingMs = 0;
      await this.round().catch((cause: unknown) => this.#failed(cause));
      const pauseMs = Math.max(PAUSE_MS, PAUSE_PER_LISTING * this.#listingMs);
      await sleep(pauseMs, undefined, { signal, ref: false }).catch(() => {});
    }
  }

  async #unreferenced(): Promise<(BlobEntry & { readonly isCondemned: boolean })[]> {
    const { api, clock, store } = this.#options;
    const begunAt = clock.now();
    const entries: BlobEntry[] = [];
    for await (const entry of store.list()) entries.push(entry);
    this.#listingMs = clock.now() - begunAt;
    return readLocalState(api, (table) =>
      entries
        .filter(({ hash }) => !table.isHeld(hash))
        .map((entry) => ({ ...entry, isCondemned: table.mayDeleteBlob(entry.hash, entry.stamp) })),
    );
  }

  #isInUse(hash: BlobHash): boolean {
    const { blobStore } = this.#options;
    return blobStore.isBeingStored(hash) || blobStore.isRetained(hash);
  }

  /** A full disk cannot record that a small blob was deleted, so a failure does not keep the other copies. */
  async #delete(copies: readonly BlobEntry[]): Promise<void> {
    const remove = ({ hash, stamp }: BlobEntry) =>
      this.#options.store.deleteBelow(hash, stamp + 1).catch((cause: unknown) => this.#failed(cause));
    for (let at = 0; at < copies.length && !this.#stopping.signal.aborted; at += DELETES_AT_ONCE) {
      const unused = copies.slice(at, at + DELETES_AT_ONCE).filter(({ hash }) => !this.#isInUse(hash));
      await Promise.all(unused.map(remove));
    }
  }

  async #condemn(graceMs: number): Promise<void> {
    const now = this.#options.clock.now();
    const garbage = [...this.#unreferencedSince]
      .flatMap(([hash, since]) => (now - since >= graceMs && !this.#isInUse(hash) ? [hash] : []))
      .slice(0, CONDEMNED_PER_ROUND_MAX);
    for (let at = 0; at < garbage.length; at += CONDEMNED_PER_ENTRY_MAX) {
      const hashes = garbage.slice(at, at + CONDEMNED_PER_ENTRY_MAX);
      await this.#propose(hashes);
      for (const hash of hashes) this.#unreferencedSince.set(hash, now);
    }
  }

  async #propose(hashes: readonly BlobHash[]): Promise<void> {
    const { api, peers } = this.#options;
    if (api.leads()) {
      return new Promise((resolve, reject) => {
        api.change({ kind: 'condemn', hashes }, (result) => (result.ok ? resolve() : reject(result.error)));
      });
    }
    const leader = api.leaderAddress();
    if (leader === null) throw new PolarisError('NO_LEADER');
    await peers.condemn(leader, hashes);
  }

  /** Rounds are frequent, so a lasting failure is logged once. The node reports a missing leader itself. */
  #failed(cause: unknown): void {
    const kind = cause instanceof PolarisError ? cause.code : errorText(cause);
    if (kind === 'NO_LEADER' || kind === this.#lastFailure || this.#stopping.signal.aborted) return;
    this.#lastFailure = kind;
    this.#options.log.warn({ error: errorText(cause) }, 'space-not-reclaimed');
  }
}
