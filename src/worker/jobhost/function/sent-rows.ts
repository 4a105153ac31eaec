/**
 * The arguments of a chunk, for answer matching. They are read again from the input, since the function may have
 * changed the objects that it got, or runs in another process.
 */
import { isDeepStrictEqual } from 'node:util';
import type { RecordBatch } from 'apache-arrow';
import type { Range } from '../../../base/types.ts';
import { plainReader } from '../../../data/rows/input-values.ts';
import { EXACT_COLUMN } from '../../../data/rows/plain-rows.ts';
import { keysOf } from '../../../data/text/json-parser.ts';
import { fieldOf, hasFields, type SentRows } from '../../../jobtype/calls/answer-matching.ts';
import { decodeValue, Packed } from '../../../jobtype/code/map-values.ts';

/**
 * Returns accessors for the rows of a chunk. For a point, or a `map` item without fields, any column name yields the
 * value itself.
 */
export function sentRowsOf(
  { start, end, points }: Range & { readonly points?: readonly number[] | undefined },
  batches: readonly RecordBatch[] | null,
  isMap: boolean,
): SentRows {
  const count = end - start;
  if (batches === null)
    return { count, columns: ['point'], value: (at) => points?.[at] ?? start + at, isSame: () => false };
  const columns = batches[0]?.schema.fields.map(({ name }) => name).filter((name) => name !== EXACT_COLUMN) ?? [];
  const readers = new Map(columns.map((name, index) => [name, columnReader(batches, index)]));
  const value = (at: number, column: string) => readers.get(column)?.(at);
  const isSame = (one: number, other: number) =>
    columns.every((column) => isDeepStrictEqual(value(one, column), value(other, column)));
  if (!isMap) return { count, columns, value, isSame };
  // Cache the decoded items, since a row may have thousands of columns and each is read.
  const items: unknown[] = [];
  const packed = (at: number) => new Packed(value(at, 'item') as string, value(at, 'buffers') as Buffer | undefined);
  const itemAt = (at: number) => (items[at] ??= decodeValue(packed(at)));
  const first = itemAt(0);
  return {
    ...{ count, isSame },
    columns: hasFields(first) ? Array.from(keysOf(first), String) : ['item'],
    value(at, column) {
      const item = itemAt(at);
      return hasFields(item) ? fieldOf(item, column) : item;
    },
  };
}

function columnReader(batches: readonly RecordBatch[], index: number): (at: number) => unknown {
  const readers: ((at: number) => unknown)[] = [];
  return (at) => {
    let [nth, row] = [0, at];
    while (row >= batches[nth]!.numRows) row -= batches[nth++]!.numRows;
    const { schema, data } = batches[nth]!;
    readers[nth] ??= plainReader(schema.fields[index]!, data.children[index]!);
    return readers[nth]!(row);
  };
}
