/**
 * Reads JSON: objects whose keys are the columns, one per line, over several lines, or in an array. Column types are
 * given by the user or inferred from the values.
 *
 * Columns are in the order in which their keys first occur. A missing key is null, in a marked column. Lists become lists and objects
 * become structs, down to SCHEMA_DEPTH_MAX levels. Types are inferred from the first rows, since batches are passed on
 * while the file arrives. A later key or a value of another type is a `LateTypeError`, after which `inferJson` finds
 * the types that fit the whole file.
 *
 * Once the columns are known, and if none is nested, rows are scanned into them without being parsed (flat-json.ts).
 */

import { type RecordBatch, Schema } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import { orNull } from '../../base/failures/or-null.ts';
import { COLUMNS_MAX } from '../../base/limits.ts';
import { KIB } from '../../base/units.ts';
import type { MissingKeyJson } from '../../protocol/api/datasets.ts';
import { batchOf, dataOf, emptyBatch } from '../arrow/column-builder.ts';
import type { Value } from '../arrow/column-values.ts';
import type { BatchSource, ByteSource } from '../arrow/sources.ts';
import { checkSchema } from '../arrow/table-schema.ts';
import { fieldOf, jsonField, optionalField, quotedField, type Reading } from './as-written.ts';
import { type ChangedCell, lateRoundedError, paddedCell, paddedError } from './changed-cells.ts';
import { DecimalColumns } from './decimal-columns.ts';
import { type FlatField, type FlatKind, scanFlatLines } from './flat-json.ts';
import { peekLines, readElements } from './json-elements.ts';
import { type IsNested, requireOutline, tooManyColumns } from './json-outline.ts';
import {
  entriesOf,
  isObject,
  type Json,
  type JsonObject,
  keysOf,
  parseForTypes,
  parseJson,
  propertyOf,
} from './json-parser.ts';
import { columnCount, jsonText, mergeShapes, ShapeError, shapeOf, shapeType, toValue, UNKNOWN } from './json-shapes.ts';
import { decodedLength, LONG_STRING_BYTES, type LongStrings, splitLongStrings } from './json-strings.ts';
import { KeyCounts } from './key-counts.ts';
import { GROWING_KEYS, KeyGrowth } from './key-growth.ts';
import { LateTypeError } from './late-type.ts';
import { CHARSET_ADVICE, LONG_LINE_BYTES, readLines, requireUtf8, withoutByteOrderMark } from './line-reader.ts';
import { mayBeRounded, roundedCells } from './rounded-json.ts';
import { chunksOf, type Row } from './row-chunks.ts';
import { EmptyLines } from './skipped-lines.ts';
import { jsonDecimal, spelledJson } from './spelled-json.ts';
import {
  type CellType,
  cellDataType,
  excerpt,
  floatProblem,
  type GivenTypes,
  givenType,
  isRounded,
  parseCell,
  typesHint,
} from './text-cells.ts';
import {
  type ColumnShape,
  fitsWritten,
  isNumbers,
  isShape,
  looksLikeOther,
  type Spellings,
  spellingsOf,
  withWritten,
  writtenText,
} from './written-json.ts';

/** Maximum cells of a batch. Its text cannot hold this many, so only batches with mostly missing cells are split. */
const BATCH_CELLS_MAX = 2 ** 20;

/**
 * After a long row without a long string, only one in this many rows is searched for long strings. Otherwise, long rows
 * of numbers would all be scanned twice.
 */
const SEARCH_EVERY = 8;

/** Most of a longer row is long strings, which a native search extracts faster than the scanner's loop copies them. */
const DEFERRED_BYTES_MAX = 4 * KIB;

const OPEN_OBJECT = 0x7b;
/** More bytes than an error message shows of a row. */
const EXCERPT_BYTES = 1_024;

interface JsonRow extends Row<JsonObject> {
  readonly text: string;
  /** Set if values are kept as written. */
  readonly spellings?: Spellings;
  /** Long strings that were extracted before parsing. `row` and `text` have empty strings in their place. */
  readonly strings?: LongStrings | undefined;
}

/** The bytes of a row that may never need to be parsed. */
interface DeferredRow extends Row<null> {
  readonly source: Uint8Array;
}

type ReadRow = JsonRow | DeferredRow;

/** Whether a column takes any string as it is, so that a long one need not be parsed with its row. */
type TakesText = (name: string) => boolean;

