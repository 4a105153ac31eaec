/**
 * Writes rows as text, in pieces of a fixed size regardless of the size of the batches.
 */
import type { RecordBatch, Schema } from 'apache-arrow';
import { ANSWER_PIECE_CHARACTERS } from '../../base/limits.ts';
import { plainBatch } from '../arrow/plain-columns.ts';
import type { BatchSource, ByteSource } from '../arrow/sources.ts';
import { requireSameSchema } from '../arrow/table-schema.ts';

/** The text of a row, whole or in parts, of which some are UTF-8 already. */
export type RowText = string | readonly (string | Uint8Array)[];

/** Returns a function that converts a row of the batch, by its index, to text. */
type RowWriter = (batch: RecordBatch) => (row: number) => RowText;

export async function* textSource(
  batches: BatchSource,
  rowWriter: RowWriter,
  header?: (schema: Schema) => string,
): ByteSource {
  let schema: Schema | null = null;
  const pending = new PendingText();
  for await (const given of batches) {
    const batch = plainBatch(given);
    if (schema === null) pending.add(header?.(batch.schema) ?? '');
    // Without a header each row stands for itself, so a followed stream can get further columns.
    else if (header !== undefined) requireSameSchema(schema, batch.schema);
    schema = batch.schema;
    // An empty batch marks a pause in a followed result, so pending text is sent.
    if (batch.numRows === 0 && pending.length > 0) yield pending.take();
    const write = rowWriter(batch);
    for (let row = 0; row < batch.numRows; row++) {
      pending.add(write(row));
      if (pending.length >= ANSWER_PIECE_CHARACTERS) yield pending.take();
    }
  }
  if (pending.length > 0) yield pending.take();
}

class PendingText {
  /** This counts the characters of strings, and the bytes of other parts. */
  length = 0;
  #parts: Uint8Array[] = [];
  /** This follows the parts. */
  #text = '';

  add(row: RowText): void {
    if (typeof row === 'string') {
      this.#text += row;
      this.length += row.length;
      return;
    }
    for (const part of row) {
      this.length += part.length;
      if (typeof part === 'string') this.#text += part;
      else {
        this.#parts.push(Buffer.from(this.#text), part);
        this.#text = '';
      }
    }
  }

  take(): Uint8Array {
    const last = Buffer.from(this.#text);
    const piece = this.#parts.length === 0 ? last : Buffer.concat([...this.#parts, last]);
    [this.#parts, this.#text, this.length] = [[], '', 0];
    return piece;
  }
}
