/**
 * Writes Parquet: row groups of limited size, each sent as soon as it is full.
 *
 * hyparquet-writer appends to one growing buffer. Its position in that buffer is separate from the offset in the file,
 * so the bytes are taken after each row group and the buffer is reused: memory holds one row group, and about a hundred
 * bytes per column and row group for the footer. Statistics are omitted, since hyparquet-writer computes wrong ones for
 * unsigned integers and decimals.
 */
import type { DataType, Field, RecordBatch, Schema } from 'apache-arrow';
import { ByteWriter, ParquetWriter } from 'hyparquet-writer';
import { errorText, PolarisError } from '../../base/errors.ts';
import { MIB } from '../../base/units.ts';
import { batchBytes, cutBatch } from '../arrow/batch-cutter.ts';
import { kindOf } from '../arrow/column-type.ts';
import { type Value, valuesOf } from '../arrow/column-values.ts';
import { plainBatch } from '../arrow/plain-columns.ts';
import type { BatchSource, ByteSource } from '../arrow/sources.ts';
import { requireSameSchema } from '../arrow/table-schema.ts';
import { arrowMetadata } from './arrow-types.ts';
import { readParquetSchema } from './parquet-schema.ts';
import { type ParquetColumn, passNull, toParquetColumn } from './parquet-types.ts';

/** Maximum rows and bytes of a row group. One row group is in memory at a time. */
export const PARQUET_GROUP_ROWS = 32_768;
export const PARQUET_GROUP_BYTES = 16 * MIB;

export async function* writeParquet(batches: BatchSource): ByteSource {
  let groups: RowGroupWriter | null = null;
  for await (const given of batches) {
    const batch = plainBatch(given);
    groups ??= new RowGroupWriter(batch.schema);
    requireSameSchema(groups.schema, batch.schema);
    for (const part of cutBatch(batch)) {
      const group = groups.add(part);
      if (group.byteLength > 0) yield group;
    }
  }
  if (groups === null) throw new PolarisError('BAD_SCHEMA', 'There is no batch, so the columns are unknown.');
  yield groups.end();
}

class RowGroupWriter {
  readonly schema: Schema;
  readonly #columns: readonly ParquetColumn[];
  readonly #bytes = new ByteWriter();
  readonly #writer: ParquetWriter;
  #group: RecordBatch[] = [];
  #groupRows = 0;
  #groupBytes = 0;

  constructor(schema: Schema) {
    this.schema = schema;
    this.#columns = schema.fields.map(toParquetColumn);
    if (this.#columns.length === 0)
      throw new PolarisError('BAD_SCHEMA', 'Parquet does not support tables without columns.');
    const root = { name: 'schema', num_children: this.#columns.length };
    const elements = [root, ...this.#columns.flatMap((column) => column.elements)];
    const kvMetadata = arrowMetadata(schema, (originals) => readParquetSchema({ schema: elements }, originals).schema);
    this.#writer = new ParquetWriter({
      writer: this.#bytes,
      schema: elements,
      statistics: false,
      ...(kvMetadata.length > 0 && { kvMetadata }),
      createdBy: 'polaris',
    });
  }

  /** Returns the bytes of the previous row group if it is full, and otherwise nothing. */
  add(batch: RecordBatch): Uint8Array {
    const bytes = batchBytes(batch);
    const isFull =
      this.#groupRows + batch.numRows > PARQUET_GROUP_ROWS || this.#groupBytes + bytes > PARQUET_GROUP_BYTES;
    const ready = isFull ? this.#flush() : new Uint8Array(0);
    this.#group.push(batch);
    this.#groupRows += batch.numRows;
    this.#groupBytes += bytes;
    return ready;
  }

  end(): Uint8Array {
    const last = this.#flush();
    this.#writer.finish();
    return Buffer.concat([last, this.#take()]);
  }

  #flush(): Uint8Array {
    const group = this.#group;
    if (this.#groupRows === 0) return new Uint8Array(0);
    [this.#group, this.#groupRows, this.#groupBytes] = [[], 0, 0];
    const columnData = this.schema.fields.map((field, at) => ({
      name: field.name,
      data: columnOf(group, at, this.#columns[at]!),
      offsetIndex: false,
      // A dictionary of hyparquet-writer has 0 for -0.
      ...(hasFloats(field.type) ? { encoding: 'PLAIN' as const } : {}),
    }));
    try {
      this.#writer.write({ columnData, rowGroupSize: PARQUET_GROUP_ROWS });
    } catch (error) {
      // For example, a timestamp in seconds that exceeds the range of milliseconds.
      throw new PolarisError('BAD_DATA', `A value cannot be written to Parquet: ${errorText(error)}.`, {
        cause: error,
      });
    }
    return this.#take();
  }

  /** Copies the written bytes, since the buffer is reused. */
  #take(): Uint8Array {
    const bytes = this.#bytes.getBytes().slice();
    this.#bytes.index = 0;
    return bytes;
  }
}

function hasFloats(type: DataType): boolean {
  return kindOf(type) === 'float' || ((type.children ?? []) as Field[]).some((field) => hasFloats(field.type));
}

function columnOf(group: readonly RecordBatch[], at: number, { write }: ParquetColumn): Value[] {
  return group.flatMap((batch) => valuesOf(batch.data.children[at]!).map(passNull(write)));
}
