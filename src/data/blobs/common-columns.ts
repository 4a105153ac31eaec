/**
 * The columns of a result whose outputs may each have others (data/rows/row-shape.ts, data/arrow/table-shape.ts).
 *
 * Loaded on demand, because it needs Arrow.
 */

import type { Field, RecordBatch, Schema } from 'apache-arrow';
import type { BlobHash, SchemaHash } from '../../base/tables/handle.ts';
import { fieldsOf } from '../arrow/column-type.ts';
import { sameSchema } from '../arrow/table-schema.ts';
import { reshaped, TableShape } from '../arrow/table-shape.ts';
import { allColumns } from '../arrow/valued-columns.ts';
import { exactSchema, hasExactColumn, isExact, readsAlike, withExactColumn, withExactOf } from '../rows/exact-rows.ts';
import { hasOriginals, withOriginals } from '../rows/original-rows.ts';
import { fitted, isInferred } from '../rows/row-batches.ts';
import { RowShape } from '../rows/row-shape.ts';
import { withMixedValues } from '../rows/shown-columns.ts';
import { isMixed } from '../rows/shown-fields.ts';
import { BLOB_SOCKETS_MAX } from './blob-peers.ts';
import type { BlobSource } from './replicated-blob-store.ts';
import { notedColumns, type StoredColumns } from './stored-columns.ts';
import { arrowFileOf } from './stored-table.ts';

interface Stored {
  readonly hash: BlobHash;
  readonly bytes?: number;
  readonly schema?: SchemaHash;
}

/**
 * Footers read concurrently: one per connection to a peer. Thousands may be read before the first row is sent, and each
 * waits for a disk or another node.
 */
const FOOTERS_AT_ONCE = BLOB_SOCKETS_MAX;

/**
 * Reads the footer of each output, or only the first if the handles say that all have its columns. Returns null if
 * there is no output.
 *
 * @throws PolarisError BLOB_MISSING, BAD_SCHEMA
 */
export async function commonColumns(blobStore: BlobSource, outputs: Iterable<Stored>): Promise<Schema | null> {
  const all = [...outputs];
  const areEqual = haveOneSchema(all);
  let rows: RowShape | null = null;
  let tables = new TableShape();
  const exact: Schema[] = [];
  for await (const { schema, valued } of footersOf(blobStore, all)) {
    if (isInferred(schema)) {
      rows ??= new RowShape();
      rows.addFields(schema.fields);
      if (isExact(schema)) exact.push(schema);
    } else if (areEqual) return schema;
    else tables = tables.withTable(schema, valued ?? allColumns(schema.fields));
  }
  const common = rows?.schema();
  if (common === undefined || exact.length === 0) return common ?? tables.schema;
  const needsColumn = exact.some((own) => hasExactColumn(own) || !readsAlike(own, common));
  return exactSchema(needsColumn ? withExactColumn(common) : common);
}

/** Returns true if any selection of these outputs has the same columns as all of them. */
export async function haveEqualColumns(blobStore: BlobSource, outputs: readonly Stored[]): Promise<boolean> {
  let first: Schema | undefined;
  for await (const { schema } of footersOf(blobStore, outputs)) {
    if (!isInferred(schema)) return haveOneSchema(outputs);
    first ??= schema;
    if (!sameSchema(first, schema)) return false;
  }
  return true;
}

export function haveOneSchema(outputs: readonly Stored[]): boolean {
  return outputs.every(({ schema }) => schema === outputs[0]?.schema);
}

/** Gives a batch of an output the columns that `commonColumns` has found. @throws PolarisError BAD_SCHEMA */
export function withColumns(batch: RecordBatch, common: Schema): RecordBatch {
  if (!isInferred(batch.schema)) return reshaped(batch, common);
  const own = hasOriginals(batch) && !hasSameTypes(batch.schema, common) ? withOriginals(batch) : batch;
  return withExactOf(own, fitted(own, common), withMixedValues);
}

/** Text that becomes part of a mixed column keeps its Arrow type, so the marks count too. */
function hasSameTypes(own: Schema, common: Schema): boolean {
  const hasSameText = (field: Field, other: Field): boolean =>
    isMixed(field) === isMixed(other) &&
    fieldsOf(field.type).every((child, at) => hasSameText(child, fieldsOf(other.type)[at]!));
  return sameSchema(own, common) && own.fields.every((field, at) => hasSameText(field, common.fields[at]!));
}

async function* footersOf(blobStore: BlobSource, all: readonly Stored[]): AsyncGenerator<StoredColumns> {
  const columnsOf = async ({ hash, bytes }: Stored): Promise<StoredColumns> => {
    // Each output is opened, so that a missing one is an error before the response begins.
    const blob = await blobStore.open(hash, bytes);
    return notedColumns(hash) ?? arrowFileOf(blob);
  };
  for (let at = 0, count = 1; at < all.length; at += count, count = FOOTERS_AT_ONCE) {
    yield* await Promise.all(all.slice(at, at + count).map(columnsOf));
  }
}
