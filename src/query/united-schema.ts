/**
 * The columns of many datasets as one table.
 *
 * Columns are matched by name, in the order of their first occurrence, and a dataset without a column has NULLs there.
 * Of different types only numbers are united, since other conversions change values.
 */
import { type DataType, Field, Schema } from 'apache-arrow';
import { PolarisError } from '../base/errors.ts';
import { commonNumber } from '../data/arrow/column-casts.ts';
import { kindOf, plainType, typeText } from '../data/arrow/column-type.ts';

/** A dataset with its columns. */
export interface Described {
  readonly name: string;
  readonly schema: Schema;
}

/** @throws PolarisError BAD_QUERY */
export function unitedSchema(pattern: string, datasets: Iterable<Described>): Schema {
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
  return new Schema([...columns].map(([name, { type }]) => new Field(name, type, true)));
}

function unite(one: DataType, other: DataType): DataType | null {
  const kinds = [kindOf(one), kindOf(other)];
  if (kinds[1] === 'null' || typeText(one) === typeText(other)) return one;
  if (!kinds.every((kind) => kind === 'int' || kind === 'float')) return null;
  const common = commonNumber(one, other);
  // No integer holds both int64 and uint64.
  return kindOf(common) === 'float' && !kinds.includes('float') ? null : common;
}
