/**
 * Replaces `get` of the vectors that job code takes from a batch. That of apache-arrow inspects the type for each value,
 * and decodes a text through a view and a TextDecoder, which takes longer than most code needs for the value.
 *
 * Invariant: a value is that of apache-arrow's `get`. It is read from the buffers each time, since code may change them.
 */
import { Data, type Vector } from 'apache-arrow';
import { isBitSet } from './bits.ts';
import { bitsOf, isLarge, kindOf } from './column-type.ts';
import type { Slices } from './column-values.ts';

type Get = (index: number) => unknown;

/** A thread replaces this method once code has assigned a value that a column cannot hold (jobtype/views/). */
const { getValid } = Data.prototype;

/** Recent short texts, by their hash. A key that repeats is then decoded once, and a Map hashes it once. */
const RECENT_BITS = 12;
const RECENT_LENGTH_MAX = 32;
const recentTexts = new Array<string>(2 ** RECENT_BITS).fill('');
/** A TextDecoder removes a byte order mark, which begins with this byte. */
const MARK_BYTE = 0xef;

/** Returns the same vector, which must have one chunk. */
export function withFastGet(vector: Vector): Vector {
  const data = vector.data[0]!;
  const kind = kindOf(data.type);
  if (kind === 'utf8' && !isLarge(data.type)) vector.get = textGetter(data, vector.get);
  if (kind === 'int' || (kind === 'float' && bitsOf(data.type) > 16)) vector.get = numberGetter(data, vector.get);
  return vector;
}

function hasValue(data: Data, index: number): boolean {
  if (typeof index !== 'number' || index !== index >>> 0 || index >= data.length) return false;
  const bits = data.nullBitmap;
  return data.getValid === getValid && (bits?.length === 0 || (bits && isBitSet(bits, data.offset + index)));
}

function numberGetter(data: Data, get: Get): Get {
  const { values } = data;
  return (index) => (hasValue(data, index) ? values[index] : get(index));
}

function textGetter(data: Data, get: Get): Get {
  const { values, valueOffsets: offsets } = data;
  const bytes = Buffer.from(values.buffer, values.byteOffset, values.byteLength) as Buffer & Slices;
  return (index) => {
    if (!hasValue(data, index)) return get(index);
    const start = offsets[index]!;
    const end = offsets[index + 1]!;
    if (!(start >= 0 && start < end && end <= bytes.length) || bytes[start] === MARK_BYTE) return get(index);
    return end - start > RECENT_LENGTH_MAX ? bytes.utf8Slice(start, end) : shortText(bytes, start, end);
  };
}

function shortText(bytes: Buffer & Slices, start: number, end: number): string {
  let hash = 0;
  let bits = 0;
  for (let at = start; at < end; at++) {
    hash = (Math.imul(hash, 31) + bytes[at]!) | 0;
    bits |= bytes[at]!;
  }
  if (bits >= 0x80) return bytes.utf8Slice(start, end);
  const slot = Math.imul(hash, 0x9e3779b1) >>> (32 - RECENT_BITS);
  if (!spells(recentTexts[slot]!, bytes, start, end)) recentTexts[slot] = bytes.latin1Slice(start, end);
  return recentTexts[slot]!;
}

function spells(text: string, bytes: Uint8Array, start: number, end: number): boolean {
  if (text.length !== end - start) return false;
  for (let at = text.length - 1; at >= 0; at--) if (text.charCodeAt(at) !== bytes[start + at]) return false;
  return true;
}
