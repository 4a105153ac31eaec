/**
 * The columns of outputs that this process has stored. A result needs those of all its outputs before its first row, and
 * reading a footer verifies a whole piece.
 *
 * A hash names its content, so an entry never becomes stale.
 */
import { LRUCache } from 'lru-cache';
import type { BlobHash } from '../../base/tables/handle.ts';
import type { ArrowFile } from '../arrow/arrow-file.ts';

export type StoredColumns = Pick<ArrowFile, 'schema' | 'valued'>;

/** Columns in all entries, nested ones included. They take about 4 MB. */
const COLUMNS_KEPT = 8_192;

const columnsByHash = new LRUCache<BlobHash, StoredColumns>({
  maxSize: COLUMNS_KEPT,
  sizeCalculation: ({ schema }) => 1 + sizeOf(schema.fields) + metadataSize(schema.metadata),
});

export function noteColumns(hash: BlobHash, { schema, valued }: StoredColumns): void {
  columnsByHash.set(hash, { schema, valued });
}

export function notedColumns(hash: BlobHash): StoredColumns | undefined {
  return columnsByHash.get(hash);
}

/** Job code chooses names and metadata, so this many of their characters count as another column. */
const COLUMN_CHARACTERS = 256;

function sizeOf(fields: ArrowFile['schema']['fields']): number {
  let size = 0;
  for (const { name, type, metadata } of fields)
    size += 1 + Math.floor(name.length / COLUMN_CHARACTERS) + metadataSize(metadata) + sizeOf(type.children ?? []);
  return size;
}

function metadataSize(metadata: ReadonlyMap<string, string>): number {
  return Math.floor(JSON.stringify([...metadata]).length / COLUMN_CHARACTERS);
}
