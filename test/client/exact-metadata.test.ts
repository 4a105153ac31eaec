import { expect, test } from 'vitest';
import { checkExact } from '../../src/client/submit/exact-metadata.ts';

test.each([new Set([1]), new Map([[1, 2]]), /a/, new Error('x'), Int32Array.of(1), new URLSearchParams('a=1')])(
  'metadata with %o is refused, and does not arrive as another object',
  (value) => {
    expect(() => checkExact({ params: { list: [value] } })).toThrow(
      `metadata.params.list.0 is an object of ${value.constructor.name}`,
    );
  },
);

test.each([new Date(5), new URL('http://a/'), () => 1])('only the params of map refuse %o', (value) => {
  expect(() => checkExact({ value, empty: {}, bare: Object.create(null) })).not.toThrow();
  expect(() => checkExact({ value }, ['params'], true)).toThrow(/params.value is .*, which JSON does not have/);
});
