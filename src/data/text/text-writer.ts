/**
 * Writes rows as text, in pieces of a fixed size regardless of the size of the batches.
 */
import type { RecordBatch, Schema } from 'apache-arrow';
import { ANSWER_PIECE_CHARACTERS } from '../../base/limits.ts';
import { plainBatch } from '../arrow/plain-columns.ts';
import type { BatchSource, ByteSource } from '../arrow/sources.ts';
import { requireSameSchema } from '../arrow/table-schema.ts';

/** Returns a function that converts a row of the batch, by its index, to text. */
type RowWriter = (batch: RecordBatch) => (row: number) => string;

export async function* textSource(
  batches: BatchSource,
  rowWriter: RowWriter,
  header?: (schema: Schema) => string,
): ByteSource {
  let schema: Schema | null = null;
  let text = '';
  for await (const given of batches) {
    const batch = plainBatch(given);
    if (schema === null) text = header?.(batch.schema) ?? '';
    // Without a header each row stands for itself, so a followed stream can get further columns.
    else if (header !== undefined) requireSameSchema(schema, batch.schema);
    schema = batch.schema;
    // An empty batch marks a pause in a followed result, so pending text is sent.
    if (batch.numRows === 0 && text !== '') {
      yield Buffer.from(text);
      text = '';
    }
    const write = rowWriter(batch);
    for (let row = 0; row < batch.numRows; row++) {
      text += write(row);
      if (text.length < ANSWER_PIECE_CHARACTERS) continue;
      yield Buffer.from(text);
      text = '';
    }
  }
  if (text !== '') yield Buffer.from(text);
}
