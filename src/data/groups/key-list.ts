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
import { type PartialReader, type PartialWriter, scratchNumbers } from './partial.ts';
import { UTF8_BYTES_PER_UNIT_MAX, writeAscii } from './short-text.ts';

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
/** Positions of bytes are 32-bit integers. */
const KEY_BYTES_MAX = 2 * GIB - WORD_BYTES;

export class KeyList {
  count = 0;
  words: Int32Array = new Int32Array(0);
  /** Views of `words`. */
  bytes: Buffer = Buffer.alloc(0);
  #view: DataView = new DataView(this.words.buffer);
  /** Key `i` has the words from `starts[i]` to `starts[i + 1]`. */
  starts: Int32Array = new Int32Array(1);
  /** False only if no key has notes. */
  hasNotes = false;
  #hashes: Int32Array = new Int32Array(0);
  #hashedCount = 0;
  readonly #names: readonly string[];
  /** The end of the key that is being written, in bytes. */
  #at = 0;
  #notes: { readonly column: number; readonly text: string }[] | null = null;

  constructor(names: readonly string[]) {
    this.#names = names;
  }

  /** Replaces all keys by a view of those of a partial. */
  read(reader: PartialReader): void {
    this.clear();
    this.count = reader.value();
    this.hasNotes = reader.value();
    this.#use(reader.array<Int32Array>());
    this.reserve(this.count);
    const { starts } = this;
    const lengths = reader.numbers(scratchNumbers(this.count));
    for (let at = 0, end = 0; at < lengths.length; at++) {
      end = (end + (lengths[at]! | 0)) | 0;
      starts[at + 1] = end;
    }
  }

  write(writer: PartialWriter, start: number, end: number): void {
    const { starts } = this;
    const lengths = scratchNumbers(end - start);
    writer.value(end - start);
    writer.value(this.hasNotes);
    writer.array(this.words.subarray(starts[start], starts[end]));
    for (let at = start; at < end; at++) lengths[at - start] = starts[at + 1]! - starts[at]!;
    writer.numbers(lengths);
  }

  /** The size of the keys from `start` to `end`. */
  bytesOf(start: number, end: number): number {
    return WORD_BYTES * (this.starts[end]! - this.starts[start]!);
  }

  /** Makes room for this many keys. */
  reserve(count: number): void {
    this.starts = grown(this.starts, count + 1);
  }

  /** Makes room to append all keys of another list. */
  reserveFor(other: KeyList): void {
    const bytes = this.bytesOf(0, this.count) + other.bytesOf(0, other.count) + SPARE_BYTES;
    if (bytes > this.bytes.length) this.#grow(bytes);
    this.reserve(this.count + other.count);
    this.hasNotes ||= other.hasNotes;
  }

  /** Keeps the first keys, and drops one that is half written. */
  truncate(count: number): void {
    this.count = count;
    this.#hashedCount = Math.min(this.#hashedCount, count);
    this.#at = WORD_BYTES * this.starts[count]!;
    this.#notes = null;
  }

  clear(): void {
    this.truncate(0);
    this.hasNotes = false;
  }

  /** Appends a key of another list. `reserve` must have made room for it. */
  append(from: KeyList, index: number): void {
    const start = from.starts[index]!;
    const length = from.starts[index + 1]! - start;
    const at = this.starts[this.count]!;
    const bytes = WORD_BYTES * (at + length) + SPARE_BYTES;
    if (bytes > this.bytes.length) this.#grow(bytes);
    const { words } = this;
    const source = from.words;
    for (let word = 0; word < length; word++) words[at + word] = source[start + word]!;
    this.hasNotes ||= from.hasNotes;
    this.starts[++this.count] = at + length;
  }

  /** Returns an array that begins with the hash of each key's identity. */
  hashes(): Int32Array {
    if (this.#hashedCount < this.count) {
      this.#hashes = grown(this.#hashes, this.count);
      this.#hash(this.#hashedCount, this.count);
      this.#hashedCount = this.count;
    }
    return this.#hashes;
  }

