/**
 * Tells the values of libraries, such as a `Temporal.PlainDate` or a `Decimal`, from their clients. A value has a text
 * form, which stands for its hidden content in a digest. A client changes all the time, and has no digest.
 */
import { types } from 'node:util';
import { orNull } from '../../base/failures/or-null.ts';
import { fieldsOf } from './digests.ts';

/**
 * Returns the content of a value, or undefined for any other instance. A value has a `toJSON` that returns a primitive.
 * Or its class defines `toString`, and its fields are primitives or have such a `toJSON`.
 */
export function contentOf(instance: object): unknown[] | undefined {
  // The proxy of a remote object has every method.
  if (types.isProxy(instance) || instance instanceof Error) return undefined;
  const fields = fieldsOf(instance).filter((_, at) => at % 2 === 1);
  const isValue = (field: unknown): boolean => Object(field) !== field || textOf(field as object, 'toJSON') !== null;
  const text = textOf(instance, 'toJSON') ?? (fields.every(isValue) ? textOf(instance, 'toString') : null);
  // The text may omit a field such as the locale. Other fields than strings may be caches.
  return text === null ? undefined : [text, ...fields.filter((field) => typeof field === 'string')];
}

/** Returns null unless the class has this method, and it returns a primitive that says more than `[object Class]`. */
function textOf(instance: object, method: 'toJSON' | 'toString'): string | null {
  if (types.isProxy(instance) || typeof instance === 'function') return null;
  const result: unknown = orNull(() => Reflect.get(instance, method)?.call(instance));
  if (result === undefined || result === null || Object(result) === result) return null;
  const text = String(result);
  return text.startsWith('[object ') ? null : text;
}
