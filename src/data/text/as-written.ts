/**
 * Reading "as written": a job's CSV or JSON input is stored so that every value can be written out as it was read.
 *
 * A column gets a type only if that loses no spelling, so `1.50` and `TRUE` are text. Marks in the column's metadata
 * record what the type cannot:
 * - MARK: the values were numbers. Writers do not quote `1.50` in JSON, and do not append `.0` to `2` in CSV.
 * - JSON_MARK: each text is JSON, and is copied into JSON output verbatim. Text that is not JSON is a plain string.
 * - MEANING_MARK: what all cells of a CSV text column mean. This matters only to functions, which receive values.
 * - OPTIONAL_MARK: each null stands for a key that a JSON object lacked.
 * - SHEET_MARK: each text that has the form of a number, date, time or boolean was one in a sheet.
 * - RETURNED_MARK: a function has returned these values.
 */

import { type DataType, Field, Float64, Utf8 } from 'apache-arrow';
import type { MissingKeyJson } from '../../protocol/api/datasets.ts';
import type { TableReading } from '../../protocol/api/table-reading.ts';
import type { PartSpellings } from './column-spelling.ts';
import type { CellType, GivenTypes } from './text-cells.ts';

const MARK = 'polaris:numbers-as-written';
const JSON_MARK = 'polaris:json-as-written';
const MEANING_MARK = 'polaris:meaning';
const RETURNED_MARK = 'polaris:returned';
const OPTIONAL_MARK = 'polaris:optional';
const SHEET_MARK = 'polaris:sheet-values';
const TYPED_MARK = 'polaris:typed';
const COMPUTED_MARK = 'polaris:computed';
const FLOATS_MARK = 'polaris:floats';
/**
 * Metadata key for a field's kind (rows/row-shape.ts), if its type does not imply it. The value `object` marks objects
 * without keys, which Parquet cannot store as structs.
 */
export const KIND_KEY = 'polaris.kind';

const MEANINGS = ['float', 'comma-float', 'bool'] as const;
export type Meaning = (typeof MEANINGS)[number];

/** How a table of text is read. */
export interface Reading extends Omit<TableReading, 'types'> {
  /**
   * Whether the rows are appended to a table, whose types are the given ones. The rows may then lack columns, and no
   * integer is rounded.
   */
  readonly isAppend?: boolean;
  /** For an append: the types that the user specified. Only these resolve an ambiguous cell such as `2.500`. */
  readonly asked?: GivenTypes;
  /** Whether this is one of the files of a table, which may lack a column whose type is given. */
  readonly isPart?: boolean;
  /** How the table's other parts (files, or groups of piped rows) write their numbers and dates. */
  readonly spellings?: PartSpellings | undefined;
  /** A column is text unless its type keeps the spelling of every value, and empty lines of CSV are skipped. */
  readonly asWritten?: boolean | undefined;
  /** Whether marks record missing keys of JSON and mixed columns of sheets. */
  readonly marksValues?: boolean | undefined;
  /** The first rows of JSON must not decide which keys may be missing: these are appended, or too many to read again. */
  readonly isReadOnce?: boolean;
  /** Whether a warning counts the empty lines. By default it does for a table that is read as written. */
  readonly countsEmptyLines?: boolean | undefined;
  /** For an append: the table's column names, which are used if the CSV has no header. */
  readonly names?: readonly string[] | undefined;
  /**
   * The type of each column by position, for a sheet that is read as CSV with commas and CR. If set, an empty cell is
   * null in any column.
   */
  readonly sheetTypes?: readonly (CellType | undefined)[];
  /** The caller needs a batch only until it requests the next one. */
  readonly lends?: boolean;
  /** Whether a warning names the columns of CSV that `detect` would change. */
  readonly suggestsDetect?: boolean;
  /** Called before a row of more than LONG_LINE_BYTES is parsed, and while it arrives. It may throw to stop the reader. */
  readonly onLongLine?: (() => void) | undefined;
  /** Called after the last row of JSON that is read as written, with the keys that some objects lack. */
  readonly onMissingKeys?: (keys: readonly MissingKeyJson[]) => void;
  /**
   * Called after the last row with warnings, such as lines skipped as titles or comments, and cells that turned a
   * numeric column into text.
   */
  readonly onWarnings?: (warnings: readonly string[]) => void;
}

