/**
 * Set-up of every test file: equal bytes are equal at once. Vitest compares them one by one, which takes seconds for a
 * large snapshot. Bytes that differ are left to Vitest, which shows where.
 */
import { expect } from 'vitest';

expect.addEqualityTesters([
  (one: unknown, other: unknown): boolean | undefined => {
    if (!(one instanceof Uint8Array && other instanceof Uint8Array)) return undefined;
    return one.constructor === other.constructor && Buffer.compare(one, other) === 0 ? true : undefined;
  },
]);
