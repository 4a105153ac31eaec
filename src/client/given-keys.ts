/**
 * Records which keys the rows of a plain table and their objects had, since a column has null for a missing one
 * (data/rows/exact-rows.ts).
 *
 * Loaded on demand, because it needs Arrow.
 */
import { type DataType, Table } from 'apache-arrow';
import { elementOf, fieldsOf, kindOf } from '../data/arrow/column-type.ts';
import { hasExactColumn, withSources } from '../data/rows/exact-rows.ts';
import { hasFields } from '../data/rows/input-values.ts';
import { withKeyLists } from '../data/rows/key-lists.ts';
import { IN_COLUMN } from '../data/rows/tagged-json.ts';
import { tableOf } from './plain-table.ts';
import { type Columns, isTable } from './table-like.ts';

/**
 * Like `tableOf`, with the hidden column if a key is missing. A hole in a column is a key that its row lacks.
 * @throws PolarisError BAD_DATA
 */
export function tableWithKeys(given: Table | Columns): Table {
  const table = tableOf(given);
  if (isTable(given) || hasExactColumn(table.schema)) return table;
  const columns = table.schema.fields.map(({ name, type }) => ({ name, type, cells: given[name] }));
  if (!columns.some(({ type, cells }) => Array.isArray(cells) && lacksKey(cells, type))) return table;
  const outlineAt = (at: number) =>
    Object.fromEntries(
      columns.flatMap(({ name, cells }) => {
        if (!Array.isArray(cells)) return [[name, IN_COLUMN]];
        return at in cells ? [[name, outlineOf(cells[at])]] : [];
      }),
    );
  let end = 0;
  const batches = table.batches.map((batch) => {
    const start = end;
    end += batch.numRows;
    return withSources(
      withKeyLists(batch, null),
      (at) => outlineAt(start + at),
      (read) => read,
    );
  });
  return new Table(batches);
}

function lacksKey(cells: readonly unknown[], type: DataType): boolean {
  return cells.findIndex((cell, at) => !(at in cells) || lacksField(cell, type)) >= 0;
}

function lacksField(value: unknown, type: DataType): boolean {
  if (Array.isArray(value)) return value.some((item) => lacksField(item, elementOf(type).type));
  if (!hasFields(value) || kindOf(type) !== 'struct') return false;
  return fieldsOf(type).some(
    (field) =>
      !Object.hasOwn(value, field.name) || value[field.name] === undefined || lacksField(value[field.name], field.type),
  );
}

/** Keeps the objects of a value, without their `undefined` fields, and replaces all other parts by IN_COLUMN. */
function outlineOf(value: unknown): unknown {
  if (Array.isArray(value)) return Array.from(value, outlineOf);
  if (!hasFields(value)) return IN_COLUMN;
  const fields = Object.entries(value).filter(([, item]) => item !== undefined);
  return Object.fromEntries(fields.map(([key, item]) => [key, outlineOf(item)]));
}
