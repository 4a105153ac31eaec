/**
 * What a program may give as a table, and how to recognize and copy it without loading Arrow.
 */

import type { Table } from 'apache-arrow';
import { deepCopy } from '../base/collections/deep-copy.ts';
import { className, classOf, isRecord } from '../base/collections/object-kinds.ts';
import { PolarisError } from '../base/errors.ts';
import { COLUMNS_MAX } from '../base/limits.ts';

/**
 * Columns of equal length by name, such as `{ id: [1, 2] }`. Numbers become float64, bigints int64 and strings utf8.
 */
export interface Columns {
  readonly [column: string]: readonly unknown[] | (ArrayBufferView & { readonly length: number });
}

/** An Arrow table, plain columns, or rows such as `[{ id: 1 }, { id: 2 }]`. */
export type TableLike = Table | Columns | Iterable<object>;

/** Detects a table by its methods, since the program may use another copy of apache-arrow with different classes. */
export function isTable(given: TableLike): given is Table {
  // An array of plain values throws if a member of Arrow is read.
  return !Array.isArray(given) && typeof (given as Partial<Table>).getChild === 'function';
}

/**
 * Returns a deep copy of plain columns or rows, as columns. An Arrow table is not copied.
 * @throws PolarisError BAD_DATA
 */
export function copyOfColumns(given: TableLike): Table | Columns {
  if (isTable(given)) return given;
  if (Symbol.asyncIterator in given)
    throw new PolarisError('BAD_DATA', 'the rows are an async iterable: collect them in an array first');
  if (Symbol.iterator in given) return columnsOf(given as Iterable<unknown>);
  const columns = Object.entries(given);
  if (columns.length === 0) throw noColumns();
  return Object.fromEntries(columns.map(([name, column]) => [name, deepCopy(column)]));
}

/** Copies each row before it takes the next one, since a generator may reuse its row. A missing key leaves a hole. */
function columnsOf(rows: Iterable<unknown>): Columns {
  const columns = new Map<string, unknown[]>();
  let count = 0;
  for (const row of rows) {
    for (const [name, value] of Object.entries(checkedRow(row, count))) {
      if (!columns.has(name) && columns.set(name, []).size > COLUMNS_MAX)
        throw new PolarisError('BAD_DATA', `the rows have more than ${COLUMNS_MAX} different keys`);
      if (value !== undefined) columns.get(name)![count] = deepCopy(value);
    }
    count += 1;
  }
  if (count > 0 && columns.size === 0) throw noColumns();
  for (const column of columns.values()) column.length = count;
  return Object.fromEntries(columns);
}

function noColumns(): PolarisError {
  return new PolarisError('BAD_DATA', 'a table needs at least one column');
}

function checkedRow(row: unknown, index: number): object {
  const isObject = typeof row === 'object' && row !== null;
  // A Row is an object in an Arrow table.
  if (isObject && (isRecord(row) || classOf(row) === 'Row')) return row;
  const found = isObject ? `an object of ${className(row)}` : row == null ? String(row) : `a ${typeof row}`;
  throw new PolarisError('BAD_DATA', `row ${index} is ${found}; a row is an object such as { id: 7 }`);
}
