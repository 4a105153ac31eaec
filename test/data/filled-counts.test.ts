/** The counts of cells with a value in the footer of a large output. */
import { expect, test } from 'vitest';
import { readArrowFile } from '../../src/data/arrow/arrow-file.ts';
import { ArrowEncoder } from '../../src/data/arrow/arrow-writer.ts';
import { parseFilled } from '../../src/data/arrow/filled-counts.ts';
import { sourceOf } from '../../src/data/arrow/sources.ts';
import { PlainRows } from '../../src/data/rows/plain-rows.ts';
import { batchesOfRows } from '../../src/data/rows/row-batches.ts';

async function outputWith(text: string) {
  const [batch] = batchesOfRows(() => [new PlainRows([{ text, n: 1 }, { text: '', n: 2 }, { text: null }])]);
  const encoder = ArrowEncoder.file(batch!.schema);
  const kept = [...encoder.start(), ...encoder.batch(batch!), ...encoder.batch(batch!)];
  const mark = encoder.mark();
  encoder.batch(batch!);
  encoder.rewind(mark);
  const bytes = Buffer.concat([...kept, ...encoder.end()]);
  return readArrowFile((start, end) => sourceOf(bytes.subarray(start, end)), bytes.length);
}

test('a large output counts the cells of the batches that it kept, and its readers get the metadata without them', async () => {
  const { filled, schema } = await outputWith('x'.repeat(200_000));
  expect([filled, [...schema.metadata.keys()]]).toEqual([[2, 4], ['polaris.inferred']]);
});

test('a small output has no counts', async () => {
  expect((await outputWith('x')).filled).toBeNull();
});

test.each([undefined, '', '5 1 2', '6 1', '6 1 2 3', '6 1 7', '6 -1 2', '6 1 x', '6 1 0.5'])(
  'the counts %j do not fit six rows with two columns',
  (text) => expect(parseFilled(text, 6, 2)).toBeNull(),
);
