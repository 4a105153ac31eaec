/**
 * Reads a table from the file of a copy, in a thread that has no blob store.
 *
 * Reads are synchronous, since the thread has nothing else to do. No file stays open between them, so an abandoned
 * iteration holds nothing. After any error, the caller asks the node for the rows: its store finds and repairs damage,
 * and knows the other copies.
 *
 * Invariant: only bytes that match the hash are parsed.
 */
import { closeSync, constants, openSync, readSync } from 'node:fs';
import { BLOB_PIECE_BYTES } from '../../../base/limits.ts';
import { type ArrowFile, readArrowFile } from '../../arrow/arrow-file.ts';
import { BorrowedBuffer } from '../../arrow/buffer-pool.ts';
import type { ByteSource } from '../../arrow/sources.ts';
import type { SizedBlob } from '../store/blob-store.ts';
import { checkDigests, checkPiece, cutsOf, damagedBlob, digestNow, pieceRange, storedBytes } from '../store/pieces.ts';

/** The file of a copy. This is plain data, which can be sent to a thread. */
export interface CopyFile extends SizedBlob {
  readonly path: string;
}

/** O_NONBLOCK: opening a FIFO would block. */
const READ_FLAGS = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;

interface KeptPiece {
  /** Identifies the open file. */
  readonly digests: Uint8Array;
  readonly index: number;
  readonly bytes: Uint8Array;
}

/**
 * Verified pieces of which a read has used only a part: the last one of a file, whose rows are read after its footer,
 * and the one in which the next read of consecutive rows begins. All files of a thread share this memory.
 */
const keptPieces: [KeptPiece | null, KeptPiece | null] = [null, null];

function keep(slot: 0 | 1, digests: Uint8Array, index: number, piece: Uint8Array): void {
  const bytes = keptPieces[slot]?.bytes ?? new Uint8Array(BLOB_PIECE_BYTES);
  bytes.set(piece);
  keptPieces[slot] = { digests, index, bytes };
}

/** Reads only the footer. @throws PolarisError BLOB_DAMAGED, BAD_ARROW; errors of the disk. So do its batches. */
export async function readCopy(copy: CopyFile): Promise<ArrowFile> {
  const { hash, bytes } = copy;
  const digests = readInto(new Uint8Array(storedBytes(bytes) - bytes), copy, bytes);
  checkDigests(hash, bytes, digests);
  async function* lend(start: number, end: number): ByteSource {
    using memory = new BorrowedBuffer(BLOB_PIECE_BYTES);
    for (const { index, from, to } of cutsOf(bytes, { start, end })) {
      const range = pieceRange(index, bytes);
      const piece = memory.bytes.subarray(0, range.end - range.start);
      const kept = keptPieces.find((one) => one?.digests === digests && one.index === index);
      if (kept != null) piece.set(kept.bytes.subarray(from, to), from);
      else {
        checkPiece(hash, index, digestNow(readInto(piece, copy, range.start)), digests);
        if (to - from < piece.length && (range.end === bytes || to < piece.length))
          keep(range.end === bytes ? 0 : 1, digests, index, piece);
      }
      yield piece.subarray(from, to);
    }
  }
  return readArrowFile(lend, bytes);
}

function readInto(memory: Uint8Array, { path, hash }: CopyFile, position: number): Uint8Array {
  const file = openSync(path, READ_FLAGS);
  try {
    for (let at = 0; at < memory.length; ) {
      const count = readSync(file, memory, at, memory.length - at, position + at);
      if (count === 0) throw damagedBlob(hash, `it ends at byte ${position + at}`);
      at += count;
    }
    return memory;
  } finally {
    closeSync(file);
  }
}
