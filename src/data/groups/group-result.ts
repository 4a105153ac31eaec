/**
 * The result of `groupBy`: one row per group, with the keys and then the aggregates.
 *
 * Columns of only numbers or only text are built straight from the table. Any other result takes the usual way of plain
 * rows, which is several times slower.
 *
 * Invariant: both ways store the same table.
 */
import type { Data, DataType, RecordBatch } from 'apache-arrow';
import { BATCH_ROWS } from '../../base/limits.ts';
import { isWellFormed } from '../../state/model/text.ts';
import { dataOf, makeColumn } from '../arrow/column-builder.ts';
import { rowReader } from '../rows/input-values.ts';
import { Cells, DATE_TAGS, NUMBER, NUMERIC_TAGS, TEXT } from './cells.ts';
import { badData } from './group-spec.ts';
import type { GroupTable } from './group-table.ts';
import { type KeyList, NULL_KEY, NUMBER_KEY } from './key-list.ts';
import { hasSimpleTags, type SimpleColumn, simpleBatches, validityOf } from './simple-columns.ts';

type Row = Record<string, unknown>;

const ORDERED_KINDS = { numbers: NUMERIC_TAGS, Dates: DATE_TAGS, text: 1 << TEXT };

/** @throws PolarisError BAD_DATA for the mistakes that only all rows together show */
export function checkResult({ plan, seen, tags, count }: GroupTable): void {
  const missing = [...plan.keys, ...plan.columns].find((name) => !seen.has(name));
  if (count > 0 && missing !== undefined)
    throw badData(`no emitted row has a column "${missing}". Check its name, or emit null where it has no value`);
  for (const { fn, as, column } of plan.aggregates) {
    if (column === null || (fn !== 'min' && fn !== 'max')) continue;
    const kinds = Object.entries(ORDERED_KINDS).flatMap(([kind, set]) => ((tags[column]! & set) === 0 ? [] : kind));
    if (kinds.length > 1)
      throw badData(`aggregate "${as}": ${fn} cannot compare the ${kinds.join(' and ')} of "${plan.columns[column]}"`);
  }
}

export function resultRows(table: GroupTable): Row[] {
  const rows = new Array<Row>(table.count);
  let count = 0;
  for (const some of storedResult(table)) {
    const read = Array.isArray(some) ? (at: number): Row => some[at]! : rowReader(some);
    const length = Array.isArray(some) ? some.length : some.numRows;
    for (let at = 0; at < length; at++) rows[count++] = read(at);
  }
  return rows;
}

/** Yields the rows in lists. */
function* rowLists(table: GroupTable, results: readonly Cells[]): Generator<Row[]> {
  const names = namesOf(table);
  // A copy has each name as its own property, so that assigning `__proto__` sets no prototype.
  const template: Row = Object.fromEntries(names.map((name) => [name, null]));
  for (let start = 0; start < table.count; start += BATCH_ROWS) {
    const rows: Row[] = [];
    for (let group = start; group < Math.min(start + BATCH_ROWS, table.count); group++) {
      const row = { ...template };
      const keys = table.keys.values(group);
      for (let at = 0; at < keys.length; at++) row[names[at]!] = keys[at];
      for (let at = 0; at < results.length; at++) row[names[keys.length + at]!] = results[at]!.get(group);
      rows.push(row);
    }
    yield rows;
  }
}

/** Returns the result in the form that is stored fastest. */
export function storedResult(table: GroupTable): Iterable<RecordBatch | Row[]> {
  const { count, plan } = table;
  if (count === 0) return [];
  const results = table.results();
  const columns = [...(keyColumns(table.keys, plan.keys.length) ?? [null]), ...results.map(aggregateColumn)];
  if (!columns.every((column) => isSimple(column, count))) return rowLists(table, results);
  // An object puts names such as "7" first.
  const named = Object.entries(Object.fromEntries(namesOf(table).map((name, at) => [name, columns[at]!])));
  return simpleBatches(named, count);
}

function namesOf({ plan }: GroupTable): string[] {
  return [...plan.keys, ...plan.aggregates.map(({ as }) => as)];
}

function isSimple(column: SimpleColumn | null, count: number): column is SimpleColumn {
  return column !== null && hasSimpleTags(column.cells, count) && column.cells.texts.every(isWellFormed);
}

function aggregateColumn(cells: Cells): SimpleColumn {
  const textData = (type: DataType, start: number, end: number): Data => {
    const texts = Array.from({ length: end - start }, (_, at) => cells.get(start + at) as string | null);
    return dataOf(type, texts);
  };
  return { cells, textData };
}

/** Returns null if some key has another value than null, a number or text. The number of a text is its position. */
function keyColumns(keys: KeyList, width: number): SimpleColumn[] | null {
  if (keys.hasNotes) return null;
  const columns = Array.from({ length: width }, () => new Cells());
  for (const cells of columns) cells.reserve(keys.count);
  for (let group = 0; group < keys.count; group++) {
    let at = keys.startOf(group);
    for (let column = 0; column < width; column++) {
      if (keys.isText(at)) columns[column]!.put(group, TEXT, at);
      else if (keys.bytes[at] === NUMBER_KEY) columns[column]!.put(group, NUMBER, keys.floatAt(at));
      else if (keys.bytes[at] !== NULL_KEY) return null;
      if (column + 1 < width) at = keys.after(at);
    }
  }
  return columns.map((cells) => ({
    cells,
    textData: (type, start, end) => keyTextData(type, keys, cells, start, end),
  }));
}

function keyTextData(type: DataType, keys: KeyList, cells: Cells, start: number, end: number): Data {
  // Each key has room for the word that `copyText` adds, since it has an end and is padded.
  const data = new Uint8Array(keys.bytesOf(start, end));
  const view = new DataView(data.buffer);
  const valueOffsets = new Int32Array(end - start + 1);
  let length = 0;
  for (let group = start; group < end; group++) {
    if (cells.tags[group] === TEXT) length = keys.copyText(cells.numbers[group]! | 0, view, length);
    valueOffsets[group - start + 1] = length;
  }
  const validity = validityOf(cells, start, end);
  return makeColumn({ type, length: end - start, ...validity, valueOffsets, data: data.subarray(0, length) });
}
