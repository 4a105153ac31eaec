/**
 * Parquet pages: decodes the levels and values of a page.
 *
 * hyparquet decodes the header. Every count and length in it is checked against the column and the size of the page.
 */
import { crc32 } from 'node:zlib';
import type { ColumnMetaData, PageHeader } from 'hyparquet';
import { parquetHeader } from 'hyparquet/src/column.js';
import { decompress } from './block-codecs.ts';
import type { LeafNode } from './parquet-schema.ts';
import { type MemoryBudget, parquetError, type StoredValues, viewOf } from './stored-values.ts';
import { checkThrift } from './thrift.ts';
import {
  allocate,
  booleanRuns,
  decodeRuns,
  deltaNumbers,
  deltaStrings,
  dictionaryValues,
  plainValues,
  splitValues,
} from './value-encodings.ts';

/** A page, or the part of a column that belongs to some rows. A slot is a value, a null or an empty list. */
export interface Slots<Values> {
  /** One definition level per slot; empty if the column has no nulls. */
  readonly definitions: Uint8Array;
  /** One repetition level per slot; empty if the column is not in a list. */
  readonly repetitions: Uint8Array;
  /** The values that are not null. */
  readonly values: Values;
  readonly slots: number;
}
export type DecodedPage = Slots<StoredValues>;

/**
 * Parses the header at the start of the bytes.
 * @throws PolarisError BAD_DATA if it is damaged or continues after them.
 */
export function readPageHeader(bytes: Uint8Array): { header: PageHeader; headerBytes: number } {
  const headerBytes = checkThrift(bytes);
  return { header: parquetHeader({ view: viewOf(bytes), offset: 0 }), headerBytes };
}

/** The number of these definition levels that are at least `least`. */
export function countFrom(definitions: Uint8Array, least: number): number {
  let count = 0;
  for (let slot = 0; slot < definitions.length; slot++) if (definitions[slot]! >= least) count++;
  return count;
}

interface ColumnInfo {
  readonly meta: ColumnMetaData;
  readonly leaf: LeafNode;
  readonly budget: MemoryBudget;
}

/**
 * Decodes the pages of one column, and holds its dictionary. What it allocates besides a page is taken from the budget.
 */
export class PageDecoder {
  readonly #column: ColumnInfo;
  #dictionary: StoredValues | null = null;

  constructor(column: ColumnInfo) {
    this.#column = column;
  }

  /** @param slotsMax Values that the column still needs. @returns null for a page without values of the column. */
  decode(page: Uint8Array, header: PageHeader, slotsMax: number): DecodedPage | null {
    // The checksum is optional, and is stored as a signed integer.
    if (header.crc !== undefined && crc32(page) !== header.crc >>> 0)
      throw new Error('a page does not match its checksum');
    switch (header.type) {
      case 'DICTIONARY_PAGE':
        this.#dictionaryPage(page, header);
        return null;
      case 'DATA_PAGE':
        return this.#dataPage(page, header, slotsMax);
      case 'DATA_PAGE_V2':
        return this.#dataPageV2(page, header, slotsMax);
      default:
        // Index pages are not used.
        return null;
    }
  }

