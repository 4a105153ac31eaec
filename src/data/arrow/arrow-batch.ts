/**
 * Arrow batch: converts the body of a message into columns, without copying and without trusting it.
 *
 * apache-arrow trusts its input: decreasing offsets, buffers beyond the body or indices beyond the dictionary give
 * wrong values, or crash the process later. So its reader never gets these bytes. The columns are created here as views
 * of the body, after each buffer has been checked against the number of rows.
 *
 * Only unaligned buffers, dictionaries and views are copied (see `plain-columns.ts`).
 *
 * Invariant: reading any value of a column stays inside the column's buffers.
 */
import { isAscii, isUtf8 } from 'node:buffer';
import type { Data, DataType, FixedSizeBinary, FixedSizeList, RecordBatch } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import { WHOLE_BATCH_BYTES_MAX } from '../../base/limits.ts';
import { MIB } from '../../base/units.ts';
import type { ArrowMessage } from './arrow-message.ts';
import type { WireColumn, WireSchema } from './arrow-schema.ts';
import { type BatchParts, type ColumnNode, MessageParts, rowsOf } from './batch-parts.ts';
import { type LargeBody, sliceParts } from './batch-slicer.ts';
import { isBitSet } from './bits.ts';
import { batchOf, makeColumn } from './column-builder.ts';
import { bitsOf, isLarge, kindOf, nameText } from './column-type.ts';
import { type Budget, batchBudget, gather, gatherBytes, spend, VIEW_BYTES, viewReader } from './plain-columns.ts';
import { UUID_BYTES, UUID_CHARACTERS, uuidText } from './uuid.ts';

const DICTIONARY = { id: 0, data: 1, isDelta: 2 } as const;

/** Reads the batches of one stream or file, and holds its dictionaries. */
export class BatchReader {
  readonly wire: WireSchema;
  readonly #dictionaries = new Map<bigint, Data[]>();
  readonly #dictionaryColumns = new Map<bigint, WireColumn>();
  #dictionaryBytes = 0;

  constructor(wire: WireSchema) {
    this.wire = wire;
    this.#findDictionaries(wire.columns);
  }

