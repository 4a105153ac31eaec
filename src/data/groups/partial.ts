/**
 * A *partial* holds some groups with their aggregates so far, as bytes. A task emits partials instead of its rows, each as
 * a row with the one column PARTIAL_COLUMN. So outputs are stored, merged and collected in order like any others.
 *
 * The bytes are the length of a header, the header as JSON, and typed arrays, each aligned to 8 bytes. The header lists
 * the items in order: a value, or the type and length of an array. Jobs store partials, so a change of their content, or
 * of the hash of keys, needs a new version in the plan's identity.
 */

const ALIGNMENT = 8;
const HEADER_START = 4;
const ARRAYS = { Uint8Array, Int32Array, Float64Array };

type ArrayName = keyof typeof ARRAYS;
type Numbers = Uint8Array | Int32Array | Float64Array;
type Item = { readonly value: unknown } | { readonly type: ArrayName; readonly length: number };

function aligned(bytes: number): number {
  return Math.ceil(bytes / ALIGNMENT) * ALIGNMENT;
}

export class PartialWriter {
  readonly #items: Item[] = [];
  readonly #arrays: Numbers[] = [];

  /** @param value survives JSON */
  value(value: unknown): void {
    this.#items.push({ value });
  }

  /** The array must not change before `end`. */
  array(array: Numbers): void {
    this.#items.push({ type: array[Symbol.toStringTag], length: array.length });
    this.#arrays.push(array);
  }

  /** Writes the numbers in the narrowest type that holds them all, and leaves out trailing zeros. */
  numbers(numbers: Float64Array): void {
    let length = 0;
    let bits = 0;
    for (let at = 0; at < numbers.length; at++) {
      const number = numbers[at]!;
      if (!Object.is(number | 0, number)) return this.array(numbers);
      bits |= number;
      if (number !== 0) length = at + 1;
    }
    const used = numbers.subarray(0, length);
    this.array(bits >>> 8 === 0 ? new Uint8Array(used) : new Int32Array(used));
  }

  end(): Buffer {
    const header = JSON.stringify(this.#items);
    const headerBytes = Buffer.byteLength(header);
    let at = aligned(HEADER_START + headerBytes);
    const partial = Buffer.alloc(this.#arrays.reduce((sum, { byteLength }) => sum + aligned(byteLength), at));
    partial.writeUInt32LE(headerBytes);
    partial.write(header, HEADER_START);
    for (const { buffer, byteOffset, byteLength } of this.#arrays) {
      partial.set(new Uint8Array(buffer, byteOffset, byteLength), at);
      at += aligned(byteLength);
    }
    return partial;
  }
}

/** Reads the items in the order in which they were written. */
export class PartialReader {
  readonly #bytes: Uint8Array;
  readonly #items: readonly Item[];
  #item = 0;
  #at: number;

  constructor(partial: Uint8Array) {
    this.#bytes = partial.byteOffset % ALIGNMENT === 0 ? partial : new Uint8Array(partial);
    const text = Buffer.from(partial.buffer, partial.byteOffset, partial.length);
    const headerEnd = HEADER_START + text.readUInt32LE();
    this.#items = JSON.parse(text.toString('utf8', HEADER_START, headerEnd));
    this.#at = aligned(headerEnd);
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

  numbers(count: number): Float64Array {
    const stored = this.array();
    if (stored instanceof Float64Array) return stored;
    const numbers = new Float64Array(count);
    numbers.set(stored);
    return numbers;
  }
}
