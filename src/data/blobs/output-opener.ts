/**
 * Opens the outputs of a result. Each is read for its columns, its points, its rows and its counts, and each of these
 * reads begins with the footer, for which the store would verify a whole piece again.
 *
 * A hash names its content, so what is kept here never becomes stale.
 */
import { LRUCache } from 'lru-cache';
import type { BlobHash } from '../../base/tables/handle.ts';
import { KIB, MIB } from '../../base/units.ts';
import { FIRST_READ_BYTES } from '../arrow/arrow-file.ts';
import { bytesOf } from '../arrow/sources.ts';
import type { BlobSource, OpenBlob } from './replicated-blob-store.ts';
import { SMALL_BLOB_BYTES_MAX } from './small/small-blob-store.ts';

/** Memory limit for the outputs that one response keeps open. A page of a running job needs less. */
const OPEN_BYTES_MAX = 4 * MIB;
/** Outputs per store whose last bytes are cached. That covers about 2 GiB of rows. */
const KEPT_ENDS = (16 * MIB) / FIRST_READ_BYTES;

type Ends = LRUCache<BlobHash, Uint8Array>;
const endsByStore = new WeakMap<BlobSource, Ends>();
const lastOpeners = new WeakMap<BlobSource, WeakRef<BlobSource>>();

/** Returns the opener for one response or merge. */
export function outputOpener(blobStore: BlobSource): BlobSource {
  const ends = endsByStore.get(blobStore) ?? new LRUCache({ max: KEPT_ENDS });
  endsByStore.set(blobStore, ends);
  const opened = new LRUCache<BlobHash, OpenBlob>({
    maxSize: OPEN_BYTES_MAX,
    sizeCalculation: ({ bytes }) => Math.min(KIB + bytes, SMALL_BLOB_BYTES_MAX),
  });
  const opener: BlobSource = {
    async open(hash, bytes) {
      const blob = opened.get(hash) ?? keepingEnd(await blobStore.open(hash, bytes), hash, ends);
      opened.set(hash, blob);
      return blob;
    },
    locate: async (hash) => blobStore.locate?.(hash) ?? null,
  };
  lastOpeners.set(blobStore, new WeakRef(opener));
  return opener;
}

/** Returns the last opener if it is still in memory, for a request that usually follows a read of the same outputs. */
export function lastOutputOpener(blobStore: BlobSource): BlobSource {
  return lastOpeners.get(blobStore)?.deref() ?? outputOpener(blobStore);
}

function keepingEnd(blob: OpenBlob, hash: BlobHash, ends: Ends): OpenBlob {
  const { bytes } = blob;
  // An open small blob keeps its whole content.
  if (bytes <= SMALL_BLOB_BYTES_MAX) return blob;
  const start = bytes - FIRST_READ_BYTES;
  return {
    bytes,
    async *read(range, lends) {
      if (range?.start !== start || range.end !== bytes) return yield* blob.read(range, lends);
      // The copy does not keep the rest of its piece in memory.
      const end = ends.get(hash) ?? new Uint8Array(await bytesOf(blob.read(range, true)));
      ends.set(hash, end);
      yield end;
    },
  };
}
