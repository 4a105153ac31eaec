/**
 * IndexedRows: reads any row of a table, or one cell of it, from the table's batches. The values are those of
 * `tableRows`.
 */
import type { RecordBatch } from 'apache-arrow';
import { columnsIn } from '../arrow/column-builder.ts';
import { reader } from '../arrow/column-values.ts';
import { hasExactColumn } from '../rows/exact-rows.ts';
import { plainReader, rowReader, savedRowReader } from '../rows/input-values.ts';
import { hasOriginals, withoutOriginals } from '../rows/original-rows.ts';
import { ORIGINAL_COLUMN } from '../rows/plain-rows.ts';
import { parseTaggedJson } from '../rows/tagged-json.ts';

type Row = Record<string, unknown>;

/** The rows are divided into blocks of 2 to this power, and each block knows the batch of its first row. */
const BLOCK_BITS = 8;

interface Part {
  readonly start: number;
  readonly end: number;
  readonly rowAt: (at: number) => Row;
  readonly cellAt: (at: number) => unknown;
}

export class IndexedRows {
  readonly count: number;
  readonly #parts: Part[] = [];
  readonly #partOfBlock: Int32Array;

  /** @param column the column that `cell` reads */
  constructor(batches: readonly RecordBatch[], column: string) {
    this.count = batches.reduce((sum, { numRows }) => sum + numRows, 0);
    this.#partOfBlock = new Int32Array((this.count >> BLOCK_BITS) + 1);
    for (const batch of batches.filter(({ numRows }) => numRows > 0)) {
      const start = this.#parts.at(-1)?.end ?? 0;
      const end = start + batch.numRows;
      const rowAt = hasOriginals(batch) ? originalReader(batch) : rowReader(batch);
      this.#partOfBlock.fill(this.#parts.length, Math.ceil(start / 2 ** BLOCK_BITS), Math.ceil(end / 2 ** BLOCK_BITS));
      this.#parts.push({ start, end, rowAt, cellAt: cellReader(batch, column, rowAt) });
    }
  }

  /** Returns a new object. */
  row(index: number): Row {
    const part = this.#partOf(index);
    return part.rowAt(index - part.start);
  }

  cell(index: number): unknown {
    const part = this.#partOf(index);
    return part.cellAt(index - part.start);
  }

  #partOf(index: number): Part {
    let at = this.#partOfBlock[index >> BLOCK_BITS]!;
    while (this.#parts[at]!.end <= index) at++;
    return this.#parts[at]!;
  }
}

function originalReader(batch: RecordBatch): Part['rowAt'] {
  const textAt = reader(columnsIn(batch).find(({ field }) => field.name === ORIGINAL_COLUMN)!.data);
  const rowAt = savedRowReader(withoutOriginals(batch));
  return (at) => {
    const text = textAt(at);
    return text ? (parseTaggedJson(text as string) as Row) : rowAt(at);
  };
}

function cellReader(batch: RecordBatch, name: string, rowAt: Part['rowAt']): Part['cellAt'] {
  const column = columnsIn(batch).findLast(({ field }) => field.name === name);
  if (column === undefined) return () => null;
  if (!hasOriginals(batch) && !hasExactColumn(batch.schema)) return plainReader(column.field, column.data);
  // The column may hold a value in another form than its row has it.
  return (at) => {
    const row = rowAt(at);
    return Object.hasOwn(row, name) ? row[name] : null;
  };
}
