/**
 * The plain rows that a Master returns, as batches. They are converted like emitted rows (data/rows/row-batches.ts).
 *
 * A state is restored only after a crash. A value that would come back as text is therefore refused when it is saved,
 * or else a Master that passes every test would add up strings after a leader change. The same holds for a broadcast
 * table, whose dictionaries become text only when they are large.
 */
import type { Field, RecordBatch, Schema } from 'apache-arrow';
import { PolarisError } from '../../../base/errors.ts';
import { batchOfColumns, columnsIn } from '../../../data/arrow/column-builder.ts';
import { fieldsOf, kindOf } from '../../../data/arrow/column-type.ts';
import { exactBatches } from '../../../data/rows/exact-batches.ts';
import { withExactColumnOf } from '../../../data/rows/exact-rows.ts';
import { jsonValue } from '../../../data/rows/input-values.ts';
import { hasJsonText } from '../../../data/rows/json-objects.ts';
import { hasOriginals, needsOriginals, withoutOriginals } from '../../../data/rows/original-rows.ts';
import { originalTextFor } from '../../../data/rows/original-text.ts';
import { type Cell, type CopiedRow, type FlatRows, unpacked } from '../../../data/rows/plain-rows.ts';
import { asOrdinary, batchesOfRows, fitted, jsonText } from '../../../data/rows/row-batches.ts';
import { markedBatch } from '../../../data/rows/shown-columns.ts';
import { isNumberList, itemsOf } from '../../../data/rows/typed-lists.ts';

/** Yields groups of rows. It is called several times, since only one group at a time may be in memory. */
type ReadRows = () => Iterable<FlatRows>;

/** Converts rows to batches with the columns that they would have in a job's result. */
export function resultBatches(rows: ReadRows): Generator<RecordBatch> {
  return ordinaryBatches(batchesOfRows(rows));
}

/** Like `resultBatches`, for a result whose rows the next job gets as they were. */
export function exactResultBatches(rows: ReadRows): Generator<RecordBatch> {
  return ordinaryBatches(exactBatches(rows));
}

/** Gives batches of emitted rows the columns of a result. */
export function* ordinaryBatches(batches: Iterable<RecordBatch>): Generator<RecordBatch> {
  let schema: Schema | undefined;
  for (const batch of checkedBatches(batches)) {
    schema ??= withExactColumnOf(asOrdinary(batch.schema), batch.schema);
    yield fitted(batch, schema);
  }
}

/**
 * Converts rows to batches with the columns that `collect` would get.
 * @param reader the code that gets the batches, for error messages
 * @throws PolarisError BAD_DATA
 */
export function* stateBatches(rows: ReadRows, reader = 'restore()'): Generator<RecordBatch> {
  let isChecked = false;
  for (const batch of checkedBatches(batchesOfRows(rows))) {
    // All batches have the same columns. Original rows come back as they were, whatever their columns hold.
    if (!isChecked && !hasOriginals(batch)) checkRows(rows, batch.schema.fields, reader);
    isChecked = true;
    yield markedBatch(batch);
  }
}

/**
 * Converts the rows of a broadcast table to batches with the columns that `collect` would get. Their schema lacks the
 * mark of emitted rows, with which a runner would get whole numbers as 64-bit integers.
 */
export function* tableBatches(rows: ReadRows): Generator<RecordBatch> {
  // Runners in other languages would see the original rows as a column, so a table has them only if it needs them.
  let keepsOriginals: boolean | undefined;
  for (const batch of stateBatches(rows, 'task.table()')) {
    keepsOriginals ??= hasOriginals(batch) && (needsOriginals(batch) || hasOriginalText(rows, batch.schema));
    const stored = keepsOriginals ? batch : withoutOriginals(batch);
    yield batchOfColumns(columnsIn(stored), batch.numRows);
  }
}

function hasOriginalText(rows: ReadRows, { fields }: Schema): boolean {
  const textOf = originalTextFor(fields);
  for (const { keys, cells } of rows()) {
    for (let row = 0, first = 0; row < keys.length; first += keys[row++]!.length)
      if (textOf(keys[row]!, cells, first) !== '') return true;
  }
  return false;
}

/** A lower bound on the stored size of these cells, whatever types their columns get. */
export function storedBytesMin(cells: Iterable<Cell>): number {
  let bytes = 0;
  for (const cell of cells) {
    if (typeof cell === 'string' || cell instanceof Uint8Array) bytes += cell.length;
    else if (typeof cell === 'number') bytes += 1;
    else if (isNumberList(cell)) bytes += cell.numbers.length;
    else if (cell instanceof Map || Array.isArray(cell)) bytes += storedBytesMin(cell.values());
  }
  return bytes;
}

