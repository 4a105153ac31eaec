/**
 * Validates requests about streams.
 */

import type { IncomingHttpHeaders } from 'node:http';
import { z } from 'zod';
import { PolarisError } from '../../base/errors.ts';
import { ID_LENGTH_MAX } from '../../base/limits.ts';
import { MIB } from '../../base/units.ts';
import {
  type Append,
  COLUMN_CHANGES_MAX,
  COLUMN_NAME_BYTES_MAX,
  COLUMN_TYPES,
  type ColumnChange,
  type Retention,
} from '../../state/model/stream-types.ts';
import { handleSchema, nameSchema, READING_FIELDS } from '../datasets/dataset-schema.ts';
import { consistencySchema, flagSchema } from '../request/query-parameters.ts';
import { naturalSchema as natural, parameterSchema, parse } from '../request/request-schema.ts';

/** Appends up to this size are held in memory, and share a blob with others. */
export const APPEND_BYTES_SMALL = 1 * MIB;

const ID_RULE = `must have 1 to ${ID_LENGTH_MAX} of A-Z a-z 0-9 . _ -`;
const ID = new RegExp(`^[A-Za-z0-9._-]{1,${ID_LENGTH_MAX}}$`);
const idSchema = z.string('must be a string').regex(ID, ID_RULE);
const ROW = /^\d{1,16}$/;

/** @throws PolarisError BAD_REQUEST */
export function parseStreamName(text: unknown): string {
  return parse(nameSchema, text, 'the name of the stream');
}

/** @throws PolarisError BAD_REQUEST */
export function parseReaderName(text: unknown): string {
  return parse(idSchema, text, 'the name of the reader');
}

export const appendQuerySchema = z.strictObject(READING_FIELDS);

/** Who appends, and the number of the append. @throws PolarisError BAD_REQUEST */
export function parseProducer(headers: IncomingHttpHeaders): Omit<Append, 'rows'> {
  const { 'polaris-producer': producer, 'polaris-sequence': sequence } = headers;
  if (producer === undefined && sequence === undefined) return { producer: null, sequence: 0 };
  if (typeof producer !== 'string' || !ID.test(producer)) {
    throw new PolarisError('BAD_REQUEST', `polaris-producer ${ID_RULE}`);
  }
  if (typeof sequence !== 'string' || !/^[1-9]\d{0,14}$/.test(sequence)) {
    throw new PolarisError(
      'BAD_REQUEST',
      'polaris-sequence must be 1 for the first append of a producer, then 2, 3, …',
    );
  }
  return { producer, sequence: Number(sequence) };
}

/** Appends that another node has stored. */
export const groupSchema = z.strictObject({
  stream: z.string('must be a string'),
  handle: handleSchema,
  stamp: natural,
  appends: z.array(z.strictObject({ producer: idSchema.nullable(), sequence: natural, rows: natural })).min(1),
});

export const readQuerySchema = z.strictObject({
  consistency: consistencySchema,
  from: parameterSchema
    .refine((text) => text === 'first' || text === 'end' || ROW.test(text), 'must be first, end or the number of a row')
    .optional(),
  follow: flagSchema,
  reader: idSchema.optional(),
});

/** Without `from`, a read begins where its reader is. */
export type ReadRowsQuery = z.infer<typeof readQuerySchema>;

const limit = natural.min(1).nullable().optional();
const columnName = z
  .string('must be a string')
  .refine(
    (name) => name !== '' && Buffer.from(name).toString() === name && Buffer.byteLength(name) <= COLUMN_NAME_BYTES_MAX,
    `must be text of 1 to ${COLUMN_NAME_BYTES_MAX} bytes`,
  );
const column = z.strictObject({
  name: columnName,
  type: z.enum(COLUMN_TYPES, `must be one of ${COLUMN_TYPES.join(', ')}`),
});
const addColumns = z
  .array(column, 'must be a list')
  .max(COLUMN_CHANGES_MAX)
  .refine((columns) => new Set(columns.map(({ name }) => name)).size === columns.length, 'must name each column once');
export const streamChangesSchema = z.strictObject({
  maxAgeMs: limit,
  maxBytes: limit,
  addColumns: addColumns.optional(),
});

export interface StreamChanges {
  readonly retention: Partial<Retention>;
  readonly columns: readonly Pick<ColumnChange, 'name' | 'type'>[];
}

/** @throws PolarisError BAD_REQUEST */
export function parseChanges(body: unknown): StreamChanges {
  const { maxAgeMs, maxBytes, addColumns: columns = [] } = parse(streamChangesSchema, body ?? {}, 'the body');
  return {
    retention: { ...(maxAgeMs !== undefined && { maxAgeMs }), ...(maxBytes !== undefined && { maxBytes }) },
    columns,
  };
}

export const positionSchema = z.strictObject({ row: natural });