  #dictionaryPage(page: Uint8Array, header: PageHeader): void {
    const { meta, leaf, budget } = this.#column;
    const count = requireCount(header.dictionary_page_header?.num_values, 2 ** 31);
    const bytes = decompress(meta.codec, page, header.uncompressed_page_size);
    this.#dictionary = plainValues({ bytes, count, leaf, budget });
  }

  #dataPage(page: Uint8Array, header: PageHeader, slotsMax: number): DecodedPage {
    const { meta, leaf } = this.#column;
    const slots = requireCount(header.data_page_header?.num_values, slotsMax);
    const bytes = decompress(meta.codec, page, header.uncompressed_page_size);
    let at = 0;
    const levels = (most: number): Uint8Array => {
      if (most === 0) return NO_BYTES;
      const length = viewOf(bytes.subarray(at)).getUint32(0, true);
      const start = at + 4;
      at = start + length;
      return this.#levels(bytes.subarray(start, at), most, slots);
    };
    const repetitions = levels(leaf.repetition);
    const definitions = levels(leaf.present);
    const values = this.#values(bytes.subarray(at), header, { definitions, slots });
    return { repetitions, definitions, values, slots };
  }

  /** The levels precede the compressed part, and the header has their lengths. */
  #dataPageV2(page: Uint8Array, header: PageHeader, slotsMax: number): DecodedPage {
    const { meta, leaf } = this.#column;
    const own = header.data_page_header_v2;
    if (own === undefined) throw parquetError('a page has no valid header');
    const slots = requireCount(own.num_values, slotsMax);
    const repetitionBytes = own.repetition_levels_byte_length;
    const levelBytes = repetitionBytes + own.definition_levels_byte_length;
    if (!(repetitionBytes >= 0 && levelBytes >= repetitionBytes && levelBytes <= page.byteLength)) {
      throw parquetError(`a page has an invalid size of its levels: ${levelBytes} bytes`);
    }
    const repetitions = this.#levels(page.subarray(0, repetitionBytes), leaf.repetition, slots);
    const definitions = this.#levels(page.subarray(repetitionBytes, levelBytes), leaf.present, slots);
    const codec = own.is_compressed === false ? 'UNCOMPRESSED' : meta.codec;
    const length = header.uncompressed_page_size - levelBytes;
    if (length < 0) throw parquetError('a page is shorter than its levels');
    // A page of nulls has no compressed part, although some codecs encode empty input as several bytes.
    const bytes = length === 0 ? NO_BYTES : decompress(codec, page.subarray(levelBytes), length);
    return { repetitions, definitions, values: this.#values(bytes, header, { definitions, slots }), slots };
  }

  #levels(bytes: Uint8Array, most: number, slots: number): Uint8Array {
    if (most === 0) return NO_BYTES;
    const levels = allocate(this.#column.budget, slots);
    const highest = decodeRuns(bytes, 32 - Math.clz32(most), levels);
    if (highest > most) throw parquetError(`a level is ${highest}, but the highest is ${most}`);
    return levels;
  }

  #values(bytes: Uint8Array, header: PageHeader, page: Pick<DecodedPage, 'definitions' | 'slots'>): StoredValues {
    const { leaf, budget } = this.#column;
    const count = leaf.present === 0 ? page.slots : countFrom(page.definitions, leaf.present);
    const encoded = { bytes, count, leaf, budget };
    const isVersion1 = header.type === 'DATA_PAGE';
    const encoding = (isVersion1 ? header.data_page_header : header.data_page_header_v2)?.encoding;
    switch (count === 0 ? 'PLAIN' : encoding) {
      case 'PLAIN':
        return plainValues(encoded);
      case 'PLAIN_DICTIONARY':
      case 'RLE_DICTIONARY':
        return dictionaryValues(encoded, this.#dictionary);
      case 'RLE':
        return booleanRuns(encoded, isVersion1);
      case 'DELTA_BINARY_PACKED':
        return deltaNumbers(encoded);
      case 'DELTA_LENGTH_BYTE_ARRAY':
      case 'DELTA_BYTE_ARRAY':
        return deltaStrings(encoded, encoding === 'DELTA_BYTE_ARRAY');
      case 'BYTE_STREAM_SPLIT':
        return splitValues(encoded);
      default:
        throw parquetError(`the encoding ${encoding} is not supported`);
    }
  }
}

/** Checks the number of values of a page. */
function requireCount(count: number | undefined, max: number): number {
  if (Number.isInteger(count) && count! >= 0 && count! <= max) return count!;
  throw parquetError(`a page has ${count} values; at most ${max} are possible`);
}

const NO_BYTES = new Uint8Array(0);
