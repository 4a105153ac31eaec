/**
 * Word counts as Arrow batches.
 */
import { Field, Int64, type RecordBatch, Schema, Utf8 } from 'apache-arrow';
import { batchOfValues } from '../../src/data/arrow/value-batch.ts';

const SCHEMA = new Schema([new Field('word', new Utf8(), false), new Field('count', new Int64(), false)]);

/** Sorted by word, so that equal counts produce equal bytes. */
export function countsBatch(counts: ReadonlyMap<string, bigint>): RecordBatch {
  const sorted = [...counts.keys()].sort();
  return batchOfValues(SCHEMA, [sorted, sorted.map((word) => counts.get(word)!)]);
}

/** The words and counts of a batch. */
export function* countsOf(batch: RecordBatch): Generator<[word: string, count: bigint]> {
  const [words, counts] = [batch.getChild('word'), batch.getChild('count')];
  for (let row = 0; row < batch.numRows; row++) yield [String(words?.get(row)), BigInt(counts?.get(row))];
}
