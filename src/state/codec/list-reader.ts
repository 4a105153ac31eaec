/**
 * ListReader: reads nested lists of MessagePack element by element. msgpackr reads a list only as a whole, which blocks
 * the event loop for too long if it has 100,000 jobs.
 */
import { Unpackr } from 'msgpackr';
import { errorText, PolarisError } from '../../base/errors.ts';
import { KIB } from '../../base/units.ts';

const unpackr = new Unpackr({ useRecords: false });

/**
 * Elements are unpacked in groups of about this size, because each call of msgpackr has the overhead of decoding up to
 * 256 strings ahead.
 */
const GROUP_BYTES = 64 * KIB;

const SHORT_LIST = 0x90;
const SHORT_LIST_LENGTHS = 16;
const LIST_16 = 0xdc;
const LIST_32 = 0xdd;

/** Returns the MessagePack header of an array with `count` elements. */
export function listHead(count: number): Uint8Array {
  if (count < SHORT_LIST_LENGTHS) return Uint8Array.of(SHORT_LIST + count);
  if (count < 2 ** 16) return Uint8Array.of(LIST_16, count >>> 8, count);
  return Uint8Array.of(LIST_32, count >>> 24, count >>> 16, count >>> 8, count);
}

export interface Element {
  readonly value: unknown;
  /** The size of the element's encoding. */
  readonly bytes: number;
}

/** All methods throw PolarisError LOG_DAMAGED if the bytes are malformed. */
export class ListReader {
  readonly #bytes: Uint8Array;
  readonly #what: string;
  #offset = 0;

  constructor(bytes: Uint8Array, what: string) {
    this.#bytes = bytes;
    this.#what = what;
  }

  /** Reads the head of a list, and returns the number of its elements. */
  enterList(countMax: number): number {
    const first = this.#integer(1);
    const isShort = first >= SHORT_LIST && first < SHORT_LIST + SHORT_LIST_LENGTHS;
    if (!isShort && first !== LIST_16 && first !== LIST_32) throw this.#damaged('a list is missing');
    const count = isShort ? first - SHORT_LIST : this.#integer(first === LIST_16 ? 2 : 4);
    if (count > countMax) throw this.#damaged(`a list has ${count} elements, more than ${countMax}`);
    return count;
  }

  *elements(count: number): Generator<Element> {
    for (let left = count; left > 0; ) {
      const group = this.#group(left);
      left -= group.length;
      yield* group;
    }
  }

  #group(countMax: number): readonly Element[] {
    const rest = this.#bytes.subarray(this.#offset);
    if (rest.length === 0) throw this.#damaged('it is cut off');
    const group: Element[] = [];
    try {
      unpackr.unpackMultiple(rest, (value: unknown, start: number = 0, end: number = rest.length) => {
        this.#offset += end - start;
        return group.push({ value, bytes: end - start }) < countMax && end < GROUP_BYTES;
      });
    } catch (cause) {
      throw this.#damaged(errorText(cause), cause);
    }
    if (this.#offset > this.#bytes.length) throw this.#damaged('it is cut off');
    return group;
  }

  end(): void {
    if (this.#offset < this.#bytes.length) throw this.#damaged('it has bytes behind its end');
  }

  #integer(length: number): number {
    const bytes = this.#bytes.subarray(this.#offset, this.#offset + length);
    if (bytes.length < length) throw this.#damaged('it is cut off');
    this.#offset += length;
    return bytes.reduce((value, byte) => value * 256 + byte, 0);
  }

  #damaged(why: string, cause?: unknown): PolarisError {
    return new PolarisError('LOG_DAMAGED', `${this.#what} cannot be unpacked: ${why}`, { cause });
  }
}
