/**
 * Joins many files into one table. It is sent as one Arrow stream, so the put is atomic, and any node can accept it.
 *
 * All files are first read for their columns and their notation of numbers and dates ("spellings"): one file may have
 * integers where the next has floats, or show what `1,200` means in another. Then they are read for their rows.
 *
 * Invariant: memory holds one batch and the columns of each file.
 */
import { randomUUID } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Data, DataType, Field, Null, type RecordBatch, Schema, Utf8 } from 'apache-arrow';
import { must } from '../../base/assert.ts';
import { errorText, PolarisError } from '../../base/errors.ts';
import { BLOB_BYTES_MAX } from '../../base/limits.ts';
import { writeArrowStream } from '../../data/arrow/arrow-stream.ts';
import { batchOf, dataOf } from '../../data/arrow/column-builder.ts';
import { fieldsOf, kindOf, typeText } from '../../data/arrow/column-type.ts';
import { valuesOf } from '../../data/arrow/column-values.ts';
import { type BatchSource, type ByteSource, rangeReader } from '../../data/arrow/sources.ts';
import { sameSchema } from '../../data/arrow/table-schema.ts';
import { commonType, converted } from '../../data/common-type.ts';
import { decodeText, isKnownCharset } from '../../data/decode-text.ts';
import { type FormatOptions, formatNamed, requireSheets } from '../../data/formats.ts';
import { readParquet } from '../../data/parquet/parquet-reader.ts';
import { type ReadWarnings, readWarnings } from '../../data/read-warnings.ts';
import { hasExactColumn, withExactColumn, withoutExact } from '../../data/rows/exact-rows.ts';
import { withKeysOf } from '../../data/rows/key-lists.ts';
import { withUnquoted } from '../../data/rows/shown-columns.ts';
import { hasSheetValues, hasWrittenJson, isOptional, optionalField } from '../../data/text/as-written.ts';
import { TableSpellings } from '../../data/text/column-spelling.ts';
import { parseTypes } from '../../data/text/parse-types.ts';
import { isMissing } from '../../data/text/spelled/words.ts';
import { spelledJson } from '../../data/text/spelled-json.ts';
import type { CellValue } from '../../data/text/spelled-values.ts';
import { cellDataType, excerpt, type GivenTypes, givenType, missingColumn } from '../../data/text/text-cells.ts';
import { asMixed, mixedField } from '../../data/xlsx/mixed-columns.ts';
import type { TableReading } from '../../protocol/api/table-reading.ts';
import { unreadable } from '../terminal/file-source.ts';
import { partitionKeys, type TableFile } from './table-files.ts';

/** Maximum warnings shown, since a thousand files of one export may all have the same one. */
const FILE_WARNINGS_SHOWN = 10;

/** The types that the values in the names of folders may have, narrowest first. */
const KEY_TYPES = ['int64', 'float64', 'bool'] as const;

interface JoinedFiles {
  /** Returns the table as an Arrow stream. May be called again. @throws PolarisError with the name of the file */
  read(): ByteSource;
  /** Returns the warnings. Call it after all rows were read. */
  warnings(): readonly string[];
}

type Options = Omit<FormatOptions, 'spoolPath' | 'spoolBytesMax'> & { readonly types: GivenTypes };

/** A file whose notation of numbers and dates has been recorded. */
interface Opened extends TableFile {
  readonly batches: () => BatchSource;
  readonly warnings: ReadWarnings;
}

/** A file whose columns are known. */
interface Part extends Opened {
  readonly schema: Schema;
  /** Columns without any value, whose type means nothing. */
  readonly empty: ReadonlySet<string>;
  /** For JSON, the keys that some object has as null. */
  readonly withNulls: ReadonlySet<string>;
  /** For JSON, whether the marks of its columns cannot tell which keys are missing. */
  readonly listsKeys: boolean;
  /** The partition keys in the file's path, such as `year=2026`, which apply to all its rows. */
  readonly keys: ReadonlyMap<string, string | null>;
}

