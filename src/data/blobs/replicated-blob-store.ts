/**
 * ReplicatedBlobStore: the blobs of a cluster, as one node reads and writes them.
 *
 * The order of a write makes it safe: store the blob here and on other voters (each copy durable), and only then
 * propose the log entry that names it, with the smallest stamp of these copies. A read uses this node's copy and takes
 * pieces that are missing or damaged from other nodes. Every piece is verified before it is returned.
 *
 * While a blob is being stored or read here, its local copy is not deleted even if it is condemned. Otherwise a slow
 * peer could make the client send the same content again.
 *
 * Invariants: a blob is on `replicas` voters, durably, when `store` resolves · `open` returns only bytes that match the
 * hash · a node that cannot be reached never counts as lacking a blob.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { addCount } from '../../base/collections/maps.ts';
import { errorText, PolarisError } from '../../base/errors.ts';
import { hasCode } from '../../base/failures/expected-errors.ts';
import { BLOB_PIECE_BYTES } from '../../base/limits.ts';
import type { BlobHash } from '../../base/tables/handle.ts';
import type { Address, LogIndex, NodeId } from '../../base/types.ts';
import type { MemberStatus } from '../../protocol/api/cluster.ts';
import type { NodeApi } from '../../protocol/interfaces/node-api.ts';
import { bytesOf, sourceOf } from '../arrow/sources.ts';
import type { BlobPeers, Peer, StoredBlob } from './blob-peers.ts';
import { BlobReplicator, type BlobReplicatorOptions } from './blob-replicator.ts';
import { forked } from './fork.ts';
import { appliedIndexOf } from './local-state.ts';
import { isConnected, PeerOrder } from './peer-order.ts';
import { readHead } from './small/head.ts';
import { hashOfSmall, putSmall, SMALL_BLOB_BYTES_MAX } from './small/small-blob-store.ts';
import type { BlobStore, ByteRange } from './store/blob-store.ts';
import { type PieceCache, readThrough } from './store/piece-cache.ts';
import { borrowPieces, checkDigests, checkPiece, cutPieces, digestOf } from './store/pieces.ts';

/**
 * A blob is restamped if this many entries were applied during its transfer. Such a busy cluster may have condemned
 * more blobs meanwhile than the state remembers, and would refuse every retry like the first attempt.
 */
const STALE_STAMP_ENTRIES = 1_000;

/** Small blobs per fetch request. The thread that drives Raft hashes and stores them in about 10 ms. */
const PULLED_AT_ONCE = 256;

export interface ReplicatedBlobStoreOptions extends BlobReplicatorOptions {
  readonly api: Pick<NodeApi, 'id' | 'status' | 'read'>;
  readonly store: BlobStore;
  readonly peers: BlobPeers;
  readonly cache: Pick<PieceCache, 'piece'>;
  /**
   * Where the store keeps its copies. A shared directory and a bucket serve all nodes, so nothing is copied between
   * them. Reads of a bucket go through the piece cache, since each is a request; a mounted directory is cached by the
   * system.
   */
  readonly place: 'local' | 'directory' | 's3';
}

export type BlobSource = Pick<ReplicatedBlobStore, 'open'> & Pick<BlobStore, 'locate'>;

/** A blob of which some node has a copy. */
export interface OpenBlob {
  readonly bytes: number;
  /**
   * Can fail after some chunks with BLOB_MISSING or BLOB_DAMAGED, when the last good copy disappears meanwhile. `lends`
   * is as in `BlobStore.read`.
   */
  read(range?: ByteRange, lends?: boolean): AsyncIterable<Uint8Array>;
}

/** A peer with a copy, and the digests that its pieces must match. */
interface Holder extends Peer {
  readonly digests: Uint8Array;
}

/** The head start of other holders over one whose transfer has just failed. Its small answers may still be the first. */
const FAILED_HOLDER_DELAY_MS = 250;

/** Passes on a promise for copies on other nodes, and may observe it. */
export type CopyWatch = <T>(copying: Promise<T>) => Promise<T>;

export class ReplicatedBlobStore {
  readonly #options: ReplicatedBlobStoreOptions;
  /** Counts the readers that have retained each blob, and its writes from when their hash is known. */
  readonly #useCounts = new Map<BlobHash, number>();
  readonly #replicator: BlobReplicator;
  readonly #order = new PeerOrder();
  /** Selects the node that is asked first, and so mostly answers first. */
  #turn = 0;

