import fc from 'fast-check';
import { expect, test } from 'vitest';
import { decodeValue, digestedText, encodeValue } from '../../../src/jobtype/code/map-values.ts';

const again = (value: unknown): unknown => decodeValue(encodeValue(value));

test('a value of map arrives as it was', () => {
  const key = fc.constantFrom('a', '$int', '$dict', '$', '');
  const values = fc.anything({ key, withBigInt: true, withMap: true, withSet: true });
  fc.assert(
    fc.property(values, (value) => void expect(again(value)).toEqual(value)),
    { seed: 1, numRuns: 300 },
  );
  const others = [new Date(5), Buffer.from([0, 255]), -0, '{"$int":"1"}', '\ud800', JSON.parse('{"__proto__":[1]}')];
  expect(again(others)).toEqual(others);
});

test('a typed array keeps its class, and has the digest of a list', () => {
  const [typed, lists] = [
    { floats: Float32Array.of(0.5, Number.NaN), ids: BigInt64Array.of(7n) },
    { floats: [0.5, Number.NaN], ids: [7n] },
  ];
  expect(again(typed)).toStrictEqual(typed);
  expect(digestedText(encodeValue(typed))).toBe(encodeValue(lists));
  const text = encodeValue([encodeValue(typed), { array: 'Int8Array' }]);
  expect(digestedText(text)).toBe(text);
});

test('what is not data is refused, and does not arrive empty', () => {
  const cycle: unknown[] = [];
  cycle.push({ cycle });
  class Account {
    readonly #balance = 1;
    get balance(): number {
      return this.#balance;
    }
  }
  for (const value of [
    new Account(),
    [{ a: new Account() }],
    () => 1,
    Promise.resolve(),
    /a/,
    { error: new Error('x') },
    cycle,
  ]) {
    expect(() => encodeValue(value)).toThrow('is not data');
  }
});

test('values of Python have their nearest kind', () => {
  const text =
    '[{"$tuple":[1]},{"$int":"-ff"},{"$decimal":"1.50"},{"$dict":[[1,2]]},{"$datetime":"2026-01-02T03:04:05"}]';
  expect(decodeValue(text)).toEqual([[1], -255n, '1.50', new Map([[1, 2]]), '2026-01-02T03:04:05']);
});