/** @throws PolarisError BAD_SCHEMA, and any error of a file with its name */
export async function joinFiles(
  files: readonly TableFile[],
  { types, ...reading }: TableReading,
  charset: string | null,
): Promise<JoinedFiles> {
  if (charset !== null && !isKnownCharset(charset)) throw new PolarisError('USAGE', `--charset ${charset} is unknown`);
  const options = {
    ...reading,
    charset,
    types: parseTypes(types ?? null),
    suggestsDetect: true,
    isPart: true,
    marksValues: true,
  };
  const spellings = new TableSpellings();
  const opened: Opened[] = [];
  for (const file of files) opened.push(await openPart(file, options, spellings));
  const typed: Part[] = [];
  for (const file of opened) typed.push(await partOf(file, options));
  const noted = lackingColumns(typed);
  const parts = withNullKeys(typed, noted);
  const fields = await commonFields(parts, options, spellings, noted);
  const shown = new Schema([...fields, ...keyFields(parts, fields, options.types)]);
  const listsKeys = parts.some((part) => losesKeys(part, fields));
  const schema = listsKeys ? withExactColumn(shown) : shown;
  const unknown = Object.keys(options.types).find((name) => !schema.names.includes(name));
  if (unknown !== undefined && parts.some(hasCells)) throw missingColumn(unknown);
  async function* batches(): BatchSource {
    for (const part of parts) {
      const added = listsKeys ? shown.names.map(String).filter((name) => isFromPath(name, part, fields)) : [];
      try {
        for await (const batch of part.batches()) {
          const joined = fitted(withoutExact(batch), part, schema, options);
          yield listsKeys && part.format === 'jsonl' ? withKeysOf(batch, joined, added) : joined;
        }
      } catch (thrown) {
        throw inFile(part, thrown);
      }
    }
  }
  return {
    read: () => writeArrowStream(batches()),
    warnings() {
      const all = [...noted, ...parts.flatMap(({ path, warnings }) => warnings.all().map((one) => `${path}: ${one}`))];
      const more = all.length - FILE_WARNINGS_SHOWN;
      return more > 1 ? [...all.slice(0, FILE_WARNINGS_SHOWN), `${more} more warnings are not shown.`] : all;
    },
  };
}

async function openPart(file: TableFile, options: Options, spellings: TableSpellings): Promise<Opened> {
  try {
    const warnings = readWarnings();
    const batches = await readerOf(file, { ...options, ...warnings.listeners, spellings: spellings.part(file.path) });
    // A workbook records its spellings before its first batch. Its text cells have spellings only with these options.
    const hasSpellings = options.detect !== undefined || Object.keys(options.types).length > 0;
    if (file.format === 'xlsx' && hasSpellings) for await (const _ of batches()) break;
    return { ...file, batches, warnings };
  } catch (thrown) {
    throw inFile(file, thrown);
  }
}

async function partOf(file: Opened, options: Options): Promise<Part> {
  try {
    let schema: Schema | null = null;
    let empty: readonly string[] = [];
    const withNulls = new Set<string>();
    let listsKeys = false;
    for await (const stored of file.batches()) {
      listsKeys = hasExactColumn(stored.schema);
      const batch = withoutExact(stored);
      if (schema === null) empty = batch.schema.fields.map(({ name }) => name);
      schema = batch.schema;
      const columns = columnsOf(batch);
      empty = empty.filter((name) => !hasValues(columns.get(name)!, file, options));
      for (const field of schema.fields)
        if (!isOptional(field) && columns.get(field.name)!.nullCount > 0) withNulls.add(field.name);
      if (empty.length === 0 && file.format !== 'jsonl') break;
    }
    const keys = partitionKeys(file.path);
    return { ...file, schema: must(schema, 'a table has a batch'), empty: new Set(empty), withNulls, listsKeys, keys };
  } catch (thrown) {
    throw inFile(file, thrown);
  }
}