  constructor(options: ReplicatedBlobStoreOptions) {
    this.#options = options;
    this.#replicator = new BlobReplicator(options);
  }

  /**
   * Stores the content here and copies it to as many voters as are required. The source may lend its chunks.
   *
   * @param isForLeader the leader is about to read the blob, so it gets one of the copies
   * @param watch is given each wait for other nodes
   * @throws errors of the source; PolarisError BLOB_TOO_LARGE, BLOB_STORE_FULL, TOO_FEW_COPIES when voters are
   * unreachable.
   */
  async store(
    source: AsyncIterable<Uint8Array>,
    maxBytes: number,
    isForLeader = false,
    watch: CopyWatch = (copying) => copying,
  ): Promise<StoredBlob> {
    const { api } = this.#options;
    const stamp = await appliedIndexOf(api);
    const stored = await this.#store(source, maxBytes, stamp, isForLeader, watch);
    const isFresh = stored.bytes <= SMALL_BLOB_BYTES_MAX || (await appliedIndexOf(api)) - stamp < STALE_STAMP_ENTRIES;
    return isFresh ? stored : { ...stored, stamp: await this.restamp(stored.hash) };
  }

  async #store(
    source: AsyncIterable<Uint8Array>,
    maxBytes: number,
    stamp: LogIndex,
    isForLeader: boolean,
    watch: CopyWatch,
  ): Promise<StoredBlob> {
    const { store } = this.#options;
    if (this.#options.place !== 'local') return { ...(await store.put(source, { stamp, maxBytes })), stamp };
    const { content, whole, close } = await readHead(source, Math.min(maxBytes, SMALL_BLOB_BYTES_MAX));
    if (content !== null) return this.#storeSmall(content, stamp, isForLeader, watch);
    const copies = this.#replicator.begin(maxBytes, isForLeader);
    void watch(copies.ended);
    const { hash, bytes } = await store.put(forked(whole, copies.branches), { stamp, maxBytes }).finally(() => {
      // A store that fails at once has read nothing, and the other nodes would wait.
      for (const branch of copies.branches) branch.end(new Error('the blob was not stored'));
      return close();
    });
    const replicated = this.#whileStoring(hash, async () =>
      watch(this.#replicator.replicate(hash, stamp, await copies.stamps(hash))),
    );
    return { hash, bytes, stamp: await replicated };
  }

  #storeSmall(content: Uint8Array, stamp: LogIndex, isForLeader: boolean, watch: CopyWatch): Promise<StoredBlob> {
    const blob = { hash: hashOfSmall(content), content };
    return this.#whileStoring(blob.hash, async () => {
      const [stamps] = await Promise.all([
        watch(this.#replicator.copySmall(blob, isForLeader)),
        putSmall(this.#options.store, blob, stamp),
      ]);
      const replicated = await watch(this.#replicator.replicate(blob.hash, stamp, stamps));
      return { hash: blob.hash, bytes: content.length, stamp: replicated };
    });
  }

  /**
   * Gives the copies a new stamp, replaces missing ones, and returns the smallest stamp.
   *
   * @throws PolarisError as `store`, and BLOB_CONDEMNED when no copy is left.
   */
  async restamp(hash: BlobHash): Promise<LogIndex> {
    const { store, api } = this.#options;
    return this.#whileStoring(hash, async () => {
      const stamp = await appliedIndexOf(api);
      if (!(await store.restamp(hash, stamp))) await this.pull(hash).catch(missingAsCondemned);
      return this.#options.place === 'local' ? this.#replicator.replicate(hash, stamp) : stamp;
    });
  }

  /**
   * @throws PolarisError BLOB_MISSING when no node has a copy, UNREACHABLE when a node that may have one does not
   * answer.
   * @param size of the blob, if it is known: a small one then costs one round trip instead of four.
   */
  async open(hash: BlobHash, size?: number): Promise<OpenBlob> {
    const own = await this.#options.store.stat(hash).catch((cause: PolarisError) => cause);
    const content = own === null && size !== undefined ? await this.#fetchIfSmall(hash, size) : null;
    if (content !== null)
      return { bytes: content.length, read: (range) => sourceOf(content.subarray(range?.start, range?.end)) };
    const found =
      own !== null && 'bytes' in own
        ? own
        : await this.#findHolder(hash).catch((cause: unknown) => {
            // This node cannot use its store, and its error says why.
            throw own ?? cause;
          });
    const { bytes } = found;
    if (bytes === size && isSmall(bytes)) return this.#openSmall(hash, bytes);
    return { bytes, read: (range = { start: 0, end: bytes }, lends) => this.#read(hash, bytes, range, lends) };
  }

  /**
   * Creates a hard link to this node's own copy, as `BlobStore.link` does. Returns false on any failure: the caller
   * then reads the blob, from another node if necessary.
   */
  async link(hash: BlobHash, path: string): Promise<boolean> {
    const { store, place } = this.#options;
    return place === 'local' && (store.link?.(hash, path).catch(() => false) ?? false);
  }

  /**
   * Returns the path of this node's own copy, as `BlobStore.locate` does, and null on any failure. A shared directory
   * is left out, since a mount that hangs would block the reading thread for good.
   */
  async locate(hash: BlobHash): Promise<string | null> {
    const { store, place } = this.#options;
    return place === 'local' ? (store.locate?.(hash).catch(() => null) ?? null) : null;
  }

  /** Reads and verifies the whole blob once, since reading each part of an Arrow file would cost as much. */
  #openSmall(hash: BlobHash, bytes: number): OpenBlob {
    const readAll = () => bytesOf(this.#read(hash, bytes, { start: 0, end: bytes }));
    let content: Uint8Array | null = null;
    return {
      bytes,
      async *read(range) {
        content ??= await readAll();
        yield content.subarray(range?.start, range?.end);
      },
    };
  }

  /**
   * Whether some copy has this stamp or a later one. An entry that names the blob with this stamp then finds it, or is
   * rejected.
   *
   * @throws PolarisError TOO_FEW_COPIES when no reachable copy has it and an unreachable one may.
   */
  async isStamped(hash: BlobHash, stamp: LogIndex): Promise<boolean> {
    const { store, peers } = this.#options;
    // The leader checks this for all nodes, also while it cannot use its own store.
    const own = await store.stat(hash).catch((cause: unknown) => errorText(cause));
    if (own !== null && typeof own !== 'string' && own.stamp >= stamp) return true;
    const requests = this.#others().map(async ({ address }) => {
      const stat = await peers.stat(address, hash);
      if (stat === null || stat.stamp < stamp) throw new PolarisError('BLOB_MISSING');
    });
    return Promise.any(requests).then(
      () => true,
      ({ errors }: AggregateError) => {
        const unreachable = errors.find((error) => !hasCode(error, 'BLOB_MISSING'));
        if (unreachable === undefined && typeof own !== 'string') return false;
        throw new PolarisError(
          'TOO_FEW_COPIES',
          `the copies of blob ${hash} cannot be checked: ${unreachable === undefined ? own : errorText(unreachable)}`,
        );
      },
    );
  }

  /**
   * Protects the local copies from deletion while a client reads them, although their job or dataset may be removed
   * meanwhile. Call it before reading, and the returned function once afterwards.
   */
  retain(hashes: readonly BlobHash[]): () => void {
    for (const hash of hashes) addCount(this.#useCounts, hash, 1);
    return () => {
      for (const hash of hashes) if (this.isInUse(hash)) addCount(this.#useCounts, hash, -1);
    };
  }

  /** Returns true while the blob is being stored or read here. Its copy then stays, even if it is condemned. */
  isInUse(hash: BlobHash): boolean {
    return this.#useCounts.has(hash);
  }

  /** Fetches a copy from another node and stores it here, unless it is larger than `bytesMax`. */
  async pull(hash: BlobHash, bytesMax = Number.POSITIVE_INFINITY): Promise<void> {
    const { store, api } = this.#options;
    const { bytes } = await this.#findHolder(hash);
    if (bytes > bytesMax) return;
    const stamp = await appliedIndexOf(api);
    const small = await this.#fetchIfSmall(hash, bytes);
    const source = small === null ? this.#readRemote(hash, bytes) : sourceOf(small);
    await store.put(source, { stamp, maxBytes: bytes, expected: hash });
  }

  /**
   * Fetches and stores those of the blobs that other nodes send in batches, and returns their hashes. A job that emits
   * has hundreds of small blobs per second, and to pull them one by one costs more than to make them.
   */
  async pullSmall(hashes: readonly BlobHash[], isStopped: () => boolean): Promise<BlobHash[]> {
    const missing = new Set(hashes);
    for (const { address } of this.#others()) await this.#pullBatches(address, missing, isStopped);
    return hashes.filter((hash) => !missing.has(hash));
  }

  /** Removes what it has stored from `missing`. A peer that fails is not asked again, since `pull` finds the reason. */
  async #pullBatches(peer: Address, missing: Set<BlobHash>, isStopped: () => boolean): Promise<void> {
    const { store, api, peers } = this.#options;
    const hashes = [...missing];
    for (let at = 0; at < hashes.length; at += PULLED_AT_ONCE) {
      const wanted = new Set(hashes.slice(at, at + PULLED_AT_ONCE));
      while (wanted.size > 0 && !isStopped()) {
        const stamp = await appliedIndexOf(api);
        const batch = await peers.fetchBatch(peer, [...wanted]).catch(() => null);
        if (batch === null) return;
        const sound = batch.filter(({ hash, content }) => hashOfSmall(content) === hash && wanted.delete(hash));
        if (sound.length === 0) break;
        await Promise.all(sound.map((blob) => putSmall(store, blob, stamp)));
        for (const { hash } of sound) missing.delete(hash);
      }
    }
  }

  #whileStoring<T>(hash: BlobHash, run: () => Promise<T>): Promise<T> {
    const release = this.retain([hash]);
    return run().finally(release);
  }

  /** Reads from the local copy until that fails, then from other nodes. */
  async *#read(hash: BlobHash, bytes: number, range: ByteRange, lends?: boolean): AsyncGenerator<Uint8Array> {
    const { store, cache, place, log } = this.#options;
    let position = range.start;
    try {
      const own = place === 's3' ? readThrough(cache, store, { hash, bytes }, range) : store.read(hash, range, lends);
      for await (const chunk of own) {
        position += chunk.length;
        yield chunk;
      }
      return;
    } catch (cause) {
      if (!hasCode(cause, 'BLOB_MISSING', 'BLOB_DAMAGED')) throw cause;
      // A node's own store logs and repairs its damage (repairing-blob-store.ts). A shared place has no other copy.
      if (cause.code === 'BLOB_DAMAGED' && place !== 'local') log.error({ hash, error: cause.detail }, 'blob-damaged');
    }
    yield* this.#readRemote(hash, bytes, { ...range, start: position });
  }

  /**
   * Asks all other nodes at once, and takes the first content that has the hash. If that fails, the usual read finds
   * the reason.
   */
  async #fetchIfSmall(hash: BlobHash, bytes: number): Promise<Uint8Array | null> {
    if (!isSmall(bytes)) return null;
    const { cache, peers } = this.#options;
    const fetchFrom = async ({ address }: Peer): Promise<Uint8Array> => {
      const { content, close } = await readHead(peers.read(address, hash, { start: 0, end: bytes }), bytes);
      await close();
      if (content === null || hashOfSmall(content) !== hash) throw new PolarisError('BLOB_DAMAGED');
      // A view would keep the buffer of the socket in the cache.
      return new Uint8Array(content);
    };
    return cache.piece(hash, 0, () => Promise.any(this.#others().map(fetchFrom))).catch(() => null);
  }

  /** Reads from other nodes through the piece cache. */
  #readRemote(hash: BlobHash, bytes: number, wanted?: ByteRange): AsyncIterable<Uint8Array> {
    const remote = { read: (_: BlobHash, range?: ByteRange) => this.#receive(hash, bytes, range) };
    return readThrough(this.#options.cache, remote, { hash, bytes }, wanted);
  }

  /**
   * Complete pieces from other nodes, in lent memory. When a holder fails, another one continues with the same
   * piece.
   */
  async *#receive(
    hash: BlobHash,
    bytes: number,
    { start, end }: ByteRange = { start: 0, end: bytes },
  ): AsyncGenerator<Uint8Array> {
    const tried: FailedHolders = new Map();
    let holder: Holder | null = null;
    using memory = borrowPieces();
    for (let position = start; position < end; ) {
      holder ??= await this.#digestsFrom(hash, bytes, tried);
      const begun = position;
      try {
        const source = this.#options.peers.read(holder.address, hash, { start: position, end });
        for await (const piece of cutPieces(source, end - position, memory.bytes)) {
          const index = position / BLOB_PIECE_BYTES;
          checkPiece(hash, index, await digestOf(piece), holder.digests);
          position += piece.length;
          yield piece;
        }
        if (position < end) throw new PolarisError('BAD_FRAME', `it ends ${end - position} bytes early`);
      } catch (cause) {
        // A connection that has delivered pieces also ends when a slow reader lets it wait, so its holder may continue.
        if (position === begun) await this.#markFailed(holder, hash, cause, tried);
        if (position === begun || !this.#isConnected(holder)) holder = null;
      }
    }
  }

  async #digestsFrom(hash: BlobHash, bytes: number, tried: FailedHolders): Promise<Holder> {
    for (;;) {
      const holder = await this.#findHolder(hash, tried);
      try {
        const digests = await this.#options.peers.digests(holder.address, hash);
        checkDigests(hash, bytes, digests);
        return { ...holder, digests };
      } catch (cause) {
        await this.#markFailed(holder, hash, cause, tried);
      }
    }
  }

  async #markFailed(peer: Peer, hash: BlobHash, cause: unknown, tried: FailedHolders): Promise<void> {
    this.#options.log.warn({ hash, peer: peer.id, error: errorText(cause) }, 'blob-peer-failed');
    const isUnusable = hasCode(cause, 'BLOB_DAMAGED', 'BLOB_MISSING') || (await this.#deniesCopy(peer, hash));
    if (!isUnusable) this.#order.failed(peer.address);
    tried.set(peer.id, isUnusable ? null : detailOf(cause));
  }

  /** A peer that finds its copy damaged aborts its response, as a broken link does. It then says that it has none. */
  async #deniesCopy(peer: Peer, hash: BlobHash): Promise<boolean> {
    if (!this.#isConnected(peer)) return false;
    return (await this.#options.peers.stat(peer.address, hash).catch(() => undefined)) === null;
  }

  #isConnected({ id }: Peer): boolean {
    return this.#options.api.status().members.some((member) => member.id === id && isConnected(member));
  }

  /** Asks all other nodes at once and returns the first one that has a copy. */
  async #findHolder(hash: BlobHash, tried: FailedHolders = new Map()): Promise<Peer & { readonly bytes: number }> {
    const { peers } = this.#options;
    const unreachable = new Map([...tried].filter(([, failure]) => failure !== null));
    const requests = this.#others()
      .filter(({ id }) => !tried.has(id))
      .map(async ({ id, address }) => {
        const stat = await peers.stat(address, hash).catch((cause: unknown) => {
          unreachable.set(id, detailOf(cause));
          throw cause;
        });
        if (stat === null) throw new PolarisError('BLOB_MISSING', `${id} has no copy of blob ${hash}`);
        if (this.#order.hasFailed(address)) await sleep(FAILED_HOLDER_DELAY_MS);
        return { id, address, bytes: stat.bytes };
      });
    return Promise.any(requests).catch(() => {
      // A worker that has just joined knows no members yet.
      if (this.#options.api.status().members.length === 0) {
        throw new PolarisError('UNREACHABLE', `blob ${hash} cannot be read: no voter is known yet`);
      }
      if (unreachable.size === 0) throw new PolarisError('BLOB_MISSING', `no node has a copy of blob ${hash}`);
      const names = [...unreachable.keys()].sort().join(' and ');
      const causes = [...unreachable.values()].sort().join('; ');
      throw new PolarisError(
        'UNREACHABLE',
        `no reachable node has a copy of blob ${hash}; cannot reach ${names} (${causes})`,
      );
    });
  }

  #others(): readonly MemberStatus[] {
    const { api } = this.#options;
    const others = api.status().members.filter(({ id }) => id !== api.id);
    return this.#order.inTurn(others, this.#turn++);
  }
}

/** Holders that failed during a read: why each is unreachable, or null if its copy is damaged or missing. */
type FailedHolders = Map<NodeId, string | null>;

function detailOf(cause: unknown): string {
  return cause instanceof PolarisError ? cause.detail : errorText(cause);
}

/** Rethrows the error of a restamp. If no copy is left, the writer must store the blob again. */
export function missingAsCondemned(cause: unknown): never {
  if (!hasCode(cause, 'BLOB_MISSING')) throw cause;
  throw new PolarisError('BLOB_CONDEMNED', `${cause.detail}; store it again`, { cause });
}

function isSmall(bytes: number): boolean {
  return bytes > 0 && bytes <= SMALL_BLOB_BYTES_MAX;
}
