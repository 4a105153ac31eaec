/**
 * RowShape: infers the column types of plain rows. Each output has the columns of its own rows, and a reader merges the
 * shapes of all outputs.
 *
 * Any two shapes can be merged, so no row fails because of another. Integers with fractions become float64, safe
 * integers with bigints become int64, and all other mixtures become text. Outputs store numbers as float64, so that a
 * Master always gets numbers. A reader of the result gets int64 if all are whole, as from a JSON file.
 *
 * Whatever the Arrow type cannot express is kept in the field's metadata, which shown-columns.ts translates for each
 * format.
 *
 * Invariants:
 * - The common shape does not depend on how the rows are divided among outputs.
 * - The text of a number, a boolean or a string in CSV and JSON does not depend on the other rows.
 */

import {
  Binary,
  Bool,
  type DataType,
  Decimal,
  Field,
  Float64,
  Int64,
  List,
  Schema,
  Struct,
  TimestampMillisecond,
  Utf8,
} from 'apache-arrow';
import { COLUMNS_MAX } from '../../base/limits.ts';
import { elementOf, kindOf, typeText } from '../arrow/column-type.ts';
import { INFERRED_KEY } from '../arrow/table-schema.ts';
import { computedField, fieldOf, floatsField, jsonField, KIND_KEY, withMarks } from '../text/as-written.ts';
import { isSpelled, type SpelledCell } from '../text/spelled-cell.ts';
import { DECIMAL_DIGITS_MAX } from '../text/text-cells.ts';
import { type Cell, EXACT_COLUMN, endOfRun, type FlatRows, tooManyColumns } from './plain-rows.ts';
import {
  asItemType,
  hasFloats,
  ITEM_TYPE,
  type ItemType,
  isNumberList,
  type NumberListCell,
  VIEW_TYPE,
} from './typed-lists.ts';

/** A nested object with more keys is treated as a map and stored as JSON, since as columns it would be mostly null. */
const NESTED_KEYS_MAX = 256;

/**
 * The Arrow type that stores each kind of value. A column without metadata has the first kind listed for its type.
 *
 * - `none`: only nulls.
 * - `whole`: only safe integers.
 * - `fraction`: no whole numbers.
 * - `number`: may have both integers and fractions.
 * - `float`: whole floats such as `2.0`, but no integers.
 * - `numerals`: both whole floats and integers, which only their text tells apart.
 * - `mixed`: any other combination, such as numbers and strings.
 */
const LEAVES = {
  text: new Utf8(),
  none: new Utf8(),
  mixed: new Utf8(),
  numerals: new Utf8(),
  day: new Utf8(),
  local: new Utf8(),
  instant: new Utf8(),
  decimal: new Utf8(),
  number: new Float64(),
  whole: new Float64(),
  fraction: new Float64(),
  float: new Float64(),
  bigint: new Int64(),
  bool: new Bool(),
  date: new TimestampMillisecond('UTC'),
  bytes: new Binary(),
} as const;

type Leaf = keyof typeof LEAVES;
const LEAF_TYPES = Object.entries(LEAVES).map(([leaf, type]) => [leaf as Leaf, typeText(type)] as const);

export type Kind = Leaf | 'list' | 'object';

/** For each numeric kind, a bit mask of what it may contain: integers (1) and whole floats (2). */
const NUMBERS: ReadonlyMap<Kind, number> = new Map([
  ['fraction', 0],
  ['whole', 1],
  ['number', 1],
  ['float', 2],
  ['numerals', 3],
]);
const COMMON_NUMBERS = ['fraction', 'number', 'float', 'numerals'] as const;

/** Metadata key for the precision, scale and bit width of a `decimal`, such as `38,2,128`. */
const DIGITS_KEY = 'polaris.digits';
const ELEMENT = 'item';

export class RowShape {
  #kind: Kind = 'none';
  /** The most digits that a decimal has behind its point. */
  #scale = 0;
  /** The dtype shared by all arrays that these values came from, or null if none. Undefined before the first value. */
  #itemType: ItemType | null | undefined;
  /** Like `#itemType`, for the kind of typed array that all these lists were. */
  #view: ItemType | null | undefined;
  readonly #children = new Map<string, RowShape>();

  addRows({ keys, cells }: FlatRows): void {
    for (let row = 0, first = 0; row < keys.length; ) {
      const names = keys[row]!;
      const end = endOfRun(keys, row);
      const last = first + (end - row) * names.length;
      for (const [at, name] of names.entries())
        if (name !== EXACT_COLUMN) this.#child(name).#addColumn(cells, first + at, last, names.length);
      [row, first] = [end, last];
    }
  }