/** What the values of each column are. */
export interface JsonShapes extends ReadonlyMap<string, ColumnShape> {
  /** The keys that some objects of the whole file lack, and none has as null. */
  readonly optional?: ReadonlySet<string> | undefined;
  /** Other keys are missing too, so EXACT_COLUMN lists the keys of each row. */
  readonly listsKeys?: boolean;
  /** The types of the columns whose numbers a float would round. */
  readonly decimals?: GivenTypes;
}

/**
 * @param inferred the shapes of the whole file if it was read before, or of the table that it continues
 * @param withKeyLists records the keys of each row, if the marks of the columns cannot (rows/key-lists.ts)
 */
export async function* readJsonLines(
  source: ByteSource,
  given: GivenTypes = {},
  inferred?: JsonShapes,
  reading: Reading = {},
  withKeyLists: (batch: RecordBatch, rows: readonly Row<JsonObject>[] | null) => RecordBatch = (batch) => batch,
): BatchSource {
  const { asWritten = false, isAppend = false, isReadOnce = false, asked = given } = reading;
  const types = { ...inferred?.decimals, ...given };
  let columns: Columns | null = null;
  let rounded: readonly ChangedCell[] = [];
  const takesText: TakesText = (name) => columns?.texts.has(name) === true;
  const emptyLines = new EmptyLines();
  const keys = keyCountsFor(reading, types);
  let listsKeys = isReadOnce ? keys !== null : inferred?.listsKeys;
  let optional = inferred?.optional;
  const isDeferred = (): boolean => columns?.flat != null;
  for await (const read of chunksOf(readRows(source, types, reading, { takesText, isDeferred }, emptyLines))) {
    const scanned = scan(read, columns);
    const chunk = scanned === null ? parsed(read, asWritten) : [];
    if (scanned === null) keys?.add(chunk);
    else keys?.addCounts(read.length, scanned);
    if (keys !== null && reading.marksValues === true && !isReadOnce && inferred?.optional === undefined) {
      optional ??= keys.optional();
      listsKeys ??= keys.ambiguous() !== undefined;
      requireSameOptional(optional, keys.optional(), read);
      if (!listsKeys && keys.ambiguous() !== undefined) throw lateKeyError(keys.ambiguous()!, read);
    }
    columns ??= columnsOf(types, inferred ?? new Inference(types).add(chunk).shapes, asWritten, optional);
    if (!asWritten && rounded.length === 0) rounded = roundedCells(chunk, types, asked);
    const rowsMax = Math.floor(BATCH_CELLS_MAX / Math.max(1, columns.count));
    const hasAllKeys = isReadOnce && keys?.size === columns.names.size && !keys.lacksKeys();
    for (let at = 0; at < chunk.length; at += rowsMax) {
      const rows = chunk.slice(at, at + rowsMax);
      const made = batch(columns, rows, reading);
      yield listsKeys === true ? withKeyLists(made, hasAllKeys ? null : rows) : made;
    }
    if (scanned !== null) {
      const data = scanned.map((column) => column.data);
      const made = batchOf(columns.schema, data, read.length);
      yield listsKeys === true ? withKeyLists(made, hasAllKeys ? null : parsed(read, false)) : made;
    }
  }
  if (keys !== null && asWritten) reading.onMissingKeys?.(keys.missing());
  if (columns === null) yield emptyBatch(columnsOf(types, new Map(), asWritten).schema);
  // This waits for the last row, since a later one may give the column a shape that keeps its values.
  if (rounded.length > 0) throw lateRoundedError(rounded, isAppend);
  reading.onWarnings?.(asWritten && emptyLines.warning !== null ? [emptyLines.warning] : []);
}

/** Returns the columns of these rows, or null if they must be parsed. */
function scan(rows: readonly ReadRow[], columns: Columns | null): ReturnType<typeof scanFlatLines> {
  if (columns?.flat == null || rows.length * columns.count > BATCH_CELLS_MAX) return null;
  const lines = rows.map((one) => (one.row === null ? one.source : lineOf(one)));
  return lines.every((line) => line !== null) ? scanFlatLines(lines, columns.flat) : null;
}

/** Returns the bytes of a row that was parsed before the columns were known, or null for a long row. */
function lineOf({ text, strings }: JsonRow): Uint8Array | null {
  return strings === undefined && text.length <= DEFERRED_BYTES_MAX ? Buffer.from(text) : null;
}