async function readerOf({ path, format: name }: TableFile, given: Options): Promise<() => BatchSource> {
  const format = must(formatNamed(name), 'all formats are read');
  requireSheets(format, given);
  if (name === 'parquet') return () => parquetBatches(path);
  const options = { ...given, spoolPath: join(tmpdir(), `polaris-${randomUUID()}`), spoolBytesMax: BLOB_BYTES_MAX };
  async function* bytes(): ByteSource {
    const text = { charset: given.charset ?? null, bytesMax: BLOB_BYTES_MAX };
    yield* format.isText === true ? decodeText(createReadStream(path), text) : createReadStream(path);
  }
  const read = (await format.infer?.(bytes(), options)) ?? ((source: ByteSource) => format.read(source, options));
  return () => read(bytes());
}

/** Reads a Parquet file in place, without the temporary copy that a request body needs. */
async function* parquetBatches(path: string): BatchSource {
  const file = await open(path);
  try {
    yield* readParquet(rangeReader(file), (await file.stat()).size);
  } finally {
    await file.close();
  }
}

function columnsOf({ schema, data }: RecordBatch): Map<string, Data> {
  return new Map(schema.fields.map(({ name }, at) => [name, data.children[at]!]));
}

/** An empty cell of CSV may be the empty text or null, and so may `NA` where missing values are detected. */
function hasValues(column: Data, file: TableFile, { detect, decimalMark }: Options): boolean {
  const { type, length, nullCount, valueOffsets } = column;
  if (nullCount === length || DataType.isNull(type)) return false;
  if (!hasCells(file) || kindOf(type) !== 'utf8') return true;
  if (detect === undefined && decimalMark === undefined) return valueOffsets[0] !== valueOffsets[length];
  return valuesOf(column).some((value) => value !== null && !isMissing(String(value).trim()));
}

/**
 * Columns are added over time, so older files may lack some. Unless one file has all of them, the files are different
 * tables; only the keys of JSON come and go.
 *
 * @returns warnings.
 * @throws PolarisError BAD_SCHEMA
 */
function lackingColumns(parts: readonly Part[]): string[] {
  const widest = parts.reduce((one, other) => (other.schema.fields.length > one.schema.fields.length ? other : one));
  const names = new Set(widest.schema.names);
  return parts.flatMap(({ path, format, schema }) => {
    if (format === 'jsonl' || schema.fields.length === 0) return [];
    const own = new Set(schema.names);
    const [extra, missing] = [[...own].find((name) => !names.has(name)), [...names].filter((name) => !own.has(name))];
    const list = missing.map((name) => excerpt(String(name)));
    if (extra === undefined)
      return missing.length === 0 ? [] : `${path} has no column ${list.join(', ')}; its rows have null there.`;
    const detail = `${path} has a column ${excerpt(String(extra))}, and ${widest.path} has ${list[0]} instead`;
    throw new PolarisError('BAD_SCHEMA', `${detail}; rename one, or store the files as two datasets`);
  });
}

/**
 * Reads the partition value `NULL` as null, as some writers mean it. It stays text in a column that also has Hive's
 * name for nulls.
 */
function withNullKeys(parts: readonly Part[], warnings: string[]): Part[] {
  const having = (value: string | null): string[] =>
    parts.flatMap(({ keys }) => [...keys.keys()].filter((name) => keys.get(name) === value));
  const marked = new Set(having(null));
  const names = new Set(having('NULL').filter((name) => !marked.has(name)));
  for (const name of names) {
    warnings.push(`The partition ${excerpt(`${name}=NULL`)} is stored as null; if it is a text, rename the folder.`);
  }
  return parts.map((part) => ({
    ...part,
    keys: new Map([...part.keys].map(([name, key]) => [name, key === 'NULL' && names.has(name) ? null : key])),
  }));
}

