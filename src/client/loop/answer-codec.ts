/**
 * Encodes and decodes a mapper's answers. `v8.serialize` keeps values and built-in classes, and silently drops all
 * other prototypes.
 *
 * A mapper may return its own row, which the script then changes or looks up. So such an answer is replayed with the
 * live row, and not with a copy. A plain row also gets the fields that it had then, since mappers often fill it in.
 *
 * Tagged JSON cannot replace V8's format here: an answer stays on its machine and replaces the mapper's own value, so
 * it may have cycles, a RegExp or an ArrayBuffer, and up to 1 GiB, which is more than a string holds.
 *
 * Invariant: an answer is only encoded if it is decoded with the same classes and fields.
 */
import { deserialize, serialize } from 'node:v8';
import { GIB } from '../../base/units.ts';
import { classNameOf } from './digests.ts';
import { isSmallJson } from './small-json.ts';

/** The mapper returns this to leave its row out of the result. */
export const mapSkip: unique symbol = Symbol('skip');
/** The mapper returns this to end the result before its row. */
export const mapStop: unique symbol = Symbol('stop');

/** An answer must fit into a frame, whose length field has 32 bits. */
const ANSWER_BYTES_MAX = 1 * GIB;
/** The output of `v8.serialize` begins with this byte. Other answers are JSON or constants. */
const SERIALIZED = 0xff;
/** Tag of an answer that contains its own row. The row is serialized with it. */
const WITH_ROW = 0xfe;
/** Tag of an answer that is serialized with a list of its non-enumerable fields. WITH_ROW includes that list too. */
const WITH_HIDDEN = 0xfd;
const CONSTANTS = new Map<unknown, string>([
  [undefined, 'undefined'],
  [mapSkip, 'skip'],
  [mapStop, 'stop'],
]);
const CONSTANTS_BY_TEXT = new Map(Array.from(CONSTANTS, ([value, text]) => [text, value]));
const LEAVES: readonly unknown[] = [Date, RegExp, ArrayBuffer, DataView, Buffer];

/** Translates p-map's skip and stop symbols to ours by description, so that mappers written for p-map work. */
export function withOwnSymbols(answer: unknown): unknown {
  if (typeof answer !== 'symbol') return answer;
  return [mapSkip, mapStop].find(({ description }) => description === answer.description) ?? answer;
}

/** @throws an Error that says what cannot be recorded */
export function encodeAnswer(answer: unknown, row?: unknown): Uint8Array {
  const seen = [row];
  const isJson =
    isSmallJson(answer, seen) && seen.every((part, at) => at === 0 || hiddenFieldsOf(part as object).length === 0);
  const text = isJson ? JSON.stringify(answer) : CONSTANTS.get(answer);
  if (text !== undefined) return Buffer.from(text);
  const objects = checkedObjectsOf(answer, row);
  const hasRow = objects.delete(row as object);
  const hidden = [...objects].flatMap(hiddenFieldsOf);
  checkedObjectsOf([hidden, hasRow && isData(row) && Object.values(row)], row);
  const bytes =
    hasRow || hidden.length > 0
      ? Buffer.concat([Buffer.of(hasRow ? WITH_ROW : WITH_HIDDEN), serialize([hasRow && row, answer, hidden])])
      : serialize(answer);
  if (bytes.length > ANSWER_BYTES_MAX) throw new Error(`it has more than ${ANSWER_BYTES_MAX} bytes`);
  return bytes;
}

/** Whether the replay of this answer also restores the fields of its row. */
export function restoresRow(bytes: Uint8Array | null, row: unknown): boolean {
  return bytes?.[0] === WITH_ROW && isData(row);
}

export function decodeAnswer(bytes: Uint8Array, row?: unknown): unknown {
  if (bytes[0] === WITH_ROW || bytes[0] === WITH_HIDDEN) {
    const [copy, answer, hidden = []] = deserialize(new Uint8Array(bytes.subarray(1)));
    for (const [holder, name, descriptor] of hidden) Object.defineProperty(holder, name, descriptor);
    return copy ? withLiveRow(copy, answer, row) : answer;
  }
  // Copy the bytes, because typed arrays become views of the input and must not share it with other answers.
  if (bytes[0] === SERIALIZED) return deserialize(new Uint8Array(bytes));
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
  return CONSTANTS_BY_TEXT.has(text) ? CONSTANTS_BY_TEXT.get(text) : JSON.parse(text);
}

function isData(value: unknown): value is Record<string, unknown> {
  return isPlain(value) || Array.isArray(value);
}

function isPlain(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;
}

/**
 * Returns the fields that `serialize` would drop silently. Serializing the list throws if it contains a symbol or a
 * function.
 */
function hiddenFieldsOf(holder: object): unknown[][] {
  // Listing the keys of a vector would take longer than encoding it.
  if (!isPlain(holder) && (!Array.isArray(holder) || typeof holder[0] === 'number')) return [];
  return Reflect.ownKeys(holder)
    .filter(
      (name) =>
        typeof name === 'symbol' || (name !== 'length' && !Object.prototype.propertyIsEnumerable.call(holder, name)),
    )
    .map((name) => [holder, name, Object.getOwnPropertyDescriptor(holder, name)]);
}

/**
 * Returns the objects of the answer, without those within the row.
 *
 * @throws an Error for an object whose class would be lost
 */
function checkedObjectsOf(answer: unknown, row: unknown): Set<object> {
  const objects = new Set<object>();
  const add = (value: unknown): void => void (typeof value === 'object' && value !== null && objects.add(value));
  add(answer);
  for (const value of objects) {
    if (value === row) continue;
    const prototype = Object.getPrototypeOf(value);
    const type = prototype?.constructor?.prototype === prototype ? prototype.constructor : null;
    if (type === Object || type === Array) for (const part of Object.values(value)) add(part);
    else if (type === Map || type === Set) for (const part of value as Iterable<unknown>) add(part);
    else if (!LEAVES.includes(type) && !(ArrayBuffer.isView(value) && Reflect.get(globalThis, type?.name) === type)) {
      throw new Error(`its ${classNameOf(value)} would come back as a plain object`);
    }
  }
  return objects;
}

function withLiveRow(copy: object, answer: unknown, row: unknown): unknown {
  if (isData(row)) {
    if (Array.isArray(copy)) Reflect.set(row, 'length', copy.length);
    for (const name of Object.keys(row)) if (!Object.hasOwn(copy, name)) delete row[name];
    // A frozen row cannot have changed.
    if (!Object.isFrozen(row)) Object.assign(row, copy);
  } else if (isPlain(copy)) {
    // The objects within an instance have lost their classes in the copy, so only its plain values are restored.
    for (const [name, value] of Object.entries(copy))
      if (Object(value) !== value) Reflect.set(row as object, name, value);
  }
  for (const holder of checkedObjectsOf(answer, copy)) {
    if (holder === copy || !isData(holder)) continue;
    for (const [name, value] of Object.entries(holder)) if (value === copy) Reflect.set(holder, name, row);
  }
  return answer === copy ? row : answer;
}
