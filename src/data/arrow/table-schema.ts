/**
 * Schemas: validation, comparison and fingerprint.
 *
 * The fingerprint in a handle is the hash of the schema's textual form, so any difference can be explained. Metadata is
 * kept but does not count, except for INFERRED_KEY.
 *
 * Invariants: equal hashes other than INFERRED_SCHEMA mean equal columns in the same order · a checked schema has
 * unique column names, supported types, and at most COLUMNS_MAX columns, nested ones included.
 */

import { createHash } from 'node:crypto';
import { type DataType, Field, Schema } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import { COLUMNS_MAX, SCHEMA_DEPTH_MAX } from '../../base/limits.ts';
import { INFERRED_SCHEMA, type SchemaHash } from '../../base/tables/handle.ts';
import { abridgedList } from '../../base/text/cut-text.ts';
import { fieldsOf, fieldText, kindOf, nameText, plainField, typeText } from './column-type.ts';

/** Columns that an error message lists before "and N more". */
const SCHEMA_COLUMNS_SHOWN = 20;

const HASH_DIGITS = 16;

/** Metadata key that marks a schema as inferred from plain rows. */
export const INFERRED_KEY = 'polaris.inferred';

/** SHA-256 over names, types, nullability and order, truncated to 64 bits: it detects mistakes, not attacks. */
export function schemaHash(schema: Schema): SchemaHash {
  if (schema.metadata.has(INFERRED_KEY)) return INFERRED_SCHEMA;
  const text = schema.fields.map(fieldText).join(', ');
  return createHash('sha256').update(text).digest('hex').slice(0, HASH_DIGITS);
}

/** For example `word: utf8, count: int64`, limited to SCHEMA_COLUMNS_SHOWN columns. */
export function describeSchema(schema: Schema): string {
  if (schema.fields.length === 0) return 'no columns';
  return abridgedList(schema.fields.map(fieldText), SCHEMA_COLUMNS_SHOWN);
}

export function sameSchema(one: Schema, other: Schema): boolean {
  return one === other || schemaDifference(one, other) === null;
}

/** Describes the first difference; null when there is none. `one` and `other` name the sides in the text. */
export function schemaDifference(
  one: Schema,
  other: Schema,
  { one: oneName, other: otherName }: { one: string; other: string } = { one: 'the first', other: 'the second' },
): string | null {
  const count = Math.max(one.fields.length, other.fields.length);
  for (let at = 0; at < count; at++) {
    const here = one.fields[at];
    const there = other.fields[at];
    if (here === undefined || there === undefined) {
      const [has, lacks] = here === undefined ? [otherName, oneName] : [oneName, otherName];
      return `column ${at + 1} (${fieldText((here ?? there) as Field)}) is in ${has} but not in ${lacks}`;
    }
    if (fieldText(here) === fieldText(there)) continue;
    return `column ${at + 1} is ${fieldText(here)} in ${oneName} and ${fieldText(there)} in ${otherName}`;
  }
  return null;
}

/** Checks that a later batch has the columns of the first one. @throws PolarisError BAD_SCHEMA. */
export function requireSameSchema(expected: Schema, found: Schema): void {
  if (expected === found) return;
  const difference = schemaDifference(expected, found, { one: 'the first batch', other: 'a later one' });
  if (difference !== null)
    throw new PolarisError('BAD_SCHEMA', `All batches must have the same columns: ${difference}.`);
}

/** Makes all columns nullable, since the producers of one table may declare nullability differently. */
export function nullableSchema({ fields }: Schema): Schema {
  return new Schema(fields.map(({ name, type }) => new Field(name, type, true)));
}

/** The batches of a table mostly share one schema. */
const plainSchemas = new WeakMap<Schema, Schema>();

/** The schema with plain types. @throws PolarisError BAD_SCHEMA with the first unsupported column. */
export function plainSchema(schema: Schema): Schema {
  const known = plainSchemas.get(schema);
  if (known !== undefined) return known;
  checkSchema(schema);
  const plain = new Schema(schema.fields.map(plainField), schema.metadata);
  plainSchemas.set(schema, plain);
  return plain;
}

export function checkSchema(schema: Schema): void {
  let count = 0;
  const checkFields = (fields: readonly Field[], path: string, depth: number): void => {
    const names = new Set<string>();
    for (const field of fields) {
      const column = path === '' ? nameText(field.name) : `${path}.${nameText(field.name)}`;
      count++;
      if (count > COLUMNS_MAX) {
        throw new PolarisError(
          'BAD_SCHEMA',
          `A table may have at most ${COLUMNS_MAX} columns, nested ones included; column ${column} is one more.`,
        );
      }
      if (names.has(field.name)) throw new PolarisError('BAD_SCHEMA', `Column ${column} occurs twice; rename one.`);
      names.add(field.name);
      checkType(field, column, depth);
      checkFields(fieldsOf(field.type), column, depth + 1);
    }
  };
  checkFields(schema.fields, '', 1);
}

function checkType(field: Field, path: string, depth: number): void {
  if (depth > SCHEMA_DEPTH_MAX) {
    throw new PolarisError('BAD_SCHEMA', `Column ${path} has more than ${SCHEMA_DEPTH_MAX} levels of nesting.`);
  }
  const kind = kindOf(field.type);
  if (kind === null) {
    throw new PolarisError(
      'BAD_SCHEMA',
      `Column ${path} has the type ${typeText(field.type)}, which is not supported; cast it to another type.`,
    );
  }
  // Every row may refer to the same large nested value, so that a few bytes would decode to gigabytes.
  if (kind === 'dictionary' && !isLeaf(field.type.dictionary)) {
    throw new PolarisError(
      'BAD_SCHEMA',
      `Column ${path} is a dictionary of ${typeText(field.type.dictionary)}, which is not supported; write it without a dictionary.`,
    );
  }
}

function isLeaf(type: DataType): boolean {
  const kind = kindOf(type);
  return kind !== null && kind !== 'dictionary' && kind !== 'view' && fieldsOf(type).length === 0;
}