  /** Adds every `step`-th cell. Most have the kind of the ones before, and change nothing. */
  #addColumn(cells: readonly Cell[], first: number, end: number, step: number): void {
    for (let at = first; at < end; at += step) {
      const cell = cells[at] ?? null;
      const kind = this.#kind;
      const isAlike =
        typeof cell === 'string'
          ? kind === 'text'
          : typeof cell === 'number' && (kind === 'number' || kind === kindOfNumber(cell));
      if (!isAlike) this.#add(cell);
    }
  }

  #add(value: Cell): void {
    if (value === null) return;
    const kind = this.#widen(kindOfCell(value));
    if (kind === 'list') {
      const list = value as readonly Cell[] | NumberListCell;
      this.#child(ELEMENT).#addItems(list);
      if (isNumberList(list)) this.#addView(list.view);
      else if (list.length > 0) this.#addView(null);
    } else if (kind === 'object') {
      for (const [name, item] of value as ReadonlyMap<string, Cell>) this.#child(name).#add(item);
      this.#bound();
    } else if (kind === 'decimal') {
      this.#scale = Math.max(this.#scale, (value as SpelledCell).text.split('.')[1]?.length ?? 0);
    }
  }

  #addItems(list: readonly Cell[] | NumberListCell): void {
    if (isNumberList(list)) {
      this.#widen(kindOfNumbers(list));
      this.#addItemType(list.dtype === 'float64' ? null : list.dtype);
      return;
    }
    for (const item of list) this.#add(item);
    if (list.some((item) => item !== null)) this.#addItemType(null);
  }

  /**
   * Merges in the columns of another output.
   * @throws PolarisError BAD_SCHEMA as soon as there are too many, so that no further outputs are read
   */
  addFields(fields: readonly Field[]): void {
    this.#addFields(fields.filter(({ name }) => name !== EXACT_COLUMN));
    if (this.#children.size >= COLUMNS_MAX) throw tooManyColumns();
  }

  /** Columns are in the order of their first appearance. @throws PolarisError BAD_SCHEMA */
  schema(use: 'output' | 'result' = 'output'): Schema {
    const columns = [...this.#children.values()];
    if (columns.length >= COLUMNS_MAX) throw tooManyColumns();
    if (this.count > COLUMNS_MAX) for (const column of columns) if (column.#children.size > 0) column.#widen('mixed');
    return use === 'result'
      ? new Schema(this.#fields(LEAVES.bigint))
      : new Schema(this.#fields(LEAVES.whole), new Map([[INFERRED_KEY, 'true']]));
  }

  /** The number of shapes in this tree, including this one. */
  get count(): number {
    return [...this.#children.values()].reduce((sum, child) => sum + child.count, 1);
  }

  #addFields(fields: readonly Field[]): void {
    for (const field of fields) this.#child(field.name).#addField(field);
  }

  #addField(field: Field): void {
    const kind = this.#widen(kindOfField(field));
    if (kindOfField(field) !== 'none') this.#addItemType(markedItemType(field));
    if (kind === 'decimal') this.#scale = Math.max(this.#scale, decimalOf(field).scale);
    if (kind === 'list' && kindOf(field.type) === 'list') {
      this.#child(ELEMENT).#addField(elementOf(field.type));
      if (kindOfField(elementOf(field.type)) !== 'none') this.#addView(asItemType(field.metadata.get(VIEW_TYPE)));
    }
    if (kind !== 'object' || kindOf(field.type) !== 'struct') return;
    this.#addFields(field.type.children);
    this.#bound();
  }

  #addItemType(type: ItemType | null): void {
    this.#itemType = this.#itemType === undefined || this.#itemType === type ? type : null;
  }

  #addView(view: ItemType | null): void {
    this.#view = this.#view === undefined || this.#view === view ? view : null;
  }

  #itemField(whole: DataType): Field {
    const field = this.#field(ELEMENT, whole);
    return this.#itemType ? withMarks(field, [ITEM_TYPE, this.#itemType]) : field;
  }

  #widen(other: Kind): Kind {
    if (other === this.#kind) return other;
    this.#kind = commonKind(this.#kind, other);
    if (this.#kind === 'mixed') this.#children.clear();
    return this.#kind;
  }

  #bound(): void {
    if (this.#children.size > NESTED_KEYS_MAX) this.#widen('mixed');
  }

  #child(name: string): RowShape {
    const known = this.#children.get(name);
    if (known !== undefined) return known;
    const child = new RowShape();
    this.#children.set(name, child);
    return child;
  }

  #fields(whole: DataType): Field[] {
    return Array.from(this.#children, ([name, child]) => child.#field(name, whole));
  }

  #field(name: string, whole: DataType): Field {
    const kind = this.#kind;
    const noted = (type: DataType) => withMarks(new Field(name, type), [KIND_KEY, kind]);
    if (kind === 'list') {
      const list = new Field(name, new List(this.#child(ELEMENT).#itemField(whole)), true);
      return this.#view ? withMarks(list, [VIEW_TYPE, this.#view]) : list;
    }
    if (kind === 'whole') return noted(whole);
    if (kind === 'decimal')
      return decimalField(leafField(name, 'text'), new Decimal(this.#scale, DECIMAL_DIGITS_MAX, 128));
    if (kind !== 'object') return leafField(name, kind);
    return this.#children.size === 0 ? noted(new Utf8()) : new Field(name, new Struct(this.#fields(whole)), true);
  }
}

/** The column of an output whose values have this kind, with the marks by which CSV and JSON spell them. */
export function leafField(name: string, kind: Exclude<Leaf, 'decimal'>): Field {
  switch (kind) {
    case 'text':
    case 'bigint':
    case 'bool':
    case 'date':
    case 'bytes':
      return new Field(name, LEAVES[kind], true);
    case 'mixed':
      return withMarks(jsonField(name), [KIND_KEY, kind]);
    case 'float':
      return withMarks(floatsField(name), [KIND_KEY, kind]);
    case 'number':
    case 'numerals':
      return withMarks(computedField(fieldOf(name, LEAVES[kind], true)), [KIND_KEY, kind]);
    default:
      return withMarks(new Field(name, LEAVES[kind]), [KIND_KEY, kind]);
  }
}

/** Marks a column of text whose values all fit this type. */
export function decimalField(field: Field, { precision, scale, bitWidth }: Decimal): Field {
  return withMarks(computedField(field), [KIND_KEY, 'decimal'], [DIGITS_KEY, `${precision},${scale},${bitWidth}`]);
}

/** The type that the values of a `decimal` fit. */
export function decimalOf({ metadata }: Field): Decimal {
  const [, precision = DECIMAL_DIGITS_MAX, scale = 0, bits = 128] =
    /^(\d\d?),(-?\d\d?),(128|256)$/.exec(metadata.get(DIGITS_KEY) ?? '') ?? [];
  return new Decimal(Number(scale), Number(precision), Number(bits));
}

/** The narrower type that all numbers of the field have, if they were items of arrays. */
export function markedItemType({ metadata }: Field): ItemType | null {
  return asItemType(metadata.get(ITEM_TYPE));
}

function commonKind(one: Kind, other: Kind): Kind {
  if (one === 'none' || other === 'none') return one === 'none' ? other : one;
  const [first, second] = [NUMBERS.get(one), NUMBERS.get(other)];
  if (first !== undefined && second !== undefined) return COMMON_NUMBERS[first | second]!;
  const isPair = (kind: Kind, beside: Kind) => (one === kind && other === beside) || (other === kind && one === beside);
  if (isPair('whole', 'bigint')) return 'bigint';
  if (isPair('date', 'instant')) return 'instant';
  return 'mixed';
}

function kindOfCell(value: NonNullable<Cell>): Kind {
  switch (typeof value) {
    case 'string':
      return 'text';
    case 'number':
      return kindOfNumber(value);
    case 'bigint':
      return BigInt.asIntN(64, value) === value ? 'bigint' : 'text';
    case 'boolean':
      return 'bool';
    default:
      if (value instanceof Map) return 'object';
      if (value instanceof Date) return 'date';
      if (isSpelled(value)) return value.kind === 'json' ? 'mixed' : value.kind;
      return value instanceof Uint8Array ? 'bytes' : 'list';
  }
}

export function kindOfNumber(value: number): Kind {
  if (!Number.isInteger(value)) return 'fraction';
  return Number.isSafeInteger(value) && !Object.is(value, -0) ? 'whole' : 'number';
}

/** The common kind of the items. */
function kindOfNumbers(list: NumberListCell): Kind {
  const { numbers, dtype } = list;
  if (dtype !== null && !hasFloats(list)) return 'whole';
  let at = 0;
  while (at < numbers.length && !Number.isInteger(numbers[at])) at++;
  if (at === numbers.length) return 'fraction';
  if (dtype !== null) return 'float';
  for (at = 0; at < numbers.length; at++) if (kindOfCell(numbers[at]!) !== 'whole') return 'number';
  return 'whole';
}

/**
 * Returns a field's kind. Metadata counts only if it fits the type, since job code can write any file. Types that plain
 * rows never produce count as text.
 */
export function kindOfField({ type, metadata }: Field): Kind {
  if (kindOf(type) === 'list') return 'list';
  if (kindOf(type) === 'struct') return 'object';
  const noted = metadata.get(KIND_KEY);
  if (kindOf(type) === 'utf8' && noted === 'object') return noted;
  if (kindOf(type) === 'int' && noted === 'whole') return noted;
  const text = typeText(type);
  const leaves = LEAF_TYPES.filter(([, known]) => known === text).map(([leaf]) => leaf);
  return leaves.find((leaf) => leaf === noted) ?? leaves[0] ?? 'text';
}
