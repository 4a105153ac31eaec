/**
 * Builds the rows of a schema with one object literal. V8 runs that several times as fast as a loop over the names.
 *
 * Invariant: a column's name enters the generated code only as an escaped string.
 */

type ReadCell = (index: number) => unknown;
export type ReadRow = (index: number) => Record<string, unknown>;
type Combine = (readers: readonly ReadCell[]) => ReadRow;

/** A thread sees few schemas. If it sees more, as with sparse keys, the cache starts over. */
const CACHED_SCHEMAS_MAX = 256;

const combiners = new Map<string, Combine>();

/** Returns a function that gives each row as a new, ordinary object. */
export function rowBuilder(names: readonly string[], readers: readonly ReadCell[]): ReadRow {
  const key = JSON.stringify(names);
  let combine = combiners.get(key);
  if (combine === undefined) {
    if (combiners.size >= CACHED_SCHEMAS_MAX) combiners.clear();
    combine = combinerOf(names);
    combiners.set(key, combine);
  }
  return combine(readers);
}

function combinerOf(names: readonly string[]): Combine {
  // Only a computed key `__proto__` makes a property. A plain one would set the prototype.
  const keyOf = (name: string): string => (name === '__proto__' ? '["__proto__"]' : JSON.stringify(name));
  const variables = names.map((_, at) => `const read${at} = readers[${at}];`);
  const properties = names.map((name, at) => `${keyOf(name)}: read${at}(index)`);
  try {
    return new Function('readers', `${variables.join('')} return (index) => ({ ${properties} });`) as Combine;
  } catch {
    // The process of a runner may forbid generated code.
    return (readers) => (index) => Object.fromEntries(names.map((name, at) => [name, readers[at]!(index)]));
  }
}
