/** The vectors of job code give the values that those of apache-arrow give. */
import { Utf8, Vector } from 'apache-arrow';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { withFastGet } from '../../src/data/arrow/vector-getter.ts';
import { prepareViews } from '../../src/jobtype/views/arrow-views.ts';
import { LEAVES, SEED, tableOf, tables } from './arbitrary.ts';

test('each index has the value of apache-arrow', () => {
  const texts = fc.string({ unit: fc.constantFrom(...'Aa\ufeffBé'), maxLength: 3 });
  const kinds = Object.entries(LEAVES).filter(([name]) => /int|float|utf8/.test(name));
  const batches = tables({ ...Object.fromEntries(kinds), short: { type: new Utf8(), value: texts } }, { minRows: 3 });
  const property = fc.property(batches, ({ batch }) => {
    for (const data of batch.slice(1).data.children) {
      const indexes = Array.from({ length: data.length + 1 }, (_, at) => at);
      expect(indexes.map(withFastGet(new Vector([data])).get)).toEqual(indexes.map(new Vector([data]).get));
    }
  });
  fc.assert(property, { seed: SEED, numRuns: 50 });
});

test('texts with the same hash stay apart', () => {
  const values = ['Aa', 'BB', 'Aa', 'AaBB', 'BBAa'];
  const { batch } = tableOf({ text: { type: new Utf8(), values } });
  expect([...withFastGet(new Vector([batch.data.children[0]!]))]).toEqual(values);
});

test('a vector has what is assigned to a row later, and refuses what its column cannot hold', () => {
  const { batch } = tableOf({ text: { type: new Utf8(), values: ['ab', 'cd', 'ef'] } });
  prepareViews(batch);
  const texts = batch.getChild('text')!;
  expect([...texts]).toEqual(['ab', 'cd', 'ef']);
  batch.get(0)!['text'] = 'xy';
  batch.get(1)!['text'] = null;
  expect([...texts]).toEqual(['xy', null, 'ef']);
  batch.get(2)!['text'] = 'longer';
  expect(() => texts.get(2)).toThrow('cannot hold');
});
