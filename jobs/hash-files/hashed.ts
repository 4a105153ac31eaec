/**
 * The output of the job type hash-files: one file as a batch of one row.
 */
import { Field, Int64, type RecordBatch, Schema, Utf8 } from 'apache-arrow';
import { batchOfValues } from '../../src/data/arrow/value-batch.ts';

const SCHEMA = new Schema([
  new Field('path', new Utf8(), false),
  new Field('bytes', new Int64(), false),
  new Field('sha256', new Utf8(), false),
]);

export function hashedBatch(path: string, bytes: bigint, sha256: string): RecordBatch {
  return batchOfValues(SCHEMA, [[path], [bytes], [sha256]]);
}
