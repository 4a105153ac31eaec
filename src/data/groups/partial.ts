/**
 * A *partial* holds some groups with their aggregates so far, as bytes, or some rows whose keys hardly repeat. A task
 * emits partials instead of its rows, each as a row with the one column PARTIAL_COLUMN. So outputs are stored, merged
 * and collected in order like any others.
 *
 * The bytes are typed arrays, a list of all items as JSON, and the length of that list. Each array and each partial is
 * aligned to 8 bytes. An item is a value, or the type and length of an array. Jobs store partials, so a change of their
 * content needs a new version in the plan's identity.
 */
import { grown } from './grown.ts';

const ALIGNMENT = 8;
const LENGTH_BYTES = 4;
const ARRAYS = { Uint8Array, Int32Array, Float64Array };

type ArrayName = keyof typeof ARRAYS;
type Numbers = Uint8Array | Int32Array | Float64Array;
type Item = { readonly value: unknown } | { readonly type: ArrayName; readonly length: number };

function aligned(bytes: number): number {
  return Math.ceil(bytes / ALIGNMENT) * ALIGNMENT;
}

let scratch = new Float64Array(0);

/** Returns room for numbers on their way from or to a partial. The next call returns the same memory. */
export function scratchNumbers(count: number): Float64Array {
  scratch = grown(scratch, count);
  return scratch.subarray(0, count);
}

/** Writes partials one after another into memory that it reuses. */
export class PartialWriter {
  #bytes = new Uint8Array(0);
  #at = 0;
  #items: Item[] = [];
  /** Partial `i` has the bytes from `#starts[i]` to `#starts[i + 1]`. */
  readonly #starts = [0];

  get byteCount(): number {
    return this.#at;
  }

  /** @param value survives JSON */
  value(value: unknown): void {
    this.#items.push({ value });
  }

  array(array: Numbers, type: ArrayName = array[Symbol.toStringTag]): void {
    const { length } = array;
    const start = this.#extend(length * ARRAYS[type].BYTES_PER_ELEMENT);
    new ARRAYS[type](this.#bytes.buffer, start, length).set(array);
    this.#items.push({ type, length });
  }

  /** Writes the numbers in the narrowest type that holds them all, or just one of them if all are equal. */
  numbers(numbers: Float64Array): void {
    const type = narrowestType(numbers);
    if (type === null) this.value(numbers[0]);
    else this.array(numbers, type);
  }

  /** Ends a partial. */
  end(): void {
    const items = JSON.stringify(this.#items);
    const length = Buffer.byteLength(items);
    const start = this.#extend(length + LENGTH_BYTES);
    const bytes = Buffer.from(this.#bytes.buffer);
    bytes.write(items, this.#at - LENGTH_BYTES - length);
    bytes.fill(0, start, this.#at - LENGTH_BYTES - length);
    bytes.writeUInt32LE(length, this.#at - LENGTH_BYTES);
    this.#items = [];
    this.#starts.push(this.#at);
  }

  /** Returns views, which are valid until `clear`. */
  partials(): Buffer[] {
    const bytes = Buffer.from(this.#bytes.buffer);
    return this.#starts.slice(1).map((end, at) => bytes.subarray(this.#starts[at], end));
  }

  /** Like `partials`, as the buffers of an Arrow column. */
  buffers(): { data: Uint8Array; valueOffsets: Int32Array } {
    return { data: this.#bytes.subarray(0, this.#at), valueOffsets: Int32Array.from(this.#starts) };
  }

  clear(): void {
    this.#at = 0;
    this.#starts.length = 1;
  }

  /** Appends room with its padding, and returns where it begins. */
  #extend(byteCount: number): number {
    const start = this.#at;
    this.#at = aligned(start + byteCount);
    this.#bytes = grown(this.#bytes, this.#at).fill(0, start + byteCount, this.#at);
    return start;
  }
}

/** Returns null if all numbers are the same small integer. */
function narrowestType(numbers: Float64Array): ArrayName | null {
  let bitsOfAny = 0;
  let bitsOfAll = -1;
  for (let at = 0; at < numbers.length; at++) {
    const integer = numbers[at]! | 0;
    if (!Object.is(integer, numbers[at])) return 'Float64Array';
    bitsOfAny |= integer;
    bitsOfAll &= integer;
  }
  if (bitsOfAny === bitsOfAll) return null;
  return bitsOfAny >>> 8 === 0 ? 'Uint8Array' : 'Int32Array';
}

/** Reads the items of one partial in the order in which they were written. */
export class PartialReader {
  readonly #bytes: Uint8Array;
  readonly #items: readonly Item[];
  #item = 0;
  #at = 0;

  constructor(partial: Uint8Array) {
    this.#bytes = partial.byteOffset % ALIGNMENT === 0 ? partial : new Uint8Array(partial);
    const text = Buffer.from(partial.buffer, partial.byteOffset, partial.length);
    const end = text.length - LENGTH_BYTES;
    this.#items = JSON.parse(text.toString('utf8', end - text.readUInt32LE(end), end));
  }

  value<T>(): T {
    return (this.#items[this.#item++] as { readonly value: T }).value;
  }

  /** Returns a view of the partial. */
  array<T extends Numbers>(): T {
    const { type, length } = this.#items[this.#item++] as Extract<Item, { type: ArrayName }>;
    const array = new ARRAYS[type](this.#bytes.buffer as ArrayBuffer, this.#bytes.byteOffset + this.#at, length);
    this.#at += aligned(array.byteLength);
    return array as T;
  }

  /** Fills the target, and returns it. */
  numbers(target: Float64Array): Float64Array {
    if ('value' in this.#items[this.#item]!) return target.fill(this.value());
    target.set(this.array());
    return target;
  }
}