  /** Returns the word after the identity of a key. */
  identityEnd(index: number): number {
    let at = this.startOf(index);
    for (let column = 0; column < this.#names.length; column++) at = this.after(at);
    return (at + WORD_BYTES - 1) >> 2;
  }

  #hash(start: number, end: number): void {
    const { words, starts, hasNotes } = this;
    const hashes = this.#hashes;
    for (let at = start; at < end; at++) {
      let hash = 0;
      for (let word = starts[at]!, last = hasNotes ? this.identityEnd(at) : starts[at + 1]!; word < last; word++) {
        hash = Math.imul(hash ^ words[word]!, 0x9e3779b1);
        hash ^= hash >>> 15;
      }
      hashes[at] = mixed(hash);
    }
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

  /**
   * Writes whole keys of one text each, which is valid UTF-8, a word at a time. Returns their number. It leaves out
   * the last texts, whose last word would reach beyond the source.
   */
  putTextKeys(source: Uint8Array, offsets: Int32Array, count: number): number {
    let safeCount = count;
    while (safeCount > 0 && offsets[safeCount]! + WORD_BYTES > source.length) safeCount--;
    this.#room(offsets[safeCount]! - offsets[0]! + WORD_BYTES * safeCount);
    copyTexts(new DataView(source.buffer, source.byteOffset, source.length), offsets, safeCount, this);
    this.truncate(this.count + safeCount);
    return safeCount;
  }

  /** Ends the key. `reserve` must have made room for it. */
  end(): void {
    this.#pad();
    if (this.#notes !== null) this.#putNotes();
    this.starts[++this.count] = this.#at >> 2;
  }

  #putString(text: string): void {
    const bytes = this.#room(text.length);
    if (writeAscii(text, bytes, this.#at)) {
      this.#at += text.length;
      bytes[this.#at++] = END;
    } else if (isWellFormed(text)) this.#putText(text);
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
    this.#view.setFloat64(this.#at, Number.isNaN(number) ? Number.NaN : number + 0, true);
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
    this.hasNotes = true;
    this.#pad();
  }

  #pad(): void {
    const at = this.#at;
    // A key without values has no room.
    if (at === 0) return;
    this.#view.setInt32(at, 0);
    this.#at = (at + WORD_BYTES - 1) & -WORD_BYTES;
  }

  #room(textBytes: number): Buffer {
    const end = this.#at + textBytes + SPARE_BYTES;
    if (end > this.bytes.length) this.#grow(end);
    return this.bytes;
  }

  #grow(bytes: number): void {
    if (bytes > KEY_BYTES_MAX) throw badData('the keys have more than 2 GiB: group a part of the input in each job');
    this.#use(grown(this.words, Math.ceil(bytes / WORD_BYTES), KEY_BYTES_MAX / WORD_BYTES));
  }

  #use(words: Int32Array): void {
    this.words = words;
    this.bytes = Buffer.from(words.buffer, words.byteOffset, words.byteLength);
    this.#view = new DataView(words.buffer, words.byteOffset, words.byteLength);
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

  /** Copies the text that begins here, and up to a word more. Returns its end in the target. */
  copyText(at: number, target: DataView, start: number): number {
    const view = this.#view;
    for (let done = 0; ; done += WORD_BYTES) {
      const word = view.getInt32(at + done, true);
      target.setInt32(start + done, word, true);
      // The lowest bit that is set here lies in the first END.
      const ends = (~word - 0x01010101) & word & 0x80808080;
      if (ends !== 0) return start + done + ((31 - Math.clz32(ends & -ends)) >> 3);
    }
  }

  floatAt(at: number): number {
    return this.#view.getFloat64(at + 1, true);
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
}

/** Writes texts as the next keys of the list, without counting them. Like partials, it assumes a little-endian machine. */
function copyTexts(source: DataView, offsets: Int32Array, textCount: number, { words, starts, count }: KeyList): void {
  let to = starts[count]!;
  for (let text = 0; text < textCount; text++) {
    const end = offsets[text + 1]!;
    let from = offsets[text]!;
    for (; from + WORD_BYTES <= end; from += WORD_BYTES) words[to++] = source.getInt32(from, true);
    const bits = (end - from) << 3;
    words[to++] = (source.getInt32(from, true) & ~(-1 << bits)) | (END << bits);
    starts[count + text + 1] = to;
  }
}
