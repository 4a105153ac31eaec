/**
 * Compiles the code that is generated for a schema. V8 optimizes such code for the names and types of its columns, while
 * a loop over the columns sees those of all tables.
 *
 * Invariant: a column's name enters generated code only through `keyLiteral`.
 */

/** A thread sees few schemas. If it sees more, as with sparse keys, the cache starts over. */
const CACHED_FUNCTIONS_MAX = 256;

/** The code for more columns would be too long for V8 to optimize, so it only calls a function for each. */
export const INLINED_COLUMNS_MAX = 64;

const functions = new Map<string, unknown>();

/**
 * Returns the function of this body, whose one parameter is `given`. Null if the process forbids generated code, as
 * that of a runner may.
 * @param key identifies the body, which is generated only once
 */
export function compiled<Given, Made>(key: string, body: () => string): ((given: Given) => Made) | null {
  if (!functions.has(key)) {
    if (functions.size >= CACHED_FUNCTIONS_MAX) functions.clear();
    functions.set(key, functionOf(body()));
  }
  return functions.get(key) as ((given: Given) => Made) | null;
}

function functionOf(body: string): unknown {
  try {
    return new Function('given', `'use strict';${body}`);
  } catch (thrown) {
    if (thrown instanceof SyntaxError) throw thrown;
    return null;
  }
}

/** Returns a name as an escaped string. */
export function keyLiteral(name: string): string {
  return JSON.stringify(name);
}

/** Returns an expression that tells whether a row is null, given variables for `validityOf`, the offset and the row. */
export function isNullCode(bits: string, offset: string, row: string): string {
  return `(${bits} !== null && (${bits}[(${offset} + ${row}) >> 3] >> ((${offset} + ${row}) & 7) & 1) === 0)`;
}
