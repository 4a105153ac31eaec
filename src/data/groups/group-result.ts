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
import { bitmap, setBit } from '../arrow/bits.ts';
import { batchOf, dataOf, makeColumn, nullColumn } from '../arrow/column-builder.ts';
import { kindOf } from '../arrow/column-type.ts';
import { kindOfNumber, RowShape } from '../rows/row-shape.ts';
import { Cells, DATE_TAGS, EMPTY, NULL, NUMBER, NUMERIC_TAGS, TEXT } from './cells.ts';
import { badData } from './group-spec.ts';
import type { GroupTable } from './group-table.ts';
import { type KeyList, NULL_KEY, NUMBER_KEY } from './key-list.ts';

type Row = Record<string, unknown>;

/** A column whose cells may be null, numbers or text. */
interface SimpleColumn {
  readonly cells: Cells;
  readonly textData: (type: DataType, start: number, end: number) => Data;
}

const NULL_TAGS = (1 << EMPTY) | (1 << NULL);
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

/** Yields the rows in lists. */
export function* resultRows(table: GroupTable, results = table.results()): Generator<Row[]> {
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
  if (!columns.every((column) => isSimple(column, count))) return resultRows(table, results);
  // An object puts names such as "7" first.
  const named = Object.entries(Object.fromEntries(namesOf(table).map((name, at) => [name, columns[at]!])));
  return batchesOf(named, count);
}

function namesOf({ plan }: GroupTable): string[] {
  return [...plan.keys, ...plan.aggregates.map(({ as }) => as)];
}

function isSimple(column: SimpleColumn | null, count: number): column is SimpleColumn {
  if (column === null) return false;
  const tags = column.cells.tagsOf(count) & ~NULL_TAGS;
  return (tags & ~(1 << NUMBER)) === 0 || (tags === 1 << TEXT && column.cells.texts.every(isWellFormed));
}

function* batchesOf(columns: readonly (readonly [string, SimpleColumn])[], count: number): Generator<RecordBatch> {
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

function validityOf({ tags }: Cells, start: number, end: number): { nullCount: number; nullBitmap?: Uint8Array } {
  let nullCount = 0;
  for (let at = start; at < end; at++) if (tags[at]! <= NULL) nullCount++;
  if (nullCount === 0) return { nullCount };
  const nullBitmap = bitmap(end - start);
  for (let at = start; at < end; at++) if (tags[at]! > NULL) setBit(nullBitmap, at - start);
  return { nullCount, nullBitmap };
}

function numberData(type: DataType, cells: Cells, start: number, end: number): Data {
  const numbers = cells.numbers.subarray(start, end);
  const base = { type, length: end - start, ...validityOf(cells, start, end) };
  if (kindOf(type) === 'float') return makeColumn({ ...base, data: numbers });
  const halves = new Int32Array(2 * numbers.length);
  for (let at = 0; at < numbers.length; at++) {
    halves[2 * at] = numbers[at]!;
    halves[2 * at + 1] = Math.floor(numbers[at]! / 2 ** 32);
  }
  return makeColumn({ ...base, data: new BigInt64Array(halves.buffer) });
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
  const columns = Array.from({ length: width }, () => new Cells());
  for (const cells of columns) cells.reserve(keys.count);
  for (let group = 0; group < keys.count; group++) {
    let at = keys.startOf(group);
    for (let column = 0; column < width; column++) {
      if (keys.isText(at)) columns[column]!.put(group, TEXT, at);
      else if (keys.bytes[at] === NUMBER_KEY) columns[column]!.put(group, NUMBER, keys.floatAt(at));
      else if (keys.bytes[at] !== NULL_KEY) return null;
      at = keys.after(at);
    }
    if (keys.hasNotes(group, at)) return null;
  }
  return columns.map((cells) => ({
    cells,
    textData: (type, start, end) => keyTextData(type, keys, cells, start, end),
  }));
}

function keyTextData(type: DataType, keys: KeyList, cells: Cells, start: number, end: number): Data {
  const data = new Uint8Array(keys.bytesOf(start, end));
  const valueOffsets = new Int32Array(end - start + 1);
  let length = 0;
  for (let group = start; group < end; group++) {
    if (cells.tags[group] === TEXT) length = keys.copyText(cells.numbers[group]! | 0, data, length);
    valueOffsets[group - start + 1] = length;
  }
  const validity = validityOf(cells, start, end);
  return makeColumn({ type, length: end - start, ...validity, valueOffsets, data: data.subarray(0, length) });
}
