import { expect, test } from 'vitest';
import { ListReader } from '../../src/state/codec/list-reader.ts';
import { pack } from '../../src/state/codec/log-shapes.ts';

function read(bytes: Uint8Array, countMax = 100_000): unknown[] {
  const reader = new ListReader(bytes, 'a list');
  const values = Array.from(reader.elements(reader.enterList(countMax)), ({ value }) => value);
  reader.end();
  return values;
}

test.each([0, 15, 16, 65_536])('a list of %i elements is read one by one', (length) => {
  const values = Array.from({ length }, (_, at) => (at < 20 ? [at, 'é', [null]] : at));
  expect(read(pack(values))).toEqual(values);
});

test('a list that is cut off, too long or followed by more is damaged', () => {
  const bytes = pack(Array.from({ length: 16 }, (_, at) => [at * 1_000, 'text', Uint8Array.of(1, 2)]));
  const damaged = expect.objectContaining({ code: 'LOG_DAMAGED' });
  for (let end = 0; end < bytes.length; end++) expect(() => read(bytes.slice(0, end))).toThrow(damaged);
  expect(() => read(bytes, 15)).toThrow(damaged);
  expect(() => read(Uint8Array.of(...bytes, 0))).toThrow(damaged);
  expect(() => read(pack('no list'))).toThrow(damaged);
});