/**
 * Merges the files' columns by name, in order of first occurrence. Cells of conflicting types are read again as text,
 * as they would be in one file.
 */
async function commonFields(
  parts: Part[],
  options: Options,
  spellings: TableSpellings,
  warnings: string[],
): Promise<Field[]> {
  const columns = new Map<string, { type: DataType; shown: DataType; from: Part }>();
  const texts = new Set<string>();
  const mixed = new Set(parts.flatMap(({ schema }) => schema.fields.filter(hasWrittenJson).map(({ name }) => name)));
  const isMixed = (name: string): boolean => mixed.has(name) && parts.every(({ format }) => format === 'xlsx');
  for (const part of parts) {
    for (const { name, type: shown } of part.schema.fields) {
      const own = part.empty.has(name) || isMixed(name) ? new Null() : shown;
      const known = columns.get(name) ?? { type: own, shown, from: part };
      const type = commonType(known.type, own);
      if (type === null) {
        const types = `${typeText(known.type)} in ${known.from.path} and ${typeText(own)} in ${part.path}`;
        if (!(hasCells(part) && hasCells(known.from)))
          throw new PolarisError('BAD_SCHEMA', `column ${excerpt(name)} is ${types}; give it one type`);
        const advice = `Give it a type with --types, or confirm the text with --types ${excerpt(`${name}:utf8`)}.`;
        if (!texts.has(name))
          warnings.push(`Column ${excerpt(name)} is stored as text, since it is ${types}. ${advice}`);
        texts.add(name);
      }
      columns.set(name, { ...known, type: type ?? new Utf8(), from: DataType.isNull(known.type) ? part : known.from });
    }
  }
  for (const [at, part] of parts.entries()) {
    const others = part.schema.fields.filter(({ name, type }) => texts.has(name) && kindOf(type) !== 'utf8');
    if (others.length === 0 || !hasCells(part)) continue;
    const types = { ...options.types, ...Object.fromEntries(others.map(({ name }) => [name, 'utf8' as const])) };
    const again = await openPart(part, { ...options, types }, spellings);
    parts[at] = { ...(await partOf(again, options)), keys: part.keys };
  }
  return Array.from(columns, ([name, { type, shown }]) =>
    isMixed(name)
      ? mixedField(name)
      : withCommonMarks(new Field(name, DataType.isNull(type) ? shown : type, true), parts),
  );
}

/** Marks a column whose nulls are missing keys in all files. */
function withCommonMarks(field: Field, parts: readonly Part[]): Field {
  const { name } = field;
  const lacks = ({ schema }: Part): boolean => schema.fields.every((own) => own.name !== name || isOptional(own));
  const isExact = (part: Part): boolean => part.format === 'jsonl' && !part.withNulls.has(name) && !part.keys.has(name);
  return parts.some(lacks) && parts.every(isExact) ? optionalField(field) : field;
}

/** Returns true if the common columns would give an object of this JSON file a key that it lacks. */
function losesKeys({ format, schema, listsKeys, keys }: Part, fields: readonly Field[]): boolean {
  if (format !== 'jsonl') return false;
  const own = new Map(schema.fields.map((field) => [field.name, field]));
  const isLost = (common: Field): boolean => {
    const field = own.get(common.name);
    if (field === undefined) return !isOptional(common) && !keys.has(common.name);
    return (isOptional(field) && !isOptional(common)) || lacksFields(field, common);
  };
  return listsKeys || fields.some(isLost);
}

function lacksFields(own: Field, common: Field): boolean {
  const [fields, all] = [fieldsOf(own.type), fieldsOf(common.type)];
  if (kindOf(own.type) !== 'struct')
    return fields.some((item, at) => all[at] !== undefined && lacksFields(item, all[at]));
  const byName = new Map(fields.map((field) => [field.name, field]));
  return all.some((field) => !byName.has(field.name) || lacksFields(byName.get(field.name)!, field));
}

