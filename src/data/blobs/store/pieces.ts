/**
 * Pieces: how the content of a blob is split and verified.
 *
 * The hash of a blob is the hash of its list of digests, with one SHA-256 per piece of BLOB_PIECE_BYTES. The list is
 * small (32 bytes per MiB) and is verified first; then each piece can be verified alone, in any order. With one hash
 * over the content, a reader could verify nothing before the last byte.
 *
 * A stored copy is the content followed by the list. Both are in one file, so one rename publishes them together; the
 * list comes last because it is known only at the end. The lengths of both follow from the length of the content.
 *
 * The main thread also drives Raft, and a large upload must not delay heartbeats. On a processor without SHA
 * instructions a MiB takes up to 6 ms, so digests are computed in other threads there. With them, copying a piece for
 * another thread would take almost as long as its digest. A piece is often read repeatedly, so the process remembers
 * recent digests by a cheaper tag of their content.
 */
import { createHash, subtle } from 'node:crypto';
import { LRUCache } from 'lru-cache';
import { assert } from '../../../base/assert.ts';
import { PolarisError } from '../../../base/errors.ts';
import { BLOB_BYTES_MAX, BLOB_PIECE_BYTES } from '../../../base/limits.ts';
import { ContentTag } from '../../../base/tables/content-tag.ts';
import type { BlobHash } from '../../../base/tables/handle.ts';
import { BorrowedBuffer } from '../../arrow/buffer-pool.ts';
import type { ByteRange } from './blob-store.ts';

/** Length of a SHA-256 digest. */
export const DIGEST_BYTES = 32;

/** Number of cached digests. They take 2 MB and cover 16 GiB of full pieces. */
const RECENT_DIGESTS = 16_384;

/** With SHA instructions a piece takes about 0.6 ms, and without them at least 2 ms. */
const FAST_PIECE_MS = 1.5;

const recentDigests = new LRUCache<string, string>({ maxSize: RECENT_DIGESTS, sizeCalculation: () => 1 });

export function pieceCount(bytes: number): number {
  return Math.ceil(bytes / BLOB_PIECE_BYTES);
}

/** Length of a stored copy: content and digests. */
export function storedBytes(bytes: number): number {
  return bytes + pieceCount(bytes) * DIGEST_BYTES;
}

/** The range of a piece in the content. */
export function pieceRange(index: number, bytes: number): ByteRange {
  assert(index >= 0 && index < pieceCount(bytes), `a blob of ${bytes} bytes has no piece ${index}`);
  const start = index * BLOB_PIECE_BYTES;
  return { start, end: Math.min(bytes, start + BLOB_PIECE_BYTES) };
}

export async function digestOf(piece: Uint8Array): Promise<Uint8Array> {
  const tag = new ContentTag().update(piece).end();
  const digest = recentDigests.get(tag) ?? Buffer.from(await computeDigest(piece)).toString('latin1');
  recentDigests.set(tag, digest);
  return new Uint8Array(Buffer.from(digest, 'latin1'));
}

/** Like `digestOf`, for a piece that is being written. With fast hashes its tag would cost more than it may save. */
export function digestOfNew(piece: Uint8Array): Promise<Uint8Array> {
  return hashesFast() ? computeDigest(piece) : digestOf(piece);
}

async function computeDigest(piece: Uint8Array): Promise<Uint8Array> {
  return hashesFast() ? digestNow(piece) : new Uint8Array(await subtle.digest('SHA-256', piece));
}

let isFast: boolean | undefined;

/** Measures once. The fastest of a few samples counts, since the system may interrupt one. */
function hashesFast(): boolean {
  if (isFast !== undefined) return isFast;
  const sample = new Uint8Array(BLOB_PIECE_BYTES / 16);
  const times = Array.from({ length: 4 }, () => {
    const hash = createHash('sha256');
    const begunAt = performance.now();
    hash.update(sample);
    return performance.now() - begunAt;
  });
  isFast = 16 * Math.min(...times) < FAST_PIECE_MS;
  return isFast;
}

/** Computes a digest synchronously, for a small blob or in a thread that does not drive Raft. */
export function digestNow(piece: Uint8Array): Uint8Array {
  return createHash('sha256').update(piece).digest();
}

export function hashOfDigests(digests: Uint8Array): BlobHash {
  return createHash('sha256').update(digests).digest('hex');
}

