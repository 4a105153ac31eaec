/**
 * Sends a stored table as it is, without decoding it.
 *
 * A stored Arrow file has eight bytes, the batches and end mark of a stream, and a footer with the schema. So the stream is
 * the encoded schema followed by a part of the file.
 */

import type { ArrowFile } from '../../data/arrow/arrow-file.ts';
import { ArrowEncoder } from '../../data/arrow/arrow-writer.ts';
import { type ByteSource, bytesOf } from '../../data/arrow/sources.ts';
import type { AdjacentReads } from '../../data/blobs/adjacent-reads.ts';
import type { OpenBlob } from '../../data/blobs/replicated-blob-store.ts';

/** The magic bytes, padded to eight. */
const START_BYTES = 8;
/** The length of the footer, and the magic bytes again. */
const TRAILER_BYTES = 10;

/** A stored table whose footer has been read and checked. */
export interface OpenTable {
  readonly blob: OpenBlob;
  readonly file: ArrowFile;
  /** For `file`. To be closed after the last batch. */
  readonly reads: AdjacentReads;
}

/** @param lends as in `BlobStore.read` */
export async function* storedStream({ blob, file, reads }: OpenTable, lends: boolean): ByteSource {
  const trailer = Buffer.from(await bytesOf(reads.read(blob.bytes - TRAILER_BYTES, blob.bytes)));
  await reads.close();
  yield Buffer.concat(ArrowEncoder.stream(file.schema).start());
  yield* blob.read({ start: START_BYTES, end: blob.bytes - TRAILER_BYTES - trailer.readInt32LE(0) }, lends);
}
