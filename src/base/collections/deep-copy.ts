/**
 * Copies a value that its owner may change before it is stored. `structuredClone` would drop classes, refuse functions
 * without naming their place, and copy the whole buffer behind a view.
 *
 * Invariant: a value that cannot be stored is passed on as it is, so that the code that stores it refuses it.
 */
import { SCHEMA_DEPTH_MAX } from '../limits.ts';
import { classOf, hidesContent } from './object-kinds.ts';

export function deepCopy<T>(value: T): T {
  return copyOf(value, []) as T;
}

function copyOf(value: unknown, parents: object[]): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (parents.length > SCHEMA_DEPTH_MAX || parents.includes(value)) return value;
  parents.push(value);
  const copy = copyOfObject(value, parents);
  parents.pop();
  return copy;
}

function copyOfObject(value: object, parents: object[]): unknown {
  if (Array.isArray(value)) return value.map((item) => copyOf(item, parents));
  const prototype: object | null = Object.getPrototypeOf(value);
  if (prototype === Object.prototype) return withCopiedFields({ ...value }, parents);
  // The `slice` of a Buffer does not copy.
  if (Buffer.isBuffer(value)) return Buffer.from(value);
  if (ArrayBuffer.isView(value)) return 'length' in value ? (value as Uint8Array).slice() : value;
  switch (classOf(value)) {
    case 'Date':
      return copyOfDate(value as Date);
    case 'Map':
      return new Map(copyOf([...(value as Map<unknown, unknown>)], parents) as [unknown, unknown][]);
    case 'Set':
      return new Set(copyOf([...(value as Set<unknown>)], parents) as unknown[]);
    case 'Object':
      return copyOfInstance(value, prototype, parents);
    default:
      return value;
  }
}

function withCopiedFields(copy: Record<string, unknown>, parents: object[]): object {
  for (const key of Object.keys(copy)) {
    const field = copy[key];
    if (typeof field === 'object' && field !== null) copy[key] = copyOf(field, parents);
  }
  return copy;
}

/** A date of the input may have an exact text, which its own `toJSON` returns. */
function copyOfDate(date: Date): Date {
  const copy = new Date(Number(date));
  return Object.hasOwn(date, 'toJSON') ? withJson(copy, date.toJSON()) : copy;
}

function copyOfInstance(value: object, prototype: object | null, parents: object[]): object {
  const { toJSON } = value as { readonly toJSON?: unknown };
  if (typeof toJSON !== 'function' && hidesContent(value)) return value;
  const copy = Object.setPrototypeOf(withCopiedFields({ ...value }, parents), prototype);
  // Call `toJSON` now, since it may read private fields, which the copy lacks.
  return typeof toJSON === 'function' ? withJson(copy, copyOf(toJSON.call(value), parents)) : copy;
}

function withJson<T extends object>(copy: T, json: unknown): T {
  return Object.defineProperty(copy, 'toJSON', { value: () => json });
}
