/**
 * Cells: a column of any values of job code, which come back as they were. A cell has a tag and a number, and only some
 * have a text too. So numbers and Dates need no object that the garbage collector would have to trace.
 */
import { classOf } from '../../base/collections/object-kinds.ts';
import { PlainRows } from '../rows/plain-rows.ts';
import { parseTaggedJson, spelledDate, taggedJson } from '../rows/tagged-json.ts';
import { grown, zeroed } from './grown.ts';
import type { PartialReader, PartialWriter } from './partial.ts';

/** The tags are stored in partials. The cell has no value yet. */
export const EMPTY = 0;
export const NULL = 1;
export const NUMBER = 2;
/** A bigint that is a safe integer. */
export const BIGINT = 3;
export const BOOLEAN = 4;
export const DATE = 5;
/** This tag and all higher ones have a text. */
export const TEXT = 6;
/** Any other bigint. Its number is rounded, and its text has the digits. */
export const WIDE_BIGINT = 7;
/** A Date of the input with an exact text (rows/input-values.ts). */
export const SPELLED_DATE = 8;
/** Anything else, as tagged JSON. */
export const OBJECT = 9;

/** Sets of tags, as bits. */
export const NUMERIC_TAGS = (1 << NUMBER) | (1 << BIGINT) | (1 << WIDE_BIGINT);
export const DATE_TAGS = (1 << DATE) | (1 << SPELLED_DATE);

export class Cells {
  tags: Uint8Array = new Uint8Array(0);
  numbers: Float64Array = new Float64Array(0);
  /** It ends with the last cell that has had a text. */
  texts: string[] = [];

  /** Replaces the first cells by those of a partial. */
  read(reader: PartialReader, count: number): void {
    const tag = reader.value<number | null>();
    this.reserve(count);
    if (tag === null) this.tags.set(reader.array());
    else this.tags.fill(tag, 0, count);
    reader.numbers(this.numbers.subarray(0, count));
    this.texts = reader.value();
  }

  write(writer: PartialWriter, start: number, end: number): void {
    const tag = this.tags[start]!;
    const isUniform = this.tagsOf(start, end) === 1 << tag;
    writer.value(isUniform ? tag : null);
    if (!isUniform) writer.array(this.tags.subarray(start, end));
    writer.numbers(this.numbers.subarray(start, end));
    writer.value(this.texts.slice(start, end));
  }

  /** Makes the cells from `start` to `end` the last ones, and EMPTY. */
  reset(start: number, end: number): void {
    this.tags = zeroed(this.tags, start, end);
    this.numbers = zeroed(this.numbers, start, end);
    if (this.texts.length > start) this.texts.length = start;
  }

  reserve(count: number): void {
    this.tags = grown(this.tags, count);
    this.numbers = grown(this.numbers, count);
  }

  /**
   * Stores a copy of the value, and returns its tag. `undefined` becomes null.
   * @param column its name, for errors
   * @throws PolarisError BAD_DATA for a value that no row may have
   */
  set(at: number, value: unknown, column = ''): number {
    if (typeof value === 'number') return this.put(at, NUMBER, value);
    if (value === null || value === undefined) return this.put(at, NULL, 0);
    if (typeof value === 'string') return this.#putText(at, TEXT, 0, value);
    if (typeof value === 'boolean') return this.put(at, BOOLEAN, Number(value));
    if (typeof value === 'bigint') {
      const number = Number(value);
      return Number.isSafeInteger(number)
        ? this.put(at, BIGINT, number)
        : this.#putText(at, WIDE_BIGINT, number, `${value}`);
    }
    if (isDate(value)) {
      if (!Object.hasOwn(value, 'toJSON')) return this.put(at, DATE, value.getTime());
      return this.#putText(at, SPELLED_DATE, value.getTime(), String(value.toJSON()));
    }
    const text = checkedText(value, column);
    // A value with `toJSON`, such as a URL, stands for what that returns.
    const isConverted = !ArrayBuffer.isView(value) && typeof Object(value).toJSON === 'function';
    return isConverted ? this.set(at, parseTaggedJson(text), column) : this.#putText(at, OBJECT, 0, text);
  }

  /** Stores a cell without a text. */
  put(at: number, tag: number, number: number): number {
    this.tags[at] = tag;
    this.numbers[at] = number;
    return tag;
  }

  copy(at: number, from: Cells, index: number): void {
    const tag = from.tags[index]!;
    if (tag >= TEXT) this.#putText(at, tag, from.numbers[index]!, from.texts[index]!);
    else this.put(at, tag, from.numbers[index]!);
  }

  get(at: number): unknown {
    const number = this.numbers[at]!;
    switch (this.tags[at]) {
      case NUMBER:
        return number;
      case BIGINT:
        return BigInt(number);
      case BOOLEAN:
        return number === 1;
      case DATE:
        return new Date(number);
      case TEXT:
        return this.texts[at];
      case WIDE_BIGINT:
        return BigInt(this.texts[at]!);
      case SPELLED_DATE:
        return spelledDate(number, this.texts[at]!);
      case OBJECT:
        return parseTaggedJson(this.texts[at]!);
      default:
        return null;
    }
  }

  /** Returns the set of the tags that these cells have. */
  tagsOf(start: number, end: number): number {
    const { tags } = this;
    let found = 0;
    for (let at = start; at < end; at++) found |= 1 << tags[at]!;
    return found;
  }

  #putText(at: number, tag: number, number: number, text: string): number {
    const { texts } = this;
    // An array with wide gaps would become a slow dictionary.
    while (texts.length < at) texts.push('');
    texts[at] = text;
    return this.put(at, tag, number);
  }
}

/** Returns false for an invalid Date. */
export function isDate(value: unknown): value is Date {
  return (value instanceof Date || classOf(value) === 'Date') && !Number.isNaN((value as Date).getTime());
}

/** Returns the value as tagged JSON. @throws PolarisError BAD_DATA as `emit` does */
export function checkedText(value: unknown, column: string): string {
  new PlainRows({ [column]: value }, 'originals');
  return taggedJson(value);
}