export function fieldOf(name: string, type: DataType, hasWrittenNumbers: boolean): Field {
  return new Field(name, type, true, hasWrittenNumbers ? new Map([[MARK, 'true']]) : null);
}

export function hasWrittenNumbers({ metadata }: Field): boolean {
  return metadata.has(MARK);
}

/** Returns `kind` if it is one of MEANINGS, and otherwise null. */
export function asMeaning(kind: string | undefined): Meaning | null {
  return MEANINGS.find((meaning) => meaning === kind) ?? null;
}

export function meaningField(name: string, meaning: Meaning): Field {
  return new Field(name, new Utf8(), true, new Map([[MEANING_MARK, meaning]]));
}

export function meaningOf({ metadata }: Field): Meaning | null {
  return asMeaning(metadata.get(MEANING_MARK));
}

/** Marks a column that has a MEANING_MARK as returned by a function. */
export function returnedField(field: Field): Field {
  return withMarks(field, [RETURNED_MARK, 'true']);
}

export function isReturned({ metadata }: Field): boolean {
  return metadata.has(RETURNED_MARK);
}

/**
 * Marks a column that is text only for its spelling, and in which a function has returned nothing but numbers, or
 * booleans.
 */
export function typedValuesField(field: Field): Field {
  return withMarks(field, [TYPED_MARK, 'true']);
}

export function hasTypedValues({ metadata }: Field): boolean {
  return metadata.has(TYPED_MARK);
}

/** @param values `plain` if the column has no lists or objects, and code that reads it as text gets no quotes */
export function jsonField(name: string, values: 'any' | 'plain' = 'any'): Field {
  return new Field(name, new Utf8(), true, new Map([[JSON_MARK, values === 'any' ? 'true' : values]]));
}

/** A mixed column whose strings are stored with quotes. Readers of text remove them (rows/shown-columns.ts). */
export function quotedField(name: string): Field {
  return withMarks(jsonField(name, 'plain'), [KIND_KEY, 'mixed']);
}

export function hasPlainJson({ metadata }: Field): boolean {
  return metadata.get(JSON_MARK) === 'plain';
}

/** A column of floats that a job has read or returned as such, so that JSON has `2.0`. */
export function floatsField(name: string, type: DataType = new Float64()): Field {
  return new Field(name, type, true, new Map([[FLOATS_MARK, 'true']]));
}

export function hasWrittenFloats({ metadata }: Field): boolean {
  return metadata.has(FLOATS_MARK);
}

/** Marks numbers that a job has computed. They have a spelling, but no decimal mark of their own. */
export function computedField(field: Field): Field {
  return withMarks(field, [COMPUTED_MARK, 'true']);
}

export function isComputed({ metadata }: Field): boolean {
  return metadata.has(COMPUTED_MARK);
}

export function hasWrittenJson({ metadata }: Field): boolean {
  return metadata.has(JSON_MARK);
}

export function sheetValuesField(field: Field): Field {
  return withMarks(field, [SHEET_MARK, 'true']);
}

export function hasSheetValues({ metadata }: Field): boolean {
  return metadata.has(SHEET_MARK);
}

/** Returns true if a text of a column with SHEET_MARK is a date or a timestamp. */
export function isSheetMoment(text: string): boolean {
  return /^\d{4}-\d\d-\d\d(T\d\d:\d\d:\d\d(\.\d+)?)?$/.test(text);
}

export function optionalField(field: Field): Field {
  return withMarks(field, [OPTIONAL_MARK, 'true']);
}

export function isOptional({ metadata }: Field): boolean {
  return metadata.has(OPTIONAL_MARK);
}

/** The inverse of `optionalField`. */
export function requiredField(field: Field): Field {
  if (!isOptional(field)) return field;
  const marks = [...field.metadata].filter(([key]) => key !== OPTIONAL_MARK);
  return new Field(field.name, field.type, field.nullable, new Map(marks));
}

/** Returns the field as a nullable one, with these further entries in its metadata. */
export function withMarks({ name, type, metadata }: Field, ...marks: readonly (readonly [string, string])[]): Field {
  return new Field(name, type, true, new Map([...metadata, ...marks]));
}
