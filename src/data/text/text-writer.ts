/**
 * Writes rows as text, in pieces of a fixed size regardless of the size of the batches.
 */
import type { Data, RecordBatch, Schema } from 'apache-arrow';
import { ANSWER_PIECE_CHARACTERS } from '../../base/limits.ts';
import { KIB, MIB } from '../../base/units.ts';
import { batchBytes } from '../arrow/batch-cutter.ts';
import { plainBatch } from '../arrow/plain-columns.ts';
import type { BatchSource, ByteSource } from '../arrow/sources.ts';
import { requireSameSchema } from '../arrow/table-schema.ts';
import { TextBuffer } from './text-buffer.ts';

/** The text of a row, whole or in parts, of which some are UTF-8 already. */
type RowText = string | TextParts;
export type TextParts = Iterable<string | Uint8Array>;

/** Larger rows are written in parts, since their whole text would take several times their size. */
const LARGE_ROW_BYTES = 8 * MIB;
/** This is a multiple of three, so that the base64 of a slice has no padding. */
const SLICE_BYTES = 3 * 2 ** 14;

export function isLargeRow(batch: RecordBatch): boolean {
  return batch.numRows === 1 && batchBytes(batch) > LARGE_ROW_BYTES;
}

/** The bytes of a cell of text or bytes, without a copy. */
export function cellBytes({ values, valueOffsets }: Data, row: number): Buffer {
  const [start, end] = [Number(valueOffsets[row]), Number(valueOffsets[row + 1])];
  return Buffer.from(values.buffer, values.byteOffset + start, end - start);
}

/** Converts the bytes slice by slice. A slice may end inside a character. */
export function* inSlices(bytes: Buffer, convert: (slice: Buffer) => string | Uint8Array): TextParts {
  for (let at = 0; at < bytes.length; at += SLICE_BYTES) yield convert(bytes.subarray(at, at + SLICE_BYTES));
}

/** Returns a function that converts a row of the batch, by its index, to text, or one that appends rows to `out`. */
export type RowWriter = (
  batch: RecordBatch,
  out: TextBuffer,
) => ((row: number) => RowText) | { readonly append: RowsAppender };

/** Appends rows from the first on, until the buffer has this length or the batch ends. Returns the next row. */
export type RowsAppender = (first: number, lengthMax: number) => number;

/** Size of a lent piece. It fits the processor's cache, and costs no memory of its own. */
const LENT_PIECE_BYTES = 256 * KIB;

export interface TextOptions {
  readonly header?: (schema: Schema) => string;
  /** Whether a piece is needed only until the next one is requested. */
  readonly lends?: boolean;
}

export async function* textSource(batches: BatchSource, rowWriter: RowWriter, options: TextOptions = {}): ByteSource {
  const { header, lends = false } = options;
  const pieceBytes = lends ? LENT_PIECE_BYTES : ANSWER_PIECE_CHARACTERS;
  let schema: Schema | null = null;
  const pending = new TextBuffer();
  for await (const given of batches) {
    const batch = plainBatch(given);
    if (schema === null) pending.addText(header?.(batch.schema) ?? '');
    // Without a header each row stands for itself, so a followed stream can get further columns.
    else if (header !== undefined) requireSameSchema(schema, batch.schema);
    schema = batch.schema;
    // An empty batch marks a pause in a followed result, so pending text is sent.
    if (batch.numRows === 0 && pending.length > 0) yield pending.take(lends);
    const writer = rowWriter(batch, pending);
    if (typeof writer === 'function' && isLargeRow(batch)) {
      for (const part of partsOf(writer(0))) {
        addPart(pending, part);
        if (pending.length >= pieceBytes) yield pending.take(lends);
      }
      continue;
    }
    const append = typeof writer === 'function' ? appenderOf(writer, batch.numRows, pending) : writer.append;
    for (let row = 0; row < batch.numRows; ) {
      row = append(row, pieceBytes);
      if (pending.length >= pieceBytes) yield pending.take(lends);
    }
  }
  if (pending.length > 0) yield pending.take(lends);
}

/** The loop over rows is no part of the generator, which V8 would take a tenth of a second to optimize. */
function appenderOf(write: (row: number) => RowText, rows: number, out: TextBuffer): RowsAppender {
  return (first, lengthMax) => {
    let row = first;
    for (; row < rows && out.length < lengthMax; row++) {
      const text = write(row);
      if (typeof text === 'string') out.addText(text);
      else for (const part of text) addPart(out, part);
    }
    return row;
  };
}

function partsOf(text: RowText): TextParts {
  return typeof text === 'string' ? [text] : text;
}

function addPart(out: TextBuffer, part: string | Uint8Array): void {
  if (typeof part === 'string') out.addText(part);
  else out.addBytes(part);
}
