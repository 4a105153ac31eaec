/**
 * Operations on long arrays.
 */

/**
 * Appends the items to the list. A spread would overflow the stack, and `concat` takes a slow path in V8 once
 * apache-arrow has used `Symbol.isConcatSpreadable`.
 */
export function appendAll<T>(list: T[], items: readonly T[]): void {
  for (const item of items) list.push(item);
}
