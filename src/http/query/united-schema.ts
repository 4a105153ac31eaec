/**
 * The columns of many datasets as one table.
 *
 * Columns are matched by name, in the order of their first occurrence, and a dataset without a column has NULLs there.
 * A query that names `amount` would miss the rows of a dataset that has `Amount` instead, so it must name both or
 * neither. Different types are united like those of the files of one put (data/common-type.ts).
 */
import { DataType, Field, Null, type RecordBatch, Schema } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import type { ArrowFile } from '../../data/arrow/arrow-file.ts';
import { mapColumns, nullColumn } from '../../data/arrow/column-builder.ts';
import { commonNumber } from '../../data/arrow/column-casts.ts';
import { kindOf, plainType, typeText } from '../../data/arrow/column-type.ts';
import { commonType, converted } from '../../data/common-type.ts';
import { withUnquoted } from '../../data/rows/shown-columns.ts';

/** Key in a column's metadata. It names a dataset that has the column only with different capitalisation. */
const LACKING = 'lacking';

/** A dataset with its columns. */
export interface Described {
  readonly name: string;
  readonly schema: Schema;
}

/** @throws PolarisError BAD_QUERY */
export function unitedSchema(pattern: string, datasets: readonly Described[]): Schema {
  const columns = new Map<string, { readonly dataset: string; readonly first: DataType; type: DataType }>();
  for (const { name: dataset, schema } of datasets) {
    for (const { name, type: given } of schema.fields) {
      const [known, type] = [columns.get(name), plainType(given)];
      if (known === undefined || kindOf(known.type) === 'null') {
        columns.set(name, { dataset, first: type, type });
        continue;
      }
      const united = unite(known.type, type);
      if (united === null) {
        throw new PolarisError(
          'BAD_QUERY',
          `"${pattern}" cannot be one table: column ${name} has type ${typeText(known.first)} in "${known.dataset}" and ${typeText(type)} in "${dataset}"; store one of them again with types=${name}:TYPE`,
        );
      }
      known.type = united;
    }
  }
  const fields = [...columns].map(([name, { type }]) => new Field(name, type, true));
  const spellings = new Map<string, Field[]>();
  for (const field of fields) spellings.set(fold(field.name), [...(spellings.get(fold(field.name)) ?? []), field]);
  for (const alike of [...spellings.values()].filter(({ length }) => length > 1)) {
    for (const { name, metadata } of alike) {
      const lacking = datasets.find(
        ({ schema }) => !schema.names.includes(name) && alike.some((one) => schema.names.includes(one.name)),
      );
      if (lacking !== undefined) metadata.set(LACKING, lacking.name);
    }
  }
  return new Schema(fields);
}

/** @param named the columns that the query names. @throws PolarisError BAD_QUERY */
export function requireAllSpellings(pattern: string, { fields }: Schema, named: readonly string[]): void {
  for (const { name, metadata } of fields.filter((field) => field.metadata.has(LACKING))) {
    const other = fields.find((field) => field.name !== name && fold(field.name) === fold(name))!.name;
    const isMeant = named.some((one) => one !== other && fold(one) === fold(name));
    if (!isMeant || named.includes(other)) continue;
    throw new PolarisError(
      'BAD_QUERY',
      `dataset "${metadata.get(LACKING)}" of "${pattern}" has the column ${other}, and not ${name}; write coalesce("${name}", "${other}")`,
    );
  }
}

function fold(name: string): string {
  return name.toLowerCase();
}

function unite(one: DataType, other: DataType): DataType | null {
  const kinds = [kindOf(one), kindOf(other)];
  if (kinds[1] === 'null' || typeText(one) === typeText(other)) return one;
  if (!isNumber(one) || !isNumber(other)) return commonType(one, other);
  const common = commonNumber(one, other);
  // No integer holds both int64 and uint64.
  return kindOf(common) === 'float' && !kinds.includes('float') ? commonType(one, other) : common;
}

function isNumber(type: DataType): boolean {
  return kindOf(type) === 'int' || kindOf(type) === 'float';
}

/** Whether a float may round its values. */
function isLongInteger(type: DataType): boolean {
  return DataType.isInt(type) && type.bitWidth === 64;
}

/**
 * Gives the wanted columns of a dataset's batch their united types, except numbers that the engine casts exactly
 * and faster.
 * @throws PolarisError BAD_QUERY
 */
export function withUnitedTypes(batch: RecordBatch, dataset: Described, wanted: readonly Field[]): RecordBatch {
  const types = new Map(wanted.map(({ name, type }) => [name, type]));
  return mapColumns(withUnquoted(batch), ({ field, data }, at) => {
    const { name } = field;
    const type = types.get(name);
    if (type === undefined || typeText(plainType(field.type)) === typeText(type)) return { field, data };
    if (isNumber(field.type) && isNumber(type) && !isLongInteger(field.type)) return { field, data };
    const isEmpty = kindOf(dataset.schema.fields[at]!.type) === 'null';
    const united = isEmpty ? nullColumn(type, data.length) : converted(data, type);
    if (united !== null) return { field: new Field(name, type, true), data: united };
    const detail = `column ${name} is ${typeText(type)} because of other datasets, which cannot hold a value of "${dataset.name}"`;
    throw new PolarisError('BAD_QUERY', `${detail}; store one of them again with types=${name}:TYPE`);
  });
}

/** The names of the columns that are neither text nor null in some dataset. */
export function typedColumns(schemas: readonly Schema[]): ReadonlySet<string> {
  const fields = schemas.flatMap((schema) => schema.fields);
  return new Set(fields.flatMap(({ name, type }) => (kindOf(type) === 'utf8' || kindOf(type) === 'null' ? [] : name)));
}

/**
 * Readers store a column without any value as text, which says nothing about its type. Returns the schema in which such
 * a column has the null type.
 *
 * @param typed the result of `typedColumns`. Only these columns are searched for values.
 */
export async function withEmptyColumns(file: ArrowFile, typed: ReadonlySet<string>): Promise<Schema> {
  const { fields } = file.schema;
  let empty = fields.flatMap(({ name, type }, at) => (kindOf(type) === 'utf8' && typed.has(name) ? at : []));
  if (empty.length === 0) return file.schema;
  for await (const { data, numRows } of file.batches()) {
    empty = empty.filter((at) => data.children[at]!.valueOffsets[0] === data.children[at]!.valueOffsets[numRows]);
    if (empty.length === 0) break;
  }
  return new Schema(fields.map((field, at) => (empty.includes(at) ? new Field(field.name, new Null(), true) : field)));
}
