/**
 * Finds the values in rows and answers that may name files. polarisd/_leaves.py is the counterpart.
 */
import type { Mention } from './protocol.ts';

/**
 * Limits of the search. They cover the fields of a list of objects, and cost little compared with decoding a large
 * answer.
 */
const MENTION_DEPTH = 3;
const MENTION_FIELDS_MAX = 200;

/** Returns the rows that have one of these words as a text or a number. */
export function mentionsOf(rows: readonly unknown[], words: readonly string[]): Mention[] {
  const wanted = new Set(words);
  return rows.flatMap((row, at) =>
    leavesOf(row)
      .map(String)
      .filter((word) => wanted.has(word))
      .map((word) => [at, word] as const),
  );
}

/** Returns the texts and integers within a value. Getters are not called, since they may have side effects. */
export function leavesOf(value: unknown, depth = MENTION_DEPTH, leaves: unknown[] = []): unknown[] {
  if (typeof value === 'string' || Number.isInteger(value)) leaves.push(value);
  if (depth === 0 || typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return leaves;
  const all = Array.isArray(value) ? value : Object.keys(value);
  const first = all.slice(0, MENTION_FIELDS_MAX);
  const fields = all === value ? first : first.map((name) => Object.getOwnPropertyDescriptor(value, name)?.value);
  for (const field of fields) leavesOf(field, depth - 1, leaves);
  return leaves;
}
