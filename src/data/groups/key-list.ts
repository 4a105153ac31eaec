/**
 * KeyList: the keys of rows or groups, as bytes. A key is padded to words of 4 bytes, so that it is hashed, compared and
 * copied a word at a time.
 *
 * A key begins with its *identity*, which is equal for equal values. *Notes* follow if the identity does not tell what a
 * value was: a bigint, or a Date with an exact text. A group keeps the notes of its first row.
 *
 * Text is UTF-8 and END. Any other value begins with a marker, and neither occurs in UTF-8. A note is the number of its
 * column, counted from 1, the Date's text if there is one, and END.
 *
 * Invariant: no identity is the beginning of another one.
 */
import { classOf } from '../../base/collections/object-kinds.ts';
import { GIB } from '../../base/units.ts';
import { isWellFormed } from '../../state/model/text.ts';
import { finerDigits, formOf, mixed } from '../lookups/lookup-keys.ts';
import { parseTaggedJson, spelledDate, taggedJson } from '../rows/tagged-json.ts';
import { checkedText, isDate } from './cells.ts';
import { badData, shown } from './group-spec.ts';
import { grown } from './grown.ts';
import type { PartialReader, PartialWriter } from './partial.ts';

export const NULL_KEY = 0xf5;
const FALSE_KEY = 0xf6;
const TRUE_KEY = 0xf7;
/** A float follows. */
export const NUMBER_KEY = 0xf8;
/** The milliseconds follow as a float, and the finer digits as text. */
const DATE_KEY = 0xf9;
/** Tagged JSON follows as text: bytes, a bigint that no float equals, or text that UTF-8 cannot hold. */
const OTHER_KEY = 0xfa;
const END = 0xff;

const WORD_BYTES = 4;
const FLOAT_BYTES = 8;
/** Room beyond a value's text: for its marker, its float, END, and the padding of the key. */
const SPARE_BYTES = 16;
/** Up to this length, a loop encodes ASCII faster than a native call. */
const LOOP_LENGTH_MAX = 40;
const UTF8_BYTES_PER_UNIT_MAX = 3;
/** Positions of bytes are 32-bit integers. */
const KEY_BYTES_MAX = 2 * GIB - WORD_BYTES;

export class KeyList {
  count = 0;
  words: Int32Array = new Int32Array(0);
  /** Views of `words`. */
  bytes: Buffer = Buffer.alloc(0);
  #floats: DataView = new DataView(this.words.buffer);
  /** Key `i` has the words from `starts[i]` to `starts[i + 1]`. */
  starts: Int32Array = new Int32Array(1);
  hashes: Int32Array = new Int32Array(0);
  readonly #names: readonly string[];
  /** The end of the key that is being written, in bytes. */
  #at = 0;
  #notes: { readonly column: number; readonly text: string }[] | null = null;

  constructor(names: readonly string[]) {
    this.#names = names;
  }

  static read(reader: PartialReader, names: readonly string[]): KeyList {
    const list = new KeyList(names);
    list.hashes = reader.array<Int32Array>();
    list.count = list.hashes.length;
    list.#use(reader.array<Int32Array>());
    const lengths = reader.numbers(list.count);
    const starts = new Int32Array(list.count + 1);
    for (let at = 0; at < lengths.length; at++) starts[at + 1] = starts[at]! + lengths[at]!;
    list.starts = starts;
    return list;
  }

  write(writer: PartialWriter, start: number, end: number): void {
    const { starts } = this;
    const lengths = new Float64Array(end - start);
    for (let at = start; at < end; at++) lengths[at - start] = starts[at + 1]! - starts[at]!;
    writer.array(this.hashes.subarray(start, end));
    writer.array(this.words.subarray(starts[start], starts[end]));
    writer.numbers(lengths);
  }

  /** The size of the keys from `start` to `end`. */
  bytesOf(start: number, end: number): number {
    return WORD_BYTES * (this.starts[end]! - this.starts[start]!);
  }

  /** Makes room for this many keys. */
  reserve(count: number): void {
    this.starts = grown(this.starts, count + 1);
    this.hashes = grown(this.hashes, count);
  }

  /** Keeps the first keys, and drops one that is half written. */
  truncate(count: number): void {
    this.count = count;
    this.#at = WORD_BYTES * this.starts[count]!;
    this.#notes = null;
  }

