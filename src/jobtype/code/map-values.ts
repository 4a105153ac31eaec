/**
 * Items and answers of `map` as JSON text. A table would change them: it fills missing fields, and turns a list into
 * rows.
 *
 * What JSON lacks is an object with one key, its tag: `{"$bytes": "AQI="}`. The Python client has the same tags.
 * Objects of the user's classes become their JSON. Python may put long values into the column `buffers`, and refer to
 * them (polarisd/_buffers.py).
 *
 * Tagged JSON (data/rows/tagged-json.ts) cannot replace this encoding: Python has types that it lacks, and the digest
 * by which a rerun finds its job is that of this text.
 */
import { className, classOf, isRecord } from '../../base/collections/object-kinds.ts';

const TYPED_ARRAYS = new Map<string, { from(items: never): unknown }>(
  [
    Int8Array,
    Uint8ClampedArray,
    Int16Array,
    Uint16Array,
    Int32Array,
    Uint32Array,
    Float32Array,
    Float64Array,
    BigInt64Array,
    BigUint64Array,
  ].map((type) => [type.name, type]),
);
/** Matches the text of a typed array. Its items have no brackets, and inside a string the quotes would be escaped. */
const TYPED_ARRAY_TEXT = /\{"\$labelled":\[(\[[^\]]*\]),\{"array":"\w+"\}\]\}/g;

/** @throws TypeError for a value that is not data, such as a function */
export function encodeValue(value: unknown): string {
  return JSON.stringify(encoded(value, []));
}

/** Returns the text of an item for its digest, to which a typed array is the list of its numbers. */
export function digestedText(text: string): string {
  return text.includes('{"array":') ? text.replace(TYPED_ARRAY_TEXT, '$1') : text;
}

/** A value whose long parts are raw bytes. A table stores it as its text, so the buffers need a column of their own. */
export class Packed {
  readonly text: string;
  readonly buffers: Uint8Array | null;

  constructor(text: string, buffers: Uint8Array | null = null) {
    this.text = text;
    this.buffers = buffers;
  }

  toJSON(): string {
    return this.text;
  }
}

export function decodeValue(value: string | Packed): unknown {
  const { text, buffers } = typeof value === 'string' ? { text: value, buffers: null } : value;
  return text.includes('{"$') ? decoded(JSON.parse(text), buffers) : JSON.parse(text);
}

/**
 * Reads the content of the tag `$bytes`, which is base64 or a reference such as `{"text": [0, 5]}`.
 * @throws RangeError
 */
export function referenced(content: unknown, buffers: Uint8Array | null): { kind: string; bytes: Buffer } {
  if (typeof content === 'string') return { kind: 'bytes', bytes: Buffer.from(content, 'base64') };
  const [kind, [start, end]] = Object.entries(content as Record<string, [number, number]>)[0]!;
  if (buffers === null || !(0 <= start && start <= end && end <= buffers.length)) {
    throw new RangeError(`a value refers to the bytes ${start} to ${end} of ${buffers?.length ?? 0}`);
  }
  return { kind, bytes: Buffer.from(buffers.buffer, buffers.byteOffset + start, end - start) };
}

function encoded(value: unknown, parents: readonly object[]): unknown {
  if (typeof value === 'function' || typeof value === 'symbol') throw new TypeError(`a ${typeof value} is not data`);
  if (value === undefined) return { $undefined: null };
  if (typeof value === 'bigint') return { $int: value.toString(16) };
  if (Object.is(value, -0)) return { $float: '-0' };
  if (typeof value === 'number' && !Number.isFinite(value)) return { $float: String(value) };
  if (typeof value !== 'object' || value === null) return value;
  if (parents.includes(value)) throw new TypeError('a value that contains itself is not data');
  const path = [...parents, value];
  return encodedObject(value, (item) => encoded(item, path));
}

function encodedObject(value: object, inner: (item: unknown) => unknown): unknown {
  if (Array.isArray(value)) return Array.from(value, inner);
  // Python before 3.11 does not read the Z.
  if (value instanceof Date) return { $datetime: value.toISOString().replace('Z', '+00:00') };
  if (value instanceof Uint8Array) return { $bytes: Buffer.from(value).toString('base64') };
  if (value instanceof Set) return { $set: Array.from(value, inner) };
  if (value instanceof Map) return { $map: Array.from(value, inner) };
  // Python, and workers that do not know the label, get a list.
  if (ArrayBuffer.isView(value) && Symbol.iterator in value)
    return { $labelled: [Array.from(value as Iterable<unknown>, inner), { array: classOf(value) }] };
  if ('toJSON' in value && typeof value.toJSON === 'function') return inner(value.toJSON());
  if (!isRecord(value)) throw new TypeError(`a value of the class ${className(value)} is not data; convert it`);
  const entries = Object.entries(value).map(([key, item]) => [key, inner(item)] as const);
  return tagOf(entries) === null ? Object.fromEntries(entries) : { $dict: entries };
}

type Entries = readonly (readonly [key: unknown, value: unknown])[];

function tagOf(entries: readonly (readonly [string, unknown])[]): string | null {
  const [key = ''] = entries[0] ?? [];
  return entries.length === 1 && key.startsWith('$') ? key : null;
}

function decoded(json: unknown, buffers: Uint8Array | null): unknown {
  if (typeof json !== 'object' || json === null) return json;
  if (Array.isArray(json)) return json.map((item) => decoded(item, buffers));
  const entries = Object.entries(json).map(([key, item]) => [key, decoded(item, buffers)] as const);
  const tag = tagOf(entries);
  if (tag === '$bytes') return rawValue(referenced(entries[0]?.[1], buffers));
  return tag === null ? Object.fromEntries(entries) : untagged(tag, entries[0]?.[1]);
}

function rawValue({ kind, bytes }: ReturnType<typeof referenced>): unknown {
  if (kind === 'text') return bytes.toString();
  // Copy the bytes, since a Float64Array needs an aligned buffer.
  return kind === 'float64' ? Array.from(new Float64Array(new Uint8Array(bytes).buffer)) : bytes;
}

function untagged(tag: string, content: unknown): unknown {
  const text = content as string;
  switch (tag) {
    case '$undefined':
      return undefined;
    case '$int':
      return text.startsWith('-') ? -BigInt(`0x${text.slice(1)}`) : BigInt(`0x${text}`);
    case '$float':
      return Number(text);
    case '$datetime':
      // A Python datetime without a time zone is not an instant, so it stays a string.
      return /[+-]\d\d:\d\d$/.test(text) ? new Date(text) : text;
    case '$timestamp':
      return untagged('$datetime', (content as readonly unknown[])[0]);
    case '$set':
    case '$frozenset':
      return new Set(content as unknown[]);
    case '$labelled': {
      const [value, label] = content as [never, { readonly array?: string } | null];
      return TYPED_ARRAYS.get(label?.array ?? '')?.from(value) ?? value;
    }
    case '$numpy':
      return (content as readonly unknown[])[1];
    case '$map':
      return new Map(content as Entries);
    case '$dict': {
      const entries = content as Entries;
      return entries.every(([key]) => typeof key === 'string') ? Object.fromEntries(entries) : new Map(entries);
    }
    default:
      // The other tags come from Python: a tuple becomes an array, and a decimal, a date or a path becomes a string.
      return content;
  }
}
