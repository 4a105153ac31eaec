/**
 * Builds the batches of a result from *simple* columns: those with only numbers or only well-formed text, and nulls.
 *
 * Invariant: the batches have the types and values that the same rows get as plain objects (rows/row-batches.ts).
 */
import type { Data, DataType, RecordBatch } from 'apache-arrow';
import { BATCH_ROWS } from '../../base/limits.ts';
import { bitmap, setBit } from '../arrow/bits.ts';
import { batchOf, makeColumn, nullColumn } from '../arrow/column-builder.ts';
import { kindOf } from '../arrow/column-type.ts';
import { kindOfNumber, RowShape } from '../rows/row-shape.ts';
import { type Cells, EMPTY, NULL, NUMBER, TEXT } from './cells.ts';

export interface SimpleColumn {
  /** Their tags and numbers count. */
  readonly cells: Cells;
  /** Returns the texts of one batch. */
  readonly textData: (type: DataType, start: number, end: number) => Data;
}

export function hasSimpleTags(cells: Cells, count: number): boolean {
  const tags = cells.tagsOf(0, count) & ~((1 << EMPTY) | (1 << NULL));
  return tags === 0 || tags === 1 << NUMBER || tags === 1 << TEXT;
}

/** Yields batches of BATCH_ROWS. */
export function* simpleBatches(
  columns: readonly (readonly [string, SimpleColumn])[],
  count: number,
): Generator<RecordBatch> {
  const shape = new RowShape();
  for (const [name, { cells }] of columns) {
    const samples = samplesOf(cells, count);
    shape.addRows({ keys: samples.map(() => [name]), cells: samples, sizes: [] });
  }
  const schema = shape.schema('result');
  for (let start = 0; start < count; start += BATCH_ROWS) {
    const end = Math.min(start + BATCH_ROWS, count);
    const data = schema.fields.map(({ type }, at) => {
      const { cells, textData } = columns[at]![1];
      if (kindOf(type) !== 'utf8') return numberData(type, cells, start, end);
      return cells.tags.subarray(start, end).includes(TEXT)
        ? textData(type, start, end)
        : nullColumn(type, end - start);
    });
    yield batchOf(schema, data, end - start);
  }
}

/** Returns a few values that have the same common kind (rows/row-shape.ts) as all cells. */
function samplesOf({ tags, numbers }: Cells, count: number): (number | string | null)[] {
  const first = tags.subarray(0, count).findIndex((tag) => tag > NULL);
  if (first < 0 || tags[first] === TEXT) return [first < 0 ? null : ''];
  const kind = kindOfNumber(numbers[first]!);
  for (let at = first; at < count; at++)
    if (tags[at] === NUMBER && kindOfNumber(numbers[at]!) !== kind) return [numbers[first]!, numbers[at]!];
  return [numbers[first]!];
}

export function validityOf(
  { tags }: Cells,
  start: number,
  end: number,
): { nullCount: number; nullBitmap?: Uint8Array } {
  const some = Buffer.from(tags.buffer, tags.byteOffset + start, end - start);
  if (!some.includes(NULL) && !some.includes(EMPTY)) return { nullCount: 0 };
  let nullCount = 0;
  for (let at = start; at < end; at++) if (tags[at]! <= NULL) nullCount++;
  const nullBitmap = bitmap(end - start);
  for (let at = start; at < end; at++) if (tags[at]! > NULL) setBit(nullBitmap, at - start);
  return { nullCount, nullBitmap };
}

function numberData(type: DataType, cells: Cells, start: number, end: number): Data {
  const numbers = cells.numbers.subarray(start, end);
  const base = { type, length: end - start, ...validityOf(cells, start, end) };
  if (kindOf(type) === 'float') return makeColumn({ ...base, data: numbers });
  return makeColumn({ ...base, data: integersOf(numbers) });
}

function integersOf(numbers: Float64Array): BigInt64Array {
  const halves = new Int32Array(2 * numbers.length);
  for (let at = 0; at < numbers.length; at++) {
    halves[2 * at] = numbers[at]!;
    halves[2 * at + 1] = Math.floor(numbers[at]! / 2 ** 32);
  }
  return new BigInt64Array(halves.buffer);
}