  /** Appends a key of another list. */
  append(from: KeyList, index: number): void {
    const start = from.starts[index]!;
    const length = from.starts[index + 1]! - start;
    const at = this.starts[this.count]!;
    if (at + length > this.words.length) this.#grow(WORD_BYTES * (at + length));
    const { words } = this;
    const source = from.words;
    for (let word = 0; word < length; word++) words[at + word] = source[start + word]!;
    this.hashes[this.count] = from.hashes[index]!;
    this.starts[++this.count] = at + length;
  }

  /** Returns true if a key has the identity of one in another list. */
  equals(index: number, other: KeyList, otherIndex: number): boolean {
    const { words } = this;
    const start = this.starts[index]!;
    const otherStart = other.starts[otherIndex]!;
    const length = Math.min(this.starts[index + 1]! - start, other.starts[otherIndex + 1]! - otherStart);
    let word = 0;
    while (word < length && words[start + word] === other.words[otherStart + word]) word++;
    return word === length || WORD_BYTES * (start + word) >= this.#identityEnd(index);
  }

  // ---- writing a key: one value for each name, and then `end` ----

  /** @throws PolarisError BAD_DATA for a value that is no key */
  put(value: unknown, column: number): void {
    if (typeof value === 'string') this.#putString(value);
    else if (typeof value === 'number') this.#putFloat(NUMBER_KEY, value);
    else if (value === null || value === undefined) this.#putMarker(NULL_KEY);
    else if (typeof value === 'boolean') this.#putMarker(value ? TRUE_KEY : FALSE_KEY);
    else if (typeof value === 'bigint') this.#putBigint(value, column);
    else this.#putObject(value, column);
  }

  /** Writes text that is valid UTF-8. */
  putUtf8(source: Uint8Array, start: number, end: number): void {
    const bytes = this.#room(end - start);
    let at = this.#at;
    for (let from = start; from < end; from++) bytes[at++] = source[from]!;
    bytes[at] = END;
    this.#at = at + 1;
  }

  /** Ends the key. `reserve` must have made room for it. */
  end(): void {
    this.#pad();
    const { words, count } = this;
    let hash = 0;
    for (let word = this.starts[count]!, end = this.#at >> 2; word < end; word++) {
      hash = Math.imul(hash ^ words[word]!, 0x9e3779b1);
      hash ^= hash >>> 15;
    }
    this.hashes[count] = mixed(hash);
    if (this.#notes !== null) this.#putNotes();
    this.starts[count + 1] = this.#at >> 2;
    this.count = count + 1;
  }

  #putString(text: string): void {
    const { length } = text;
    if (length <= LOOP_LENGTH_MAX) {
      const bytes = this.#room(length);
      const start = this.#at;
      let bits = 0;
      for (let at = 0; at < length; at++) {
        const unit = text.charCodeAt(at);
        bits |= unit;
        bytes[start + at] = unit;
      }
      bytes[start + length] = END;
      if (bits < 0x80) {
        this.#at = start + length + 1;
        return;
      }
    }
    if (isWellFormed(text)) this.#putText(text);
    else this.#putOther(text);
  }

  #putText(text: string): void {
    const bytes = this.#room(UTF8_BYTES_PER_UNIT_MAX * text.length);
    if (text !== '') this.#at += bytes.write(text, this.#at);
    bytes[this.#at++] = END;
  }