function* checkedBatches(batches: Iterable<RecordBatch>): Generator<RecordBatch> {
  for (const batch of batches) {
    if (batch.numCols > 0) yield batch;
    else
      throw new PolarisError(
        'BAD_DATA',
        'it returned an object without keys: return rows such as [{ total: 7 }], or [] for none',
      );
  }
}

/** Refuses the values that their reader would get as text. */
function checkRows(rows: ReadRows, fields: readonly Field[], reader: string): void {
  for (const group of rows()) {
    if (group.cells.some(hasWideInteger))
      throw becomesText(reader, 'a bigint beyond 64 bits', 'return it as a string, and convert it back with BigInt()');
    if (fields.some(hasJsonText)) checkFields(fields, [...unpacked(group)], { reader, name: '' });
  }
}

function becomesText(reader: string, what: string, advice: string): PolarisError {
  return new PolarisError('BAD_DATA', `${reader} would get text for ${what}: ${advice}`);
}

function hasWideInteger(cell: Cell): boolean {
  if (typeof cell === 'bigint') return BigInt.asIntN(64, cell) !== cell;
  if (cell instanceof Map) return [...cell.values()].some(hasWideInteger);
  return Array.isArray(cell) && cell.some(hasWideInteger);
}

/** A column, or the prefix of its fields, with the code that would get its values. */
interface Place {
  readonly reader: string;
  readonly name: string;
}

function checkFields(fields: readonly Field[], rows: readonly CopiedRow[], { reader, name }: Place): void {
  for (const field of fields.filter(hasJsonText)) {
    const cells = rows.map((row) => row.get(field.name) ?? null);
    checkColumn(field, cells, { reader, name: `${name}${field.name}` });
  }
}

/** Refuses the values of a column with JSON text that its reader would not get back. */
function checkColumn(field: Field, all: readonly Cell[], { reader, name }: Place, isItem = false): void {
  const cells = all.filter((cell) => cell !== null);
  const children = fieldsOf(field.type);
  if (kindOf(field.type) === 'struct') return checkFields(children, cells as CopiedRow[], { reader, name: `${name}.` });
  if (kindOf(field.type) === 'list')
    return checkColumn(
      children[0]!,
      cells.flatMap((cell) => partsOf(cell) ?? []),
      { reader, name },
      true,
    );
  const keptTypes = isItem ? ['string', 'number', 'boolean'] : ['string'];
  const scalar = cells.find((cell) => !keptTypes.includes(typeof cell) && partsOf(cell) === null);
  if (scalar !== undefined) {
    const types = [...new Set([scalar, ...cells].map(typeName))].slice(0, 2);
    const ofDates = types.includes('a Date') ? `. ${reader} gets a date as a number: convert it with new Date()` : '';
    throw becomesText(
      reader,
      `column "${name}", which has ${types.join(' and ')}`,
      `give each column one type${ofDates}`,
    );
  }
  const lost = lostInJson(cells);
  if (lost === null) return;
  const advice = 'make one row of each key of a dictionary';
  throw new PolarisError('BAD_DATA', `column "${name}" is saved as JSON, which does not keep ${lost}: ${advice}`);
}

/** Returns the values of an object or the items of a list, and null for any other cell. */
function partsOf(cell: Cell): readonly Cell[] | null {
  if (cell instanceof Map) return [...cell.values()];
  if (isNumberList(cell)) return itemsOf(cell);
  return Array.isArray(cell) ? cell : null;
}

/** Describes the first value that would be different after a round trip through JSON text, if any. */
function lostInJson(cells: readonly Cell[]): string | null {
  for (const cell of cells) {
    const parts = partsOf(cell);
    if (cell instanceof Map && parts?.includes(null)) return 'a key whose value is null';
    const lost = parts === null ? lostScalar(cell) : lostInJson(parts);
    if (lost !== null) return lost;
  }
  return null;
}

function lostScalar(cell: Cell): string | null {
  if (typeof cell === 'string' || Number.isSafeInteger(cell) || jsonValue(jsonText(cell)) === cell) return null;
  return typeof cell === 'number' ? `the number ${cell}` : typeName(cell);
}

function typeName(cell: Cell): string {
  if (typeof cell !== 'object') return `a ${typeof cell}`;
  if (cell instanceof Date) return 'a Date';
  if (cell instanceof Uint8Array) return 'bytes';
  return cell instanceof Map ? 'an object' : 'a list';
}