  #findDictionaries(columns: readonly WireColumn[]): void {
    for (const column of columns) {
      if (column.dictionary !== null) this.#dictionaryColumns.set(column.dictionary.id, column);
      this.#findDictionaries(column.children);
    }
  }

  readBatch(message: ArrowMessage, body: Uint8Array): RecordBatch {
    const budget = batchBudget();
    return this.#batchOf(message, new MessageParts(message.header, body, budget), budget);
  }

  /** Reads the rows `[from, to)` of an uncompressed batch whose body is not in memory, in slices of batch size. */
  async *readSlices(message: ArrowMessage, body: LargeBody, from = 0, to?: number): AsyncGenerator<RecordBatch> {
    const rows = rowsOf(message.header, body.bytes);
    // Slice at multiples of 8 rows, which keeps bitmaps byte-aligned, unless 8 rows are too large for a slice.
    const step = Math.max(1, 8 * Math.floor((rows * SLICE_BYTES) / body.bytes / 8));
    for (let start = from; start < (to ?? rows); start += step) {
      const budget = batchBudget();
      const end = Math.min(to ?? rows, start + step);
      const parts = await sliceParts({ table: message.header, body, columns: this.wire.columns }, [start, end], budget);
      yield this.#batchOf(message, parts, budget);
    }
  }

  #batchOf(message: ArrowMessage, parts: BatchParts, budget: Budget): RecordBatch {
    const columns = new ColumnReader({ parts, dictionaries: this.#dictionaries, budget });
    const children = this.wire.columns.map((column) => columns.read(column, columns.rows));
    columns.requireEnd();
    const { schema } = this.wire;
    schema.fields.forEach((field, at) => {
      if (field.nullable || children[at]!.nullCount === 0) return;
      throw message.header.buffer.error(`column ${nameText(field.name)} is declared not null but contains nulls`);
    });
    return batchOf(schema, children, columns.rows);
  }

  /** Replaces the dictionary with this id or, for a delta, appends to it. */
  readDictionary(message: ArrowMessage, body: Uint8Array): void {
    const { header } = message;
    const id = header.id(DICTIONARY.id);
    const column = this.#dictionaryColumns.get(id);
    const table = header.table(DICTIONARY.data);
    if (column === undefined || table === null) throw header.buffer.error(`no column has the dictionary ${id}`);
    const budget = batchBudget();
    const parts = new MessageParts(table, body, budget);
    const columns = new ColumnReader({ parts, dictionaries: this.#dictionaries, budget });
    const values = columns.read({ ...column, layout: column.valueLayout, dictionary: null }, columns.rows);
    columns.requireEnd();
    const before = header.flag(DICTIONARY.isDelta) ? (this.#dictionaries.get(id) ?? []) : [];
    // Each chunk has an overhead, and a delta may be empty.
    this.#dictionaryBytes += body.byteLength + CHUNK_BYTES;
    if (this.#dictionaryBytes > WHOLE_BATCH_BYTES_MAX) {
      throw new PolarisError(
        'BATCH_TOO_LARGE',
        `${message.what}: the dictionaries have more than ${WHOLE_BATCH_BYTES_MAX} bytes.`,
      );
    }
    this.#dictionaries.set(id, [...before, values]);
  }
}

/** Memory of one slice of a large batch. */
const SLICE_BYTES = 16 * MIB;
/** Upper bound for the overhead of one dictionary chunk. It also limits their number to some thousands. */
const CHUNK_BYTES = 16 * 1024;

interface BatchSourceParts {
  readonly parts: BatchParts;
  readonly dictionaries: ReadonlyMap<bigint, readonly Data[]>;
  readonly budget: Budget;
}

type Base = Parameters<typeof makeColumn>[0];

/** Reads nodes and buffers in the order of the format: column by column, depth first. */
class ColumnReader {
  readonly rows: number;
  readonly #parts: BatchParts;
  readonly #dictionaries: BatchSourceParts['dictionaries'];
  readonly #budget: Budget;

  constructor({ parts, dictionaries, budget }: BatchSourceParts) {
    this.#parts = parts;
    this.rows = parts.rows;
    this.#dictionaries = dictionaries;
    this.#budget = budget;
  }

  #error(why: string): PolarisError {
    return this.#parts.error(why);
  }

  requireEnd(): void {
    this.#parts.requireEnd();
  }

  /** Reads a column that must have exactly `rows` rows. */
  read(column: WireColumn, rows: number): Data {
    const data = this.#readAny(column);
    if (data.length === rows) return data;
    throw this.#error(`column ${column.path} has ${data.length} rows instead of ${rows}`);
  }

  /** Reads a child column, which may have more rows than its parent uses. */
  #readAtLeast(column: WireColumn, rows: number): Data {
    const data = this.#readAny(column);
    if (data.length >= rows) return data.length === rows ? data : data.slice(0, rows);
    throw this.#error(`column ${column.path} has ${data.length} rows instead of ${rows}`);
  }

  #readAny(column: WireColumn): Data {
    const { length, nullCount } = this.#nextNode(column);
    const { type } = column.field;
    if (kindOf(type) === 'null' && column.layout === 'plain') return makeColumn({ type, length, nullCount: length });
    const base = { length, ...this.#validity(column, length, nullCount) };
    if (column.layout === 'dictionary') return this.#dictionaryColumn(column, base);
    if (column.layout === 'view') return this.#viewColumn(column, base);
    return this.#plainColumn(column, { type, ...base });
  }

  #plainColumn(column: WireColumn, base: Base): Data {
    const { type, length } = base;
    if (column.isUuid) return this.#uuidColumn(column, base);
    switch (kindOf(type)) {
      case 'bool':
        return makeColumn({ ...base, data: this.#nextBytes(column, Math.ceil(length / 8)) });
      case 'utf8':
      case 'binary':
        return this.#byteStrings(column, base);
      case 'fixed-binary':
        return makeColumn({ ...base, data: this.#nextBytes(column, length * (type as FixedSizeBinary).byteWidth) });
      case 'list':
      case 'map':
        return this.#listColumn(column, base);
      case 'fixed-list': {
        const child = this.#readAtLeast(column.children[0]!, length * (type as FixedSizeList).listSize);
        return makeColumn({ ...base, child });
      }
      case 'struct':
        return makeColumn({ ...base, children: column.children.map((child) => this.#readAtLeast(child, length)) });
      case 'decimal':
        if (column.narrowBits !== null) {
          const stored = this.#nextBytes(column, (length * column.narrowBits) / 8);
          return makeColumn({ ...base, data: widened(stored, column.narrowBits, length) });
        }
        return makeColumn({ ...base, data: this.#nextNumbers(column, type, length) });
      default:
        return makeColumn({ ...base, data: this.#nextNumbers(column, type, length) });
    }
  }

  #nextNode(column: WireColumn): ColumnNode {
    return this.#parts.nextNode(column);
  }

  #nextBytes(column: WireColumn, bytes: number): Uint8Array {
    return this.#parts.nextBytes(column, bytes);
  }

  #nextNumbers(column: WireColumn, type: DataType, length: number): ArrayBufferView {
    const bytes = this.#nextBytes(column, (length * bitsOf(type)) / 8);
    return asNumbers(type.ArrayType as NumbersConstructor, bytes.subarray(0, (length * bitsOf(type)) / 8));
  }

  #validity(column: WireColumn, length: number, nullCount: number): Pick<Base, 'nullCount' | 'nullBitmap'> {
    const bits = this.#nextBytes(column, nullCount === 0 ? 0 : Math.ceil(length / 8));
    // The count in the message is untrusted. -1 makes apache-arrow count the nulls when needed.
    return nullCount === 0 ? { nullCount: 0 } : { nullCount: -1, nullBitmap: bits };
  }

  /** Returns the offsets of a column. `#requireOffsets` checks them. */
  #offsets(column: WireColumn, length: number): Int32Array | BigInt64Array {
    const large = isLarge(column.field.type);
    const bytes = this.#nextBytes(column, length === 0 ? 0 : (length + 1) * (large ? 8 : 4));
    // Writers may omit the single offset of a column without rows.
    if (length === 0) return large ? new BigInt64Array(1) : new Int32Array(1);
    const own = bytes.subarray(0, (length + 1) * (large ? 8 : 4));
    return asNumbers((large ? BigInt64Array : Int32Array) as NumbersConstructor, own) as Int32Array | BigInt64Array;
  }

  #requireOffsets(column: WireColumn, offsets: Int32Array | BigInt64Array, end: number): void {
    if (!ascends(offsets)) throw this.#error(`the offsets of column ${column.path} decrease`);
    const last = offsets.at(-1)!;
    if (last > end) throw this.#error(`the offsets of column ${column.path} reach ${last} of ${end}`);
  }

  #byteStrings(column: WireColumn, base: Base): Data {
    const valueOffsets = this.#offsets(column, base.length);
    const data = this.#nextBytes(column, 0);
    this.#requireOffsets(column, valueOffsets, data.byteLength);
    const made = makeColumn({ ...base, valueOffsets, data });
    if (kindOf(base.type) === 'utf8') this.#requireText(column, made);
    return made;
  }

  /**
   * Invalid UTF-8 would be silently replaced when the text is decoded. The whole column is checked first, which is
   * fast.
   */
  #requireText(column: WireColumn, data: Data): void {
    const { values, valueOffsets, length } = data;
    const [start, end] = [Number(valueOffsets[0]), Number(valueOffsets[length])];
    const all = values.subarray(start, end);
    if (isAscii(all) || (isUtf8(all) && startsCharacters(values, valueOffsets, end))) return;
    for (let row = 0; row < length; row++) {
      const text = values.subarray(Number(valueOffsets[row]), Number(valueOffsets[row + 1]));
      if (isUtf8(text) || !data.getValid(row)) continue;
      throw this.#error(`row ${row + 1} of column ${column.path} is not UTF-8`);
    }
  }

  #uuidColumn(column: WireColumn, base: Base): Data {
    const { length } = base;
    const stored = this.#nextBytes(column, length * UUID_BYTES);
    spend(this.#budget, length * UUID_CHARACTERS);
    const data = Buffer.alloc(length * UUID_CHARACTERS);
    for (let row = 0; row < length; row++)
      data.write(uuidText(stored.subarray(row * UUID_BYTES, (row + 1) * UUID_BYTES)), row * UUID_CHARACTERS, 'latin1');
    const valueOffsets = Int32Array.from({ length: length + 1 }, (_, row) => row * UUID_CHARACTERS);
    return makeColumn({ ...base, valueOffsets, data: new Uint8Array(data.buffer, data.byteOffset, data.byteLength) });
  }

  #listColumn(column: WireColumn, base: Base): Data {
    const valueOffsets = this.#offsets(column, base.length);
    const child = this.#readAny(column.children[0]!);
    this.#requireOffsets(column, valueOffsets, child.length);
    return makeColumn({ ...base, valueOffsets, child });
  }

  #dictionaryColumn(column: WireColumn, base: Omit<Base, 'type'>): Data {
    const { id, indices: type } = column.dictionary!;
    const indices = makeColumn({ type, ...base, data: this.#nextNumbers(column, type, base.length) });
    const chunks = this.#dictionaries.get(id) ?? [];
    const count = chunks.reduce((sum, chunk) => sum + chunk.length, 0);
    for (let row = 0; row < base.length; row++) {
      const index = indices.values[row]!;
      if ((index >= 0 && index < count) || !indices.getValid(row)) continue;
      throw this.#error(
        `row ${row + 1} of column ${column.path} has index ${index}, but the dictionary has ${count} values`,
      );
    }
    return gather(column.field.type, { indices, chunks, budget: this.#budget });
  }

  #viewColumn(column: WireColumn, base: Omit<Base, 'type'>): Data {
    const views = this.#nextBytes(column, base.length * VIEW_BYTES);
    const buffers = Array.from({ length: this.#parts.nextVariadicCount(column) }, () => this.#nextBytes(column, 0));
    const read = viewReader(views, buffers);
    const { type } = column.field;
    const { nullBitmap } = base;
    const made = gatherBytes(type, {
      length: base.length,
      budget: this.#budget,
      bytesAt: (row) => {
        if (nullBitmap !== undefined && !isBitSet(nullBitmap, row)) return null;
        const bytes = read(row);
        if (bytes === null)
          throw this.#error(`row ${row + 1} of column ${column.path} is outside the column's buffers`);
        return bytes;
      },
    });
    if (kindOf(type) === 'utf8') this.#requireText(column, made);
    return made;
  }
}

/** Decimals of 32 or 64 bits as 128 bits, in 32-bit words. */
function widened(stored: Uint8Array, bits: 32 | 64, length: number): Uint32Array {
  const view = new DataView(stored.buffer, stored.byteOffset, stored.byteLength);
  const words = new Uint32Array(length * 4);
  for (let row = 0; row < length; row++) {
    const low = view.getInt32((row * bits) / 8, true);
    const high = bits === 64 ? view.getInt32(row * 8 + 4, true) : low >> 31;
    words.set([low, high, high >> 31, high >> 31], row * 4);
  }
  return words;
}

type Numbers = ArrayBufferView & ArrayLike<number | bigint> & Iterable<number | bigint>;
interface NumbersConstructor {
  readonly BYTES_PER_ELEMENT: number;
  new (buffer: ArrayBufferLike, offset: number, length: number): Numbers;
}

/** Interprets the bytes as numbers, without a copy if they are aligned. */
function asNumbers(Numbers: NumbersConstructor, bytes: Uint8Array): Numbers {
  const aligned = bytes.byteOffset % Numbers.BYTES_PER_ELEMENT === 0 ? bytes : bytes.slice();
  return new Numbers(aligned.buffer, aligned.byteOffset, aligned.byteLength / Numbers.BYTES_PER_ELEMENT);
}

/** Whether no offset is negative, or lower than the one before it. */
function ascends(offsets: Int32Array | BigInt64Array): boolean {
  for (let row = 1; row < offsets.length; row++) if (offsets[row]! < offsets[row - 1]!) return false;
  return offsets[0]! >= 0;
}

/** Whether all offsets are at character boundaries, given that the whole buffer is valid UTF-8. */
function startsCharacters(values: Uint8Array, offsets: Int32Array | BigInt64Array, end: number): boolean {
  for (let row = 0; row < offsets.length; row++) {
    const at = Number(offsets[row]);
    if (at < end && (values[at]! & 0xc0) === 0x80) return false;
  }
  return true;
}