  #putMarker(marker: number): void {
    this.#room(0)[this.#at++] = marker;
  }

  #putFloat(marker: number, number: number): void {
    this.#putMarker(marker);
    // As in a Map, -0 is 0 and all NaNs are one.
    this.#floats.setFloat64(this.#at, Number.isNaN(number) ? Number.NaN : number + 0, true);
    this.#at += FLOAT_BYTES;
  }

  #putOther(value: unknown): void {
    this.#putMarker(OTHER_KEY);
    this.#putText(taggedJson(value));
  }

  #putBigint(value: bigint, column: number): void {
    const form = formOf(value);
    if (typeof form !== 'number') return this.#putOther(value);
    this.#putFloat(NUMBER_KEY, form);
    this.#note(column, '');
  }

  #putObject(value: unknown, column: number): void {
    if (isDate(value)) {
      this.#putFloat(DATE_KEY, value.getTime());
      this.#putText(finerDigits(value));
      if (Object.hasOwn(value, 'toJSON')) this.#note(column, String(value.toJSON()));
      return;
    }
    if (classOf(value) === 'Uint8Array') return this.#putOther(Buffer.from(value as Uint8Array));
    const name = this.#names[column]!;
    const copy = parseTaggedJson(checkedText(value, name));
    // A value with `toJSON`, such as a URL, stands for what that returns.
    if (typeof copy !== 'object' || copy === null || isDate(copy)) return this.put(copy, column);
    throw badData(`the key "${name}" is ${shown(value)}, but must be text, a number, a boolean, a Date or bytes`);
  }

  #note(column: number, text: string): void {
    this.#notes ??= [];
    this.#notes.push({ column, text });
  }

  #putNotes(): void {
    for (const { column, text } of this.#notes ?? []) {
      this.#putMarker(column + 1);
      this.#putText(text);
    }
    this.#notes = null;
    this.#pad();
  }

  #pad(): void {
    const { bytes } = this;
    let at = this.#at;
    while ((at & (WORD_BYTES - 1)) !== 0) bytes[at++] = 0;
    this.#at = at;
  }

  #room(textBytes: number): Buffer {
    const end = this.#at + textBytes + SPARE_BYTES;
    if (end > this.bytes.length) this.#grow(end);
    return this.bytes;
  }

  #grow(bytes: number): void {
    if (bytes > KEY_BYTES_MAX) throw badData('the keys have more than 2 GiB: group a part of the input in each job');
    const words = new Int32Array(Math.ceil(Math.min(2 * bytes, KEY_BYTES_MAX) / WORD_BYTES));
    words.set(this.words);
    this.#use(words);
  }

  #use(words: Int32Array): void {
    this.words = words;
    this.bytes = Buffer.from(words.buffer, words.byteOffset, words.byteLength);
    this.#floats = new DataView(words.buffer, words.byteOffset, words.byteLength);
  }

  // ---- reading, by the positions of bytes ----

  startOf(index: number): number {
    return WORD_BYTES * this.starts[index]!;
  }

  /** Returns the position after the value that begins here. */
  after(at: number): number {
    const { bytes } = this;
    const marker = bytes[at]!;
    if (marker >= NULL_KEY && marker <= TRUE_KEY) return at + 1;
    if (marker === NUMBER_KEY) return at + 1 + FLOAT_BYTES;
    let end = marker === DATE_KEY ? at + 1 + FLOAT_BYTES : at;
    while (bytes[end] !== END) end++;
    return end + 1;
  }

  isText(at: number): boolean {
    return this.bytes[at]! < NULL_KEY || this.bytes[at] === END;
  }

  /** Copies the text that begins here. Returns its end in the target. */
  copyText(at: number, target: Uint8Array, start: number): number {
    const { bytes } = this;
    let end = start;
    for (let from = at; bytes[from] !== END; from++) target[end++] = bytes[from]!;
    return end;
  }

  floatAt(at: number): number {
    return this.#floats.getFloat64(at + 1, true);
  }

  /** Returns true if a key has notes. @param end the position after its last value */
  hasNotes(index: number, end: number): boolean {
    return end + WORD_BYTES <= this.startOf(index + 1);
  }

  /** Returns the values of a key as they were. */
  values(index: number): unknown[] {
    const values: unknown[] = [];
    let at = this.startOf(index);
    while (values.length < this.#names.length) {
      const end = this.after(at);
      values.push(this.#valueIn(at, end));
      at = end;
    }
    at = WORD_BYTES * Math.ceil(at / WORD_BYTES);
    for (; at < this.startOf(index + 1) && this.bytes[at] !== 0; at = this.after(at)) {
      const column = this.bytes[at]! - 1;
      const text = this.bytes.toString('utf8', at + 1, this.after(at) - 1);
      values[column] = text === '' ? BigInt(values[column] as number) : spelledDate(Number(values[column]), text);
    }
    return values;
  }

  #valueIn(at: number, end: number): unknown {
    switch (this.bytes[at]) {
      case NULL_KEY:
        return null;
      case FALSE_KEY:
        return false;
      case TRUE_KEY:
        return true;
      case NUMBER_KEY:
        return this.floatAt(at);
      case DATE_KEY:
        return new Date(this.floatAt(at));
      case OTHER_KEY:
        return parseTaggedJson(this.bytes.toString('utf8', at + 1, end - 1));
      default:
        return this.bytes.toString('utf8', at, end - 1);
    }
  }

  #identityEnd(index: number): number {
    let at = this.startOf(index);
    for (let column = 0; column < this.#names.length; column++) at = this.after(at);
    return at;
  }
}
