/**
 * Tagged JSON: a text that gives a value of job code back exactly (original-rows.ts). Strings, booleans, null, finite
 * numbers and objects are written as in JSON. Every other value is an array that begins with a tag. An object that
 * occurs several times gets a number, by which its later occurrences refer to it.
 *
 * This is the encoding of stored values. A Master's state is too large for one text, so piece-writer.ts frames its
 * containers, and writes all other values with these tags.
 *
 * The text is stored, so a tag never changes its meaning. The formats of V8 and msgpackr cannot serve: the first
 * depends on the version of Node.js, and the second changes `-0`, lone surrogates and the key `__proto__`.
 */
import { classOf } from '../../base/collections/object-kinds.ts';
import { graphOf } from './object-graph.ts';
import { TYPED_ARRAYS } from './typed-lists.ts';

const VIEWS = new Map(
  [...Object.values(TYPED_ARRAYS), Uint8ClampedArray, BigInt64Array, BigUint64Array].map((type) => [type.name, type]),
);

/** Stands for a part of a row that its column has (exact-rows.ts). */
export const IN_COLUMN = Symbol('in column');

interface Sharing {
  readonly shared: ReadonlySet<object>;
  /** The numbers of the shared objects that are written so far. */
  readonly numbers: Map<object, number>;
}

const NO_SHARING: Sharing = { shared: new Set(), numbers: new Map() };

/** The value must have passed the checks of `PlainRows`, which bound its depth. */
export function taggedJson(value: unknown): string {
  return JSON.stringify(tagged(value, { shared: graphOf(value).shared, numbers: new Map() }));
}

export function parseTaggedJson(text: string): unknown {
  return untagged(JSON.parse(text), []);
}

/** Converts a value without items: a primitive, a Date, a Buffer or a typed array. */
export function taggedLeaf(value: unknown): unknown {
  return tagged(value, NO_SHARING);
}

export function untaggedLeaf(json: unknown): unknown {
  return untagged(json, []);
}

export function isTaggedView(value: object): value is ArrayBufferView {
  return ArrayBuffer.isView(value) && VIEWS.has(classOf(value));
}

export function viewName(view: ArrayBufferView): string {
  return Buffer.isBuffer(view) ? 'Buffer' : classOf(view);
}

/** The inverse of `viewName`. */
export function viewOn(name: string, buffer: ArrayBuffer): ArrayBufferView {
  if (name === 'Buffer') return Buffer.from(buffer);
  const type = VIEWS.get(name);
  if (type === undefined) throw new Error(`a stored row has a value of the unknown type ${JSON.stringify(name)}`);
  return new type(buffer);
}

/** Returns a `Date` whose JSON is `text` for as long as its time is unchanged. */
export function spelledDate(ms: number, text: string): Date {
  const date = new Date(ms);
  const toJSON = () => (date.getTime() === ms ? text : date.toISOString());
  return Object.defineProperty(date, 'toJSON', { value: toJSON });
}

function tagged(value: unknown, sharing: Sharing): unknown {
  switch (typeof value) {
    case 'undefined':
      return ['undefined'];
    case 'symbol':
      return ['column'];
    case 'bigint':
      return ['bigint', String(value)];
    case 'number':
      if (Object.is(value, -0)) return ['number', '-0'];
      return Number.isFinite(value) ? value : ['number', String(value)];
    case 'object':
      if (value === null) return null;
      return sharing.shared.has(value) ? taggedShared(value, sharing) : taggedObject(value, sharing);
    default:
      return value;
  }
}

function taggedShared(value: object, sharing: Sharing): unknown {
  const { numbers } = sharing;
  if (numbers.has(value)) return ['same', numbers.get(value)];
  const number = numbers.size;
  numbers.set(value, number);
  return ['shared', taggedObject(value, sharing), number];
}

function taggedObject(value: object, sharing: Sharing): unknown {
  const tag = (item: unknown): unknown => tagged(item, sharing);
  if (Array.isArray(value)) return ['', Array.from(value, (item, at) => (at in value ? tag(item) : ['hole']))];
  const name = classOf(value);
  if (ArrayBuffer.isView(value)) {
    const bytes = Buffer.from(value.buffer, value.byteOffset, value.byteLength);
    return [viewName(value), bytes.toString('base64')];
  }
  if (name === 'Map' || name === 'Set') return [name, Array.from(value as Iterable<unknown>, tag)];
  const { toJSON } = value as { readonly toJSON?: unknown };
  if (name === 'Date')
    return ['Date', Number(value), ...(Object.hasOwn(value, 'toJSON') ? [(value as Date).toJSON()] : [])];
  if (typeof toJSON === 'function') return tag(toJSON.call(value));
  const fields = Object.fromEntries(Object.entries(value).map(([key, item]) => [key, tag(item)]));
  return Object.getPrototypeOf(value) === null ? ['bare', fields] : fields;
}

/** @param shared the shared objects that are read so far, by their numbers */
function untagged(json: unknown, shared: unknown[]): unknown {
  if (typeof json !== 'object' || json === null) return json;
  const untag = (item: unknown): unknown => untagged(item, shared);
  if (!Array.isArray(json)) {
    const fields = json as Record<string, unknown>;
    for (const key of Object.keys(fields)) fields[key] = untag(fields[key]);
    return fields;
  }
  const [tag, content, more] = json;
  switch (tag) {
    case '':
      return arrayOf(content, untag);
    case 'shared':
      shared[more] = untag(content);
      return shared[more];
    case 'same':
      return shared[content];
    case 'undefined':
      return undefined;
    case 'column':
      return IN_COLUMN;
    case 'bigint':
      return BigInt(content);
    case 'number':
      return Number(content);
    case 'Date':
      return more === undefined ? new Date(content) : spelledDate(content, more);
    case 'Map':
      return new Map(content.map(untag));
    case 'Set':
      return new Set(content.map(untag));
    case 'bare':
      return Object.setPrototypeOf(untag(content), null);
    case 'Buffer':
      return Buffer.from(content, 'base64');
    default:
      // Copy the bytes, since a typed array needs aligned memory.
      return viewOn(tag, new Uint8Array(Buffer.from(content, 'base64')).buffer);
  }
}

function arrayOf(items: readonly unknown[], untag: (item: unknown) => unknown): unknown[] {
  const array = new Array<unknown>(items.length);
  items.forEach((item, at) => {
    if (!Array.isArray(item) || item[0] !== 'hole') array[at] = untag(item);
  });
  return array;
}