/** @throws PolarisError BAD_DATA */
function parsed(rows: readonly ReadRow[], asWritten: boolean): JsonRow[] {
  return rows.map((one) => {
    if (one.row !== null) return one;
    return asWritten ? withSpellings(objectOf(one.source, one.line)) : objectOf(one.source, one.line);
  });
}

/** Keys are not counted if empty lines become rows, since each would look like an object that lacks all keys. */
function keyCountsFor({ asWritten, marksValues, emptyLines }: Reading, types: GivenTypes): KeyCounts | null {
  if ((asWritten !== true && marksValues !== true) || emptyLines === true) return null;
  return new KeyCounts((name) => asWritten !== true && givenType(types, name) === undefined);
}

/** @throws LateTypeError if the marks of the first rows do not fit the rows so far */
function requireSameOptional(marked: ReadonlySet<string>, found: ReadonlySet<string>, rows: readonly ReadRow[]): void {
  const name = [...marked, ...found].find((one) => marked.has(one) !== found.has(one));
  if (name !== undefined) throw lateKeyError(name, rows);
}

function lateKeyError(name: string, rows: readonly ReadRow[]): LateTypeError {
  const place = `After line ${rows[0]!.line - 1}, the key ${excerpt(name)}`;
  const detail = `${place} is missing or null, unlike in the first rows.`;
  return new LateTypeError(new PolarisError('BAD_DATA', detail));
}

export async function inferJson(
  source: ByteSource,
  types: GivenTypes = {},
  reading: Reading = {},
): Promise<JsonShapes> {
  const inference = new Inference(types);
  const keys = reading.marksValues === true ? keyCountsFor(reading, types) : null;
  const digits = reading.asWritten === true || reading.isAppend === true ? null : new DecimalColumns();
  for await (const read of readRows(source, types, reading, { takesText: () => false })) {
    const rows = parsed(read, reading.asWritten === true);
    inference.add(rows);
    keys?.add(rows);
    if (digits !== null) for (const { row, text } of rows) addNumbers(digits, row, text);
  }
  const { shapes } = inference;
  // A fraction whose nearest float is whole has the shape of an integer.
  const decimals = digits?.types((name) => ['float', 'int'].includes(shapes.get(name)?.kind ?? '')) ?? {};
  return Object.assign(shapes, {
    optional: keys?.optional(),
    listsKeys: keys?.ambiguous() !== undefined,
    decimals,
  });
}

function addNumbers(digits: DecimalColumns, row: JsonObject, text: string): void {
  const spellings = mayBeRounded(text) ? spellingsOf(row, text) : null;
  for (const [name, json] of entriesOf(row)) {
    if (json !== null && typeof json !== 'object') digits.add(name, spellings?.get(name) ?? String(json));
  }
}

/** Finds the keys that some objects lack, without building a table. */
export async function missingKeys(source: ByteSource): Promise<readonly MissingKeyJson[]> {
  const keys = new KeyCounts();
  for await (const rows of readObjects(source, { takesText: () => true, isNested: () => false }, new EmptyLines())) {
    keys.add(parsed(rows, false));
    // Give up on too many columns. The reader rejects such a table and reports the line.
    if (keys.size > COLUMNS_MAX) return [];
  }
  return keys.missing();
}

async function* readRows(
  source: ByteSource,
  types: GivenTypes,
  { asWritten = false, emptyLines: keepsEmpty = false, onLongLine }: Reading,
  options: Pick<ObjectOptions, 'takesText' | 'isDeferred'>,
  emptyLines = new EmptyLines(),
): AsyncGenerator<ReadRow[]> {
  const isNested: IsNested = (name) => !asWritten && givenType(types, name) === undefined;
  for await (const rows of readObjects(source, { ...options, isNested, onLongLine }, keepsEmpty ? null : emptyLines)) {
    yield asWritten ? rows.map((one) => (one.row === null ? one : withSpellings(one))) : rows;
  }
}

function withSpellings({ row, line, text, bytes, strings }: JsonRow): JsonRow {
  try {
    return { row, line, text, bytes, strings, spellings: spellingsOf(row, text) };
  } catch (cause) {
    if (!(cause instanceof SyntaxError)) throw cause;
    throw new PolarisError('BAD_DATA', `Line ${line} cannot be read: ${cause.message}.`, { cause });
  }
}

interface ObjectOptions extends Pick<Reading, 'onLongLine'> {
  readonly takesText: TakesText;
  readonly isNested: IsNested;
  /** Whether the next rows are left unparsed, unless they are long. By default none is. */
  readonly isDeferred?: () => boolean;
}

