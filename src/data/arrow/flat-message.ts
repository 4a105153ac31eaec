/**
 * Encodes the message of a batch whose columns have no children. apache-arrow takes 0.2 ms for each message, and V8
 * as long again to optimize its visitors and its FlatBuffers builder in each thread.
 *
 * The header of such a message has a fixed layout, in which only counts and positions vary.
 *
 * Invariant: the bytes are those that apache-arrow writes.
 */
import type { Data, RecordBatch } from 'apache-arrow';
import { kindOf } from './column-type.ts';

export interface FlatMessage {
  /** The prefix and the metadata, followed by the buffers of the columns and their padding. */
  readonly chunks: Uint8Array[];
  readonly metadataBytes: number;
  readonly bodyBytes: number;
}

/** The header up to the list of buffers, in 32-bit words. `WORD` has the positions of those that vary. */
// biome-ignore format: one line per structure
const START = Int32Array.of(
  -1, 0, // the prefix
  20, 0, 0x16000c, 0xf0014, 0x40010, // the root, and the vtable of Message
  12, 0, 0, 0x3000000, 16, 0xa0004, // Message
  0xc0018, 0x40008, // the vtable of RecordBatch
  10, 20, 0, 0, 0, 0, // RecordBatch
);
const WORD = { metadataBytes: 1, bodyBytes: 8, nodesOffset: 17, rows: 18 } as const;
/** A buffer and a node are each a pair of 64-bit integers. */
const PAIR_WORDS = 4;

const NO_BYTES = new Uint8Array(0);
const PADDINGS = Array.from({ length: 8 }, (_, length) => new Uint8Array(length));

/** Returns null if the batch needs the general encoder. Its size is below 2 GiB, as that of any batch that is written. */
export function flatMessage({ data: { children, length: rows }, metadata }: RecordBatch): FlatMessage | null {
  // FlatBuffers leave out fields that are zero.
  if (rows === 0 || children.length === 0 || metadata.size > 0) return null;
  const buffers: ArrayBufferView[] = [];
  for (const column of children) if (!addBuffers(buffers, column)) return null;
  const words = new Int32Array(START.length + 3 + PAIR_WORDS * (buffers.length + children.length));
  const chunks: Uint8Array[] = [new Uint8Array(words.buffer)];
  words.set(START);
  let at = START.length;
  let bodyBytes = 0;
  words[at++] = buffers.length;
  for (const { buffer, byteOffset, byteLength } of buffers) {
    const padding = -byteLength & 7;
    if (byteLength > 0) chunks.push(new Uint8Array(buffer, byteOffset, byteLength));
    if (padding > 0) chunks.push(PADDINGS[padding]!);
    words[at] = bodyBytes;
    words[at + 2] = byteLength + padding;
    bodyBytes += byteLength + padding;
    at += PAIR_WORDS;
  }
  words[WORD.nodesOffset] = 4 * (++at - WORD.nodesOffset);
  words[at++] = children.length;
  for (const { nullCount } of children) {
    words[at] = rows;
    words[at + 2] = nullCount;
    at += PAIR_WORDS;
  }
  words[WORD.metadataBytes] = words.byteLength - 8;
  words[WORD.bodyBytes] = bodyBytes;
  words[WORD.rows] = rows;
  return { chunks, metadataBytes: words.byteLength, bodyBytes };
}

/** Returns false for a column whose buffers cannot be written as they are, such as a slice. */
function addBuffers(buffers: ArrayBufferView[], column: Data): boolean {
  const { type, offset, length, stride, nullCount, nullBitmap, values, valueOffsets } = column;
  if (offset !== 0) return false;
  buffers.push(nullCount > 0 ? nullBitmap : NO_BYTES);
  switch (kindOf(type)) {
    case 'int':
    case 'float':
    case 'decimal':
    case 'date':
    case 'time':
    case 'timestamp':
    case 'duration':
      buffers.push(values.subarray(0, length * stride));
      return true;
    case 'bool':
      buffers.push(values);
      return nullCount < length;
    case 'utf8':
    case 'binary':
      if (valueOffsets[0] !== 0) return false;
      buffers.push(valueOffsets.subarray(0, length + 1), values.subarray(0, valueOffsets[length]));
      return true;
    default:
      return false;
  }
}
