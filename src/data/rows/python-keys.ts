/**
 * Keeps the keys of Python's dictionaries that are no strings, for a Python function of the next job (exact-rows.ts).
 * All other readers get the names that the columns have, such as "0" for 0.
 */

/** The tagged JSON of the pairs of name and key, by the object that stands for the dictionary. Only Python parses it. */
const PAIRS = new WeakMap<object, string>();

/** The names and indexes that lead from a row to a dictionary, and its pairs. */
type PythonKeys = readonly [path: readonly (string | number)[], pairs: string];

export function withPythonKeys(fields: object, pairs: string): object {
  PAIRS.set(fields, pairs);
  return fields;
}

export function hasPythonKeys(fields: object): boolean {
  return PAIRS.has(fields);
}

/** Lists inner dictionaries first, so that each path is still valid when its keys are restored. */
export function pythonKeysIn(value: unknown, path: PythonKeys[0] = []): PythonKeys[] {
  if (typeof value !== 'object' || value === null) return [];
  if (Array.isArray(value)) return value.flatMap((item, at) => pythonKeysIn(item, [...path, at]));
  if (Object.getPrototypeOf(value) !== Object.prototype) return [];
  const inner = Object.entries(value).flatMap(([name, item]) => pythonKeysIn(item, [...path, name]));
  // The keys of the row itself are the names of columns.
  const pairs = path.length > 0 ? PAIRS.get(value) : undefined;
  return pairs === undefined ? inner : [...inner, [path, pairs]];
}