/** @param leftOut counts the empty lines. With null, each of them is an object without keys. */
async function* readObjects(
  source: ByteSource,
  { takesText, isNested, isDeferred, onLongLine }: ObjectOptions,
  leftOut: EmptyLines | null,
): AsyncGenerator<ReadRow[]> {
  const { hasObjectPerLine, source: all } = await peekLines(withoutByteOrderMark(source));
  let hasLongStrings = true;
  let rowCount = 0;
  const rowOf = (bytes: Uint8Array, line: number): ReadRow => {
    if (bytes.length <= DEFERRED_BYTES_MAX && isDeferred?.() === true)
      return { row: null, line, source: bytes, bytes: decodedLength(bytes) };
    if (bytes.length > LONG_LINE_BYTES) checkLongRow(bytes, line, isNested);
    const isSearched = bytes.length > LONG_STRING_BYTES && (hasLongStrings || rowCount++ % SEARCH_EVERY === 0);
    const split = isSearched ? splitObjectOf(bytes, line, takesText) : null;
    if (isSearched) hasLongStrings = split !== null;
    return split ?? objectOf(bytes, line);
  };
  if (!hasObjectPerLine) {
    for await (const elements of readElements(requireUtf8(all), onLongLine))
      yield elements.map(({ bytes, line }) => rowOf(bytes, line));
    return;
  }
  for await (const { first, lines } of readLines(all, onLongLine)) {
    const rows: ReadRow[] = [];
    // A deferred row would keep all empty lines of its piece in memory, so it gets a copy of its bytes.
    const hasEmpty = lines.some(isBlank);
    for (let at = 0; at < lines.length; at++) {
      const bytes = hasEmpty ? new Uint8Array(lines[at]!) : lines[at]!;
      const isEmpty = hasEmpty && isBlank(bytes);
      if (isEmpty) leftOut?.noteEmpty();
      else leftOut?.noteRow();
      if (!isEmpty || leftOut === null) rows.push(rowOf(isEmpty ? Buffer.from('{}') : bytes, first + at));
    }
    if (rows.length > 0) yield rows;
  }
}

/** Refuses what would be refused after parsing, at a fraction of the cost. @throws PolarisError BAD_DATA, BAD_SCHEMA */
function checkLongRow(bytes: Uint8Array, line: number, isNested: IsNested): void {
  if (bytes.find((byte) => byte > 0x20) !== OPEN_OBJECT)
    throw notAnObject(Buffer.from(bytes.subarray(0, EXCERPT_BYTES)).toString(), line);
  requireOutline(bytes, line, isNested);
}

function isBlank(bytes: Uint8Array): boolean {
  return bytes[0] !== OPEN_OBJECT && bytes.every((byte) => byte <= 0x20);
}

/**
 * Parses a row with its long strings extracted. Returns null if it has none, repeats a key, or is invalid. The caller
 * then falls back to `objectOf`, which reports any error.
 */
function splitObjectOf(bytes: Uint8Array, line: number, takesText: TakesText): JsonRow | null {
  return orNull(() => {
    const split = splitLongStrings(bytes, takesText);
    if (split === null) return null;
    const row = parseJson(split.rest);
    if (!isObject(row) || [...keysOf(row)].length !== split.keyCount) return null;
    return { row, line, text: split.rest, bytes: decodedLength(bytes), strings: split.strings };
  });
}

function objectOf(bytes: Uint8Array, line: number): JsonRow {
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('utf8');
  let json: Json;
  try {
    json = parseJson(text);
  } catch (error) {
    const advice = line === 1 && text.includes('\0') ? ` It has a NUL character; ${CHARSET_ADVICE}.` : '';
    throw new PolarisError('BAD_DATA', `Line ${line} is not valid JSON: ${excerpt(text)}.${advice}`, { cause: error });
  }
  if (isObject(json)) return { row: json, line, text, bytes: text.length };
  throw notAnObject(text, line);
}

function notAnObject(text: string, line: number): PolarisError {
  return new PolarisError(
    'BAD_DATA',
    `Line ${line} is not a JSON object: ${excerpt(text)}. Each line must be an object with the columns as keys.`,
  );
}

interface Columns {
  readonly schema: Schema;
  /** For each column the type given by the user, or undefined if it is inferred. */
  readonly given: readonly (CellType | undefined)[];
  readonly names: ReadonlySet<string>;
  /** The columns that take any string as it is. */
  readonly texts: ReadonlySet<string>;
  readonly shapes: JsonShapes;
  /** The number of columns, including nested ones. */
  readonly count: number;
  /** Null unless the scanner can fill all columns. */
  readonly flat: readonly FlatField[] | null;
}

