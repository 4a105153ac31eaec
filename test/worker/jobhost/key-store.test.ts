import fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Change } from '../../../src/data/keyed/changelog.ts';
import { KeyStore } from '../../../src/worker/jobhost/partitions/key-store.ts';

function openStore(): KeyStore {
  const store = new KeyStore((key) => key !== 'foreign');
  store.savepoint();
  return store;
}

test('what is left of the changelog restores the committed keys, and stays within a multiple of their size', () => {
  const write = fc.record({ key: fc.nat(20), length: fc.option(fc.nat(8_000)), isRolledBack: fc.nat(5) });
  const steps = fc.array(fc.record({ writes: fc.array(write), isRefused: fc.nat(20) }), {
    minLength: 150,
    maxLength: 200,
  });
  const property = fc.property(steps, (all) => {
    const store = openStore();
    const log: Change[] = [];
    let committed = new Map<string, string>();
    let start = 0;
    for (const [position, { writes, isRefused }] of all.entries()) {
      const model = new Map(committed);
      const first = store.savepoint();
      for (const { key, length, isRolledBack } of writes) {
        const savepoint = store.savepoint();
        for (const target of isRolledBack === 3 ? [store] : [store, model]) {
          if (length === null) target.delete(String(key));
          else target.set(String(key), 'x'.repeat(length));
        }
        if (isRolledBack === 3) store.rollBack(savepoint);
      }
      const changes = store.changesSince(first, position);
      const compacted = store.compact(log.length + changes.length, position);
      store.settle(isRefused !== 10);
      if (isRefused === 10) continue;
      committed = model;
      log.push(...changes, ...compacted.changes);
      start = compacted.from ?? start;
      const restored = openStore();
      restored.restore(log.slice(start));
      if (compacted.from !== null)
        expect(Object.fromEntries(restored.entries())).toEqual(Object.fromEntries(committed));
    }
    expect(Object.fromEntries(store.entries())).toEqual(Object.fromEntries(committed));
    expect(start).toBeGreaterThan(0);
    expect(log.slice(start).reduce((bytes, { value }) => bytes + value.length, 0)).toBeLessThan(5 * 21 * 8_000);
  });
  fc.assert(property, { numRuns: 20 });
});

test('an object that was changed and not set stays as it was', () => {
  const store = openStore();
  store.set(7n, { list: [1] });
  (store.get(7) as { list: number[] }).list.push(2);
  expect(store.get('7')).toEqual({ list: [1] });
});

test('the shared value is saved, and is not a key', () => {
  const [store, restored] = [openStore(), openStore()];
  store.shared = 5;
  store.set('', null);
  restored.restore(store.changesSince(0, 1));
  expect([restored.shared, restored.size, [...restored.entries()]]).toEqual([5, 1, [['', null]]]);
});

test.each([
  ['a', 1n, 'value is 1, which is a bigint'],
  ['a', { sum: Number.NaN }, 'value.sum is NaN'],
  ['a', { last: new Date(5) }, 'value.last is an object of Date'],
  ['a', [new Float32Array(1)], 'value.0 is an object of Float32Array'],
  ['a', new Map(), 'value is an object of Map'],
  ['a', undefined, 'delete() removes a key'],
  ['foreign', 1, 'belongs to another partition'],
  ['\ud800', 1, 'not well-formed'],
  [undefined, 1, 'a key must be text or a number'],
])('what another worker would not restore is refused: %#', (key, value, error) => {
  expect(() => openStore().set(key as string, value as never)).toThrow(error);
});
