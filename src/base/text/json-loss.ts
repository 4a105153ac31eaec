/**
 * Finds the part of a value that `JSON.stringify` would change. Fields, plans and keyed state are JSON, so they refuse
 * such a value with its place.
 *
 * Three conversions are no loss: an instance becomes its fields, an undefined field is absent, and -0 becomes 0.
 */

import { className, classOf, isRecord } from '../collections/object-kinds.ts';
import { JSON_DEPTH_MAX } from '../limits.ts';

export interface JsonRules {
  /** Whether the object at this place may be replaced by what its `toJSON` returns. By default, none may. */
  readonly converts?: (value: object, path: readonly string[]) => boolean;
  /** True if the text is stored as it is. Fields pass through UTF-8, which has no half of a surrogate pair. */
  readonly keepsSurrogates?: boolean;
  /** A further reason to refuse a finite number, or null. */
  readonly refusalOf?: (number: number) => string | null;
}

const ADVICE: Readonly<Record<string, string>> = {
  Date: 'use date.toISOString()',
  Map: 'use [...map]',
  Set: 'use [...set]',
};

/** Returns a sentence such as `metadata.since is an object of Date, …`, or null if JSON keeps the value. */
export function jsonLossIn(whole: unknown, root: string, rules: JsonRules = {}): string | null {
  const path = [root];
  const parents: object[] = [];
  const lossIn = (value: unknown): string | null => {
    if (typeof value !== 'object' || value === null) return lossOfScalar(value, rules);
    if (parents.includes(value)) return 'a cycle, which JSON does not have';
    if (parents.length > JSON_DEPTH_MAX) return `nested deeper than ${JSON_DEPTH_MAX} levels`;
    const { toJSON } = value as { readonly toJSON?: unknown };
    const isList = Array.isArray(value);
    if (typeof toJSON === 'function' ? rules.converts?.(value, path) !== true : !isList && !isRecord(value)) {
      const advice = ADVICE[classOf(value)] ?? 'use a string, a list or a plain object';
      return `an object of ${className(value)}, which JSON does not have; ${advice}`;
    }
    parents.push(value);
    const loss = typeof toJSON === 'function' ? lossIn(toJSON.call(value)) : lossInParts(value, isList);
    parents.pop();
    return loss;
  };
  const lossInParts = (value: object, isList: boolean): string | null => {
    for (const [key, item] of isList ? (value as unknown[]).entries() : Object.entries(value)) {
      path.push(String(key));
      const loss = isList && item === undefined ? 'undefined, which JSON would turn into null' : lossIn(item);
      if (loss !== null) return loss;
      path.pop();
    }
    return null;
  };
  const loss = lossIn(whole);
  return loss === null ? null : `${path.join('.')} is ${loss}`;
}

function lossOfScalar(value: unknown, { refusalOf, keepsSurrogates }: JsonRules): string | null {
  switch (typeof value) {
    case 'string':
      return keepsSurrogates !== true && /\p{Surrogate}/u.test(value) ? 'a string with a lone surrogate' : null;
    case 'bigint':
      return `${value}, which is a bigint; pass it as a string`;
    case 'function':
    case 'symbol':
      return `a ${typeof value}, which JSON does not have`;
    case 'number': {
      const refusal = Number.isFinite(value) ? (refusalOf?.(value) ?? null) : 'JSON would send as null';
      return refusal === null ? null : `${value}, which ${refusal}; pass it as a string`;
    }
    default:
      return null;
  }
}