function isFromPath(name: string, { keys, schema }: Part, fields: readonly Field[]): boolean {
  return keys.has(name) ? !schema.names.includes(name) : fields.every((field) => field.name !== name);
}

function hasCells({ format }: TableFile): boolean {
  return format === 'csv' || format === 'xlsx';
}

function keyFields(parts: readonly Part[], fields: readonly Field[], types: GivenTypes): Field[] {
  const names = new Set(parts.flatMap(({ keys }) => [...keys.keys()]));
  for (const { name } of fields) names.delete(name);
  return Array.from(names, (name) => {
    const given = givenType(types, name);
    if (given !== undefined) return new Field(name, cellDataType(given), true);
    const keys = parts.flatMap((part) => part.keys.get(name) ?? []);
    const type = KEY_TYPES.find((one) => keys.every((key) => plainKey(key, one) !== undefined)) ?? 'utf8';
    return new Field(name, cellDataType(type), true);
  });
}

/** Returns undefined unless the type keeps what the folder's name says, which it does not for `007` or `1.10`. */
function plainKey(key: string, type: string): CellValue | undefined {
  if (type === 'int64') return /^(0|-?[1-9]\d{0,17})$/.test(key) ? BigInt(key) : undefined;
  if (type === 'bool') return /^(true|false)$/i.test(key) ? key.toLowerCase() === 'true' : undefined;
  const number = Number(key);
  const isFloat = type === 'float64' && Number.isFinite(number) && [String(number), `${number}.0`].includes(key);
  return isFloat ? number : undefined;
}

function fitted(batch: RecordBatch, part: Part, schema: Schema, options: Options): RecordBatch {
  const columns = columnsOf(schema.fields.some(hasSheetValues) ? batch : withUnquoted(batch));
  const isSame =
    sameSchema(batch.schema, part.schema) &&
    ![...part.empty].some((name) => hasValues(columns.get(name)!, part, options));
  if (!isSame) throw new PolarisError('FILE_FAILED', 'it has changed while it was read');
  const own = new Map(batch.schema.fields.map((field) => [field.name, field]));
  const data = schema.fields.map((field) => {
    const { name, type } = field;
    const column = columns.get(name);
    if (column !== undefined && hasSheetValues(field)) return asMixed(own.get(name)!, column);
    if (column === undefined || (part.empty.has(name) && typeText(column.type) !== typeText(type))) {
      const key = column === undefined ? (part.keys.get(name) ?? null) : null;
      return dataOf(type, new Array(batch.numRows).fill(keyValue(key, name, type, options)));
    }
    const fitting = converted(column, type);
    if (fitting !== null) return fitting;
    const detail = `column ${excerpt(name)} is ${typeText(type)} because of other files, which cannot hold one of its values`;
    throw new PolarisError('BAD_SCHEMA', `${detail}; give it one type`);
  });
  return batchOf(schema, data, batch.numRows);
}

function keyValue(key: string | null, name: string, type: DataType, { types, ...reading }: Options): CellValue {
  if (key === null || kindOf(type) === 'utf8') return key;
  const given = givenType(types, name);
  if (given !== undefined && typeText(cellDataType(given)) === typeText(type)) {
    try {
      return spelledJson(key, given, reading);
    } catch (cause) {
      throw new PolarisError('BAD_DATA', `column ${excerpt(name)} in its path: ${errorText(cause)}`, { cause });
    }
  }
  if (typeText(type) === 'int64' && /^-?\d{1,18}$/.test(key)) return BigInt(key);
  const value = plainKey(key, typeText(type));
  if (value !== undefined) return value;
  throw new PolarisError('BAD_SCHEMA', `column ${excerpt(name)} is in its path, and ${typeText(type)} in other files`);
}

function inFile({ path }: TableFile, cause: unknown): PolarisError {
  if (cause instanceof PolarisError) return new PolarisError(cause.code, `${path}: ${cause.detail}`, { cause });
  return unreadable(path, cause);
}