/** Collects the digests of a blob while it is written. */
export class DigestList {
  readonly #digests: Uint8Array[] = [];

  add(digest: Uint8Array): void {
    assert(digest.length === DIGEST_BYTES, 'a digest is a SHA-256');
    this.#digests.push(digest);
  }

  get bytes(): Uint8Array {
    return Buffer.concat(this.#digests);
  }
}

/** Borrows the memory for two pieces, of which one is filled while the other is used. */
export function borrowPieces(): BorrowedBuffer {
  return new BorrowedBuffer(2 * BLOB_PIECE_BYTES);
}

/**
 * Splits a stream into pieces of BLOB_PIECE_BYTES; the last one may be shorter. The two halves of `memory` take turns,
 * so each piece is valid until the next but one is requested.
 *
 * @throws PolarisError BLOB_TOO_LARGE before it yields anything beyond the limit.
 */
export async function* cutPieces(
  source: AsyncIterable<Uint8Array>,
  maxBytes: number,
  memory: Uint8Array,
): AsyncGenerator<Uint8Array> {
  const limit = Math.min(maxBytes, BLOB_BYTES_MAX);
  let [piece, other] = [memory.subarray(0, BLOB_PIECE_BYTES), memory.subarray(BLOB_PIECE_BYTES)];
  let held = 0;
  let bytes = 0;
  for await (const chunk of source) {
    bytes += chunk.length;
    if (bytes > limit) throw new PolarisError('BLOB_TOO_LARGE', `the blob has more than ${limit} bytes`);
    for (let at = 0; at < chunk.length; ) {
      const taken = Math.min(BLOB_PIECE_BYTES - held, chunk.length - at);
      piece.set(chunk.subarray(at, at + taken), held);
      held += taken;
      at += taken;
      if (held < BLOB_PIECE_BYTES) continue;
      yield piece;
      [piece, other] = [other, piece];
      held = 0;
    }
  }
  if (held > 0) yield piece.subarray(0, held);
}

/** The part of one piece that a range covers; `from` and `to` are offsets in the piece. */
interface PieceCut {
  readonly index: number;
  readonly from: number;
  readonly to: number;
}

/** The pieces that a range overlaps, in order. @throws PolarisError BAD_REQUEST for a range beyond the content. */
export function cutsOf(bytes: number, range: ByteRange = { start: 0, end: bytes }): PieceCut[] {
  const { start, end } = range;
  const isRange = Number.isSafeInteger(start) && Number.isSafeInteger(end) && start >= 0 && start <= end;
  if (!isRange || end > bytes) {
    throw new PolarisError('BAD_REQUEST', `bytes ${start} to ${end} are not within a blob of ${bytes} bytes`);
  }
  if (start === end) return [];
  const first = Math.floor(start / BLOB_PIECE_BYTES);
  const last = Math.floor((end - 1) / BLOB_PIECE_BYTES);
  return Array.from({ length: last - first + 1 }, (_, offset) => {
    const index = first + offset;
    const base = index * BLOB_PIECE_BYTES;
    return { index, from: Math.max(0, start - base), to: Math.min(BLOB_PIECE_BYTES, end - base) };
  });
}

/** Checks the length and hash of the list of digests. @throws PolarisError BLOB_DAMAGED. */
export function checkDigests(hash: BlobHash, bytes: number, digests: Uint8Array): void {
  if (digests.length !== pieceCount(bytes) * DIGEST_BYTES || hashOfDigests(digests) !== hash) {
    throw damagedBlob(hash, 'its list of digests');
  }
}

/** Checks the digest of one piece against the list. @throws PolarisError BLOB_DAMAGED. */
export function checkPiece(hash: BlobHash, index: number, digest: Uint8Array, digests: Uint8Array): void {
  const expected = digests.subarray(index * DIGEST_BYTES, (index + 1) * DIGEST_BYTES);
  if (Buffer.compare(digest, expected) !== 0) throw damagedBlob(hash, `piece ${index}`);
}

/** @param what part of the copy is damaged, or how. */
export function damagedBlob(hash: BlobHash, what: string, cause?: unknown): PolarisError {
  return new PolarisError('BLOB_DAMAGED', `the copy of blob ${hash} is damaged: ${what}`, { cause });
}

export function missingBlob(hash: BlobHash): PolarisError {
  return new PolarisError('BLOB_MISSING', `there is no copy of blob ${hash}`);
}