/** What is known of each column from the rows so far. */
class Inference {
  readonly shapes = new Map<string, ColumnShape>();
  readonly #types: GivenTypes;
  readonly #growth = new KeyGrowth();
  /** The columns that have had a string such as `"5"`. */
  readonly #withLookalikes = new Set<string>();
  #count = 0;

  constructor(types: GivenTypes) {
    this.#types = types;
  }

  /** @throws PolarisError BAD_DATA; BAD_SCHEMA at the first row that shows that there are too many keys */
  add(rows: readonly JsonRow[]): this {
    for (const row of rows) {
      const before = this.#count;
      this.#addRow(row);
      if (this.shapes.size > COLUMNS_MAX) throw tooManyColumns(row.line);
      if (this.#growth.isEndlessWith(this.#count > before)) {
        throw new PolarisError('BAD_SCHEMA', `Line ${row.line}: ${GROWING_KEYS}, or read a nested object as utf8.`);
      }
    }
    return this;
  }

  #addRow({ row, line, text, spellings }: JsonRow): void {
    const types = this.#types;
    const isInferred = [...keysOf(row)].some((name) => givenType(types, name) === undefined);
    const typed = isInferred ? ((parseForTypes(text) ?? row) as JsonObject) : row;
    for (const [name, json] of entriesOf(typed)) {
      const before = this.shapes.get(name);
      const known = before ?? UNKNOWN;
      const merged = (): ColumnShape =>
        spellings === undefined && isShape(known)
          ? mergeShapes(known, shapeOf(json))
          : withWritten(known, json, spellings?.has(name) === true);
      let shape = givenType(types, name) === undefined ? withLocation(line, name, merged) : UNKNOWN;
      if (spellings !== undefined && looksLikeOther(json)) this.#withLookalikes.add(name);
      if (shape.kind === 'mixed' && this.#withLookalikes.has(name)) shape = { kind: 'quoted' };
      if (shape === before) continue;
      this.shapes.set(name, shape);
      this.#count += countOf(shape) - (before === undefined ? 0 : countOf(before));
    }
  }
}

function countOf(shape: ColumnShape): number {
  return isShape(shape) ? columnCount(shape) : 1;
}

function columnsOf(types: GivenTypes, shapes: JsonShapes, asWritten: boolean, optional?: ReadonlySet<string>): Columns {
  const names = new Set([...shapes.keys(), ...Object.keys(types)]);
  const given = Array.from(names, (name) => givenType(types, name));
  const fields = Array.from(names, (name, at) => {
    const [cells, shape = UNKNOWN] = [given[at], shapes.get(name)];
    if (shape.kind === 'json') return jsonField(name);
    if (shape.kind === 'mixed') return jsonField(name, 'plain');
    if (shape.kind === 'quoted') return quotedField(name);
    const type = cells === undefined && isShape(shape) ? shapeType(shape) : cellDataType(cells ?? 'utf8');
    return fieldOf(name, type, asWritten && (isNumbers(shape) || shape.kind === 'list' || shape.kind === 'struct'));
  });
  const schema = new Schema(fields.map((field) => (optional?.has(field.name) ? optionalField(field) : field)));
  checkSchema(schema);
  const count = [...names].reduce((sum, name) => sum + countOf(shapes.get(name) ?? UNKNOWN), 0);
  const isText = (name: string, at: number): boolean =>
    given[at] === undefined ? shapes.get(name)?.kind === 'text' : given[at] === 'utf8';
  const flat = fields.flatMap(({ name, type }, at) => {
    const kind = flatKindOf(given[at] ?? (shapes.get(name) ?? UNKNOWN).kind, asWritten);
    return kind === null ? [] : { name, type, kind };
  });
  const texts = new Set([...names].filter(isText));
  return { schema, given, names, texts, shapes, count, flat: flat.length === fields.length ? flat : null };
}

/** @param kind the type that the user has given, or else the kind of the column's shape */
function flatKindOf(kind: CellType | ColumnShape['kind'], asWritten: boolean): FlatKind | null {
  switch (kind) {
    case 'int64':
    case 'int':
    case 'wide-int':
      return 'int';
    case 'float64':
      return 'float';
    case 'float':
      return asWritten ? 'written-float' : 'float';
    case 'utf8':
    case 'unknown':
    case 'text':
    case 'int-text':
    case 'uint-text':
    case 'float-text':
      return 'text';
    case 'bool':
      return 'bool';
    case 'spelled':
      return asWritten ? 'spelled' : null;
    default:
      return null;
  }
}

