import { expect, test } from 'vitest';
import { checkExact } from '../../src/client/submit/exact-metadata.ts';

const OBJECTS = [new Set([1]), new Map([[1, 2]]), /a/, new Error('x'), Int32Array.of(1), new URLSearchParams('a=1')];

test.each([...OBJECTS, new Date(5), new URL('http://a/'), Buffer.of(1)])(
  'metadata with %o is refused, and does not arrive as another object',
  (value) => {
    expect(() => checkExact({ metadata: { params: { list: [value] } } })).toThrow(
      `metadata.params.list.0 is an object of ${value.constructor.name}`,
    );
  },
);

test('a function, a gap in a list and a cycle are refused with their place', () => {
  const cycle: unknown[] = [];
  cycle.push(cycle, cycle);
  expect(() => checkExact({ metadata: { pick: () => 1 } })).toThrow('metadata.pick is a function');
  expect(() => checkExact({ metadata: { list: [1, undefined] } })).toThrow('metadata.list.1 is undefined');
  expect(() => checkExact({ metadata: { cycle } })).toThrow('metadata.cycle.0 is a cycle');
});

test('an instance with fields, an undefined field and an object that occurs twice are accepted', () => {
  class Limits {
    max = 3;
  }
  const limits = new Limits();
  const metadata = { limits, again: limits, absent: undefined, empty: {}, bare: Object.create(null) };
  expect(() => checkExact({ metadata })).not.toThrow();
});

test('a Date or a URL may be part of a request, but not of the params of a backfill', () => {
  const request = { url: new URL('http://a/'), body: { since: new Date(5) } };
  expect(() => checkExact({ name: 'http', metadata: request })).not.toThrow();
  expect(() => checkExact({ name: 'sql', metadata: { http: request } })).not.toThrow();
  expect(() => checkExact({ name: 'sql', metadata: { params: request.body } })).toThrow('metadata.params.since');
});
