/**
 * Compares and hashes the keys of a lookup. A key has a *kind*, and a primitive form that is equal for equal values of
 * that kind.
 */
import { classOf } from '../../base/collections/object-kinds.ts';

/** The kinds are bits, so that a column can have a set of them. */
export const KINDS = { none: 0, text: 1, numbers: 2, booleans: 4, Dates: 8, bytes: 16, objects: 32 } as const;

export type KeyForm = string | number | bigint;

const FLOAT = new Float64Array(1);
const FLOAT_WORDS = new Int32Array(FLOAT.buffer);

export function kindOfKey(key: unknown): number {
  if (typeof key === 'number') return Number.isNaN(key) ? KINDS.none : KINDS.numbers;
  if (typeof key === 'string') return KINDS.text;
  if (key === null || key === undefined) return KINDS.none;
  if (typeof key === 'bigint') return KINDS.numbers;
  if (typeof key === 'boolean') return KINDS.booleans;
  const name = classOf(key);
  if (name === 'Date') return KINDS.Dates;
  return name === 'Uint8Array' ? KINDS.bytes : KINDS.objects;
}

/** @param key has a kind other than `none` and `objects` */
export function formOf(key: unknown): KeyForm {
  if (typeof key === 'number' || typeof key === 'string') return key;
  if (typeof key === 'bigint') {
    const number = Number(key);
    return Number.isFinite(number) && BigInt(number) === key ? number : key;
  }
  if (ArrayBuffer.isView(key)) return Buffer.from(key.buffer, key.byteOffset, key.byteLength).toString('latin1');
  const finer = typeof key === 'object' ? finerDigits(key as Date) : '';
  return finer === '' ? Number(key) : `${Number(key)}.${finer}`;
}

/** The digits beyond the millisecond, which a Date of the input has in its text (rows/input-values.ts). */
export function finerDigits(date: Date): string {
  return Object.hasOwn(date, 'toJSON') ? (/\.\d{3}(\d*[1-9])/.exec(date.toJSON())?.[1] ?? '') : '';
}

export function hashOf(form: KeyForm): number {
  if (typeof form === 'number') {
    // This also gives -0 the hash of 0.
    if ((form | 0) === form) return mixed(form | 0);
    FLOAT[0] = form;
    return mixed(mixed(FLOAT_WORDS[0]!) ^ FLOAT_WORDS[1]!);
  }
  const text = String(form);
  let hash = 0;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193) + 1;
  return mixed(hash);
}

/** The finalizer of MurmurHash3: each bit of the input changes each bit of the output. */
export function mixed(word: number): number {
  let hash = Math.imul(word ^ (word >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return hash ^ (hash >>> 16);
}

/** Names a set of kinds, as in "text and numbers". */
export function kindsText(kinds: number): string {
  return Object.entries(KINDS)
    .flatMap(([name, bit]) => ((kinds & bit) === 0 ? [] : name))
    .join(' and ');
}