/** Adds line, column and a solution to errors about a value. */
function withLocation<T>(line: number, name: string, work: () => T): T {
  try {
    return work();
  } catch (error) {
    if (!(error instanceof ShapeError)) throw error;
    throw columnError(line, name, `the value ${error.message}`);
  }
}

function columnError(line: number, name: string, why: string): PolarisError {
  const location = `Line ${line}, column ${excerpt(name)}`;
  return new PolarisError('BAD_DATA', `${location}: ${why}; ${typesHint(name, 'utf8')}.`);
}

function batch({ schema, given, names, shapes }: Columns, rows: readonly JsonRow[], reading: Reading): RecordBatch {
  for (const { row, line } of rows) {
    for (const name of keysOf(row)) {
      if (!names.has(name)) throw new LateTypeError(columnError(line, name, 'the first rows do not have this column'));
    }
  }
  const columns = schema.fields.map((field, at) => {
    const type = given[at];
    const isDecimal = type?.startsWith('decimal') === true;
    if (reading.isAppend === true && type !== undefined && givenType(reading.asked ?? {}, field.name) !== type)
      refusePadded(rows, field.name, type);
    const shape = shapes.get(field.name) ?? UNKNOWN;
    const convert = (json: Json, spellings: Spellings | undefined): Value => {
      const spelling = spellings?.get(field.name);
      if (type !== undefined) return toGivenType(type === 'utf8' ? (spelling ?? json) : json, type, reading);
      if (spellings !== undefined && !fitsWritten(shape, json, spelling !== undefined))
        throw new ShapeError('is not written like those of the first rows');
      if (shape.kind === 'json' || shape.kind === 'quoted')
        return json === null ? null : (spelling ?? writtenText(json));
      return isShape(shape) ? toValue(json, field.type) : toGivenType(spelling ?? json, 'utf8', reading);
    };
    const values = rows.map(({ row, line, text, spellings, strings }) => {
      const long = strings?.get(field.name);
      if (long !== undefined) return long;
      const json = propertyOf(row, field.name) ?? null;
      // Use the source text for a decimal, since the parsed float may have lost digits.
      const digits =
        isDecimal && typeof json === 'number' ? (spellingsOf(row, text).get(field.name) ?? String(json)) : null;
      if (
        type === 'utf8' &&
        spellings === undefined &&
        json !== null &&
        typeof json !== 'string' &&
        mayBeRounded(text)
      ) {
        const spelling = spellingsOf(row, text).get(field.name);
        if (spelling !== undefined && mayBeRounded(`[${spelling}]`)) return spelling;
      }
      try {
        return withLocation(line, field.name, () =>
          digits === null ? convert(json, spellings) : jsonDecimal(digits, type!),
        );
      } catch (error) {
        throw type === undefined && error instanceof PolarisError ? new LateTypeError(error) : error;
      }
    });
    return dataOf(field.type, values);
  });
  return batchOf(schema, columns, rows.length);
}

function refusePadded(rows: readonly JsonRow[], column: string, type: CellType): void {
  if (type === 'utf8') return;
  for (const { row, line } of rows) {
    const json = propertyOf(row, column);
    const padded = typeof json === 'string' ? paddedCell(column, type, line, json) : null;
    if (padded !== null) throw paddedError([padded]);
  }
}

/** Converts a value to a type given by the user. `utf8` accepts any value, as JSON text, and `float64` any number. */
function toGivenType(json: Json, type: CellType, reading: Reading): Value {
  if (json === null) return null;
  if (type === 'utf8') return typeof json === 'string' ? json : jsonText(json);
  if (
    reading.isAppend === true &&
    type === 'float64' &&
    (typeof json === 'bigint' || typeof json === 'string') &&
    isRounded(String(json))
  ) {
    throw new ShapeError(`${excerpt(String(json))} ${floatProblem(String(json))}`);
  }
  if (type === 'float64' && typeof json === 'bigint') return Number(json);
  if (type !== 'int64' && type !== 'float64' && type !== 'bool') return spelledJson(json, type, reading);
  if (typeof json !== 'string') return toValue(json, cellDataType(type));
  const value = parseCell(type, json);
  if (value === undefined) throw new ShapeError(`${excerpt(json)} is not ${type}`);
  return value;
}
